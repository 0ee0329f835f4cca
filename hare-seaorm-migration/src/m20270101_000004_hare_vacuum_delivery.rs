//! Makes PostgreSQL vacuum `hare_delivery` more often.

table_migration!("hare_delivery", up: set_autovacuum, down: reset_autovacuum);
