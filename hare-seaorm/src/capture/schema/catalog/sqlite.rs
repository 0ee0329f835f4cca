//! Caches SQLite's foreign keys and triggers, and validates them in constant time.
//!
//! The keys of a database are cached under the text of its `CREATE` statements. Reading that text
//! is linear in the size of the schema, so the main database has a shortcut. Its [`schema_version`]
//! is not enough for that: other databases have the same version, and a rollback makes a version
//! available for another schema. A connection that has read the text therefore stores a *stamp*,
//! which names the cache entry, as the [`application_id`] of its `temp` database. The stamp is
//! private to the connection, and is rolled back together with the DDL that preceded it.
//!
//! An attached database has no shortcut, because `DETACH` and `ATTACH` leave no trace.
//!
//! Invariant: the result describes the schema that the connection sees now. Tested in
//! `tests/adoption/sqlite_schema.rs`.
//!
//! [`schema_version`]: https://www.sqlite.org/pragma.html#pragma_schema_version
//! [`application_id`]: https://www.sqlite.org/pragma.html#pragma_application_id

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;

use futures_util::FutureExt;
use parking_lot::Mutex;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement, TransactionTrait, TryGetableMany};

use super::read::read_sqlite;
use crate::capture::data::TableName;
use crate::capture::schema::foreign_keys::{ForeignKey, ForeignKeys};
use crate::capture::sql::quoted;
use crate::connection::{Conn, Kind, attribution, run_to_completion};
use crate::error::is_sqlite_read_only;
use crate::logs::Chain;

const SQLITE: DbBackend = DbBackend::Sqlite;

const MAX_ENTRIES: usize = 64;

/// The cached schemas, newest first.
static CACHE: Mutex<VecDeque<Entry>> = Mutex::new(VecDeque::new());

#[derive(Clone)]
struct Entry {
    /// A random positive number. A connection without a stamp has 0.
    stamp: i32,
    version: i32,
    schema: Arc<Schema>,
}

/// The tables and foreign keys of one database. A key cannot reference another database.
struct Schema {
    /// The `CREATE` statements.
    text: String,
    /// The names of the tables and views, in ASCII lower case.
    tables: HashSet<String>,
    /// Those of them that have triggers.
    triggered: HashSet<String>,
    keys: Vec<ForeignKey>,
    cascading_keys: Arc<ForeignKeys>,
}

impl Schema {
    fn has_table(&self, name: &TableName) -> bool {
        self.tables.contains(&name.table.to_ascii_lowercase())
    }
}

/// Returns the enforced foreign keys that can delete or update referencing rows. If `table` is
/// given, the result may omit the keys of the databases that do not contain it.
///
/// `lock` is a statement to run first, in the same round trip.
pub(crate) async fn cascading_keys(
    conn: Conn<'_>,
    table: Option<&TableName>,
    lock: Option<String>,
) -> Result<Arc<ForeignKeys>, DbErr> {
    Ok(match look_up(conn, table, lock).boxed().await? {
        Keys::OfMain(main) => Arc::clone(&main.cascading_keys),
        Keys::Listed(keys) => Arc::new(ForeignKeys::cascading(keys, SQLITE)),
    })
}

/// Returns the enforced foreign keys of all databases.
pub(super) async fn all_keys(conn: Conn<'_>) -> Result<Vec<ForeignKey>, DbErr> {
    Ok(match look_up(conn, None, None).await? {
        Keys::OfMain(main) => main.keys.clone(),
        Keys::Listed(keys) => keys,
    })
}

/// Returns true on SQLite if a trigger may change rows of `table` after `RETURNING` has
/// [reported](https://www.sqlite.org/lang_returning.html#limitations_and_caveats) them.
pub(crate) async fn may_have_sqlite_triggers(
    conn: Conn<'_>,
    table: &TableName,
) -> Result<bool, DbErr> {
    if conn.backend() != SQLITE {
        return Ok(false);
    }
    let mut state = ConnectionState::read(conn, Some(table), None).await?;
    let main = attribution::keeping_facts(state.take_main(conn)).await?;
    Ok(state.is_temp_table
        || !state.is_in_main(&main, Some(table))
        || main.triggered.contains(&table.table.to_ascii_lowercase()))
}

