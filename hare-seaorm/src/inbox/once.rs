//! [`Inbox`], which processes each event once per consumer by committing the event's id together
//! with the handler's writes.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::FutureExt;
use sea_orm::prelude::DateTimeUtc;
use sea_orm::{ConnectionTrait, DatabaseConnection, DbBackend, DbErr};
use uuid::Uuid;

use super::connection::{InboxConnection, Scope};
use crate::connection::{
    AbortableTransaction, Conn, Connection, Kind, check_driver, run_to_completion,
};
use crate::error::{Error, ErrorClass};
use crate::outbox::check_key;
use crate::store::row_security::{Command, Table, require_rows};
use crate::store::sql::table::TableNames;
use crate::store::write::inbox::{self, CleanupFilter};

/// Deduplicates events by storing the ids that a consumer has processed.
///
/// The ids are stored in the table `hare_inbox`, which
/// `hare_seaorm_migration::recommended_migrations()` creates. Several consumers can share the
/// table. Each has its own name and processes each event once.
///
/// ```
/// # mod balance {
/// #     use sea_orm::entity::prelude::*;
/// #     #[derive(Clone, Debug, PartialEq, DeriveEntityModel)]
/// #     #[sea_orm(table_name = "balance")]
/// #     pub struct Model {
/// #         #[sea_orm(primary_key)]
/// #         pub id: i32,
/// #         pub cents: i64,
/// #     }
/// #     #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
/// #     pub enum Relation {}
/// #     impl ActiveModelBehavior for ActiveModel {}
/// # }
/// # use sea_orm_migration::{MigrationTrait, MigratorTrait};
/// # struct Migrator;
/// # impl MigratorTrait for Migrator {
/// #     fn migrations() -> Vec<Box<dyn MigrationTrait>> {
/// #         hare_seaorm_migration::recommended_migrations()
/// #     }
/// # }
/// use hare_seaorm::inbox::{Inbox, Processed};
/// # use sea_orm::{ActiveModelTrait, ConnectOptions, ConnectionTrait, Database, DbErr, EntityTrait, PaginatorTrait, Schema, Set};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let db = Database::connect(ConnectOptions::new("sqlite::memory:").max_connections(1).to_owned()).await?;
/// # Migrator::up(&db, None).await?;
/// # db.execute(&Schema::new(db.get_database_backend()).create_table_from_entity(balance::Entity)).await?;
/// let inbox = Inbox::new("billing");
/// for delivery in 1..=2 {
///     let processed = inbox
///         .process_once(&db, "0190163d-8694-739b-aea5-966c26f8ad91", async |txn| {
///             let paid = balance::ActiveModel { cents: Set(1250), ..Default::default() };
///             paid.insert(txn).await // write on `txn` to commit together with the id
///         })
///         .await?;
///     assert_eq!(matches!(processed, Processed::Before), delivery == 2);
/// }
/// assert_eq!(balance::Entity::find().count(&db).await?, 1);
/// # Ok(())
/// # }
/// ```
#[doc(
    alias = "dedupe",
    alias = "deduplication",
    alias = "idempotent consumer"
)]
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Inbox {
    consumer: String,
    /// The consumer's other names, under which each id is stored too.
    aliases: Vec<String>,
}

/// The outcome of [`Inbox::process_once`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[must_use = "this reports whether the handler ran or the event was a duplicate"]
pub enum Processed<T> {
    /// The event was new. Contains the value that the handler returned.
    Now(T),
    /// The event is a duplicate. The handler did not run.
    #[doc(alias = "Duplicate")]
    Before,
}

/// The maximum number of attempts to insert an event's id. The handler itself is never retried.
const MAX_INSERT_ATTEMPTS: u32 = 5;

/// The maximum number of ids that one cleanup statement deletes.
const CLEANUP_BATCH_SIZE: u64 = 1_000;

impl Inbox {
    /// Creates the inbox of the named consumer.
    ///
    /// The name must have 1 to 255 characters, which [`process_once`](Self::process_once) checks.
    /// It is stored with each event id, so a renamed consumer no longer recognises the events that
    /// it processed before.
    pub fn new(consumer: impl Into<String>) -> Self {
        Self {
            consumer: consumer.into(),
            aliases: Vec::new(),
        }
    }

    pub(crate) fn with_aliases(mut self, aliases: &[String]) -> Self {
        self.aliases = aliases.to_vec();
        self
    }

