//! The wakeups that need no broker, which are part of every build.

use std::sync::Arc;

use hare_seaorm::testing::wakeups::TestedWakeup;
use hare_seaorm::{InProcessWakeup, ListenNotifyWakeup, OutboxWakeup, wakeup_contract};
use hare_seaorm_tests::{Backend, TestDb};

async fn in_process() -> TestedWakeup {
    let wakeup: Arc<dyn OutboxWakeup> = Arc::new(InProcessWakeup::new());
    TestedWakeup {
        here: Arc::clone(&wakeup),
        there: wakeup,
        db: sea_orm::DatabaseConnection::default(),
    }
}

async fn listen_notify() -> TestedWakeup {
    // Leak the database, because the contract's tests hold only its connection.
    let t = Box::leak(Box::new(TestDb::new(Backend::Postgres).await));
    TestedWakeup {
        here: Arc::new(ListenNotifyWakeup::new(&t.db)),
        there: Arc::new(ListenNotifyWakeup::new(&t.db)),
        db: t.db.clone(),
    }
}

wakeup_contract!(in_this_process, in_process);
wakeup_contract!(through_postgres, listen_notify);
