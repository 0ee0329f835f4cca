//! Lowers the `fillfactor` of `hare_outbox` on PostgreSQL, to leave space for updates by relays.

table_migration!("hare_outbox", up: set_fillfactor, down: reset_fillfactor);
