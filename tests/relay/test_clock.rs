//! One test clock for a relay, its writers and an admin.

use std::time::Duration;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::outbox::{self, Model};
use hare_seaorm::{CallableDelivery, DeliveryError, MemoryDelivery, OutboxMessage};
use hare_seaorm_tests::bench::{MINUTE, message, relay_with_clock};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};

const DAY: Duration = Duration::from_hours(24);

async fn enqueue(t: &TestDb, message: OutboxMessage) -> Model {
    outbox::enqueue(&t.db, message).await.unwrap().event
}

#[on_every_backend]
async fn a_delay_counts_from_the_clock_only_in_its_scope(t: TestDb) {
    let delivery = MemoryDelivery::new();
    let (relay, clock) = relay_with_clock(&t.db, delivery.clone());
    let topics_after = async |time| {
        clock.advance(time);
        relay.flush(10).await.unwrap();
        let mut topics = Vec::from_iter(delivery.take().into_iter().map(|event| event.topic));
        topics.sort();
        topics
    };
    let in_scope = async {
        clock.advance(10 * DAY);
        let event = enqueue(&t, message("delay").delay(3 * DAY)).await;
        assert_eq!((clock.now() - event.created_at).num_minutes(), 0);
        enqueue(&t, message("keyed").delay(3 * DAY).schedule_key("k")).await;
        let messages = [
            message("time").not_before(clock.now() + 3 * DAY),
            message("now"),
        ];
        outbox::enqueue_many(&t.db, messages).await.unwrap();
    };
    clock.scope(in_scope).await;
    enqueue(&t, message("outside").delay(3 * DAY)).await;

    assert_eq!(topics_after(3 * DAY - MINUTE).await, ["now", "outside"]);
    assert_eq!(topics_after(2 * MINUTE).await, ["delay", "keyed", "time"]);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_debounce_ends_by_the_clock(t: TestDb) {
    let (relay, clock) = relay_with_clock(&t.db, MemoryDelivery::new());
    let write_after = async |time| {
        clock.advance(time);
        let value = message("reindex").debounce("k", 10 * MINUTE, 20 * MINUTE);
        clock.scope(enqueue(&t, value)).await;
        relay.flush(10).await.unwrap().delivered
    };
    assert_eq!(write_after(10 * DAY).await, 0);
    assert_eq!(write_after(9 * MINUTE).await, 0);
    assert_eq!(write_after(9 * MINUTE).await, 0);
    // The maximum wait has ended, so this value does not replace the last one.
    assert_eq!(write_after(3 * MINUTE).await, 1);
    assert_eq!(t.count("hare_outbox").await, 2);
}

#[on_backends(sqlite)]
async fn a_handler_in_the_scope_counts_the_offset_once_and_a_new_event_is_not_overdue(t: TestDb) {
    let db = t.db.clone();
    let remind = CallableDelivery::new(move |_: Model| {
        let db = db.clone();
        async move {
            outbox::enqueue(&db, message("next").delay(DAY))
                .await
                .unwrap();
            Err::<(), _>(DeliveryError::throttled("later", MINUTE))
        }
    });
    let (relay, clock) = relay_with_clock(&t.db, remind);
    clock.advance(10 * DAY);
    clock.scope(enqueue(&t, message("first"))).await;
    clock.scope(relay.flush(10)).await.unwrap();

    let [first, next] = <[_; 2]>::try_from(t.outbox().await).unwrap();
    assert_eq!(first.attempts, 0);
    let delay = next.next_attempt_at.unwrap() - clock.now();
    assert!((23..=24).contains(&delay.num_hours()), "{delay}");
}

#[on_backends(sqlite)]
async fn an_admin_with_the_clock_cleans_up_by_it(t: TestDb) {
    let (relay, clock) = relay_with_clock(&t.db, MemoryDelivery::new());
    enqueue(&t, message("a")).await;
    relay.flush(10).await.unwrap();
    let plain = OutboxAdmin::new(t.db.clone());
    let admin = plain.clone().clock(clock.clone());
    assert_eq!(admin.cleanup_published(7 * DAY).await.unwrap(), 0);
    clock.advance(10 * DAY);
    assert_eq!(plain.cleanup_published(7 * DAY).await.unwrap(), 0);
    assert_eq!(admin.cleanup_published(7 * DAY).await.unwrap(), 1);
}

#[on_backends(sqlite)]
async fn an_admins_clock_reaches_its_changes_in_a_transaction(t: TestDb) {
    let clock = hare_seaorm::testing::TestClock::new();
    clock.advance(10 * DAY);
    let admin = OutboxAdmin::new(t.db.clone()).clock(clock.clone());
    let changes = admin.in_transaction(&t.db);
    changes.create_subscription("hook").await.unwrap();
    let created_at = admin.subscriptions().await.unwrap()[0].created_at;
    assert_eq!((clock.now() - created_at).num_minutes(), 0);
}
