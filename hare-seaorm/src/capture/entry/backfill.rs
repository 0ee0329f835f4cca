//! Backfill: emits a snapshot event for each existing row, such as rows that were written before
//! capture was enabled or before a consumer was added.

use std::fmt;
use std::marker::PhantomData;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use derive_where::derive_where;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use sea_orm::sea_query::{FromValueTuple, IntoCondition, IntoValueTuple};
use sea_orm::{Condition, ConnectionTrait, DbErr, EntityTrait, PrimaryKeyTrait, Value};
use tokio::time::{Instant, sleep_until};

use crate::capture::data::key::{Key, value_tuple};
use crate::capture::data::{AnyEntity, Code, Snapshot};
use crate::capture::declaration::CapturedEntity;
use crate::capture::engine::backfill_position::{Emitted, Position};
use crate::capture::engine::batches::split_into_batches;
use crate::capture::engine::find::keys::MAX_CHUNK_ROWS;
use crate::capture::engine::find::paging::{Cursor, Page, Pager};
use crate::capture::engine::route;
use crate::capture::engine::snapshot::{BackfillSpec, emit_snapshots};
use crate::capture::event::tenant::{is_one_of, parse_text};
use crate::connection::reservation::Reserve;
use crate::connection::{Conn, Kind, unknown_connection};
use crate::error::{Error, is_denied};
use crate::event::topics::quote;
use crate::event::{DEFAULT_MEMORY_BUDGET, tenant};
use crate::outbox::{self, check_key};
use crate::store::check::sequence::{has_several_writers, is_interleaved};
use crate::store::sql::table::TableNames;

/// The maximum number of times that a row is looked up by its key. A lookup is repeated because
/// another session may delete the row and insert it again.
const MAX_LOOKUPS: usize = 5;

/// How many events, in addition to those of a batch, are checked for other writing nodes.
const NODE_SAMPLE_SIZE: usize = 1000;

/// The type of an entity's primary key.
type PrimaryKeyOf<E> = <<E as EntityTrait>::PrimaryKey as PrimaryKeyTrait>::ValueType;

/// Emits a snapshot event for each existing row, for example to initialise a new consumer.
///
/// The backfill runs when you await the returned [`Backfill`], and returns the number of rows that
/// it emitted.
///
/// Each event has `"operation": "snapshot"` and the row's usual ordering key. The row is in
/// `after`, unless the entity sets `payload = "keys"`. In a topic template, `{operation}` expands
/// to `snapshot`, as in `library.loan.snapshot`.
///
/// The application can keep writing during a backfill. A snapshot includes all earlier changes to
/// its row, and later changes are ordered after it. A consumer that applies each key's events in
/// order therefore ends up with the row's current state. Row locks do not reach the other nodes of
/// a cluster, so the backfill fails if several nodes are writing events.
///
/// A consumer may already have the row, so it must handle a snapshot as an upsert.
///
/// The backfill reads the table in primary key order and commits one batch of rows at a time, so
/// `db` must be a pool, not a transaction. To resume an interrupted backfill, pass the last
/// [`Progress::checkpoint`] to [`resume_from`](Backfill::resume_from).
///
/// A batch is limited by [`batch_size`](Backfill::batch_size) and by
/// [`memory_budget`](Backfill::memory_budget), so large rows need no configuration.
///
/// ```
/// # mod loan {
/// # use hare_seaorm::ChangeCapture;
/// # use sea_orm::entity::prelude::*;
/// # #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
/// # #[sea_orm(table_name = "loan")]
/// # #[hare(capture(app = "library"))]
/// # pub struct Model {
/// #     #[sea_orm(primary_key)]
/// #     pub id: i32,
/// #     pub status: String,
/// # }
/// # #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
/// # pub enum Relation {}
/// # }
/// use hare_seaorm::capture::backfill;
/// # use sea_orm::{ColumnTrait, DatabaseConnection, DbErr};
///
/// # async fn fill(db: &DatabaseConnection) -> Result<(), DbErr> {
/// let rows = backfill::<loan::Entity>(db).await?;
/// println!("{rows} loans");
///
/// // Send only the open loans, on a topic that only the new search index consumes.
/// backfill::<loan::Entity>(db)
///     .filter(loan::Column::Status.eq("open"))
///     .topic("search.loan")
///     .without_history()
///     .rows_per_second(2_000)
///     .on_progress(|progress| println!("{} loans: {}", progress.rows(), progress.checkpoint()))
///     .await?;
/// # Ok(())
/// # }
/// ```
///
/// # Errors
///
/// - [`Error::Unsupported`] if `db` is a transaction or has an unregistered connection type.
/// - [`Error::Unsupported`] if a row cannot be found by its primary key, for example because the
///   key's field rounds the stored value.
/// - [`Error::Unsupported`] if [`without_history`](Backfill::without_history) is set, and the
///   entity's outbox is `hare_history`.
/// - [`Error::Validation`] if the topic is empty, is longer than 255 characters or contains NUL.
/// - [`Error::Validation`] if the memory budget is 0, or if the [`tenant`](Backfill::tenant) is not
///   one that the entity can have.
/// - The database's error if a statement fails.
///
/// Batches that were committed before the error remain in the outbox.
///
/// # Cancel safety
///
/// If cancelled, the backfill stops at its next await point. It may already have emitted rows after
/// the last checkpoint, and resuming from there emits them again.
#[doc(
    alias = "snapshot",
    alias = "initial load",
    alias = "bootstrap",
    alias = "resync"
)]
pub fn backfill<E: CapturedEntity>(db: &impl ConnectionTrait) -> Backfill<'_, E> {
    Backfill {
        conn: Conn::new(db).with_reserve(Reserve::DEFAULT),
        scan: TableScan::new(E::captured()),
        tenant: None,
        on_progress: Box::new(|_| {}),
    }
}

