//! Servers that cannot see the writers' open transactions.

use hare_seaorm::{Error, LiveFeed};
use hare_seaorm_tests::Backend;
use hare_seaorm_tests::server::Server;
use sea_orm::Database;

/// An Aurora reader has `innodb_read_only`, but not necessarily `read_only`.
async fn innodb_read_only_is_rejected(backend: Backend) {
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

mod innodb_read_only_is_rejected {
    use super::Backend;

    #[tokio::test]
    async fn mariadb() {
        super::innodb_read_only_is_rejected(Backend::MariaDb).await;
    }

    #[tokio::test]
    async fn mysql() {
        super::innodb_read_only_is_rejected(Backend::MySql).await;
    }
}