/// The result of a lookup.
enum Keys {
    OfMain(Arc<Schema>),
    Listed(Vec<ForeignKey>),
}

async fn look_up(
    conn: Conn<'_>,
    table: Option<&TableName>,
    lock: Option<String>,
) -> Result<Keys, DbErr> {
    let Kind::Pool(pool) = conn.kind() else {
        return look_up_on_connection(conn, table, lock).await;
    };
    if table.is_some() {
        let state = ConnectionState::read(conn, table, None).await?;
        if let Some(main) = &state.stamped
            && state.enforces_keys
            && state.is_in_main(main, table)
        {
            return Ok(Keys::OfMain(Arc::clone(main)));
        }
    }
    // Stamps, attached databases and temporary tables belong to one connection.
    let (pool, table) = (pool.clone(), table.cloned());
    run_to_completion(async move {
        let transaction = pool.begin().await?;
        let keys = look_up_on_connection(Conn::new(&transaction), table.as_ref(), None).await?;
        transaction.commit().await.map(|()| keys)
    })
    .await
}

async fn look_up_on_connection(
    conn: Conn<'_>,
    table: Option<&TableName>,
    lock: Option<String>,
) -> Result<Keys, DbErr> {
    let mut state = ConnectionState::read(conn, table, lock).await?;
    if !state.enforces_keys {
        return Ok(Keys::Listed(Vec::new()));
    }
    let main = state.take_main(conn).await?;
    if state.is_in_main(&main, table) {
        return Ok(Keys::OfMain(main));
    }
    with_other_databases(conn, main).await
}

/// The facts that every lookup reads from its connection.
struct ConnectionState {
    enforces_keys: bool,
    /// Whether the written table has a temporary namesake or a temporary trigger.
    is_temp_table: bool,
    /// The schema of the main database, if the connection's stamp is current.
    stamped: Option<Arc<Schema>>,
}

impl ConnectionState {
    async fn read(
        conn: Conn<'_>,
        table: Option<&TableName>,
        lock: Option<String>,
    ) -> Result<Self, DbErr> {
        let sql = "SELECT foreign_keys, schema_version, \
                EXISTS (SELECT 1 FROM temp.sqlite_schema WHERE tbl_name = ? COLLATE NOCASE) \
            FROM pragma_foreign_keys, pragma_schema_version; PRAGMA temp.application_id";
        let sql = lock.map_or_else(|| sql.to_owned(), |lock| format!("{lock}; {sql}"));
        let name = table.map(|table| table.table.clone());
        let query = Statement::from_sql_and_values(SQLITE, sql, [name.into()]);
        let [state, stamp] = &attribution::keeping_facts(conn.query_all_raw(query)).await?[..]
        else {
            return Err(missing_row());
        };
        let wanted = (stamp.try_get_by_index(0)?, state.try_get_by_index(1)?);
        let entry = find(|entry| (entry.stamp, entry.version) == wanted);
        Ok(Self {
            enforces_keys: state.try_get_by_index(0)?,
            is_temp_table: state.try_get_by_index(2)?,
            stamped: entry.map(|entry| entry.schema),
        })
    }

    async fn take_main(&mut self, conn: Conn<'_>) -> Result<Arc<Schema>, DbErr> {
        match self.stamped.take() {
            Some(main) => Ok(main),
            None if may_be_pool(conn) => Ok(load(conn, "main").await?.schema),
            None => load_and_stamp(conn).await,
        }
    }

    /// Returns true if `table` is given, and resolves to a table of `main`.
    fn is_in_main(&self, main: &Schema, table: Option<&TableName>) -> bool {
        table.is_some_and(|table| match &table.schema {
            Some(schema) => schema.eq_ignore_ascii_case("main"),
            None => !self.is_temp_table && main.has_table(table),
        })
    }
}

/// Returns true if the statements on `conn` may run in different sessions.
fn may_be_pool(conn: Conn<'_>) -> bool {
    matches!(conn.kind(), Kind::Unknown(_) | Kind::Pool(_))
}

fn find(is_wanted: impl Fn(&&Entry) -> bool) -> Option<Entry> {
    CACHE.lock().iter().find(is_wanted).cloned()
}

