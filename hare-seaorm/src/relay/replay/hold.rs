//! Makes all relays hold the new events of some topics while a replay or a catch-up runs.

use std::time::Duration;

use uuid::Uuid;

use crate::error::{ConfigError, Error};
use crate::outbox::OutboxEntity;
use crate::relay::limits::pauses::MAX_CACHE_AGE;
use crate::relay::outbox_handle::OutboxHandle;
use crate::relay::pipeline::is_inside_delivery;
use crate::store::Store;
use crate::store::operate::operations::{Action, NewHold, OutboxName};
use crate::store::row_security::{Command, Table};
use crate::store::verify::Needs;

/// How long a hold lasts unless the replay renews it.
const HOLD_DURATION: Duration = Duration::from_secs(60);

/// The interval between renewals of a hold, and the timeout of each renewal.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(HOLD_DURATION.as_secs() / 6);

/// Returns the name under which `hare_operation` refers to this outbox.
///
/// # Errors
/// Returns [`Error::Config`] if this role cannot pause topics.
pub(crate) async fn require_outbox_name(store: &Store) -> Result<OutboxName, Error> {
    store.verify(Needs::RECORD).await?;
    store
        .require_rows(&[(Table::Operation, Command::Update)])
        .await?;
    store.name_in_operations().await
}

/// Awaits `work` while no relay delivers the topics of `handle`, and then wakes the relays.
///
/// # Errors
/// Also fails with [`Error::Retryable`] if the hold may have ended before `work` did.
pub(crate) async fn while_held<E: OutboxEntity, T>(
    handle: &OutboxHandle<E>,
    work: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let hold = ReplayHold::begin(handle).await?;
    let result = tokio::select! {
        result = async {
            hold.wait_until_drained().await?;
            let value = work.await?;
            hold.check().await.map(|()| value)
        } => result,
        error = hold.keep_alive() => Err(error),
    };
    hold.end().await;
    result
}

/// The holds in `hare_operation` that pause a relay's topics during a replay, one per pattern.
struct ReplayHold<'r, E: OutboxEntity> {
    handle: &'r OutboxHandle<E>,
    store: Store,
    ids: Vec<Uuid>,
}

impl<'r, E: OutboxEntity> ReplayHold<'r, E> {
    /// Adds a hold for each topic pattern that the relay includes. Exclusions are ignored.
    async fn begin(handle: &'r OutboxHandle<E>) -> Result<Self, Error> {
        let store = handle.store();
        if is_inside_delivery() {
            let problem = "a replay waits for the events in flight: run it outside the delivery";
            return Err(ConfigError::new(problem).into());
        }
        // The hold would not wait for the events that subscriptions have in flight.
        if store.subscription().is_none() && store.has_subscriptions().await? {
            let problem = "a replay cannot hold the new events of all subscriptions: select one \
                           with `relay.subscription(name)`, or call `to_another_receiver` if none \
                           of them delivers to the replay's receiver";
            return Err(ConfigError::new(problem).into());
        }
        let outbox = require_outbox_name(&store).await?;
        let topics = handle.options.topics.included.clone();
        let operator = handle.operator().unwrap_or(&handle.options.name);
        let mut ids = Vec::new();
        for topic in topics.unwrap_or_else(|| vec!["*".to_owned()]) {
            let hold = NewHold {
                action: Action::Replay,
                topic,
                operator: Some(operator.to_owned()),
                reason: None,
                duration: Some(HOLD_DURATION),
            };
            ids.push(store.add_hold(&outbox, &hold).await?);
        }
        Ok(Self { handle, store, ids })
    }

    /// Waits until every relay has seen the holds and no event of these topics is leased.
    async fn wait_until_drained(&self) -> Result<(), Error> {
        const POLL_INTERVAL: Duration = Duration::from_millis(200);
        tokio::time::sleep(MAX_CACHE_AGE).await;
        let topics = self.handle.options.topics.filter();
        while self.store.has_leases(&topics).await? {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Renews the holds periodically. Returns only if one of them is no longer active.
    async fn keep_alive(&self) -> Error {
        loop {
            tokio::time::sleep(RENEWAL_INTERVAL).await;
            if self.renew().await == Some(false) {
                return hold_lost();
            }
        }
    }

    /// Checks that the holds have been active without interruption.
    ///
    /// # Errors
    /// Returns [`Error::Retryable`] if a hold has ended or the database did not confirm it.
    async fn check(&self) -> Result<(), Error> {
        match self.renew().await {
            Some(true) => Ok(()),
            _ => Err(hold_lost()),
        }
    }

    /// Extends every hold by [`HOLD_DURATION`], and returns whether all were still active. Returns
    /// `None` if a statement fails or times out.
    async fn renew(&self) -> Option<bool> {
        for id in &self.ids {
            let renewed =
                tokio::time::timeout(RENEWAL_INTERVAL, self.store.extend_hold(*id, HOLD_DURATION))
                    .await;
            if !self.store.ok_or_log(renewed.ok()?)? {
                return Some(false);
            }
        }
        Some(true)
    }

    /// Ends the holds and wakes relays. A hold that cannot be ended expires within
    /// [`HOLD_DURATION`].
    async fn end(self) {
        for id in self.ids {
            let ended = self.store.end_holds(&[id], None).await;
            self.store.ok_or_log(ended);
        }
        self.handle.wake_relays().await;
    }
}

fn hold_lost() -> Error {
    Error::retryable(
        "replaying events",
        "the hold on new events could not be renewed in the database, so relays may have \
         delivered new events meanwhile",
    )
}
