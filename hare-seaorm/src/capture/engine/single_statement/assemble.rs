//! Turns a cached statement into an executable one, by adding bound values and the notification.
//!
//! A *wakeup* notifies the relays of new events. Its *notification* is the SQL that does so, such
//! as `SELECT pg_notify(...)`.

use sea_orm::{DbBackend, Statement, Value};

use super::cached_statement::CachedStatement;
use super::template::EventMetadata;
use crate::capture::data::any_entity::AnyEntity;
use crate::connection::{Conn, Kind};
use crate::context;
use crate::error::Error;
use crate::outbox::reject_nul_in;
use crate::sql::{Fragment, is_select};
use crate::store::write::insert::bind_limit;
use crate::wakeup::SignalBatch;

/// A condition that is always true. If a row was written, it reads the CTE `hare_notified`, which
/// sends the notification.
///
/// PostgreSQL runs a SELECT in a CTE only when its result is read. Without this condition, the
/// notification would never be sent.
const NOTIFY_IF_WRITTEN: &str = "((SELECT count(*) FROM \"hare_written\") = 0 \
                                 OR (SELECT count(*) FROM \"hare_notified\") >= 0)";

/// A statement that is ready to execute.
pub(super) struct AssembledStatement {
    pub(super) statement: Statement,
    /// The wakeup signals to send afterwards. Empty if the statement notifies the relays itself, or
    /// if the outbox has no wakeup.
    pub(super) signals: SignalBatch,
}

impl AssembledStatement {
    /// Returns true if the statement has more parameters than PostgreSQL accepts.
    ///
    /// The events add parameters, so this can happen even if the caller's statement fits.
    pub(super) fn exceeds_bind_limit(&self) -> bool {
        let values = self.statement.values.as_ref();
        values.is_some_and(|values| values.0.len() > bind_limit(DbBackend::Postgres))
    }
}

/// Assembles the statement for one write. `parameters` are the values of the caller's statement.
///
/// The wakeup is normally returned in `signals`, to be sent afterwards. In a plain SeaORM
/// transaction, the library cannot observe the commit. There, a notification that is a SELECT
/// becomes part of the statement instead.
///
/// # Errors
/// Returns an error if the headers are invalid or the current time cannot be encoded.
pub(super) fn assemble(
    conn: Conn<'_>,
    entity: &AnyEntity,
    cached: &CachedStatement,
    parameters: &[Value],
) -> Result<AssembledStatement, Error> {
    let headers = context::headers()?.to_json();
    reject_nul_in("a header", &headers)?;
    let mut body = cached
        .template
        .bind(parameters, &EventMetadata::now(headers)?);

    let wakeup = (entity.outbox.wakeup)();
    let notification = match (&wakeup, conn.kind()) {
        (Some(wakeup), Kind::Transaction(_)) => wakeup
            .in_transaction(DbBackend::Postgres, &cached.topics)
            .filter(|statement| is_select(&statement.sql)),
        _ => None,
    };
    let mut signals = SignalBatch::default();
    if notification.is_none()
        && let Some(wakeup) = wakeup
    {
        signals.add(&wakeup, cached.topics.clone());
    }

    let conditions = cached.conditions.iter().map(String::as_str);
    let notify_condition = notification.is_some().then_some(NOTIFY_IF_WRITTEN);
    push_where(&mut body, conditions.chain(notify_condition));
    Ok(AssembledStatement {
        statement: into_statement(notification, body),
        signals,
    })
}

/// Appends a `WHERE` clause that requires all `conditions`, or nothing if there are none.
fn push_where<'c>(sql: &mut Fragment, conditions: impl Iterator<Item = &'c str>) {
    for (index, condition) in conditions.enumerate() {
        sql.push(if index == 0 { " WHERE " } else { " AND " });
        sql.push(condition);
    }
}

/// Returns the complete statement: `WITH`, the notification as the CTE `hare_notified` if there is
/// one, and `body`, which holds the other CTEs and the main query.
///
/// The notification comes first because its placeholders are already numbered from `$1`.
fn into_statement(notification: Option<Statement>, body: Fragment) -> Statement {
    let mut notify_cte = String::new();
    let mut values = Vec::new();
    if let Some(notification) = notification {
        notify_cte = format!("\"hare_notified\" AS ({}), ", notification.sql);
        values = notification.values.map_or_else(Vec::new, |values| values.0);
    }
    let body_text = body.with_placeholders(DbBackend::Postgres, values.len());
    let (_, body_values) = body.into_parts();
    values.extend(body_values);
    let sql = format!("WITH {notify_cte}{body_text}");
    Statement::from_sql_and_values(DbBackend::Postgres, sql, values)
}
