//! Generic entities whose tables each test defines, and helpers that rewrite stored events.
//!
//! `item` writes to `hare_outbox`. The other entities write to `hare_history`.

use hare_seaorm::history::{self, Change, History};
use hare_seaorm::json::JsonText;
use hare_seaorm::{Error, MemoryDelivery, OutboxRelay};
use hare_seaorm_tests::{Backend, TestDb};
use sea_orm::prelude::DateTimeUtc;
use sea_orm::sea_query::Expr;
use sea_orm::{ConnectionTrait, DatabaseConnection, Set, Statement, Unchanged, Value};
use serde_json::Value as Json;

pub(crate) mod item {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "cases_item")]
    #[hare(capture(app = "cases", payload = "before_and_after", ordering_key_may_change))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub pos: i32,
        pub note: Option<String>,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

pub(crate) mod post {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "cases_post")]
    #[hare(capture(
        app = "cases",
        payload = "before_and_after",
        outbox = hare_seaorm::history::Entity
    ))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub pos: i32,
        /// The comment that is shown as the post's cover.
        pub cover_id: Option<i32>,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

/// A database with the library's tables and the table of `item`.
pub(crate) struct Items;

impl Items {
    pub(crate) async fn make(backend: Backend) -> TestDb {
        let t = TestDb::new(backend).await;
        t.create_table(item::Entity).await;
        t
    }
}

pub(crate) async fn add_item(db: &impl ConnectionTrait, id: i32, pos: i32) -> item::Model {
    let new = item::ActiveModel {
        id: Set(id),
        pos: Set(pos),
        note: Set(Some("private".to_owned())),
    };
    new.insert(db).await.unwrap()
}

pub(crate) async fn move_item(db: &impl ConnectionTrait, id: i32, pos: i32) {
    let moved = item::ActiveModel {
        id: Unchanged(id),
        pos: Set(pos),
        ..Default::default()
    };
    moved.update(db).await.unwrap();
}

pub(crate) async fn item_history(db: &impl ConnectionTrait, id: i32) -> History<item::Entity> {
    history::of_id::<item::Entity>(id, db).await.unwrap()
}

/// Returns the item's `pos` at `time`, or `None` if the item did not exist.
#[track_caller]
pub(crate) fn pos_at(history: &History<item::Entity>, time: DateTimeUtc) -> Option<i32> {
    history.at(time).unwrap().map(|row| row.pos.unwrap())
}

pub(crate) async fn add_post(db: &impl ConnectionTrait, id: i32, pos: i32) {
    let new = post::ActiveModel {
        id: Set(id),
        pos: Set(pos),
        cover_id: Set(None),
    };
    new.insert(db).await.unwrap();
}

pub(crate) async fn move_post(db: &impl ConnectionTrait, id: i32, pos: i32) {
    let moved = post::ActiveModel {
        id: Unchanged(id),
        pos: Set(pos),
        ..Default::default()
    };
    moved.update(db).await.unwrap();
}

/// Returns the expression `pos + step`.
pub(crate) fn pos_plus(step: i32) -> Expr {
    sea_orm::sea_query::ExprTrait::add(Expr::col("pos"), step)
}

pub(crate) fn times(changes: &[Change]) -> Vec<DateTimeUtc> {
    changes.iter().map(|change| change.occurred_at).collect()
}

pub(crate) async fn changes_of(db: &impl ConnectionTrait, request: &str) -> Vec<Change> {
    let changes = history::with_header("request", request, db).await.unwrap();
    assert!(!changes.is_empty(), "request {request} has no changes");
    changes
}

pub(crate) async fn undo_request(db: &impl ConnectionTrait, request: &str) {
    let changes = changes_of(db, request).await;
    let undone = history::undo(&changes, db).await;
    undone.unwrap_or_else(|error| panic!("undoing request {request}: {error}"));
}

pub(crate) async fn count_events(t: &TestDb) -> i64 {
    t.count("hare_outbox").await + t.count("hare_history").await
}

