//! The startup check, which users call as [`capture::check`](crate::capture::check()).
//!
//! It verifies that the database has everything that the captured entities and their outboxes need,
//! and only reads. This file has the entry points. The individual checks are in [`entities`],
//! [`outbox`], [`deploys`] and [`settings`]. [`causes`] merges the findings that repeat.

pub(crate) mod catalog;
mod causes;
mod checker;
pub(crate) mod deploys;
mod entities;
mod outbox;
mod report;
mod settings;

use futures_util::FutureExt;
use sea_orm::{ConnectionTrait, DatabaseConnection, DbErr};

use self::checker::Checker;
use self::outbox::required_columns;
pub use self::report::Report;
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::any_outbox::column_names;
use crate::capture::data::table_name::TableName;
use crate::capture::schema::catalog::foreign_keys;
use crate::capture::schema::registry;
use crate::connection::Conn;
use crate::error::Error;
use crate::outbox::OutboxEntity;
use crate::store::Store;
use crate::store::sql::layout::NeededIndex;

/// Checks that the database has everything that the application's captured entities need.
///
/// Call it at startup, after the migrations and after
/// [`outbox::set_wakeup`](crate::outbox::set_wakeup). It checks that:
///
/// - each entity's table and columns exist;
/// - each entity has a field for every column of its table;
/// - events contain no column whose name suggests a secret, such as `password_hash`;
/// - the library's own tables have no captured entity and no capture triggers;
/// - SeaORM can decode each field from the type of its column, except for fields with `select_as`
///   or a custom type (on SQLite, only floats and decimals are checked);
/// - each outbox table exists and has the required columns, defaults, unique keys and indexes;
/// - the types and collations of its columns preserve keys, payloads and times;
/// - `hare_history` meets the same requirements, if an entity uses the `history` option;
/// - each outbox's wakeup works with this database;
/// - each outbox numbers its events in increasing order;
/// - the database is not an untested engine, such as CockroachDB;
/// - entities on Citus tables and TimescaleDB hypertables use the portable strategy;
/// - on Citus, each outbox is on the coordinator and commits in two phases;
/// - row-level security hides none of the library's rows from this role;
/// - the library's tables are not open to a role that an entity's row-level security restricts;
/// - entities of different tables that share an outbox have different names;
/// - on a plain connection, no foreign key cascades from an uncaptured table into a captured one;
/// - no trigger or rule can divert rows from a captured table;
/// - no trigger, rule or `ON CONFLICT REPLACE` constraint changes captured rows;
/// - [capture triggers](crate::capture::triggers) are installed, enabled and current;
/// - no captured view hides a cascade;
/// - no event is undelivered under the former label of a renamed entity;
/// - no stored subscription has a misspelled topic;
/// - `fields(...)` lists no `sensitive` field;
/// - the oldest and newest 1,000 events of each table contain no field that their entity now omits
///   (see [`erase_column`](crate::history::erase_column)).
///
/// Pass the connection that the application writes through, because some findings apply only to a
/// plain SeaORM connection. A cause that affects several entities or columns produces one finding,
/// which lists them all.
///
/// On PostgreSQL, the check reports a problem if an outbox's sequence is cached, descending, or
/// behind the highest value in its table. The message includes the SQL that fixes the sequence.
///
/// The check covers every captured entity that is linked into the program. If some entities are
/// stored in another database, use [`check_only`].
///
/// ```
/// # async fn start(db: sea_orm::DatabaseConnection) -> Result<(), hare_seaorm::Error> {
/// let report = hare_seaorm::capture::check(&db).await?;
/// println!("{report}"); // includes warnings and notes
/// report.into_result()?;
/// # Ok(())
/// # }
/// ```
///
/// # Errors
/// Returns [`Error::Database`] if the database's catalog cannot be read. Findings are not errors:
/// they are returned in the [`Report`].
///
/// # Cancel safety
/// This function is cancel safe, because it only reads.
#[doc(alias = "validate", alias = "preflight", alias = "verify schema")]
pub async fn check<C: ConnectionTrait>(db: &C) -> Result<Report, Error> {
    check_only(db, |_| true).await
}

/// Runs [`check`] on a subset of the captured entities.
///
/// `is_wanted` receives the label of each entity, such as `library.Loan`, and returns `true` to
/// check it.
///
/// # Errors
/// Returns the same errors as [`check`].
///
/// # Cancel safety
/// This function is cancel safe, because it only reads.
pub async fn check_only<C: ConnectionTrait>(
    db: &C,
    is_wanted: impl Fn(&str) -> bool + Send,
) -> Result<Report, Error> {
    let mut entities: Vec<&AnyEntity> = registry::all()
        .chain(registry::on_library_tables())
        .filter(|entity| is_wanted(&entity.label))
        .collect();
    entities.sort_by(|a, b| (&a.label, &a.table).cmp(&(&b.label, &b.table)));
    let mut checker = Checker::new(Conn::new(db));
    for entity in entities.extract_if(.., |entity| entity.is_library_table) {
        checker.warn_of_library_table(entity);
    }
    let is_untested = checker
        .check_engine()
        .boxed()
        .await
        .map_err(catalog_error)?;
    match run_all_checks(&mut checker, &entities).boxed().await {
        // An error would hide the warning that explains it.
        Err(error) if is_untested => checker.report.add_problem(format!(
            "the check could not read the catalogue of this untested database: {error}"
        )),
        result => result.map_err(catalog_error)?,
    }
    Ok(checker.report)
}

