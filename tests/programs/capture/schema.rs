//! The tables that the programs write to, and the triggers that log their changes.

use hare_seaorm::capture::{CaptureProfile, Strategy};
use hare_seaorm_tests::{Backend, TestDb, citus};
use sea_orm::DbErr;
use serde_json::Value as Json;

use crate::set;

pub struct Profile;

impl CaptureProfile for Profile {
    type Outbox = hare_seaorm::outbox::Entity;
    type Functions = ();

    const STRATEGY: Strategy = citus::strategy(option_env!("HARE_TEST_CITUS"));
}

/// Declares a captured entity with the given options, key and relations, and the columns common to
/// all tables.
macro_rules! table {
    (
        $module:ident, $table:literal, [$($capture:tt)*],
        { $($fields:tt)* }, { $($relations:tt)* }
    ) => {
        pub mod $module {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "press", topic = "{table}", payload = "before_and_after"))]
            #[hare(capture(profile = super::Profile, $($capture)*))]
            pub struct Model {
                $($fields)*
                pub title: String,
                pub size: Option<i32>,
                pub sold: bool,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation { $($relations)* }
        }
    };
}

table!(author, "press_author", [ordering_key_may_change], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
}, {});

table!(book, "press_book", [
    ordering_key = "press.Author:{author_id}", ordering_key_may_change
], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    pub author_id: i32,
}, {
    #[sea_orm(
        belongs_to = "super::author::Entity", from = "Column::AuthorId",
        to = "super::author::Column::Id", on_delete = "Cascade", on_update = "Cascade"
    )]
    Author,
});

table!(page, "press_page", [ignore(size), ordering_key_may_change], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub book_id: i32,
    #[sea_orm(primary_key, auto_increment = false)]
    pub number: i32,
}, {
    #[sea_orm(
        belongs_to = "super::book::Entity", from = "Column::BookId", to = "super::book::Column::Id",
        on_delete = "Cascade", on_update = "Cascade"
    )]
    Book,
});

table!(note, "press_note", [
    ordering_key = "press.Author:{author_id}", ordering_key_may_change,
    history, ignore(size), skip_unchanged(ignore(sold))
], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    pub author_id: Option<i32>,
}, {
    #[sea_orm(
        belongs_to = "super::author::Entity", from = "Column::AuthorId",
        to = "super::author::Column::Id", on_delete = "SetNull", on_update = "Cascade"
    )]
    Author,
});

// A label cannot move to another folder, not even through a foreign key action.
table!(label, "press_label", [ordering_key = "press.Folder:{folder_id}"], {
    #[sea_orm(primary_key)]
    pub id: i32,
    #[sea_orm(unique)]
    pub code: String,
    pub folder_id: Option<i32>,
}, {
    #[sea_orm(
        belongs_to = "super::folder::Entity", from = "Column::FolderId",
        to = "super::folder::Column::Id", on_delete = "SetNull", on_update = "Cascade"
    )]
    Folder,
});

table!(folder, "press_folder", [
    ordering_key = "{label}/{parent_id}/{size}", ordering_key_may_change
], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    pub parent_id: Option<i32>,
}, {
    #[sea_orm(
        belongs_to = "Entity", from = "Column::ParentId", to = "Column::Id",
        on_delete = "Cascade", on_update = "Cascade"
    )]
    Parent,
});

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Table {
    Author,
    Book,
    Page,
    Note,
    Label,
    Folder,
}

/// A table that receives events.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Destination {
    Outbox,
    History,
}

impl Destination {
    pub fn records(self, table: Table) -> bool {
        self == Self::Outbox || table == Table::Note
    }

    /// Returns the columns whose changes alone add no event here.
    pub fn ignored_columns(self, table: Table) -> &'static [&'static str] {
        match (table, self) {
            (Table::Note, Self::Outbox) => &["size", "sold"],
            _ if Table::IGNORING_SIZE.contains(&table) => &["size"],
            _ => &[],
        }
    }
}

/// Runs code with the module of a table as `entity`.
macro_rules! with_table {
    ($table:expr, $code:expr) => {
        with_table!(
            $table, $code,
            Author author, Book book, Page page, Note note, Label label, Folder folder
        )
    };
    ($table:expr, $code:expr, $($name:ident $module:ident),+) => {
        match $table {
            $($crate::capture::schema::Table::$name => {
                use $crate::capture::schema::$module as entity;
                $code
            })+
        }
    };
}
pub(super) use with_table;

impl Table {
    /// All tables, with each parent before its children.
    pub const ALL: [Self; 6] = [
        Self::Author,
        Self::Book,
        Self::Page,
        Self::Note,
        Self::Folder,
        Self::Label,
    ];

    /// The tables with `ignore(size)`.
    pub const IGNORING_SIZE: [Self; 2] = [Self::Page, Self::Note];

