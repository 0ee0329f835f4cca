//! Finds capture triggers on tables that must produce no events.
//!
//! Triggers on the library's tables are found through the catalog, because those tables need not
//! have entities. Tested in `tests/triggers/library_tables.rs`.

use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement};
use serde_json::Value;

use super::catalog::{ROW_TRIGGER, Table};
use crate::capture::data::AnyEntity;
use crate::capture::data::coverage::OUTBOX_SIGNATURE;
use crate::capture::schema::registry;
use crate::connection::Conn;
use crate::error::library_tables;

/// The capture triggers on one of the library's tables.
pub(super) struct LibraryTriggers {
    pub(super) table: String,
    /// The trigger function, quoted and qualified.
    pub(super) function: String,
    /// Whether the current role can drop the function.
    pub(super) is_owned: bool,
}

impl LibraryTriggers {
    /// Searches the `search_path` and the schemas of the program's outboxes. Other schemas may
    /// belong to other applications.
    pub(super) async fn find(conn: Conn<'_>) -> Result<Vec<Self>, DbErr> {
        let sql = format!(
            "SELECT CAST(CAST(c.oid AS regclass) AS text), \
               format('%s.%I', CAST(f.pronamespace AS regnamespace), f.proname), \
               pg_has_role(f.proowner, 'USAGE') \
             FROM pg_catalog.pg_trigger t \
             JOIN pg_catalog.pg_proc f ON f.oid = t.tgfoid \
             JOIN pg_catalog.pg_class c ON c.oid = t.tgrelid \
             JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace \
             WHERE t.tgname = '{ROW_TRIGGER}' AND t.tgparentid = 0 \
               AND starts_with(f.proname, 'hare_capture_') \
               AND (pg_table_is_visible(c.oid) OR to_jsonb(n.nspname) <@ CAST($1 AS jsonb)) \
               AND (to_jsonb(c.relname) <@ CAST($2 AS jsonb) OR CAST($3 AS jsonb) <@ \
                 (SELECT jsonb_agg(attname) FROM pg_catalog.pg_attribute WHERE attrelid = c.oid)) \
             ORDER BY 1"
        );
        let schemas: Value = registry::all()
            .map(|entity| &entity.outbox.table)
            .chain(registry::on_library_tables().map(|entity| &entity.table))
            .filter_map(|table| table.schema.clone())
            .collect();
        let lists = [
            schemas,
            Value::from_iter(library_tables()),
            Value::from_iter(OUTBOX_SIGNATURE),
        ];
        let values = lists.map(|list| sea_orm::Value::from(list.to_string()));
        let query = Statement::from_sql_and_values(DbBackend::Postgres, sql, values);
        let mut found = Vec::new();
        for row in conn.query_all_raw(query).await? {
            let (table, function, is_owned) = row.try_get_many_by_index()?;
            found.push(Self {
                table,
                function,
                is_owned,
            });
        }
        Ok(found)
    }
}

/// Returns a warning for each of the library's tables that has triggers, and for each of `entities`
/// that has triggers although its profile leaves it out. `conn` must be PostgreSQL.
///
/// Each pair is the table's name or the entity's label, and the warning.
pub(crate) async fn warnings(
    conn: Conn<'_>,
    entities: &[&'static AnyEntity],
) -> Result<Vec<(String, String)>, DbErr> {
    let mut warnings = Vec::new();
    for LibraryTriggers { table, .. } in LibraryTriggers::find(conn).await? {
        let warning = format!(
            "the library's table `{table}` has capture triggers, so events can produce more events \
             without end: run `capture::triggers::refresh` as the table's owner"
        );
        warnings.push((table, warning));
    }
    for entity in entities {
        let is_wanted = entity.is_selected() || registry::wants_triggers(&entity.table);
        if !is_wanted
            && let Some(table) = Table::read(conn, entity).await?
            && table.was_installed()
        {
            let warning = format!(
                "the profile's `ENTITIES` leaves out `{entity}`, but its capture triggers still \
                 produce events: run `capture::triggers::remove` with `only` for this entity"
            );
            warnings.push((entity.label.clone(), warning));
        }
    }
    Ok(warnings)
}
