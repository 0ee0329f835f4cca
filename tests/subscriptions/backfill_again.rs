//! `OutboxAdmin::backfill_subscription`, and the replay of a `once` handler that it replaces.

use hare_seaorm::admin::{MissedEvents, WaitOutcome};
use hare_seaorm::{
    EntityChange, MemoryDelivery, OutboxRelay, Start, Subscription, Transaction, outbox,
};
use hare_seaorm_tests::cli::{objects, run};
use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::subscriptions::{
    HOUR, admin, assert_error, disable_hook, empty_relay, flush, relay_of, status_of,
};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{TestDb, logs, on_backends, within};
use sea_orm::{ConnectionTrait, DbErr, TransactionTrait};
use serde_json::json;

use super::backfill::{Notebook, backfilling, insert_uncaptured, new_note, note};

/// Returns the `once` subscription `copy`, which starts without a backfill.
fn copy(t: &TestDb) -> Subscription {
    let handle = async |_: &Transaction, _: outbox::Model| Ok::<(), DbErr>(());
    Subscription::once("copy", t.db.clone(), handle).topics(["notebook.*"])
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn running_relays_backfill_only_the_requested_subscription(t: Notebook) {
    insert_uncaptured(&t, 3).await;
    let (admin, mail) = (admin(&t), MemoryDelivery::new());
    let relay = || {
        OutboxRelay::with_subscriptions(t.db.clone())
            .poll_interval(HOUR)
            .subscribe(copy(&t))
            .subscribe(Subscription::new("mail", mail.clone()))
    };
    let first = relay().start().await.unwrap();
    let second = relay().start().await.unwrap();
    for calls in [3, 6] {
        admin.backfill_subscription("copy").await.unwrap();
        let outcome = within(admin.wait_until_handled("copy", HOUR)).await;
        assert!(outcome.unwrap().is_handled());
        assert_eq!(t.count("hare_inbox").await, calls);
    }
    within(first.stop()).await;
    within(second.stop()).await;
    flush(&relay()).await;
    assert_eq!((t.count("hare_delivery").await, mail.take().len()), (6, 0));
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_request_restarts_a_running_backfill(t: Notebook) {
    logs::listen();
    // The first batch has 1,000 rows, and the second waits for this lock.
    insert_uncaptured(&t, 1_001).await;
    let writer = t.db.begin().await.unwrap();
    let update = "UPDATE notebook_note SET text = 'locked' WHERE id = 1001";
    writer.execute_unprepared(update).await.unwrap();
    let relay = backfilling(&t, &MemoryDelivery::new()).poll_interval(HOUR);
    admin(&t).pause("*").await.unwrap();
    let running = relay.start().await.unwrap();
    until_someone_waits_for_a_lock(&t).await;
    let admin = admin(&t);
    within(admin.backfill_subscription("search").into_future())
        .await
        .unwrap();
    writer.commit().await.unwrap();

    eventually(async || status_of(&t, "search").await.is_started).await;
    within(running.stop()).await;
    for (id, snapshots) in [(1, 2), (1_001, 1)] {
        let of_row = format!("hare_outbox WHERE ordering_key = 'notebook.Note:{id}'");
        assert_eq!(t.count(&of_row).await, snapshots);
    }
    assert!(logs::take_own("hare.subscription_start_failed").is_empty());
}

#[on_backends(sqlite, matrix(postgres, mariadb, mysql))]
async fn a_backfill_that_a_handler_would_skip_fails_until_it_is_cancelled(t: Notebook) {
    let handle = async |_: EntityChange<note::Entity>| Ok::<(), DbErr>(());
    let relay = empty_relay(&t.db).subscribe(Subscription::typed("mail", handle).on_insert());
    flush(&relay).await;
    let printed = objects(&t.url, &["subscriptions", "backfill", "mail"]).await;
    assert_eq!(printed, [json!({"name": "mail", "backfill": "requested"})]);
    assert!(!status_of(&t, "mail").await.is_started);
    let parts = ["`mail`", "matches no condition", "mail --cancel"];
    assert_error(relay.flush(100).await, &parts);
    let outcome = within(admin(&t).wait_until_handled("mail", HOUR)).await;
    assert_eq!(outcome.unwrap(), WaitOutcome::StartFailed);

    let cancel = ["subscriptions", "backfill", "mail", "--cancel"];
    let printed = objects(&t.url, &cancel).await;
    assert_eq!(printed, [json!({"name": "mail", "backfill": "cancelled"})]);
    let (code, output, _) = run(&t.url, &cancel).await;
    assert!(code == 0 && output.contains("no unfinished"), "{output}");
    flush(&relay).await;
}

#[on_backends(sqlite)]
async fn a_request_never_replaces_the_copy_of_missed_or_retained_events(t: TestDb) {
    let (relay, _) = disable_hook(&t, "refused").await;
    let admin = admin(&t);
    let assert_refused = async |name, reason| {
        assert_error(admin.backfill_subscription(name).await, &[name, reason]);
    };
    assert_refused("typo", "does not exist").await;
    assert_refused("hook", "it is disabled").await;
    let enable = admin.enable_subscription("hook", MissedEvents::Send);
    enable.await.unwrap();
    let create = admin.create_subscription("late").start_at(Start::Retained);
    create.await.unwrap();
    for name in ["hook", "late"] {
        assert_refused(name, "retained or missed events").await;
        assert!(!admin.cancel_backfill(name).await.unwrap());
    }
    assert_eq!(flush(&relay).await.delivered, 1);
}

#[on_backends(sqlite, matrix(postgres))]
async fn a_request_survives_a_pause_and_keeps_the_order_of_a_row(t: Notebook) {
    let (relay, search) = relay_of(&t, "search", &["notebook.*"]);
    flush(&relay).await;
    admin(&t).pause("*").await.unwrap();
    admin(&t).backfill_subscription("search").await.unwrap();
    new_note(1, "new").insert(&t.db).await.unwrap();
    flush(&relay).await;
    assert!(search.take().is_empty());
    admin(&t).resume("*").await.unwrap();
    flush(&relay).await;
    let topics = ["notebook.note.inserted", "notebook.note.snapshot"];
    assert_eq!(search.topics(), topics);
}

#[on_backends(sqlite, matrix(postgres, mariadb, mysql))]
async fn a_replay_does_not_count_the_events_that_a_once_handler_skips(t: Notebook) {
    logs::listen();
    let relay = empty_relay(&t.db).subscribe(copy(&t));
    for id in 1..=10 {
        new_note(id, "new").insert(&t.db).await.unwrap();
    }
    flush(&relay).await;
    let copy = relay.subscription("copy").await.unwrap();
    let replay = || copy.replay().to_another_receiver();
    assert_eq!(replay().await.unwrap(), 0);
    assert_eq!(logs::take_own("hare.replay_deduplicated").len(), 1);

    let id = t.outbox().await[0].id;
    t.execute(&format!("DELETE FROM hare_inbox WHERE event_id = '{id}'"))
        .await;
    let mut duplicates = 0;
    let partial = replay().on_progress(|progress| duplicates = progress.duplicates());
    assert_eq!(partial.await.unwrap(), 1);
    assert_eq!(duplicates, 9);
}
