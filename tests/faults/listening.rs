//! `ListenNotifyWakeup` across restarts of the database server.

use std::sync::Arc;
use std::time::Duration;

use hare_seaorm::{ListenNotifyWakeup, MemoryDelivery, OutboxMessage, OutboxRelay, outbox};
use hare_seaorm_tests::{Backend, Migrator, Server};
use sea_orm::{ConnectOptions, Database};
use sea_orm_migration::MigratorTrait;

const LIMIT: Duration = Duration::from_secs(60);

#[tokio::test]
async fn wakeups_resume_after_a_server_restart() {
    let mut server = Server::start(Backend::Postgres).await;
    let mut options = ConnectOptions::new(server.url());
    options.max_connections(3).sqlx_logging(false);
    let db = Database::connect(options).await.unwrap();
    Migrator::up(&db, None).await.unwrap();
    let wakeup = Arc::new(ListenNotifyWakeup::new(&db));
    let receiver = MemoryDelivery::new();
    let relay = OutboxRelay::new(db.clone(), receiver.clone())
        .wakeup(wakeup.clone())
        .poll_interval(Duration::from_hours(24));
    let handle = relay.start().await.unwrap();
    for round in 1..=3 {
        let message = || {
            OutboxMessage::new("shop.order", &round)
                .unwrap()
                .idempotency_key(format!("round {round}"))
                .wakeup(wakeup.clone())
        };
        // After a restart, the pool still holds connections to the old server process.
        let written = async { while outbox::enqueue(&db, message()).await.is_err() {} };
        tokio::time::timeout(LIMIT, written)
            .await
            .expect("the server has restarted");
        let woken = tokio::time::timeout(LIMIT, receiver.wait_for(round)).await;
        woken.expect("only a signal can have woken the relay");
        if round % 2 == 0 {
            server.kill();
        } else {
            server.stop();
        }
        server.start_again().await;
    }
    handle.stop().await;
}
