//! A backfill of one tenant reads and locks only its rows.

use hare_seaorm::admin::WaitOutcome;
use hare_seaorm::capture::{backfill, tenant_topics};
use hare_seaorm::{MemoryDelivery, Start, Subscription};
use hare_seaorm_tests::cli::run;
use hare_seaorm_tests::subscriptions::{admin, empty_relay, flush, relay_of};
use hare_seaorm_tests::{on_backends, within};
use sea_orm::{ConnectionTrait, TransactionTrait};

use super::{Mart, doc, org};

const ROWS: &str = "INSERT INTO org VALUES (1, ''); \
    INSERT INTO doc VALUES (1, '', 'a.b'), (2, '', 'b'), (3, '', 'a.b'), (4, '', NULL), (5, '', 'c')";

/// Returns the topics of the delivered snapshots, without their common parts.
fn taken(delivery: &MemoryDelivery) -> String {
    let mut topics = Vec::from_iter(delivery.take().into_iter().map(|event| event.topic));
    topics.sort();
    topics
        .join(" ")
        .replace("mart.", "")
        .replace(".snapshot", "")
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_tenants_backfill_does_not_wait_for_another_tenants_update(t: Mart) {
    t.execute(ROWS).await;
    let (names, prefixes) = (MemoryDelivery::new(), MemoryDelivery::new());
    let backfilled = |name, delivery: &MemoryDelivery| {
        Subscription::new(name, delivery.clone()).start_at(Start::Backfill)
    };
    let topics = tenant_topics::<doc::Entity>("a.b").unwrap();
    let relay = empty_relay(&t.db)
        .subscribe(backfilled("names", &names).topics(topics))
        .subscribe(backfilled("prefixes", &prefixes).topics(["mart.doc.c.*", "mart.doc.~none.*"]));
    let other = t.another_pool(1).await;
    let open = other.begin().await.unwrap();
    let update = "UPDATE doc SET body = 'new' WHERE id = 2";
    open.execute_unprepared(update).await.unwrap();

    flush(&relay).await;
    assert_eq!(taken(&names), "doc.a%2Eb doc.a%2Eb");
    assert_eq!(taken(&prefixes), "doc.c doc.~none");
    let rows = backfill::<doc::Entity>(&t.db).tenant("a.b").into_future();
    assert_eq!(within(rows).await, Ok(2));
    open.rollback().await.unwrap();
}

#[on_backends(sqlite_with_services)]
async fn a_requested_backfill_covers_its_tenant_and_any_unfinished_one(t: Mart) {
    t.execute(ROWS).await;
    let (relay, copy) = relay_of(&t, "copy", &["mart.doc.*", "mart.org.*"]);
    relay.register_subscriptions().await.unwrap();
    let admin = admin(&t);
    let request = || admin.backfill_subscription("copy");
    let delivered = async || {
        flush(&relay).await;
        let outcome = admin.wait_until_handled("copy", std::time::Duration::ZERO);
        assert_eq!(outcome.await.unwrap(), WaitOutcome::Handled);
        taken(&copy)
    };
    request().tenant("b").await.unwrap();
    let command = ["subscriptions", "backfill", "copy", "--tenant", "c"];
    assert_eq!(run(&t.url, &command).await.0, 0);
    assert_eq!(delivered().await, "doc.b doc.c");
    request().tenant("c").await.unwrap();
    assert_eq!(delivered().await, "doc.c");

    for cancels in [false, true] {
        request().await.unwrap();
        if cancels {
            admin.cancel_backfill("copy").await.unwrap();
        }
        request().tenant("b").await.unwrap();
        let all = "doc.a%2Eb doc.a%2Eb doc.b doc.c doc.~none org";
        assert_eq!(delivered().await, all);
    }
    let error = backfill::<org::Entity>(&t.db).tenant(1).await.unwrap_err();
    assert!(error.to_string().contains("has no tenant"), "{error}");
}
