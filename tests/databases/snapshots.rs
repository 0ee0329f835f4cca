//! On MariaDB and MySQL, only the calls that read events start the snapshot of the application's
//! transaction. After any other call, a lock still protects the reads that follow it.

use std::time::Duration;

use chrono::Utc;
use hare_seaorm::admin::{MissedEvents, OutboxAdmin};
use hare_seaorm::inbox::{Inbox, InboxConnection};
use hare_seaorm::outbox::{cancel, enqueue, enqueue_many};
use hare_seaorm::{
    Cancellation, Connection, Error, MemoryDelivery, OutboxMessage, OutboxRelay, capture, history,
    signal_after_commit,
};
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::database::{isolates_snapshots, until_someone_waits_for_a_lock};
use hare_seaorm_tests::shop::outbox::tenants;
use hare_seaorm_tests::shop::widget::both::{ActiveModel, Column, Entity};
use hare_seaorm_tests::{Backend, Shop, TestDb, on_backends};
use sea_orm::sea_query::{Expr, OnConflict, Query};
use sea_orm::{
    ActiveModelTrait, ConnectionTrait, DbErr, QueryFilter, Set, TransactionSession,
    TransactionTrait,
};
use sea_orm_migration::prelude::{ColumnDef, SchemaManager};

use crate::isolation::has_name;

const HOUR: Duration = Duration::from_hours(1);

mod org_outbox {
    #[hare_seaorm::outbox_event(table_name = "org_outbox")]
    pub struct Model {
        #[hare(tenant)]
        pub org: Option<i32>,
    }
}

fn row(name: &str) -> ActiveModel {
    ActiveModel {
        name: Set(name.to_owned()),
        ..Default::default()
    }
}

fn with_id(id: i32) -> ActiveModel {
    ActiveModel {
        id: Set(id),
        ..row("given")
    }
}

fn updating<const N: usize>(columns: [Column; N]) -> OnConflict {
    let mut conflict = OnConflict::column(Column::Id);
    conflict.update_columns(columns).to_owned()
}

fn message() -> OutboxMessage {
    OutboxMessage::new("own", &1).unwrap()
}

fn keyed(key: &str) -> OutboxMessage {
    message().idempotency_key(key)
}

fn reminder(key: &str) -> OutboxMessage {
    message().schedule_key(key).delay(HOUR)
}

