//! Erases a tenant for `hare-outbox`, which has no entities.

use std::collections::BTreeMap;

use super::OutboxAdmin;
use crate::connection::Conn;
use crate::error::Error;
use crate::event::topics::quote;
use crate::history::{self, EraseTenant, TenantErasureReport};
use crate::store::catalog::table_exists;
use crate::store::operate::operations::Action;
use crate::store::sql::table::{TableNames, table_ref};
use crate::store::verify::Needs;

/// Like [`history::erase_tenant`], for the outbox of `admin` and for
/// `hare_history`. `fields` are the names of the tenant in rows and in a custom outbox.
/// `configure` sets the further options.
///
/// Without `progress`, it only counts the events. `progress` has the number of events to record in
/// the audit log, and a function that gets the number of erased ones.
///
/// # Errors
/// Returns the errors of `history::erase_tenant`, and fails if the action cannot be recorded.
pub async fn erase_tenant(
    admin: &OutboxAdmin,
    tenant: &str,
    namespaces: &[&str],
    fields: &[String],
    configure: impl for<'a> FnOnce(EraseTenant<'a>) -> EraseTenant<'a>,
    progress: Option<(usize, &(dyn Fn(usize) + Sync))>,
) -> Result<TenantErasureReport, Error> {
    admin.require_table().await?;
    admin.outbox.verified_for_action(Needs::STATUS).await?;
    let conn = Conn::new(&admin.db);
    if let Some(schema) = &admin.table.schema {
        let history = table_ref(Some(schema.clone()), "hare_history".to_owned());
        let names = TableNames::of::<history::Entity>(conn.backend()).in_table(history);
        let exists = table_exists(conn, &names).await;
        if exists.map_err(|source| Error::database("finding the history", source))? {
            let reason = "that schema has a `hare_history`, and only the connection's default one \
                is erased; select the schema in the URL, and omit it from the table's name";
            return Err(Error::cannot(
                format!("erase a tenant in `{}`", admin.table),
                reason,
            ));
        }
    }
    let mut erasure = configure(history::erase_tenant(tenant, namespaces, &admin.db));
    erasure.outboxes = BTreeMap::from([(admin.table.clone(), fields.to_vec())]);
    erasure.fields = Some(fields.to_vec());
    erasure.on_progress = progress.map(|(_, function)| function);
    // The record comes first, because an interrupted erasure keeps its batches.
    if let Some((events, _)) = progress {
        let description = format!("Started to erase the tenant {}", quote(tenant));
        let outbox = &admin.outbox;
        outbox
            .record_operation(Action::Delete, description, events as u64)
            .await?;
    }
    erasure.await
}
