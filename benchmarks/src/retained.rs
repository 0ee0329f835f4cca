//! Fills the tables with delivered events, as a retention period does in production.
//! `benchmarks/peers` uses this file too.

use std::time::Duration;

use hare_seaorm::outbox;
use sea_orm::{ConnectionTrait, DatabaseConnection, DbBackend, DbErr, EntityTrait};

use crate::backlog::{self, OUTBOX};

/// The time between two retained events, which corresponds to 500 events a second.
pub const INTERVAL: Duration = Duration::from_millis(2);

/// The events, or River's jobs, that `steady` retains. Their rows have other ids than its own.
pub const STEADY: Retained<'static> = Retained {
    events: 30_000,
    primary_key: "1000000000 + n",
};

/// Queues each event for each subscription, as a delivered row.
const INSERT_DELIVERIES: &str = "INSERT INTO hare_delivery
      (sequence, subscription_id, id, topic, ordering_key, created_at, published_at)
    SELECT o.sequence, s.id, o.id, o.topic, o.ordering_key, o.created_at, o.published_at
    FROM hare_outbox AS o, hare_subscription AS s ORDER BY o.sequence";

/// A series of delivered events that ends at the current time.
#[derive(Clone, Copy)]
pub struct Retained<'a> {
    /// Must be positive.
    pub events: u32,
    /// An SQL expression for the primary key of an event's row. It can refer to `n`, the number of
    /// the event, which starts at 1.
    pub primary_key: &'a str,
}

impl Retained<'_> {
    /// Replaces the outbox's only event, which must be a captured change, with delivered copies.
    /// Each has its own id, ordering key and time. Vacuums and analyzes the tables.
    ///
    /// With `has_subscriptions`, every stored subscription has received every event.
    pub async fn fill(self, db: &DatabaseConnection, has_subscriptions: bool) -> Result<(), DbErr> {
        let original = outbox::Entity::find().one(db).await?.unwrap();
        backlog::truncate(db, OUTBOX).await?;
        let backend = db.get_database_backend();
        let (label, _) = original
            .ordering_key
            .as_ref()
            .unwrap()
            .rsplit_once(':')
            .unwrap();
        let key = match backend {
            DbBackend::Sqlite => format!("'{label}:' || ({})", self.primary_key),
            _ => format!("CONCAT('{label}:', {})", self.primary_key),
        };
        let id = ascending_id_sql(backend);
        let leased_by = if has_subscriptions {
            "'hare:dispatched'"
        } else {
            "NULL"
        };
        // The other databases generate the series in order, and sorting millions of rows is slow.
        let order = if backend == DbBackend::MySql {
            " ORDER BY n"
        } else {
            ""
        };
        let insert_events = format!(
            "INSERT INTO {OUTBOX}
               (id, topic, payload, headers, ordering_key, leased_by, created_at, published_at)
             SELECT {id}, '{topic}', '{payload}', '{{}}', {key}, {leased_by}, {time}, {time}
             FROM {series}{order}",
            topic = original.topic,
            payload = original.payload.as_str(),
            time = self.time_sql(backend),
            series = backlog::series_sql(db, self.events),
        );
        insert_and_analyze(db, OUTBOX, &insert_events).await?;
        if has_subscriptions {
            backlog::analyze(db, "hare_subscription").await?;
            insert_and_analyze(db, "hare_delivery", INSERT_DELIVERIES).await?;
        }
        Ok(())
    }

    /// Returns an SQL expression for the time of event number `n`.
    pub fn time_sql(self, backend: DbBackend) -> String {
        let age_ms = format!("({} - n) * {}", self.events, INTERVAL.as_millis());
        match backend {
            DbBackend::MySql => format!("UTC_TIMESTAMP(6) - INTERVAL {age_ms} * 1000 MICROSECOND"),
            DbBackend::Sqlite => format!(
                "strftime('%Y-%m-%d %H:%M:%f000+00:00', 'now', (-{age_ms} / 1000.0) || ' seconds')"
            ),
            _ => format!("now() - {age_ms} * interval '1 millisecond'"),
        }
    }
}

/// Returns an SQL expression for the id of event number `n`. The ids ascend and precede those of
/// new events, as the library's UUIDv7 ids would.
pub fn ascending_id_sql(backend: DbBackend) -> &'static str {
    match backend {
        DbBackend::MySql => "UNHEX(LPAD(HEX(n), 32, '0'))",
        DbBackend::Sqlite => "unhex(printf('%032x', n))",
        _ => "CAST(lpad(to_hex(n), 32, '0') AS uuid)",
    }
}

/// Runs a bulk `insert` into `table`, and leaves the table with no work for autovacuum.
pub async fn insert_and_analyze(
    db: &DatabaseConnection,
    table: &str,
    insert: &str,
) -> Result<(), DbErr> {
    let sql = match db.get_database_backend() {
        // The vacuum marks pages as all-visible only if the commit has been flushed. The session
        // must also report its inserts before the vacuum, or they would trigger another one. The
        // function for that exists since PostgreSQL 15.
        DbBackend::Postgres => format!(
            "SET LOCAL synchronous_commit = on; {insert};
             DO 'BEGIN PERFORM pg_stat_force_next_flush();
                 EXCEPTION WHEN undefined_function THEN NULL; END'"
        ),
        _ => insert.to_owned(),
    };
    db.execute_unprepared(&sql).await?;
    backlog::analyze(db, table).await
}
