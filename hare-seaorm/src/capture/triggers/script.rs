//! The DDL that creates, updates or drops the triggers of one table.
//!
//! A script is one idempotent `DO` block, so it is atomic on a pool, behind a pooler and in `psql`.

use std::time::Duration;

use itertools::Itertools;

use super::catalog::{ROW_TRIGGER, Table, ViewedTable};
use super::emitted;
use super::function::{Function, VARIABLES};
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::engine::mark::{self, ANNOUNCED_ROWS, MARK};
use crate::capture::sql::literal;

/// The advisory lock that serializes scripts: `haretrig` in ASCII.
const LOCK_KEY: i64 = i64::from_be_bytes(*b"haretrig");

// The bits of `pg_trigger.tgtype`:
// <https://github.com/postgres/postgres/blob/master/src/include/catalog/pg_trigger.h>.
const ROW: u8 = 1;
const BEFORE: u8 = 2;
const INSERT: u8 = 4;
const DELETE: u8 = 8;
const UPDATE: u8 = 16;
const TRUNCATE: u8 = 32;

/// A trigger that the entity's table needs.
struct Trigger {
    /// Triggers fire in the order of their names, and the row trigger must precede any that writes
    /// the row again (<https://www.postgresql.org/docs/current/sql-createtrigger.html>).
    name: &'static str,
    kind: u8,
    /// The part of `CREATE TRIGGER` between the name and `EXECUTE`.
    definition: String,
}

fn triggers(entity: &AnyEntity, table: &Table) -> Vec<Trigger> {
    let (name, operations) = (&table.name, entity.operations);
    // A move between partitions changes a fixed column through a delete and an insert.
    let checks_keys = entity.has_fixed_columns();
    let (events, bits): (Vec<&str>, Vec<u8>) = [
        (operations.insert || checks_keys).then_some(("INSERT", INSERT)),
        (operations.update || checks_keys || entity.has_fixed_key()).then_some(("UPDATE", UPDATE)),
        (operations.delete || checks_keys).then_some(("DELETE", DELETE)),
    ]
    .into_iter()
    .flatten()
    .unzip();
    // `WHEN` only saves the call for the usual mark. The function checks the mark again.
    let mark = mark::value(&[table.regclass()]);
    let rows = Trigger {
        name: ROW_TRIGGER,
        kind: ROW | bits.iter().sum::<u8>(),
        definition: format!(
            "AFTER {} ON {name} FOR EACH ROW WHEN (pg_trigger_depth() > 0 \
             OR current_setting('{MARK}', true) IS DISTINCT FROM {mark})",
            events.join(" OR ")
        ),
    };
    let generic_insert = operations.insert.then(|| Trigger {
        name: "0_hare_insert",
        kind: INSERT,
        definition: format!(
            "AFTER INSERT ON {name} WHEN (current_setting('{ANNOUNCED_ROWS}', true) <> '')"
        ),
    });
    let truncate = operations.delete.then(|| Trigger {
        name: "0_hare_truncate",
        kind: BEFORE | TRUNCATE,
        definition: format!("BEFORE TRUNCATE ON {name}"),
    });
    itertools::chain!([rows], generic_insert, truncate).collect()
}

/// Returns true if `table` has its function and exactly the triggers that `entity` needs.
pub(super) fn is_complete(entity: &AnyEntity, table: &Table) -> bool {
    let function = table.qualified_function(entity);
    let installed = table
        .root_triggers()
        .filter(|trigger| trigger.qualified_function() == function)
        .map(|trigger| (trigger.name.as_str(), trigger.kind));
    let needed = triggers(entity, table);
    let needed = needed.iter().map(|trigger| (trigger.name, trigger.kind));
    table.function.is_some() && installed.sorted().eq(needed)
}

/// Returns true if the row trigger of `viewed` fires for every operation that `entity` captures.
pub(super) fn covers_operations(entity: &AnyEntity, view: &Table, viewed: &ViewedTable) -> bool {
    let needed = i16::from(triggers(entity, view)[0].kind);
    viewed.kind & needed == needed
}

/// Returns a script that drops the table's triggers and their function.
pub(super) fn remove(entity: &AnyEntity, table: &Table, lock_timeout: Duration) -> String {
    block(&drop_triggers(entity, table), lock_timeout)
}

