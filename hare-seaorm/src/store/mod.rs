//! The SQL statements on the library's tables, such as the outbox and the inbox.
//!
//! Statements for relays and operators are methods of [`Store`], grouped into files by subject.
//! Statements that run in a caller's transaction are free functions that take the connection.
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
                $crate::store::table::tests::sql_of(sea_orm::DbBackend::Postgres, $statements);
            insta::assert_snapshot!(sql);
        }

        #[test]
        fn reviewed_sql_mysql() {
            let sql = $crate::store::table::tests::sql_of(sea_orm::DbBackend::MySql, $statements);
            insta::assert_snapshot!(sql);
        }

        #[test]
        fn reviewed_sql_sqlite() {
            let sql = $crate::store::table::tests::sql_of(sea_orm::DbBackend::Sqlite, $statements);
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
            $crate::store::table::tests::assert_scoped($statements);
        }
    };
}

pub(crate) mod attempts;
pub(crate) mod backlog;
pub(crate) mod budget;
mod charset;
pub(crate) mod citus;
pub(crate) mod claim;
pub(crate) mod cleanup;
pub(crate) mod clock;
pub(crate) mod conventions;
pub(crate) mod dead_letters;
pub(crate) mod deadline;
pub(crate) mod due;
pub(crate) mod engines;
pub(crate) mod events;
pub(crate) mod feed;
pub(crate) mod floor;
pub(crate) mod floor_scan;
pub(crate) mod format;
pub(crate) mod history;
pub(crate) mod horizon;
pub(crate) mod idempotency;
pub(crate) mod inbox;
mod indexes;
pub(crate) mod insert;
pub(crate) mod layout;
pub(crate) mod leases;
pub(crate) mod lock_holders;
pub(crate) mod not_before;
pub(crate) mod operations;
mod outages;
mod pool;
mod previous;
pub(crate) mod publish;
pub(crate) mod rate_limit;
pub(crate) mod report;
pub(crate) mod retry_requests;
mod retrying;
pub(crate) mod returning;
mod routes;
pub(crate) mod row_security;
mod run;
pub(crate) mod sample;
pub(crate) mod schedule;
#[cfg(feature = "dashboard")]
pub(crate) mod search;
pub(crate) mod sequence;
pub(crate) mod settle;
mod sql;
pub(crate) mod status;
pub(crate) mod subscriptions;
pub(crate) mod survey;
pub(crate) mod table;
pub(crate) mod tail;
pub(crate) mod topics;
pub(crate) mod waiting;

pub(crate) use run::Store;
