//! Copying events does not deadlock a writer that repeats their idempotency keys.

use hare_seaorm::{MemoryDelivery, Start, Subscription, outbox};
use hare_seaorm_tests::bench::{message, write_messages};
use hare_seaorm_tests::database::{isolates_snapshots, until_someone_waits_for_a_lock};
use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::subscriptions::{empty_relay, flush, taken};
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::{ConnectionTrait, TransactionTrait};

#[on_backends(mariadb, mysql)]
async fn a_writer_can_repeat_two_idempotency_keys_in_reverse_order(t: TestDb) {
    // With snapshot isolation, the writer gets an error instead of a lock.
    if isolates_snapshots() {
        return;
    }
    let keyed = |key: &str| message("a").ordering_key("k").idempotency_key(key);
    // A writer locks an event only if that is newer than its snapshot, and if it has no side
    // connection. The library never sees this role's pool.
    let writer = Role::new(&t).await;
    writer.grant_only(&["ALL ON hare_outbox"]).await;
    for start in [Start::Now, Start::Retained] {
        t.execute("DELETE FROM hare_outbox").await;
        let transaction = writer.db.begin().await.unwrap();
        transaction
            .execute_unprepared("SELECT * FROM hare_outbox")
            .await
            .unwrap();
        let written = write_messages(&t, ["first", "second", "third"].map(keyed)).await;
        if start == Start::Retained {
            t.execute("UPDATE hare_outbox SET published_at = created_at")
                .await;
        }
        let delivery = MemoryDelivery::new();
        let subscription = Subscription::new(start.as_str(), delivery.clone()).start_at(start);
        let relay = empty_relay(&t.another_pool(2).await).subscribe(subscription);
        outbox::enqueue(&transaction, keyed("second"))
            .await
            .unwrap();
        let writing = async {
            until_someone_waits_for_a_lock(&t).await;
            outbox::enqueue(&transaction, keyed("first")).await.unwrap();
            transaction.commit().await.unwrap();
        };
        tokio::join!(flush(&relay), writing);
        assert_eq!(taken(&delivery), written);
    }
    writer.drop().await;
}