/// Asserts that `undo` returns `Error::Unsupported` and writes no event. Returns the message.
pub(crate) async fn refused_undo(t: &TestDb, changes: &[Change]) -> String {
    let events = count_events(t).await;
    let error = history::undo(changes, &t.db).await.unwrap_err();
    let is_refusal = matches!(Error::find(&error), Some(Error::Unsupported { .. }));
    assert!(is_refusal, "{error:?}");
    assert_eq!(count_events(t).await, events, "{error}");
    error.to_string()
}

/// Asserts that `undo` refuses to lose `column`, and then undoes the changes accepting that loss.
/// Returns the message of the refusal.
pub(crate) async fn undo_losing(t: &TestDb, changes: &[Change], column: &str) -> String {
    let error = refused_undo(t, changes).await;
    assert!(error.contains(&format!("`{column}`")), "{error}");
    let accepted = history::undo_accepting_loss(changes, &[column], &t.db).await;
    accepted.unwrap();
    error
}

/// Asserts that `error` is an `Error::Unsupported` whose message contains `text`.
#[track_caller]
pub(crate) fn assert_unsupported(error: &Error, text: &str) {
    let is_refusal = matches!(error, Error::Unsupported { .. });
    assert!(is_refusal && error.to_string().contains(text), "{error:?}");
}

/// Delivers the pending events of `hare_outbox` and returns their number.
pub(crate) async fn deliver(db: &DatabaseConnection) -> usize {
    let receiver = MemoryDelivery::new();
    let relay = OutboxRelay::new(db.clone(), receiver.clone());
    relay.flush(100).await.unwrap();
    receiver.events().len()
}

/// Returns the sequence and payload of each event in `table`, oldest first.
pub(crate) async fn payloads(t: &TestDb, table: &str) -> Vec<(i64, String)> {
    let sql = format!("SELECT sequence, payload FROM {table} ORDER BY sequence");
    let mut payloads = Vec::new();
    for row in t.rows(&sql).await {
        let sequence: i64 = row.try_get_by_index(0).unwrap();
        let payload: JsonText = row.try_get_by_index(1).unwrap();
        payloads.push((sequence, payload.into_string()));
    }
    payloads
}

async fn rewrite_payloads(t: &TestDb, table: &str, mut rewrite: impl FnMut(&str) -> String) {
    let sql = match t.backend {
        Backend::Postgres => {
            format!("UPDATE {table} SET payload = CAST($1 AS json) WHERE sequence = $2")
        }
        _ => format!("UPDATE {table} SET payload = ? WHERE sequence = ?"),
    };
    for (sequence, payload) in payloads(t, table).await {
        let values = [Value::from(rewrite(&payload)), Value::from(sequence)];
        let update =
            Statement::from_sql_and_values(t.db.get_database_backend(), sql.clone(), values);
        t.db.execute_raw(update).await.unwrap();
    }
}

/// Replaces text in every payload of `table`. Panics if no payload contains it.
pub(crate) async fn replace_in_payloads(t: &TestDb, table: &str, from: &str, to: &str) {
    let stored = payloads(t, table).await;
    let is_found = stored.iter().any(|(_, payload)| payload.contains(from));
    assert!(is_found, "no payload contains {from}: {stored:?}");
    rewrite_payloads(t, table, |payload| payload.replace(from, to)).await;
}

/// Calls `edit` on the envelope of each event in `table`, oldest first, and stores the result.
pub(crate) async fn edit_envelopes(t: &TestDb, table: &str, mut edit: impl FnMut(&mut Json)) {
    let rewrite = |payload: &str| {
        let mut envelope: Json = serde_json::from_str(payload).unwrap();
        edit(&mut envelope);
        envelope.to_string()
    };
    rewrite_payloads(t, table, rewrite).await;
}

/// Returns the number of logged warnings that mention both `subject` and `text`.
pub(crate) fn warnings(subject: impl ToString, text: &str) -> usize {
    let lines = hare_seaorm_tests::logs::about(&subject).into_iter();
    lines
        .filter(|line| line.level == tracing::Level::WARN && line.text.contains(text))
        .count()
}
