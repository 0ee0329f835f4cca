//! Sending a delivered event to one subscription again.

use std::time::Duration;

use hare_seaorm::admin::Resend;
use hare_seaorm::outbox::{self, Cancellation};
use hare_seaorm::testing::TestClock;
use hare_seaorm_tests::bench::{MINUTE, message, row, set, write, write_keys, write_messages};
use hare_seaorm_tests::subscriptions::{
    admin, assert_error, clean_up, flush, permanent, relay_for, taken,
};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};
use uuid::Uuid;

async fn resend(t: &TestDb, name: &str, sequence: i64) -> Resend {
    let subscription = admin(t).subscription(name).await.unwrap();
    subscription
        .resend(row(t, sequence).await.id)
        .await
        .unwrap()
}

#[on_every_backend]
async fn only_that_subscription_gets_it_again_before_the_pending_events_of_its_key(t: TestDb) {
    let clock = TestClock::new();
    let (relay, [mail, search]) = relay_for(&t.db, ["mail", "search"]);
    let relay = relay.clock(clock.clone());
    let [first, last, _] = write_keys(&t, ["k", "k", "other"]).await;
    flush(&relay).await;
    let original = mail.take();
    search.take();

    assert_eq!(resend(&t, "mail", first).await, Resend::QueuedOutOfOrder);
    assert_eq!(resend(&t, "mail", last).await, Resend::Queued);
    assert_eq!(resend(&t, "mail", last).await, Resend::NotDelivered);
    assert_eq!(t.count("hare_operation WHERE action = 'resend'").await, 2);
    assert_eq!(clean_up(&t, &clock).await, 1);
    let next = write(&t, "next", Some("k")).await;
    mail.fail_next(1);
    assert_eq!(flush(&relay).await.failed, 1);
    clock.advance(2 * MINUTE);
    flush(&relay).await;
    assert_eq!(taken(&search), [next]);
    let resent = mail.take();
    let sequences = Vec::from_iter(resent.iter().map(|event| event.sequence));
    assert_eq!(sequences, [first, last, next]);
    assert!(original.iter().any(|event| event.id == resent[0].id));
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn it_reports_why_it_cannot_and_whether_later_events_are_deleted(t: TestDb) {
    let clock = TestClock::new();
    let (relay, [mail, _]) = relay_for(&t.db, ["mail", "search"]);
    let relay = relay.clock(clock.clone());
    let [dead] = write_keys(&t, ["k"]).await;
    mail.fail_next_with(permanent());
    flush(&relay).await;
    assert_eq!(clean_up(&t, &clock).await, 0);
    assert_eq!(resend(&t, "mail", dead).await, Resend::NotDelivered);
    assert_eq!(resend(&t, "search", dead).await, Resend::QueuedOutOfOrder);

    let [erased] = write_keys(&t, [""]).await;
    flush(&relay).await;
    let payload = r#"{"changed":null,"model":"a.Loan","occurred_at":"2026-12-01T12:00:00+00:00","operation":"delete","pk":7}"#;
    set(&t, erased, &format!("payload = '{payload}'")).await;
    assert_eq!(resend(&t, "mail", erased).await, Resend::Erased);
    let admin = admin(&t);
    admin.create_subscription("late").await.unwrap();
    assert_eq!(resend(&t, "late", dead).await, Resend::NotFound);
    assert_error(admin.resend(Uuid::nil()).await, &["select it"]);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_scheduled_event_that_is_queued_again_cannot_be_cancelled(t: TestDb) {
    let reminder = message("reminder").delay(Duration::ZERO).schedule_key("k");
    let sequence = write_messages(&t, [reminder]).await[0];
    let clock = TestClock::new();
    clock.advance(MINUTE);
    let relay = relay_for(&t.db, ["mail"]).0.clock(clock);
    assert_eq!(flush(&relay).await.delivered, 1);
    assert_eq!(resend(&t, "mail", sequence).await, Resend::Queued);
    let cancellation = outbox::cancel(&t.db, "k").await.unwrap();
    assert_eq!(cancellation, Cancellation::TooLate);
}
