//! `Start::Backfill`: who receives the snapshots, and how the backfill resumes.

use std::collections::BTreeSet;

use futures_util::StreamExt;
use hare_seaorm::capture::{CapturedChange, Extension};
use hare_seaorm::feed::FeedItem;
use hare_seaorm::{
    Error, LiveFeed, MemoryDelivery, OutboxMessage, OutboxRelay, Start, Subscription, outbox,
};
use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::shop::outbox::billing;
use hare_seaorm_tests::{Backend, TestDb, on_backends, within};
use sea_orm::prelude::Uuid;
use sea_orm::{ConnectionTrait, DbErr, Set, TransactionTrait};
use serde_json::Value as Json;

pub(super) mod note {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "notebook_note")]
    #[hare(capture(app = "notebook", payload = "before_and_after", history))]
    #[hare(capture(extend = super::interfere))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        #[hare(renamed_from("body"))]
        pub text: String,
        pub meta: Option<Json>,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

/// The same table and label as `note`, with less in its events.
mod note_keys {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "notebook_note")]
    #[hare(capture(app = "notebook", name = "Note", payload = "keys", history))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

/// Replaces the id and the address of each event, and fails for the text `poison`.
async fn interfere<C: ConnectionTrait>(
    _: &C,
    change: CapturedChange<note::Entity>,
) -> Result<Option<Extension>, DbErr> {
    if change.row().is_some_and(|note| note.text == "poison") {
        return Err(DbErr::Custom("poisoned".to_owned()));
    }
    let extension = Extension::new().id(Uuid::now_v7());
    Ok(Some(extension.header("hare-outbox-backfill-for", "all")?))
}

/// A database with the library's tables and `note`.
pub(super) struct Notebook;

impl Notebook {
    pub(super) async fn make(backend: Backend) -> TestDb {
        let t = TestDb::new(backend).await;
        t.create_table(note::Entity).await;
        t
    }
}

pub(super) fn new_note(id: i32, text: &str) -> note::ActiveModel {
    note::ActiveModel {
        id: Set(id),
        text: Set(text.to_owned()),
        meta: Set(None),
    }
}

/// Inserts the notes 1 to `count` without events.
pub(super) async fn insert_uncaptured(t: &TestDb, count: i32) {
    let rows = (1..=count).map(|id| new_note(id, "secret"));
    let insert = sea_orm::Insert::many(rows);
    insert.exec_without_returning(&t.db).await.unwrap();
}

