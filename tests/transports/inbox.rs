//! The receiving side: webhook verification, change parsing and idempotent processing.

use std::sync::LazyLock;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use axum::http::{HeaderMap, HeaderValue};
use hare_seaorm::inbox::{
    Inbox, InboxConnection, Processed, ReceivedChange, WebhookError, WebhookVerifier,
};
use hare_seaorm::{CallableDelivery, Error, OutboxRelay, outbox};
use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::gate::{drop_after, slow_down};
use hare_seaorm_tests::shop::{plain, widget};
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend, rollback};
use sea_orm::{
    ActiveModelTrait, ConnectionTrait, DatabaseConnection, DbErr, EntityTrait, IsolationLevel, Set,
    TransactionSession, TransactionTrait,
};
use sea_orm_migration::SchemaManager;
use sha2::{Digest, Sha256};
use tokio::sync::oneshot;

const EVENT: &str = "0190163d-8694-739b-aea5-966c26f8ad91";

/// An application that sends events and receives others.
struct Receiver;

impl Receiver {
    async fn make(backend: Backend) -> TestDb {
        let t = TestDb::new(backend).await;
        t.create_table(plain::Entity).await;
        t.create_table(widget::both::Entity).await;
        t
    }
}

/// Inserts a row, as the side effect of processing an event.
async fn insert<C: ConnectionTrait>(db: &C, name: &str) -> Result<String, DbErr> {
    let new = plain::ActiveModel {
        name: Set(name.to_owned()),
        ..Default::default()
    };
    Ok(new.insert(db).await?.name)
}

fn billing() -> &'static Inbox {
    static BILLING: LazyLock<Inbox> = LazyLock::new(|| Inbox::new("billing"));
    &BILLING
}

async fn process<C: InboxConnection>(db: &C, event_id: &str) -> Result<Processed<String>, DbErr> {
    billing()
        .process_once(db, event_id, async |txn| insert(txn, event_id).await)
        .await
}

fn now(text: &str) -> Processed<String> {
    Processed::Now(text.to_owned())
}

