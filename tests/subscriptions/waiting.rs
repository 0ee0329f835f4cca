//! `OutboxAdmin::wait_until_handled`.

use std::time::Duration;

use hare_seaorm::admin::WaitOutcome::{DeadLetter, Handled, Paused, TimedOut};
use hare_seaorm::admin::{MissedEvents, OutboxAdmin, WaitOutcome};
use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{MemoryDelivery, OutboxMessage, OutboxRelay, Start, Subscription, outbox};
use hare_seaorm_tests::bench::{MINUTE, Seen, at, manual_delivery, message, row, write};
use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::shop::outbox::billing;
use hare_seaorm_tests::silence::Silence;
use hare_seaorm_tests::subscriptions::{
    HOUR, admin, assert_error, disable_hook, empty_relay, flush, permanent, relay_for, relay_of,
    write_scheduled,
};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend, within};
use sea_orm::{ConnectionTrait, TransactionTrait};
use tokio::task::JoinHandle;

use crate::backfill::{Notebook, insert_uncaptured};

const POLL: &str = "looking for unhandled events";

type Wait = JoinHandle<Result<WaitOutcome, hare_seaorm::Error>>;

async fn check(admin: &OutboxAdmin, name: &str) -> WaitOutcome {
    let outcome = admin.wait_until_handled(name, Duration::ZERO).await;
    outcome.unwrap()
}

/// Starts an endless wait on another pool, and returns after its first poll.
async fn start_wait(t: &TestDb, name: &'static str, clock: &TestClock) -> (Wait, Seen) {
    let mut db = t.another_pool(1).await;
    let mut seen = Seen::watch(&mut db);
    let admin = OutboxAdmin::new(db).clock(clock.clone());
    let wait = tokio::spawn(async move { admin.wait_until_handled(name, Duration::MAX).await });
    seen.wait_for(POLL).await;
    (wait, seen)
}

async fn outcome(wait: Wait) -> WaitOutcome {
    within(wait).await.unwrap().unwrap()
}

#[on_every_backend]
async fn an_event_is_awaited_in_each_state_until_it_is_delivered(t: TestDb) {
    let (admin, (relay, mailer)) = (admin(&t), relay_of(&t, "mail", &["mail.*"]));
    let (other, _) = relay_of(&t, "search", &["*"]);
    other.register_subscriptions().await.unwrap();
    relay.register_subscriptions().await.unwrap();
    write(&t, "order.paid", None).await;
    write_scheduled(&t, "mail.reminder", "later").await;
    assert_eq!(check(&admin, "mail").await, Handled);

    let sequence = write(&t, "mail.sent", Some("key")).await;
    assert_eq!(check(&admin, "mail").await, TimedOut, "undispatched");
    other.poll_once().await.unwrap();
    assert_eq!(check(&admin, "mail").await, TimedOut, "dispatched");
    let bills = admin.clone().topics(["mail.bill"]);
    assert_eq!(check(&bills, "mail").await, Handled);
    mailer.fail_next(1);
    flush(&relay).await;
    assert_eq!(check(&admin, "mail").await, TimedOut, "retrying");

    let mail = admin.subscription("mail").await.unwrap();
    mail.retry_waiting().await.unwrap();
    mailer.fail_when(|_| Some(permanent()));
    flush(&relay).await;
    let id = row(&t, sequence).await.id;
    assert_eq!(check(&admin, "mail").await, DeadLetter { id });
    assert_eq!(check(&mail, "search").await, Handled);

    mailer.recover();
    let all = DeadLetterFilter::all();
    mail.dead_letters().retry(&all).await.unwrap();
    assert_eq!(check(&admin, "mail").await, TimedOut, "retried");
    write(&t, "order.paid", None).await;
    flush(&relay).await;
    assert_eq!(check(&admin, "mail").await, Handled);
    assert_eq!(check(&admin, "search").await, TimedOut);

    write(&t, "mail.sent", Some("later")).await;
    flush(&relay).await;
    assert_eq!(check(&admin, "mail").await, TimedOut, "blocked");
}

