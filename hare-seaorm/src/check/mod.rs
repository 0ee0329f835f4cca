//! The startup check, which a starting relay runs, and users can call as
//! [`capture::check`](crate::capture::check()).
//!
//! It verifies that the database has everything that the captured entities and their outboxes need,
//! and only reads. This file has the entry points. The individual checks are in [`entities`],
//! [`outbox`], [`deploys`], [`public_roles`] and [`settings`]. [`causes`] merges the findings that
//! repeat.

mod catalog;
mod causes;
mod checker;
pub(crate) mod deploys;
mod entities;
mod finding;
pub(crate) mod missed_topics;
mod outbox;
mod public_roles;
mod report;
mod settings;
mod tables;

use futures_util::FutureExt;
use sea_orm::{ConnectionTrait, DatabaseConnection, DbErr};

use self::checker::Checker;
pub use self::finding::Finding;
use self::outbox::{distinct_outboxes, required_columns};
use self::report::Level;
pub use self::report::Report;
use self::tables::Tables;
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::any_outbox::AnyOutbox;
use crate::capture::data::table_name::TableName;
use crate::capture::schema::catalog::own_foreign_keys;
use crate::capture::schema::registry;
use crate::connection::{AnyPool, Conn};
use crate::error::Error;
use crate::store::Store;
use crate::store::sql::layout::NeededIndex;

/// Checks that the database has everything that the application's captured entities need.
///
/// [`OutboxRelay::start`](crate::OutboxRelay::start) runs this check, so call it only in a process
/// that writes without running a relay. Call it after the migrations and after
/// [`outbox::set_wakeup`](crate::outbox::set_wakeup). Pass the connection that the application
/// writes through, because some findings apply only to a plain SeaORM connection.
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
/// # Findings
/// A cause that affects several entities or columns produces one finding, which lists them all.
/// Most findings include their fix.
///
/// ## Problems
/// - Each [`Finding`]: a setup that loses, duplicates, reorders or exposes events without an error.
/// - An entity's table or one of its columns is missing, or its options are invalid.
/// - A profile's `Except` or `SENSITIVE` lists an entity that does not use the profile.
/// - A profile's `TENANT` names a field that none of its entities has.
/// - Entities of different tables write to one outbox under the same label.
/// - An outbox table is missing, lacks a column or a default, or is more than one format ahead of
///   this version of the library. `hare_history` counts as an outbox if an entity uses it.
/// - An outbox's wakeup does not work with this database.
/// - This crate's Cargo feature for the database is disabled.
/// - `binlog_format` is `STATEMENT`.
///
/// ## Warnings
/// These are normal during a deploy or a failover, or can only be cleared by a running relay:
///
/// - An entity has no field for a column of its table.
/// - Capture triggers are not installed, are stale or are no longer wanted, write no transaction
///   ids, do not notify this process's wakeup, or miss the `TRUNCATE` of a new partition.
/// - On a plain connection, an uncaptured table cascades to an entity that awaits its triggers. For
///   a relay, so does one whose foreign key the entity has no field for.
/// - Events are undelivered under an entity's former label.
/// - PostgreSQL's `search_path` hides an outbox or `hare_delivery` that has due events, and from
///   which no relay has delivered in the last minute.
/// - A replica answers reads, for example behind a proxy that splits reads from writes.
///
/// These can be intended, or are inferred from names and samples:
///
/// - The oldest or newest 1,000 events of a table contain a field that their entity now omits (see
///   [`erase_column`](crate::history::erase_column)). The check loads at most 4 MiB of payloads
///   from each end, and cannot detect values from before a `json_with` mask.
/// - A stored subscription's topic, or an entity's ordering key, looks misspelled.
/// - Several entities capture one table, or recent events look like duplicates from a trigger.
/// - A trigger or rule can skip a captured row, or MariaDB hides the actions of a foreign key.
/// - Row-level security hides the library's rows from this role, or the library's tables are open
///   to a custom role that an entity's row-level security restricts.
/// - An outbox lacks an index, or `auto_increment_increment` suggests several writing nodes.
///
/// ## Notes
/// - On a plain connection, some kinds of write are uncaptured or not atomic.
/// - A cascade can lack events because of raw SQL, row-level security, or a foreign key that is
///   added while the application writes.
/// - A function writes a table that has capture triggers.
/// - On Citus, a sink's write may need a two-phase commit.
/// - A check was skipped, for example because the role lacks privileges.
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
    let entities = sorted_entities(|entity| is_wanted(&entity.label));
    let checker = Checker::new(Conn::new(db));
    let report = run(checker, &entities, None).boxed().await;
    report.map_err(catalog_error)
}

/// Runs the check for a starting relay of `outbox`.
///
/// It covers the entities of that outbox, and those of `hare_history`, which has no relay. It skips
/// an entity whose table is not in this database. If the role cannot insert into any entity's
/// table, the application writes through another connection.
pub(crate) async fn check_for_relay(db: AnyPool, outbox: AnyOutbox) -> Result<Report, DbErr> {
    let entities = sorted_entities(|entity| {
        entity.outbox.table == outbox.table || entity.outbox.table.is_history()
    });
    let mut checker = Checker::new(db.conn());
    checker.is_relay = true;
    run(checker, &entities, Some(&outbox)).boxed().await
}

