//! Detects bypasses: statements that write to a captured table without emitting an event.
//!
//! Invariant: a statement that belongs to a captured write or runs inside `without_capture` is
//! never reported. Every other statement that writes to a captured table is reported, provided that
//! SeaORM passes it to the metric callback. Tested in `tests/capture/bypass.rs`.
//!
//! A statement belongs to a captured write in two cases:
//!
//! - The library runs the statement (see [`attribution`]).
//! - Code that is generic over `ActiveModelTrait` writes a captured model. SeaORM then runs the
//!   statement, and the entity's `ActiveModelBehavior` hooks emit the event.

mod report;

use std::fmt;
use std::sync::Arc;

use itertools::Itertools;
use parking_lot::Mutex;
use sea_orm::DatabaseConnection;
use sea_orm::metric::Info;

pub use self::report::Bypass;
use self::report::report;
use crate::capture::entry::expected::{self, DetectorGuard};
use crate::capture::schema::registry;
use crate::capture::sql::{redact_literals, written_tables};
use crate::connection::attribution;
use crate::context::is_capture_off;

/// The maximum number of distinct statements that a detector records.
const MAX_RECORDED_BYPASSES: usize = 1_000;

/// Detects statements that change a captured table without producing an event.
///
/// Examples are raw SQL, `Insert::one` and `Update::many` on a plain SeaORM connection. Use the
/// detector in tests or to inspect a running service. It does not block any statement. It records
/// each distinct statement for [`found`](Self::found), and logs its first run as
/// `hare.bypass_found`. It ignores statements inside [`without_capture`](crate::without_capture).
///
/// ```
/// # use hare_seaorm::ChangeCapture;
/// # use hare_seaorm_migration::recommended_migrations;
/// # use sea_orm_migration::prelude::{MigrationTrait, MigratorTrait};
/// # mod loan {
/// #     use hare_seaorm::ChangeCapture;
/// #     use sea_orm::entity::prelude::*;
/// #     #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
/// #     #[sea_orm(table_name = "loan")]
/// #     #[hare(capture(app = "library"))]
/// #     pub struct Model {
/// #         #[sea_orm(primary_key)]
/// #         pub id: i32,
/// #         pub status: String,
/// #     }
/// #     #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
/// #     pub enum Relation {}
/// # }
/// # struct Migrator;
/// # impl MigratorTrait for Migrator {
/// #     fn migrations() -> Vec<Box<dyn MigrationTrait>> { recommended_migrations() }
/// # }
/// use hare_seaorm::capture::BypassDetector;
/// use sea_orm::{ConnectionTrait, Database, Schema, Set, Statement};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let options = sea_orm::ConnectOptions::new("sqlite::memory:").max_connections(1).to_owned();
/// let mut db = Database::connect(options).await?;
/// # Migrator::up(&db, None).await?;
/// # db.execute(&Schema::new(db.get_database_backend()).create_table_from_entity(loan::Entity)).await?;
/// let detector = BypassDetector::new();
/// detector.install(&mut db); // before the connection is cloned
///
/// loan::ActiveModel { status: Set("open".to_owned()), ..Default::default() }.insert(&db).await?;
/// detector.assert_none();
///
/// let sql = "UPDATE loan SET status = 'lost'";
/// db.execute_raw(Statement::from_string(db.get_database_backend(), sql)).await?;
/// assert_eq!(detector.found()[0].sql, "UPDATE loan SET status = ?");
/// # Ok(())
/// # }
/// ```
///
/// # Limitations
/// The detector uses SeaORM's metric callback, so it does not see:
///
/// - statements run with `execute_unprepared`;
/// - writes by other processes;
/// - writes by triggers, stored procedures or foreign key cascades;
/// - statements on a connection that was cloned before the detector was installed;
/// - statements on a mock connection.
///
/// The detector reads the table name from the SQL text, so it does not attribute a write to a view
/// to the underlying table. If the entity or the statement names no schema, a table with the same
/// name in another schema is treated as the captured table. If it does not understand a write, it
/// reports an `UPDATE` of each captured table that the statement names.
///
/// An operation that the entity's `operations(...)` leaves out is not reported, unless another
/// entity on the same table captures it. A statement is reported even if it fails.
///
/// On PostgreSQL, the detector ignores entities that set `triggers`. Use
/// [`check`](crate::capture::check()) to verify that their triggers are installed.
///
/// In code that is generic over `ActiveModelTrait`, SeaORM runs the statement and the entity's
/// hooks emit its event. The hook that runs before the write tells the detector not to report that
/// statement. If the write is cancelled before the statement runs, the exemption remains. The same
/// task can then run the statement once, with the same values, without being reported.
#[doc(alias = "uncaptured writes", alias = "raw SQL")]
#[derive(Clone, Default)]
pub struct BypassDetector {
    found: Arc<Mutex<Vec<Bypass>>>,
    /// The callbacks added with [`and_then`](Self::and_then), combined into one.
    user_callback: Option<MetricCallback>,
    panics: bool,
}

type MetricCallback = Arc<dyn Fn(&Info<'_>) + Send + Sync>;

impl fmt::Debug for BypassDetector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BypassDetector")
            .field("found", &*self.found.lock())
            .finish_non_exhaustive()
    }
}

