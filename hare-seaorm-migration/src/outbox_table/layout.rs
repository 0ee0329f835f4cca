//! The columns and indexes of an outbox table in format 1.
//!
//! Released migrations create this schema, so it must never change. `CONTRIBUTING.md` explains how
//! to add a new format.

use sea_orm_migration::prelude::*;

use super::OutboxTable;
use crate::dialect::{Dialect, serial_key};

pub(super) const IDEMPOTENCY_KEY: &str = "idempotency_key";

/// PostgreSQL's maximum identifier length
/// (<https://www.postgresql.org/docs/current/limits.html>). It truncates longer names.
pub(super) const MAX_IDENTIFIER_BYTES: usize = 63;

/// The columns of every outbox table. An extra column cannot have one of these names.
pub(super) const STANDARD_COLUMNS: [&str; 19] = [
    "sequence",
    "id",
    "topic",
    "payload",
    "headers",
    "ordering_key",
    IDEMPOTENCY_KEY,
    "created_at",
    "attempts",
    "max_attempts",
    "last_error",
    "next_attempt_at",
    "lease_until",
    "leased_by",
    "lease_token",
    "claims",
    "releases_key",
    "published_at",
    "dead_lettered_at",
];

/// Adds the columns in which a relay records its progress. An outbox and `hare_delivery` both have
/// them, so that the same statements serve either queue.
pub(super) fn add_delivery_state(table: &mut TableCreateStatement, dialect: &Dialect) {
    table
        .col(ColumnDef::new("attempts").integer().not_null().default(0))
        .col(ColumnDef::new("max_attempts").integer())
        .col(ColumnDef::new("last_error").text())
        .col(dialect.timestamp_column("next_attempt_at"))
        .col(dialect.timestamp_column("lease_until"))
        .col(ColumnDef::new("leased_by").string_len(255))
        .col(ColumnDef::new("lease_token").uuid())
        .col(ColumnDef::new("claims").integer().not_null().default(0))
        .col(
            ColumnDef::new("releases_key")
                .boolean()
                .not_null()
                .default(false),
        )
        .col(dialect.timestamp_column("published_at"))
        .col(dialect.timestamp_column("dead_lettered_at"));
}

impl OutboxTable {
    /// Returns the `CREATE TABLE` statement with the standard and extra columns. The caller adds
    /// the table name and the indexes.
    pub(super) fn table_definition(&self, dialect: &Dialect) -> TableCreateStatement {
        let mut table = Table::create()
            // On SQLite, `AUTOINCREMENT` prevents the reuse of a deleted event's sequence number.
            .col(serial_key("sequence"))
            .col(ColumnDef::new("id").uuid().not_null())
            .col(dialect.key_column("topic").not_null())
            .col(dialect.json_column("payload"))
            .col(dialect.json_column("headers"))
            .col(dialect.key_column("ordering_key"))
            .col(dialect.key_column(IDEMPOTENCY_KEY))
            .col(dialect.insert_time_column("created_at"))
            .take();
        add_delivery_state(&mut table, dialect);
        for column in &self.columns {
            // Compare text columns in the unique index byte for byte. With MySQL's default
            // collation, the tenants `acme` and `Acme` would share their idempotency keys.
            let is_in_unique_index = self.conflict.contains(&column.get_column_name());
            table.col(if is_in_unique_index {
                dialect.with_binary_collation(column.clone())
            } else {
                column.clone()
            });
        }
        table
    }

    /// Returns the definition of a non-unique index on `columns`, named `{table}_{suffix}`.
    pub(super) fn index(&self, suffix: &str, columns: &[&str]) -> IndexCreateStatement {
        let mut index = Index::create().name(self.index_name(suffix)).take();
        for column in columns {
            index.col((*column).to_owned());
        }
        index
    }

    /// Returns the index name `{table}_{suffix}`, such as `billing_outbox_topic`.
    ///
    /// If the name would exceed [`MAX_IDENTIFIER_BYTES`], the end of the table name is replaced
    /// with a hash of the whole table name. Index names must be unique within a schema, so plain
    /// truncation could make the indexes of two similarly named tables collide.
    pub(super) fn index_name(&self, suffix: &str) -> String {
        let full_name = format!("{}_{suffix}", self.name);
        if full_name.len() <= MAX_IDENTIFIER_BYTES {
            return full_name;
        }
        let tail = format!("_{:08x}_{suffix}", fnv1a(&self.name));
        let prefix_len = self
            .name
            .floor_char_boundary(MAX_IDENTIFIER_BYTES - tail.len());
        format!("{}{tail}", &self.name[..prefix_len])
    }

    /// Returns the unique index on the `conflict` columns, which deduplicates idempotency keys.
    pub(super) fn idempotency_index(&self) -> IndexCreateStatement {
        let columns = self.conflict.iter().map(String::as_str).collect::<Vec<_>>();
        self.index(IDEMPOTENCY_KEY, &columns).unique().take()
    }

