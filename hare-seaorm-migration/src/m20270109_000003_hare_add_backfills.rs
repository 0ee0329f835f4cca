//! Adds the columns for a deploy's backfills and for expired missed events to `hare_subscription`.

table_migration!("hare_outbox", up: add_backfills, down: drop_backfills);
