//! Generates the trigger function of an entity from `function.sql`.
//!
//! The function names only the entity's columns, so a new column stays out of events. PostgreSQL
//! records no dependency on them, so the function never blocks `ALTER TABLE`.

use itertools::Itertools;
use sea_orm::DbBackend;
use sea_orm::sea_query::ArrayType;

use super::catalog::{Outbox, StoredColumn, Table};
use super::session::{CONTEXT, HEADERS, ORIGIN_HEADER, RESERVED_PREFIX, SWITCH};
use super::view::table_behind;
use crate::capture::data::operation::Operation::{self, Delete, Insert, Update};
use crate::capture::data::{AnyEntity, Column, OnPool};
use crate::capture::engine::mark::{ANNOUNCED_ROWS, MARK, STATEMENT_ID};
use crate::capture::engine::postgres::json::{is_encodable, utc_date_time};
use crate::capture::engine::trigger_event::{KeyChecks, Target, insert_event};
use crate::capture::sql::{literal, quoted};
use crate::event::transaction;
use crate::sql::is_select;
use crate::store::write::transaction_id::{HEADERS_END_SQL, headers_start};

/// Declares the variables that [`prepare_row`] and [`insert_event`] use.
pub(super) const VARIABLES: &str = "hare_headers text; hare_changed json; hare_now timestamptz; \
    hare_occurred_at text; hare_random text; hare_id_high text; hare_id_low bigint;";

/// Identifies the version of the SQL that is the same for all entities. Raise the number when you
/// change that SQL. Any change to a function's text makes the installed one stale.
const REVISION: &str = "-- Revision 2.";

/// Separates [`Function::logic`] from the notification in the function's body.
const WAKEUP_COMMENT: &str = "\n  -- Wakeup\n";

const END: &str = "  RETURN NULL;\nEND\n";

/// The trigger function that an entity needs for the current state of its table.
pub(super) struct Function {
    /// The start of the body, [without transaction ids](without_transaction_ids). An installed
    /// function that starts differently needs a refresh.
    pub(super) logic: String,
    /// Whether the body adds the transaction id to each event.
    pub(super) has_transaction_ids: bool,
    /// The statement that wakes the relays, or an empty string.
    pub(super) notification: String,
    /// Further `SET` clauses for `CREATE FUNCTION`.
    pub(super) settings: &'static str,
    /// A statement that inserts no event, but fails if the function's SQL would.
    pub(super) dry_run: String,
}

impl Function {
    /// Generates the function, or returns the reason why that is impossible.
    pub(super) fn new(entity: &AnyEntity, table: &Table) -> Result<Self, String> {
        check_declaration(entity)?;
        if let Some(obstacle) = &table.obstacle {
            return Err(format!("`{}` {obstacle}: {OPT_OUT}", entity.table));
        }
        if table.is_outbox() {
            return Err(format!("`{}` is an outbox: {OPT_OUT}", entity.table));
        }
        let columns = stored_columns(entity, table)?;
        let target = target(entity, table)?;
        let schemas = schemas(entity, table, &columns)?;
        let needs_rust = || format!("only Rust can encode its events: {OPT_OUT}");
        let event = |operation, clauses: &str| {
            insert_event(entity, &target, operation, clauses).ok_or_else(needs_rust)
        };
        // PL/pgSQL caches the column types of `old` and `new` in its plans. With this condition,
        // `ALTER TABLE` invalidates a plan, for example if it replaces an enum.
        let depends_on_table = format!("{} IS NOT NULL", table.regclass());
        let differs = |column| format!("{depends_on_table} AND {}", differs(column));
        let if_captured = |operation: Operation| {
            if entity.operations.contains(operation) {
                event(operation, &format!(" WHERE {depends_on_table}"))
            } else {
                Ok("NULL".to_owned())
            }
        };
        // The library lists assigned fields, which a generated column never is.
        let changed_fields = columns
            .iter()
            .filter(|(_, stored)| !stored.is_generated)
            .map(|(column, _)| {
                let field = literal(column.field);
                format!("CASE WHEN {} THEN {field} END", differs(column))
            })
            .join(", ");
        let key_differs = entity.key().map(differs).join(" OR ");
        let checks = KeyChecks::new(entity, &depends_on_table).ok_or_else(needs_rust)?;
        let insert = format!("{}{}", checks.insert, if_captured(Insert)?);
        let update = format!("{}{}", checks.update, if_captured(Update)?);
        let delete = format!("{}{}", checks.delete, if_captured(Delete)?);
        let logic = format!(
            include_str!("function.sql"),
            ANNOUNCED_ROWS = ANNOUNCED_ROWS,
            CONTEXT = CONTEXT,
            HEADERS = HEADERS,
            MARK = MARK,
            ORIGIN_HEADER = ORIGIN_HEADER,
            RESERVED_PREFIX = RESERVED_PREFIX,
            REVISION = REVISION,
            STATEMENT_ID = STATEMENT_ID,
            SWITCH = SWITCH,
            VARIABLES = VARIABLES,
            table_behind_relation = table_behind("hare_relation"),
            prepare = prepare_row(entity, table, &columns, &schemas),
            changed_fields = changed_fields,
            key_differs = key_differs,
            insert = insert,
            update = update,
            delete = delete,
        );
        let no_rows = format!(" FROM {0} AS old, {0} AS new WHERE false", table.name);
        // A process that only migrates may have no wakeup, and must not remove the application's.
        let installed = table.function.as_ref().map(|old| split_body(&old.body).1);
        Ok(Self {
            logic,
            // A process that only migrates must not remove the application's ids either.
            has_transaction_ids: transaction::is_enabled() || table.has_transaction_ids(),
            notification: notification(entity)
                .unwrap_or_else(|| installed.unwrap_or_default().to_owned()),
            settings: settings(&columns),
            dry_run: event(Update, &no_rows)?,
        })
    }

