//! Describes what a role's tables lack, and the fix.

use itertools::Itertools;
use sea_orm::DbBackend;

use super::catalog::Lookup;
use crate::error::{SEARCH_PATH_HINT, library_tables, migration_hint};
use crate::store::sql::needs::Command;
use crate::store::sql::schema::Table;
use crate::store::sql::table::{TableNames, quoted, table_ref};

const UPGRADE_HINT: &str = "run a migration that calls `OutboxTable::upgrade` for this outbox";
const ATTACHED_HINT: &str =
    "open that file as the main database, and call `OutboxTable::upgrade` for this outbox";

/// Returns one problem per migration that has not been run, with all that it would add.
pub(super) fn of_schema(names: &TableNames, lookups: &[Lookup]) -> Vec<String> {
    let is_custom = names.schema.is_some() || library_tables().all(|it| it != names.name);
    let is_attached = names.backend == DbBackend::Sqlite && names.schema.is_some();
    let mut faults = Vec::new();
    for lookup in lookups {
        let fix = match lookup.table {
            Table::Outbox if !lookup.exists() => migration_hint(&names.name),
            table if is_attached && table.is_with_outbox() => ATTACHED_HINT,
            table if is_custom && table.is_with_outbox() => UPGRADE_HINT,
            _ => migration_hint("hare_outbox"),
        };
        faults.extend(self::faults(names, lookup).into_iter().map(|it| (fix, it)));
    }
    let lacks_table = names.backend == DbBackend::Postgres && !lookups.iter().all(Lookup::exists);
    let describe = |&(fix, _): &(&str, String)| {
        let same = faults.iter().filter(|(other, _)| *other == fix);
        let problem = format!("{}: {fix}", same.map(|(_, fault)| fault).join(", "));
        match lacks_table {
            true => format!("{problem}; {SEARCH_PATH_HINT}"),
            false => problem,
        }
    };
    let fixes = faults.iter().unique_by(|(fix, _)| *fix);
    fixes.map(describe).collect()
}

/// Returns the ways in which a table differs from the current schema.
fn faults(names: &TableNames, lookup: &Lookup) -> Vec<String> {
    let name = lookup.table.name(names);
    let table = lookup.schema.as_deref().into_iter().chain([name]).join(".");
    if !lookup.exists() {
        return vec![match lookup.table {
            Table::Outbox => format!("the outbox table `{table}` is missing"),
            _ => format!("the table `{table}` is missing"),
        }];
    }
    let find = |name: &str| lookup.columns.iter().find(|column| column.name == name);
    let mut faults = Vec::new();
    for column in lookup.table.columns() {
        if find(column).is_none() {
            faults.push(format!("the column `{table}.{column}` is missing"));
        }
    }
    let is_written = lookup.needed.iter().any(|it| *it != Command::Select);
    for column in lookup.table.text_columns().iter().filter_map(|it| find(it)) {
        let (name, charset) = (&column.name, column.charset.as_str());
        if is_written && !["", "utf8mb4"].contains(&charset) {
            faults.push(format!(
                "the column `{table}.{name}` is `{charset}` instead of `utf8mb4`"
            ));
        }
    }
    faults
}

/// Returns false if [`of_privileges`] has nothing to say about the table.
pub(super) fn lacks_grant(names: &TableNames, lookup: &Lookup) -> bool {
    !missing_privileges(names, lookup).is_empty() || lacks_usage(names, lookup)
}

/// Returns one problem per `GRANT` that `role` lacks.
pub(super) fn of_privileges(names: &TableNames, lookups: &[Lookup], role: &str) -> Vec<String> {
    let mut problems = Vec::new();
    for lookup in lookups {
        if lacks_usage(names, lookup)
            && let Some(schema) = lookup.found_in()
        {
            let schema = quoted(names.backend, table_ref(None, schema.to_owned()));
            problems.push(format!(
                "this role cannot use the schema {schema}: run GRANT USAGE ON SCHEMA {schema} TO {role}"
            ));
        }
        let privileges = missing_privileges(names, lookup).join(", ");
        if privileges.is_empty() {
            continue;
        }
        let name = lookup.table.name(names);
        let problem = match lookup.exists() {
            true => format!("this role lacks {privileges} on `{name}`"),
            false => format!("if `{name}` exists, this role has no privilege on it"),
        };
        // Backticks quote the names on MariaDB and MySQL, so they cannot enclose the statement.
        let table = lookup.quoted_name(names);
        problems.push(format!(
            "{problem}: run GRANT {privileges} ON {table} TO {role}"
        ));
    }
    problems.into_iter().unique().collect()
}

/// MariaDB and MySQL hide a table on which the role has no privilege, so it looks missing.
fn missing_privileges(names: &TableNames, lookup: &Lookup) -> Vec<&'static str> {
    let may_lack_some = match names.backend {
        DbBackend::Postgres => lookup.exists(),
        backend => backend == DbBackend::MySql,
    };
    let needed = lookup.needed.iter().map(|privilege| privilege.keyword());
    needed
        .filter(|keyword| may_lack_some && !lookup.has(keyword))
        .collect()
}

fn lacks_usage(names: &TableNames, lookup: &Lookup) -> bool {
    names.backend == DbBackend::Postgres && lookup.exists() && !lookup.has("USAGE")
}
