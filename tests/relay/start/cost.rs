//! The number of statements with which a relay verifies its setup.

use hare_seaorm::{Connection, MemoryDelivery, OutboxRelay};
use hare_seaorm_tests::bench::Seen;
use hare_seaorm_tests::{TestDb, on_backends};

use super::create_child;

/// Returns the numbers of statements in a new relay's first and second poll.
async fn statements(t: &TestDb) -> [usize; 2] {
    let mut pool = t.another_pool(1).await;
    let mut seen = Seen::watch(&mut pool);
    let relay = OutboxRelay::new(Connection::new(pool), MemoryDelivery::new());
    let mut counts = [0; 2];
    for count in &mut counts {
        relay.poll_once().await.unwrap();
        *count = seen.drain().len();
    }
    counts
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_relay_verifies_once_and_with_no_statement_per_entity(t: TestDb) {
    create_child(&t, "lion").await;
    let [first, second] = statements(&t).await;
    assert!(second <= 5 && first > 10, "{first}, then {second}");

    for table in ["tiger", "wolf"] {
        create_child(&t, table).await;
    }
    let [with_three, _] = statements(&t).await;
    assert!(with_three <= first + 1, "{with_three} against {first}");
}
