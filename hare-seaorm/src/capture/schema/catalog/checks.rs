//! Cheap checks that rule out a cascade from one table, without reading all foreign keys.
//!
//! In each check, `cause` is the delete or update that is about to run on the table.

use itertools::Itertools;
use sea_orm::sea_query::{Expr, Query};
use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement, Value};

use super::cache::is_mysql_version_refused;
use crate::capture::data::{AnyEntity, Column, TableName};
use crate::capture::schema::foreign_keys::ParentChange;
use crate::capture::sql::{literal, numbered_statement, regclass};
use crate::connection::{Conn, MysqlIndex};

/// The fixed OID of `pg_class`:
/// <https://github.com/postgres/postgres/blob/master/src/include/catalog/pg_class.h>.
const PG_CLASS_OID: u32 = 1259;

/// The fixed OIDs of the trigger functions for `ON DELETE CASCADE`, `SET NULL` and `SET DEFAULT`:
/// <https://github.com/postgres/postgres/blob/master/src/include/catalog/pg_proc.dat>.
const ON_DELETE_FUNCTIONS: &str = "1646, 1650, 1652";

/// Like [`ON_DELETE_FUNCTIONS`], for `ON UPDATE`.
const ON_UPDATE_FUNCTIONS: &str = "1647, 1651, 1653";

/// Returns true if `cause` is a delete, or assigns a primary key or unique column of `entity`.
///
/// Foreign keys normally reference primary key and unique columns. A result of false does not rule
/// out a cascade: the entity may not declare a unique column as unique, and InnoDB can also allow a
/// reference to a non-unique index. [`may_be_referenced`] also checks the database.
pub(crate) fn may_change_a_key(entity: &AnyEntity, cause: &ParentChange) -> bool {
    let is_assigned =
        |column: &Column| cause.assigned().iter().any(|(name, _)| name == column.name);
    let is_changed_key =
        |column: &Column| (column.is_key || column.is_unique) && is_assigned(column);
    *cause == ParentChange::Delete || entity.columns.iter().any(is_changed_key)
}

/// Returns true if `cause` may delete or change values that a foreign key references. A result of
/// false rules out a cascade.
///
/// Queries the database only if [`may_change_a_key`] returns false, so never for a delete.
pub(crate) async fn may_be_referenced(
    conn: Conn<'_>,
    entity: &AnyEntity,
    cause: &ParentChange,
) -> Result<bool, DbErr> {
    if may_change_a_key(entity, cause) {
        return Ok(true);
    }
    match conn.backend() {
        DbBackend::Postgres => may_be_referenced_on_postgres(conn, entity, cause).await,
        DbBackend::MySql => may_be_referenced_on_mysql(conn, &entity.table, cause).await,
        _ => may_be_referenced_on_sqlite(conn, &entity.table, cause).await,
    }
}

/// Returns true if a PostgreSQL foreign key may change other rows when `cause` is applied to the
/// entity's table. The query evaluates [`no_cascade_condition`].
///
/// Always returns true if the entity is on a view or a foreign table.
async fn may_be_referenced_on_postgres(
    conn: Conn<'_>,
    entity: &AnyEntity,
    cause: &ParentChange,
) -> Result<bool, DbErr> {
    let is_table = format!("oid = {} AND relkind IN ('r', 'p')", regclass(entity));
    let unreferenced_table = Query::select()
        .expr(Expr::cust("1"))
        .from(("pg_catalog", "pg_class"))
        .and_where(Expr::cust(is_table))
        .and_where(no_cascade_condition(entity, cause))
        .take();
    Ok(conn.query_one(&unreferenced_table).await?.is_none())
}

/// Returns true if `cause` is a delete, or an update that may assign an indexed column. On MariaDB
/// and MySQL, a foreign key can only reference indexed columns.
pub(crate) async fn may_be_referenced_on_mysql(
    conn: Conn<'_>,
    table: &TableName,
    cause: &ParentChange,
) -> Result<bool, DbErr> {
    if *cause == ParentChange::Delete {
        return Ok(true);
    }
    let indexes = table.mysql_indexes(conn).await?;
    Ok(may_assign_indexed_column(&indexes, cause))
}

/// Returns true if `cause` assigns a column in one of a table's `indexes`.
///
/// Returns true if `indexes` is empty, too. The table may still have indexes in that case, because
/// the server can hide them from a role that has only column privileges.
pub(crate) fn may_assign_indexed_column(indexes: &[MysqlIndex], cause: &ParentChange) -> bool {
    let mut parts = indexes.iter().flat_map(|index| &index.parts);
    indexes.is_empty()
        || parts.any(|part| cause.assigned().iter().any(|(name, _)| part.is_on(name)))
}

/// Returns true if `cause` assigns a column of the primary key or of a unique index. On SQLite, a
/// foreign key can reference no other columns.
async fn may_be_referenced_on_sqlite(
    conn: Conn<'_>,
    table: &TableName,
    cause: &ParentChange,
) -> Result<bool, DbErr> {
    let assigned = cause.assigned();
    let placeholders = (0..assigned.len())
        .map(|index| format!("?{}", index + 3))
        .join(", ");
    // List the columns of the unique indexes, and add the primary key from `pragma_table_info`. The
    // index list omits an `INTEGER PRIMARY KEY`, which is the rowid and has no index.
    let sql = format!(
        "SELECT COUNT(*) FROM (\
            SELECT c.name FROM pragma_index_list(?1, ?2) i JOIN pragma_index_info(i.name, ?2) c \
                WHERE i.\"unique\" \
            UNION ALL SELECT name FROM pragma_table_info(?1, ?2) WHERE pk > 0) AS \"referable\" \
         WHERE name COLLATE NOCASE IN ({placeholders})"
    );
    let names = [Some(&table.table), table.schema.as_ref()]
        .into_iter()
        .chain(assigned.iter().map(|(name, _)| Some(name)));
    let values = Vec::from_iter(names.map(|name| Value::from(name.cloned())));
    let statement = numbered_statement(conn.backend(), &sql, &values);
    let row = conn.query_one_raw(statement).await?;
    row.map_or(Ok(true), |row| Ok(row.try_get_by_index::<i64>(0)? > 0))
}

