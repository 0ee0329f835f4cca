//! Decides whether an UPDATE or DELETE wrote the rows that capture had locked, and how to repeat it
//! if not.
//!
//! If the caller's statement runs unchanged, it can write a row that the locking SELECT did not
//! return, for example one that another transaction has just inserted. That row has no before
//! image, so the attempt ends in a [`Mismatch`] and is rolled back.
//!
//! The next attempt is [restricted](super::restrict) to the rows that it locks, because a busy
//! table could otherwise defeat every attempt. That is equivalent to the caller's statement if one
//! of these holds:
//!
//! - The SELECT evaluates the filter as the write does. The restricted statement then writes the
//!   rows that the original would have written at the time of the SELECT.
//! - The statement keeps its filter, and writes as many rows as the original has just written.
//!   Under a `LIMIT`, these rows must also sort first.
//!
//! The first is not known on MySQL if the filter reads other rows, which may come from the
//! snapshot. Neither is it known there if the statement cascades to its own table, because InnoDB
//! [cascades row by row](https://dev.mysql.com/doc/refman/8.4/en/ansi-diff-foreign-keys.html).
//!
//! Invariant: a mismatch is detected before any event is built, so no user code runs twice. Tested
//! in `tests/databases/same_rows/`.

use sea_orm::DbBackend;

use super::find::keys::{ambiguous_rows, missed_rows};
use super::restrict::keeps_matching;
use crate::capture::data::table_name::TableName;
use crate::capture::sql::RowFilter;
use crate::error::Error;
use crate::transaction::Abort;

/// Which rows an attempt may write, if it locks rows first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// The caller's statement runs, and is verified.
    Original,
    /// The statement looks up the locked rows by their primary keys, and must write them all.
    Keys,
    /// Like `Keys`, for a delete whose cascade removes some of the locked rows. These do not count
    /// towards its `LIMIT`, so enough rows have been locked to reach that.
    Tree,
    /// The statement is restricted to the locked rows, because the original cannot be verified.
    Locked,
    /// Like `Locked`, and it must write this many rows, as the original did.
    LockedWithCount(u64),
    /// Like `Locked`, after the original wrote more than this many locked rows. If the number stays
    /// the same, the SELECT may be unable to see the others, as under a PostgreSQL policy.
    LockedAfterSurplus(u64),
}

/// The result of an attempt that may have written other rows than it had locked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Mismatch {
    pub(super) next: Next,
    /// Whether the cause may be the statement's own effects, which no retry removes. MySQL can
    /// cascade or evaluate a subquery between two rows.
    is_self_inflicted: bool,
}

/// What follows a [`Mismatch`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
    /// An attempt that chooses its scope as the first one did.
    StartOver,
    RetryWith(Scope),
    GiveUp,
}

/// The reason why an attempt is rolled back.
pub(super) type Failure = Abort<Mismatch>;

impl Mismatch {
    pub(super) fn retry_with(scope: Scope) -> Failure {
        Self::followed_by(Next::RetryWith(scope))
    }

    pub(super) fn followed_by(next: Next) -> Failure {
        Abort::Undo(Self {
            next,
            is_self_inflicted: false,
        })
    }

    /// Returns the caller's error, after the last attempt at a write of `table`.
    pub(super) fn into_final_error(self, table: &TableName) -> Error {
        if self.is_self_inflicted {
            return Error::unsupported(
                format!("a write of `{table}` that changes which rows it selects"),
                "its rows cannot be determined in advance; select their primary keys first, and \
                 write those rows",
            );
        }
        let reason = format!(
            "it did not match the rows of `{table}` that it had locked, and was rolled back; \
             retry the transaction, or select the primary keys first if the filter is not \
             deterministic"
        );
        Error::retryable("a captured write", reason)
    }
}

/// The result of a statement that does not return its rows.
pub(super) struct Counts<'a> {
    pub(super) backend: DbBackend,
    pub(super) table: &'a TableName,
    pub(super) filter: &'a RowFilter,
    pub(super) is_delete: bool,
    pub(super) locked: u64,
    pub(super) affected: u64,
    /// Whether the statement's cascade reaches rows of `table`.
    pub(super) cascades_to_itself: bool,
    /// Whether it can reach a table of a subquery, and so make further rows match.
    pub(super) cascades_to_subquery: bool,
    /// Whether the next SELECT will see every commit that this statement has seen.
    pub(super) next_read_is_current: bool,
}

