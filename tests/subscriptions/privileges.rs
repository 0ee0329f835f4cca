//! A role that cannot see the tables of subscriptions must not act as if there were none.

use std::fmt::Debug;
use std::time::Duration;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::{Error, MemoryDelivery, history};
use hare_seaorm_tests::bench::{relay, write, write_keys};
use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::subscriptions::{admin, dead_letters_of, empty_relay, flush, relay_for};
use hare_seaorm_tests::{TestDb, logs, on_backends};

use super::backfill::{Notebook, new_note, note};
use super::failures::{refusing, watcher_of};

const OUTBOX: &str = "SELECT, UPDATE, DELETE ON hare_outbox";
/// What relays and cleanups need, apart from the tables of subscriptions.
const OTHERS: [&str; 5] = [
    OUTBOX,
    "SELECT, INSERT, UPDATE ON hare_horizon",
    "SELECT, UPDATE, DELETE ON hare_schedule",
    "SELECT ON hare_operation",
    "SELECT, INSERT, DELETE ON hare_attempt",
];

/// Dispatches the pending events to a subscription that no relay serves.
async fn dispatch(t: &TestDb) {
    admin(t).create_subscription("unserved").await.unwrap();
    flush(&relay_for(&t.db, ["search"]).0).await;
}

#[track_caller]
fn assert_names_the_table<T: Debug>(result: Result<T, Error>) {
    let error = format!("{:?}", result.unwrap_err());
    assert!(
        error.contains("hare_subscription") || error.contains("hare_delivery"),
        "{error}"
    );
}

#[on_backends(postgres, mysql, matrix(mariadb))]
async fn a_cleanup_without_the_grants_deletes_nothing(t: TestDb) {
    let role = Role::new(&t).await;
    role.grant_only(&OTHERS).await;
    write_keys(&t, ["k"; 3]).await;
    dispatch(&t).await;
    let limited = OutboxAdmin::new(role.db.clone());
    assert_names_the_table(limited.cleanup_published(Duration::ZERO).await);
    assert_names_the_table(limited.subscriptions().await);

    let on_subscriptions = [
        "SELECT ON hare_subscription",
        "SELECT, DELETE ON hare_delivery",
    ];
    role.grant_only(&[&OTHERS[..], &on_subscriptions].concat())
        .await;
    assert_eq!(limited.cleanup_published(Duration::ZERO).await.unwrap(), 0);

    // The handle has verified its privileges.
    role.grant_only(&OTHERS).await;
    assert_names_the_table(limited.cleanup_published(Duration::ZERO).await);
    assert_eq!(t.count("hare_outbox").await, 3);
    role.drop().await;
}

#[on_backends(postgres, matrix(mariadb, mysql))]
async fn a_direct_relay_without_the_grant_takes_no_event(t: TestDb) {
    let role = Role::new(&t).await;
    role.grant_only(&[&OTHERS[..], &["SELECT ON hare_subscription"]].concat())
        .await;
    let delivery = MemoryDelivery::new();
    let verified = relay(&role.db, delivery.clone());
    flush(&verified).await;
    role.grant_only(&OTHERS).await;
    admin(&t).create_subscription("mail").await.unwrap();
    write_keys(&t, ["k"]).await;
    assert_names_the_table(verified.poll_once().await);
    assert_names_the_table(relay(&role.db, delivery.clone()).poll_once().await);
    assert!(delivery.events().is_empty());
    role.drop().await;
}

#[on_backends(postgres, matrix(mariadb, mysql))]
async fn an_erasure_without_the_grants_erases_nothing(t: Notebook) {
    let role = Role::new(&t).await;
    role.grant_only(&[OUTBOX, "SELECT, UPDATE ON hare_history"])
        .await;
    new_note(1, "secret").insert(&t.db).await.unwrap();
    dispatch(&t).await;
    let history = history::of_id::<note::Entity>(1, &t.db).await.unwrap();
    assert_names_the_table(history::erase(&history.changes, &role.db).await);
    assert!(t.events().await[0].text.contains("secret"));
    role.drop().await;
}

#[on_backends(postgres, mysql, matrix(mariadb))]
async fn a_relay_that_may_not_insert_a_failure_event_records_the_dead_letter(t: TestDb) {
    logs::listen();
    let role = Role::new(&t).await;
    let on_subscriptions = ["ALL ON hare_subscription", "ALL ON hare_delivery"];
    role.grant_only(&[&OTHERS[..], &on_subscriptions].concat())
        .await;
    // Another relay declares the watcher, so this one cannot know that it needs `INSERT`.
    let watching = empty_relay(&t.db).subscribe(watcher_of("unpaid", "payments").0);
    watching.register_subscriptions().await.unwrap();
    let relay = empty_relay(&role.db).subscribe(refusing("payments"));
    write(&t, "charge", None).await;
    let outcome = relay.flush(10).await;
    role.drop().await;
    assert_eq!(outcome.unwrap().dead_lettered, 1);
    let dead = dead_letters_of(&t, "payments").await;
    logs::named("hare.failure_event_rejected", &dead[0].id).await;
}
