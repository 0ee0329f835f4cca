//! Handlers that run in an inbox transaction, and the cleanup of their inboxes.

use std::error::Error;

use hare_seaorm::inbox::Inbox;
use hare_seaorm::outbox::OutboxEvent;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{
    DeliveryError, OutboxRelay, Retention, Start, Subscription, Transaction, outbox,
};
use hare_seaorm_tests::bench::{MINUTE, write};
use hare_seaorm_tests::subscriptions::{
    HOUR, admin, assert_error, dead_letters_of, empty_relay, flush, permanent,
};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{TestDb, on_backends, within};
use sea_orm::sea_query::Query;
use sea_orm::{ConnectionTrait, DbErr};

use super::fixtures::{Calls, Change, Club, Plan, join, member, new_member, relay, set_plan};

type BoxError = Box<dyn Error + Send + Sync>;

async fn count(calls: Calls<()>, _: &Transaction, _: outbox::Model) -> Result<(), DbErr> {
    calls.push(());
    Ok(())
}

fn counting(t: &TestDb, name: &str, calls: &Calls<()>) -> Subscription {
    Subscription::once_with_state(name, t.db.clone(), calls.clone(), count)
}

async fn replay(relay: &OutboxRelay, name: &str) {
    relay
        .subscription(name)
        .await
        .unwrap()
        .replay()
        .await
        .unwrap();
}

async fn redeliver(t: &TestDb, relay: &OutboxRelay) {
    t.execute("UPDATE hare_delivery SET published_at = NULL WHERE sequence > 0")
        .await;
    assert!(flush(relay).await.delivered > 0);
}

#[on_backends(postgres, mysql, sqlite, matrix(mariadb))]
async fn a_failure_is_rolled_back_and_a_duplicate_or_replay_is_skipped(t: Club) {
    async fn invite(faults: Calls<()>, txn: &Transaction, change: Change) -> Result<(), BoxError> {
        new_member(change.key() + 1, Plan::Free).insert(txn).await?;
        match faults.take().pop() {
            Some(()) => Err("the first attempt fails".into()),
            None => Ok(()),
        }
    }
    join(&t, 1, Plan::Free).await;
    set_plan(&t, 1, Plan::Paid).await;
    let faults = Calls::new();
    faults.push(());
    let clock = TestClock::new();
    let subscription = Subscription::once_with_state("invite", t.db.clone(), faults, invite)
        .when_becomes(member::Column::Plan, Plan::Paid);
    let relay = relay(&t, subscription).clock(clock.clone());
    let counts = async || (t.count("club_member").await, t.count("hare_inbox").await);

    flush(&relay).await;
    assert_eq!(counts().await, (1, 0));
    clock.advance(2 * MINUTE);
    flush(&relay).await;
    assert_eq!(
        counts().await,
        (2, 1),
        "a skipped event has no id in the inbox"
    );
    // A second call would fail on the primary key.
    redeliver(&t, &relay).await;
    replay(&relay, "invite").await;
    assert_eq!(t.count("hare_delivery WHERE published_at IS NULL").await, 0);
}

#[on_backends(sqlite)]
async fn the_handlers_statements_are_captured_and_wake_the_relay(t: Club) {
    let evict = async |txn: &Transaction, _: Change| {
        txn.execute(&Query::delete().from_table(member::Entity).to_owned())
            .await
    };
    let deletes = hare_seaorm::MemoryDelivery::new();
    let running = OutboxRelay::with_subscriptions(t.db.clone())
        .poll_interval(HOUR)
        .subscribe(Subscription::once("evict", t.db.clone(), evict).on_insert())
        .subscribe(Subscription::new("log", deletes.clone()).topics(["club.member.deleted"]))
        .start()
        .await
        .unwrap();
    join(&t, 1, Plan::Free).await;
    within(deletes.wait_for(1)).await;
    within(running.stop()).await;
}

#[on_backends(postgres, sqlite)]
async fn each_call_has_its_own_transaction_id(t: Club) {
    async fn invite(txn: &Transaction, change: Change) -> Result<(), DbErr> {
        for offset in [10, 20] {
            let guest = new_member(change.key() + offset, Plan::Free);
            guest.insert(txn).await?;
        }
        Ok(())
    }
    hare_seaorm::enable_transaction_ids();
    let subscription = Subscription::once("invite", t.db.clone(), invite)
        .when_becomes(member::Column::Plan, Plan::Paid);
    let relay = relay(&t, subscription);
    for id in [1, 2] {
        join(&t, id, Plan::Free).await;
        set_plan(&t, id, Plan::Paid).await;
        flush(&relay).await;
    }
    let events = t.outbox().await;
    let ids = Vec::from_iter(events.iter().map(|event| event.transaction_id().unwrap()));
    let first_uses = ids.iter().map(|id| ids.iter().position(|it| it == id));
    assert_eq!(
        Vec::from_iter(first_uses.flatten()),
        [0, 1, 2, 2, 4, 5, 6, 6]
    );
}