impl Counts<'_> {
    /// Returns true if [`verify`](Self::verify) depends on a lookup of the locked rows.
    pub(super) fn needs_lookup(&self, scope: Scope) -> bool {
        scope == Scope::Original && self.affected == self.locked && !self.filter.is_stable()
    }

    /// Fails with a [`Mismatch`] unless the statement wrote only locked rows.
    ///
    /// That follows if it wrote each locked row, and no more rows than those. A stable filter
    /// implies the first part. Otherwise, `has_missed_rows` is the result of the lookup.
    pub(super) fn verify(&self, scope: Scope, has_missed_rows: bool) -> Result<(), Failure> {
        let Self {
            locked, affected, ..
        } = *self;
        let is_independent = !self.affects_own_selection();
        let next = match scope {
            Scope::Original if self.wrote_only_locked_rows(has_missed_rows) => return Ok(()),
            Scope::Original if affected > locked => {
                match is_independent && self.next_read_is_current {
                    true => Scope::LockedAfterSurplus(locked),
                    false => Scope::Original,
                }
            }
            // A derived table that was filled in mid-statement has spared a locked row. The same
            // count would not show that a restricted statement deletes the same rows.
            Scope::Original if has_missed_rows && self.is_delete && self.may_read_itself_late() => {
                Scope::Original
            }
            Scope::Original if is_independent && !self.filter.may_read_snapshot(self.backend) => {
                Scope::Locked
            }
            Scope::Original => Scope::LockedWithCount(affected),
            Scope::Keys if affected != locked => Scope::Original,
            _ if affected > locked => return Err(ambiguous_rows(self.table).into()),
            Scope::LockedWithCount(expected) if affected < expected && self.cascades_to_itself => {
                match (has_missed_rows, self.filter.has_limit()) {
                    // After a filesort, MySQL silently stops a delete at the first row that its
                    // cascade has removed. A rollback can cause that plan, so a new count could be
                    // too low as well.
                    (true, _) => scope,
                    // The original went on to rows beyond the locked ones, and would do so again.
                    (false, true) => return Err(self.mismatch(Next::GiveUp)),
                    (false, false) => Scope::Original,
                }
            }
            Scope::LockedWithCount(expected) if affected != expected => Scope::Original,
            Scope::LockedAfterSurplus(previous) if locked == previous => Scope::Original,
            _ if affected < locked && self.must_write_all() => {
                return Err(missed_rows(self.table).into());
            }
            _ => return Ok(()),
        };
        Err(self.mismatch(Next::RetryWith(next)))
    }

    /// Returns the failure that rolls this statement back.
    pub(super) fn mismatch(&self, next: Next) -> Failure {
        Abort::Undo(Mismatch {
            next,
            is_self_inflicted: self.affects_own_selection(),
        })
    }

    /// Returns true if only a key that misses its row can keep a restricted statement from writing
    /// that row. The triggers of the other databases can skip rows.
    fn must_write_all(&self) -> bool {
        self.backend == DbBackend::MySql
            && !self.cascades_to_itself
            && keeps_matching(self.filter, self.backend)
    }

    fn affects_own_selection(&self) -> bool {
        self.backend == DbBackend::MySql
            && (self.cascades_to_itself
                || self.cascades_to_subquery
                || self.filter.reads_table(&self.table.table))
    }

    fn may_read_itself_late(&self) -> bool {
        self.backend == DbBackend::MySql && self.filter.may_read_late(&self.table.table)
    }

    fn wrote_only_locked_rows(&self, has_missed_rows: bool) -> bool {
        // SQLite has one writer, so no other row can start to match.
        if self.affected == 0 || (self.backend == DbBackend::Sqlite && self.filter.is_stable()) {
            return self.affected <= self.locked;
        }
        // Only PostgreSQL counts a row that the statement's own cascade reaches first.
        let may_omit_rows =
            self.cascades_to_itself && self.locked > 1 && self.backend != DbBackend::Postgres;
        self.affected == self.locked && !has_missed_rows && !may_omit_rows
    }
}

#[cfg(test)]
mod tests {
    use super::Scope::{Keys, Locked, LockedAfterSurplus, LockedWithCount, Original, Tree};
    use super::*;
    use crate::capture::sql::Clauses;
    use crate::sql::Fragment;

    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    enum Verdict {
        Accept,
        Retry(Scope),
        Refuse,
    }

    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    enum Given {
        Postgres,
        Sqlite,
        MissedRows,
        OwnCascade,
        OldSnapshot,
    }