    pub(super) fn body(&self) -> String {
        let mut logic = self.logic.clone();
        if self.has_transaction_ids {
            for (plain, with_id) in transaction_id_edits() {
                logic = logic.replacen(&plain, &with_id, 1);
            }
        }
        [&logic, WAKEUP_COMMENT, &self.notification, END].concat()
    }
}

/// Returns the parts of `function.sql` that differ with transaction ids, each with its replacement.
fn transaction_id_edits() -> [(String, String); 2] {
    let revision = format!("{}, with transaction ids.", REVISION.trim_end_matches('.'));
    let headers = format!(r#"{{"{ORIGIN_HEADER}":"trigger"}}"#);
    let start = headers_start(&headers);
    [
        (REVISION.to_owned(), revision),
        (
            format!("hare_headers := '{headers}';"),
            format!("hare_headers := '{start}' || {HEADERS_END_SQL};"),
        ),
    ]
}

/// Returns the `logic` of an installed function as it would be without transaction ids.
pub(super) fn without_transaction_ids(logic: &str) -> String {
    let mut logic = logic.to_owned();
    for (plain, with_id) in transaction_id_edits() {
        logic = logic.replacen(&with_id, &plain, 1);
    }
    logic
}

/// Returns true if the function with `body` accepts the marks of a [view](super::view).
pub(super) fn recognises_views(body: &str) -> bool {
    body.contains("\n-- Revision ")
}

/// Returns the logic and the notification of a [`Function::body`].
pub(super) fn split_body(body: &str) -> (&str, &str) {
    body.strip_suffix(END)
        .and_then(|start| start.rsplit_once(WAKEUP_COMMENT))
        .unwrap_or((body, ""))
}

const OPT_OUT: &str = "set `triggers = false` on the entity";

/// Returns the reason why the entity's options or field types rule out triggers. The derive has
/// already rejected what it can see, which excludes profiles and types.
pub(super) fn check_declaration(entity: &AnyEntity) -> Result<(), String> {
    if let Some(error) = &entity.config_error {
        return Err(error.to_string());
    }
    let images = entity.image_columns().filter(|_| entity.has_images());
    let copied = entity.outbox_columns().map(|(_, source)| source);
    let is_json = |column: &&Column| has_element(column, &ArrayType::Json);
    let rust_only = images
        .chain(entity.key())
        .chain(entity.tracked_columns())
        .chain(entity.routing_columns())
        .find(|column| !is_encodable(column))
        .or_else(|| entity.key().chain(copied).find(is_json));
    let reason = if entity.has_callbacks() {
        "a trigger cannot call the Rust functions that it or its profile sets, such as `extend`, \
         `sink` or `topic_with`"
            .to_owned()
    } else if entity.on_pool == OnPool::NonAtomic {
        "its `on_pool = \"non_atomic\"` writes would get two events".to_owned()
    } else if let Some(column) = rust_only {
        format!("only Rust can encode its field `{}`", column.field)
    } else {
        return Ok(());
    };
    Err(format!("{reason}: change that, or {OPT_OUT}"))
}

fn has_element(column: &Column, element: &ArrayType) -> bool {
    column.kind.as_ref().map(|kind| &kind.element) == Some(element)
}

type Columns<'a> = Vec<(&'a Column, &'a StoredColumn)>;

/// Pairs each of the model's columns with its catalog entry.
fn stored_columns<'a>(entity: &'a AnyEntity, table: &'a Table) -> Result<Columns<'a>, String> {
    let pair = |column: &'a Column| match table.column(column.name) {
        None => Err(format!(
            "`{}` has no column `{}`: run the application's migrations first",
            entity.table, column.name
        )),
        // <https://www.postgresql.org/docs/18/trigger-definition.html>
        Some(stored) if stored.is_virtual => Err(format!(
            "a trigger cannot read the virtual generated column `{}`: make it `STORED`",
            column.name
        )),
        Some(stored) => Ok((column, stored)),
    };
    entity.model_columns().map(pair).collect()
}

