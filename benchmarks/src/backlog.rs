//! Fills an outbox table with a backlog of generated events.

use sea_orm::{ConnectionTrait, DatabaseConnection, DbBackend, DbErr};

/// The table of the built-in outbox.
pub const OUTBOX: &str = "hare_outbox";

/// Deletes all rows of `table`.
pub async fn truncate(db: &DatabaseConnection, table: &str) -> Result<(), DbErr> {
    let command = match db.get_database_backend() {
        DbBackend::Sqlite => "DELETE FROM",
        _ => "TRUNCATE TABLE",
    };
    db.execute_unprepared(&format!("{command} {table}")).await?;
    Ok(())
}

/// Replaces the contents of `table` with `events` pending events.
///
/// `keys` is the number of distinct ordering keys. If it is `None`, the events have no key.
pub async fn fill(
    db: &DatabaseConnection,
    table: &str,
    events: u32,
    keys: Option<u32>,
) -> Result<(), DbErr> {
    truncate(db, table).await?;
    insert(db, table, events, &key_sql(db, keys), "NULL").await?;
    analyze(db, table).await
}

/// Updates the planner statistics of `table`. On PostgreSQL, also vacuums it.
pub async fn analyze(db: &DatabaseConnection, table: &str) -> Result<(), DbErr> {
    let command = match db.get_database_backend() {
        DbBackend::MySql => "ANALYZE TABLE",
        DbBackend::Sqlite => "ANALYZE",
        _ => "VACUUM ANALYZE",
    };
    db.execute_unprepared(&format!("{command} {table}")).await?;
    Ok(())
}

/// Returns an SQL expression for the ordering key of event number `n`, cycling through `keys` keys.
/// If `keys` is `None`, the expression is `NULL`.
pub fn key_sql(db: &DatabaseConnection, keys: Option<u32>) -> String {
    match keys {
        Some(keys) if db.get_database_backend() == DbBackend::Sqlite => {
            format!("'library.Loan:' || (n % {keys})")
        }
        Some(keys) => format!("CONCAT('library.Loan:', n % {keys})"),
        None => "NULL".to_owned(),
    }
}

/// Appends `events` events to `table`, each with a payload of about 200 bytes.
///
/// `key` and `published_at` are SQL expressions. They can refer to `n`, the number of the event,
/// which starts at 1.
pub async fn insert(
    db: &DatabaseConnection,
    table: &str,
    events: u32,
    key: &str,
    published_at: &str,
) -> Result<(), DbErr> {
    let id = id_sql(db);
    let series = series_sql(db, events);
    let payload = small_payload();
    db.execute_unprepared(&format!(
        "INSERT INTO {table} (id, topic, payload, headers, ordering_key, published_at)
         SELECT {id}, 'library.loan.updated', '{payload}', '{{}}', {key}, {published_at} FROM {series} ORDER BY n"
    ))
    .await?;
    Ok(())
}

/// Describes a series of events for [`insert_interleaved`].
pub struct Stream {
    /// An SQL expression for the topic. It can refer to `n`, the number of the event within the
    /// stream, which starts at 1.
    pub topic: String,
    /// The start of every ordering key. Streams with the same prefix share their keys.
    pub key_prefix: &'static str,
    /// The number of ordering keys that the stream cycles through.
    pub keys: u32,
}

impl Stream {
    /// Creates a stream with a constant topic, and with keys that no other topic has.
    pub fn new(topic: &'static str, keys: u32) -> Self {
        Self {
            topic: format!("'{topic}'"),
            key_prefix: topic,
            keys,
        }
    }
}

/// Appends `events` events of each stream to the outbox, in round-robin order. Each has a payload
/// of about 200 bytes. SQLite is not supported.
pub async fn insert_interleaved(
    db: &DatabaseConnection,
    streams: &[Stream],
    events: u32,
) -> Result<(), DbErr> {
    let mut indexes = Vec::new();
    let mut topics = Vec::new();
    let mut keys = Vec::new();
    for (index, stream) in streams.iter().enumerate() {
        indexes.push(format!("SELECT {index} AS stream"));
        topics.push(format!("WHEN {index} THEN {}", stream.topic));
        keys.push(format!(
            "WHEN {index} THEN CONCAT('{}:', n % {})",
            stream.key_prefix, stream.keys
        ));
    }
    db.execute_unprepared(&format!(
        "INSERT INTO {OUTBOX} (id, topic, payload, headers, ordering_key)
         SELECT {id}, CASE stream {topics} END, '{payload}', '{{}}', CASE stream {keys} END
         FROM {series}, ({indexes}) AS streams ORDER BY n, stream",
        id = id_sql(db),
        topics = topics.join(" "),
        payload = small_payload(),
        keys = keys.join(" "),
        series = series_sql(db, events),
        indexes = indexes.join(" UNION ALL "),
    ))
    .await?;
    Ok(())
}

/// Returns a JSON payload of about 200 bytes.
pub fn small_payload() -> String {
    format!(r#"{{"before": null, "after": "{}"}}"#, "x".repeat(170))
}

/// Returns an SQL expression that generates an event id.
pub fn id_sql(db: &DatabaseConnection) -> &'static str {
    match db.get_database_backend() {
        DbBackend::MySql => "UNHEX(REPLACE(UUID(), '-', ''))",
        DbBackend::Sqlite => "randomblob(16)",
        _ => "gen_random_uuid()",
    }
}

/// Returns a `FROM` item with one column, `n`, which counts from 1 to `rows`.
pub fn series_sql(db: &DatabaseConnection, rows: u32) -> String {
    match db.get_database_backend() {
        // MySQL and MariaDB limit a recursive query to 1,000 iterations by default, so build the
        // series by joining 1,000 rows with themselves.
        DbBackend::MySql => format!(
            "(WITH RECURSIVE d (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM d WHERE i < 999), \
             k (i) AS (SELECT a.i * 1000 + b.i FROM d AS a, d AS b WHERE a.i * 1000 + b.i <= {rows} DIV 1000) \
             SELECT k.i * 1000 + d.i + 1 AS n FROM k, d WHERE k.i * 1000 + d.i < {rows}) AS numbers"
        ),
        DbBackend::Sqlite => format!(
            "(WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < {rows}) SELECT n FROM numbers)"
        ),
        _ => format!("generate_series(1, {rows}) AS n"),
    }
}
