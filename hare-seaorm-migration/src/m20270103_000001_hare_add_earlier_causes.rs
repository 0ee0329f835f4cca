//! Adds the column for the retries of repeating reminders to `hare_schedule`.

table_migration!("hare_outbox", up: add_earlier_causes, down: drop_earlier_causes);