    pub(super) fn topic_index(&self) -> IndexCreateStatement {
        self.index("topic", &["topic", "sequence"])
    }

    /// Unlike `pending`, `lane` includes dead letters, because a dead letter can block the later
    /// events of its ordering key.
    pub(crate) fn partial_lane_index(&self) -> IndexCreateStatement {
        let [_, lane, ..] = self.partial_indexes(&[]);
        lane
    }

    /// Returns all indexes of the table.
    ///
    /// Relays claim events through two indexes: `pending` finds due events, and `lane` finds the
    /// events of one ordering key. As partial indexes, both omit delivered events, so they stay
    /// small however many delivered events the table keeps.
    ///
    /// MariaDB and MySQL have no partial indexes. Instead of a predicate such as
    /// `WHERE published_at IS NULL`, an index has `published_at` in its key.
    pub(super) fn indexes(&self, dialect: &Dialect) -> Vec<IndexCreateStatement> {
        let mut indexes = vec![self.index("id", &["id"]).unique().take()];
        if !self.conflict.is_empty() {
            indexes.push(self.idempotency_index());
        }
        indexes.push(self.topic_index());
        if dialect.has_partial_indexes() {
            indexes.extend(self.partial_indexes(&[]));
        } else {
            indexes.extend(self.state_key_indexes(&[]));
        }
        indexes
    }

    /// Returns the indexes `pending`, `lane`, `published` and `dead`, each with the columns `first`
    /// in front.
    pub(super) fn partial_indexes(&self, first: &[&str]) -> [IndexCreateStatement; 4] {
        let index = |suffix, columns: &[&str], condition| {
            let mut index = self.index(suffix, &[first, columns].concat());
            index.and_where(condition).take()
        };
        let published = || Expr::col("published_at");
        let dead = || Expr::col("dead_lettered_at");
        let due_order = ["next_attempt_at", "sequence"];
        let mut pending = index("pending", &due_order, published().is_null());
        [
            pending.and_where(dead().is_null()).take(),
            index("lane", &["ordering_key", "sequence"], published().is_null()),
            index("published", &["published_at"], published().is_not_null()),
            index("dead", &["dead_lettered_at"], dead().is_not_null()),
        ]
    }

    /// Returns `pending` and `lane` without predicates, each with the columns `first` in front.
    pub(super) fn state_key_indexes(&self, first: &[&str]) -> [IndexCreateStatement; 2] {
        let pending = [
            "published_at",
            "dead_lettered_at",
            "next_attempt_at",
            "sequence",
        ];
        let lane = ["ordering_key", "published_at", "sequence"];
        [
            self.index("pending", &[first, &pending].concat()),
            self.index("lane", &[first, &lane].concat()),
        ]
    }
}

/// Returns the 32-bit FNV-1a hash of `text` (<http://www.isthe.com/chongo/tech/comp/fnv/>).
///
/// The hash is part of index names, so it must be the same in every version of this crate.
fn fnv1a(text: &str) -> u32 {
    text.bytes().fold(0x811c_9dc5, |hash, byte| {
        (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hash_matches_the_fnv_test_vectors() {
        assert_eq!(fnv1a(""), 0x811c_9dc5);
        assert_eq!(fnv1a("foobar"), 0xbf9c_f968);
    }

    #[test]
    fn a_short_index_name_is_the_table_name_and_suffix() {
        assert_eq!(
            OutboxTable::new("hare_outbox").index_name(IDEMPOTENCY_KEY),
            "hare_outbox_idempotency_key"
        );
        let longest = "t".repeat(MAX_IDENTIFIER_BYTES - "_idempotency_key".len());
        assert_eq!(
            OutboxTable::new(&longest).index_name(IDEMPOTENCY_KEY),
            format!("{longest}_idempotency_key")
        );
    }

    #[test]
    fn a_long_index_name_is_shortened_and_stays_unique() {
        let one = "an_outbox_of_the_department_of_very_long_names_for_billing";
        let other = "an_outbox_of_the_department_of_very_long_names_for_refunds";
        let name = |table: &str| OutboxTable::new(table).index_name(IDEMPOTENCY_KEY);
        assert_eq!(
            name(one),
            "an_outbox_of_the_department_of_very_lo_6987f760_idempotency_key"
        );
        assert_eq!(name(one).len(), MAX_IDENTIFIER_BYTES);
        assert_ne!(name(one), name(other));
        assert_eq!(OutboxTable::new(one).index_name("id"), format!("{one}_id"));
    }

    #[test]
    fn an_index_name_is_truncated_at_a_char_boundary() {
        let name = OutboxTable::new("ä".repeat(30)).index_name(IDEMPOTENCY_KEY);
        assert!(
            name.len() <= MAX_IDENTIFIER_BYTES && name.starts_with("ää"),
            "{name}"
        );
    }
}
