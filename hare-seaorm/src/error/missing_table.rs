//! The fix that an error names for a missing table.
//!
//! Invariant: every `Error::Database` for a missing table names the fix, whichever statement
//! failed. Tested in `tests/it/missing_tables.rs`.

/// The library's tables.
const TABLES: [&str; 12] = [
    "hare_attempt",
    "hare_delivery",
    "hare_form",
    "hare_history",
    "hare_horizon",
    "hare_inbox",
    "hare_migration",
    "hare_operation",
    "hare_outbox",
    "hare_rate_limit",
    "hare_schedule",
    "hare_subscription",
];

/// The other reason why PostgreSQL may not find a table.
pub(crate) const SEARCH_PATH_HINT: &str =
    "on PostgreSQL, the table's schema must also be on the role's `search_path`";

const LIBRARY_TABLE_HINT: &str = "run `hare_seaorm_migration::recommended_migrations()` in the \
    application's `Migrator` (for an existing database, read its documentation first), or call \
    `hare_seaorm_migration::install`";

const CUSTOM_TABLE_HINT: &str =
    "run the migration that creates it (for a custom outbox, with `OutboxTable::create`)";

/// Returns the names of the library's built-in tables.
pub(crate) fn library_tables() -> impl Iterator<Item = &'static str> {
    TABLES.into_iter()
}

/// Returns the instruction to create `table`, which is an unqualified name.
pub(crate) fn migration_hint(table: &str) -> &'static str {
    if library_tables().any(|name| name == table) {
        LIBRARY_TABLE_HINT
    } else {
        CUSTOM_TABLE_HINT
    }
}

/// Returns the problem and its fix, given the database's `message` about an unknown table.
pub(super) fn explain(message: &str) -> String {
    match library_table_in(message) {
        Some(table) => format!(
            "cannot find the table `{table}`: {}; {SEARCH_PATH_HINT}",
            migration_hint(table)
        ),
        None => format!("cannot find a table: {CUSTOM_TABLE_HINT}; {SEARCH_PATH_HINT}"),
    }
}

/// Returns the library's table that `message` names. No driver reports it in a field, and the words
/// around it depend on the server's language.
pub(super) fn library_table_in(message: &str) -> Option<&str> {
    message
        .split(|letter: char| !letter.is_alphanumeric() && !"_.-".contains(letter))
        .filter_map(|qualified| qualified.rsplit('.').next())
        .find(|word| library_tables().any(|name| name == *word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_is_found_in_the_message_of_each_database() {
        for message in [
            "relation \"hare_inbox\" does not exist",
            "Relation »shop.hare_inbox« existiert nicht",
            "Table 'hare_outbox.hare_inbox' doesn't exist",
            "no such table: hare_inbox",
        ] {
            assert_eq!(library_table_in(message), Some("hare_inbox"), "{message}");
        }
    }

    #[test]
    fn a_custom_table_needs_its_own_migration() {
        let text = explain("no such table: hare_outbox_billing");
        assert!(text.contains("`OutboxTable::create`"), "{text}");
        assert!(!text.contains("recommended_migrations"), "{text}");
    }
}
