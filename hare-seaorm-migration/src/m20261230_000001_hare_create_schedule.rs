//! Creates the table `hare_schedule`.

table_migration!(
    "hare_outbox",
    up: create_schedule_table,
    down: drop_schedule_table,
    // Makes the migration atomic on SQLite as well as PostgreSQL.
    use_transaction: true
);
