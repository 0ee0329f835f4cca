//! A help desk in which each change of a ticket reaches a search index, a mailer, a partner's
//! webhook, an audit log and a live page.
//!
//! Run it with `cargo run -p helpdesk`. `README.md` explains the output and the settings.

use std::env;
use std::future::ready;
use std::net::Ipv4Addr;
use std::time::Duration;

use axum::routing::get;
use futures_util::{FutureExt, TryFutureExt};
use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::{Connection, LiveFeed};
use sea_orm::{ConnectionTrait, Database, DbErr, Schema};
use sea_orm_migration::{MigrationTrait, MigratorTrait};
use tokio::net::TcpListener;

mod api;
mod audit;
mod console;
mod demo;
mod live;
mod partner;
mod search;
mod subscriptions;
mod ticket;

type BoxError = Box<dyn std::error::Error + Send + Sync>;

struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        hare_seaorm_migration::recommended_migrations()
    }
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    tracing_subscriber::fmt()
        .with_max_level(tracing::Level::ERROR)
        .with_writer(std::io::stderr)
        .init();
    let port = setting("PORT", 3000)?;
    let outage = Duration::from_secs(setting("PARTNER_OUTAGE_SECS", 20)?.into());
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))
        .await
        .map_err(|error| format!("cannot listen on port {port}: {error}; set PORT to another"))?;

    let dir = tempfile::tempdir()?;
    let file = dir.path().join("helpdesk.db");
    let sqlite_url = format!("sqlite:{}?mode=rwc", file.display());
    let url = env::var("DATABASE_URL").unwrap_or(sqlite_url);
    let db = Connection::new(Database::connect(url).await?);
    create_tables(&db).await?;
    demo::seed(&db).await?;

    console::print(format!("listening on http://{}", listener.local_addr()?));
    let partner_url = partner::start(outage).await?;
    let relay = subscriptions::start(&db, partner_url).await?;

    let shutdown = ctrl_c().boxed().shared();
    let handle = relay.clone();
    // The server listens only on loopback, so it admits every viewer. Without an `operator`, the
    // dashboard is read-only.
    let dashboard = Dashboard::new(db.clone())
        .tables(["hare_outbox", "hare_history"])
        .viewer(|_| true);
    let feed = LiveFeed::new(db.clone());
    let app = api::routes(db.clone())
        .merge(live::routes(feed, shutdown.clone()))
        .route("/healthz", get(move || ready(handle.health())))
        .nest_service("/outbox", dashboard.into_router());
    let server = axum::serve(listener, app)
        .with_graceful_shutdown(shutdown)
        .into_future();

    let result = tokio::try_join!(server.err_into::<BoxError>(), demo::run(&db));
    relay.stop().await;
    db.close().await?;
    result?;
    console::print("stopped");
    Ok(())
}

/// Returns the number in the environment variable `name`, or `default` if it is not set.
fn setting(name: &str, default: u16) -> Result<u16, String> {
    let Some(value) = env::var_os(name) else {
        return Ok(default);
    };
    let number = value.to_str().and_then(|text| text.parse().ok());
    number.ok_or_else(|| {
        format!(
            "{name} is `{}`: use a number from 0 to 65535",
            value.display()
        )
    })
}

/// Creates the tables. An application would add its own to the `Migrator`.
async fn create_tables(db: &Connection) -> Result<(), DbErr> {
    Migrator::up(db.plain(), None).await?;
    let schema = Schema::new(db.get_database_backend());
    let mut tickets = schema.create_table_from_entity(ticket::Entity);
    let mut search_index = schema.create_table_from_entity(search::Entity);
    for table in [&mut tickets, &mut search_index] {
        db.execute(table.if_not_exists()).await?;
    }
    Ok(())
}

async fn ctrl_c() {
    if let Err(error) = tokio::signal::ctrl_c().await {
        tracing::error!(%error, "failed to listen for Ctrl-C; shutting down");
    }
}
