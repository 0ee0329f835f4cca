//! Makes PostgreSQL vacuum `hare_outbox` more often.

table_migration!("hare_outbox", up: set_autovacuum, down: reset_autovacuum);
