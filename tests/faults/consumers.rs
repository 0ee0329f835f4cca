//! The two ways in which a campaign's relays deliver, and where each keeps its state.

use hare_seaorm_tests::TestDb;

use crate::failure_events::record_dead_letters;
use crate::retention::record_deletions;
use crate::subscribers::Subscriber;

/// What the relays deliver to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Consumers {
    /// A router with three [routes](crate::routes).
    Router,
    /// The [subscriptions](crate::subscribers), while a cleanup deletes events.
    Subscriptions,
}

impl Consumers {
    /// Stores the initial subscriptions.
    pub(crate) async fn prepare(self, t: &TestDb) {
        if self == Self::Subscriptions {
            record_deletions(t).await;
            record_dead_letters(t).await;
            // Otherwise a relay that does not declare one of them could dispatch the first events.
            for subscriber in Subscriber::INITIAL {
                subscriber.create(&t.db).await;
            }
        }
    }

    /// Returns the table whose rows the relays claim and settle.
    pub(crate) fn queue_table(self) -> &'static str {
        match self {
            Self::Router => "hare_outbox",
            Self::Subscriptions => "hare_delivery",
        }
    }

    /// Returns a `FROM` item with every committed event, including those that have been deleted.
    pub(crate) fn committed(self) -> &'static str {
        match self {
            Self::Router => "hare_outbox",
            Self::Subscriptions => {
                "(SELECT sequence, id, topic, ordering_key, payload FROM hare_outbox \
                 UNION ALL SELECT sequence, id, topic, ordering_key, payload FROM deleted_event) \
                 AS committed_event"
            }
        }
    }

    /// Returns a `FROM` item with the `sequence` and `id` of each undelivered event. An event that
    /// has been dispatched appears once for each subscription that still needs it. The dead letters
    /// of [`Subscriber::Billing`] are intended, and do not count.
    pub(crate) fn undelivered(self) -> &'static str {
        match self {
            Self::Router => "hare_outbox WHERE published_at IS NULL",
            Self::Subscriptions => {
                "(SELECT sequence, id FROM hare_outbox WHERE published_at IS NULL UNION ALL \
                 SELECT sequence, id FROM hare_delivery WHERE published_at IS NULL \
                 AND (dead_lettered_at IS NULL OR subscription_id <> \
                 (SELECT id FROM hare_subscription WHERE name = 'billing'))) AS undelivered"
            }
        }
    }
}
