//! Idempotent DDL on one table.
//!
//! A process can die between two statements of a migration, or before SeaORM records the migration.
//! So each statement has a [`Goal`], and succeeds if the catalog shows that the goal is already
//! reached. `IF NOT EXISTS` is not enough: MySQL lacks the clause for indexes and columns. The
//! clause also accepts any object of the same name, including an `INVALID` index and an index of
//! another table.
//!
//! Invariant: rerunning a migration from any point yields the schema of an uninterrupted run.
//! Tested in `tests/it/migration_rerun.rs`.

mod catalog;
mod existing_table;

use sea_orm_migration::prelude::*;
use sea_orm_migration::sea_orm::{DbBackend, StatementBuilder};

/// The schema state that a DDL statement is meant to produce: a table, column or index either
/// exists or does not.
#[derive(Clone, Copy)]
pub(crate) enum Goal<'a> {
    Table(&'a TableCreateStatement),
    NoTable,
    Column(&'a str),
    NoColumn(&'a str),
    Index(&'a IndexCreateStatement),
    /// An index on expressions, which the catalog does not list by name.
    IndexNamed(&'a str),
    NoIndex(&'a str),
}

/// How [`TableDdl::ensure`] succeeded.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum EnsureOutcome {
    /// The statement ran and reached the goal.
    Executed,
    /// The goal had been reached before, so the statement was skipped or its error was ignored.
    AlreadyReached,
}

/// Runs DDL on one table.
pub(crate) struct TableDdl<'a> {
    manager: &'a SchemaManager<'a>,
    /// `None` means the connection's current schema. Catalog checks ignore the rest of PostgreSQL's
    /// `search_path`. If they searched it, rerunning a completed `DROP TABLE` could find and drop a
    /// table of the same name in another schema.
    schema: Option<&'a str>,
    name: &'a str,
}

impl<'a> TableDdl<'a> {
    pub(crate) fn new(
        manager: &'a SchemaManager<'a>,
        schema: Option<&'a str>,
        name: &'a str,
    ) -> Self {
        Self {
            manager,
            schema,
            name,
        }
    }

    /// Creates the table and its indexes, or whichever of them are missing.
    ///
    /// If the table already exists, its [columns are checked](Self::check_columns).
    pub(crate) async fn create(
        &self,
        table: TableCreateStatement,
        indexes: Vec<IndexCreateStatement>,
    ) -> Result<(), DbErr> {
        self.create_with_unchecked(table, indexes, &[]).await
    }

    /// Like [`create`](Self::create), but does not check the columns in `unchecked`, because the
    /// library does not rely on their defaults.
    pub(crate) async fn create_with_unchecked(
        &self,
        mut table: TableCreateStatement,
        indexes: Vec<IndexCreateStatement>,
        unchecked: &[String],
    ) -> Result<(), DbErr> {
        table.table(self.table_ref());
        // MySQL commits DDL implicitly. Defining the indexes in the `CREATE TABLE` keeps it atomic.
        let has_inline_indexes = self.backend() == DbBackend::MySql;
        if has_inline_indexes {
            for index in &indexes {
                table.index(&mut index.clone());
            }
        }
        let sql = self.sql(&table);
        let outcome = match self.ensure(Goal::Table(&table), &sql).await {
            // The statement may have failed because an index key is too long for the row format
            // that this server uses by default. Retry with `DYNAMIC`, which allows longer keys. If
            // the cause was something else, the retry fails too.
            Err(_) if self.has_short_index_keys().await => {
                let sql = format!("{sql} ROW_FORMAT=DYNAMIC");
                self.ensure(Goal::Table(&table), &sql).await?
            }
            result => result?,
        };
        if outcome == EnsureOutcome::AlreadyReached {
            self.check_columns(&table, unchecked).await?;
        }
        let has_created_indexes = has_inline_indexes && outcome == EnsureOutcome::Executed;
        if !has_created_indexes {
            for index in indexes {
                self.create_index(index).await?;
            }
        }
        Ok(())
    }

    /// Returns true if InnoDB's default row format limits index keys to 767 bytes, which is too
    /// short for a `varchar(255)` column in `utf8mb4` (1,020 bytes)
    /// (<https://dev.mysql.com/doc/refman/8.4/en/innodb-limits.html>).
    ///
    /// Returns false on other databases, and if the query fails.
    async fn has_short_index_keys(&self) -> bool {
        if self.backend() != DbBackend::MySql {
            return false;
        }
        let sql = "SELECT 1 FROM DUAL WHERE @@innodb_default_row_format <> 'dynamic'";
        // Ignore an error of this query, so that the caller returns the more useful error of its
        // `CREATE TABLE`.
        self.finds_row(sql, &[]).await.unwrap_or(false)
    }

    /// Drops the table if it exists.
    pub(crate) async fn drop(&self) -> Result<(), DbErr> {
        let sql = self.sql(Table::drop().table(self.table_ref()));
        self.ensure(Goal::NoTable, &sql).await.map(drop)
    }

    /// Adds the column `name` if it is missing.
    pub(crate) async fn add_column(&self, name: &str, column: ColumnDef) -> Result<(), DbErr> {
        let sql = self.sql(Table::alter().table(self.table_ref()).add_column(column));
        self.ensure(Goal::Column(name), &sql).await.map(drop)
    }

    /// Drops the column if it exists.
    pub(crate) async fn drop_column(&self, name: &str) -> Result<(), DbErr> {
        let column = name.to_owned();
        let sql = self.sql(Table::alter().table(self.table_ref()).drop_column(column));
        self.ensure(Goal::NoColumn(name), &sql).await.map(drop)
    }

    /// Creates the index if it is missing, and rebuilds it if it is `INVALID`.
    pub(crate) async fn create_index(&self, mut index: IndexCreateStatement) -> Result<(), DbErr> {
        let spec = index.get_index_spec().clone();
        let name = spec.get_name().unwrap_or_default();
        let is_postgres = self.backend() == DbBackend::Postgres;
        self.drop_invalid_index(name).await?;
        // sea-query can build an index on a schema-qualified table only for PostgreSQL, and panics
        // for other databases. Write that statement by hand for them.
        let sql = if is_postgres || self.schema.is_none() {
            self.sql(index.table(self.table_ref()))
        } else {
            format!(
                "CREATE {}INDEX {} ON {} ({})",
                if index.is_unique_key() { "UNIQUE " } else { "" },
                self.quoted(name),
                self.quoted_name(),
                self.quoted_list(&spec.get_column_names())
            )
        };
        self.ensure(Goal::Index(&index), &sql).await.map(drop)
    }

    /// Drops the index if it is `INVALID`, which only happens on PostgreSQL.
    pub(crate) async fn drop_invalid_index(&self, name: &str) -> Result<(), DbErr> {
        let is_postgres = self.backend() == DbBackend::Postgres;
        if is_postgres && self.find_index(name).await?.is_some_and(|it| !it.is_valid) {
            self.drop_index(name, false).await?;
        }
        Ok(())
    }

    /// Drops the index if the table has it, valid or not.
    ///
    /// `concurrently` adds `CONCURRENTLY`, which requires PostgreSQL and no open transaction.
    pub(crate) async fn drop_index(&self, name: &str, concurrently: bool) -> Result<(), DbErr> {
        let sql = if self.backend() == DbBackend::MySql {
            format!("DROP INDEX {} ON {}", self.quoted(name), self.quoted_name())
        } else {
            let mut index = Index::drop();
            index.name(name).table(self.table_ref());
            if concurrently {
                index.concurrently();
            }
            self.sql(&index)
        };
        self.ensure(Goal::NoIndex(name), &sql).await.map(drop)
    }

    /// Runs `sql` to reach `goal`, and succeeds if the goal was already reached.
    ///
    /// On PostgreSQL, the catalog is checked first, because a failed statement aborts the
    /// transaction. Other databases run the statement first. On SQLite, checking first would start
    /// the transaction with a read, and the write after it would fail with `SQLITE_BUSY` instead of
    /// waiting for another writer (<https://www.sqlite.org/lang_transaction.html>).
    ///
    /// If the statement fails, the catalog is checked on every database. The statement may have
    /// failed only because the goal is already reached. Even on PostgreSQL, this can happen after
    /// the first check: the server may still have been running the same statement for a process
    /// that died.
    pub(crate) async fn ensure(&self, goal: Goal<'_>, sql: &str) -> Result<EnsureOutcome, DbErr> {
        let connection = self.manager.get_connection();
        let is_postgres = self.backend() == DbBackend::Postgres;
        if is_postgres && self.is_reached(goal).await? {
            return Ok(EnsureOutcome::AlreadyReached);
        }
        let Err(error) = connection.execute_unprepared(sql).await else {
            return Ok(EnsureOutcome::Executed);
        };
        match self.is_reached(goal).await {
            Ok(true) => Ok(EnsureOutcome::AlreadyReached),
            Err(conflict @ DbErr::Migration(_)) => Err(conflict),
            // SQLite checks some statements against the connection's cached schema, which another
            // connection may have changed. A query makes it reload the schema.
            Ok(false) if self.backend() == DbBackend::Sqlite => {
                let sql = format!("SELECT 1 FROM sqlite_master LIMIT 0; {sql}");
                let retried = connection.execute_unprepared(&sql).await;
                retried.map(|_| EnsureOutcome::Executed).map_err(|_| error)
            }
            // Return the statement's error, which is the root cause. On PostgreSQL, the failed
            // statement aborts an open transaction, so the catalog check fails too.
            Ok(false) | Err(_) => Err(error),
        }
    }

    /// Returns true if the catalog shows that `goal` is reached.
    ///
    /// # Errors
    /// Returns [`DbErr::Migration`] if a different table or index has the wanted name.
    pub(crate) async fn is_reached(&self, goal: Goal<'_>) -> Result<bool, DbErr> {
        match goal {
            Goal::Table(table) => self.has_table(table).await,
            Goal::NoTable => Ok(self.column_names().await?.is_empty()),
            Goal::Column(name) => Ok(contains_column(&self.column_names().await?, name)),
            Goal::NoColumn(name) => Ok(!contains_column(&self.column_names().await?, name)),
            Goal::Index(index) => self.has_index(index).await,
            Goal::IndexNamed(name) => {
                Ok(self.find_index(name).await?.is_some_and(|it| it.is_valid))
            }
            Goal::NoIndex(name) => Ok(self.find_index(name).await?.is_none()),
        }
    }

    /// Returns true if the table exists. Fails if it exists but lacks a column of `table`.
    async fn has_table(&self, table: &TableCreateStatement) -> Result<bool, DbErr> {
        let found = self.column_names().await?;
        if found.is_empty() {
            return Ok(false);
        }
        let wanted = table.get_columns().iter().map(ColumnDef::get_column_name);
        let missing: Vec<_> = wanted
            .filter(|name| !contains_column(&found, name))
            .collect();
        if missing.is_empty() {
            return Ok(true);
        }
        Err(DbErr::Migration(format!(
            "table `{}` already exists without the columns `{}`: rename or drop it, then rerun \
             the migration",
            self.name,
            missing.join("`, `")
        )))
    }

    /// Returns true if the table has a valid index with the name of `index`. Fails if the existing
    /// index differs from `index` in its columns or uniqueness.
    async fn has_index(&self, index: &IndexCreateStatement) -> Result<bool, DbErr> {
        let spec = index.get_index_spec();
        let name = spec.get_name().unwrap_or_default();
        let Some(found) = self.find_index(name).await?.filter(|found| found.is_valid) else {
            return Ok(false);
        };
        let found = describe_index(found.is_unique, &found.columns);
        let wanted = describe_index(index.is_unique_key(), &spec.get_column_names());
        if found.eq_ignore_ascii_case(&wanted) {
            return Ok(true);
        }
        Err(DbErr::Migration(format!(
            "index `{name}` already exists as {found} instead of {wanted}: rename or drop it, then rerun \
             the migration"
        )))
    }

    fn backend(&self) -> DbBackend {
        self.manager.get_database_backend()
    }

    /// Renders `statement` as SQL for the connected database.
    pub(crate) fn sql(&self, statement: &impl StatementBuilder) -> String {
        self.backend().build(statement).sql
    }

    pub(crate) fn table_ref(&self) -> TableRef {
        match self.schema {
            Some(schema) => (schema.to_owned(), self.name.to_owned()).into_table_ref(),
            None => self.name.to_owned().into_table_ref(),
        }
    }

    /// Returns the table's quoted name, with its schema.
    pub(crate) fn quoted_name(&self) -> String {
        let schema = self.schema.map_or_default(|it| self.quoted(it) + ".");
        schema + &self.quoted(self.name)
    }

    /// Quotes each identifier and joins them with commas.
    pub(crate) fn quoted_list(&self, names: &[String]) -> String {
        Vec::from_iter(names.iter().map(|name| self.quoted(name))).join(", ")
    }

    /// Quotes an identifier for the connected database, escaping any quote characters in it.
    pub(crate) fn quoted(&self, name: &str) -> String {
        let quote = match self.backend() {
            DbBackend::MySql => "`",
            _ => "\"",
        };
        format!("{quote}{}{quote}", name.replace(quote, &quote.repeat(2)))
    }
}

/// Runs `sql` on PostgreSQL, and does nothing on other databases.
pub(crate) async fn run_on_postgres(manager: &SchemaManager<'_>, sql: &str) -> Result<(), DbErr> {
    if manager.get_database_backend() == DbBackend::Postgres {
        manager.get_connection().execute_unprepared(sql).await?;
    }
    Ok(())
}

/// Returns true if `columns` contains `name`. Ignores case, as MySQL and SQLite do.
fn contains_column(columns: &[String], name: &str) -> bool {
    columns
        .iter()
        .any(|column| column.eq_ignore_ascii_case(name))
}

/// Formats an index definition as `UNIQUE (a, b)` or `INDEX (a, b)`.
fn describe_index(is_unique: bool, columns: &[String]) -> String {
    let kind = if is_unique { "UNIQUE" } else { "INDEX" };
    format!("{kind} ({})", columns.join(", "))
}
