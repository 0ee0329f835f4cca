//! The id by which a broker recognises a retried message.
//!
//! Invariant: two sends have the same id only if one is a retry of the other. Otherwise a broker
//! would acknowledge the second and drop it. Tested in `tests/subscriptions/deduplication.rs`
//! and `tests/transports/deduplication.rs`.

use uuid::Uuid;

use crate::event::find_header;
use crate::outbox::OutboxEvent;

/// The header that identifies one run of a replay. Its value is a UUID.
pub(crate) const REPLAY_ID_HEADER: &str = "hare-outbox-replay-id";

tokio::task_local! {
    static SENDER: Sender;
}

/// The subscription for which a relay calls a delivery. The default stands for a direct relay or
/// a replay.
///
/// It is a task-local value and not a header, so that receivers get only the stored headers.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Sender(u128);

impl Sender {
    /// A catch-up changes `revision`, because it can repeat events that the broker has stored.
    pub(crate) fn subscription(id: i64, revision: i64) -> Self {
        Self(u128::from(id.cast_unsigned()) << 64 | u128::from(revision.cast_unsigned()))
    }

    /// Runs `send` with this sender's deduplication ids.
    pub(crate) fn scope<F: Future>(self, send: F) -> impl Future<Output = F::Output> {
        SENDER.scope(self, send)
    }
}

/// Returns the message id for a broker that deduplicates messages.
///
/// Use it for `Nats-Msg-Id` in JetStream or `MessageDeduplicationId` in SQS, for example.
///
/// A retry keeps its message id, so the broker drops the duplicate. Every other send of the event
/// has its own message id, so the broker stores it:
///
/// | Sender | Message id |
/// |---|---|
/// | A relay without subscriptions | The event id |
/// | A [subscription](crate::Subscription) | `{event id}:{suffix}` |
/// | A [replay](crate::OutboxRelay::replay) | `{event id}:{replay id}` |
///
/// Each subscription has its own suffix. It changes when the subscription starts, is renamed, gets
/// other topics or [catches up](crate::admin::OutboxAdmin::catch_up_subscription). The message id
/// has at most 73 ASCII characters.
///
/// A retried dead letter keeps its message id. A retry after a change of the suffix does not, so
/// the broker stores it again.
///
/// Each run of a replay has its own replay id. Its events carry that id in the header
/// `hare-outbox-replay-id`, except in SQS and SNS.
///
/// **Call this function in the task in which the relay calls the delivery**, before you pass the
/// event to another task. The sender is not known elsewhere, so each call there returns a new id.
/// The broker then stores a retry too, instead of dropping another subscription's copy.
///
/// A wrapper must likewise call a broker's delivery in that task. If it sends one event to the same
/// broker twice, the broker drops the second message, so use two subscriptions instead.
///
/// Also send the [event id](OutboxEvent::id), which consumers use to deduplicate events.
///
/// ```
/// use hare_seaorm::delivery::deduplication_id;
/// use hare_seaorm::outbox;
///
/// fn ids(event: &outbox::Model) -> [(&'static str, String); 2] {
///     [("message-id", deduplication_id(event)), ("event-id", event.id.to_string())]
/// }
/// # let _ = ids;
/// ```
#[doc(alias = "dedupe", alias = "message id")]
pub fn deduplication_id(event: &impl OutboxEvent) -> String {
    let sender = SENDER.try_with(|sender| sender.0);
    let sender = sender.unwrap_or_else(|_| Uuid::now_v7().as_u128());
    // An event can have both, if an application has copied the headers of a replayed event.
    match sender ^ replay_id(event).unwrap_or_default().as_u128() {
        0 => event.id().to_string(),
        suffix => format!("{}:{}", event.id(), Uuid::from_u128(suffix)),
    }
}

/// Returns the id of the replay that is delivering `event`, or `None` if the event has no valid
/// replay id header.
fn replay_id(event: &impl OutboxEvent) -> Option<Uuid> {
    serde_json::from_str(find_header(event.headers().as_str(), REPLAY_ID_HEADER)?).ok()
}
