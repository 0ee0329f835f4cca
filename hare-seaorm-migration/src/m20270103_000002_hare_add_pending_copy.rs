//! Adds the column for unfinished copies of scheduled events to `hare_subscription`.

table_migration!("hare_outbox", up: add_pending_copy, down: drop_pending_copy);
