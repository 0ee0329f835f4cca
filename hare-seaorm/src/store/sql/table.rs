//! The quoted identifiers of an outbox table, and the SQL fragments that its statements share.
//!
//! Statements take their identifiers from this module and never quote any themselves.
//!
//! # Subscriptions
//!
//! A *queue* is a set of rows that relays claim and settle: either an outbox table, or the rows of
//! one subscription in `hare_delivery`. The same statements serve both. `{table}` is the queue's
//! table, and `{o_scope}` restricts the alias `o` to the subscription. `hare_delivery` has no
//! payloads, so a statement that reads whole events adds `{event_join}`.
//!
//! Invariant: every reference to `{table}` in such a statement has a scope. Tested by
//! `reviewed_queue_sql!`.
//!
//! A query can also *span* all subscriptions of the outbox. `{each_subscription}` then joins each
//! subscription `s` to `{table}`, and the scope refers to `s`. A statement without that part fails
//! in the database, so no write can reach several subscriptions.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use sea_orm::sea_query::{
    Alias, Asterisk, Expr, IntoTableRef, Query, SelectStatement, TableName, TableRef,
};
use sea_orm::{ColumnTrait, DbBackend, DbErr, IdenStatic, Iterable, QueryResult};

use super::clock::{Clock, interval_value};
use super::floor::Floor;
use super::{Fragment, number, sql, table_sql};
use crate::event::OutboxEntity;
use crate::event::subscription::SubscriptionRef;

pub(in crate::store) const SUBSCRIPTION_TABLE: &str = "hare_subscription";
pub(in crate::store) const DELIVERY_TABLE: &str = "hare_delivery";
pub(in crate::store) const SCHEDULE_TABLE: &str = "hare_schedule";

// Stand-ins for the hints of unknown indexes, which `store::run::indexes` replaces. They are valid
// SQL, so a statement that bypasses it is only slower.
pub(in crate::store) const PENDING_PLACEHOLDER: &str = " IGNORE INDEX (PRIMARY) /* pending */";
pub(in crate::store) const LANE_PLACEHOLDER: &str = " IGNORE INDEX (PRIMARY) /* lane */";

