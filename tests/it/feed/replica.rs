//! Servers that cannot see the writers' open transactions.

use hare_seaorm::{Error, LiveFeed};
use hare_seaorm_tests::{Private, Server, on_backends};
use sea_orm::Database;

/// An Aurora reader has `innodb_read_only`, but not necessarily `read_only`.
#[on_backends(mariadb, mysql)]
async fn innodb_read_only_is_rejected(backend: Private) {
    let mut server = Server::start(backend).await;
    server.stop();
    server.add_setting("--innodb-read-only=ON");
    server.start_again().await;
    let db = Database::connect(server.url()).await.unwrap();
    let started = LiveFeed::new(db).listen().start().await;
    assert!(
        matches!(started, Err(Error::Unsupported { .. })),
        "{started:?}"
    );
}
