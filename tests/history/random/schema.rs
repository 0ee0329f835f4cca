//! Random constraints for the three tables, and the SQL that creates, empties and dumps them.

use hare_seaorm_tests::Backend;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::entities::{Field, Key, Table};

pub struct Schema {
    pub number: u64,
    /// Whether text keys, and the columns that refer to them, are case-insensitive.
    pub ignores_case: bool,
    definitions: [Definition; 3],
}

pub struct Definition {
    pub fields: Vec<Field>,
    pub references: Vec<Reference>,
    pub unique: Vec<&'static [&'static str]>,
    /// When PostgreSQL checks the unique constraints.
    deferral: &'static str,
}

/// A foreign key to the primary key of `target`.
pub struct Reference {
    pub columns: &'static [&'static str],
    pub target: Table,
    pub is_required: bool,
    on_delete: &'static str,
    on_update: &'static str,
}

impl Definition {
    fn generate(table: Table, random: &mut StdRng) -> Self {
        let mut candidates: Vec<(&'static [&'static str], Table)> =
            vec![(&["other_ref"], Table::Node)];
        if random.random_bool(0.25) {
            candidates.push((&["node_ref", "tag_ref"], Table::Link));
        } else {
            candidates.push((&["node_ref"], Table::Node));
            candidates.push((&["tag_ref"], Table::Tag));
        }
        if table == Table::Link {
            candidates.push((&["id"], Table::Node));
            candidates.push((&["code"], Table::Tag));
        }
        let mut references = Vec::new();
        for (columns, target) in candidates {
            if random.random_bool(0.4) {
                continue;
            }
            // Every cycle has a nullable reference. Otherwise no row could be inserted first.
            let is_required = columns == ["id"]
                || columns == ["code"]
                || (target < table && random.random_bool(0.3));
            let set_null = if is_required { "CASCADE" } else { "SET NULL" };
            let on_delete = [
                "CASCADE",
                "CASCADE",
                "CASCADE",
                set_null,
                set_null,
                set_null,
                "RESTRICT",
                "NO ACTION",
            ];
            let on_update = ["CASCADE", "CASCADE", "CASCADE", set_null, "RESTRICT"];
            references.push(Reference {
                columns,
                target,
                is_required,
                on_delete: pick(random, &on_delete),
                on_update: pick(random, &on_update),
            });
        }
        let mut unique: Vec<&'static [&'static str]> = Vec::new();
        match random.random_range(0..4) {
            0 | 1 => unique.push(&["pos"]),
            2 => unique.push(&["node_ref", "pos"]),
            _ => {}
        }
        match random.random_range(0..8) {
            0 => unique.push(&["other_ref"]),
            1 => unique.push(&["tag_ref"]),
            _ => {}
        }
        Self {
            fields: table.fields(),
            references,
            unique,
            deferral: pick(
                random,
                &["", " DEFERRABLE", " DEFERRABLE INITIALLY DEFERRED"],
            ),
        }
    }
}

pub fn pick<T: Clone>(random: &mut StdRng, choices: &[T]) -> T {
    choices.choose(random).expect("at least one choice").clone()
}

impl Schema {
    pub fn generate(number: u64) -> Self {
        // Inverted, so that a schema and a program never share a random sequence.
        let mut random = StdRng::seed_from_u64(!number);
        Self {
            number,
            ignores_case: !number.is_multiple_of(2),
            definitions: Table::ALL.map(|table| Definition::generate(table, &mut random)),
        }
    }

    pub fn of(&self, table: Table) -> &Definition {
        &self.definitions[table as usize]
    }

    /// Returns true if the database considers the keys equal.
    pub fn is_same_key(&self, one: &Key, other: &Key) -> bool {
        (one.table, one.id) == (other.table, other.id) && self.is_same_text(&one.code, &other.code)
    }

    pub fn is_same_text(&self, one: &str, other: &str) -> bool {
        one == other || (self.ignores_case && one.eq_ignore_ascii_case(other))
    }