async fn load_and_stamp(conn: Conn<'_>) -> Result<Arc<Schema>, DbErr> {
    let Entry { stamp, schema, .. } = load(conn, "main").await?;
    let sql = format!("PRAGMA temp.application_id = {stamp}");
    match attribution::keeping_facts(conn.execute_unprepared(&sql)).await {
        Err(error) if is_sqlite_read_only(&error) => tracing::debug!(
            name: "hare.foreign_key_cache_disabled",
            error = %Chain(&error),
            "the SQLite connection is read-only, so each foreign key lookup reads the schema"
        ),
        Err(error) => return Err(error),
        Ok(_) => {}
    }
    Ok(schema)
}

/// Returns the cache entry for the current schema of `database`, and adds it if it is missing.
async fn load(conn: Conn<'_>, database: &str) -> Result<Entry, DbErr> {
    let (version, text) = read_text(conn, database).await?;
    if let Some(entry) = find(|entry| entry.version == version && entry.schema.text == text) {
        return Ok(entry);
    }
    let keys = read_sqlite(conn, database).await?;
    let names = |types| {
        let schema = quoted(database);
        let sql =
            format!("SELECT lower(tbl_name) FROM {schema}.sqlite_schema WHERE type IN ({types})");
        read_rows::<String>(conn, sql)
    };
    let (tables, triggered) = (names("'table', 'view'").await?, names("'trigger'").await?);
    let entry = Entry {
        stamp: rand::random_range(1..i32::MAX),
        version,
        schema: Arc::new(Schema {
            text,
            tables: tables.into_iter().collect(),
            triggered: triggered.into_iter().collect(),
            cascading_keys: Arc::new(ForeignKeys::cascading(keys.clone(), SQLITE)),
            keys,
        }),
    };
    // Outside a transaction, the schema can change between these queries. The connections of a pool
    // share only the main database.
    if (database == "main" || !may_be_pool(conn))
        && read_text(conn, database).await?.1 == entry.schema.text
    {
        let mut cache = CACHE.lock();
        cache.push_front(entry.clone());
        cache.truncate(MAX_ENTRIES);
    }
    Ok(entry)
}

/// Returns the schema version of the main database, and the `CREATE` statements of `database`.
async fn read_text(conn: Conn<'_>, database: &str) -> Result<(i32, String), DbErr> {
    let sql = format!(
        "SELECT schema_version, (SELECT coalesce(group_concat(sql, ';'), '') \
            FROM {}.sqlite_schema) FROM pragma_schema_version",
        quoted(database)
    );
    let first = read_rows(conn, sql).await?.into_iter().next();
    first.ok_or_else(missing_row)
}

async fn read_rows<T: TryGetableMany>(conn: Conn<'_>, sql: String) -> Result<Vec<T>, DbErr> {
    let query = Statement::from_string(SQLITE, sql);
    let rows = conn.query_all_raw(query).await?;
    rows.iter().map(|row| row.try_get_many_by_index()).collect()
}

/// Returns the foreign keys of all databases.
async fn with_other_databases(conn: Conn<'_>, main: Arc<Schema>) -> Result<Keys, DbErr> {
    // SQLite searches for a table in this order: <https://www.sqlite.org/lang_naming.html>.
    let sql = "SELECT name FROM pragma_database_list \
        WHERE name <> 'temp' OR EXISTS (SELECT 1 FROM temp.sqlite_schema) \
        ORDER BY name <> 'temp', seq";
    let databases: Vec<String> = read_rows(conn, sql.to_owned()).await?;
    if databases.len() == 1 {
        return Ok(Keys::OfMain(main));
    }
    let mut keys = Vec::new();
    let mut searched: Vec<Arc<Schema>> = Vec::new();
    for database in databases {
        let schema = match &*database {
            "main" => Arc::clone(&main),
            other => load(conn, other).await?.schema,
        };
        for mut key in schema.keys.iter().cloned() {
            for table in [&mut key.child, &mut key.parent] {
                table.is_visible = !searched.iter().any(|first| first.has_table(&table.name));
                if database != "main" || !table.is_visible {
                    table.name.schema = Some(database.clone());
                }
            }
            keys.push(key);
        }
        searched.push(schema);
    }
    Ok(Keys::Listed(keys))
}

fn missing_row() -> DbErr {
    DbErr::RecordNotFound("SQLite's schema version".to_owned())
}
