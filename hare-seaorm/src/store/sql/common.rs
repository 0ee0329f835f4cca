//! Defines the placeholders that every `table_sql!` and `statement!` template can use without
//! passing them as arguments, such as `{table}` and `{now}`.

use sea_orm::DatabaseBackend::{MySql, Postgres};

use super::conventions::parked;
use super::conventions::subscription::{CHANGES_SUFFIX, NAMES_SUFFIX};
use super::table::{DELIVERY_TABLE, SCHEDULE_TABLE, SUBSCRIPTION_TABLE, TableNames};
use super::{Fragment, and_with_cached_plan, and_without_scan, sql, table_sql};

macro_rules! common_parts {
    ($($name:ident),* $(,)?) => {
        /// A placeholder that [`sql`](Self::sql) defines for every backend. Some parts expect the
        /// table to have the alias `o` or `e`.
        #[derive(Clone, Copy)]
        #[expect(non_camel_case_types, reason = "a search for a placeholder finds its definition")]
        pub(in crate::store) enum CommonPart {
            $($name),*
        }

        impl CommonPart {
            pub(in crate::store) const NAMES: &[&str] = &[$(stringify!($name)),*];

            pub(in crate::store) fn named(name: &str) -> Option<Self> {
                match name {
                    $(stringify!($name) => Some(Self::$name),)*
                    _ => None,
                }
            }
        }
    };
}

common_parts! {
    table, outbox_table, subscription_table, delivery_table, schedule_table,
    outbox_key, changes_key, names_key,
    scope, d_scope, e_scope, f_scope, i_scope, o_scope, p_scope,
    each_subscription, event_join, all_columns, now, parked, e_holds_key, lane_order,
    by_key_is_safe, with_cached_plan, without_scan, without_flush,
    quoted_name, schema_name, table_name,
    by_primary, by_state, delivery_by_state, no_primary, in_lane, in_queue_order,
}

