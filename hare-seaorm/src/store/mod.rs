//! The SQL statements on the library's tables, such as the outbox and the inbox.
//!
//! Statements for relays and operators are methods of [`Store`], grouped into files by subject.
//! Statements that run in a caller's transaction are free functions that take the connection.
//!
//! | Folder | Role |
//! |---|---|
//! | [`sql`] | builds statements: templates, table names, the clock and topic conditions |
//! | [`run`] | runs the statements of a [`Store`] |
//! | [`catalog`] | looks up tables, their columns and the role's privileges on them |
//! | [`mod@write`] | inserts events and inbox rows |
//! | [`queue`], [`claim`] | decide which events a relay delivers, and record the outcomes |
//! | [`subscriptions`], [`schedule`], [`feed`], [`history`] | serve the features of these names |
//! | [`inspect`], [`operate`] | read and change an outbox for operators |
//! | [`verify`] | requires the current schema, and the privileges that a task needs |
//! | [`check`], [`row_security`] | inspect the outbox, the server and the role's policies |
//!
//! The only other code that writes the outbox table is `capture::engine::single_statement`.

/// Generates one SQL snapshot test per backend. `$statements` is a `fn(&TableNames) ->
/// Vec<Statement>` that returns the statements to review.
#[cfg(test)]
macro_rules! reviewed_sql {
    ($statements:expr) => {
        #[test]
        fn reviewed_sql_postgres() {
            let sql =
                $crate::store::sql::table::tests::sql_of(sea_orm::DbBackend::Postgres, $statements);
            insta::assert_snapshot!(sql);
        }

        #[test]
        fn reviewed_sql_mysql() {
            let sql =
                $crate::store::sql::table::tests::sql_of(sea_orm::DbBackend::MySql, $statements);
            insta::assert_snapshot!(sql);
        }

        #[test]
        fn reviewed_sql_sqlite() {
            let sql =
                $crate::store::sql::table::tests::sql_of(sea_orm::DbBackend::Sqlite, $statements);
            insta::assert_snapshot!(sql);
        }
    };
}

/// Like `reviewed_sql!`, for statements that also serve subscriptions. It adds a test that they
/// touch the rows of only one subscription.
#[cfg(test)]
macro_rules! reviewed_queue_sql {
    ($statements:expr) => {
        reviewed_sql!($statements);

        #[test]
        fn every_statement_is_restricted_to_its_subscription() {
            $crate::store::sql::table::tests::assert_scoped($statements);
        }
    };
}

pub(crate) mod catalog;
pub(crate) mod check;
pub(crate) mod claim;
pub(crate) mod feed;
pub(crate) mod history;
pub(crate) mod inspect;
mod neighbours;
pub(crate) mod operate;
mod optional;
pub(crate) mod queue;
pub(crate) mod row_security;
pub(crate) mod run;
pub(crate) mod schedule;
pub(crate) mod sql;
pub(crate) mod subscriptions;
pub(crate) mod verify;
pub(crate) mod write;

pub(crate) use run::Store;