/// Runs each call in its own transaction of `db`, and returns the names of those that start its
/// snapshot, apart from the [`READS`].
async fn starting_the_snapshot<C>(t: &TestDb, db: &C) -> Vec<&'static str>
where
    C: TransactionTrait<Transaction: InboxConnection + Sync>,
{
    t.create_outboxes().await;
    let orgs = OutboxTable::new("org_outbox").column(ColumnDef::new("org").integer());
    orgs.create(&SchemaManager::new(&t.db)).await.unwrap();
    t.execute(
        "INSERT INTO plain (name) VALUES ('hot'); CREATE TABLE tally (id int PRIMARY KEY, n int); \
         CREATE INDEX widget_size ON widget (size)",
    )
    .await;
    let (mut starting, mut errors) = (Vec::new(), Vec::new());
    macro_rules! run {
        ($($label:literal: |$txn:ident| $call:expr;)*) => {$(
            let $txn = db.begin().await.unwrap();
            let result = Box::pin(async { $call.await.map(drop) }).await;
            errors.extend(result.err().map(|error| format!("{}: {error:?}", $label)));
            t.execute(concat!("UPDATE plain SET name = '", $label, "'")).await;
            if !has_name(&$txn, $label).await {
                starting.push($label);
            }
            $txn.commit().await.unwrap();
        )*};
    }

    let mut insert = Query::insert();
    insert.into_table("tally").columns(["id"]);
    insert.values_panic([1.into()]);
    let update = Query::update().table("tally").value("n", 1).take();
    let delete = Query::delete().from_table("tally").take();
    run! {
        "rows with generated keys": |txn|
            Entity::insert_many(["a", "b"].map(row)).exec_without_returning(&txn);
        "rows with given keys": |txn|
            Entity::insert_many([50, 51].map(with_id)).exec_without_returning(&txn);
        "an insert": |txn| row("c").insert(&txn);
        "an upsert": |txn|
            Entity::insert_many([51, 52].map(with_id))
                .on_conflict(updating([Column::Name]))
                .exec_without_returning(&txn);
        "an update of many": |txn|
            Entity::update_many().col_expr(Column::Size, Expr::value(3)).exec(&txn);
        "an update": |txn| ActiveModel { size: Set(4), ..with_id(50) }.update(&txn);
        "an update of each": |txn| capture::update_each(&txn, [50, 51].map(with_id));
        "an upsert of keys": |txn|
            Entity::insert(with_id(51))
                .on_conflict(updating([Column::Id, Column::Size]))
                .exec_without_returning(&txn);
        "a delete with a subquery": |txn|
            Entity::delete_many().filter(Expr::cust("id IN (SELECT id FROM tally)")).exec(&txn);
        "a delete": |txn| with_id(50).delete(&txn);
        "a generic delete": |txn| ActiveModelTrait::delete(with_id(51), &txn);
        "a delete of many": |txn| Entity::delete_many().exec(&txn);
        "an uncaptured insert": |txn| txn.execute(&insert);
        "an uncaptured update": |txn| txn.execute(&update);
        "an uncaptured delete": |txn| txn.execute(&delete);
    }

    let of_tenant = || {
        let message = OutboxMessage::for_outbox::<tenants::Entity>("own", &1).unwrap();
        let message = message.set(tenants::Column::Tenant, "a");
        message.idempotency_key("once")
    };
    let of_org = || {
        let message = OutboxMessage::for_outbox::<org_outbox::Entity>("own", &1).unwrap();
        let message = message.set(org_outbox::Column::Org, 1);
        message.schedule_key("a").delay(HOUR)
    };
    let debounced = || message().debounce("typing", HOUR, 2 * HOUR);
    let change = serde_json::json!({ "model": "a", "operation": "b" });
    let change = OutboxMessage::new("own", &change).unwrap().delay(HOUR);
    enqueue(&t.db, change.schedule_key("change")).await.unwrap();
    for key in ["sent", "failed"] {
        enqueue(&t.db, reminder(key).ordering_key(key))
            .await
            .unwrap();
    }
    t.execute(
        "UPDATE hare_outbox SET claims = 1, attempts = 1 WHERE ordering_key IN ('sent', 'failed')",
    )
    .await;
    run! {
        "an event": |txn| enqueue(&txn, message());
        "an event with a key": |txn| enqueue(&txn, keyed("once"));
        "a duplicate": |txn| enqueue(&txn, keyed("once"));
        "many with duplicates": |txn| enqueue_many(&txn, ["once", "new", "new"].map(keyed));
        "an event of a tenant": |txn| enqueue(&txn, of_tenant());
        "a duplicate of a tenant": |txn| enqueue(&txn, of_tenant());
        "a signal": |txn| signal_after_commit(&txn, ["own"]);
        "a reminder": |txn| enqueue(&txn, reminder("a"));
        "a replacement": |txn| enqueue(&txn, reminder("a"));
        "many replacements": |txn| enqueue_many(&txn, ["a", "b", "b"].map(reminder));
        "a reminder of a tenant": |txn| enqueue(&txn, of_org());
        "a replacement of a tenant": |txn| enqueue(&txn, of_org());
        "a debounce": |txn| enqueue(&txn, debounced());
        "a second debounce": |txn| enqueue(&txn, debounced());
        "a debounce after a failure": |txn| enqueue(&txn, message().debounce("failed", HOUR, HOUR));
        "a cancellation": |txn| cancel(&txn, "a");
        "a cancellation of nothing": |txn| cancel(&txn, "a");
        "a late cancellation": |txn| cancel(&txn, "sent");
        "a cancellation of a change": |txn| cancel(&txn, "change");
        "a cancellation of its own event": |txn| async {
            enqueue(&txn, reminder("b")).await?;
            assert_eq!(cancel(&txn, "b").await?, Cancellation::Cancelled);
            Ok::<_, Error>(())
        };
    }

    let widget = row("recorded").insert(&t.db).await.unwrap();
    let changes = history::of(&widget, &t.db).await.unwrap().changes;
    t.execute("UPDATE hare_outbox SET published_at = NOW()")
        .await;
    run! {
        "history::of": |txn| history::of(&widget, &txn);
        "history::with_header": |txn| history::with_header("at", &Utc::now(), &txn);
        "history::undo": |txn| history::undo(&changes, &txn);
        "history::erase_with": |txn| history::erase_with(&changes, Default::default(), &txn);
    }

    let (inbox, id) = (Inbox::new("mail"), uuid::Uuid::now_v7());
    let admin = OutboxAdmin::new(t.db.clone());
    t.take_events().await;
    run! {
        "an inbox": |txn| inbox.process_once(&txn, id, async |_| Ok::<_, DbErr>(()));
        "a duplicate in an inbox": |txn| inbox.process_once(&txn, id, async |_| Ok::<_, DbErr>(()));
        "has_missed": |txn| inbox.has_missed(&txn, id);
        "a first subscription": |txn|
            admin.in_transaction(&txn).create_subscription("a").topics(["a"]);
        "a further subscription": |txn|
            admin.in_transaction(&txn).create_subscription("b").topics(["a"]);
        "new topics": |txn| admin.in_transaction(&txn).set_subscription_topics("a", ["b"]);
        "enabling": |txn| admin.in_transaction(&txn).enable_subscription("a", MissedEvents::Send);
        "a removal": |txn| admin.in_transaction(&txn).remove_subscription("a");
    }
    assert_eq!(errors, [""; 0], "{starting:?}");
    assert!(starting.contains(&"history::of"), "no snapshot was noticed");
    starting.retain(|call| !READS.contains(call));
    starting
}

