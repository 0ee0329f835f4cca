//! The items that a listener yields.

use std::fmt;
use std::sync::{Arc, OnceLock};

use super::missed::MissedReason;
use super::position::{Anchor, Mark, Step};
use crate::handler::label::label_of;
use crate::outbox::{self, OutboxEvent};

/// An item of a [`Listener`](super::Listener). `M` is the model of the outbox.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum FeedItem<M: OutboxEvent = outbox::Model> {
    /// A committed event.
    Event(FeedEvent<M>),
    /// The listener may have missed events. Reload whatever you derive from them: for example,
    /// clear the cache or have the page fetch its data again.
    ///
    /// The missed events were committed before this notice, so a reload includes their changes.
    Missed(MissedReason),
    /// The feed has not reached the end of the outbox for longer than
    /// [`stale_after`](super::LiveFeed::stale_after), usually because the database is unavailable.
    /// Bypass a cache until [`Current`](Self::Current) follows. No event is lost.
    Stale,
    /// The feed has recovered after [`Stale`](Self::Stale), and the listener has received the
    /// events that were committed meanwhile, or a notice.
    Current,
}

/// A committed event and its position in the feed. Clones share the event.
#[derive(Clone)]
pub struct FeedEvent<M: OutboxEvent = outbox::Model>(Arc<Inner<M>>);

struct Inner<M> {
    event: M,
    anchor: Anchor,
    step: Arc<Step>,
    /// Parsed on first use, once for all listeners.
    label: OnceLock<Option<String>>,
}

impl<M: OutboxEvent> FeedEvent<M> {
    pub(super) fn new(event: M, anchor: Anchor, step: &Arc<Step>) -> Self {
        Self(Arc::new(Inner {
            event,
            anchor,
            step: Arc::clone(step),
            label: OnceLock::new(),
        }))
    }

    /// Returns the outbox row, with its topic, payload and headers.
    ///
    /// The columns that describe delivery, such as `published_at`, are as the feed read them.
    pub fn event(&self) -> &M {
        &self.0.event
    }

    /// Returns the position after this event, for the `id` field of a server-sent event.
    ///
    /// Pass it to [`resume_after`](super::ListenerBuilder::resume_after), in any process. The text
    /// is opaque and usually about 70 characters long. It consists of ASCII letters, digits and
    /// dots.
    #[doc(alias = "Last-Event-ID", alias = "cursor")]
    pub fn position(&self) -> String {
        self.mark().to_string()
    }

    pub(super) fn mark(&self) -> Mark {
        Mark::InStep(
            Arc::clone(&self.0.step),
            self.event().sequence(),
            self.0.anchor,
        )
    }

    /// Returns the label of the entity whose change this event describes, such as `library.Loan`.
    pub(super) fn label(&self) -> Option<&str> {
        let parse = || label_of(self.event().payload().as_str());
        self.0.label.get_or_init(parse).as_deref()
    }
}

/// Omits the payload and the headers, to keep them out of logs.
impl<M: OutboxEvent> fmt::Debug for FeedEvent<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FeedEvent")
            .field("sequence", &self.event().sequence())
            .field("id", &self.event().id())
            .field("topic", &self.event().topic())
            .finish_non_exhaustive()
    }
}