#[on_every_backend]
async fn events_that_are_written_or_due_after_the_call_are_not_awaited(t: TestDb) {
    let (clock, (relay, [mailer])) = (TestClock::new(), relay_for(&t.db, ["mail"]));
    let relay = relay.clock(clock.clone());
    write_scheduled(&t, "reminder", "later").await;
    let awaited = write(&t, "order", None).await;
    mailer.fail_next(1);
    flush(&relay).await;
    let (wait, mut seen) = start_wait(&t, "mail", &clock).await;

    // Unparking gives an awaited event such a due time.
    clock.advance(2 * HOUR);
    t.execute(&format!(
        "UPDATE hare_delivery SET attempts = 0, last_error = NULL, next_attempt_at = {} \
         WHERE sequence = {awaited}",
        at(&t, 60.0)
    ))
    .await;
    seen.drain();
    for _ in 0..3 {
        seen.wait_for(POLL).await;
    }
    write(&t, "order", None).await;
    mailer
        .fail_when(move |event| (event.sequence != awaited).then(|| DeliveryError::failed("down")));
    flush(&relay).await;
    write(&t, "order", None).await;
    assert_eq!(outcome(wait).await, Handled);
}

#[on_backends(sqlite, matrix(postgres, mariadb, mysql))]
async fn a_pause_is_reported_if_it_covers_an_awaited_event(t: TestDb) {
    let (admin, (relay, _)) = (admin(&t), relay_for(&t.db, ["mail", "search"]));
    relay.register_subscriptions().await.unwrap();
    let mail = admin.subscription("mail").await.unwrap();
    mail.pause("*").await.unwrap();
    admin.pause("invoice").await.unwrap();
    assert_eq!(check(&admin, "mail").await, Handled);
    write(&t, "order", None).await;
    assert_eq!(check(&admin, "mail").await, Paused);
    assert_eq!(check(&admin, "search").await, TimedOut);

    let (wait, _seen) = start_wait(&t, "search", &TestClock::new()).await;
    admin.pause("ord*").await.unwrap();
    assert_eq!(outcome(wait).await, Paused);
}

#[on_backends(sqlite, matrix(postgres, mariadb, mysql))]
async fn a_disabled_subscription_is_reported_and_its_missed_events_are_awaited(t: TestDb) {
    let (admin, (relay, _)) = (admin(&t), disable_hook(&t, "down").await);
    assert_eq!(check(&admin, "hook").await, Paused);
    let enabled = admin.enable_subscription("hook", MissedEvents::Send).await;
    assert!(enabled.unwrap());
    assert_eq!(check(&admin, "hook").await, TimedOut);
    flush(&relay).await;
    assert_eq!(check(&admin, "hook").await, Handled);
}

#[on_backends(postgres, matrix(mariadb, mysql, sqlite))]
async fn the_snapshots_of_an_outstanding_backfill_are_awaited(t: Notebook) {
    insert_uncaptured(&t, 1).await;
    let (delivery, mut sends) = manual_delivery();
    let search = Subscription::new("search", delivery)
        .topics(["notebook.*"])
        .start_at(Start::Backfill);
    let relay = empty_relay(&t.db).subscribe(search);
    relay.register_subscriptions().await.unwrap();
    for is_repeated in [false, true] {
        if is_repeated {
            admin(&t).backfill_subscription("search").await.unwrap();
        }
        let (wait, mut seen) = start_wait(&t, "search", &TestClock::new()).await;
        let answer = async {
            let snapshot = sends.next().await;
            seen.drain();
            for _ in 0..3 {
                seen.wait_for(POLL).await;
            }
            assert!(!wait.is_finished());
            snapshot.accept();
        };
        tokio::join!(flush(&relay), answer);
        assert_eq!(outcome(wait).await, Handled);
    }
}