/// Returns a script that drops `function`, which is quoted and qualified, and its triggers.
pub(super) fn remove_function(function: &str, lock_timeout: Duration) -> String {
    let step = format!("DROP FUNCTION IF EXISTS {function}() CASCADE;");
    block(&step, lock_timeout)
}

/// Returns a script that installs `function`. It locks the table against writes only if the
/// triggers themselves have to be created.
pub(super) fn install(
    entity: &AnyEntity,
    table: &Table,
    function: &Function,
    lock_timeout: Duration,
) -> String {
    let name = format!("{}()", table.qualified_function(entity));
    let mut steps = vec![create_function(&name, function), secure(&name, table)];
    if let Some(old) = &table.function {
        steps.extend(emitted::record(entity, &name, old, &function.logic));
    }
    if !is_complete(entity, table) || table.triggers.iter().any(|trigger| !trigger.is_enabled) {
        steps.insert(0, drop_triggers(entity, table));
        steps.extend(triggers(entity, table).iter().map(|trigger| {
            let (trigger, definition) = (trigger.name, &trigger.definition);
            format!("CREATE TRIGGER \"{trigger}\" {definition} EXECUTE FUNCTION {name};")
        }));
    }
    if entity.operations.delete {
        steps.push(cover_partitions(&name, table));
    }
    steps.push(format!("{};", function.dry_run));
    block(&steps.join("\n"), lock_timeout)
}

/// Drops the triggers of the table, of its predecessors and of the table that it is a view of, and
/// frees the name of its function.
///
/// Their functions are dropped too, such as the one that a renamed table had under its former name.
/// That also removes the trigger that a detached partition has kept, and the copies on the chunks
/// of a hypertable. The script looks the functions up when it runs, because an earlier script may
/// have renamed one.
///
/// A function stays if another table calls it, as in a cloned schema, because `CASCADE` would
/// silently end that table's capture. It also stays if it is named after another table, whose
/// triggers a refresh restores only while the function exists. The table's own function is renamed
/// in the first case, or a refresh would undo a removal. Tested in `tests/triggers/tenants.rs`.
fn drop_triggers(entity: &AnyEntity, table: &Table) -> String {
    let viewed = table.viewed.iter().map(|viewed| &viewed.name);
    let tables = itertools::chain!([&table.name], &table.predecessors, viewed)
        .map(|name| format!("to_regclass({})", literal(name)))
        .join(", ");
    let function = literal(&format!("{}()", table.qualified_function(entity)));
    format!(
        "hare_tables := array_remove(ARRAY[{tables}], NULL);
FOR hare_name IN SELECT id FROM (SELECT to_regprocedure({function})
  UNION SELECT CAST(f.oid AS regprocedure) FROM pg_trigger
    JOIN pg_proc f ON f.oid = tgfoid AND starts_with(proname, 'hare_capture_')
    WHERE tgrelid = ANY (hare_tables) AND tgname = '{ROW_TRIGGER}' AND tgparentid = 0
      AND NOT EXISTS (SELECT FROM pg_class c WHERE relnamespace = pronamespace
        AND relname = substr(proname, length('hare_capture_') + 1) AND relkind IN ('r', 'p')
        AND c.oid <> ALL (hare_tables))) AS candidate (id)
  WHERE id IS NOT NULL AND NOT EXISTS (SELECT FROM pg_trigger WHERE tgfoid = id
    AND tgtype & {ROW} <> 0 AND tgparentid = 0 AND tgrelid <> ALL (hare_tables)
    AND NOT EXISTS (SELECT FROM pg_inherits JOIN pg_class c ON c.oid = inhrelid
      WHERE inhrelid = tgrelid AND inhparent = ANY (hare_tables) AND NOT relispartition))
LOOP
  EXECUTE format('DROP FUNCTION %s CASCADE', hare_name);
END LOOP;
FOR hare_name IN SELECT format('%I ON %s', tgname, CAST(tgrelid AS regclass)) FROM pg_trigger
  JOIN pg_proc f ON f.oid = tgfoid AND starts_with(proname, 'hare_capture_')
  WHERE starts_with(tgname, '{ROW_TRIGGER}') AND tgparentid = 0 AND tgrelid = ANY (hare_tables
    || ARRAY(SELECT relid FROM unnest(hare_tables) AS root, pg_partition_tree(root)))
LOOP
  EXECUTE format('DROP TRIGGER IF EXISTS %s', hare_name);
END LOOP;
IF to_regprocedure({function}) IS NOT NULL THEN
  EXECUTE format('ALTER FUNCTION %s RENAME TO hare_capture_former_%s', {function},
    CAST(to_regprocedure({function}) AS oid));
END IF;"
    )
}