/// Returns a relay with the subscription `search`, which starts with a backfill of the notes.
pub(super) fn backfilling(t: &TestDb, search: &MemoryDelivery) -> OutboxRelay {
    let subscription = Subscription::new("search", search.clone())
        .topics(["notebook.*"])
        .start_at(Start::Backfill);
    OutboxRelay::with_subscriptions(t.db.clone()).subscribe(subscription)
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn only_the_new_subscription_receives_one_complete_snapshot_per_row(t: Notebook) {
    insert_uncaptured(&t, 3).await;
    let feed = LiveFeed::new(t.db.clone())
        .without_wakeup()
        .poll_interval(std::time::Duration::from_millis(10));
    let mut listener = within(feed.listen().start()).await.unwrap();
    let search = MemoryDelivery::new();
    let mail = MemoryDelivery::new();
    let relay = backfilling(&t, &search).subscribe(Subscription::new("mail", mail.clone()));
    relay.flush(100).await.unwrap();

    assert_eq!(search.topics(), ["notebook.note.snapshot"; 3]);
    let mut keys = Vec::new();
    for event in search.take() {
        let payload: Json = event.payload.parse().unwrap();
        assert_eq!(payload["after"]["text"], "secret");
        keys.push(payload["pk"].as_i64().unwrap());
    }
    keys.sort_unstable();
    assert_eq!(keys, [1, 2, 3]);
    assert_eq!(t.count("hare_history").await, 0);

    new_note(4, "new").insert(&t.db).await.unwrap();
    relay.flush(100).await.unwrap();
    assert_eq!(search.topics(), ["notebook.note.inserted"]);
    assert_eq!(mail.topics(), ["notebook.note.inserted"]);
    match within(listener.next()).await {
        Some(FeedItem::Event(event)) => assert_eq!(event.event().topic, "notebook.note.inserted"),
        other => panic!("expected the insert, found {other:?}"),
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_failed_backfill_is_retried(t: Notebook) {
    insert_uncaptured(&t, 2).await;
    t.execute("UPDATE notebook_note SET text = 'poison' WHERE id = 2")
        .await;
    let search = MemoryDelivery::new();
    let relay = backfilling(&t, &search);
    relay.flush(100).await.unwrap_err();
    assert_eq!(t.count("hare_subscription WHERE is_started").await, 0);

    t.execute("UPDATE notebook_note SET text = 'cured' WHERE id = 2")
        .await;
    relay.flush(100).await.unwrap();
    assert_eq!(search.take().len(), 2);
    assert_eq!(t.count("hare_subscription WHERE is_started").await, 1);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_backfill_waits_until_one_of_its_tables_exists(t: Notebook) {
    t.execute("DROP TABLE notebook_note").await;
    let search = MemoryDelivery::new();
    let relay = backfilling(&t, &search);
    let error = relay.flush(100).await.unwrap_err();
    assert!(
        matches!(error, Error::Config(_)) && error.to_string().contains("`notebook_note`"),
        "{error}"
    );

    t.create_table(note::Entity).await;
    insert_uncaptured(&t, 2).await;
    relay.flush(100).await.unwrap();
    assert_eq!(search.take().len(), 2);
}

#[on_backends(postgres, mysql)]
async fn a_stopped_backfill_resumes_after_its_last_batch(t: Notebook) {
    // The first batch has 1,000 rows, and the second waits for this lock.
    insert_uncaptured(&t, 1_001).await;
    let writer = t.db.begin().await.unwrap();
    writer
        .execute_unprepared("UPDATE notebook_note SET text = 'locked' WHERE id = 1001")
        .await
        .unwrap();
    let running = backfilling(&t, &MemoryDelivery::new())
        .start()
        .await
        .unwrap();
    until_someone_waits_for_a_lock(&t).await;
    within(running.stop()).await;
    writer.commit().await.unwrap();

    backfilling(&t, &MemoryDelivery::new())
        .poll_once()
        .await
        .unwrap();
    assert_eq!(
        t.count("hare_outbox WHERE ordering_key = 'notebook.Note:1000'")
            .await,
        1
    );
    assert_ne!(
        t.count("hare_outbox WHERE ordering_key = 'notebook.Note:1001'")
            .await,
        0
    );
}

/// Backfills two batches. A trigger undoes the transaction with this number once, as a failover
/// does that keeps the relay's lease. The second transaction only saves the position.
async fn check_lost_batch(t: &TestDb, lost: u32) {
    insert_uncaptured(t, 1_001).await;
    t.execute(&format!(
        "CREATE SEQUENCE batches; \
         CREATE FUNCTION lose_batch() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
           IF nextval('batches') <> {lost} THEN RETURN NEW; END IF; \
           DELETE FROM hare_outbox WHERE published_at IS NULL; \
           RETURN OLD; \
         END $$; \
         CREATE TRIGGER lose_batch BEFORE UPDATE ON hare_subscription FOR EACH ROW \
           WHEN (NEW.start_position <> COALESCE(OLD.start_position, '')) \
           EXECUTE FUNCTION lose_batch()"
    ))
    .await;
    let search = MemoryDelivery::new();
    let relay = backfilling(t, &search);
    let result = relay.poll_once().await;
    assert_eq!(result.is_err_and(|error| error.is_retryable()), lost == 1);
    assert_eq!(t.count("hare_subscription WHERE is_started").await, 0);

    relay.flush(10_000).await.unwrap();
    let keys = BTreeSet::from_iter(search.take().into_iter().map(|event| event.ordering_key));
    assert_eq!(keys.len(), 1_001);
    assert_eq!(t.count("hare_subscription WHERE is_started").await, 1);
}

#[on_backends(postgres)]
async fn a_lost_batch_fails_the_next_and_is_repeated(t: Notebook) {
    check_lost_batch(&t, 1).await;
}

#[on_backends(postgres)]
async fn a_backfill_whose_last_batch_is_lost_repeats_it(t: Notebook) {
    check_lost_batch(&t, 3).await;
}

#[on_backends(postgres)]
async fn a_concurrent_update_of_the_subscription_aborts_no_batch(t: Notebook) {
    insert_uncaptured(&t, 1).await;
    let name = t.url.rsplit('/').next().unwrap();
    t.execute(&format!(
        "ALTER DATABASE {name} SET default_transaction_isolation = 'serializable'"
    ))
    .await;
    let locker = t.db.begin().await.unwrap();
    let lock = "SELECT 1 FROM notebook_note FOR UPDATE";
    locker.execute_unprepared(lock).await.unwrap();
    let search = MemoryDelivery::new();
    let subscription = Subscription::new("search", search.clone())
        .topics(["notebook.*"])
        .start_at(Start::Backfill);
    let relay = OutboxRelay::with_subscriptions(t.another_pool(4).await).subscribe(subscription);
    let renew = async {
        until_someone_waits_for_a_lock(&t).await;
        t.execute("UPDATE hare_subscription SET lease_until = lease_until")
            .await;
        locker.rollback().await.unwrap();
    };
    let (flushed, ()) = tokio::join!(relay.flush(100), renew);
    flushed.unwrap();
    assert_eq!(search.take().len(), 1);
}

#[on_backends(sqlite)]
async fn an_unusable_position_restarts_the_backfill(t: Notebook) {
    insert_uncaptured(&t, 3).await;
    let search = MemoryDelivery::new();
    let relay = backfilling(&t, &search);
    relay.register_subscriptions().await.unwrap();
    for position in [
        "not JSON",
        r#"{"finished":["other"],"current":["another",["2"]]}"#,
    ] {
        t.execute(&format!(
            "UPDATE hare_subscription SET is_started = FALSE, start_position = '{position}'"
        ))
        .await;
        let relay = backfilling(&t, &search);
        relay.flush(100).await.unwrap();
        assert_eq!(search.take().len(), 3, "{position}");
    }
}

#[on_backends(sqlite)]
async fn a_resuming_listener_skips_the_snapshots(t: Notebook) {
    insert_uncaptured(&t, 3).await;
    let feed = LiveFeed::new(t.db.clone())
        .without_wakeup()
        .poll_interval(std::time::Duration::from_millis(10));
    let mut listener = within(feed.listen().start()).await.unwrap();
    outbox::enqueue(&t.db, OutboxMessage::new("first", &1).unwrap())
        .await
        .unwrap();
    let Some(FeedItem::Event(first)) = within(listener.next()).await else {
        panic!("expected an event")
    };
    backfilling(&t, &MemoryDelivery::new())
        .flush(100)
        .await
        .unwrap();
    outbox::enqueue(&t.db, OutboxMessage::new("second", &2).unwrap())
        .await
        .unwrap();

    let mut resumed = within(
        feed.listen()
            .resume_after(first.position().as_str())
            .start(),
    )
    .await
    .unwrap();
    match within(resumed.next()).await {
        Some(FeedItem::Event(event)) => assert_eq!(event.event().topic, "second"),
        other => panic!("expected the second event, found {other:?}"),
    }
}

#[on_backends(sqlite)]
async fn topics_without_the_snapshot_operation_are_rejected(t: Notebook) {
    // The built-in outbox has an entity with `topic_with`, which may match any topic.
    let subscription = Subscription::new("search", MemoryDelivery::<billing::Model>::default())
        .topics(["shop.widget.updated"])
        .start_at(Start::Backfill);
    let relay = OutboxRelay::with_subscriptions_for_outbox::<billing::Entity>(t.db.clone())
        .subscribe(subscription);
    let error = relay.poll_once().await.unwrap_err().to_string();
    assert!(
        error.contains("`snapshot` operation") && error.contains("`shop."),
        "{error}"
    );
}