/// The columns of an outbox that `hare_delivery` has too.
pub(in crate::store) const DELIVERY_COLUMNS: [&str; 16] = [
    "sequence",
    "id",
    "topic",
    "ordering_key",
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

/// Returns false for a custom column of an outbox.
pub(crate) fn is_library_column(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    DELIVERY_COLUMNS.contains(&&*name)
        || ["payload", "headers", "idempotency_key"].contains(&&*name)
        || name.starts_with("hare_")
}

/// The name, column list and clock that statements on one outbox table use, for one backend.
#[derive(Debug, Clone)]
pub(crate) struct TableNames {
    pub(crate) backend: DbBackend,
    pub(crate) clock: Clock,
    /// The quoted table name, qualified with the schema if there is one.
    pub(super) table: String,
    /// The subscription whose queue the statements use instead of the outbox table.
    pub(in crate::store) subscription: Option<SubscriptionRef>,
    /// Whether queries read the queues of all subscriptions. `subscription` is then `None`.
    pub(in crate::store) spans_subscriptions: bool,
    /// Where searches among the events without a due time start. `None` is the front.
    pub(in crate::store) floor: Option<Floor>,
    /// The outbox table's indexes on MariaDB and MySQL. Clones share them.
    pub(in crate::store) indexes: Arc<Mutex<IndexNames>>,
    /// Whether the hint for an unknown index is a placeholder.
    uses_placeholders: bool,
    /// The unquoted schema, or `None` if the table name is unqualified.
    pub(in crate::store) schema: Option<String>,
    /// The unquoted table name, without the schema.
    pub(in crate::store) name: String,
    /// [`select_list`] for the entity. It is a function pointer so that this type need not be
    /// generic.
    columns: fn(&Self, Option<&str>, &[&str]) -> Fragment,
}

/// The names that `store::run::indexes` has found. A statement does not force an unknown index.
#[derive(Debug, Default)]
pub(in crate::store) struct IndexNames {
    pub(in crate::store) pending: Option<String>,
    pub(in crate::store) lane: Option<String>,
}

impl TableNames {
    /// Returns the names for the table of the entity `E`, using the database's clock without a test
    /// offset.
    pub(crate) fn of<E: OutboxEntity>(backend: DbBackend) -> Self {
        let table = E::default().table_ref();
        let (schema, name) = schema_and_name(&table);
        Self {
            backend,
            schema,
            name,
            clock: Clock::default(),
            table: quoted(backend, table),
            subscription: None,
            spans_subscriptions: false,
            floor: None,
            indexes: Arc::default(),
            uses_placeholders: true,
            columns: select_list::<E>,
        }
    }

    /// Replaces the table, and keeps the columns and the clock.
    pub(crate) fn in_table(self, table: TableRef) -> Self {
        let (schema, name) = schema_and_name(&table);
        Self {
            schema,
            name,
            table: quoted(self.backend, table),
            indexes: Arc::default(),
            ..self
        }
    }

    pub(in crate::store) fn with_floor(&self, floor: Floor) -> Self {
        Self {
            floor: Some(floor),
            ..self.clone()
        }
    }

    /// Returns the names for use after a lookup, when an unknown index is a missing one.
    pub(in crate::store) fn without_placeholders(mut self) -> Self {
        self.uses_placeholders = false;
        self
    }

    /// Returns the names for queries that read the queues of all subscriptions.
    pub(in crate::store) fn across_subscriptions(&self) -> Self {
        Self {
            subscription: None,
            spans_subscriptions: true,
            ..self.clone()
        }
    }

    /// Returns whether `{table}` is `hare_delivery`.
    pub(in crate::store) fn has_delivery_rows(&self) -> bool {
        self.subscription.is_some() || self.spans_subscriptions
    }

    /// Returns the SQL `text` if queries span all subscriptions, and otherwise nothing.
    pub(in crate::store) fn if_spanning(&self, text: &'static str) -> Fragment {
        Fragment::text(if self.spans_subscriptions { text } else { "" })
    }

    /// Returns the SQL `text` if the database is `backend`, and otherwise nothing.
    pub(in crate::store) fn only_on(&self, backend: DbBackend, text: &'static str) -> Fragment {
        Fragment::text(if self.backend == backend { text } else { "" })
    }

    /// Returns the further columns that identify a row's subscription, if queries span them all.
    pub(in crate::store) fn subscription_columns(&self) -> Fragment {
        self.if_spanning(", s.id AS subscription_id, s.name AS subscription")
    }

    /// Returns the pending events below the floor, which a search from the floor does not find.
    pub(in crate::store) fn stragglers(&self) -> &[i64] {
        self.floor.as_ref().map_or(&[], |floor| &floor.stragglers)
    }

    /// Returns the hint for the index of pending events. Without it, MariaDB scans that index from
    /// the first pending event, even if the search starts at a later sequence.
    pub(in crate::store) fn force_pending_index(&self) -> Fragment {
        let index = self.indexes.lock().pending.clone();
        self.force("hare_delivery_pending", index, PENDING_PLACEHOLDER)
    }

    /// Returns the hint for the *lane index*, which orders events by key and sequence.
    pub(in crate::store) fn force_lane_index(&self) -> Fragment {
        let index = self.indexes.lock().lane.clone();
        self.force("hare_delivery_lane", index, LANE_PLACEHOLDER)
    }

    fn force(&self, of_delivery: &str, of_outbox: Option<String>, placeholder: &str) -> Fragment {
        let of_delivery = self.has_delivery_rows().then_some(of_delivery);
        match of_delivery.or(of_outbox.as_deref()) {
            Some(index) => sql!(" FORCE INDEX ({index})", index = self.column(index)),
            None if self.uses_placeholders => Fragment::text(placeholder),
            None => Fragment::text(" IGNORE INDEX (PRIMARY)"),
        }
    }

    /// Returns the outbox's value in the `outbox` column of `hare_subscription`, with `suffix`.
    /// Table names are case-insensitive on SQLite, and can be on MySQL.
    pub(in crate::store) fn outbox_key(&self, suffix: &str) -> Fragment {
        Fragment::value(match self.backend {
            DbBackend::Postgres => self.name.clone() + suffix,
            _ => self.name.to_lowercase() + suffix,
        })
    }

    /// Returns the quoted name of `table` in the outbox's schema.
    pub(in crate::store) fn sibling_name(&self, table: &str) -> String {
        let table = table_ref(self.schema.clone(), table.to_owned());
        quoted(self.backend, table)
    }

    /// Returns the condition that a row belongs to the subscription, followed by `AND`. It is empty
    /// for an outbox. `prefix` is a table alias with a dot, or empty.
    pub(in crate::store) fn scope(&self, prefix: &str) -> Fragment {
        if self.spans_subscriptions {
            return table_sql!(
                self,
                "s.outbox = {outbox_key} AND {of}subscription_id = s.id AND ",
                of = Fragment::text(prefix)
            );
        }
        let Some(subscription) = &self.subscription else {
            return Fragment::default();
        };
        let template = match self.backend {
            // The subquery hides the value from the planner, so that all subscriptions share a
            // plan.
            DbBackend::Postgres => "{of}subscription_id = (SELECT {id}) AND ",
            _ => "{of}subscription_id = {id} AND ",
        };
        sql!(template, of = Fragment::text(prefix), id = subscription.id)
    }

    /// Returns the payload column of the row `o`.
    pub(in crate::store) fn payload(&self) -> Fragment {
        Fragment::text(match self.subscription {
            Some(_) => "x.payload",
            None => "o.payload",
        })
    }

    /// Returns an expression for the time `duration` from now, which is `NULL` for `None`.
    pub(in crate::store) fn after(&self, duration: Option<Duration>) -> Fragment {
        let interval = Fragment::value(interval_value(self.backend, duration));
        self.clock.now_plus(self.backend, Some(interval))
    }

    /// Returns an expression for the time `duration` ago.
    pub(in crate::store) fn before(&self, duration: Duration) -> Fragment {
        self.clock.before(self.backend, duration)
    }

    /// Returns `name` as a quoted identifier.
    pub(crate) fn column(&self, name: &str) -> Fragment {
        let query = Query::select().column(Alias::new(name)).take();
        Fragment::text(render_after_select(self.backend, &query))
    }

    /// Returns the entity's [select list](select_list), qualified with the table alias if there is
    /// one.
    pub(crate) fn columns(&self, alias: Option<&str>) -> Fragment {
        (self.columns)(self, alias, &[])
    }

    /// Returns the select list of the row `o` without its payload.
    pub(in crate::store) fn columns_except_payload(&self) -> Fragment {
        (self.columns)(self, Some("o"), &["payload"])
    }

    /// Returns an expression for the uncompressed size of the payload of the row `o`, in bytes.
    /// It is 0 if a subscription's event has been deleted from the outbox.
    pub(in crate::store) fn payload_bytes(&self) -> Fragment {
        let template = match self.backend {
            // `pg_column_size` would be cheaper, but returns the compressed size.
            DbBackend::Postgres => "CAST(octet_length(CAST({payload} AS text)) AS bigint)",
            DbBackend::MySql => "CAST(LENGTH({payload}) AS SIGNED)",
            _ => "length(CAST({payload} AS BLOB))",
        };
        let size = sql!(template, payload = self.payload());
        match self.subscription {
            Some(_) => sql!("COALESCE({size}, 0)", size),
            None => size,
        }
    }

    /// Returns the select list of the row `o`, with a null payload if that exceeds `max_bytes`.
    /// The extra column `hare_payload_bytes` has the payload's size.
    pub(in crate::store) fn columns_with_small_payload(&self, max_bytes: usize) -> Fragment {
        sql!(
            "{others},\
             \n  CASE WHEN {size} <= {max} THEN {payload} END AS payload, {size} AS hare_payload_bytes",
            others = self.columns_except_payload(),
            payload = self.payload(),
            size = self.payload_bytes(),
            max = number(max_bytes),
        )
    }
}

/// Returns the JSON `column` of the event `o` as text.
pub(in crate::store) fn json_text(backend: DbBackend, column: &str) -> Fragment {
    Fragment::text(match backend {
        DbBackend::Postgres => format!("CAST(o.{column} AS text)"),
        _ => format!("o.{column}"),
    })
}

/// Returns the condition that the [text](json_text) of `column` contains `part`, which has no `'`.
pub(in crate::store) fn json_contains(
    backend: DbBackend,
    column: &str,
    part: &'static str,
) -> Fragment {
    let template = match backend {
        DbBackend::Postgres => "strpos({text}, '{part}') > 0",
        _ => "INSTR({text}, '{part}') > 0",
    };
    let text = json_text(backend, column);
    sql!(template, text, part = Fragment::text(part))
}

/// Builds a table reference from an optional schema and a name.
pub(crate) fn table_ref(schema: Option<String>, name: String) -> TableRef {
    match schema {
        Some(schema) => (schema, name).into_table_ref(),
        None => name.into_table_ref(),
    }
}

/// Returns the unquoted schema and name of `table`. The name is empty for a reference that is not a
/// table, such as a subquery.
fn schema_and_name(table: &TableRef) -> (Option<String>, String) {
    match table {
        TableRef::Table(TableName(schema, name), _) => {
            let schema = schema.as_ref().map(|schema| schema.1.to_string());
            (schema, name.to_string())
        }
        _ => (None, String::new()),
    }
}

/// Returns the quoted name of `table`, qualified with its schema if it has one.
pub(crate) fn quoted(backend: DbBackend, table: TableRef) -> String {
    let table = render_after_select(backend, Query::select().column(Asterisk).from(table));
    table.strip_prefix("* FROM ").unwrap_or(&table).to_owned()
}

/// Returns a select list of the columns of `E` other than `omitted`, each aliased to its name and
/// cast as SeaORM reads it (enums as text on PostgreSQL).
fn select_list<E: OutboxEntity>(
    names: &TableNames,
    alias: Option<&str>,
    omitted: &[&str],
) -> Fragment {
    let mut select = Query::select();
    for column in E::Column::iter().filter(|column| !omitted.contains(&column.as_str())) {
        // A subscription's row has only some columns. Its event `x` has the others.
        let is_of_event =
            names.subscription.is_some() && !DELIVERY_COLUMNS.contains(&column.as_str());
        let expr = match is_of_event.then_some("x").or(alias) {
            Some(alias) => Expr::col((Alias::new(alias), column)),
            None => Expr::col(column),
        };
        select.expr_as(column.select_as(expr), Alias::new(column.as_str()));
    }
    Fragment::text(render_after_select(names.backend, &select))
}

/// Renders `query` and returns the text after `SELECT`. Callers use it to have sea-query quote
/// identifiers: `SELECT "topic"` yields `"topic"`. The query must not bind values.
fn render_after_select(backend: DbBackend, query: &SelectStatement) -> String {
    let text = backend.build(query).sql;
    text.strip_prefix("SELECT ").unwrap_or(&text).to_owned()
}

/// Decodes the [`subscription_columns`](TableNames::subscription_columns).
pub(in crate::store) fn read_subscription(row: &QueryResult) -> Result<SubscriptionRef, DbErr> {
    Ok(SubscriptionRef {
        id: row.try_get("", "subscription_id")?,
        name: row.try_get::<String>("", "subscription")?.into(),
    })
}

#[cfg(test)]
pub(crate) mod tests {
    use sea_orm::{ConnectOptions, ConnectionTrait, Database, Statement};
    use sea_orm_migration::{MigrationTrait, MigratorTrait};

    use super::*;
    use crate::outbox;
    use crate::store::sql::{statement, table_sql};

    #[test]
    fn names_are_quoted_for_the_backend() {
        let names = TableNames::of::<outbox::Entity>(DbBackend::Postgres);
        assert_eq!(names.table, r#""hare_outbox""#);
        let names = TableNames::of::<outbox::Entity>(DbBackend::MySql);
        assert_eq!(names.table, "`hare_outbox`");
        let names = names.in_table(("b`illing", "outbox").into_table_ref());
        assert_eq!(names.table, "`b``illing`.`outbox`");
    }

    #[test]
    fn braces_in_names_are_not_placeholders() {
        let names = TableNames::of::<outbox::Entity>(DbBackend::Postgres)
            .in_table(("{now}", "out{box").into_table_ref());
        let tables = table_sql!(names, "{table}, {delivery_table}");
        let column = names.column("{x}");
        assert_eq!(
            statement!(names, "SELECT {column} FROM {tables}", column, tables).sql,
            r#"SELECT "{x}" FROM "{now}"."out{box", "{now}"."hare_delivery""#
        );
    }

    /// Returns the names of the built-in outbox after its indexes have been looked up.
    pub(crate) fn example_names(backend: DbBackend) -> TableNames {
        let names = TableNames::of::<outbox::Entity>(backend);
        *names.indexes.lock() = IndexNames {
            pending: Some("pending".to_owned()),
            lane: Some("lane".to_owned()),
        };
        names
    }

    /// Returns the SQL of `statements` for the built-in outbox, separated by blank lines.
    pub(crate) fn sql_of(
        backend: DbBackend,
        statements: fn(&TableNames) -> Vec<Statement>,
    ) -> String {
        let statements = statements(&example_names(backend));
        Vec::from_iter(statements.into_iter().map(|statement| statement.sql)).join("\n\n")
    }

    /// Asserts that `statements` restrict every reference to `hare_delivery` to one subscription.
    pub(crate) fn assert_scoped(statements: fn(&TableNames) -> Vec<Statement>) {
        for backend in [DbBackend::Postgres, DbBackend::MySql, DbBackend::Sqlite] {
            let mut names = TableNames::of::<outbox::Entity>(backend);
            names.subscription = Some(SubscriptionRef {
                id: 7,
                name: "mail".into(),
            });
            let table = names.sibling_name(DELIVERY_TABLE);
            for Statement { sql, .. } in statements(&names) {
                let references = sql.matches(&table).count();
                assert_eq!(
                    references,
                    sql.matches("subscription_id = ").count(),
                    "{sql}"
                );
                assert!(!sql.contains("o.payload"), "{sql}");
            }
        }
    }

    struct Migrator;

    impl MigratorTrait for Migrator {
        fn migrations() -> Vec<Box<dyn MigrationTrait>> {
            hare_seaorm_migration::recommended_migrations()
        }
    }

    /// Asserts that SQLite plans each statement with an outbox index and without a table scan,
    /// given statistics collected while one key had a large backlog. Scans of subquery results are
    /// allowed.
    pub(crate) async fn assert_indexes_are_used(
        statements: impl FnOnce(&TableNames) -> Vec<Statement>,
    ) {
        let options = ConnectOptions::new("sqlite::memory:")
            .max_connections(1)
            .to_owned();
        let db = Database::connect(options).await.unwrap();
        Migrator::up(&db, None).await.unwrap();
        db.execute_unprepared(
            "WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < 5000)
             INSERT INTO hare_outbox (id, topic, payload, headers, ordering_key) SELECT randomblob(16), 't', '{}', '{}', 'k' FROM numbers;
             ANALYZE",
        )
        .await
        .unwrap();
        let names = TableNames::of::<outbox::Entity>(DbBackend::Sqlite);
        for mut statement in statements(&names) {
            statement.sql.insert_str(0, "EXPLAIN QUERY PLAN ");
            let plan = db.query_all_raw(statement.clone()).await.unwrap();
            let steps: Vec<String> = plan
                .iter()
                .map(|step| step.try_get("", "detail").unwrap())
                .collect();
            let count = |prefix: &str| steps.iter().filter(|step| step.starts_with(prefix)).count();
            // Count the scans of the table, whose alias is `o` or `e`. A subquery named `o` also
            // shows up as `SCAN o`, so subtract one for each such subquery.
            let scans =
                count("SCAN o") + count("SCAN e") - count("CO-ROUTINE o") - count("MATERIALIZE o");
            let uses_index = |step: &&String| step.contains("USING INDEX hare_outbox_");
            assert!(steps.iter().any(|step| uses_index(&step)), "{steps:#?}");
            // Building an automatic index or a Bloom filter reads the whole table.
            let builds_index = ["AUTOMATIC", "BLOOM FILTER ON"]
                .iter()
                .any(|marker| steps.concat().contains(marker));
            assert!(scans == 0 && !builds_index, "{steps:#?}");
        }
    }
}
