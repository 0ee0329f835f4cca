//! Chooses the statements of a write, and logs that choice with its reason.
//!
//! A write that is not a [single statement](super::single_statement) gets its path from
//! [`Path::choose`], which does no I/O. `tests/databases/same_rows/paths.rs` has a snapshot of each
//! path's statements.
//!
//! If rows have to be locked first, the database decides how the write finds them again:
//!
//! - PostgreSQL and SQLite run the caller's statement, and return the rows that it wrote.
//! - InnoDB [locks every row that a statement scans][locks], and can plan a write differently from
//!   a SELECT with the same filter. Two writers would each lock their own rows and then wait for
//!   the other's. So the locking read chooses the rows, and the write looks up their primary keys.
//!
//! [locks]: https://dev.mysql.com/doc/refman/8.4/en/innodb-locks-set.html

use sea_orm::DbBackend;

use super::cascade::OwnRows;
use super::scope::Scope;
use crate::capture::data::{Operation, TableName};
use crate::capture::sql::Clauses;

/// The way in which a write obtains the rows for its events.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Path {
    /// One PostgreSQL statement writes the rows and their events.
    SingleStatement,
    /// The caller's statement runs, and has no events.
    WithoutEvents,
    /// The caller's statement returns its rows.
    Returning,
    /// The caller's statement runs, and its rows are read by their keys.
    ReadBack,
    /// The rows must be locked and read, and [`Path::choose`] be called again.
    LockFirst,
    /// A statement with this scope writes the locked rows.
    Locked(Scope, Reason),
}

/// Why a write of locked rows has its [`Scope`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reason {
    BeforeImages,
    Cascade,
    NoReturning,
    OneKey,
    VolatileFilter,
    InexactRead,
    SafeUpdates,
    NoPrimaryKey,
    TooManyKeys,
    RowOrder,
    Plan,
    OwnEffects,
    Retry,
}

impl Reason {
    fn description(self) -> &'static str {
        match self {
            Self::BeforeImages => "the events need the old rows",
            Self::Cascade => "the write can cascade to captured rows",
            Self::NoReturning => "the statement cannot return its rows",
            Self::OneKey => "the filter has a primary key",
            Self::VolatileFilter => "the filter may be evaluated only once",
            Self::InexactRead => "the filter has a view, a `WITH` clause or an unknown function",
            Self::SafeUpdates => "`sql_safe_updates` has to see the original filter",
            Self::NoPrimaryKey => "the known key is not the table's primary key",
            Self::TooManyKeys => "the keys do not fit in one statement",
            Self::RowOrder => "the result can depend on the order of the rows",
            Self::Plan => "the assigned values can depend on the plan",
            Self::OwnEffects => "the write can change which rows it selects",
            Self::Retry => "an earlier attempt was rolled back",
        }
    }
}

/// What is known about a write before it has locked any row.
#[derive(Debug, Clone, Copy)]
pub(super) struct WriteFacts<'a> {
    pub(super) backend: DbBackend,
    pub(super) table: &'a TableName,
    pub(super) operation: Operation,
    /// `None` for an insert.
    pub(super) clauses: Option<&'a Clauses>,
    /// Whether the write's own rows get events.
    pub(super) is_captured: bool,
    /// Whether it can cascade to captured rows.
    pub(super) cascades: bool,
    /// Whether it is an update whose events contain or compare the old rows.
    pub(super) needs_before_images: bool,
    /// Whether the caller wants the written rows.
    pub(super) needs_rows: bool,
    /// Whether the caller wants the driver's result, which a statement with `RETURNING` lacks.
    pub(super) needs_result: bool,
    /// Whether the condition matches at most one key.
    pub(super) names_one_key: bool,
    /// Whether the filter is only one key, which the row still has afterwards.
    pub(super) keeps_its_only_key: bool,
    /// Why a write on PostgreSQL is not a single statement.
    pub(super) fallback: Option<&'static str>,
}

impl WriteFacts<'_> {
    /// Returns true if a SELECT should read the rows of a delete although SQLite has `RETURNING`.
    /// An `ExecResult` takes two statements either way, and virtual tables lack `RETURNING`.
    pub(super) fn prefers_select(&self) -> bool {
        let is_simple = |clauses: &Clauses| clauses.is_selectable() && clauses.filter.is_stable();
        self.operation == Operation::Delete
            && self.needs_result
            && self.clauses.is_some_and(is_simple)
    }
}