/// The body is parsed in the writer's session, so the function fixes the settings that affect its
/// meaning (<https://www.postgresql.org/docs/current/sql-createfunction.html>, "Writing SECURITY
/// DEFINER Functions Safely"). Without a generic plan, PostgreSQL may plan the event of every row.
fn create_function(name: &str, function: &Function) -> String {
    format!(
        "CREATE OR REPLACE FUNCTION {name} RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp SET standard_conforming_strings = on
SET plan_cache_mode = force_generic_plan{} AS {};",
        function.settings,
        dollar_quoted(&function.body())
    )
}

/// Gives the function to the table's owner, and revokes `EXECUTE` from all other roles, including
/// those with default privileges.
///
/// The owner needs `EXECUTE` to add partitions. It also controls the column types and their casts,
/// which must not run with the privileges of an administrator who installs the triggers.
fn secure(function: &str, table: &Table) -> String {
    format!(
        "EXECUTE format('ALTER FUNCTION %s OWNER TO %s', {function},
  (SELECT CAST(relowner AS regrole) FROM pg_class WHERE oid = to_regclass({table})));
FOR hare_name IN SELECT 'PUBLIC' UNION SELECT CAST(CAST(grantee AS regrole) AS text)
  FROM pg_proc, aclexplode(proacl)
  WHERE oid = to_regprocedure({function}) AND grantee NOT IN (0, proowner)
LOOP
  EXECUTE format('REVOKE ALL ON FUNCTION %s FROM %s CASCADE', {function}, hare_name);
END LOOP;",
        function = literal(function),
        table = literal(&table.name)
    )
}

/// Adds the `TRUNCATE` trigger to the partitions that lack it.
fn cover_partitions(function: &str, table: &Table) -> String {
    format!(
        "FOR hare_name IN SELECT relid FROM pg_partition_tree(to_regclass({table}))
  WHERE isleaf AND NOT EXISTS (SELECT FROM pg_trigger
    WHERE tgrelid = relid AND tgname = '0_hare_truncate' AND tgfoid = to_regprocedure({function}))
LOOP
  EXECUTE format('DROP TRIGGER IF EXISTS \"0_hare_truncate\" ON %s', hare_name);
  EXECUTE format('CREATE TRIGGER \"0_hare_truncate\" BEFORE TRUNCATE ON %s EXECUTE FUNCTION %s',
    hare_name, {function});
END LOOP;",
        function = literal(function),
        table = literal(&table.name)
    )
}

/// Wraps `steps` in a block that restores the settings that it changes, because it may run in the
/// caller's transaction.
fn block(steps: &str, lock_timeout: Duration) -> String {
    // Zero would disable the timeout.
    let milliseconds = i32::try_from(lock_timeout.as_millis().max(1)).unwrap_or(i32::MAX);
    let body = format!(
        "
#variable_conflict use_variable
DECLARE
  hare_path text := current_setting('search_path');
  hare_timeout text := current_setting('lock_timeout');
  hare_messages text := current_setting('client_min_messages');
  hare_name text;
  hare_tables regclass[];
  {VARIABLES}
BEGIN
SET LOCAL search_path = pg_catalog, pg_temp;
SET LOCAL lock_timeout = {milliseconds};
SET LOCAL client_min_messages = warning;
PERFORM pg_advisory_xact_lock({LOCK_KEY});
{steps}
PERFORM set_config('search_path', hare_path, true), set_config('lock_timeout', hare_timeout, true),
  set_config('client_min_messages', hare_messages, true);
END
"
    );
    format!("DO {};\n", dollar_quoted(&body))
}

/// Quotes `text`, which must end with a line break, with a tag that it does not contain.
fn dollar_quoted(text: &str) -> String {
    let mut tag = "$hare$".to_owned();
    while text.contains(&tag) {
        tag.insert(1, '_');
    }
    format!("{tag}{text}{tag}")
}