    /// Returns the statements that replace the tables. They need foreign key checks to be off.
    pub fn ddl(&self, backend: Backend) -> String {
        let is_postgres = backend == Backend::Postgres;
        let cascade = if is_postgres { " CASCADE" } else { "" };
        let mut statements = Vec::from(
            Table::ALL.map(|table| format!("DROP TABLE IF EXISTS {}{cascade}", table.name())),
        );
        // PostgreSQL cannot refer to a table that does not exist yet.
        let mut alterations = Vec::new();
        for table in Table::ALL {
            let (name, definition) = (table.name(), self.of(table));
            let mut parts = Vec::new();
            for (column, sql_type) in self.columns(table, backend) {
                let is_required =
                    |reference: &Reference| reference.is_required && reference.columns == [column];
                let is_not_null = column == "pos"
                    || table.key_columns().contains(&column)
                    || definition.references.iter().any(is_required);
                let not_null = if is_not_null { " NOT NULL" } else { "" };
                parts.push(format!("{column} {sql_type}{not_null}"));
            }
            if table.has_views() {
                parts.push("views integer NOT NULL".to_owned());
            }
            parts.push(format!("PRIMARY KEY ({})", table.key_columns().join(", ")));
            let deferral = if is_postgres { definition.deferral } else { "" };
            for columns in &definition.unique {
                parts.push(format!("UNIQUE ({}){deferral}", columns.join(", ")));
            }
            for reference in &definition.references {
                let constraint = format!(
                    "FOREIGN KEY ({}) REFERENCES {} ({}) ON DELETE {} ON UPDATE {}",
                    reference.columns.join(", "),
                    reference.target.name(),
                    reference.target.key_columns().join(", "),
                    reference.on_delete,
                    reference.on_update
                );
                if is_postgres {
                    alterations.push(format!("ALTER TABLE {name} ADD {constraint}"));
                } else {
                    parts.push(constraint);
                }
            }
            statements.push(format!(
                "CREATE TABLE {name} (\n  {}\n)",
                parts.join(",\n  ")
            ));
        }
        statements.append(&mut alterations);
        statements.join(";\n")
    }

    /// Returns a query for one line of text per row, which starts with the table's name.
    ///
    /// The lines show the values as stored: JSON `null` differs from `NULL`, and on SQLite so do
    /// two formats of the same time.
    pub fn dump(&self, backend: Backend) -> String {
        let selects = Table::ALL.map(|table| {
            let (name, columns) = (table.name(), self.columns(table, backend));
            let line = match backend {
                Backend::Postgres => {
                    // Events do not keep the whitespace of a `json` document.
                    let values = columns.iter().map(|&(column, kind)| {
                        if kind.starts_with("json") {
                            format!("{column}::jsonb")
                        } else {
                            column.to_owned()
                        }
                    });
                    format!(
                        "'{name} ' || ROW({})::text",
                        Vec::from_iter(values).join(", ")
                    )
                }
                Backend::MariaDb | Backend::MySql => {
                    let values = columns.iter().map(|&(column, _)| {
                        let value = match column {
                            "bytes" | "token" => format!("HEX({column})"),
                            // As text, a `float` has only six digits.
                            "narrow" => format!("{column} + 0e0"),
                            _ => column.to_owned(),
                        };
                        format!("CONVERT(QUOTE({value}) USING utf8mb4)")
                    });
                    format!(
                        "CONCAT_WS(' ', '{name}', {})",
                        Vec::from_iter(values).join(", ")
                    )
                }
                Backend::Sqlite => {
                    let values = columns.iter().map(|(column, _)| format!("quote({column})"));
                    format!(
                        "'{name} ' || {}",
                        Vec::from_iter(values).join(" || ' ' || ")
                    )
                }
            };
            format!("SELECT {line} FROM {name} AS r")
        });
        selects.join(" UNION ALL ")
    }

    /// Returns the names and types of a table's columns, except for `views`.
    fn columns(&self, table: Table, backend: Backend) -> Vec<(&'static str, &'static str)> {
        let (dialect, case_sensitive, case_insensitive) = match backend {
            Backend::Postgres => (0, "text", "citext"),
            Backend::MariaDb | Backend::MySql => (
                1,
                "varchar(10) COLLATE utf8mb4_bin",
                "varchar(10) COLLATE utf8mb4_general_ci",
            ),
            Backend::Sqlite => (2, "text", "text COLLATE NOCASE"),
        };
        let text = if self.ignores_case {
            case_insensitive
        } else {
            case_sensitive
        };
        let mut columns = Vec::new();
        for &column in
            table
                .key_columns()
                .iter()
                .chain(&["node_ref", "other_ref", "tag_ref", "pos"])
        {
            let is_text = matches!(column, "code" | "tag_ref");
            columns.push((column, if is_text { text } else { "integer" }));
        }
        columns.extend(
            self.of(table)
                .fields
                .iter()
                .map(|field| (field.name, field.types[dialect])),
        );
        columns
    }
}

/// Returns the statements that delete all rows and events. They need foreign key checks to be off.
pub fn reset() -> String {
    let own = [
        "hare_outbox",
        "hare_history",
        "hare_horizon",
        "hare_attempt",
    ];
    let tables = Table::ALL.map(Table::name).into_iter().chain(own);
    let deletes = Vec::from_iter(tables.map(|table| format!("DELETE FROM {table}")));
    format!("BEGIN; {}; COMMIT", deletes.join("; "))
}