type ProgressCallback<'c, E> = Box<dyn FnMut(&Progress<E>) + Send + 'c>;

/// A builder for a [`backfill`]. The backfill runs when you await the builder.
///
/// [`resume_from`](Self::resume_from) and [`after`](Self::after) list the cases in which a resumed
/// backfill starts over.
///
/// # Performance
///
/// A backfill reads rows in the order of the table's primary key, even if the entity's fields have
/// another order, so its cost is linear. With [`on_progress`](Self::on_progress), such a table
/// takes one extra scan. To avoid deadlocks with your writes, a backfill never waits for a row lock
/// while it holds others.
///
/// Each batch can scan the whole table in two cases:
///
/// - The entity is a view of a table whose primary key has another order than the fields. Add an
///   index in the order of the fields.
/// - The primary key mixes `ASC` and `DESC` columns. Add an ascending index in the order of the
///   primary key.
#[must_use = "a backfill does nothing unless you `.await` it"]
pub struct Backfill<'c, E: CapturedEntity> {
    conn: Conn<'c>,
    scan: TableScan,
    tenant: Option<Value>,
    on_progress: ProgressCallback<'c, E>,
}

impl<'c, E: CapturedEntity> Backfill<'c, E> {
    /// Emits only the rows that match `condition`. Multiple filters are combined with `AND`.
    pub fn filter(mut self, condition: impl IntoCondition) -> Self {
        self.scan.spec.condition = self.scan.spec.condition.add(condition.into_condition());
        self
    }

    /// Emits only the rows of one tenant, and locks no others. The entity must have a tenant.
    pub fn tenant(mut self, tenant: impl Into<Value>) -> Self {
        self.tenant = Some(tenant.into());
        self
    }

    /// Sets the topic of the snapshot events, overriding the entity's topic.
    ///
    /// Use a separate topic to initialise one consumer without sending the events to the others.
    pub fn topic(mut self, topic: impl Into<String>) -> Self {
        self.scan.spec.snapshot.topic = Some(topic.into());
        self
    }

    /// Writes no copies of the snapshots to `hare_history`.
    ///
    /// By default, an entity with the `history` option gets a copy of each snapshot, which starts
    /// the history of an older row. A backfill that only initialises a consumer does not need that.
    ///
    /// This has no effect on an entity without the option. The backfill fails if the entity's
    /// outbox is `hare_history`.
    pub fn without_history(mut self) -> Self {
        self.scan.spec.snapshot.skips_history = true;
        self
    }

