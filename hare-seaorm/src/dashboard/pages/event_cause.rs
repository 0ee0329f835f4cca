//! The section of an event's page that links to the event whose handler wrote it.

use maud::{Html, html};
use uuid::Uuid;

use crate::admin::OutboxAdmin;
use crate::dashboard::params::query_link;
use crate::dashboard::view::View;
use crate::error::Error;
use crate::event::cause::{CAUSE_ID_HEADER, parse_header};
use crate::logs::Chain;
use crate::outbox;

/// Renders the cause of `event`, if its headers have a valid one.
///
/// A handler can write to any outbox, so the cause can be in any table of the dashboard.
pub(super) async fn section(view: &View<'_>, event: &outbox::Model) -> Html {
    let Some(id): Option<Uuid> = parse_header(&event.headers, CAUSE_ID_HEADER) else {
        return Html::default();
    };
    let id_text = id.to_string();
    let mut outboxes = Vec::from_iter(view.outboxes);
    // The audit log can have a copy of the cause, but only an outbox shows its deliveries.
    outboxes.sort_by_key(|it| (it.admin.is_audit_log(), it.table != view.outbox.table));
    let mut absence = "It has been deleted, or is in an outbox that this dashboard does not show.";
    for outbox in outboxes {
        match topic_of(&outbox.admin, id).await {
            Ok(Some(topic)) => {
                let link = query_link([("outbox", outbox.table.as_str()), ("event", &id_text)]);
                return html! {
                    section {
                        h2 { "Cause" }
                        p { "Written by a handler of " a href=(link) { (topic) } "." }
                    }
                };
            }
            Ok(None) => {}
            Err(error) => {
                tracing::warn!(
                    name: "hare.cause_not_read",
                    outbox = outbox.table, error = %Chain(&error),
                    "the dashboard failed to look up the cause of an event"
                );
                absence = "It could not be looked up. The application's log has the error.";
            }
        }
    }
    html! {
        section {
            h2 { "Cause" }
            p { "Written by a handler of the event " code { (id_text) } "." }
            p.soft { (absence) }
        }
    }
}

async fn topic_of(admin: &OutboxAdmin, id: Uuid) -> Result<Option<String>, Error> {
    let found = admin.store()?.find_event::<outbox::Model>(id).await?;
    Ok(found.map(|(event, _)| event.topic))
}
