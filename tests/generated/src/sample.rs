//! A column's sample value, and the raw SQL that stores and reads it without the entity.

use sea_orm::{ConnectionTrait, DatabaseConnection, DbBackend, DbErr, Statement};

/// The state of a table before a write. The other sample columns are always `NULL`.
#[derive(Clone, Copy)]
pub enum Seed {
    NoRow,
    Null,
    Value,
}

/// The `note` column and the database's own text for the sample column, if the row exists.
pub type StoredRow = Option<(String, Option<String>)>;

pub struct Sample {
    pub table: &'static str,
    pub column: &'static str,
    pub literal: &'static str,
}

impl Sample {
    /// Parses a line of the `samples.tsv` that `run.py` writes.
    pub fn parse(line: &'static str) -> Self {
        let fields: Vec<_> = line.split('\t').collect();
        Self {
            table: fields[0],
            column: fields[1],
            literal: fields[2],
        }
    }

    /// Puts the table in the state `seed`, and empties the outbox.
    pub async fn reset(&self, db: &DatabaseConnection, seed: Seed) -> Result<(), DbErr> {
        let Self {
            table,
            column,
            literal,
        } = self;
        let into = format!("INSERT INTO {table} (id, note, {column})");
        let insert = match seed {
            Seed::NoRow => String::new(),
            Seed::Null => format!("{into} VALUES (1, 'old', NULL);"),
            Seed::Value => format!("{into} VALUES (1, 'old', {literal});"),
        };
        let sql = format!("DELETE FROM {table}; {insert} DELETE FROM hare_outbox");
        db.execute_unprepared(&sql).await.map(drop)
    }

    pub async fn stored(&self, db: &DatabaseConnection) -> Result<StoredRow, DbErr> {
        let Self { table, column, .. } = self;
        let backend = db.get_database_backend();
        let text = match backend {
            DbBackend::Postgres => format!("{column}::text"),
            DbBackend::Sqlite => format!("quote({column})"),
            _ => format!("HEX(CONCAT({column}))"),
        };
        let sql = format!("SELECT note, {text} FROM {table} WHERE id = 1");
        let row = db
            .query_one_raw(Statement::from_string(backend, sql))
            .await?;
        row.map(|row| Ok((row.try_get_by_index(0)?, row.try_get_by_index(1)?)))
            .transpose()
    }

    /// Returns true if `text` has the column's name as a whole word.
    pub fn is_named_in(&self, text: &str) -> bool {
        text.split(|c: char| !c.is_alphanumeric() && c != '_')
            .any(|word| word == self.column)
    }
}