    /// Resumes the backfill after `key`, typically the [`Progress::last`] of an interrupted run.
    /// Composite keys are compared in the order of the entity's fields.
    ///
    /// The backfill starts over if it cannot determine the position of the key. This happens in two
    /// cases:
    ///
    /// - On SQLite, no row has the key any more, and the key is not an integer, string, byte string
    ///   or UUID.
    /// - On MySQL and MariaDB, no row has the key's `ENUM` or `SET` value any more.
    #[doc(alias = "resume")]
    pub fn after(mut self, key: PrimaryKeyOf<E>) -> Self {
        self.scan.emitted = Emitted {
            by_fields: Some(key.into_value_tuple().into_iter().collect()),
            by_index: None,
        };
        self
    }

    /// Resumes the backfill from the [`Progress::checkpoint`] of an interrupted run. This replaces
    /// a key that was passed to [`after`](Self::after).
    ///
    /// The backfill starts over if the checkpoint is invalid or belongs to another entity, and in
    /// the cases that `after` lists. It can also repeat rows if the primary key or the entity's
    /// module has changed, or if JSON cannot represent the key exactly.
    pub fn resume_from(mut self, checkpoint: &str) -> Self {
        self.scan.emitted = Position::parse(Some(checkpoint)).emitted(self.scan.spec.entity);
        self
    }

    /// Sets the maximum number of rows per transaction. The default is 1,000.
    ///
    /// The value is clamped to between 1 and 5,000. A batch is held in memory, and its rows stay
    /// locked until it commits. It has fewer rows if it would exceed the
    /// [`memory_budget`](Self::memory_budget).
    pub fn batch_size(mut self, rows: usize) -> Self {
        self.scan.batch_size = rows.clamp(1, MAX_CHUNK_ROWS);
        self
    }

    /// Sets the memory that one batch may use, in bytes. The default is 64 MiB, and the minimum
    /// is 1.
    ///
    /// The database measures each row before the backfill reads it. A batch ends before the row
    /// that would exceed the budget. A row that exceeds the budget by itself is emitted alone.
    ///
    /// The budget is compared with an estimate that includes the copies of a row, such as its model
    /// and its event. Text and binary data count 4 times, so by default a batch has up to 16 MiB of
    /// them. JSON documents and arrays count 32 times, because the model holds them in parsed form.
    /// The estimate does not include data that an `extend` function adds, or the growth of a row
    /// after it was measured.
    ///
    /// Measuring takes one extra query per `batch_size` rows, unless the backfill reads no
    /// variable-length column.
    #[doc(alias = "max_bytes", alias = "memory limit")]
    pub fn memory_budget(mut self, bytes: usize) -> Self {
        self.scan.memory_budget = bytes;
        self
    }

    /// Limits the rate, to reduce the load on the database and on consumers.
    ///
    /// The default is 0, which means no limit. A limit below [`batch_size`](Self::batch_size) also
    /// reduces the batch size to that limit.
    #[doc(alias = "throttle", alias = "rate limit")]
    pub fn rows_per_second(mut self, rows: u32) -> Self {
        self.scan.rows_per_second = NonZeroU32::new(rows);
        self
    }

    /// Sets a callback that runs after the events of each batch are committed.
    #[doc(alias = "checkpoint")]
    pub fn on_progress(mut self, callback: impl FnMut(&Progress<E>) + Send + 'c) -> Self {
        self.on_progress = Box::new(callback);
        self.scan.reports_key = true;
        self
    }

    async fn run(mut self) -> Result<u64, DbErr> {
        if let Some(tenant) = self.tenant.take() {
            self = self.filter(rows_of_tenant(E::captured(), &tenant)?);
        }
        let mut on_progress = self.on_progress;
        let mut on_batch = |rows: u64, emitted: Emitted| {
            // The key is only absent if no callback is set.
            if let Some(last) = emitted.by_fields.clone() {
                on_progress(&Progress {
                    rows,
                    last,
                    emitted,
                    entity: PhantomData,
                });
            }
            std::future::ready(()).boxed()
        };
        self.scan.run(self.conn, &mut on_batch).await
    }
}

impl<'c, E: CapturedEntity> IntoFuture for Backfill<'c, E> {
    type Output = Result<u64, DbErr>;
    type IntoFuture = BoxFuture<'c, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.run())
    }
}

impl<E: CapturedEntity> fmt::Debug for Backfill<'_, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Backfill")
            .field("entity", &E::captured().label)
            .field("topic", &self.scan.spec.snapshot.topic)
            .finish_non_exhaustive()
    }
}

