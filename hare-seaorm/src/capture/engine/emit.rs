//! Builds the events of a write and inserts them into the outbox.
//!
//! An entity may declare a *callback* ([`Code`]). This is either an `extend` function, which adds
//! data to each event before it is inserted, or a sink, which receives the changes instead of the
//! outbox.
//!
//! One call of a callback receives all changes to its entity, including changes that foreign keys
//! caused. A write of more than a chunk of rows makes one call per chunk. The events are still
//! inserted in the dependency order of their rows.
//!
//! Invariant: a callback runs on the write's connection and before the write ends, so an error from
//! the callback rolls the write back. This holds because [`write_events`] is called inside the
//! write's transaction or savepoint. Tested in `tests/capture/extension.rs`.

use std::collections::BTreeMap;
use std::mem::take;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{ConnectionTrait, DbBackend, DbErr};
use serde_json::value::{RawValue, to_raw_value};

use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::any_outbox::AnyOutbox;
use crate::capture::data::options::Code;
use crate::capture::data::row::Row;
use crate::capture::data::row_change::{RowChange, Snapshot};
use crate::capture::data::typed_entity::AnyChange;
use crate::capture::event::draft::Draft;
use crate::capture::event::key_change::{reject_computed_key_change, reject_key_change};
use crate::capture::event::tenant::require_padding;
use crate::capture::event::unchanged::Recording;
use crate::connection::{CallbackConn, Conn, Kind, RollbackReason, attribution};
use crate::error::Error;
use crate::logs::Chain;
use crate::outbox::{Headers, check_key, reject_nul_in};
use crate::store::sql::conventions::backfill::{BACKFILL_HEADER, backfill_address};
use crate::store::write::insert::NewEvent;
use crate::transaction::Written;
use crate::wakeup::SignalBatch;
use crate::{context, store};

/// The `during` phrase of an error from inserting an event.
pub(super) const WRITING_EVENT: &str = "writing the event of a captured write";

/// The events for a list of changes to one entity, before they are written.
///
/// A batch owns its data and is built synchronously, so no row is borrowed across an `await`.
#[derive(Debug)]
pub(crate) struct EventBatch {
    pub(super) entity: &'static AnyEntity,
    /// The changes to pass to the callback. Empty if there is no callback or it has already run.
    changes: Vec<AnyChange>,
    /// The events that wait for the `extend` function, one per change. Empty for a sink.
    drafts: Vec<Draft>,
    /// The headers of the context in which the write runs.
    headers: Headers,
    /// The events that are ready to be inserted.
    events: Vec<NewEvent>,
    /// The ordering key of each event's copy in `hare_history`. Empty if there are no copies.
    history_keys: Vec<String>,
    /// The positions of the events that go only to `hare_history`, in ascending order.
    history_only: Vec<usize>,
    /// The only subscription that receives the events, if they belong to its backfill.
    recipient_id: Option<i64>,
    /// Whether the tenant of an inserted row ends with a space.
    has_padded_tenant: bool,
}

impl EventBatch {
    pub(super) fn empty(entity: &'static AnyEntity) -> Self {
        Self {
            entity,
            changes: Vec::new(),
            drafts: Vec::new(),
            headers: Headers::default(),
            events: Vec::new(),
            history_keys: Vec::new(),
            history_only: Vec::new(),
            recipient_id: None,
            has_padded_tenant: false,
        }
    }

    /// Returns the number of changes that wait for the entity's callback.
    pub(super) fn pending_changes(&self) -> usize {
        self.changes.len()
    }

    /// Calls the entity's callback (its `extend` function or sink) once with the changes of this
    /// batch and of `later_batches`, which must belong to the same entity.
    ///
    /// After an `extend` function, the events of every batch are ready to be inserted. After a sink
    /// there are no events. Does nothing if there is no callback or it has already run.
    pub(super) async fn run_callback(
        &mut self,
        mut later_batches: Vec<&mut Self>,
        conn: Conn<'_>,
    ) -> Result<(), DbErr> {
        let entity = self.entity;
        let mut changes = take(&mut self.changes);
        for batch in &mut later_batches {
            changes.extend(take(&mut batch.changes));
        }
        let count = changes.len();
        if count == 0 {
            return Ok(());
        }

        let callback_conn = CallbackConn::new(conn.inside_write());
        if entity.code == Code::Sink {
            let sink = entity.typed.sink(&callback_conn, changes);
            return with_rollback_check(conn, entity, sink).await;
        }
        let extend = entity.typed.extend(&callback_conn, changes);
        let extensions = with_rollback_check(conn, entity, extend).await?;
        if extensions.len() != count {
            let reason = format!(
                "its `extend_many` function returned {} extensions for {count} changes; return one \
                 per change, in the same order",
                extensions.len()
            );
            let what = format!("a write of `{}`", entity.label);
            return Err(Error::validation(what, reason).into());
        }

        let reject_nul = conn.backend() == DbBackend::Postgres;
        let mut extensions = extensions.into_iter();
        for batch in [self].into_iter().chain(later_batches) {
            for mut draft in take(&mut batch.drafts) {
                if let Some(additions) = extensions.next().flatten() {
                    additions.apply(&mut draft.event, &batch.headers, reject_nul)?;
                }
                batch.events.push(draft.finish()?);
            }
        }
        Ok(())
    }
}

