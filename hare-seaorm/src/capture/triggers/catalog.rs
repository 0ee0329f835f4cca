//! Reads an entity's table, outboxes and installed triggers from the catalog.
//!
//! It takes one query, unless the table has been replaced or the database has an extension.

use std::collections::BTreeMap;

use sea_orm::{ConnectionTrait, DbBackend, DbErr, FromQueryResult, Statement};
use serde::Deserialize;
use sha2::{Digest, Sha256};

use super::view::table_behind;
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::coverage::OUTBOX_SIGNATURE;
pub(super) use crate::capture::engine::mark::ROW_TRIGGER;
use crate::capture::engine::trigger_event::Target;
use crate::capture::schema::registry;
use crate::capture::sql::{MAX_IDENTIFIER_LEN, literal, quoted, quoted_table};
use crate::connection::{Conn, Extension};
use crate::event::transaction::TRANSACTION_ID_HEADER;

/// A captured table.
#[derive(Deserialize)]
pub(super) struct Table {
    /// Quoted and qualified.
    pub(super) name: String,
    pub(super) schema: String,
    columns: BTreeMap<String, StoredColumn>,
    pub(super) owner: String,
    /// The schemas on which the owner lacks `USAGE`, among those of the table and all column types.
    pub(super) denied_schemas: Vec<String>,
    is_view: bool,
    /// Whether the database has an [`Extension`].
    has_extensions: bool,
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
    /// The table that this [view](super::view) stands for, if that has capture triggers.
    #[serde(skip)]
    pub(super) viewed: Option<ViewedTable>,
    /// The tables that had this name before, and still call its function although no entity needs
    /// that. Quoted and qualified.
    #[serde(skip)]
    pub(super) predecessors: Vec<String>,
}

/// A table with capture triggers, which an entity writes through a view.
#[derive(FromQueryResult)]
pub(super) struct ViewedTable {
    /// Quoted and qualified.
    pub(super) name: String,
    /// The name as the session would write it.
    pub(super) short_name: String,
    /// The bits of `pg_trigger.tgtype` of its row trigger.
    pub(super) kind: i16,
    /// Whether the row trigger is enabled, also on all partitions.
    pub(super) is_enabled: bool,
    pub(super) function_body: String,
}

impl ViewedTable {
    async fn read(conn: Conn<'_>, view: &Table) -> Result<Option<Self>, DbErr> {
        let sql = format!(
            "SELECT format('%I.%I', n.nspname, c.relname) AS name, \
               CAST(CAST(c.oid AS regclass) AS text) AS short_name, \
               t.tgtype AS kind, f.prosrc AS function_body, \
               NOT EXISTS (SELECT FROM pg_catalog.pg_trigger p \
                 WHERE p.tgname = t.tgname AND p.tgenabled NOT IN ('O', 'A') \
                   AND p.tgrelid = ANY (c.oid \
                     || ARRAY(SELECT CAST(relid AS oid) FROM pg_partition_tree(c.oid)))) \
               AS is_enabled \
             FROM pg_catalog.pg_trigger t \
             JOIN pg_catalog.pg_proc f ON f.oid = t.tgfoid \
             JOIN pg_catalog.pg_class c ON c.oid = t.tgrelid \
             JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace \
             WHERE t.tgrelid = {} AND t.tgname = '{ROW_TRIGGER}' AND t.tgparentid = 0 \
               AND starts_with(f.proname, 'hare_capture_')",
            table_behind("to_regclass($1)")
        );
        let query = Statement::from_sql_and_values(DbBackend::Postgres, sql, [(&view.name).into()]);
        let row = conn.query_one_raw(query).await?;
        row.map(|row| Self::from_query_result(&row, "")).transpose()
    }
}

