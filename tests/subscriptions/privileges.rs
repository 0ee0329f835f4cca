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
const HORIZON: &str = "SELECT, INSERT, UPDATE ON hare_horizon";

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
    role.grant_only(&[OUTBOX, HORIZON]).await;
    write_keys(&t, ["k"; 3]).await;
    dispatch(&t).await;
    let limited = OutboxAdmin::new(role.db.clone());
    assert_names_the_table(limited.cleanup_published(Duration::ZERO).await);
    assert_names_the_table(limited.subscriptions().await);

    // An earlier release has published the newest event.
    write_keys(&t, ["k"]).await;
    t.execute("UPDATE hare_outbox SET published_at = created_at WHERE published_at IS NULL")
        .await;
    assert_names_the_table(limited.cleanup_published(Duration::ZERO).await);
    assert_eq!(t.count("hare_outbox").await, 4);

    role.grant_only(&[
        OUTBOX,
        HORIZON,
        "SELECT ON hare_subscription",
        "SELECT, DELETE ON hare_delivery",
    ])
    .await;
    assert_eq!(limited.cleanup_published(Duration::ZERO).await.unwrap(), 1);
    role.drop().await;
}

#[on_backends(postgres, matrix(mariadb, mysql))]
async fn a_direct_relay_without_the_grant_takes_no_event(t: TestDb) {
    let role = Role::new(&t).await;
    role.grant_only(&[OUTBOX]).await;
    write_keys(&t, ["k"]).await;
    dispatch(&t).await;
    write_keys(&t, ["k"]).await;
    let delivery = MemoryDelivery::new();
    let direct = relay(&role.db, delivery.clone());
    assert_names_the_table(direct.poll_once().await);
    // Retention deletes the evidence.
    t.execute("DELETE FROM hare_outbox WHERE published_at IS NOT NULL")
        .await;
    assert_names_the_table(direct.poll_once().await);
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

#[on_backends(mariadb, mysql)]
async fn an_outbox_without_subscriptions_needs_no_grant_on_their_tables(t: TestDb) {
    let role = Role::new(&t).await;
    role.grant_only(&[OUTBOX, HORIZON]).await;
    let direct = relay(&role.db, MemoryDelivery::new());
    for _ in 0..2 {
        write_keys(&t, ["k"]).await;
        assert_eq!(flush(&direct).await.delivered, 1);
    }
    assert_eq!(direct.cleanup_published(Duration::ZERO).await.unwrap(), 2);
    role.drop().await;
}

#[on_backends(mariadb, mysql)]
async fn dispatched_events_do_not_stop_a_direct_relay_after_the_tables_are_dropped(t: TestDb) {
    write_keys(&t, ["k"]).await;
    dispatch(&t).await;
    t.execute("DROP TABLE hare_subscription, hare_delivery")
        .await;
    write_keys(&t, ["k"]).await;
    let direct = relay(&t.db, MemoryDelivery::new());
    assert_eq!(flush(&direct).await.delivered, 1);
    assert_eq!(direct.cleanup_published(Duration::ZERO).await.unwrap(), 2);
}

#[on_backends(postgres, mysql, matrix(mariadb))]
async fn a_relay_that_may_not_insert_a_failure_event_records_the_dead_letter(t: TestDb) {
    logs::listen();
    let role = Role::new(&t).await;
    role.grant_only(&[
        OUTBOX,
        "SELECT, INSERT, UPDATE ON hare_subscription",
        "SELECT, INSERT, UPDATE ON hare_delivery",
    ])
    .await;
    let relay = empty_relay(&role.db)
        .subscribe(refusing("payments"))
        .subscribe(watcher_of("unpaid", "payments").0);
    write(&t, "charge", None).await;
    let outcome = relay.flush(10).await;
    role.drop().await;
    assert_eq!(outcome.unwrap().dead_lettered, 1);
    let dead = dead_letters_of(&t, "payments").await;
    logs::named("hare.failure_event_rejected", &dead[0].id).await;
}
