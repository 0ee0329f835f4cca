//! Pauses and resumes the delivery of topics.
//!
//! A pause is stored as a *hold*: a row in `hare_operation` that stops all relays from claiming the
//! matching topics. A replay can create holds as well.

use std::time::Duration;

use derive_where::derive_where;
use futures_util::future::BoxFuture;

use super::{OutboxAdmin, TopicPause};
use crate::error::{ConfigError, Error};
use crate::outbox::topics::{MAX_TOPIC_CHARS, TopicPattern};
use crate::relay::require_outbox_name;
use crate::store::operate::operations::{Action, NewHold};
use crate::store::row_security::{Command, Table};
use crate::store::verify::Needs;

const MAX_REASON_CHARS: usize = 4_000;

impl OutboxAdmin {
    /// Pauses the delivery of a topic on all relays, in all processes.
    ///
    /// `topic` is a topic name or a prefix pattern such as `mail.*`. The pause starts when you
    /// await the returned [`Pause`]. It lasts until you [resume](Self::resume) the topic, unless
    /// you set a [duration](Pause::lasting).
    ///
    /// Relays stop claiming the topic within a second. They still deliver the events that they have
    /// already claimed, which is a few batches at most. New events are written as usual and stay
    /// pending. A paused event also blocks the later events of its ordering key, whatever their
    /// topic.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # async fn example(db: sea_orm::DatabaseConnection) -> Result<(), hare_seaorm::Error> {
    /// let outbox = hare_seaorm::admin::OutboxAdmin::new(db).operator("ada");
    /// outbox.pause("mail.*").reason("the provider is down").lasting(Duration::from_hours(1)).await?;
    /// for pause in outbox.pauses().await? {
    ///     println!("{} since {}", pause.topic, pause.since);
    /// }
    /// outbox.resume("mail.*").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Awaiting the pause returns [`Error::Config`] if the pattern is invalid, the reason is too
    /// long or the duration is zero, and [`Error::Database`] if a statement fails.
    #[doc(alias = "suspend")]
    pub fn pause(&self, topic: impl Into<String>) -> Pause<'_> {
        Pause {
            admin: self,
            topic: topic.into(),
            reason: None,
            duration: None,
        }
    }

    /// Ends every pause of `topic`, and returns `true` if there was one.
    ///
    /// `topic` must be exactly the name or pattern that was passed to [`pause`](Self::pause). To
    /// end the pause of one subscription, [select it](Self::subscription). Pauses that belong to a
    /// replay are not affected. Relays are notified through the [wakeup](Self::wakeup). A relay
    /// that misses the notification resumes delivery at its next poll.
    ///
    /// # Errors
    /// Returns [`Error::Database`] if a statement fails.
    ///
    /// # Cancel safety
    /// If cancelled, the pauses may or may not have ended. Calling it again is harmless.
    #[doc(alias = "unpause")]
    pub async fn resume(&self, topic: &str) -> Result<bool, Error> {
        let store = self.store()?;
        self.require_table().await?;
        self.check_selected().await?;
        let outbox_name = require_outbox_name(&store).await?;
        let holds = store.active_holds(&outbox_name).await?;
        let ids: Vec<_> = holds
            .iter()
            .filter(|hold| !hold.pause.is_replay && hold.pause.topic == topic)
            .filter(|hold| hold.pause.subscription.as_deref() == self.subscription_name())
            .map(|hold| hold.id)
            .collect();
        if ids.is_empty() {
            return Ok(false);
        }
        let operator = self.outbox.operator().map(str::to_owned);
        let was_paused = store.end_holds(&ids, operator).await?;
        if was_paused {
            self.outbox.wake_relays().await;
        }
        Ok(was_paused)
    }

    /// Returns the active pauses, oldest first.
    ///
    /// The list has the pauses of the whole outbox, and those of the handle's subscriptions. The
    /// [`topics`](Self::topics) filter does not apply.
    ///
    /// # Errors
    /// Returns [`Error::Database`] if a query fails.
    ///
    /// # Cancel safety
    /// This method is cancel safe. It only reads.
    pub async fn pauses(&self) -> Result<Vec<TopicPause>, Error> {
        self.require_table().await?;
        // A store for subscriptions also lists the pauses of the whole outbox.
        match self.check_selected().await? {
            true => self.stored_pauses().await,
            false => self.across_subscriptions().stored_pauses().await,
        }
    }

    /// Returns the pauses that apply to this handle's own queue. It does not check the columns of
    /// the outbox table.
    pub(crate) async fn stored_pauses(&self) -> Result<Vec<TopicPause>, Error> {
        let store = self.verified(Needs::PAUSES).await?;
        store
            .require_rows(&[(Table::Operation, Command::Select)])
            .await?;
        let holds = store
            .active_holds(&store.name_in_operations().await?)
            .await?;
        Ok(holds.into_iter().map(|hold| hold.pause).collect())
    }
}

/// A builder for a pause, returned by [`OutboxAdmin::pause`]. Await it to start the pause.
#[must_use = "a pause does nothing unless you `.await` it"]
#[derive_where(Debug)]
pub struct Pause<'a> {
    #[derive_where(skip)]
    admin: &'a OutboxAdmin,
    topic: String,
    #[derive_where(skip)]
    reason: Option<String>,
    duration: Option<Duration>,
}

impl Pause<'_> {
    /// Sets the reason, which is shown to other operators. It can have 4,000 characters.
    pub fn reason(mut self, text: impl Into<String>) -> Self {
        self.reason = Some(text.into());
        self
    }

    /// Makes the pause expire after `duration`, which must not be zero.
    ///
    /// By default, the pause lasts until the topic is [resumed](OutboxAdmin::resume).
    #[doc(alias = "duration", alias = "ttl")]
    pub fn lasting(mut self, duration: Duration) -> Self {
        self.duration = Some(duration);
        self
    }

    /// Validates the options, and stores the pause.
    async fn start(self) -> Result<(), Error> {
        // An operator must be able to pause any topic, even one with a comma or whitespace.
        let invalid = TopicPattern::parse_stored(&self.topic).err();
        let mut problems = Vec::from_iter(invalid.map(|problem| format!("`topic` {problem}")));
        if self.topic.chars().count() > MAX_TOPIC_CHARS {
            problems.push(format!(
                "`topic` is too long: a topic has at most {MAX_TOPIC_CHARS} characters"
            ));
        }
        if (self.reason.as_ref()).is_some_and(|text| text.chars().count() > MAX_REASON_CHARS) {
            problems.push(format!(
                "`reason` is too long: shorten it to at most {MAX_REASON_CHARS} characters"
            ));
        }
        if self.duration.is_some_and(|duration| duration.is_zero()) {
            problems
                .push("the duration of the pause is zero: set a longer one, or omit it".to_owned());
        }
        ConfigError::check(problems)?;
        let store = self.admin.store()?;
        self.admin.require_table().await?;
        self.admin.check_selected().await?;
        let outbox_name = require_outbox_name(&store).await?;
        let new_hold = NewHold {
            action: Action::Pause,
            topic: self.topic,
            operator: self.admin.outbox.operator().map(str::to_owned),
            reason: self.reason,
            duration: self.duration,
        };
        store.add_hold(&outbox_name, &new_hold).await?;
        Ok(())
    }
}

impl<'a> IntoFuture for Pause<'a> {
    type Output = Result<(), Error>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.start())
    }
}