    pub fn name(self) -> &'static str {
        with_table!(self, sea_orm::EntityName::table_name(&entity::Entity))
    }

    pub fn key(self) -> &'static [&'static str] {
        match self {
            Self::Page => &["book_id", "number"],
            _ => &["id"],
        }
    }

    /// Returns the ordering key that the event of this row must have.
    pub fn ordering_key(self, row: &Json) -> String {
        let get = |column: &str| row[column].as_i64();
        let templated = match self {
            Self::Author | Self::Page => None,
            Self::Book | Self::Note => get("author_id").map(|id| format!("press.Author:{id}")),
            Self::Label => get("folder_id").map(|id| format!("press.Folder:{id}")),
            Self::Folder => get("parent_id")
                .zip(get("size"))
                .map(|(parent, size)| format!("press.Folder/{parent}/{size}")),
        };
        templated.unwrap_or_else(|| {
            let key = Vec::from_iter(self.key().iter().map(|column| row[*column].to_string()));
            format!("press.{self:?}:{}", key.join(":"))
        })
    }

    pub fn has_generated_keys(self) -> bool {
        self == Self::Label
    }

    fn columns(self) -> Vec<String> {
        use sea_orm::{Iden, Iterable};
        with_table!(
            self,
            entity::Column::iter()
                .map(|column| column.to_string())
                .collect()
        )
    }

    /// Returns an SQL expression that formats a row as JSON, like the images in events.
    fn image(self, backend: Backend, row: &str) -> String {
        let value = |column: &str| match (column, backend) {
            ("sold", Backend::MariaDb | Backend::MySql) => format!("{row}.sold = 1"),
            ("sold", Backend::Sqlite) => format!("json(iif({row}.sold, 'true', 'false'))"),
            _ => format!("{row}.{column}"),
        };
        let columns = self.columns();
        let fields: Vec<_> = columns
            .iter()
            .map(|column| format!("'{column}', {}", value(column)))
            .collect();
        let function = match backend {
            Backend::Postgres => "json_build_object",
            Backend::MariaDb | Backend::MySql | Backend::Sqlite => "json_object",
        };
        let object = format!("{function}({})", fields.join(", "));
        match backend {
            // sqlx cannot read MySQL's `JSON` type as text.
            Backend::MySql => format!("CAST({object} AS CHAR)"),
            _ => object,
        }
    }
}

/// Creates the tables, and triggers that log each row change in the transaction that makes it.
pub async fn create(t: &TestDb) {
    if t.backend == Backend::Postgres {
        set(t, "synchronous_commit = off").await;
        set(t, "deadlock_timeout = '20ms'").await;
    }
    for table in Table::ALL {
        with_table!(table, t.create_table(entity::Entity).await);
    }
    let id = match t.backend {
        Backend::Postgres => "BIGSERIAL PRIMARY KEY",
        Backend::MariaDb | Backend::MySql => "BIGINT AUTO_INCREMENT PRIMARY KEY",
        Backend::Sqlite => "INTEGER PRIMARY KEY AUTOINCREMENT",
    };
    t.execute(&format!(
        "CREATE TABLE shadow_log (id {id}, entity VARCHAR(20), operation VARCHAR(20), \
         before_image TEXT, after_image TEXT)"
    ))
    .await;
    for table in Table::ALL {
        for (operation, before, after) in [
            ("insert", None, Some("NEW")),
            ("update", Some("OLD"), Some("NEW")),
            ("delete", Some("OLD"), None),
        ] {
            log_changes(t, table, operation, [before, after]).await;
        }
    }
}

async fn log_changes(t: &TestDb, table: Table, operation: &str, images: [Option<&str>; 2]) {
    let [before, after] =
        images.map(|row| row.map_or("NULL".to_owned(), |row| table.image(t.backend, row)));
    let table = table.name();
    let log = format!(
        "INSERT INTO shadow_log (entity, operation, before_image, after_image) \
         VALUES ('{table}', '{operation}', {before}, {after});"
    );
    let trigger =
        format!("CREATE TRIGGER log_{table}_{operation} AFTER {operation} ON {table} FOR EACH ROW");
    t.execute(&match t.backend {
        Backend::Postgres => format!(
            "CREATE FUNCTION log_{table}_{operation}() RETURNS trigger LANGUAGE plpgsql \
             AS $$BEGIN {log} RETURN NULL; END$$; \
             {trigger} EXECUTE FUNCTION log_{table}_{operation}()"
        ),
        Backend::MariaDb | Backend::MySql => format!("{trigger} {log}"),
        Backend::Sqlite => format!("{trigger} BEGIN {log} END"),
    })
    .await;
}

/// Returns the table name and the image of every stored row.
pub async fn rows(t: &TestDb) -> Vec<(String, String)> {
    let selects = Table::ALL.map(|table| {
        let (image, table) = (table.image(t.backend, table.name()), table.name());
        let text = if t.backend == Backend::Postgres {
            "::text"
        } else {
            ""
        };
        format!("SELECT '{table}', {image}{text} FROM {table}")
    });
    let rows = t.rows(&selects.join(" UNION ALL ")).await;
    let read = |row: &sea_orm::QueryResult| {
        Ok::<_, DbErr>((row.try_get_by_index(0)?, row.try_get_by_index(1)?))
    };
    rows.iter()
        .map(|row| read(row).expect("two texts"))
        .collect()
}

/// Deletes all rows, log entries and events, and restarts the generated keys at 1.
pub async fn clear(t: &TestDb) {
    let tables = Table::ALL.iter().rev().map(|table| table.name()).chain([
        "shadow_log",
        "hare_outbox",
        "hare_history",
    ]);
    let deletes: String = tables
        .map(|table| format!("DELETE FROM {table};"))
        .collect();
    let label = Table::Label.name();
    t.execute(&match t.backend {
        // Citus cannot change a reference table after a parallel statement. Its workers' logs are
        // cleared in other transactions, which see the deletes only after the commit.
        Backend::Postgres => format!(
            "BEGIN; SET LOCAL citus.multi_shard_modify_mode = sequential; {deletes} COMMIT; \
             DELETE FROM shadow_log; SELECT setval('{label}_id_seq', 1, false)"
        ),
        // Foreign key checks are off because a parent folder and its children may be deleted in any
        // order.
        Backend::MariaDb | Backend::MySql => format!(
            "SET foreign_key_checks = 0; BEGIN; {deletes} COMMIT; SET foreign_key_checks = 1; \
             TRUNCATE {label}"
        ),
        Backend::Sqlite => {
            format!("BEGIN; {deletes} DELETE FROM sqlite_sequence WHERE name = '{label}'; COMMIT")
        }
    })
    .await;
}