/// Builds the events for `changes`, in order and all with the same `occurred_at`. An update that
/// `skip_unchanged` drops gets no event, and is not passed to the entity's functions.
///
/// If the entity has an `extend` function, the events remain drafts until
/// [`EventBatch::run_callback`] runs it. If the entity has a sink, the batch holds only the
/// changes.
///
/// Rows are only cloned if the entity has a function that receives changes: a callback,
/// `topic_with` or `ordering_key_with`.
///
/// # Errors
/// Returns an error if an event cannot be built, for example [`Error::Validation`] for a value that
/// has no JSON form, or for an update that must not change the row's ordering key.
pub(crate) fn build_events(
    entity: &'static AnyEntity,
    changes: &[RowChange<'_>],
) -> Result<EventBatch, Error> {
    // A write checks only its own entity, and not those that its cascades reach.
    if let Some(error) = entity.config_error.as_ref().filter(|_| !changes.is_empty()) {
        return Err(error.clone().into());
    }
    let occurred_at: DateTimeUtc = chrono::Utc::now();
    if entity.has_callbacks() {
        // Reject a MySQL zero date (`0000-00-00`). The entity's functions receive each row as a
        // model, which cannot represent that date.
        changes
            .iter()
            .flat_map(|change| change.before.into_iter().chain(change.after))
            .try_for_each(Row::reject_zero_date)?;
    }
    let mut batch = EventBatch::empty(entity);
    batch.headers = context::headers()?;
    let headers = batch.headers.to_json();
    for change in changes {
        reject_key_change(change)?;
        match change.recording() {
            Recording::Everywhere => {}
            Recording::HistoryOnly => batch.history_only.push(batch.history_keys.len()),
            Recording::Nowhere => continue,
        }
        let captured_change = entity
            .has_callbacks()
            .then(|| change.to_captured_change(occurred_at));
        let recipient = change
            .snapshot
            .and_then(|snapshot| snapshot.recipient.as_ref());
        batch.recipient_id = recipient.map(|recipient| recipient.subscription_id);
        if entity.code != Code::Sink {
            batch.has_padded_tenant |= change.inserts_padded_tenant();
            let draft = change.draft(occurred_at, &headers, captured_change.as_ref())?;
            reject_computed_key_change(change, draft.event.ordering_key.as_deref(), occurred_at)?;
            if recipient.is_some_and(|recipient| !recipient.topics.includes(&draft.event.topic)) {
                continue;
            }
            if entity.code == Code::Extend {
                batch.drafts.push(draft);
            } else {
                batch.events.push(draft.finish()?);
            }
        }
        if entity.history.is_some() && change.snapshot.is_none_or(Snapshot::allows_copies) {
            batch.history_keys.push(change.history_ordering_key()?);
        }
        if entity.code != Code::None {
            batch.changes.extend(captured_change);
        }
    }
    Ok(batch)
}

/// Writes the events with [`write_events`], and returns `value` together with their wakeup signals.
pub(super) async fn emit<T>(
    conn: Conn<'_>,
    batch: Result<EventBatch, Error>,
    value: T,
) -> Result<Written<T>, DbErr> {
    Ok(Written {
        signals: write_events(conn, batch).await?,
        value,
    })
}

/// Runs the entity's callback, and inserts the events into its outbox and history table.
///
/// `batch` is the result of [`build_events`]; an error in it is returned unchanged. On success,
/// returns the wakeup signals to send after the commit.
pub(crate) async fn write_events(
    conn: Conn<'_>,
    batch: Result<EventBatch, Error>,
) -> Result<SignalBatch, DbErr> {
    let mut batch = batch?;
    if batch.has_padded_tenant {
        attribution::as_library(require_padding(conn, batch.entity)).await?;
    }
    batch.run_callback(Vec::new(), conn).await?;
    let EventBatch {
        entity,
        mut events,
        history_keys,
        history_only,
        recipient_id,
        ..
    } = batch;
    let mut signals = SignalBatch::default();
    if events.is_empty() {
        return Ok(signals);
    }
    // This comes after `extend`, which can change an event's id and headers.
    if let Some(subscription_id) = recipient_id {
        for event in &mut events {
            address_to(subscription_id, event).map_err(|error| DbErr::Json(error.to_string()))?;
        }
    }
    if conn.backend() == DbBackend::Postgres {
        reject_nul_characters(entity, &events)?;
    }
    if history_only.is_empty() {
        insert_events(conn, &entity.outbox, &events).await?;
    } else {
        let delivered: Vec<NewEvent> = without(events.iter(), &history_only).cloned().collect();
        insert_events(conn, &entity.outbox, &delivered).await?;
    }
    if let Some(history) = &entity.history
        && !history_keys.is_empty()
    {
        for (event, key) in events.iter_mut().zip(history_keys) {
            event.ordering_key = Some(key);
            // The history table does not have the extra columns of a custom outbox.
            event.extra_values.clear();
        }
        insert_events(conn, history, &events).await?;
    }
    if history_only.len() < events.len()
        && let Some(wakeup) = (entity.outbox.wakeup)()
    {
        let delivered = without(events.into_iter(), &history_only);
        signals.add(&wakeup, delivered.map(|event| event.topic));
    }
    Ok(signals)
}

/// Sets the header that keeps `event` from every subscription except one.
fn address_to(subscription_id: i64, event: &mut NewEvent) -> serde_json::Result<()> {
    let mut headers: BTreeMap<String, Box<RawValue>> = serde_json::from_str(&event.headers)?;
    let address = to_raw_value(&backfill_address(subscription_id, event.id))?;
    headers.insert(BACKFILL_HEADER.to_owned(), address);
    event.headers = serde_json::to_string(&headers)?;
    Ok(())
}

/// Returns `items` without those at `positions`, which must be in ascending order.
fn without<T>(items: impl Iterator<Item = T>, positions: &[usize]) -> impl Iterator<Item = T> {
    items
        .enumerate()
        .filter(move |(position, _)| positions.binary_search(position).is_err())
        .map(|(_, item)| item)
}

/// Inserts `events` in order, grouping consecutive events that can share a statement.
async fn insert_events(
    conn: Conn<'_>,
    outbox: &AnyOutbox,
    events: &[NewEvent],
) -> Result<(), DbErr> {
    for group in events.chunk_by(NewEvent::can_share_statement) {
        attribution::as_library(store::write::insert::insert(conn, &outbox.table_ref, group))
            .await
            .map_err(|source| Error::writing_to(outbox.event_table(), WRITING_EVENT, source))?;
    }
    Ok(())
}

/// Awaits `callback`, and fails if the callback ignored a database error that ended the
/// transaction.
///
/// On MySQL and SQLite, such an error rolls the write back, and the events would then be committed
/// without their rows. To detect the rollback, the callback runs in a savepoint. Releasing the
/// savepoint fails if the transaction has ended.
///
/// On PostgreSQL, every statement after such an error fails, including the INSERT of the events. A
/// sink replaces that INSERT, so after a sink this function runs `SELECT 1` to detect the failure.
async fn with_rollback_check<T>(
    conn: Conn<'_>,
    entity: &AnyEntity,
    callback: impl Future<Output = Result<T, DbErr>> + Send,
) -> Result<T, DbErr> {
    if matches!(conn.kind(), Kind::Pool(_)) {
        // There is no transaction to lose.
        return callback.await;
    }
    if conn.backend() == DbBackend::Postgres {
        let value = callback.await?;
        if entity.code == Code::Sink {
            conn.execute_unprepared("SELECT 1")
                .await
                .map_err(|error| Error::rolled_back(Some(error)))?;
        }
        return Ok(value);
    }
    // The name must be unique, because MySQL drops a savepoint when a new one reuses its name. No
    // other code uses this prefix, and the depth distinguishes nested writes.
    let open = format!("SAVEPOINT hare_callback_{}", conn.depth());
    attribution::keeping_facts(conn.execute_unprepared(&open)).await?;
    let value = callback.await?;
    let release = format!("RELEASE {open}");
    match attribution::keeping_facts(conn.execute_unprepared(&release)).await {
        Ok(_) => Ok(value),
        Err(error) if conn.backend() == DbBackend::MySql => {
            Err(RollbackReason::RolledBackByDatabase
                .error(Some(error))
                .into())
        }
        Err(error) => {
            tracing::debug!(
                name: "hare.callback_savepoint_lost",
                error = %Chain(&error),
                "the savepoint around an extend function or sink could not be released"
            );
            Err(Error::rolled_back(None))
        }
    }
}

/// Rejects events that contain a NUL character, which PostgreSQL cannot store in text.
///
/// The headers are always checked. The topic and ordering key are checked only if the entity has
/// custom functions, such as `topic_with`, which may have set them. Without such functions, their
/// only variable parts are the row's values, which came from PostgreSQL and cannot contain NUL.
fn reject_nul_characters(entity: &AnyEntity, events: &[NewEvent]) -> Result<(), Error> {
    let has_functions = entity.has_callbacks();
    for event in events {
        reject_nul_in("a header", &event.headers)?;
        if has_functions {
            check_key("the topic", &event.topic, true)?;
            if let Some(key) = &event.ordering_key {
                check_key("the ordering key", key, true)?;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use sea_orm::{ConnectOptions, Database, DatabaseConnection, EntityTrait, TransactionTrait};
    use sea_orm_migration::{MigrationTrait, MigratorTrait};

    use super::*;
    use crate::capture::{CapturedChange, CapturedEntity, Extension};
    use crate::outbox;

    mod loan {
        use sea_orm::entity::prelude::*;

        #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, crate::ChangeCapture)]
        #[sea_orm(table_name = "loan")]
        #[hare(crate = "crate", capture(app = "library", name = "Loan", extend_many = super::extend))]
        pub(super) struct Model {
            #[sea_orm(primary_key)]
            pub(super) id: i32,
        }

        #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
        pub(super) enum Relation {}
    }

    /// Adds `"of": [pk, number of changes]` to the event of each odd primary key.
    ///
    /// Two keys trigger errors: 13 is left out of the result, and 14 sets the reserved key `pk`.
    async fn extend<C: sea_orm::ConnectionTrait>(
        _: &C,
        changes: Vec<CapturedChange<loan::Entity>>,
    ) -> Result<Vec<Option<Extension>>, Error> {
        let count = changes.len();
        changes
            .iter()
            .filter(|change| change.pk() != 13)
            .map(|change| match change.pk() {
                14 => Extension::new().envelope("pk", &1).map(Some),
                pk if pk % 2 == 0 => Ok(None),
                pk => Ok(Some(Extension::new().envelope("of", &(pk, count))?)),
            })
            .collect()
    }

    struct Migrator;

    impl MigratorTrait for Migrator {
        fn migrations() -> Vec<Box<dyn MigrationTrait>> {
            hare_seaorm_migration::recommended_migrations()
        }
    }

    async fn database() -> DatabaseConnection {
        let options = ConnectOptions::new("sqlite::memory:")
            .max_connections(1)
            .to_owned();
        let db = Database::connect(options).await.unwrap();
        Migrator::up(&db, None).await.unwrap();
        db
    }

    /// Emits an insert event for each id, and returns the payloads of all events in the outbox.
    async fn emit_inserts(db: &DatabaseConnection, ids: &[i32]) -> Result<Vec<String>, DbErr> {
        let row = |id: &i32| Row::of::<loan::Entity>(loan::Model { id: *id });
        let rows: Vec<_> = ids.iter().map(row).collect();
        let changes: Vec<_> = rows.iter().map(RowChange::inserted).collect();
        let batch = build_events(loan::Entity::captured(), &changes);
        let transaction = db.begin().await?;
        write_events(Conn::from_write_transaction(&transaction), batch).await?;
        transaction.commit().await?;
        let events = outbox::Entity::find().all(db).await?;
        Ok(events
            .into_iter()
            .map(|event| event.payload.into_string())
            .collect())
    }

    #[tokio::test]
    async fn extend_many_is_called_once_for_all_changes_of_a_statement() {
        let db = database().await;
        let payloads = emit_inserts(&db, &[1, 2, 3, 5]).await.unwrap();
        let added: Vec<_> = payloads
            .iter()
            .map(|payload| payload.split_once(",\"of\":").map(|(_, added)| added))
            .collect();
        assert_eq!(
            added,
            [Some("[1,4]}"), None, Some("[3,4]}"), Some("[5,4]}")]
        );
        // A statement that changes nothing does not call `extend_many`.
        assert_eq!(emit_inserts(&db, &[]).await.unwrap().len(), 4);
    }

    #[tokio::test]
    async fn a_missing_or_invalid_extension_fails_the_write() {
        let db = database().await;
        for ids in [[1, 2, 13], [1, 2, 14]] {
            let error = emit_inserts(&db, &ids).await.unwrap_err();
            assert!(
                matches!(Error::find(&error), Some(Error::Validation { .. })),
                "{error:?}"
            );
        }
        assert_eq!(outbox::Entity::find().all(&db).await.unwrap(), []);
    }
}
