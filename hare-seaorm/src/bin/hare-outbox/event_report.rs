//! Loads an event with its state in each subscription, for `show`.

use hare_seaorm::__private::{each_subscription, is_dispatched};
use hare_seaorm::Error;
use hare_seaorm::admin::{EventInSubscription, OutboxAdmin, ShownEvent, WaitsFor};
use hare_seaorm::outbox::Status;
use uuid::Uuid;

/// An event and its delivery stage.
pub(crate) struct EventReport {
    pub(crate) shown: ShownEvent,
    pub(crate) stage: Stage,
}

/// Determines what the status of a [`ShownEvent`] refers to.
pub(crate) enum Stage {
    /// Relays deliver the event from the outbox table, without subscriptions.
    Direct,
    /// The outbox has subscriptions, and no relay has dispatched the event yet.
    Undispatched,
    /// The event has been dispatched. Each undelivered state comes with its reason.
    Dispatched(Vec<(EventInSubscription, Option<WaitsFor>)>),
    /// The status is that in the selected subscription.
    InSubscription(String),
}

impl EventReport {
    /// Returns `None` if the outbox or the subscription of `admin` does not have the event.
    pub(crate) async fn load(admin: &OutboxAdmin, id: Uuid) -> Result<Option<Self>, Error> {
        let Some(mut shown) = admin.show(id).await? else {
            return Ok(None);
        };
        let stage = match (admin.subscription_name(), shown.status) {
            (Some(name), _) => Stage::InSubscription(name.to_owned()),
            // A new subscription can also get a retained event that was delivered directly.
            (None, Status::Published)
                if is_dispatched(&shown.event) || !shown.subscriptions.is_empty() =>
            {
                Stage::Dispatched(with_reasons(admin, &shown).await?)
            }
            (None, Status::Pending) if !each_subscription(admin).await?.is_empty() => {
                // Pauses, delays and earlier events do not hold up a dispatch.
                shown.waits_for = Some(WaitsFor::Relay);
                Stage::Undispatched
            }
            (None, _) => Stage::Direct,
        };
        Ok(Some(Self { shown, stage }))
    }

    /// Returns the selected subscription.
    pub(crate) fn subscription(&self) -> Option<&str> {
        match &self.stage {
            Stage::InSubscription(name) => Some(name),
            _ => None,
        }
    }
}

async fn with_reasons(
    outbox: &OutboxAdmin,
    shown: &ShownEvent,
) -> Result<Vec<(EventInSubscription, Option<WaitsFor>)>, Error> {
    let queues = each_subscription(outbox).await?;
    let mut states = Vec::new();
    for state in &shown.subscriptions {
        let name = Some(state.subscription.as_str());
        let queue = queues
            .iter()
            .find(|queue| queue.subscription_name() == name);
        let in_queue = match queue {
            Some(queue) if state.status != Status::Published => queue.show(shown.event.id).await?,
            _ => None,
        };
        states.push((state.clone(), in_queue.and_then(|shown| shown.waits_for)));
    }
    Ok(states)
}