/// The progress of a [`backfill`], passed to [`Backfill::on_progress`].
#[derive_where(Debug)]
pub struct Progress<E: EntityTrait> {
    rows: u64,
    #[derive_where(skip)]
    last: Key,
    #[derive_where(skip)]
    emitted: Emitted,
    #[derive_where(skip)]
    entity: PhantomData<fn() -> E>,
}

impl<E: EntityTrait> Progress<E> {
    /// Returns the number of rows that this run has emitted so far.
    pub fn rows(&self) -> u64 {
        self.rows
    }

    /// Returns a primary key up to which all rows were emitted, for [`Backfill::after`].
    ///
    /// This is normally the last key of the committed batch. If the table's primary key has its
    /// columns in a different order than the entity's fields, it stops advancing after the first
    /// [`batch_size`](Backfill::batch_size) rows, and `after` repeats all later rows. Use
    /// [`checkpoint`](Self::checkpoint) for such a table.
    pub fn last(&self) -> PrimaryKeyOf<E> {
        FromValueTuple::from_value_tuple(value_tuple(self.last.to_vec()))
    }
}

impl<E: CapturedEntity> Progress<E> {
    /// Returns the position after the committed batch, for [`Backfill::resume_from`].
    ///
    /// The text is opaque. It contains primary key values.
    pub fn checkpoint(&self) -> String {
        let mut position = Position::default();
        position.set_current(E::captured(), &self.emitted);
        position.to_text()
    }
}

/// Returns the condition for the rows of `tenant`, or an error if `entity` cannot have that tenant.
fn rows_of_tenant(entity: &AnyEntity, tenant: &Value) -> Result<Condition, Error> {
    let text = tenant::required(tenant)?;
    let reason = match entity.tenant() {
        Some(column) if parse_text(column, &text).is_some() => {
            return Ok(is_one_of(column, [Some(text)]));
        }
        Some(column) => format!(
            "`{}` cannot hold it; pass a value of that type",
            column.field
        ),
        None => format!("`{entity}` has no tenant; mark its field, or use `filter`"),
    };
    Err(Error::validation(
        format!("the tenant {}", quote(&text)),
        reason,
    ))
}

/// The backfill of one table, without the entity's Rust type.
pub(super) struct TableScan {
    pub(super) spec: BackfillSpec,
    /// The rows that earlier runs have emitted.
    pub(super) emitted: Emitted,
    /// Whether each batch must report a key in field order, for [`Progress::last`]. The first page
    /// is then read in that order, even if this takes a scan of the table.
    reports_key: bool,
    batch_size: usize,
    memory_budget: usize,
    /// `None` means no limit.
    rows_per_second: Option<NonZeroU32>,
}

impl TableScan {
    /// Creates a scan of all rows, with the default options.
    pub(super) fn new(entity: &'static AnyEntity) -> Self {
        Self {
            spec: BackfillSpec {
                entity,
                condition: Condition::all(),
                snapshot: Snapshot::default(),
                checkpoint: None,
            },
            emitted: Emitted::default(),
            reports_key: false,
            batch_size: 1_000,
            memory_budget: DEFAULT_MEMORY_BUDGET,
            rows_per_second: None,
        }
    }