/// Returns true if the server is MySQL and no foreign key changes other rows when rows of `table`
/// are deleted or updated.
///
/// This check saves MySQL from reading all foreign keys for every write. It is cheap, because MySQL
/// finds the keys that reference one table by index.
///
/// The check is only needed if the foreign key [cache](super::cache) is unusable. The cache is
/// validated with a query that always fails on MySQL. Unless that query was refused recently,
/// this function returns false without querying.
///
/// On MariaDB the result is always false. MariaDB hides the rows of `referential_constraints` from
/// some roles, so an empty result would prove nothing. The first `SELECT` therefore always returns
/// a row there: only MariaDB executes the content of `/*M! ... */`
/// (<https://mariadb.com/kb/en/comment-syntax/>). Do not query MariaDB's `INNODB_SYS_FOREIGN`
/// instead: a scan of it can miss a key while the referencing table is being renamed.
pub(crate) async fn is_unreferenced_on_mysql(
    conn: Conn<'_>,
    table: &TableName,
) -> Result<bool, DbErr> {
    if conn.backend() != DbBackend::MySql || !is_mysql_version_refused() {
        return Ok(false);
    }
    let sql = "\
        SELECT 1 FROM DUAL WHERE /*M! TRUE OR */ FALSE \
        UNION ALL \
        SELECT 1 FROM information_schema.referential_constraints \
        WHERE /*M! FALSE AND */ unique_constraint_catalog = 'def' \
            AND unique_constraint_schema = COALESCE(?, DATABASE()) \
            AND referenced_table_name = ? \
            AND (delete_rule NOT IN ('RESTRICT', 'NO ACTION') \
                OR update_rule NOT IN ('RESTRICT', 'NO ACTION')) \
        LIMIT 1";
    let names = [table.schema.clone().into(), table.table.clone().into()];
    let statement = Statement::from_sql_and_values(conn.backend(), sql, names);
    match conn.query_aside(&statement).await? {
        Some(rows) => Ok(rows.is_empty()),
        None => Ok(conn.query_one_raw(statement).await?.is_none()),
    }
}

/// Returns a PostgreSQL condition that holds if no foreign key changes other rows when `cause` is
/// applied to the entity's table.
///
/// A write can include the condition in its `WHERE` clause, so that it writes nothing if it would
/// cascade. This saves a separate query in the usual case, where no foreign key cascades.
///
/// No foreign key can be added between the check and the write. PostgreSQL locks the written table
/// before it evaluates the condition, and adding a foreign key needs a conflicting lock.
///
/// The condition is false for a view, whose foreign keys are those of its underlying table. A view
/// can replace the table while the process runs, as in a rolling rename.
pub(crate) fn no_cascade_condition(entity: &AnyEntity, cause: &ParentChange) -> Expr {
    // `c`, `n` and `d` stand for `CASCADE`, `SET NULL` and `SET DEFAULT`.
    let changes_children = match cause {
        ParentChange::Delete => "k.confdeltype IN ('c', 'n', 'd')".to_owned(),
        ParentChange::Update(columns) => format!(
            "k.confupdtype IN ('c', 'n', 'd') AND EXISTS (\
                SELECT FROM pg_catalog.pg_attribute a WHERE a.attrelid = k.confrelid \
                AND a.attnum = ANY (k.confkey) AND a.attname IN ({}))",
            columns.iter().map(|(name, _)| literal(name)).join(", ")
        ),
    };
    let functions = match cause {
        ParentChange::Delete => ON_DELETE_FUNCTIONS,
        ParentChange::Update(_) => ON_UPDATE_FUNCTIONS,
    };
    // PostgreSQL enforces a foreign key with triggers on the referenced table. Find the keys
    // through those triggers, because `pg_trigger` has an index on the table's OID. Before
    // PostgreSQL 15, a partitioned table has the triggers only on its partitions, so the partitions
    // are searched too. Testing a trigger's function first saves most lookups in `pg_constraint`.
    //
    // Keep `(SELECT CASE ...)` and `(SELECT k.confrelid ...)` as scalar subqueries, which force a
    // fast plan. With a bare array or a join in their place, PostgreSQL scans a small catalog and
    // computes the array of table OIDs again for every trigger.
    //
    // The test for a view reads only the catalog cache, which is cheaper than a subquery.
    let table = regclass(entity);
    Expr::cust(format!(
        "NOT EXISTS (SELECT FROM pg_catalog.pg_trigger t WHERE t.tgrelid = ANY (CAST((\
         SELECT CASE WHEN CAST(current_setting('server_version_num') AS int) < 150000 \
         THEN ARRAY(SELECT CAST(relid AS oid) FROM pg_catalog.pg_partition_tree({table})) END \
         || CAST({table} AS oid)) AS oid[])) AND t.tgfoid IN ({functions}) \
         AND (SELECT k.confrelid = t.tgrelid AND {changes_children} \
         FROM pg_catalog.pg_constraint k WHERE k.oid = t.tgconstraint)) \
         AND (pg_catalog.pg_relation_filenode({table}) IS NOT NULL \
         OR (pg_catalog.pg_identify_object({PG_CLASS_OID}, {table}, 0)).type <> 'view')"
    ))
}
