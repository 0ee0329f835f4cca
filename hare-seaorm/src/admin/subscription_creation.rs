//! Creates subscriptions at run time.

use derive_where::derive_where;
use futures_util::future::BoxFuture;
use itertools::Itertools;

use super::OutboxAdmin;
use super::in_transaction::InTransaction;
use super::subscription_changes::IDLE_TIMEOUT;
use crate::error::{ConfigError, Error};
use crate::event::subscription::{
    NewSubscription, Start, StoredSubscription, abandoned_problems, about_subscription,
    definition_problems,
};
use crate::outbox::topics::quote_list;
use crate::store::check::direct_topics::Deleted;
use crate::store::subscriptions::in_transaction::Change;

impl OutboxAdmin {
    /// Creates a subscription at run time. Relays deliver its events if they
    /// [serve](crate::OutboxRelay::serve_subscriptions) its name.
    ///
    /// Await the returned builder. The result is `false` if the subscription already exists with
    /// the same topics, in any order. The subscription receives every matching event that commits
    /// afterwards, and the scheduled events that are not due yet. To find those, the call reads the
    /// whole outbox. To create a subscription together with your own rows, and without that cost,
    /// use [`in_transaction`](Self::in_transaction).
    ///
    /// If the outbox has other subscriptions, its backlog is first dispatched to those, so that the
    /// new one receives only the part that is not due yet.
    ///
    /// # Errors
    /// Awaiting the builder returns [`Error::Config`] if the name or a pattern is invalid, if the
    /// tables are missing, if the subscription exists with other topics, or if it would leave out
    /// [topics of direct relays](CreateSubscription::together_with). It returns
    /// [`Error::Database`] if a statement fails.
    ///
    /// # Cancel safety
    /// If cancelled, the subscription may or may not exist. Creating it again is harmless.
    pub fn create_subscription(&self, name: impl Into<String>) -> CreateSubscription<'_> {
        CreateSubscription {
            admin: self,
            transaction: None,
            new: NewSubscription {
                id: None,
                name: name.into(),
                topics: vec!["*".to_owned()],
                start: Start::Now,
            },
            others: Vec::new(),
            abandoned: Vec::new(),
        }
    }
}

impl<'a> InTransaction<'a> {
    /// Creates a subscription. Await the returned builder, whose result is `false` if the
    /// subscription already exists with the same topics.
    ///
    /// The subscription receives every matching event of the transaction and of later commits, and
    /// the scheduled events that are not due yet. It also receives earlier events that no relay has
    /// dispatched before the commit.
    ///
    /// # Errors
    /// Awaiting the builder also returns [`Error::Config`] if the subscription exists with other
    /// topics, or if the outbox still has direct relays. To find those, the call that creates the
    /// outbox's first subscription reads the events that have not been dispatched.
    pub fn create_subscription(self, name: impl Into<String>) -> CreateSubscription<'a> {
        CreateSubscription {
            transaction: Some(self),
            ..self.admin.create_subscription(name)
        }
    }
}

/// A builder for a subscription, returned by [`OutboxAdmin::create_subscription`]. Await it to
/// create the subscription.
#[must_use = "the subscription is not created unless you `.await` this"]
#[derive_where(Debug)]
pub struct CreateSubscription<'a> {
    #[derive_where(skip)]
    admin: &'a OutboxAdmin,
    transaction: Option<InTransaction<'a>>,
    new: NewSubscription,
    others: Vec<NewSubscription>,
    abandoned: Vec<String>,
}

impl CreateSubscription<'_> {
    /// Restricts the subscription to the topics that match one of the patterns, which have the same
    /// syntax as for [`OutboxRelay::topics`](crate::OutboxRelay::topics). There can be 10,000, of
    /// which 500 can be prefixes. The default is all topics.
    ///
    /// Each call replaces the patterns of the previous call, so pass them all at once.
    pub fn topics<T: Into<String>>(mut self, patterns: impl IntoIterator<Item = T>) -> Self {
        self.new.topics = patterns.into_iter().map(Into::into).collect();
        self
    }

    /// Selects the first events of the subscription. The default is [`Start::Now`].
    ///
    /// A relay that serves the subscription copies the retained events or runs the backfill.
    pub fn start_at(mut self, start: Start) -> Self {
        self.new.start = start;
        self
    }

    /// Also creates the subscription `name`, atomically with this one. It starts at [`Start::Now`].
    ///
    /// An outbox's first subscription stops all direct relays, so it is refused if the outbox shows
    /// that they deliver other topics too. Call this method for each of their consumers.
    pub fn together_with<T: Into<String>>(
        mut self,
        name: impl Into<String>,
        patterns: impl IntoIterator<Item = T>,
    ) -> Self {
        self.others.push(NewSubscription {
            id: None,
            name: name.into(),
            topics: patterns.into_iter().map(Into::into).collect(),
            start: Start::Now,
        });
        self
    }

    /// Allows the switch to subscriptions although nobody will receive these topics any more, like
    /// [`OutboxRelay::abandon_topics`](crate::OutboxRelay::abandon_topics).
    ///
    /// Each call replaces the previous one.
    pub fn abandon_topics<T: Into<String>>(
        mut self,
        patterns: impl IntoIterator<Item = T>,
    ) -> Self {
        self.abandoned = patterns.into_iter().map(Into::into).collect();
        self
    }

    async fn create(self) -> Result<bool, Error> {
        let (admin, abandoned) = (self.admin, self.abandoned);
        let all = [vec![self.new], self.others].concat();
        let mut problems = abandoned_problems(&abandoned);
        for new in &all {
            problems.extend(definition_problems(&new.name, &new.topics));
        }
        for name in all.iter().map(|new| &new.name).duplicates() {
            let problem = "the name is used twice: give each subscription its own";
            problems.push(about_subscription(name, problem));
        }
        ConfigError::check(problems)?;
        if let Some(transaction) = self.transaction {
            return transaction.run(Change::Create(all, abandoned)).await;
        }
        admin.require_table().await?;
        let (store, set) = admin.stored_subscriptions().await?;
        let missing = set.missing(&all)?;
        if set.has_pending_copies() {
            let is_listed =
                |stored: &StoredSubscription| all.iter().any(|new| *stored.name == *new.name);
            store.finish_copies(&is_listed, IDLE_TIMEOUT).await?;
        }
        if missing.is_empty() {
            return Ok(false);
        }
        let set = store.dispatch_existing(IDLE_TIMEOUT).await?;
        store
            .check_switch(&set, &missing, &abandoned, Deleted::MayBeDispatched)
            .await?;
        let ids = store.create_subscriptions(&missing, IDLE_TIMEOUT).await?;
        admin.outbox.wake_relays().await;
        // Another session may have stored the same names first.
        let set = store.subscriptions().await?;
        for id in ids.clone() {
            let Some(stored) = set.get(id) else { continue };
            let (name, topics) = (&stored.name, quote_list(&stored.topics));
            let description = format!("Created the subscription {name} with the topics {topics}");
            admin.record_change(description).await?;
        }
        set.missing(&all)?;
        Ok(ids.contains(&set.require(&all[0].name)?.id))
    }
}

impl<'a> IntoFuture for CreateSubscription<'a> {
    type Output = Result<bool, Error>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.create())
    }
}