/// Returns the qualified names of the tables that receive the entity's events.
fn target(entity: &AnyEntity, table: &Table) -> Result<Target, String> {
    if table.outboxes.len() < entity.outboxes().count() {
        let mut names = entity.outboxes().map(|outbox| &outbox.table);
        let alternative = if table.was_installed() {
            "; to stop capturing instead, run `capture::triggers::remove`"
        } else {
            ""
        };
        return Err(format!(
            "`{}` is missing: first run `hare_seaorm_migration::recommended_migrations()`, or \
             the migration of a custom outbox{alternative}",
            names.join("` or `")
        ));
    }
    if let Some(outbox) = table.outboxes.iter().find(|outbox| !outbox.is_writable) {
        return Err(format!(
            "triggers run as the table's owner, who cannot write events: run \
             `GRANT INSERT ON {} TO {}`, and grant `USAGE` on its schema",
            outbox.name,
            quoted(&table.owner)
        ));
    }
    let outbox = &table.outboxes[0];
    let columns = outbox.columns.iter();
    Ok(Target {
        outbox: outbox.name.clone(),
        history: table.outboxes.get(1).map(|history| history.name.clone()),
        column_types: columns
            .filter(|(_, stored)| stored.has_custom_type())
            .map(|(name, stored)| (name.clone(), stored.qualified_type()))
            .collect(),
    })
}

/// Returns the schemas of the tables and types that the function names, or the missing grant if the
/// table's owner cannot use one.
fn schemas<'a>(
    entity: &AnyEntity,
    table: &'a Table,
    columns: &Columns<'a>,
) -> Result<Vec<&'a str>, String> {
    let copied = entity
        .outbox_columns()
        .filter_map(|(column, _)| table.outboxes.first()?.columns.get(column.name));
    let types = columns.iter().map(|(_, stored)| *stored).chain(copied);
    let schemas = types
        .map(|stored| stored.type_schema.as_str())
        .chain([table.schema.as_str()])
        .chain(table.outboxes.iter().map(|outbox| outbox.schema.as_str()))
        .unique()
        .collect_vec();
    let denied = table.denied_schemas.iter();
    let denied = denied.filter(|name| schemas.contains(&name.as_str()));
    let denied = denied.map(|name| quoted(name)).join(", ");
    if denied.is_empty() {
        return Ok(schemas);
    }
    Err(format!(
        "triggers run as the table's owner, who cannot use the schema of the table or of a \
         column's type: run `GRANT USAGE ON SCHEMA {denied} TO {}`",
        quoted(&table.owner)
    ))
}

/// Returns a condition that holds if an update changed the column's bytes. Unlike
/// `IS DISTINCT FROM`, it needs no equality operator and ignores collations.
fn differs(column: &Column) -> String {
    let name = quoted(column.name);
    format!("NOT record_image_eq(ROW(old.{name}), ROW(new.{name}))")
}

/// Returns a condition that holds if the row belongs to `table`, which is SQL for an OID, and has
/// the expected columns and types.
fn row_check(table: &str, columns: &Columns<'_>) -> String {
    let checks = columns.iter().map(|(column, stored)| {
        let (name, expected) = (quoted(column.name), literal(&stored.qualified_type()));
        format!("pg_typeof(old.{name}) = CAST({expected} AS regtype)")
    });
    format!("hare_table = {table} AND {}", checks.format(" AND "))
}

