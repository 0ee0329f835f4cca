//! Erases the custom outbox columns that failure events have copied from their events.

use std::collections::HashSet;

use itertools::Itertools;
use sea_orm::DbErr;
use uuid::Uuid;

use crate::capture::{TableName, table_ref};
use crate::connection::Conn;
use crate::history::source::table_names;
use crate::store::catalog::table_exists;
use crate::store::history as store;
use crate::store::write::insert::ExtraValue;

/// Stores `values` in the failure events of the events `ids`, which may be deleted.
///
/// Returns true if there are other failure events whose events are deleted. They may belong to the
/// same rows, and without `history`, the caller cannot find their ids.
pub(super) async fn erase_columns(
    conn: Conn<'_>,
    table: &TableName,
    ids: &HashSet<Uuid>,
    values: &[ExtraValue],
) -> Result<bool, DbErr> {
    let names = table_names(conn, table);
    if !table_exists(conn, &names).await? {
        return Ok(false);
    }
    let failures = store::failure_events(conn, &names).await?;
    let (erased, kept): (Vec<_>, Vec<_>) =
        failures.iter().partition(|it| ids.contains(&it.event_id));
    let erased = erased.iter().map(|it| it.id).collect_vec();
    store::overwrite_columns(conn, table_ref(table), &erased, values).await?;

    let events = kept.iter().map(|it| it.event_id).unique().collect_vec();
    Ok(store::existing_ids(conn, &names, &events).await?.len() < events.len())
}