/// The calls that may read as a `SELECT` does.
const READS: [&str; 5] = [
    "has_missed",
    "history::of",
    "history::with_header",
    "history::undo",
    "history::erase_with",
];

#[on_backends(mariadb, mysql)]
async fn only_reads_start_the_snapshot_of_a_capturing_transaction(t: Shop) {
    let db = Connection::new(t.db.clone());
    assert_eq!(Box::pin(starting_the_snapshot(&t, &db)).await, [""; 0]);
}

#[on_backends(mariadb, mysql)]
async fn only_reads_start_the_snapshot_of_a_plain_transaction_of_a_known_pool(t: Shop) {
    drop(Connection::new(t.db.clone()));
    assert_eq!(Box::pin(starting_the_snapshot(&t, &t.db)).await, [""; 0]);
}

#[on_backends(mariadb, mysql)]
async fn a_duplicate_gets_the_holder_that_its_own_transaction_has_written(t: TestDb) {
    let message = || reminder("a").idempotency_key("once");
    enqueue(&t.db, message()).await.unwrap();
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    cancel(&txn, "a").await.unwrap();
    let holder = enqueue(&txn, message()).await.unwrap();
    let duplicate = enqueue(&txn, message()).await.unwrap();
    assert_eq!((holder.is_new, duplicate.is_new), (true, false));
    assert_eq!(duplicate.event, holder.event);
    txn.commit().await.unwrap();
}

#[on_backends(mariadb, mysql)]
async fn an_uncommitted_event_is_no_holder_if_the_insert_failed_on_its_id(t: TestDb) {
    let taken = enqueue(&t.db, message()).await.unwrap().event.id;
    let other = hare_seaorm::begin(&t.db).await.unwrap();
    enqueue(&other, keyed("once")).await.unwrap();
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    let rollback = async {
        until_someone_waits_for_a_lock(&t).await;
        other.rollback().await.unwrap();
    };
    let enqueueing = enqueue(&txn, keyed("once").id(taken));
    // With snapshot isolation, the lookup of the holder takes no lock.
    let result = match isolates_snapshots() {
        true => enqueueing.await,
        false => tokio::join!(enqueueing, rollback).0,
    };
    assert!(matches!(result, Err(Error::Integrity { .. })), "{result:?}");
    txn.rollback().await.unwrap();
}

#[on_backends(mariadb, mysql)]
async fn a_second_subscription_sees_the_first_of_its_transaction(t: TestDb) {
    enqueue(&t.db, message()).await.unwrap();
    let relay = OutboxRelay::new(t.db.clone(), MemoryDelivery::new());
    relay.flush(10).await.unwrap();
    let admin = OutboxAdmin::new(t.db.clone());
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    let create = |name| admin.in_transaction(&txn).create_subscription(name);
    create("first").await.unwrap_err();
    create("first").abandon_topics(["*"]).await.unwrap();
    create("second").await.unwrap();
    txn.commit().await.unwrap();
}

#[on_backends(mariadb)]
async fn a_pool_of_another_server_does_not_fail_a_plain_transaction(t: TestDb) {
    // Every test pool would enable that setting, which MySQL lacks.
    if isolates_snapshots() {
        return;
    }
    let other = TestDb::new(Backend::MySql).await;
    drop(Connection::new(other.db.clone()));
    let txn = t.another_pool(1).await.begin().await.unwrap();
    enqueue(&txn, reminder("a")).await.unwrap();
    assert_eq!(cancel(&txn, "a").await.unwrap(), Cancellation::Cancelled);
    txn.commit().await.unwrap();
}

/// The migration waits for the transaction, and the side connection for the migration.
#[on_backends(mariadb, mysql)]
async fn a_cancellation_gives_way_to_a_migration_of_the_outbox(t: TestDb) {
    enqueue(&t.db, reminder("a")).await.unwrap();
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    enqueue(&txn, message()).await.unwrap();
    let cancellation = async {
        until_someone_waits_for_a_lock(&t).await;
        let error = cancel(&txn, "a").await.unwrap_err();
        assert!(error.is_retryable(), "{error:?}");
        txn.rollback().await.unwrap();
    };
    tokio::join!(t.execute("ALTER TABLE hare_outbox FORCE"), cancellation);
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    assert_eq!(cancel(&txn, "a").await.unwrap(), Cancellation::Cancelled);
    txn.commit().await.unwrap();
}
