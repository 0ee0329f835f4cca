//! Applies an operation to every queue that a handle covers.
//!
//! A *queue* is the outbox table or one subscription. A handle for a subscription covers only that
//! one. A handle for the outbox covers the table and all its subscriptions.

use std::collections::BTreeSet;

use hare_seaorm::__private::each_subscription;
use hare_seaorm::Error;
use hare_seaorm::admin::{OutboxAdmin, TopicPause};
use hare_seaorm::outbox::{self, DeadLetter};
use hare_seaorm::relay::DeadLetterFilter;
use uuid::Uuid;

/// A value and the subscription that it belongs to, which is `None` for the outbox table.
pub(crate) type InQueue<T> = (Option<String>, T);

/// The handles of the covered queues.
pub(crate) struct Queues(Vec<OutboxAdmin>);

impl Queues {
    pub(crate) async fn of(admin: OutboxAdmin) -> Result<Self, Error> {
        let subscriptions = match admin.subscription_name() {
            Some(_) => Vec::new(),
            None => each_subscription(&admin).await?,
        };
        // Events move from the table to the subscriptions. In this order, none is missed.
        Ok(Self(std::iter::once(admin).chain(subscriptions).collect()))
    }

    /// Returns the active pauses, oldest first.
    pub(crate) async fn pauses(&self) -> Result<Vec<TopicPause>, Error> {
        let mut pauses: Vec<TopicPause> = Vec::new();
        for (index, queue) in self.0.iter().enumerate() {
            // Every handle also lists the pauses of the whole outbox.
            let is_new = |pause: &TopicPause| index == 0 || pause.subscription.is_some();
            pauses.extend(queue.pauses().await?.into_iter().filter(is_new));
        }
        pauses.sort_by_key(|pause| pause.since);
        Ok(pauses)
    }

    /// Skips the backoff of the events that are waiting for a retry, and returns their number.
    pub(crate) async fn retry_waiting(&self) -> Result<u64, Error> {
        let mut retried = 0;
        for queue in &self.0 {
            retried += queue.retry_waiting().await?;
        }
        Ok(retried)
    }

    /// Returns the first `limit` dead letters with a sequence above `after`.
    ///
    /// The next page starts after a sequence, so this one includes all dead letters of its last
    /// event, even beyond `limit`.
    pub(crate) async fn list_dead_letters(
        &self,
        limit: u64,
        after: Option<i64>,
    ) -> Result<Vec<InQueue<DeadLetter>>, Error> {
        let all = DeadLetterFilter::all();
        let mut page: Vec<InQueue<DeadLetter>> = Vec::new();
        for queue in &self.0 {
            let listed = queue.dead_letters().list(&all, limit, after).await?;
            page.extend(listed.into_iter().map(|letter| in_queue(queue, letter)));
            page.sort_by_key(|(_, letter)| letter.sequence);
            let last = page.get(limit.saturating_sub(1) as usize);
            if let Some(last_sequence) = last.map(|(_, letter)| letter.sequence) {
                page.retain(|(_, letter)| letter.sequence <= last_sequence);
            }
        }
        Ok(page)
    }

    /// Returns the event `id` for each queue in which it is a dead letter.
    pub(crate) async fn show_dead_letter(
        &self,
        id: Uuid,
    ) -> Result<Vec<InQueue<outbox::Model>>, Error> {
        let mut found = Vec::new();
        for queue in &self.0 {
            let letter = queue.dead_letters().show(id).await?;
            found.extend(letter.map(|letter| in_queue(queue, letter)));
        }
        Ok(found)
    }

    /// Retries the dead letters with these `ids`, or all of them if `ids` is empty.
    pub(crate) async fn retry_dead_letters(&self, ids: &[Uuid]) -> Result<Retried, Error> {
        let filter = dead_letter_filter(ids);
        let mut dead_letters = 0;
        let mut found: BTreeSet<Uuid> = BTreeSet::new();
        for queue in &self.0 {
            // An event can be a dead letter in several queues, so the total does not show whether
            // each id was found.
            if !ids.is_empty() {
                let limit = ids.len() as u64;
                let listed = queue.dead_letters().list(&filter, limit, None).await?;
                found.extend(listed.iter().map(|letter| letter.id));
            }
            dead_letters += queue.dead_letters().retry(&filter).await?;
        }
        Ok(Retried {
            dead_letters,
            ids: dead_letters.min(found.len() as u64),
        })
    }
}

/// The result of [`Queues::retry_dead_letters`].
pub(crate) struct Retried {
    pub(crate) dead_letters: u64,
    /// The number of the given ids that were retried in at least one queue.
    pub(crate) ids: u64,
}

/// Returns whether the outbox of `admin` has a subscription.
pub(crate) async fn has_subscriptions(admin: &OutboxAdmin) -> Result<bool, Error> {
    Ok(!each_subscription(admin).await?.is_empty())
}

/// Returns a filter for these `ids`, or for all dead letters if `ids` is empty.
pub(crate) fn dead_letter_filter(ids: &[Uuid]) -> DeadLetterFilter {
    if ids.is_empty() {
        DeadLetterFilter::all()
    } else {
        DeadLetterFilter::all().ids(ids.iter().copied())
    }
}

fn in_queue<T>(queue: &OutboxAdmin, value: T) -> InQueue<T> {
    (queue.subscription_name().map(str::to_owned), value)
}