fn sorted_entities(is_wanted: impl Fn(&AnyEntity) -> bool) -> Vec<&'static AnyEntity> {
    let mut entities = Vec::from_iter(registry::all().filter(|entity| is_wanted(entity)));
    entities.sort_by(|a, b| (&a.label, &a.table).cmp(&(&b.label, &b.table)));
    entities
}

/// Checks an outbox table by name, without its entity type. Additional columns in the table are
/// allowed. Also checks the server's settings that relays depend on.
pub(crate) async fn check_outbox(
    db: &DatabaseConnection,
    table: &TableName,
) -> Result<Report, Error> {
    let mut checker = Checker::new(Conn::new(db));
    let checks = async {
        checker.check_engine().await?;
        checker.check_read_routing().await?;
        checker.check_binlog_format().await?;
        checker.check_outbox_by_name(table).await?;
        checker.check_public_roles(&[table]).await
    };
    checks.await.map_err(catalog_error)?;
    Ok(checker.finish())
}

/// Fails with [`Error::Config`] unless the outbox `table` exists, has the library's columns and has
/// a supported format.
pub(crate) async fn require_outbox(store: &Store, table: &TableName) -> Result<(), Error> {
    let (db, table) = (store.db().clone(), table.clone());
    let report = store.run("reading the outbox table's columns", async move {
        let mut checker = Checker::new(Conn::new(&db));
        checker
            .check_outbox_columns(&table, &required_columns(), None)
            .await?;
        Ok(checker.finish())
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
        let mut tables = Tables::default();
        tables.read(Conn::new(&db), vec![&table]).await?;
        Ok(tables.get(&table).indexes)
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

/// Runs every check for `entities`, and for the outbox that is `relayed`.
async fn run(
    mut checker: Checker<'_>,
    entities: &[&'static AnyEntity],
    relayed: Option<&AnyOutbox>,
) -> Result<Report, DbErr> {
    let is_untested = checker.check_engine().await?;
    match run_checks(&mut checker, entities, relayed).await {
        // An error would hide the finding that explains it.
        Err(error) if is_untested => checker.add(
            Level::Silent(Finding::UntestedEngine),
            format!("the check could not read the catalogue of this untested database: {error}"),
        ),
        result => result?,
    }
    Ok(checker.finish())
}

async fn run_checks(
    checker: &mut Checker<'_>,
    declared: &[&'static AnyEntity],
    relayed: Option<&AnyOutbox>,
) -> Result<(), DbErr> {
    checker.check_driver();
    checker.check_binlog_format().await?;
    let entities = checker.in_this_database(declared).await?;
    if let Some(relayed) = relayed {
        checker.is_writer = checker.may_write_any(&entities).await?;
        checker.check_declared_outbox(relayed, &entities).await?;
        // The role of a relay needs no privilege on `hare_history`, which may then be invisible.
        let is_writer = checker.is_writer;
        for outbox in distinct_outboxes(&entities) {
            if is_writer && outbox.id != relayed.id {
                checker.check_declared_outbox(outbox, &entities).await?;
            }
        }
    } else {
        checker.check_read_routing().await?;
        checker.check_labels(declared);
        for outbox in distinct_outboxes(declared) {
            checker.check_declared_outbox(outbox, declared).await?;
        }
    }
    let outboxes = distinct_outboxes(declared).into_iter().chain(relayed);
    let tables = Vec::from_iter(outboxes.map(|outbox| &outbox.table));
    checker.check_public_roles(&tables).await?;
    checker.check_rollback_on_timeout().await?;
    if entities.is_empty() {
        // The library's own tables may still have triggers.
        return checker.check_triggers(&[]).await.map(drop);
    }
    check_entities(checker, &entities).boxed().await
}

/// Checks `entities`, whose tables exist.
async fn check_entities(
    checker: &mut Checker<'_>,
    entities: &[&'static AnyEntity],
) -> Result<(), DbErr> {
    for owner in registry::all() {
        checker.check_profile_lists(owner, entities);
    }
    for entity in entities {
        checker.check_entity(entity, entities).await?;
    }
    let keys = own_foreign_keys(checker.conn).await?;
    let (covered, mut uncovered) = checker.check_triggers(entities).await?;
    checker.note_plain_connection(&uncovered, &keys);
    checker.note_unfinished_writes(&covered);
    checker.check_cascades(&uncovered, &keys);
    // Until triggers are installed or refreshed, their own finding stands for what they will cover.
    let backend = checker.conn.backend();
    uncovered.retain(|entity| !entity.uses_triggers(backend));
    checker.check_citus_tables(entities).await?;
    checker.check_mysql_keys(entities, &keys).await?;
    let definitions = checker.definitions(entities).await?;
    let uses_triggers = uncovered.len() < entities.len();
    checker
        .check_definitions(&definitions, &uncovered, &keys, uses_triggers)
        .await?;
    checker
        .check_nested_writes(&covered, &definitions, &keys)
        .await?;
    for entity in entities {
        checker.check_key_spelling(entity);
        checker.check_tenant_spelling(entity);
        checker.check_tenant_column(entity, &keys).await?;
        checker.check_key_is_stable(entity, &definitions).await?;
        checker.check_view(entity, &keys).await?;
        checker.note_row_security(entity, &keys).await?;
    }
    checker.check_exposure(entities).await?;
    checker.note_catalog_snapshot().await?;
    checker.check_stored_values(entities).boxed().await
}

fn catalog_error(source: DbErr) -> Error {
    Error::database("reading the database's catalogue", source)
}