/// What is known after the rows of an UPDATE or DELETE have been locked. Only `retry` matters
/// outside MariaDB and MySQL.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct ReadFacts {
    /// The scope that an earlier attempt asks for.
    pub(super) retry: Option<Scope>,
    /// Whether the read has seen the same versions of other rows as a write would.
    pub(super) is_exact: bool,
    pub(super) has_safe_updates: bool,
    /// Whether the keys of the rows include the table's primary key.
    pub(super) has_primary_key: bool,
    pub(super) exceeds_bind_limit: bool,
    /// Whether a write in primary key order could have another result.
    pub(super) depends_on_order: bool,
    /// Whether a write with another plan could assign other values.
    pub(super) depends_on_plan: bool,
    /// Whether a cascade to a table of a subquery could make further rows match.
    pub(super) cascades_to_subquery: bool,
    pub(super) own_rows: OwnRows,
}

impl Path {
    /// Chooses the path of `write`. Returns [`Path::LockFirst`] if that needs a `read`.
    pub(super) fn choose(write: &WriteFacts<'_>, read: Option<&ReadFacts>) -> Self {
        use Scope::{Keys, Locked, Original, Tree};

        let has_returning = write.backend != DbBackend::MySql;
        if !write.is_captured && !write.cascades && (has_returning || !write.needs_rows) {
            return Self::WithoutEvents;
        }
        let Some(clauses) = write.clauses else {
            return if has_returning {
                Self::Returning
            } else {
                Self::ReadBack
            };
        };
        let filter = &clauses.filter;
        let why_locked = match write {
            _ if write.cascades => Reason::Cascade,
            _ if write.needs_before_images => Reason::BeforeImages,
            _ if has_returning && !write.prefers_select() => return Self::Returning,
            _ if write.keeps_its_only_key => return Self::ReadBack,
            _ => Reason::NoReturning,
        };
        let Some(read) = read else {
            return Self::LockFirst;
        };
        if let Some(scope) = read.retry {
            return Self::Locked(scope, Reason::Retry);
        }
        // InnoDB cascades row by row, and a derived table is filled when it is first needed.
        let has_own_effects = match read.own_rows {
            OwnRows::None => filter.may_read_late(&write.table.table),
            OwnRows::Deleted { .. } => filter.reads_table(&write.table.table),
            OwnRows::Changed => true,
        };
        let is_always_safe = filter.has_limit() && filter.condition.is_some();
        let (scope, reason) = match read.own_rows {
            _ if read.depends_on_plan => (Original, Reason::Plan),
            _ if filter.is_volatile() => (Locked, Reason::VolatileFilter),
            _ if has_returning => (Original, why_locked),
            _ if write.names_one_key => (Original, Reason::OneKey),
            _ if !read.is_exact => (Original, Reason::InexactRead),
            _ if read.has_safe_updates && !is_always_safe => (Original, Reason::SafeUpdates),
            _ if !read.has_primary_key => (Original, Reason::NoPrimaryKey),
            _ if read.exceeds_bind_limit => (Original, Reason::TooManyKeys),
            _ if read.depends_on_order => (Original, Reason::RowOrder),
            _ if has_own_effects || read.cascades_to_subquery => (Original, Reason::OwnEffects),
            OwnRows::Deleted { locked: 1.. } => (Tree, why_locked),
            _ => (Keys, why_locked),
        };
        Self::Locked(scope, reason)
    }