    /// Returns all names, sorted so that every process locks their rows in the same order.
    fn names(&self) -> BTreeSet<&String> {
        self.aliases.iter().chain([&self.consumer]).collect()
    }

    /// Stores `event_id` under each name. Returns false as soon as one already has it.
    async fn add(&self, conn: Conn<'_>, event_id: &str) -> Result<bool, DbErr> {
        for name in self.names() {
            if !inbox::add(conn, name, event_id).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Runs the handler `work`, unless this consumer has already processed the event.
    ///
    /// `event_id` is the id that the delivery sent: the header `hare-outbox-event-id`, or the
    /// result of [`WebhookVerifier::verify`](super::WebhookVerifier::verify). It must have 1 to 255
    /// characters and is compared byte for byte.
    ///
    /// On a pool, the id and everything that `work` writes on its transaction commit together when
    /// `work` succeeds. Inside your own transaction, they commit or roll back with that
    /// transaction. Other side effects of `work`, such as an email or an HTTP request, are not
    /// rolled back and may be repeated.
    ///
    /// If the same event is being processed concurrently, this call waits for the other
    /// transaction. If that transaction commits, the event counts as a duplicate. If it rolls back,
    /// `work` runs here. The database holds a lock on the id until the transaction ends, and SQLite
    /// locks the whole file, so keep slow operations outside `work`.
    ///
    /// `work` can return any error type that implements `From<DbErr>`, such as `DbErr` itself,
    /// `anyhow::Error`, `Box<dyn Error + Send + Sync>` or a thiserror enum with `#[from] DbErr`. If
    /// the compiler cannot infer the type, end the closure with `Ok::<_, DbErr>(())`.
    ///
    /// # Errors
    ///
    /// If `work` fails, its error is returned. Its writes and the id are rolled back, so the event
    /// can be processed again. An enclosing transaction remains usable.
    ///
    /// Any other error is a [`DbErr`]. Either the transaction could not begin or commit, or the
    /// `DbErr` contains one of these errors (see [`Error::find`]):
    ///
    /// - [`Error::Validation`] if the event id or the consumer's name is not valid.
    /// - [`Error::Database`] or [`Error::Retryable`] if the id could not be stored.
    /// - [`Error::RolledBack`] if `work` ignored an error that made the database roll back the
    ///   transaction.
    ///
    /// In all of these cases, have the event delivered again.
    ///
    /// # Panics
    ///
    /// Panics if `work` panics. The effect on the database is the same as for cancellation.
    ///
    /// # Cancel safety
    ///
    /// If cancelled on a pool or in a [`Transaction`](crate::Transaction), the id and the writes
    /// are kept together or not at all. A *plain* transaction (SeaORM's `DatabaseTransaction`)
    /// cannot be cleaned up on cancellation, so it may contain the id and some of the writes. In
    /// that case an error is logged, and you must roll the transaction back.
    #[doc(alias = "exactly once", alias = "idempotent")]
    pub async fn process_once<C, T, E, W>(
        &self,
        db: &C,
        event_id: impl ToString,
        work: W,
    ) -> Result<Processed<T>, E>
    where
        C: InboxConnection,
        E: From<DbErr>,
        W: AsyncFnOnce(&C::Transaction) -> Result<T, E>,
    {
        let event_id = event_id.to_string();
        let Some(scope) = self.begin_if_new(db, &event_id).boxed().await? else {
            return Ok(Processed::Before);
        };
        match work(scope.transaction()).await {
            Ok(value) => {
                scope.commit().boxed().await?;
                Ok(Processed::Now(value))
            }
            Err(error) => {
                scope.roll_back().boxed().await;
                Err(error)
            }
        }
    }

    /// Opens a transaction or savepoint, and inserts the event's id in it. Returns the transaction
    /// or savepoint, still open.
    ///
    /// Returns `None`, and leaves nothing open, if this consumer has already processed the event.
    async fn begin_if_new<'c, C: InboxConnection>(
        &self,
        db: &'c C,
        event_id: &str,
    ) -> Result<Option<Scope<'c, C::Transaction>>, DbErr> {
        let conn = Conn::new(db);
        self.check(conn.backend(), event_id)?;
        let is_pool = matches!(conn.kind(), Kind::Pool(_));
        let mut attempt = 1;
        loop {
            let scope = db.open().await?;
            let added = self.add(Conn::new(scope.transaction()), event_id).await;
            if matches!(added, Ok(true)) {
                return Ok(Some(scope));
            }
            scope.roll_back().await;
            let Err(error) = added else {
                return Ok(None);
            };
            check_retry(error, is_pool, attempt)?;
            attempt += 1;
        }
    }

