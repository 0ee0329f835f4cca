//! Creates the table `hare_outbox` and its indexes.

table_migration!(
    "hare_outbox",
    up: create_layout,
    down: drop,
    // Makes the migration atomic on SQLite as well as PostgreSQL. MySQL commits DDL implicitly, so
    // there a single statement creates the table and its indexes.
    use_transaction: true
);