    /// Emits the rows, and returns their number. Reads one page of keys at a time, and splits each
    /// page into batches that fit in the memory budget.
    ///
    /// After each committed batch, awaits `on_batch` with the row count so far and the position.
    /// On a mock connection, emits nothing and returns 0.
    pub(super) async fn run<'f>(
        self,
        conn: Conn<'_>,
        on_batch: &mut (dyn FnMut(u64, Emitted) -> BoxFuture<'f, ()> + Send),
    ) -> Result<u64, DbErr> {
        let entity = self.spec.entity;
        if conn.is_mock() {
            return Ok(0);
        }
        check_preconditions(conn, &self.spec, self.memory_budget)?;
        let spec = Arc::new(self.spec);
        let rate_limit = self.rows_per_second.map(NonZeroU32::get);
        let page_size = match rate_limit {
            Some(rows_per_second) => self.batch_size.min(rows_per_second as usize),
            None => self.batch_size,
        };
        let mut emitted = self.emitted;
        let (mut pass, mut index_pass) =
            plan_passes(conn, entity, &mut emitted, self.reports_key).await?;
        let outbox = TableNames::of::<outbox::Entity>(conn.backend())
            .in_table(entity.outbox.table_ref.clone());
        let watches_nodes = is_interleaved(conn, &outbox).await?;
        if watches_nodes {
            reject_other_nodes(conn, entity, &outbox, 0).await?;
        }
        let mut total_rows = 0;
        let mut throttled_until = None;
        loop {
            let mut started_at = wait_for_rate_limit(throttled_until.take()).await;
            let Pass { pager, cursor } = &pass;
            let page = read_page(&spec, pager, cursor.as_ref(), page_size).await?;
            let key_count = page.keys.len();
            for batch in split_into_batches(conn, entity, page.keys, self.memory_budget).await? {
                let Some(last_key) = batch.last().cloned() else {
                    continue;
                };
                if throttled_until.is_some() {
                    started_at = wait_for_rate_limit(throttled_until).await;
                }
                let rows =
                    emit_batch(conn, &spec, pager, cursor.as_ref(), key_count, batch).await?;
                // This precedes the checkpoint, so that a resumed backfill repeats the batch.
                if watches_nodes {
                    reject_other_nodes(conn, entity, &outbox, rows).await?;
                }
                total_rows += rows as u64;
                if pager.can_locate(&last_key).await? {
                    emitted.advance(pager.order(), last_key);
                }
                on_batch(total_rows, emitted.clone()).await;
                throttled_until = rate_limit.map(|rows_per_second| {
                    started_at + Duration::from_secs_f64(rows as f64 / f64::from(rows_per_second))
                });
            }
            // Only a short page marks the end. A batch can also be short because its rows are
            // large.
            if key_count < page_size {
                return Ok(total_rows);
            }
            match index_pass.take() {
                Some(next) => {
                    pass = next;
                    pass.pager.skip_to(page.end);
                }
                None => pass.cursor = page.end,
            }
        }
    }
}

/// A pass over the table in one sort order.
struct Pass<'c> {
    pager: Pager<'c>,
    /// `None` starts at the first row.
    cursor: Option<Cursor>,
}

/// Returns the pass that reads the first page, and any pass that replaces it afterwards.
///
/// Ignores a key of `emitted` that cannot be located, and removes one that belongs to another index
/// order. Emitting a row twice is better than skipping one.
async fn plan_passes<'c>(
    conn: Conn<'c>,
    entity: &'c AnyEntity,
    emitted: &mut Emitted,
    reports_key: bool,
) -> Result<(Pass<'c>, Option<Pass<'c>>), DbErr> {
    let pager = Pager::new(conn, entity).await?;
    let index_pager = pager.in_index_order().await?;
    let fastest = index_pager.as_ref().unwrap_or(&pager);
    emitted
        .by_index
        .take_if(|(order, _)| order.as_slice() != fastest.order());
    let cursor = match &emitted.by_fields {
        Some(key) => fastest.locate(key).await?,
        None => None,
    };
    let field_pass = Pass { pager, cursor };
    let Some(pager) = index_pager else {
        return Ok((field_pass, None));
    };
    let cursor = match &emitted.by_index {
        Some((_, key)) => pager.locate(key).await?,
        None => None,
    };
    let mut index_pass = Pass { pager, cursor };
    // A run that resumes after a bare key must also advance that key, or repeatedly interrupted
    // runs would never finish.
    if reports_key && (emitted.by_fields.is_none() || emitted.by_index.is_none()) {
        return Ok((field_pass, Some(index_pass)));
    }
    index_pass.pager.skip_to(field_pass.cursor);
    Ok((index_pass, None))
}

async fn read_page(
    spec: &BackfillSpec,
    pager: &Pager<'_>,
    cursor: Option<&Cursor>,
    size: usize,
) -> Result<Page, DbErr> {
    let Some(checkpoint) = &spec.checkpoint else {
        return pager.page(&spec.condition, cursor, size).await;
    };
    let select = pager.select(&spec.condition, cursor, size);
    pager.decode(&checkpoint.read_keys(&select).await?)
}