/// Returns statements that fail unless the row passes the [`row_check`] and the outboxes exist, and
/// that then generate the event's time and its version 7 UUID. The table's name can also belong to
/// a [view](super::view) of it.
///
/// The check of the table also stops a role that was granted `EXECUTE` from attaching the function
/// to its own table. The `EXCEPTION` block writes nothing, so it consumes no transaction ID.
fn prepare_row(
    entity: &AnyEntity,
    table: &Table,
    columns: &Columns<'_>,
    schemas: &[&str],
) -> String {
    let label = &entity.label;
    let outbox_checks = table.outboxes.iter().map(|Outbox { name, .. }| {
        let message = literal(&format!(
            "the capture triggers of `{label}` cannot write events, because {name} is missing: run \
             its migration, run `hare_seaorm::capture::triggers::refresh` if it has moved, or stop \
             capturing with `hare_seaorm::capture::triggers::remove`"
        ));
        format!(
            "IF hare_is_valid AND to_regclass({}) IS NULL THEN
        RAISE object_not_in_prerequisite_state USING MESSAGE = {message};
      END IF;",
            literal(name)
        )
    });
    let denied = literal(&format!(
        "the capture triggers of `{label}` run as the table's owner, who cannot use the schema of \
         a table or type: run `GRANT USAGE ON SCHEMA "
    ));
    let message = literal(&format!(
        "the capture triggers of `{label}` are stale, because its table has changed: run \
         `hare_seaorm::capture::triggers::refresh`, or write without events after \
         `SET LOCAL {SWITCH} = off`"
    ));
    format!(
        "BEGIN
      hare_is_valid := {table_check};
      IF NOT hare_is_valid THEN hare_is_valid := {view_check}; END IF;
      {outbox_checks}
    EXCEPTION WHEN insufficient_privilege THEN
      RAISE insufficient_privilege USING MESSAGE = concat({denied},
        (SELECT string_agg(quote_ident(nspname), ', ') FROM pg_namespace
          WHERE nspname IN ({schemas}) AND NOT has_schema_privilege(oid, 'USAGE')),
        ' TO ', quote_ident(current_user), '`');
    WHEN syntax_error_or_access_rule_violation OR invalid_schema_name THEN
      hare_is_valid := false;
    END;
    IF hare_is_valid IS NOT TRUE THEN
      RAISE object_not_in_prerequisite_state USING MESSAGE = {message};
    END IF;
    hare_now := clock_timestamp();
    hare_occurred_at := to_json({time});
    hare_random := encode(uuid_send(gen_random_uuid()), 'hex');
    hare_id_high := lpad(to_hex(CAST(floor(date_part('epoch', hare_now) * 1000) AS bigint)),
      12, '0') || '7' || left(hare_random, 3);
    hare_id_low := CAST(CAST('x8' || right(hare_random, 15) AS bit(64)) AS bigint);",
        outbox_checks = outbox_checks.format("\n      "),
        table_check = row_check(&table.regclass(), columns),
        view_check = row_check(&table_behind(&table.regclass()), columns),
        schemas = schemas.iter().map(|name| literal(name)).format(", "),
        time = utc_date_time("hare_now"),
    )
}

/// Returns the settings of a sqlx session if a string field reads a column of another type, such as
/// an `interval`. Its text would otherwise depend on the writer's session.
fn settings(columns: &Columns<'_>) -> &'static str {
    let is_converted = |(column, stored): &(&Column, &StoredColumn)| {
        has_element(column, &ArrayType::String) && !stored.is_text
    };
    if columns.iter().any(is_converted) {
        " SET TimeZone = 'UTC' SET DateStyle = 'ISO, MDY' SET extra_float_digits = 2 \
         SET IntervalStyle FROM CURRENT SET bytea_output FROM CURRENT SET lc_monetary FROM CURRENT"
    } else {
        ""
    }
}

/// Returns the statement that signals the outbox's wakeup, if SQL can do that.
fn notification(entity: &AnyEntity) -> Option<String> {
    let statement = (entity.outbox.wakeup)()?.in_transaction(DbBackend::Postgres, &[])?;
    is_select(&statement.sql).then(|| format!("  PERFORM FROM ({statement}) AS notified;\n"))
}