    /// Verifies a delete that had locked 5 rows.
    fn verdict(scope: Scope, filter: &str, affected: u64, given: &[Given]) -> Verdict {
        let backend = match given.first() {
            Some(Given::Postgres) => DbBackend::Postgres,
            Some(Given::Sqlite) => DbBackend::Sqlite,
            _ => DbBackend::MySql,
        };
        let sql = Fragment::text(format!("DELETE FROM t WHERE {filter}"));
        let counts = Counts {
            backend,
            table: &TableName {
                schema: None,
                table: "t".to_owned(),
            },
            filter: &Clauses::parse(sql, backend).filter,
            is_delete: true,
            locked: 5,
            affected,
            cascades_to_itself: given.contains(&Given::OwnCascade),
            cascades_to_subquery: false,
            next_read_is_current: !given.contains(&Given::OldSnapshot),
        };
        match counts.verify(scope, given.contains(&Given::MissedRows)) {
            Ok(()) => Verdict::Accept,
            Err(Abort::Undo(Mismatch {
                next: Next::RetryWith(scope),
                ..
            })) => Verdict::Retry(scope),
            Err(_) => Verdict::Refuse,
        }
    }

    #[test]
    fn each_count_has_its_verdict() {
        use Given::{MissedRows, OldSnapshot, OwnCascade, Postgres, Sqlite};
        use Verdict::{Accept, Refuse, Retry};

        const OTHER: &str = "a IN (SELECT a FROM u)";
        const OWN: &str = "a IN (SELECT a FROM t)";
        const CLAIM: &str = "a IN (SELECT a FROM (SELECT a FROM t FOR UPDATE SKIP LOCKED) j)";
        #[rustfmt::skip]
        let cases: &[(Scope, &str, u64, &[Given], Verdict)] = &[
            (Keys, "a", 5, &[], Accept),
            (Keys, "a", 4, &[MissedRows], Retry(Original)),
            (Keys, "a", 6, &[], Retry(Original)),
            (Tree, "a LIMIT 2", 2, &[OwnCascade, MissedRows], Accept),
            (Tree, "a", 6, &[OwnCascade], Refuse),
            (Original, "a", 5, &[], Accept),
            (Original, "a", 0, &[MissedRows], Accept),
            (Original, "a", 4, &[Sqlite, MissedRows], Accept),
            (Original, "a", 4, &[MissedRows], Retry(Locked)),
            (Original, "a", 6, &[], Retry(LockedAfterSurplus(5))),
            (Original, "a", 5, &[OwnCascade], Retry(LockedWithCount(5))),
            (Original, "a", 5, &[Postgres, OwnCascade], Accept),
            (Original, OTHER, 5, &[Postgres, MissedRows], Retry(Locked)),
            (Original, OTHER, 5, &[MissedRows], Retry(LockedWithCount(5))),
            (Original, OTHER, 6, &[], Retry(LockedAfterSurplus(5))),
            (Original, OTHER, 6, &[OldSnapshot], Retry(Original)),
            (Original, OWN, 6, &[], Retry(Original)),
            (Original, OWN, 5, &[MissedRows], Retry(LockedWithCount(5))),
            (Original, "b OR a IN (SELECT a FROM t)", 5, &[MissedRows], Retry(Original)),
            (Locked, "a", 4, &[Postgres, MissedRows], Accept),
            (Locked, "a", 4, &[MissedRows], Refuse),
            (Locked, CLAIM, 0, &[], Refuse),
            (Locked, CLAIM, 4, &[OwnCascade], Accept),
            (Locked, "RAND() AND a IN (SELECT a FROM u)", 4, &[MissedRows], Accept),
            (Locked, "a", 6, &[], Refuse),
            (LockedWithCount(4), OTHER, 4, &[MissedRows], Accept),
            (LockedWithCount(4), OTHER, 5, &[], Retry(Original)),
            (LockedWithCount(4), "a", 1, &[OwnCascade], Retry(Original)),
            (LockedWithCount(4), "a", 1, &[OwnCascade, MissedRows], Retry(LockedWithCount(4))),
            (LockedWithCount(5), "a LIMIT 5", 1, &[OwnCascade], Refuse),
            (LockedAfterSurplus(4), "a", 5, &[], Accept),
            (LockedAfterSurplus(5), "a", 5, &[], Retry(Original)),
        ];
        for case @ &(scope, filter, affected, given, expected) in cases {
            assert_eq!(
                verdict(scope, filter, affected, given),
                expected,
                "{case:?}"
            );
        }
    }
}
