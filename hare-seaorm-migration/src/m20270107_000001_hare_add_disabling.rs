//! Adds the columns for disabled subscriptions and deselected topics to `hare_subscription`.

table_migration!("hare_outbox", up: add_disabling, down: drop_disabling);
