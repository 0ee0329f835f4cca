//! Reads an entity's table, outboxes and installed triggers from the catalog, in one query.

use std::collections::BTreeMap;

use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement};
use serde::Deserialize;
use sha2::{Digest, Sha256};

use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::coverage::OUTBOX_SIGNATURE;
use crate::capture::engine::trigger_event::Target;
use crate::capture::sql::{MAX_IDENTIFIER_LEN, literal, quoted, quoted_table};
use crate::connection::Conn;

/// The name of the row trigger.
pub(super) const ROW_TRIGGER: &str = "0_hare";

/// A captured table.
#[derive(Deserialize)]
pub(super) struct Table {
    /// Quoted and qualified.
    pub(super) name: String,
    schema: String,
    columns: BTreeMap<String, StoredColumn>,
    pub(super) owner: String,
    /// Why triggers cannot see all writes, as the predicate of a sentence.
    pub(super) obstacle: Option<String>,
    /// The outbox and then the history table, if they exist.
    pub(super) outboxes: Vec<Outbox>,
    /// The function called [`function_name`]. One that another role owns is not trusted.
    pub(super) function: Option<InstalledFunction>,
    /// The library's triggers on the table and its partitions, except those of a parent table.
    pub(super) triggers: Vec<InstalledTrigger>,
    /// The partitions without a `TRUNCATE` trigger, which they do not inherit.
    pub(super) new_partitions: Vec<String>,
    /// Whether a setting of the current session keeps the triggers from writing events.
    pub(super) is_switched_off: bool,
}

#[derive(Deserialize)]
pub(super) struct StoredColumn {
    type_schema: String,
    type_name: String,
    /// Whether the column is a string or an enum, whose text does not depend on settings.
    pub(super) is_text: bool,
    pub(super) is_generated: bool,
    pub(super) is_virtual: bool,
}

impl StoredColumn {
    pub(super) fn qualified_type(&self) -> String {
        qualified(&self.type_schema, &self.type_name)
    }

    pub(super) fn has_custom_type(&self) -> bool {
        self.type_schema != "pg_catalog"
    }
}

#[derive(Deserialize)]
pub(super) struct Outbox {
    /// Quoted and qualified.
    pub(super) name: String,
    pub(super) columns: BTreeMap<String, StoredColumn>,
    /// Whether the owner of the captured table can insert.
    pub(super) is_writable: bool,
    /// Whether the current role can select.
    pub(super) is_readable: bool,
}

#[derive(Deserialize)]
pub(super) struct InstalledFunction {
    pub(super) body: String,
    /// Whether it is `SECURITY DEFINER` with a safe `search_path`.
    pub(super) is_secured: bool,
    /// Whether a role other than the owner has `EXECUTE`.
    pub(super) is_granted: bool,
}

#[derive(Deserialize)]
pub(super) struct InstalledTrigger {
    pub(super) name: String,
    /// The bits of `pg_trigger.tgtype`.
    pub(super) kind: u8,
    /// False for a trigger on a partition.
    pub(super) is_on_root: bool,
    pub(super) is_enabled: bool,
    function: (String, String),
}

impl InstalledTrigger {
    pub(super) fn qualified_function(&self) -> String {
        qualified(&self.function.0, &self.function.1)
    }
}

impl Table {
    pub(super) fn is_outbox(&self) -> bool {
        OUTBOX_SIGNATURE
            .into_iter()
            .all(|name| self.column(name).is_some())
    }

    /// Returns `None` if the entity's table does not exist.
    pub(super) async fn read(conn: Conn<'_>, entity: &AnyEntity) -> Result<Option<Self>, DbErr> {
        let target = Target::declared(entity);
        let values = [
            quoted_table(entity).into(),
            target.outbox.into(),
            target.history.into(),
            function_name(&entity.table.table).into(),
        ];
        let sql = include_str!("catalog.sql");
        let query = Statement::from_sql_and_values(DbBackend::Postgres, sql, values);
        let Some(row) = conn.query_one_raw(query).await? else {
            return Ok(None);
        };
        serde_json::from_str(&row.try_get_by_index::<String>(0)?)
            .map_err(|error| DbErr::Json(error.to_string()))
    }

    /// Returns the column that `name` refers to in SQL, which truncates a long name.
    pub(super) fn column(&self, name: &str) -> Option<&StoredColumn> {
        self.columns
            .get(&name[..name.floor_char_boundary(MAX_IDENTIFIER_LEN)])
    }

    /// Returns a constant for the table's OID. A cached plan that contains it depends on the table.
    pub(super) fn regclass(&self) -> String {
        format!("CAST({} AS regclass)", literal(&self.name))
    }

    pub(super) fn root_triggers(&self) -> impl Iterator<Item = &InstalledTrigger> {
        self.triggers.iter().filter(|trigger| trigger.is_on_root)
    }

    /// Returns true if triggers were installed and not removed. A renamed table keeps its triggers,
    /// and a table that was dropped and created again keeps its function. Only the row trigger
    /// counts, because a detached partition keeps its parent's `TRUNCATE` trigger.
    pub(super) fn was_installed(&self) -> bool {
        self.function.is_some()
            || self
                .root_triggers()
                .any(|trigger| trigger.name == ROW_TRIGGER)
    }

    /// Returns the name that the table's trigger function should have.
    pub(super) fn qualified_function(&self, entity: &AnyEntity) -> String {
        qualified(&self.schema, &function_name(&entity.table.table))
    }
}

fn qualified(schema: &str, name: &str) -> String {
    format!("{}.{}", quoted(schema), quoted(name))
}

/// Returns the name of the trigger function of `table`. A hash replaces a name that is too long.
fn function_name(table: &str) -> String {
    let name = format!("hare_capture_{table}");
    if name.len() <= MAX_IDENTIFIER_LEN {
        return name;
    }
    format!("hare_capture_{}", hex::encode(&Sha256::digest(table)[..16]))
}