#[derive(Deserialize)]
pub(super) struct StoredColumn {
    pub(super) type_schema: String,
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
    pub(super) schema: String,
    pub(super) columns: BTreeMap<String, StoredColumn>,
    /// Whether the owner of the captured table can insert.
    pub(super) is_writable: bool,
    /// Whether the current role can select.
    pub(super) is_readable: bool,
}

#[derive(Deserialize)]
pub(super) struct InstalledFunction {
    pub(super) body: String,
    /// Lists the [newly published](super::emitted) columns.
    pub(super) comment: Option<String>,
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
    /// Whether its function writes transaction ids. False for a trigger on a partition.
    has_transaction_ids: bool,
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

    /// Returns true if the installed function writes transaction ids. After a change of the table's
    /// name or owner, only the triggers lead to that function.
    pub(super) fn has_transaction_ids(&self) -> bool {
        let function = self.function.as_ref();
        function.is_some_and(|function| function.body.contains(TRANSACTION_ID_HEADER))
            || self
                .triggers
                .iter()
                .any(|trigger| trigger.has_transaction_ids)
    }

    /// Returns `None` if the entity's table does not exist.
    pub(super) async fn read(conn: Conn<'_>, entity: &AnyEntity) -> Result<Option<Self>, DbErr> {
        let target = Target::declared(entity);
        let values = [
            quoted_table(entity).into(),
            target.outbox.into(),
            target.history.into(),
            function_name(&entity.table.table).into(),
            TRANSACTION_ID_HEADER.into(),
        ];
        let sql = include_str!("catalog.sql");
        let query = Statement::from_sql_and_values(DbBackend::Postgres, sql, values);
        let Some(row) = conn.query_one_raw(query).await? else {
            return Ok(None);
        };
        let mut table: Self = serde_json::from_str(&row.try_get_by_index::<String>(0)?)
            .map_err(|error| DbErr::Json(error.to_string()))?;
        if table.is_view {
            table.viewed = ViewedTable::read(conn, &table).await?;
        }
        if table.has_extensions {
            for extension in Extension::installed(conn).await? {
                if extension.manages(conn, &table.name).await? {
                    let kind = extension.table_kind();
                    let mut obstacle = format!("is {kind}, whose rows are in other tables");
                    if table.was_installed() {
                        obstacle += " (`capture::triggers::remove` drops the installed triggers)";
                    }
                    table.obstacle = Some(obstacle);
                }
            }
        }
        let function = table.qualified_function(entity);
        let calls_function = |trigger: &InstalledTrigger| trigger.qualified_function() == function;
        if table.function.is_some() && !table.root_triggers().any(calls_function) {
            table.predecessors = table.read_predecessors(conn, &function).await?;
        }
        Ok(Some(table))
    }

    /// Searches only this table's schema. A table in another one may belong to another tenant.
    async fn read_predecessors(
        &self,
        conn: Conn<'_>,
        function: &str,
    ) -> Result<Vec<String>, DbErr> {
        let sql = format!(
            "SELECT CAST(c.relname AS text) FROM pg_catalog.pg_trigger t \
             JOIN pg_catalog.pg_proc f ON f.oid = t.tgfoid \
             JOIN pg_catalog.pg_class c ON c.oid = t.tgrelid AND c.relnamespace = f.pronamespace \
             WHERE f.oid = to_regprocedure($1) AND t.tgname = '{ROW_TRIGGER}' \
               AND t.tgparentid = 0 ORDER BY 1"
        );
        let function = format!("{function}()");
        let query = Statement::from_sql_and_values(DbBackend::Postgres, sql, [function.into()]);
        let mut names = Vec::new();
        for row in conn.query_all_raw(query).await? {
            let name: String = row.try_get_by_index(0)?;
            if !registry::all().any(|other| other.has_triggers && other.table.table == name) {
                names.push(qualified(&self.schema, &name));
            }
        }
        Ok(names)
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
        self.function.is_some() || self.has_row_trigger()
    }

    pub(super) fn has_row_trigger(&self) -> bool {
        self.root_triggers()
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