    /// Like [`begin_if_new`](Self::begin_if_new), for a handler that the relay can cancel.
    pub(crate) async fn begin_abortable_if_new(
        &self,
        db: &Connection,
        event_id: &str,
    ) -> Result<Option<AbortableTransaction>, DbErr> {
        self.check(db.get_database_backend(), event_id)?;
        let mut attempt = 1;
        loop {
            let transaction = AbortableTransaction::begin(db).await?;
            let added = self.add(Conn::new(transaction.get()), event_id).await;
            if matches!(added, Ok(true)) {
                return Ok(Some(transaction));
            }
            transaction.roll_back().await;
            let Err(error) = added else {
                return Ok(None);
            };
            check_retry(error, true, attempt)?;
            attempt += 1;
        }
    }

    /// Fails if `event_id` cannot be stored for this consumer.
    fn check(&self, backend: DbBackend, event_id: &str) -> Result<(), DbErr> {
        check_driver(backend).map_err(|error| into_db_err(error.into()))?;
        let reject_nul = backend == DbBackend::Postgres;
        check_key("the consumer's name", &self.consumer, reject_nul).map_err(into_db_err)?;
        check_key("the event's id", event_id, reject_nul).map_err(into_db_err)?;
        Ok(())
    }

    /// Returns `true` if this consumer has missed the event with the given id.
    ///
    /// Use it to detect gaps. With [`previous_events`](crate::OutboxRelay::previous_events) enabled
    /// on the relay, each event carries the id of its predecessor in
    /// [`PREVIOUS_HEADER`](crate::relay::PREVIOUS_HEADER).
    ///
    /// ```
    /// # use hare_seaorm::inbox::Inbox;
    /// use hare_seaorm::relay::PREVIOUS_HEADER;
    ///
    /// # async fn receive(db: &sea_orm::DatabaseConnection, headers: &std::collections::HashMap<String, String>) -> Result<(), hare_seaorm::Error> {
    /// if let Some(previous) = headers.get(PREVIOUS_HEADER)
    ///     && Inbox::new("billing").has_missed(db, previous).await?
    /// {
    ///     eprintln!("missed event {previous}, and possibly earlier events of its key");
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// To recover, replay all events of the ordering key (`hare-outbox replay`). If the missing
    /// event is a dead letter, retry it.
    ///
    /// The inbox's records for this consumer start at the time when its oldest remaining id was
    /// processed. The result is `false` for an event that was written before that time. The inbox
    /// cannot know about such an event: it may predate the consumer, or [`cleanup`](Self::cleanup)
    /// may have deleted its id.
    ///
    /// The consumer must process every event of the topic, and the events of each key one at a
    /// time. If you add a topic later, use a new consumer name for it. Under the old name, the
    /// topic's earlier events would be reported as missed.
    ///
    /// In a transaction, this read starts the snapshot, as any `SELECT` does.
    ///
    /// # Errors
    ///
    /// - [`Error::Validation`] if the id is not a version 7 UUID.
    /// - [`Error::Database`] or [`Error::Retryable`] if the query fails.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. It only reads.
    #[doc(alias = "gap detection")]
    pub async fn has_missed<C: ConnectionTrait>(
        &self,
        db: &C,
        previous_event_id: impl ToString,
    ) -> Result<bool, Error> {
        let id = previous_event_id.to_string();
        let written_at = uuid_v7_timestamp(&id).ok_or_else(|| {
            Error::validation(
                format!("the event's id `{id}`"),
                "expected a version 7 UUID",
            )
        })?;
        let lookup = inbox::lookup(Conn::new(db), &self.consumer, &id, written_at)
            .boxed()
            .await
            .map_err(|source| Error::database("looking up a received event", source))?;
        if !lookup.is_processed {
            require_ids(Conn::new(db), &[Command::Select]).await?;
        }
        // An unprocessed event counts as missed only if the inbox still has an id that was
        // processed before the event was written. Without such an id, the event may predate this
        // consumer, or a cleanup may have deleted the event's id.
        Ok(!lookup.is_processed && lookup.has_older_records)
    }