#[on_backends(sqlite, matrix(postgres, mariadb, mysql))]
async fn retained_events_and_catch_ups_are_awaited_in_a_custom_outbox(t: TestDb) {
    t.create_outboxes().await;
    let bill = OutboxMessage::for_outbox::<billing::Entity>("bill", &1).unwrap();
    outbox::enqueue(&t.db, bill).await.unwrap();
    let bills = MemoryDelivery::<billing::Model>::default();
    let direct = OutboxRelay::for_outbox::<billing::Entity>(t.db.clone(), bills.clone());
    direct.flush(10).await.unwrap();
    let relay = OutboxRelay::with_subscriptions_for_outbox::<billing::Entity>(t.db.clone())
        .subscribe(Subscription::new("mail", bills).start_at(Start::Retained));
    relay.register_subscriptions().await.unwrap();
    let admin = admin(&t).table("billing_outbox");
    assert_eq!(check(&admin, "mail").await, TimedOut);
    relay.flush(10).await.unwrap();
    write(&t, "bill", None).await;
    assert_eq!(check(&admin, "mail").await, Handled);

    // A catch-up has such a hold while it looks for events to add.
    let mail = admin.subscription("mail").await.unwrap();
    mail.pause("*").await.unwrap();
    t.execute("UPDATE hare_operation SET action = 'replay' WHERE action = 'pause'")
        .await;
    assert_eq!(check(&admin, "mail").await, TimedOut);
}

#[on_backends(sqlite, matrix(postgres, mariadb, mysql))]
async fn a_wait_follows_a_rename_and_fails_after_a_removal(t: TestDb) {
    let admin = admin(&t);
    admin.create_subscription("mail").await.unwrap();
    write(&t, "order", None).await;
    let (wait, _seen) = start_wait(&t, "mail", &TestClock::new()).await;
    admin.rename_subscription("mail", "post").await.unwrap();
    assert_eq!(check(&admin, "mail").await, TimedOut);
    admin.create_subscription("other").await.unwrap();
    admin.remove_subscription("post").await.unwrap();
    assert_error(within(wait).await.unwrap(), &["`mail`", "removed"]);
    let missing = admin.wait_until_handled("post", MINUTE).await;
    assert_error(missing, &["`post`", "does not exist"]);
}

#[on_backends(postgres)]
async fn a_reader_needs_only_select_but_must_see_every_event_on_the_primary(t: TestDb) {
    admin(&t).create_subscription("mail").await.unwrap();
    let role = Role::new(&t).await;
    let tables = "SELECT ON hare_outbox, hare_subscription, hare_delivery, hare_operation";
    role.grant_only(&[tables]).await;
    let reader = OutboxAdmin::new(role.db.clone());
    let open = t.db.begin().await.unwrap();
    outbox::enqueue(&open, message("order")).await.unwrap();
    assert_eq!(check(&reader, "mail").await, Handled);
    open.commit().await.unwrap();

    t.execute(
        "ALTER TABLE hare_outbox ENABLE ROW LEVEL SECURITY; \
         CREATE POLICY tenant ON hare_outbox USING (starts_with(topic, current_user || '.'))",
    )
    .await;
    let hidden = reader.wait_until_handled("mail", MINUTE).await;
    assert_error(hidden, &["row-level security"]);

    let read_only = "SET default_transaction_read_only = on";
    role.db.execute_unprepared(read_only).await.unwrap();
    let replica = reader.wait_until_handled("mail", MINUTE).await;
    assert_error(replica, &["read-only"]);
    role.drop().await;
}

#[on_backends(postgres)]
async fn the_timeout_covers_a_statement_that_hangs(t: TestDb) {
    admin(&t).create_subscription("mail").await.unwrap();
    let (db, silence) = Silence::pool(&t, 1).await;
    let admin = OutboxAdmin::new(db);
    assert_eq!(check(&admin, "mail").await, Handled);
    silence.all();
    let wait = admin.wait_until_handled("mail", Duration::from_millis(50));
    assert_eq!(within(wait).await.unwrap(), TimedOut);
}