/// An application's error type.
#[derive(Debug, PartialEq)]
enum AppError {
    Refused(&'static str),
    Database(String),
}

impl From<DbErr> for AppError {
    fn from(error: DbErr) -> Self {
        Self::Database(error.to_string())
    }
}

#[on_every_backend]
async fn a_duplicate_does_not_run_the_handler(t: Receiver) {
    assert_eq!(process(&t.db, EVENT).await.unwrap(), now(EVENT));
    for _ in 0..2 {
        assert_eq!(process(&t.db, EVENT).await.unwrap(), Processed::Before);
    }
    // A capturing connection is a pool too.
    assert_eq!(
        process(&hare_seaorm::Connection::new(t.db.clone()), EVENT)
            .await
            .unwrap(),
        Processed::Before
    );
    // Ids are compared byte for byte.
    for other in ["e", "E", "e ", "é", &"ä".repeat(255)] {
        assert_eq!(process(&t.db, other).await.unwrap(), now(other));
        assert_eq!(process(&t.db, other).await.unwrap(), Processed::Before);
    }
    assert_eq!(
        (t.count("plain").await, t.count("hare_inbox").await),
        (6, 6)
    );
}

#[on_every_backend]
async fn each_consumer_processes_an_event_once(t: Receiver) {
    for consumer in ["billing", "Billing", "mail"] {
        for is_first in [true, false] {
            let inbox = Inbox::new(consumer);
            let processed = inbox
                .process_once(&t.db, EVENT, async |txn| insert(txn, consumer).await)
                .await
                .unwrap();
            assert_eq!(processed != Processed::Before, is_first);
        }
    }
    assert_eq!(t.count("plain").await, 3);
}

#[on_every_backend]
async fn a_failed_handler_is_rolled_back_and_runs_again(t: Receiver) {
    let failed = billing().process_once(&t.db, EVENT, async |txn| {
        insert(txn, "half").await?;
        Err::<(), _>(AppError::Refused("no such account"))
    });
    assert_eq!(failed.await, Err(AppError::Refused("no such account")));
    // A failed statement, which aborts the transaction on PostgreSQL.
    let failed = billing().process_once(&t.db, EVENT, async |txn| {
        insert(txn, "half").await?;
        txn.execute_unprepared("INSERT INTO nothing VALUES (1)")
            .await?;
        Ok::<_, Box<dyn std::error::Error + Send + Sync>>(())
    });
    assert!(failed.await.unwrap_err().to_string().contains("nothing"));
    assert_eq!(
        (t.count("plain").await, t.count("hare_inbox").await),
        (0, 0)
    );
    assert_eq!(process(&t.db, EVENT).await.unwrap(), now(EVENT));
}

#[on_every_backend]
async fn a_handler_that_panics_is_rolled_back(t: Receiver) {
    let db = t.db.clone();
    let panicked = tokio::spawn(async move {
        let work = billing().process_once(&db, EVENT, async |txn| {
            assert_eq!(insert(txn, "half").await?, "whole", "on purpose");
            Ok::<_, DbErr>(())
        });
        work.await.map(drop)
    });
    assert!(panicked.await.unwrap_err().is_panic());
    assert_eq!(process(&t.db, EVENT).await.unwrap(), now(EVENT));
    assert_eq!(
        (t.count("plain").await, t.count("hare_inbox").await),
        (1, 1)
    );
}

#[on_every_backend]
async fn cancelled_processing_is_atomic(t: Receiver) {
    slow_down(&t, &[("plain", "INSERT"), ("hare_inbox", "INSERT")]).await;
    let (one, gate) = t.gated_pool(1).await;
    for awaits in 0.. {
        let id = format!("event {awaits}");
        let completed = drop_after(&gate, awaits, process(&one, &id))
            .await
            .is_some();
        // The pool has one connection, so this write would be lost if a transaction were still open
        // on it.
        insert(&one, "after").await.unwrap();
        let again = process(&one, &id).await.unwrap();
        assert!(
            !completed || again == Processed::Before,
            "a completed event was processed again"
        );
        let (work_rows, after_rows) = (
            format!("plain WHERE name = '{id}'"),
            "plain WHERE name = 'after'",
        );
        assert_eq!(
            (t.count(&work_rows).await, t.count(after_rows).await),
            (1, awaits as i64 + 1),
            "cancelled after {awaits} awaits"
        );
        if completed {
            assert!(awaits >= 3, "only {awaits} cancellation points were tested");
            break;
        }
        assert!(awaits < 500, "processing never completes");
    }
}

#[on_every_backend]
async fn cancelled_processing_keeps_the_other_writes_of_a_capturing_transaction(t: Receiver) {
    slow_down(&t, &[("plain", "INSERT"), ("hare_inbox", "INSERT")]).await;
    let (db, gate) = t.gated_pool(5).await;
    for awaits in 0.. {
        let id = format!("event {awaits}");
        let txn = hare_seaorm::begin(&db).await.unwrap();
        insert(&txn, "before").await.unwrap();
        let completed = drop_after(&gate, awaits, process(&txn, &id))
            .await
            .is_some();
        insert(&txn, "after").await.unwrap();
        txn.commit().await.unwrap();
        assert_eq!(
            t.count("plain WHERE name IN ('before', 'after')").await,
            2 * (awaits as i64 + 1)
        );
        let again = process(&t.db, &id).await.unwrap();
        assert!(
            !completed || again == Processed::Before,
            "a completed event was processed again"
        );
        assert_eq!(
            t.count(&format!("plain WHERE name = '{id}'")).await,
            1,
            "cancelled after {awaits} awaits"
        );
        if completed {
            assert!(awaits >= 3, "only {awaits} cancellation points were tested");
            break;
        }
        assert!(awaits < 500, "processing never completes");
    }
}

#[on_every_backend]
async fn processing_commits_or_rolls_back_with_the_callers_transaction(t: Receiver) {
    for commits in [false, true] {
        process_in_transaction(t.db.begin().await.unwrap(), commits).await;
        let rows = if commits { 3 } else { 0 };
        assert_eq!(
            (
                t.count("plain").await,
                t.count("widget").await,
                t.count("hare_inbox").await
            ),
            (rows, rows / 3, rows / 3 * 2)
        );
    }
    t.execute("DELETE FROM hare_inbox").await;
    for commits in [false, true] {
        process_in_transaction(hare_seaorm::begin(&t.db).await.unwrap(), commits).await;
        let rows = if commits { 6 } else { 3 };
        assert_eq!(
            (t.count("plain").await, t.count("widget").await),
            (rows, rows / 3)
        );
    }
    assert_eq!(t.events().await.len(), 2);
}

#[on_every_backend]
async fn concurrent_duplicates_wait_and_only_one_is_processed(t: Receiver) {
    for round in 0..6 {
        let first_commits = round % 2 == 0;
        let id = format!("event {round}");
        let (entered, has_entered) = oneshot::channel();
        let (leave, may_leave) = oneshot::channel();
        let first = tokio::spawn(process_when_signalled(
            t.db.clone(),
            id.clone(),
            entered,
            may_leave,
        ));
        has_entered.await.unwrap();
        let others = [(); 2].map(|()| {
            let (db, id) = (t.db.clone(), id.clone());
            tokio::spawn(async move { process(&db, &id).await })
        });
        if t.backend != Backend::Sqlite {
            until_someone_waits_for_a_lock(&t).await;
        }
        assert!(
            others.iter().all(|other| !other.is_finished()),
            "a duplicate did not wait for the first call"
        );
        leave.send(first_commits).unwrap();
        assert_eq!(first.await.unwrap().is_ok(), first_commits);
        let mut processed_count = usize::from(first_commits);
        for other in others {
            processed_count += usize::from(other.await.unwrap().unwrap() == now(&id));
        }
        assert_eq!(
            (
                processed_count,
                t.count(&format!("plain WHERE name = '{id}'")).await
            ),
            (1, 1)
        );
    }
}

#[on_every_backend]
async fn cleanup_deletes_a_consumers_entries_after_the_retention(t: Receiver) {
    const DAY: Duration = Duration::from_hours(24);
    let days_ago = |days: u32| match t.backend {
        Backend::Postgres => format!("now() - interval '{days} days'"),
        Backend::MariaDb | Backend::MySql => format!("UTC_TIMESTAMP(6) - INTERVAL {days} DAY"),
        Backend::Sqlite => format!("strftime('%Y-%m-%d %H:%M:%f000+00:00', 'now', '-{days} days')"),
    };
    // More rows than fit in one batch, many with the same timestamp.
    let rows: Vec<String> = (0..2500)
        .map(|row| format!("('billing', 'old {row}', {})", days_ago(3 + row / 1200)))
        .collect();
    t.execute(&format!(
        "INSERT INTO hare_inbox (consumer, event_id, processed_at) VALUES {}",
        rows.join(", ")
    ))
    .await;
    t.execute(&format!(
        "INSERT INTO hare_inbox (consumer, event_id, processed_at) \
         VALUES ('billing', 'recent', {}), ('mail', 'old 1', {})",
        days_ago(1),
        days_ago(9),
    ))
    .await;
    assert_eq!(process(&t.db, EVENT).await.unwrap(), now(EVENT));

    assert_eq!(billing().cleanup(&t.db, 2 * DAY).await.unwrap(), 2500);
    assert_eq!(billing().cleanup(&t.db, 2 * DAY).await.unwrap(), 0);
    assert_eq!(t.count("hare_inbox").await, 3);
    // A duplicate is detected within the retention period, but not after it.
    for known in [EVENT, "recent"] {
        assert_eq!(process(&t.db, known).await.unwrap(), Processed::Before);
    }
    assert_eq!(process(&t.db, "old 1").await.unwrap(), now("old 1"));
    assert_eq!(Inbox::new("mail").cleanup(&t.db, 2 * DAY).await.unwrap(), 1);
}

#[on_every_backend]
async fn an_invalid_id_or_a_missing_table_fails_before_the_handler_runs(t: Receiver) {
    for wrong in ["", &"x".repeat(256)] {
        let error = process(&t.db, wrong).await.unwrap_err();
        assert!(
            matches!(
                Error::find(&error),
                Some(Error::Validation { what, .. }) if what == "the event's id"
            ),
            "{error:?}"
        );
    }
    let nameless = Inbox::new("")
        .process_once(&t.db, EVENT, async |txn| insert(txn, "x").await)
        .await
        .unwrap_err();
    assert!(
        matches!(Error::find(&nameless), Some(Error::Validation { .. })),
        "{nameless:?}"
    );
    assert_eq!(t.count("plain").await, 0);

    t.execute("DROP TABLE hare_inbox").await;
    let error = process(&t.db, EVENT).await.unwrap_err();
    let ours = Error::find(&error).expect("a hare-seaorm error");
    assert!(
        matches!(ours, Error::Database { .. }) && format!("{ours:?}").contains("hare_inbox"),
        "{ours:?}"
    );
    assert!(
        error
            .to_string()
            .starts_with("Error converting `event` into `inbox entry`"),
        "{error}"
    );
}

#[on_every_backend]
async fn a_captured_write_that_is_delivered_twice_has_its_effect_once(t: Receiver) {
    #[derive(serde::Deserialize)]
    struct Widget {
        name: String,
    }

    let new = widget::both::ActiveModel {
        name: Set("nut".to_owned()),
        ..Default::default()
    };
    new.insert(&t.db).await.unwrap();
    let db = t.db.clone();
    let delivery = CallableDelivery::new(move |event: outbox::Model| {
        let db = db.clone();
        async move {
            let change: ReceivedChange<Widget> = event.payload.parse()?;
            let widget = change.after.ok_or("an insert without its row")?;
            let processed = billing()
                .process_once(&db, event.id, async |txn| insert(txn, &widget.name).await)
                .await?;
            match processed {
                Processed::Now(_) => Err("the answer is lost on its way"),
                Processed::Before => Ok(()),
            }?;
            Ok::<_, Box<dyn std::error::Error + Send + Sync>>(())
        }
    });
    let relay = OutboxRelay::new(t.db.clone(), delivery).retry_base(Duration::from_micros(1));
    for is_published in [false, true] {
        assert_eq!(relay.poll_once().await.unwrap().claimed, 1);
        assert_eq!(t.outbox().await[0].published_at.is_some(), is_published);
        assert_eq!(t.count("plain WHERE name = 'nut'").await, 1);
    }
}

#[on_every_backend]
async fn the_inbox_migrations_create_and_drop_only_the_inbox(t: Receiver) {
    let add = "INSERT INTO hare_inbox (consumer, event_id) VALUES ('a', 'b')";
    t.execute(add).await;
    t.db.execute_unprepared(add).await.unwrap_err();
    for migration in hare_seaorm_migration::inbox_migrations().iter().rev() {
        migration.down(&SchemaManager::new(&t.db)).await.unwrap();
    }
    t.db.execute_unprepared(add).await.unwrap_err();
    assert_eq!(t.count("hare_outbox").await, 0);
    for migration in hare_seaorm_migration::inbox_migrations() {
        assert!(migration.name().contains("hare"), "{}", migration.name());
    }
}

/// Processes an event with a handler that signals `entered` and waits for `may_leave`. The handler
/// succeeds if it receives `true`.
async fn process_when_signalled(
    db: DatabaseConnection,
    id: String,
    entered: oneshot::Sender<()>,
    may_leave: oneshot::Receiver<bool>,
) -> Result<Processed<()>, DbErr> {
    let work = billing().process_once(&db, &id, async |txn| {
        insert(txn, &id).await?;
        entered.send(()).unwrap();
        match may_leave.await.unwrap() {
            true => Ok(()),
            false => Err(DbErr::Custom("on purpose".to_owned())),
        }
    });
    work.await
}

/// Processes an event in `txn`: once with a failing handler, then successfully, then as a
/// duplicate, and then as another consumer. Finally commits or rolls back.
async fn process_in_transaction<X: InboxConnection + TransactionSession>(txn: X, commits: bool) {
    insert(&txn, "before").await.unwrap();
    let failed = billing().process_once(&txn, EVENT, async |inside| {
        insert(inside, "half").await?;
        new_widget("half").insert(inside).await?;
        Err::<(), _>(DbErr::Custom("on purpose".to_owned()))
    });
    failed.await.unwrap_err();
    let processed = billing().process_once(&txn, EVENT, async |inside| {
        new_widget("nut").insert(inside).await?;
        insert(inside, "work").await
    });
    assert_eq!(processed.await.unwrap(), now("work"));
    assert_eq!(process(&txn, EVENT).await.unwrap(), Processed::Before);
    let mail = Inbox::new("mail");
    let processed = mail.process_once(&txn, EVENT, async |inside| insert(inside, "mail").await);
    assert_eq!(processed.await.unwrap(), now("mail"));
    match commits {
        true => txn.commit().await.unwrap(),
        false => txn.rollback().await.unwrap(),
    }
}

fn new_widget(name: &str) -> widget::both::ActiveModel {
    widget::both::ActiveModel {
        name: Set(name.to_owned()),
        ..Default::default()
    }
}

#[on_backends(postgres)]
async fn an_event_processed_after_the_snapshot_counts_as_a_duplicate(t: Receiver) {
    for level in [IsolationLevel::RepeatableRead, IsolationLevel::Serializable] {
        let id = format!("{level:?}");
        let txn = t.db.begin_with_config(Some(level), None).await.unwrap();
        plain::Entity::find().all(&txn).await.unwrap();
        assert_eq!(process(&t.db, &id).await.unwrap(), now(&id));
        assert_eq!(process(&txn, &id).await.unwrap(), Processed::Before);
        insert(&txn, "after").await.unwrap();
        txn.commit().await.unwrap();
    }
    assert_eq!(t.count("plain").await, 4);
}

/// Processes an event whose work ignores the error of a statement that ends the transaction.
async fn process_ignoring_a_rollback<C: InboxConnection>(db: &C) -> Result<Processed<()>, DbErr> {
    let work = async |txn: &C::Transaction| {
        insert(txn, "lost").await?;
        rollback::provoke(txn).await;
        Ok(())
    };
    billing().process_once(db, EVENT, work).await
}

#[on_every_backend]
async fn work_that_the_database_rolled_back_is_not_acknowledged(t: Receiver) {
    rollback::prepare(&t).await;
    let db = t.another_pool(1).await;
    process_ignoring_a_rollback(&db).await.unwrap_err();
    process_ignoring_a_rollback(&hare_seaorm::Connection::new(db.clone()))
        .await
        .unwrap_err();
    assert_eq!(
        (t.count("plain").await, t.count("hare_inbox").await),
        (0, 0)
    );
    assert_eq!(process(&db, EVENT).await.unwrap(), now(EVENT));
}

#[on_every_backend]
async fn in_a_callers_transaction_work_that_was_rolled_back_is_not_acknowledged(t: Receiver) {
    rollback::prepare(&t).await;
    // Only PostgreSQL can return to a savepoint afterwards.
    let continues = t.backend == Backend::Postgres;
    let ours = hare_seaorm::begin(&t.db).await.unwrap();
    process_ignoring_a_rollback(&ours).await.unwrap_err();
    assert_eq!(insert(&ours, "after").await.is_ok(), continues);
    assert_eq!(ours.commit().await.is_ok(), continues);

    let db = t.another_pool(1).await;
    let plain = db.begin().await.unwrap();
    process_ignoring_a_rollback(&plain).await.unwrap_err();
    if continues {
        insert(&plain, "after").await.unwrap();
        plain.commit().await.unwrap();
    }
    assert_eq!(
        (t.count("plain").await, t.count("hare_inbox").await),
        (2 * i64::from(continues), 0)
    );
}

mod signed {
    //! Verifies signatures that are computed independently of the library.

