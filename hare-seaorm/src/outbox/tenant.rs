//! Refuses a message whose idempotency key or schedule key belongs to another tenant, in an outbox
//! that marks its tenant's column.
//!
//! The message would be dropped as a duplicate, or would replace the other tenant's event. Tested
//! in `tests/it/outbox/tenants.rs`.

use std::collections::{HashMap, HashSet};

use sea_orm::{ColumnTrait, ColumnType, DbBackend, DbErr, IdenStatic, ModelTrait, Value};

use crate::connection::{Conn, Visibility};
use crate::error::Error;
use crate::event::{OutboxEntity, OutboxEvent};
use crate::store::schedule::{KeyRequest, Prepared};
use crate::store::write::idempotency::find_by_ids;
use crate::store::write::insert::NewEvent;

/// Fails if `holder`, which has the idempotency key of `event`, belongs to another tenant.
pub(super) fn check_holder<E: OutboxEntity>(
    holder: &E::Model,
    event: &NewEvent,
) -> Result<(), Error> {
    let held = E::tenant_column().map(|(column, _)| holder.get(column));
    check::<E>("idempotency", held, event)
}

/// Fails if one of `events` would replace an event of another tenant: a stored one, or an earlier
/// one of the list. `keys` has one entry per event.
pub(super) async fn check_replaced<E: OutboxEntity>(
    conn: Conn<'_>,
    prepared: &Prepared,
    events: &[NewEvent],
    keys: &[Option<KeyRequest>],
) -> Result<(), DbErr> {
    let Some((column, _)) = E::tenant_column() else {
        return Ok(());
    };
    let names: HashMap<_, _> = prepared.pending_events().collect();
    let mut ids = Vec::from_iter(names.keys().copied());
    let unlocked = conn.outside_snapshot(Visibility::Uncommitted);
    let mut stored = find_by_ids::<E>(unlocked, &ids, false).await?;
    if conn.backend() == DbBackend::MySql {
        // These may have been committed after the snapshot. The replacement locks them anyway.
        let found: HashSet<_> = stored.iter().map(OutboxEvent::id).collect();
        ids.retain(|id| !found.contains(id));
        stored.extend(find_by_ids::<E>(conn, &ids, true).await?);
    }
    let mut tenants: HashMap<&str, Value> = (stored.iter())
        .filter_map(|event| Some((*names.get(&event.id())?, event.get(column))))
        .collect();
    for (event, key) in events.iter().zip(keys) {
        if let Some(key) = key {
            let held = tenants.insert(&key.name, tenant_of(event, column));
            check::<E>("schedule", held, event)?;
        }
    }
    Ok(())
}

/// Returns the value that `event` sets in `column`, or NULL if it sets none.
fn tenant_of(event: &NewEvent, column: impl IdenStatic) -> Value {
    let mut values = event.extra_values.iter();
    let set = values.find(|extra| extra.column == column.as_str());
    set.map_or(Value::Bool(None), |extra| extra.value.clone())
}

/// Fails if `held`, the tenant that holds a key of this `kind`, is not that of `event`.
fn check<E: OutboxEntity>(kind: &str, held: Option<Value>, event: &NewEvent) -> Result<(), Error> {
    let Some(((column, _), held)) = E::tenant_column().zip(held) else {
        return Ok(());
    };
    let is_padded = matches!(column.def().get_column_type(), ColumnType::Char(_));
    let normalize = |value: Value| match value {
        Value::String(Some(text)) if is_padded => Some(text.trim_end_matches(' ').into()),
        value => (value != value.as_null()).then_some(value),
    };
    if normalize(held) == normalize(tenant_of(event, column)) {
        return Ok(());
    }
    let reason = format!(
        "the {kind} key belongs to an event with another `{}`; set that column on the message, and \
         include the tenant in the key",
        column.as_str()
    );
    let source = None;
    Err(Error::Integrity { reason, source })
}
