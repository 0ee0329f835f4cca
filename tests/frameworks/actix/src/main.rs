//! An entity-first actix-web service with a relay, a health check and the dashboard.
//!
//! `docs/reference/adopting.md` explains the setup, and `tests/service/` tests it.
#![deny(warnings)]

use std::convert::Infallible;
use std::time::Duration;

use actix_web::middleware::from_fn;
use actix_web::web::Data;
use actix_web::{App, HttpServer};
use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::{CallableDelivery, Connection, OutboxRelay, outbox};
use sea_orm::{ConnectOptions, Database, DatabaseConnection, DbBackend, DbErr};
use tokio::net::TcpListener;

mod api;
mod book;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    tracing_subscriber::fmt().init();
    let mut options = ConnectOptions::new(env_or("DATABASE_URL", "sqlite://library.db?mode=rwc"));
    options.max_connections(5).sqlx_logging(false);
    let poll_interval = Duration::from_secs(env_or("POLL_SECONDS", "5").parse()?);

    let db = Database::connect(options.clone()).await?;
    hare_seaorm_migration::install(&db).await?;
    db.get_schema_registry("library_service::*")
        .sync(&db)
        .await?;

    let relay = OutboxRelay::new(db.clone(), CallableDelivery::new(print))
        .poll_interval(poll_interval)
        .start()
        .await?;

    let (main_pool, handle) = (db.clone(), Data::new(relay.clone()));
    let app = move || {
        let (main_pool, options) = (main_pool.clone(), options.clone());
        App::new()
            .data_factory(move || worker_pool(main_pool.clone(), options.clone()))
            .app_data(handle.clone())
            .wrap(from_fn(api::event_context))
            .configure(api::routes)
    };
    let address = env_or("LISTEN", "127.0.0.1:8080");
    let server = HttpServer::new(app).workers(4).bind(address)?;

    let listener = TcpListener::bind(env_or("DASHBOARD_LISTEN", "127.0.0.1:8081")).await?;
    println!("dashboard on http://{}", listener.local_addr()?);
    // Admits every request, so keep the address on loopback.
    let dashboard = Dashboard::new(db.clone()).viewer(|_| true);
    let dashboard = axum::serve(listener, dashboard.into_router());

    println!("listening on http://{}", server.addrs()[0]);
    let result = tokio::select! {
        result = server.run() => result, // returns after SIGTERM, when the workers have stopped
        result = dashboard.into_future() => result,
    };
    relay.stop().await;
    db.close().await?;
    Ok(result?)
}

/// Returns the pool for one worker.
///
/// A socket stops working when the runtime that opened it shuts down, and each worker has its own
/// runtime. SQLite has no sockets, and its relay must share the writers' pool.
async fn worker_pool(
    main_pool: DatabaseConnection,
    options: ConnectOptions,
) -> Result<Connection, DbErr> {
    let pool = match main_pool.get_database_backend() {
        DbBackend::Sqlite => main_pool,
        _ => Database::connect(options).await?,
    };
    Ok(Connection::new(pool))
}

/// Prints an event. Replace it with a broker, a webhook or your own function.
async fn print(event: outbox::Model) -> Result<(), Infallible> {
    let (headers, payload) = (event.headers.as_str(), event.payload.as_str());
    println!("event\t{}\t{headers}\t{payload}", event.topic);
    Ok(())
}

/// Returns the environment variable `name`, or `default` if it is not set.
fn env_or(name: &str, default: &str) -> String {
    std::env::var(name).unwrap_or_else(|_| default.to_owned())
}
