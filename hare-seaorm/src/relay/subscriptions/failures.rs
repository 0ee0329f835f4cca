//! The options of a subscription to the dead letters of other subscriptions.

use super::Subscription;
use crate::event::failure::FAILURE_TOPIC_PREFIX;
use crate::handler::delivery::Filter;
use crate::outbox::OutboxEvent;

impl<M: OutboxEvent> Subscription<M> {
    /// Subscribes to a *failure event* for each new dead letter of the named subscriptions.
    ///
    /// A name can end with `*`. The call replaces the [`topics`](Self::topics). A typed handler
    /// takes a [`FailedEvent`](crate::FailedEvent), which has the dead letter and its error. After
    /// a [rename](crate::admin::OutboxAdmin::rename_subscription), the former and the new name both
    /// select the new and the pending failure events.
    ///
    /// The transaction that records a dead letter also writes its failure event to the outbox. That
    /// includes timeouts, events that crash the relay, and an operator's
    /// [`dead_letter`](crate::admin::RetryingEvents::dead_letter). It needs `INSERT` on the outbox.
    /// If the outbox rejects the insert, a relay records only the dead letter and logs
    /// `hare.failure_event_rejected`. An operator gets the error, and the event stays pending.
    ///
    /// Every relay writes failure events from its first dispatch after this subscription was
    /// stored. Earlier dead letters get none.
    ///
    /// | Part | Value |
    /// |---|---|
    /// | Topic | `hare.failed.` and the name of the failing subscription |
    /// | Ordering key | None, so the dead letter cannot block it |
    /// | Payload | `subscription`, `subscription_id`, `sequence`, `event_id` and `topic` |
    /// | Headers | The dead letter as its [cause](crate::relay::CAUSE_ID_HEADER), and its tenant |
    /// | Custom columns | The dead letter's, or their defaults if the outbox rejects a copy |
    ///
    /// A delivery, and a handler of the outbox's model, get this event. So does a subscription to
    /// all topics, but that alone does not make a relay write one. A webhook and the live feed get
    /// it only through a pattern that starts with `hare.failed`.
    ///
    /// # Loops
    ///
    /// A failure event that becomes a dead letter gets no failure event. If the writes of a handler
    /// keep failing, the relay logs `hare.possible_loop` and ends the chain beyond depth 16, or
    /// after the first event beyond a higher [`max_depth`](Self::max_depth).
    #[doc(alias = "on_failure", alias = "on_dead_letter", alias = "give up")]
    pub fn failures_of(self, subscriptions: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let skips_failures = self.handler.as_ref().is_some_and(|handler| {
            handler.dead_letters.is_none() && !matches!(handler.filter, Filter::All)
        });
        if skips_failures {
            return self.misplaced("failures_of", "`FailedEvent` or `outbox::Model`");
        }
        let names = subscriptions.into_iter();
        self.topics(names.map(|name| format!("{FAILURE_TOPIC_PREFIX}{}", name.into().trim())))
    }

    /// Deletes each dead letter once the handler of its [`FailedEvent`](crate::FailedEvent) has
    /// succeeded, which also unblocks its ordering key.
    ///
    /// Use it if the handler settles the failure, for example by marking an order as unpaid. The
    /// dead letter then raises no alert, and neither a retry nor a replay sends it again. By
    /// default, it stays until an operator retries or deletes it. A dead letter that a condition
    /// skips stays too. The relay needs `DELETE` on `hare_delivery`.
    ///
    /// The handler runs last, because the other subscriptions to these failures need the dead
    /// letter. Its event is [deferred](crate::DeliveryError::throttled) until they have finished,
    /// so a test must advance its clock and flush again. Set the option on only one of them. A
    /// relay that declares two does not start.
    ///
    /// After an hour, the handler runs without waiting any longer. The relay then keeps the dead
    /// letter and logs `hare.dead_letter_kept`, as it does if the deletion is refused. After any
    /// other database error, such as a lost connection, it defers the event and repeats the call.
    #[doc(alias = "resolve", alias = "acknowledge")]
    pub fn discard_dead_letters(self) -> Self {
        let Some(mut handler) = self.handler.clone().filter(|it| it.dead_letters.is_some()) else {
            return self.misplaced("discard_dead_letters", "`FailedEvent`");
        };
        handler.discards_dead_letters = true;
        self.set_handler(handler)
            .with(|options| options.discards_dead_letters = true)
    }
}
