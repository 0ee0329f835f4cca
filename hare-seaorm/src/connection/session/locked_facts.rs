//! Remembers facts that no other session can change before a transaction on MySQL or SQLite ends,
//! so that its later writes need not query them again.
//!
//! The transaction's own statements can still change the schema, resolve a name to another table,
//! or release locks, as [a rollback to a savepoint] can. Every statement therefore discards all
//! facts, unless it is an ordinary read or write, or the library runs it in
//! [`keeping_facts`](crate::connection::attribution::keeping_facts).
//!
//! PostgreSQL keeps no facts. Any function can run DDL there, and another session can create a
//! table that comes earlier in the search path.
//!
//! Invariant: a fact is only added while a lock keeps it true. Tested in
//! `tests/databases/locked_facts.rs`.
//!
//! [a rollback to a savepoint]: https://dev.mysql.com/doc/refman/8.4/en/savepoint.html

use std::any::TypeId;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::connection::attribution::{Purpose, purpose};
use crate::sql::starts_with_keyword;

/// A fact about the transaction, or about the table of the entity with this type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fact {
    /// No statement has ended the transaction, as DDL does on MySQL.
    IsOpen,
    /// The newest savepoint has this name, and belongs to a finished write on SQLite.
    HasLingeringSavepoint(&'static str),
    /// The session has this [fingerprint](crate::connection::SESSION_FINGERPRINT) on MySQL.
    HasFingerprint(i64),
    /// The transaction holds the table's metadata lock on MySQL.
    IsLocked(TypeId),
    /// The table has no triggers on SQLite.
    HasNoTriggers(TypeId),
    /// A delete cannot cascade to captured rows.
    DeleteNeverCascades(TypeId),
    /// An update of the column at this position in the entity cannot cascade to captured rows.
    UpdateNeverCascades(TypeId, usize),
}

/// The facts that hold until they are next discarded.
///
/// Get this value before the statement that proves a fact. If the facts are discarded in between,
/// the new one is then added to the discarded set.
#[derive(Debug, Default)]
pub(crate) struct LockedFacts(Mutex<Vec<Fact>>);

impl LockedFacts {
    pub(crate) fn contains(&self, fact: Fact) -> bool {
        self.0.lock().contains(&fact)
    }

    pub(crate) fn insert(&self, fact: Fact) {
        if !self.contains(fact) {
            self.0.lock().push(fact);
        }
    }

    #[cfg(feature = "sqlx-mysql")]
    pub(crate) fn fingerprint(&self) -> Option<i64> {
        self.0.lock().iter().rev().find_map(|fact| match fact {
            Fact::HasFingerprint(fingerprint) => Some(*fingerprint),
            _ => None,
        })
    }

    /// Returns true if the set contained `fact`.
    pub(crate) fn remove(&self, fact: Fact) -> bool {
        let mut facts = self.0.lock();
        facts.extract_if(.., |known| *known == fact).count() > 0
    }
}

/// A transaction's current [`LockedFacts`].
#[derive(Debug)]
pub(super) struct CurrentFacts(Mutex<Arc<LockedFacts>>);

impl Default for CurrentFacts {
    fn default() -> Self {
        let facts = LockedFacts(Mutex::new(vec![Fact::IsOpen]));
        Self(Mutex::new(Arc::new(facts)))
    }
}

impl CurrentFacts {
    pub(super) fn get(&self) -> Arc<LockedFacts> {
        Arc::clone(&self.0.lock())
    }

    pub(super) fn reset(&self) {
        *self.0.lock() = Arc::default();
    }

    /// Discards the facts unless `sql`, which is about to run, keeps them true.
    pub(super) fn reset_unless_kept_by(&self, sql: &str) {
        // A semicolon in a literal or a comment can only cause a needless reset.
        if purpose() != Purpose::KeepsFacts && !sql.split(';').map(str::trim).all(is_ordinary) {
            self.reset();
        }
    }
}

fn is_ordinary(statement: &str) -> bool {
    const ORDINARY: [&str; 6] = ["select", "insert", "update", "delete", "with", "show"];
    let starts_with = |keyword| starts_with_keyword(statement, keyword);
    statement.is_empty() || ORDINARY.into_iter().any(starts_with)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::attribution::keeping_facts;

    #[test]
    fn only_ordinary_reads_and_writes_keep_the_facts() {
        for (sql, keeps) in [
            ("SELECT COUNT(*) FROM `t` WHERE `a` IN (?);", true),
            ("SELECT 1; UPDATE t SET a = 1", true),
            ("SAVEPOINT a", false),
            ("SET @hare_a = 1, autocommit = 1", false),
            ("SELECT 1; ALTER TABLE t DROP a", false),
            ("ROLLBACK TO SAVEPOINT a", false),
            ("/* SELECT */ COMMIT", false),
            ("USE a", false),
        ] {
            let facts = CurrentFacts::default();
            facts.reset_unless_kept_by(sql);
            assert_eq!(facts.get().contains(Fact::IsOpen), keeps, "{sql}");
        }
    }

    #[tokio::test]
    async fn the_library_can_declare_that_a_statement_keeps_the_facts() {
        let facts = CurrentFacts::default();
        keeping_facts(async { facts.reset_unless_kept_by("SAVEPOINT a") }).await;
        assert!(facts.get().contains(Fact::IsOpen));
    }

    #[test]
    fn a_fact_from_before_a_reset_is_not_added() {
        let facts = CurrentFacts::default();
        let before = facts.get();
        facts.reset();
        before.insert(Fact::IsOpen);
        assert!(!facts.get().contains(Fact::IsOpen));
    }
}
