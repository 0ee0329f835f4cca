//! A small shop that serves the dashboard for its outbox on <http://127.0.0.1:3000>.
//!
//! Run it with `cargo run -p shop-dashboard`, and log in as `admin` with the password that it
//! prints. It uses a temporary SQLite database and runs until you press Ctrl-C.
//!
//! Use the dashboard to find out why Grace has not received her receipts, and who changed a price
//! yesterday.
#![allow(
    clippy::print_stdout,
    reason = "the example prints its address and login"
)]

mod login;
mod product;
mod receivers;
mod shop;

use std::error::Error;

use axum::Router;
use axum::middleware::from_fn_with_state;
use axum::response::Redirect;
use axum::routing::get;
use hare_seaorm::Connection;
use hare_seaorm::dashboard::Dashboard;
use sea_orm::{ConnectionTrait, Database, DbErr, Schema};
use sea_orm_migration::{MigrationTrait, MigratorTrait};
use tokio::net::TcpListener;

use login::{Account, User, require_login};

struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        hare_seaorm_migration::recommended_migrations()
    }
}

async fn create_tables(db: &Connection) -> Result<(), DbErr> {
    Migrator::up(db.plain(), None).await?;
    let table = Schema::new(db.get_database_backend()).create_table_from_entity(product::Entity);
    db.execute(&table).await?;
    Ok(())
}

/// Builds the router, which serves the dashboard at `/outbox` and requires a login.
fn app(db: Connection, account: Account) -> Router {
    let dashboard = Dashboard::new(db)
        .viewer(|request| request.extensions.get::<User>().is_some()) // set by `require_login`
        .operator(|request| {
            let user = request.extensions.get::<User>()?;
            user.is_admin.then(|| user.name.clone())
        });
    Router::new()
        .route("/", get(|| async { Redirect::to("/outbox") }))
        .nest_service("/outbox", dashboard.into_router())
        .layer(from_fn_with_state(account, require_login))
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let dir = tempfile::tempdir()?;
    let file = dir.path().join("shop.db");
    let url = format!("sqlite:{}?mode=rwc", file.display());
    let db = Connection::new(Database::connect(url).await?);
    create_tables(&db).await?;
    shop::seed(&db).await?;

    let relay = receivers::relay(&db).start().await?;
    let address = std::env::args()
        .nth(1)
        .unwrap_or_else(|| "127.0.0.1:3000".to_owned());
    let listener = TcpListener::bind(address).await?;
    println!("Dashboard listening on http://{}", listener.local_addr()?);
    let account = Account::admin();
    println!(
        "Log in as {} with password {}",
        account.user.name, account.password
    );
    tokio::select! {
        result = axum::serve(listener, app(db.clone(), account)) => result?,
        result = shop::place_orders(&db) => result?,
        result = tokio::signal::ctrl_c() => result?,
    }
    relay.stop().await;
    Ok(())
}