    /// Deletes the ids that this consumer processed more than `retention` ago, and returns how many
    /// it deleted.
    ///
    /// An event that is redelivered after its id was deleted is processed again, so `retention` is
    /// the deduplication window. Make it longer than any producer keeps retrying, and longer than a
    /// dead letter may wait before it is retried. Several weeks of ids cost little.
    ///
    /// Age is measured by the database clock. Nothing is deleted automatically, so call this
    /// periodically, for example once a day. For a [`once`](crate::Subscription::once) handler, set
    /// [`Retention::inbox`](crate::Retention::inbox) instead.
    ///
    /// ```no_run
    /// # async fn clean(db: &sea_orm::DatabaseConnection) -> Result<(), hare_seaorm::Error> {
    /// # use std::time::Duration;
    /// # use hare_seaorm::inbox::Inbox;
    /// const DAY: Duration = Duration::from_hours(24);
    /// Inbox::new("billing").cleanup(db, 30 * DAY).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns [`Error::Database`] or [`Error::Retryable`] if a statement fails. Earlier batches
    /// stay deleted.
    ///
    /// # Cancel safety
    ///
    /// If cancelled, some ids may already be deleted. Call it again to delete the rest.
    #[doc(alias = "retention", alias = "prune", alias = "purge")]
    pub async fn cleanup(
        &self,
        db: &DatabaseConnection,
        retention: Duration,
    ) -> Result<u64, Error> {
        require_ids(Conn::new(db), &[Command::Update, Command::Delete]).await?;
        let mut deleted = 0;
        for name in self.names() {
            deleted += delete_old_ids(db, name, retention).await?;
        }
        Ok(deleted)
    }
}

/// Returns `error` from the insert of an id, unless the insert should be retried.
///
/// If three transactions insert the same id and the first rolls back, the other two can
/// [deadlock in InnoDB](https://dev.mysql.com/doc/refman/8.4/en/innodb-locks-set.html). A retry
/// needs a new transaction, so it is only possible on a pool.
fn check_retry(error: DbErr, is_pool: bool, attempt: u32) -> Result<(), DbErr> {
    if is_pool
        && attempt < MAX_INSERT_ATTEMPTS
        && ErrorClass::of(&error) == Some(ErrorClass::Retryable)
    {
        return Ok(());
    }
    let error = Error::database("writing the id of a received event", error);
    Err(into_db_err(error))
}

async fn delete_old_ids(
    db: &DatabaseConnection,
    consumer: &str,
    retention: Duration,
) -> Result<u64, Error> {
    let mut deleted = 0;
    let mut cursor = None;
    loop {
        let db = db.clone();
        let consumer = consumer.to_owned();
        let batch = run_to_completion(async move {
            let filter = CleanupFilter {
                consumer: &consumer,
                older_than: retention,
                from: cursor,
            };
            inbox::delete(db, filter, CLEANUP_BATCH_SIZE).await
        })
        .await
        .map_err(|source| Error::database("cleaning up the inbox", source))?;
        deleted += batch.deleted;
        cursor = batch.next;
        if cursor.is_none() {
            return Ok(deleted);
        }
    }
}

/// Fails if row-level security hides the inbox's ids from one of `commands`.
async fn require_ids(conn: Conn<'_>, commands: &[Command]) -> Result<(), Error> {
    let names = TableNames::of::<crate::outbox::Entity>(conn.backend());
    let needs = Vec::from_iter(commands.iter().map(|&command| (Table::Inbox, command)));
    require_rows(conn, &names, &needs).await
}

/// Returns the creation time that a UUIDv7 encodes, or `None` if `id` is not a UUIDv7.
fn uuid_v7_timestamp(id: &str) -> Option<DateTimeUtc> {
    let id = id
        .parse::<Uuid>()
        .ok()
        .filter(|id| id.get_version_num() == 7)?;
    let (seconds, nanoseconds) = id.get_timestamp()?.to_unix();
    DateTimeUtc::from_timestamp(i64::try_from(seconds).ok()?, nanoseconds)
}

/// Wraps `error` in a [`DbErr`], from which [`Error::find`] can extract it. Used for errors that
/// occur before the handler runs.
fn into_db_err(error: Error) -> DbErr {
    error.into_db_err("event", "inbox entry")
}