impl BypassDetector {
    /// Creates a detector. Call [`install`](Self::install) to attach it to a connection.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Makes each uncaptured write panic, so that the test that runs it fails. Call this method
    /// before [`install`](Self::install), and only in tests.
    ///
    /// The message is the statement's [report](Self::report), and `RUST_BACKTRACE=1` normally shows
    /// its call site. The statement may already have taken effect. If the application catches the
    /// panic, [`assert_none`](Self::assert_none) still reports the statement.
    #[must_use]
    #[doc(alias = "strict", alias = "deny", alias = "fail")]
    pub fn panic_on_bypass(mut self) -> Self {
        self.panics = true;
        self
    }

    /// Adds a custom metric callback, which is called after each statement.
    ///
    /// A connection has only one metric callback, so use this method to keep yours when you install
    /// the detector.
    ///
    /// ```
    /// # fn measure(_elapsed: std::time::Duration) {}
    /// # fn set_up(db: &mut sea_orm::DatabaseConnection) {
    /// let detector = hare_seaorm::capture::BypassDetector::new()
    ///     .and_then(|info| measure(info.elapsed));
    /// detector.install(db);
    /// # }
    /// ```
    #[must_use]
    pub fn and_then(mut self, callback: impl Fn(&Info<'_>) + Send + Sync + 'static) -> Self {
        self.user_callback = Some(match self.user_callback.take() {
            None => Arc::new(callback),
            Some(first) => Arc::new(move |info| {
                first(info);
                callback(info);
            }),
        });
        self
    }

    /// Installs the detector on a pool, replacing the pool's metric callback.
    ///
    /// Call this method before you clone the pool. Each clone has its own copy of the callback, so
    /// existing clones do not get the detector.
    pub fn install(&self, db: &mut DatabaseConnection) {
        db.set_metric_callback(self.callback());
    }

    /// Returns the detector as a callback for [`DatabaseConnection::set_metric_callback`].
    pub fn callback(&self) -> impl Fn(&Info<'_>) + Send + Sync + 'static {
        let detector = self.clone();
        // In generic code, SeaORM runs a captured write's statement and the entity's hooks emit the
        // event. This guard makes the hooks register each such statement as expected, so that
        // `inspect` does not report it.
        let guard = DetectorGuard::register();
        move |info| {
            // Moves the guard into the closure, so that it lives as long as the callback.
            let _ = &guard;
            detector.inspect(info);
            if let Some(user_callback) = &detector.user_callback {
                user_callback(info);
            }
        }
    }

    /// Returns the statements detected so far, in the order in which they first ran.
    ///
    /// Each distinct statement appears once. The detector keeps at most 1,000 of them.
    pub fn found(&self) -> Vec<Bypass> {
        self.found.lock().clone()
    }

    /// Returns the statements detected so far and clears the list.
    pub fn take(&self) -> Vec<Bypass> {
        std::mem::take(&mut *self.found.lock())
    }

    /// Returns the statements detected so far as text, grouped by table and kind, with the fix for
    /// each group.
    pub fn report(&self) -> String {
        report(&self.found.lock())
    }

    /// Asserts that no uncaptured write was detected. Call it at the end of a test.
    ///
    /// # Panics
    /// Panics if any statement was detected. The message is the [report](Self::report).
    #[track_caller]
    pub fn assert_none(&self) {
        let found = self.found();
        assert!(found.is_empty(), "{}", report(&found));
    }

    /// Records a bypass for each captured table that the finished statement writes, unless the
    /// statement belongs to a captured write.
    fn inspect(&self, info: &Info<'_>) {
        if attribution::is_library() || is_capture_off() {
            return;
        }
        let statement = info.statement;
        let (sql, backend) = (&statement.sql, statement.db_backend);
        let mut bypasses = Vec::new();
        for written in written_tables(sql, backend) {
            // Accept an inexact match, such as `loan` in the statement and `public.loan` in the
            // entity. Confirming it would take a query, and a metric callback is synchronous.
            let Some(table) = registry::find_table(&written.name, backend) else {
                continue;
            };
            let mut entities = table.entities.clone();
            entities.retain(|it| written.is_captured_by(it) && !it.uses_triggers(backend));
            if entities.is_empty() {
                continue;
            }
            let labels = entities.iter().map(|entity| entity.label.clone());
            // Ignore a statement that an entity's hook has registered as expected. It comes from
            // code that is generic over `ActiveModelTrait`, and the hooks emit its event, so it is
            // not a bypass.
            if expected::mark_as_run(statement, info.failed) {
                return;
            }
            bypasses.push(Bypass {
                table: table.name.to_string(),
                entities: labels.sorted().dedup().collect(),
                kind: written.kind,
                sql: redact_literals(sql, backend),
                times: 1,
            });
        }
        bypasses.iter().for_each(|bypass| self.record(bypass));
        // SeaORM reports a stream when it is dropped. A second panic there would abort the process.
        if self.panics && !std::thread::panicking() {
            assert!(bypasses.is_empty(), "{}", report(&bypasses));
        }
    }

    /// Counts another run of a known bypass, or logs and stores a new one. A new bypass is neither
    /// logged nor stored once the detector holds [`MAX_RECORDED_BYPASSES`].
    fn record(&self, bypass: &Bypass) {
        let (table, entities, kind, sql) =
            (&bypass.table, &bypass.entities, &bypass.kind, &bypass.sql);
        let mut found = self.found.lock();
        let is_same =
            |known: &&mut Bypass| known.table == *table && known.kind == *kind && known.sql == *sql;
        if let Some(known) = found.iter_mut().find(is_same) {
            known.times += 1;
        } else if found.len() < MAX_RECORDED_BYPASSES {
            tracing::warn!(name: "hare.bypass_found", %table, ?entities, %kind, %sql, "a captured table was changed without an event");
            found.push(bypass.clone());
        }
    }
}
