//! Quotes identifiers in hand-written SQL.

/// Quotes an identifier for MariaDB, MySQL or SQLite.
pub(crate) fn backticked(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}