    /// Logs that a write of `table` takes this path.
    pub(super) fn log(self, table: &TableName, operation: Operation, fallback: Option<&str>) {
        let (path, reason) = match self {
            Self::SingleStatement => ("single_statement", None),
            Self::WithoutEvents => ("without_events", None),
            Self::Returning => ("returning", None),
            Self::ReadBack => ("read_back", None),
            Self::LockFirst => return,
            Self::Locked(Scope::Original, reason) => ("verified", Some(reason)),
            Self::Locked(_, Reason::Retry) => ("restricted", Some(Reason::Retry)),
            Self::Locked(_, reason) => ("by_keys", Some(reason)),
        };
        tracing::debug!(
            name: "hare.write_path",
            %table, %operation, path, reason = reason.map(Reason::description), fallback,
            "chose the statements of a write"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::Reason::*;
    use super::Scope::{Keys, Locked, Original, Tree};
    use super::*;
    use crate::sql::Fragment;

    type Change = fn(&mut WriteFacts<'_>, &mut ReadFacts);

    /// Chooses the path of a captured update, after `change` has edited its ordinary facts.
    fn choose(backend: DbBackend, filter: &str, change: Change) -> Path {
        let sql = Fragment::text(format!("UPDATE t SET a = 1 WHERE {filter}"));
        let mut write = WriteFacts {
            backend,
            table: &TableName {
                schema: None,
                table: "t".to_owned(),
            },
            operation: Operation::Update,
            clauses: Some(&Clauses::parse(sql, backend)),
            is_captured: true,
            cascades: false,
            needs_before_images: false,
            needs_rows: false,
            needs_result: false,
            names_one_key: false,
            keeps_its_only_key: false,
            fallback: None,
        };
        let mut read = ReadFacts {
            is_exact: true,
            has_primary_key: true,
            ..ReadFacts::default()
        };
        change(&mut write, &mut read);
        let path = Path::choose(&write, Some(&read));
        let before_read = match path {
            Path::Locked(..) => Path::LockFirst,
            path => path,
        };
        assert_eq!(Path::choose(&write, None), before_read);
        path
    }

    #[test]
    fn a_write_with_returning_locks_rows_only_to_read_them_first() {
        let cases: [(&str, Change, Path); 5] = [
            ("a", |_, _| {}, Path::Returning),
            (
                "a",
                |write, _| write.is_captured = false,
                Path::WithoutEvents,
            ),
            (
                "a",
                |write, _| write.needs_before_images = true,
                Path::Locked(Original, BeforeImages),
            ),
            (
                "a",
                |write, _| write.cascades = true,
                Path::Locked(Original, Cascade),
            ),
            (
                "random()",
                |write, _| write.cascades = true,
                Path::Locked(Locked, VolatileFilter),
            ),
        ];
        for (filter, change, expected) in cases {
            assert_eq!(choose(DbBackend::Postgres, filter, change), expected);
        }
    }

    #[test]
    fn a_write_on_mysql_lists_its_keys_unless_there_is_a_reason_not_to() {
        const OWN: &str = "a IN (SELECT a FROM (SELECT a FROM t LIMIT 1) d)";
        const OWN_LATER: &str = "b OR a IN (SELECT a FROM (SELECT a FROM t LIMIT 1) d)";
        let cases: [(&str, Change, Scope, Reason); 18] = [
            ("a", |_, _| {}, Keys, NoReturning),
            (OWN, |_, _| {}, Keys, NoReturning),
            (OWN_LATER, |_, _| {}, Original, OwnEffects),
            (
                "RAND()",
                |_, read| read.is_exact = false,
                Locked,
                VolatileFilter,
            ),
            ("a", |write, _| write.names_one_key = true, Original, OneKey),
            ("a", |_, read| read.is_exact = false, Original, InexactRead),
            (
                "a",
                |_, read| read.has_safe_updates = true,
                Original,
                SafeUpdates,
            ),
            (
                "a",
                |_, read| read.has_primary_key = false,
                Original,
                NoPrimaryKey,
            ),
            (
                "a",
                |_, read| read.exceeds_bind_limit = true,
                Original,
                TooManyKeys,
            ),
            (
                "a",
                |_, read| read.depends_on_order = true,
                Original,
                RowOrder,
            ),
            (
                "a",
                |_, read| read.own_rows = OwnRows::Changed,
                Original,
                OwnEffects,
            ),
            (
                "a",
                |_, read| read.own_rows = OwnRows::Deleted { locked: 0 },
                Keys,
                NoReturning,
            ),
            (
                "a",
                |_, read| read.own_rows = OwnRows::Deleted { locked: 1 },
                Tree,
                NoReturning,
            ),
            (
                OWN,
                |_, read| read.own_rows = OwnRows::Deleted { locked: 1 },
                Original,
                OwnEffects,
            ),
            (
                "a LIMIT 1",
                |_, read| read.has_safe_updates = true,
                Keys,
                NoReturning,
            ),
            ("a", |_, read| read.depends_on_plan = true, Original, Plan),
            (
                "a",
                |_, read| read.cascades_to_subquery = true,
                Original,
                OwnEffects,
            ),
            ("a", |_, read| read.retry = Some(Locked), Locked, Retry),
        ];
        for (filter, change, scope, reason) in cases {
            let path = choose(DbBackend::MySql, filter, change);
            assert_eq!(path, Path::Locked(scope, reason), "{filter}");
        }
        let by_key = choose(DbBackend::MySql, "a", |write, _| {
            write.keeps_its_only_key = true
        });
        assert_eq!(by_key, Path::ReadBack);
    }
}
