//! A rate limit on the events of each dump.

use std::time::Duration;

use hare_seaorm::{MemoryDelivery, OutboxRelay, Receiver};
use hare_seaorm_tests::on_backends;

use crate::baseline::DumpsSince543e947;

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_new_limit_applies_to_the_stored_events(dumps: DumpsSince543e947) {
    for t in dumps {
        // Each dump has six events that are due.
        let hour = Duration::from_hours(1);
        let receiver = Receiver::new("mail", MemoryDelivery::new()).rate_limit(2, hour);
        let limited = OutboxRelay::new(t.db.clone(), receiver);
        assert_eq!(limited.flush(1_000).await.unwrap().delivered, 2);
        let unlimited = OutboxRelay::new(t.db.clone(), MemoryDelivery::new());
        assert_eq!(unlimited.flush(1_000).await.unwrap().delivered, 4);
    }
}