/// Checks an outbox table by name, without its entity type. Additional columns in the table are
/// allowed. Also checks the server's `binlog_format`, which relays depend on.
pub(crate) async fn check_outbox(
    db: &DatabaseConnection,
    table: &TableName,
) -> Result<Report, Error> {
    let mut checker = Checker::new(Conn::new(db));
    checker.check_engine().await.map_err(catalog_error)?;
    checker.check_binlog_format().await.map_err(catalog_error)?;
    checker
        .check_outbox_by_name(table)
        .await
        .map_err(catalog_error)?;
    Ok(checker.report)
}

/// Fails unless the table of the outbox `E` exists, has all of the entity's columns and has a
/// format (schema version) that this version of the library supports.
pub(crate) async fn check_format<E: OutboxEntity>(store: &Store) -> Result<(), Error> {
    require_columns(store, TableName::of::<E>(), column_names::<E>()).await
}

/// Like [`check_format`], but for an outbox table whose entity is not known. Only the library's
/// columns are required.
pub(crate) async fn require_outbox(store: &Store, table: &TableName) -> Result<(), Error> {
    require_columns(store, table.clone(), required_columns(table)).await
}

/// Fails with [`Error::Config`] unless the outbox `table` exists, has `columns` and has a supported
/// format.
async fn require_columns(
    store: &Store,
    table: TableName,
    columns: Vec<&'static str>,
) -> Result<(), Error> {
    let db = store.db().clone();
    let report = store.run("reading the outbox table's columns", async move {
        let mut checker = Checker::new(Conn::new(&db));
        checker.check_outbox_columns(&table, &columns, None).await?;
        Ok(checker.report)
    });
    report.await?.into_result()
}

/// Returns true if `table` has no full index that starts with `columns`. Returns false if it has no
/// indexes at all, because it is then missing or a view.
pub(crate) async fn lacks_index(
    store: &Store,
    table: TableName,
    columns: Vec<&'static str>,
) -> Result<bool, Error> {
    let db = store.db().clone();
    let indexes = store.run("reading a table's indexes", async move {
        catalog::indexes(Conn::new(&db), &table).await
    });
    let indexes = indexes.await?;
    let needed = NeededIndex {
        columns,
        is_unique: false,
        is_partial: false,
    };
    let backend = store.conn().backend();
    Ok(!indexes.is_empty()
        && !indexes
            .iter()
            .any(|index| index.satisfies(&needed, backend)))
}

/// Runs every check for `entities` and their outboxes. The order of the calls determines the order
/// of the findings in the report.
async fn run_all_checks(
    checker: &mut Checker<'_>,
    entities: &[&'static AnyEntity],
) -> Result<(), DbErr> {
    checker.check_driver();
    checker.check_labels(entities);
    for owner in registry::all() {
        checker.check_profile_lists(owner, entities);
    }
    checker.check_outboxes(entities).await?;
    for entity in entities {
        checker.check_entity(entity, entities).await?;
    }
    let keys = foreign_keys(checker.conn).await?;
    let (covered, uncovered) = checker.check_triggers(entities).await?;
    checker.note_plain_connection(&uncovered, &keys);
    checker.note_unfinished_writes(&covered);
    checker.check_deferred_transactions();
    checker.check_cascades(&uncovered, &keys);
    checker.check_managed_tables(entities).await?;
    checker.check_citus_cascades(&keys).await?;
    checker.check_mysql_keys(entities, &keys).await?;
    let definitions = checker.definitions(entities).await?;
    checker
        .check_definitions(&definitions, &uncovered, &keys, !covered.is_empty())
        .await?;
    checker
        .check_nested_writes(&covered, &definitions, &keys)
        .await?;
    for entity in entities {
        checker.check_view(entity, &keys).await?;
        checker.note_row_security(entity, &keys).await?;
    }
    checker.check_exposure(entities).await?;
    checker.note_catalog_snapshot().await?;
    checker.check_rollback_on_timeout().await?;
    checker.check_binlog_format().await?;
    checker.check_foreign_key_enforcement().await?;
    checker.check_stored_values(entities).boxed().await
}

fn catalog_error(source: DbErr) -> Error {
    Error::database("reading the database's catalogue", source)
}
