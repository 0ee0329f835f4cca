//! Erases a tenant for `hare-outbox`, which has no entities.

use std::collections::BTreeMap;

use super::OutboxAdmin;
use crate::connection::Conn;
use crate::error::Error;
use crate::event::topics::quote;
use crate::history::{TenantErasure, TenantErasureReport, TenantSelector};
use crate::store::operate::operations::Action;
use crate::store::verify::Needs;

/// Like [`history::erase_tenant`](crate::history::erase_tenant), for the outbox of `admin` and for
/// `hare_history`. `fields` are the names of the tenant in rows and in a custom outbox.
///
/// Without `on_progress`, which gets the number of erased events, it only counts the events.
///
/// # Errors
/// Returns the errors of `history::erase_tenant`, and fails if the action cannot be recorded.
pub async fn erase_tenant(
    admin: &OutboxAdmin,
    tenant: &str,
    namespaces: &[&str],
    fields: &[&str],
    on_progress: Option<&(dyn Fn(usize) + Sync)>,
) -> Result<TenantErasureReport, Error> {
    admin.require_table().await?;
    admin.outbox.verified_for_action(Needs::STATUS).await?;
    let erasure = TenantErasure {
        selector: TenantSelector::of_fields(tenant, namespaces, fields)?,
        outboxes: BTreeMap::from([(admin.table.clone(), fields.to_vec())]),
        is_dry_run: on_progress.is_none(),
        on_progress: on_progress.unwrap_or(&|_| ()),
    };
    let report = erasure.run(Conn::new(&admin.db)).await?;
    let events = (report.outbox_events + report.history_events) as u64;
    if on_progress.is_some() && events > 0 {
        let description = format!("Erased the tenant {}", quote(tenant));
        let outbox = &admin.outbox;
        outbox
            .record_operation(Action::Delete, description, events)
            .await?;
    }
    Ok(report)
}