    use super::*;

    const BODY: &[u8] = br#"{"a":1}"#;

    /// <https://www.rfc-editor.org/rfc/rfc2104>, for keys of at most 64 bytes.
    fn hmac(key: &[u8], message: &[u8]) -> Vec<u8> {
        let mut block = [0; 64];
        block[..key.len()].copy_from_slice(key);
        let padded = |with: u8| block.map(|byte| byte ^ with);
        let inner = Sha256::digest([&padded(0x36)[..], message].concat());
        Sha256::digest([&padded(0x5c)[..], &inner].concat()).to_vec()
    }

    fn base64(bytes: &[u8]) -> String {
        #[derive(serde::Serialize)]
        struct Column(#[serde(serialize_with = "hare_seaorm::json::as_column")] Vec<u8>);
        serde_json::from_value(serde_json::to_value(Column(bytes.to_vec())).unwrap()).unwrap()
    }

    /// Returns the headers of a Standard Webhooks request that was signed `seconds_ago`.
    fn headers(key: &[u8], seconds_ago: u64) -> HeaderMap {
        let now = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap()
            .as_secs();
        let timestamp = now - seconds_ago;
        let signature = hmac(
            key,
            &[format!("{EVENT}.{timestamp}.").as_bytes(), BODY].concat(),
        );
        let mut headers = HeaderMap::new();
        headers.insert("content-type", HeaderValue::from_static("application/json"));
        headers.insert("webhook-id", HeaderValue::from_static(EVENT));
        headers.insert("webhook-timestamp", timestamp.into());
        let signature = format!("v1,{}", base64(&signature));
        headers.insert("webhook-signature", signature.try_into().unwrap());
        headers
    }

    #[test]
    fn a_standard_webhook_needs_a_valid_signature_and_a_recent_timestamp() {
        let secrets = [b"the old one", b"the new one"].map(|key| format!("whsec_{}", base64(key)));
        let verifier = WebhookVerifier::standard(&secrets).unwrap();
        for key in [b"the old one", b"the new one"] {
            assert_eq!(
                verifier.verify(&headers(key, 10), BODY),
                Ok(EVENT.to_owned())
            );
        }
        assert_eq!(
            verifier.verify(&headers(b"a forger's", 10), BODY),
            Err(WebhookError::WrongSignature)
        );
        assert_eq!(
            verifier.verify(&headers(b"the new one", 10), b"{}"),
            Err(WebhookError::WrongSignature)
        );
        let old = verifier.verify(&headers(b"the new one", 1000), BODY);
        assert!(matches!(old, Err(WebhookError::TooOld { .. })), "{old:?}");
        let after_rotation = WebhookVerifier::standard(&secrets[1..]).unwrap();
        assert_eq!(
            after_rotation.verify(&headers(b"the old one", 10), BODY),
            Err(WebhookError::WrongSignature)
        );
    }

    #[test]
    fn a_github_webhook_is_verified_whether_or_not_its_secret_was_trimmed() {
        let verifier = WebhookVerifier::plain(["hush "]).unwrap();
        let verifier = verifier.signature_header("X-Hub-Signature-256");
        let verifier = verifier.id_header("X-GitHub-Delivery");
        for key in ["hush", "hush "] {
            let signature = hmac(key.as_bytes(), BODY).into_iter();
            let signature: String = signature.map(|byte| format!("{byte:02x}")).collect();
            let headers = [
                ("x-github-delivery", EVENT.to_owned()),
                ("x-hub-signature-256", format!("sha256={signature}")),
            ];
            assert_eq!(verifier.verify(headers, BODY), Ok(EVENT.to_owned()));
        }
        WebhookVerifier::plain(["\n"]).unwrap_err();
    }

    #[test]
    fn a_plain_webhook_needs_a_valid_signature() {
        let signature: String = hmac(b"hush", BODY)
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect();
        let verifier = WebhookVerifier::plain(["hush"]).unwrap();
        let headers = |signature: &str| {
            [
                ("Hare-Outbox-Event-Id", EVENT.to_owned()),
                ("Hare-Outbox-Signature", format!("sha256={signature}")),
            ]
        };
        assert_eq!(
            verifier.verify(headers(&signature), BODY),
            Ok(EVENT.to_owned())
        );
        assert_eq!(
            verifier.verify(headers(&signature), b"{}"),
            Err(WebhookError::WrongSignature)
        );
    }
}

/// Defines an entity, and a receiver's type that shares only its fields.
macro_rules! received {
    ($module:ident, $table:literal, { $($(#[$attribute:meta])* $field:ident: $type:ty,)* }) => {
        mod $module {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "types"))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: i64,
                $($(#[$attribute])* pub $field: $type,)*
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}

            #[derive(serde::Deserialize)]
            pub struct Received {
                $(#[serde(deserialize_with = "hare_seaorm::json::from_column")] $field: $type,)*
            }

            /// Compares each field with the row's as text, because NaN is not equal to itself.
            pub fn compare(received: &Received, row: &Model) {
                $(assert_eq!(
                    format!("{:?}", received.$field),
                    format!("{:?}", row.$field),
                    stringify!($field)
                );)*
            }
        }
    };
}

mod column_types {
    use sea_orm::entity::prelude::*;
    use serde::{Deserialize, Serialize};

    #[derive(Clone, Debug, PartialEq, Eq, EnumIter, DeriveActiveEnum)]
    #[sea_orm(rs_type = "i32", db_type = "Integer")]
    pub enum Level {
        #[sea_orm(num_value = 3)]
        High,
    }

    #[derive(Clone, Debug, PartialEq, Eq, EnumIter, DeriveActiveEnum)]
    #[sea_orm(rs_type = "String", db_type = "Enum", enum_name = "colour")]
    pub enum Colour {
        #[sea_orm(string_value = "red")]
        Red,
    }

    #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, FromJsonQueryResult)]
    pub struct Address {
        #[serde(rename = "postCode")]
        pub post_code: String,
    }
}

received!(common, "common", {
    flag: bool,
    small: i16,
    whole: i32,
    text: String,
    single: f32,
    double: f64,
    #[sea_orm(column_type = "Decimal(Some((16, 4)))")]
    price: Decimal,
    #[sea_orm(column_type = "VarBinary(StringLen::N(20))")]
    bytes: Vec<u8>,
    document: Json,
    #[sea_orm(column_type = "Json")]
    address: super::column_types::Address,
    level: super::column_types::Level,
    colour: super::column_types::Colour,
    uuid: Uuid,
    date: Date,
    time: Time,
    naive: DateTime,
    aware: DateTimeUtc,
    time_date: TimeDate,
    time_time: TimeTime,
    time_naive: TimeDateTime,
    time_aware: TimeDateTimeWithTimeZone,
    nothing: Option<i64>,
});

received!(postgres_only, "postgres_only", {
    doubles: Vec<f64>,
    texts: Vec<String>,
    uuids: Vec<Uuid>,
    #[sea_orm(column_type = "Array(RcOrArc::new(ColumnType::Decimal(Some((10, 3)))))")]
    prices: Vec<Decimal>,
    #[sea_orm(column_type = "Custom(\"cidr\".into())")]
    network: sea_orm::prelude::IpNetwork,
    offset: DateTimeWithTimeZone,
    not_a_number: f64,
    infinite: f32,
    big: BigDecimal,
});

async fn received<T: serde::de::DeserializeOwned>(t: &TestDb) -> T {
    let event = t.outbox().await.pop().expect("an event");
    let change: ReceivedChange<T> = event.payload.parse().unwrap();
    change.after.expect("the row")
}

#[on_every_backend]
async fn columns_of_every_common_type_round_trip(t: TestDb) {
    use sea_orm::prelude::{Decimal, TimeDate, TimeDateTime, TimeTime, Uuid};

    t.create_table(common::Entity).await;
    let at: chrono::NaiveDateTime = "2026-12-01T12:34:56".parse().unwrap();
    let date = TimeDate::from_ordinal_date(2026, 335).unwrap();
    let time = TimeTime::from_hms(1, 2, 3).unwrap();
    let new = common::ActiveModel {
        id: Set(9_007_199_254_740_993),
        flag: Set(true),
        small: Set(-7),
        whole: Set(i32::MIN),
        text: Set("Grüße \"zitiert\"\n".to_owned()),
        single: Set(0.1),
        double: Set(1.5e300),
        price: Set(Decimal::new(125_000, 4)),
        bytes: Set(vec![0, 1, 255]),
        document: Set(serde_json::json!({"a": [1, null, "x"]})),
        address: Set(column_types::Address {
            post_code: "1010".to_owned(),
        }),
        level: Set(column_types::Level::High),
        colour: Set(column_types::Colour::Red),
        uuid: Set(Uuid::from_u128(7)),
        date: Set(at.date()),
        time: Set(at.time()),
        naive: Set(at),
        aware: Set(at.and_utc()),
        time_date: Set(date),
        time_time: Set(time),
        time_naive: Set(TimeDateTime::new(date, time)),
        time_aware: Set(TimeDateTime::new(date, time).assume_utc()),
        nothing: Set(None),
    };
    let row = new.insert(&t.db).await.unwrap();
    common::compare(&received(&t).await, &row);
}

#[on_backends(postgres)]
async fn postgres_only_column_types_round_trip(t: TestDb) {
    use sea_orm::prelude::{Decimal, Uuid};

    t.create_table(postgres_only::Entity).await;
    let new = postgres_only::ActiveModel {
        id: Set(1),
        doubles: Set(vec![1.0, f64::NAN, f64::NEG_INFINITY]),
        texts: Set(vec!["a\"b".to_owned()]),
        uuids: Set(vec![Uuid::nil()]),
        prices: Set(vec![Decimal::new(1_500, 3), Decimal::new(-5, 1)]),
        network: Set("10.0.0.0/8".parse().unwrap()),
        offset: Set("2026-12-01T14:00:00.000005+02:00".parse().unwrap()),
        not_a_number: Set(f64::NAN),
        infinite: Set(f32::INFINITY),
        big: Set("12345678901234567890.1230".parse().unwrap()),
    };
    let row = new.insert(&t.db).await.unwrap();
    postgres_only::compare(&received(&t).await, &row);
}
