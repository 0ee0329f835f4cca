//! The campaign's subscriptions: their topics, their receivers and the relays that declare them.

use hare_seaorm::admin::OutboxAdmin;
use sea_orm::DatabaseConnection;
use serde::{Deserialize, Serialize};

use crate::failure_events::FAILURE_TOPIC;
use crate::routes::{HANGING_TOPIC, PAYMENT_TOPIC, Route, THROTTLING_TOPIC};

/// A subscription. Their topics overlap, so an event can fail in one and succeed in another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Subscriber {
    /// Fails at random.
    Search,
    /// Also hangs on [`HANGING_TOPIC`].
    Partner,
    /// Also throttles [`THROTTLING_TOPIC`], and has a rate limit.
    Sms,
    /// Fails at random. It is added halfway, and starts with the retained events.
    Archive,
    /// Gives up on most events, including the failure events of its own dead letters.
    Billing,
    /// Takes the dead letters of `Billing` as `FailedEvent`s, and fails at random.
    Failures,
}

impl Subscriber {
    /// The subscriptions that exist before the first event.
    pub(crate) const INITIAL: [Self; 5] = [
        Self::Search,
        Self::Partner,
        Self::Sms,
        Self::Billing,
        Self::Failures,
    ];

    /// Those of them that must receive every event of their topics, in order per key.
    pub(crate) const ORDERED: [Self; 3] = [Self::Search, Self::Partner, Self::Sms];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Search => "search",
            Self::Partner => "partner",
            Self::Sms => "sms",
            Self::Archive => "archive",
            Self::Billing => "billing",
            Self::Failures => "failures",
        }
    }

    pub(crate) fn topics(self) -> Vec<&'static str> {
        match self {
            Self::Search => vec!["shop.account.*", "shop.mail"],
            Self::Partner => vec!["shop.order", HANGING_TOPIC],
            Self::Sms => vec!["shop.account.updated", THROTTLING_TOPIC],
            Self::Archive => vec!["*"],
            Self::Billing => vec![PAYMENT_TOPIC, FAILURE_TOPIC],
            Self::Failures => vec![FAILURE_TOPIC],
        }
    }

    /// Returns whether it must receive `topic`. This does not use the library's filter, which is
    /// under test.
    pub(crate) fn matches(self, topic: &str) -> bool {
        let is_match = |pattern: &str| match pattern.strip_suffix('*') {
            Some(prefix) => topic.starts_with(prefix),
            None => topic == pattern,
        };
        self.topics().into_iter().any(is_match)
    }

    /// Returns the route whose misbehaviour its receiver shows for `topic`.
    pub(crate) fn route(self, topic: &str) -> Route {
        match self {
            Self::Partner | Self::Sms => Route::of(topic),
            Self::Search | Self::Archive | Self::Failures => Route::Default,
            Self::Billing => Route::Declining,
        }
    }

    /// Returns the indexes of the relay processes that declare it. No process declares all six.
    pub(crate) fn slots(self) -> &'static [usize] {
        match self {
            Self::Search => &[0, 2, 3],
            Self::Partner => &[0, 1, 3],
            Self::Sms => &[0, 1, 2],
            Self::Archive => &[2, 3],
            Self::Billing => &[0, 1, 2],
            Self::Failures => &[1, 3],
        }
    }

    /// Stores the subscription in the database.
    pub(crate) async fn create(self, db: &DatabaseConnection) {
        let admin = OutboxAdmin::new(db.clone());
        let create = admin.create_subscription(self.name()).topics(self.topics());
        assert!(create.await.unwrap(), "{self:?} already exists");
    }
}