/// Checks that `conn` is a pool on which the entity can be read and captured, and that the
/// options are valid.
fn check_preconditions(
    conn: Conn<'_>,
    spec: &BackfillSpec,
    memory_budget: usize,
) -> Result<(), DbErr> {
    let (entity, snapshot) = (spec.entity, &spec.snapshot);
    match conn.kind() {
        Kind::Pool(_) => {}
        Kind::Unknown(type_name) => return Err(unknown_connection(type_name).into()),
        Kind::Transaction(_) | Kind::CapturingTransaction(_) => {
            return Err(Error::unsupported(
                format!("a backfill of `{entity}` in a transaction"),
                "it would lock every row until the transaction ends; pass the pool instead, so \
                 that each batch commits separately",
            )
            .into());
        }
    }
    #[cfg(feature = "rbac")]
    conn.check_read_permission(&entity.table_ref)?;
    route::check_capture(conn, entity)?;
    if !entity.is_selected() {
        let reason = "its profile's `ENTITIES` leaves it out; list it there";
        return Err(Error::cannot(format!("backfill `{entity}`"), reason).into());
    }
    if snapshot.skips_history && entity.outbox.table.is_history() && entity.code != Code::Sink {
        let reason = "its only outbox is `hare_history`; remove `without_history()`, or give the \
                      entity another outbox and the `history` option";
        let action = format!("backfill `{entity}` without history");
        return Err(Error::cannot(action, reason).into());
    }
    if let Some(topic) = &snapshot.topic {
        check_key("the topic", topic, true)?;
    }
    if memory_budget == 0 {
        return Err(Error::validation(
            format!("the memory budget of a backfill of `{entity}`"),
            "it is 0; pass at least 1 byte, or `usize::MAX` for no limit",
        )
        .into());
    }
    Ok(())
}

/// Fails if another cluster node may have written during a batch of `rows` rows.
async fn reject_other_nodes(
    conn: Conn<'_>,
    entity: &AnyEntity,
    outbox: &TableNames,
    rows: usize,
) -> Result<(), DbErr> {
    let reason = match has_several_writers(conn, outbox, rows + NODE_SAMPLE_SIZE).await {
        Ok(false) => return Ok(()),
        Ok(true) => {
            "several cluster nodes are writing events, so a snapshot could follow a newer change \
             of its row; send all writes to one node, and resume after a minute"
        }
        Err(error) if is_denied(&error) => {
            "in a cluster it has to rule out other writing nodes; `GRANT SELECT` on the outbox"
        }
        Err(error) => return Err(error),
    };
    Err(Error::cannot(format_args!("backfill `{}`", entity.label), reason).into())
}

/// Sleeps until `deadline`, if there is one, and returns the current time.
async fn wait_for_rate_limit(deadline: Option<Instant>) -> Instant {
    if let Some(deadline) = deadline {
        sleep_until(deadline).await;
    }
    Instant::now()
}

/// Emits an event for the row of each key, and returns the number of emitted rows. `keys` is a part
/// of the page of `page_size` keys that follows `cursor`.
///
/// The keys were read earlier, so a key's row may be missing by now. In that case the page of keys
/// is read again. A missing key that is no longer in the page is skipped, because its row was
/// deleted or no longer matches the filter. A missing key that is still in the page is looked up
/// again, because another session may have deleted and reinserted its row.
///
/// # Errors
/// Fails if a key is still in the page after [`MAX_LOOKUPS`] lookups have not found its row.
async fn emit_batch(
    conn: Conn<'_>,
    spec: &Arc<BackfillSpec>,
    pager: &Pager<'_>,
    cursor: Option<&Cursor>,
    page_size: usize,
    mut keys: Vec<Key>,
) -> Result<usize, DbErr> {
    let mut rows = 0;
    for _ in 0..MAX_LOOKUPS {
        let emitted = emit_snapshots(conn, spec, &keys).await?;
        rows += emitted.rows;
        if emitted.missing.is_empty() {
            return Ok(rows);
        }
        keys = read_page(spec, pager, cursor, page_size).await?.keys;
        keys.retain(|key| emitted.missing.contains(key));
        if keys.is_empty() {
            return Ok(rows);
        }
    }
    Err(Error::cannot(
        format!("backfill `{}`", spec.entity.label),
        "a row was not found by its own primary key; use field types that hold the stored key \
         exactly, and make sure that row security policies allow `SELECT ... FOR UPDATE` on every \
         row",
    )
    .into())
}
