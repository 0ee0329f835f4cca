//! Drops the topic index of `hare_outbox`, which is not needed to write or deliver events.

table_migration!(
    "hare_outbox",
    up: drop_topic_index,
    down: index_topic,
    // Outside a transaction, PostgreSQL can drop the index with `CONCURRENTLY`, which does not
    // block reads or writes.
    use_transaction: false
);
