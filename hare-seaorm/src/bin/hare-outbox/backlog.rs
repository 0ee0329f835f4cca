//! Counts the undelivered events of an outbox and its subscriptions, for `status`.

use hare_seaorm::Error;
use hare_seaorm::admin::{Counts, OutboxAdmin, OutboxStatus, SubscriptionStatus};

use crate::topics::matches_any;

/// The backlog of an outbox, or of one of its subscriptions.
pub(crate) struct Backlog {
    /// An event counts once for each subscription that still needs it, or once if it has not been
    /// dispatched.
    pub(crate) status: OutboxStatus,
    /// `None` if the outbox has no subscriptions.
    pub(crate) breakdown: Option<Breakdown>,
}

/// The parts that add up to the total of a [`Backlog`].
pub(crate) struct Breakdown {
    pub(crate) undispatched: Counts,
    pub(crate) subscriptions: Vec<(SubscriptionStatus, Counts)>,
}

impl Backlog {
    /// Counts the events of `outbox`'s topics, in the `selected` subscription or in all of them.
    pub(crate) async fn load(outbox: &OutboxAdmin, selected: Option<&str>) -> Result<Self, Error> {
        // Read the table first. An event that is dispatched meanwhile is then counted twice,
        // instead of not at all.
        let mut status = outbox.status().await?;
        let mut subscriptions = outbox.subscriptions().await?;
        if let Some(name) = selected {
            // This fails if the subscription does not exist.
            drop(outbox.subscription(name).await?);
            subscriptions.retain(|subscription| subscription.name == name);
            let all_topics = std::mem::take(&mut status);
            let is_wanted = |topic: &str| {
                let mut subscriptions = subscriptions.iter();
                subscriptions.any(|subscription| matches_any(&subscription.topics, topic))
            };
            add_topics(&mut status, &all_topics, is_wanted);
        }
        if subscriptions.is_empty() {
            return Ok(Self {
                status,
                breakdown: None,
            });
        }
        let mut breakdown = Breakdown {
            undispatched: status.total,
            subscriptions: Vec::new(),
        };
        for subscription in subscriptions {
            let mut counts = Counts::default();
            if subscription.pending + subscription.dead_lettered > 0 {
                let queue = outbox.subscription(&subscription.name).await?;
                let part = queue.status().await?;
                add_topics(&mut status, &part, |_| true);
                counts = part.total;
            }
            breakdown.subscriptions.push((subscription, counts));
        }
        Ok(Self {
            status,
            breakdown: Some(breakdown),
        })
    }
}

/// Adds the wanted topics of `part` to the topics and the total of `sum`.
fn add_topics(sum: &mut OutboxStatus, part: &OutboxStatus, is_wanted: impl Fn(&str) -> bool) {
    for (topic, counts) in &part.topics {
        if is_wanted(topic) {
            add(sum.topics.entry(topic.clone()).or_default(), counts);
            add(&mut sum.total, counts);
        }
    }
}

/// Adds up the counts, and keeps the higher age.
fn add(sum: &mut Counts, part: &Counts) {
    sum.pending += part.pending;
    sum.leased += part.leased;
    sum.waiting += part.waiting;
    sum.retrying += part.retrying;
    sum.held_back += part.held_back;
    sum.dead_lettered += part.dead_lettered;
    sum.oldest_pending_age = sum.oldest_pending_age.max(part.oldest_pending_age);
}