impl CommonPart {
    /// Returns the SQL that replaces this placeholder in a statement on the tables of `names`.
    pub(in crate::store) fn sql(self, names: &TableNames) -> Fragment {
        let backend = names.backend;
        let sibling = |table| Fragment::text(names.sibling_name(table));
        match self {
            Self::table if names.has_delivery_rows() => sibling(DELIVERY_TABLE),
            Self::table | Self::outbox_table => Fragment::text(&names.table),
            Self::subscription_table => sibling(SUBSCRIPTION_TABLE),
            Self::delivery_table => sibling(DELIVERY_TABLE),
            Self::schedule_table => sibling(SCHEDULE_TABLE),
            Self::outbox_key => names.outbox_key(""),
            // The keys of the records that `conventions::subscription` describes.
            Self::changes_key => names.outbox_key(CHANGES_SUFFIX),
            Self::names_key => names.outbox_key(NAMES_SUFFIX),
            // Conditions that end with `AND`, to put directly after `WHERE`.
            Self::scope => names.scope(""),
            Self::d_scope => names.scope("d."),
            Self::e_scope => names.scope("e."),
            Self::f_scope => names.scope("f."),
            Self::i_scope => names.scope("i."),
            Self::o_scope => names.scope("o."),
            Self::p_scope => names.scope("p."),
            // The start of a `FROM` list, to put directly before `{table}`.
            Self::each_subscription if !names.spans_subscriptions => Fragment::default(),
            Self::each_subscription if backend == MySql => {
                table_sql!(names, "{subscription_table} AS s STRAIGHT_JOIN ")
            }
            Self::each_subscription => table_sql!(names, "{subscription_table} AS s CROSS JOIN "),
            Self::event_join => event_join(names),
            Self::all_columns => names.columns(Some("o")),
            Self::now => names.clock.now_plus(backend, None),
            Self::parked => parked::time(backend),
            // True if the row `e` blocks later events of its ordering key.
            Self::e_holds_key => Fragment::text(
                "e.published_at IS NULL AND (e.dead_lettered_at IS NULL OR NOT e.releases_key)",
            ),

            // The `ORDER BY` list for one key's pending events `e`. MySQL sorts the key's whole
            // backlog unless the list starts with `e.ordering_key`. That column is in a versioned
            // comment, which MySQL 8 executes and MariaDB skips:
            // <https://mariadb.com/kb/en/comment-syntax/>.
            Self::lane_order if backend == MySql => {
                Fragment::text("/*!80000 e.ordering_key, */ e.sequence")
            }
            Self::lane_order => Fragment::text("e.sequence"),
            // A prefix for a multi-table `DELETE` by primary key. Under `sql_safe_updates`, MariaDB
            // rejects such a `DELETE` if its keys cover most of the table. The prefix turns that
            // setting off, in a comment that only MariaDB executes.
            Self::by_key_is_safe if backend == MySql => {
                Fragment::text("/*M! SET STATEMENT sql_safe_updates = 0 FOR */ ")
            }
            Self::with_cached_plan => and_with_cached_plan(backend),
            Self::without_scan => and_without_scan(backend, "o.sequence"),
            // A last condition that makes PostgreSQL commit the statement without waiting for the
            // WAL flush: <https://www.postgresql.org/docs/current/wal-async-commit.html>.
            Self::without_flush if backend == Postgres => Fragment::text(
                "\n  AND (SELECT set_config('synchronous_commit', 'off', true)) = 'off'",
            ),
            Self::by_key_is_safe | Self::without_flush => Fragment::default(),
            // Names as bound values, for queries on the system catalog.
            Self::quoted_name => Fragment::value(names.table.as_str()),
            Self::schema_name => Fragment::value(names.schema.clone()),
            Self::table_name => Fragment::value(names.name.as_str()),

            // The remaining parts are planner hints that go after the table name and its alias.
            //
            // For rows selected by sequence. On a small table MySQL would otherwise scan all rows,
            // and wait for any that is locked.
            Self::by_primary if backend == MySql => Fragment::text(" FORCE INDEX (PRIMARY)"),
            // For a lookup of one key's events. Tested in `tests/{relay,subscriptions}/cost.rs`.
            Self::in_lane if backend == MySql => names.force_lane_index(),
            Self::in_queue_order if backend == MySql && names.floor.is_some() => {
                names.force_pending_index()
            }
            // For reading the rows of `{table}` in one state. `{no_primary}` still allows a table
            // scan, which the planner chooses if it underestimates the table, or counts index
            // entries that InnoDB has yet to purge. Tested in
            // `tests/subscriptions/dashboard_cost.rs`.
            Self::by_state if backend == MySql => names.force_pending_index(),
            // The same hint for `{delivery_table}`.
            Self::delivery_by_state if backend == MySql => {
                names.across_subscriptions().force_pending_index()
            }
            // For reading undelivered events. Without the hint, MySQL might scan the primary key,
            // and read all delivered events before it reaches the first pending one.
            Self::no_primary | Self::in_queue_order if backend == MySql => {
                Fragment::text(" IGNORE INDEX (PRIMARY)")
            }
            // For reading the start of the index of pending events. Statistics usually date from
            // when nothing was pending, so PostgreSQL expects one row and would read the whole
            // queue from the lane index and sort it. The joined `generate_series` returns one row,
            // so the result is unchanged. PostgreSQL estimates it at 1,000 rows (`ROWS` in
            // <https://www.postgresql.org/docs/current/sql-createfunction.html>), which makes the
            // sort look expensive. Tested in `tests/relay/cost.rs`.
            //
            // The lane index needs the same hint. With a few entries in many pages it looks
            // expensive, and PostgreSQL would sort a key's history from the index of previous
            // events. Tested in `tests/subscriptions/plans.rs`.
            Self::in_queue_order | Self::in_lane if backend == Postgres => {
                Fragment::text(" CROSS JOIN generate_series(1, (SELECT 1)) AS once")
            }
            Self::by_primary
            | Self::by_state
            | Self::delivery_by_state
            | Self::no_primary
            | Self::in_lane
            | Self::in_queue_order => Fragment::default(),
        }
    }
}

/// Joins the subscription's row `o` to its event `x`, whose columns are null if it has been
/// deleted. It is empty for an outbox.
fn event_join(names: &TableNames) -> Fragment {
    let template = match names.backend {
        _ if !names.has_delivery_rows() => "",
        // The limit keeps PostgreSQL from reading the whole outbox for a hash join.
        Postgres => {
            " LEFT JOIN LATERAL (SELECT * FROM {outbox} AS x WHERE x.sequence = o.sequence LIMIT 1) AS x ON x.id = o.id"
        }
        MySql => {
            " LEFT JOIN {outbox} AS x FORCE INDEX (PRIMARY) ON x.sequence = o.sequence AND x.id = o.id"
        }
        _ => " LEFT JOIN {outbox} AS x ON x.sequence = o.sequence AND +x.id = o.id",
    };
    sql!(template, outbox = Fragment::text(&names.table))
}
