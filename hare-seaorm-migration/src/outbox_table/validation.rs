//! Validates an [`OutboxTable`] definition before any DDL runs.

use sea_orm_migration::prelude::*;
use sea_orm_migration::sea_orm::DbBackend;

use super::OutboxTable;
use super::layout::{IDEMPOTENCY_KEY, MAX_IDENTIFIER_BYTES, STANDARD_COLUMNS};

impl OutboxTable {
    /// Validates the definition for [`create`](Self::create), and reports all problems at once.
    pub(super) fn validate_for_create(&self, backend: DbBackend) -> Result<(), DbErr> {
        let mut problems = self.name_problems(backend);
        problems.extend(self.column_problems());
        problems.extend(self.conflict_problems());
        self.fail_if_any(problems)
    }

    /// Validates the definition for [`upgrade`](Self::upgrade), which uses only the names.
    pub(super) fn validate_for_upgrade(&self, backend: DbBackend) -> Result<(), DbErr> {
        self.fail_if_any(self.name_problems(backend))
    }

    /// Validates the definition for [`add_idempotency_key`](Self::add_idempotency_key), which does
    /// not use the extra columns.
    pub(super) fn validate_for_add_idempotency_key(&self, backend: DbBackend) -> Result<(), DbErr> {
        let mut problems = self.name_problems(backend);
        if !self.conflict.iter().any(|column| column == IDEMPOTENCY_KEY) {
            problems.push(format!("`conflict` must include `{IDEMPOTENCY_KEY}`"));
        }
        self.fail_if_any(problems)
    }

    /// Validates the arguments of [`index_parent`](Self::index_parent), which puts `field` into SQL
    /// and into the names of indexes and columns.
    pub(super) fn validate_for_index_parent(
        &self,
        backend: DbBackend,
        field: &str,
    ) -> Result<(), DbErr> {
        let mut problems = self.name_problems(backend);
        let is_name = field.chars().all(|it| it.is_alphanumeric() || it == '_');
        if !is_name || !(1..=44).contains(&field.len()) {
            problems.push(format!(
                "`{field}` cannot be indexed; pass a Rust field name of at most 44 bytes"
            ));
        }
        self.fail_if_any(problems)
    }

    /// Validates the arguments of [`index_header`](Self::index_header).
    pub(super) fn validate_for_index_header(
        &self,
        backend: DbBackend,
        name: &str,
    ) -> Result<(), DbErr> {
        let mut problems = self.name_problems(backend);
        if name.is_empty() || name.contains(char::is_control) {
            problems.push(format!(
                "the header {name:?} cannot be indexed; pass a non-empty name without control \
                 characters"
            ));
        }
        self.fail_if_any(problems)
    }

    /// Combines `problems` into one error, or returns `Ok` if there are none.
    fn fail_if_any(&self, problems: Vec<String>) -> Result<(), DbErr> {
        if problems.is_empty() {
            return Ok(());
        }
        Err(DbErr::Migration(format!(
            "outbox table `{}` is not valid: {}",
            self.name,
            problems.join("; ")
        )))
    }

    /// Returns a message for each problem with the table name or the schema name.
    fn name_problems(&self, backend: DbBackend) -> Vec<String> {
        let mut problems = Vec::new();
        for (label, name) in [("name", Some(&self.name)), ("schema", self.schema.as_ref())] {
            let Some(name) = name else { continue };
            if name.is_empty() {
                problems.push(format!("its {label} is empty"));
            } else if name.len() > MAX_IDENTIFIER_BYTES {
                problems.push(format!(
                    "its {label} is {} bytes long, but the limit is {MAX_IDENTIFIER_BYTES}",
                    name.len()
                ));
            }
        }
        if backend == DbBackend::Sqlite && self.schema.is_some() {
            problems.push("SQLite has no schemas, so `schema` cannot be set".to_owned());
        }
        problems
    }

    /// Returns a message for each problem with the extra columns.
    fn column_problems(&self) -> Vec<String> {
        let mut problems = Vec::new();
        // Compare the names in lower case, because MariaDB, MySQL and SQLite treat `Topic` and
        // `topic` as the same column.
        let names = self
            .columns
            .iter()
            .map(|column| column.get_column_name().to_ascii_lowercase())
            .collect::<Vec<_>>();
        for (position, (column, name)) in self.columns.iter().zip(&names).enumerate() {
            if STANDARD_COLUMNS.contains(&name.as_str()) {
                problems.push(format!(
                    "extra column `{name}` has the name of a standard outbox column"
                ));
            }
            if names[..position].contains(name) {
                problems.push(format!("column `{name}` is defined more than once"));
            }
            let spec = column.get_column_spec();
            if spec.primary_key || spec.auto_increment {
                problems.push(format!(
                    "`{name}` cannot be the primary key or auto-increment (only `sequence` can)"
                ));
            }
        }
        problems
    }

    /// Returns a message for each problem with the `conflict` columns.
    fn conflict_problems(&self) -> Vec<String> {
        let mut problems = Vec::new();
        for (position, name) in self.conflict.iter().enumerate() {
            if self.conflict[..position].contains(name) {
                problems.push(format!("`conflict` lists `{name}` more than once"));
            }
            if name == IDEMPOTENCY_KEY {
                continue;
            }
            let column = self
                .columns
                .iter()
                .find(|column| column.get_column_name() == *name);
            let Some(column) = column else {
                problems.push(format!(
                    "`conflict` lists `{name}`, which is not an extra column"
                ));
                continue;
            };
            // A column is nullable unless it is explicitly `NOT NULL`.
            if column.get_column_spec().nullable != Some(false) {
                problems.push(format!(
                    "`conflict` lists the nullable column `{name}`, which would allow duplicate \
                     idempotency keys (declare it `not_null()`)"
                ));
            }
        }
        if !self.conflict.is_empty()
            && !self.conflict.iter().any(|column| column == IDEMPOTENCY_KEY)
        {
            problems.push(format!(
                "`conflict` must include `{IDEMPOTENCY_KEY}`, or be empty for a table without \
                 idempotency keys"
            ));
        }
        problems
    }
}
