//! Adds the columns for late cancellations and debouncing to `hare_schedule`.

table_migration!(
    "hare_outbox",
    up: extend_schedule_table,
    down: revert_schedule_extension,
    // Makes the migration atomic on SQLite as well as PostgreSQL.
    use_transaction: true
);