#[on_backends(sqlite)]
async fn a_delivery_error_keeps_its_meaning(t: Club) {
    let direct = async |_: &Transaction, _: outbox::Model| Err::<(), DeliveryError>(permanent());
    let boxed = async |_: &Transaction, _: outbox::Model| Err::<(), BoxError>(permanent().into());
    write(&t, "mail", None).await;
    let relay = relay(&t, Subscription::once("direct", t.db.clone(), direct))
        .subscribe(Subscription::once("boxed", t.db.clone(), boxed));
    flush(&relay).await;
    for name in ["direct", "boxed"] {
        assert_eq!(dead_letters_of(&t, name).await.len(), 1, "{name}");
    }
    assert_eq!(t.count("hare_inbox").await, 0);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn the_inbox_survives_a_rename_and_a_rollback(t: Club) {
    let calls = Calls::new();
    let version = |name| relay(&t, counting(&t, name, &calls));
    write(&t, "mail", None).await;
    flush(&version("old")).await;
    admin(&t).rename_subscription("old", "new").await.unwrap();
    replay(&version("new"), "new").await;
    redeliver(&t, &version("new")).await;
    assert_eq!(calls.take().len(), 1);

    write(&t, "mail", None).await;
    flush(&version("new")).await;
    redeliver(&t, &version("old")).await;
    assert_eq!(calls.take().len(), 1);
}

#[on_backends(sqlite)]
async fn the_ids_of_an_inbox_of_the_same_name_count(t: Club) {
    write(&t, "mail", None).await;
    let inbox = Inbox::new("billing");
    let id = t.outbox().await[0].id;
    let _ = inbox
        .process_once(&t.db, id, async |_| Ok::<_, DbErr>(()))
        .await
        .unwrap();
    let calls = Calls::new();
    assert_eq!(
        flush(&relay(&t, counting(&t, "billing", &calls)))
            .await
            .delivered,
        1
    );
    assert!(calls.take().is_empty());
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_subscription_that_is_created_again_inherits_its_ids(t: TestDb) {
    let calls = Calls::new();
    let version = || relay(&t, counting(&t, "totals", &calls).start_at(Start::Retained));
    write(&t, "mail", None).await;
    write(&t, "mail", None).await;
    flush(&version()).await;
    redeliver(&t, &version()).await;
    assert_eq!(calls.take().len(), 2);

    admin(&t).remove_subscription("totals").await.unwrap();
    let relay = version();
    assert_eq!(flush(&relay).await.delivered, 2);
    assert_eq!(calls.take().len(), 0);

    // The way to process them again.
    t.execute("DELETE FROM hare_inbox WHERE consumer = 'totals'")
        .await;
    replay(&relay, "totals").await;
    assert_eq!(calls.take().len(), 2);
}

#[on_backends(sqlite)]
async fn the_relay_cleans_only_its_own_inboxes_and_only_with_a_retention(t: Club) {
    let calls = Calls::new();
    flush(&relay(&t, counting(&t, "old", &calls))).await;
    admin(&t).rename_subscription("old", "new").await.unwrap();
    admin(&t).create_subscription("tenant-1").await.unwrap();
    write(&t, "mail", None).await;
    for consumer in ["old", "new", "tenant-1", "foreign"] {
        let values = format!("('{consumer}', 'expired', '2020-01-01 00:00:00.000000+00:00')");
        t.execute(&format!(
            "INSERT INTO hare_inbox (consumer, event_id, processed_at) VALUES {values}"
        ))
        .await;
    }
    let expired = async || t.count("hare_inbox WHERE event_id = 'expired'").await;
    let week = Retention::new().published(7 * 24 * HOUR);
    for (retention, left) in [(week, 4), (week.inbox(7 * 24 * HOUR), 1)] {
        write(&t, "mail", None).await;
        let clock = TestClock::new();
        let (db, state) = (t.db.clone(), calls.clone());
        let running = relay(&t, counting(&t, "new", &calls))
            .serve_subscriptions("tenant-*", move |name| {
                Subscription::once_with_state(name, db.clone(), state.clone(), count)
            })
            .retention(retention)
            .clock(clock.clone())
            .start()
            .await
            .unwrap();
        within(clock.until_idle()).await;
        eventually(async || {
            clock.advance(HOUR);
            clock.until_idle().await;
            expired().await == left
        })
        .await;
        within(running.stop()).await;
    }
    assert_eq!(
        t.count("hare_inbox WHERE event_id <> 'expired'").await,
        3 * 3
    );
}

#[on_backends(sqlite)]
async fn a_missing_table_or_a_short_retention_is_refused_at_the_start(t: TestDb) {
    t.execute("DROP TABLE hare_inbox").await;
    let relay = || empty_relay(&t.db).subscribe(counting(&t, "billing", &Calls::new()));
    assert_error(
        relay().register_subscriptions().await,
        &["`hare_inbox`", "recommended_migrations()"],
    );
    let short = relay().retention(Retention::new().published(2 * HOUR).inbox(HOUR));
    assert_error(
        short.register_subscriptions().await,
        &["`billing`", "a replay could"],
    );
}
