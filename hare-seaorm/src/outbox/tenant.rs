//! Gives a message its tenant, and refuses it if another tenant holds its idempotency key or its
//! schedule key.
//!
//! The message would be dropped as a duplicate, or would replace the other tenant's event. Tested
//! in `tests/life/tenants/messages.rs` and `tests/it/outbox/tenants.rs`.

use std::collections::{HashMap, HashSet};

use sea_orm::{DbBackend, DbErr, IdenStatic, Value};

use super::columns::CustomColumns;
use crate::connection::{Conn, Visibility};
use crate::context;
use crate::error::Error;
use crate::event::tenant::{self, PLACEHOLDER};
use crate::event::topics::quote;
use crate::event::{OutboxEntity, OutboxEvent, stored_tenant};
use crate::store::schedule::{KeyRequest, Prepared};
use crate::store::write::idempotency::find_by_ids;
use crate::store::write::insert::NewEvent;

/// Returns the tenant of a message, and sets the outbox's tenant column to it. The result is
/// `Some(None)` if the message has chosen NULL.
pub(super) fn resolve<E: OutboxEntity>(
    given: Option<&Value>,
    topic: &str,
    columns: &mut CustomColumns,
) -> Result<Option<Option<String>>, Error> {
    let (given, column) = (
        given.map(tenant::of_argument).transpose()?,
        E::tenant_column(),
    );
    if let Some(value) = column.as_ref().and_then(|it| columns.get(it.0.as_str())) {
        let set = tenant::of_column(value)?;
        if given.is_some_and(|given| given != set) {
            let reason = "it differs from the outbox's tenant column; set only one of them";
            return Err(Error::validation("the tenant", reason));
        }
        return Ok(Some(set));
    }
    let mut tenant = given.or_else(|| inherited(topic).map(Some));
    if let (Some((column, kind)), Some(Some(text))) = (column, &tenant) {
        // The check of the columns refuses a text that does not fit.
        let value = tenant::to_value(text, &kind).unwrap_or_else(|| text.into());
        // A UUID has several spellings.
        tenant = Some(tenant::of_column(&value)?);
        columns.set::<E>(column, value);
    }
    Ok(tenant)
}

/// Returns the tenant of the request or the cause, unless `topic` is in the `TenantTopics` of
/// another.
fn inherited(topic: &str) -> Option<String> {
    let tenant = context::current_tenant()?;
    let (own, namespaces) = (tenant::segment(Some(&tenant)), tenant::NAMESPACES.lock());
    let mut named = (namespaces.iter()).filter_map(|it| tenant::segment_after(topic, it));
    (topic.contains(PLACEHOLDER) || named.all(|it| it == own)).then_some(tenant)
}

/// Replaces the [`PLACEHOLDER`] in `topic`, and returns its position.
pub(super) fn fill_topic(
    topic: &mut String,
    tenant: Option<&Option<String>>,
) -> Result<Option<usize>, Error> {
    let Some((start, end)) = topic.split_once(PLACEHOLDER) else {
        return Ok(None);
    };
    let refuse = |reason| Error::validation(format!("the topic {}", quote(topic)), reason);
    if end.contains(PLACEHOLDER) {
        return Err(refuse("it has `{tenant}` twice; remove one"));
    }
    let tenant = tenant.ok_or_else(|| {
        refuse("the message has no tenant; call `tenant` on it, or on the context's headers")
    })?;
    let position = start.len();
    *topic = format!("{start}{}{end}", tenant::segment(tenant.as_deref()));
    Ok(Some(position))
}

/// Fails if `holder`, which has the idempotency key of `event`, belongs to another tenant.
pub(super) fn check_holder<E: OutboxEntity>(
    holder: &E::Model,
    event: &NewEvent,
) -> Result<(), Error> {
    let own = tenant::read(&event.headers);
    check::<E>("idempotency", stored_tenant(holder), own)
}

/// Fails if one of `events` would replace an event of another tenant: a stored one, or an earlier
/// one of the list. `keys` has one entry per event.
pub(super) async fn check_replaced<E: OutboxEntity>(
    conn: Conn<'_>,
    prepared: &Prepared,
    events: &[NewEvent],
    keys: &[Option<KeyRequest>],
) -> Result<(), DbErr> {
    let own = Vec::from_iter(events.iter().map(|event| tenant::read(&event.headers)));
    if E::tenant_column().is_none() && own.iter().all(Option::is_none) {
        return Ok(());
    }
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
    let mut tenants: HashMap<&str, Option<String>> = (stored.iter())
        .filter_map(|event| Some((*names.get(&event.id())?, stored_tenant(event))))
        .collect();
    for (own, key) in own.into_iter().zip(keys) {
        if let Some(held) = (key.as_ref()).and_then(|key| tenants.insert(&key.name, own.clone())) {
            check::<E>("schedule", held, own)?;
        }
    }
    Ok(())
}

/// Fails if `held`, the tenant that holds a key of this `kind`, is another than `own`.
///
/// An event without a tenant can be the same event from an older version, or from outside a
/// request. It conflicts only in a tenant column, and there not with an inherited tenant.
fn check<E: OutboxEntity>(
    kind: &str,
    held: Option<String>,
    own: Option<String>,
) -> Result<(), Error> {
    let reason = match E::tenant_column() {
        _ if held == own => return Ok(()),
        _ if held.is_none() && own == context::current_tenant() => return Ok(()),
        Some((column, _)) => format!(
            "the {kind} key belongs to an event with another `{}`; set the message's tenant, and \
             include it in the key",
            column.as_str()
        ),
        None if held.is_none() || own.is_none() => return Ok(()),
        None => format!(
            "the {kind} key belongs to an event of another tenant; include the tenant in the key, \
             or call `tenant(None::<i32>)` on a message that all tenants share"
        ),
    };
    let source = None;
    Err(Error::Integrity { reason, source })
}
