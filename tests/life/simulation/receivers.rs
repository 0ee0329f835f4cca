//! What the consumers have received, and the events that they are owed.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard};

use anyhow::{Result, ensure};
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use hare_seaorm::outbox;
use sea_orm::prelude::DateTimeUtc;
use tokio::task::JoinSet;
use uuid::Uuid;

use super::copies::{Row, Rows};
use super::steps::Consumer;

/// The state of the consumers, which outlives the processes and a restore.
#[derive(Clone, Default)]
pub struct Outside(Arc<Mutex<Consumers>>);

#[derive(Default)]
pub struct Consumers {
    /// The HTTP status of each consumer that has failed. A handler fails unless it is 200.
    pub answers: BTreeMap<Consumer, u16>,
    /// The rows of both read models.
    pub rows: Rows,
    /// The accounts that a handler has got since the last check.
    pub seen_accounts: Vec<(i32, Row)>,
    /// The events that the endpoint and the handler of reminders have got since the last check.
    pub arrivals: Vec<(Consumer, Uuid)>,
}

impl Outside {
    pub fn lock(&self) -> MutexGuard<'_, Consumers> {
        self.0.lock().unwrap()
    }

    /// Returns the state for a call of `consumer`, or the status with which that fails.
    pub fn call(&self, consumer: Consumer) -> Result<MutexGuard<'_, Consumers>, StatusCode> {
        let state = self.lock();
        match state.answers.get(&consumer) {
            None | Some(200) => Ok(state),
            Some(&status) => Err(StatusCode::from_u16(status).unwrap()),
        }
    }

    /// Serves the webhook endpoint until the returned task is dropped. Also returns its URL.
    pub async fn serve(&self) -> Result<(String, JoinSet<std::io::Result<()>>)> {
        async fn receive(state: State<Outside>, headers: HeaderMap) -> Result<(), StatusCode> {
            let id = headers["webhook-id"].to_str().unwrap().parse().unwrap();
            let mut state = state.call(Consumer::Endpoint)?;
            state.arrivals.push((Consumer::Endpoint, id));
            Ok(())
        }
        let router = axum::Router::new().fallback(receive);
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
        let url = format!("http://{}/", listener.local_addr()?);
        let mut task = JoinSet::new();
        task.spawn(axum::serve(listener, router.with_state(self.clone())).into_future());
        Ok((url, task))
    }
}

/// An event that a consumer must get.
#[derive(Debug, Clone)]
pub struct Owed {
    pub consumer: Consumer,
    pub event: outbox::Model,
    pub not_before: Option<DateTimeUtc>,
    pub has_arrived: bool,
    /// Whether a call has said that it will not arrive.
    pub is_waived: bool,
}

/// The owed events, in the order in which they were written.
#[derive(Debug, Clone, Default)]
pub struct Debts(pub Vec<Owed>);

impl Debts {
    /// Records that an event has arrived. Fails if it is early, or follows a later one of its key.
    pub fn arrive(&mut self, consumer: Consumer, id: Uuid, now: DateTimeUtc) -> Result<()> {
        let is_it = |owed: &Owed| owed.consumer == consumer && owed.event.id == id;
        let index = self.0.iter().position(is_it);
        let index =
            index.ok_or_else(|| anyhow::anyhow!("{consumer:?} got a foreign event: {id}"))?;
        let (owed, later) = self.0[index..].split_first_mut().unwrap();
        let Owed { event, .. } = &*owed;
        let has_overtaken = |other: &Owed| {
            other.consumer == consumer
                && other.has_arrived
                && event.ordering_key.is_some()
                && other.event.ordering_key == event.ordering_key
        };
        let is_late = !owed.has_arrived && later.iter().any(has_overtaken);
        ensure!(!is_late, "{consumer:?} got an event late: {event:?}");
        let is_early = owed.not_before > Some(now);
        ensure!(!is_early, "{consumer:?} got an event early: {event:?}");
        owed.has_arrived = true;
        Ok(())
    }

    /// Returns the events that the endpoint has not got.
    pub fn of_endpoint(&mut self) -> impl Iterator<Item = &mut Owed> {
        let all = self.0.iter_mut();
        all.filter(|owed| owed.consumer == Consumer::Endpoint && !owed.has_arrived)
    }

    pub fn require_all_arrived(&self) -> Result<()> {
        if let Some(owed) = self.0.iter().find(|it| !it.has_arrived && !it.is_waived) {
            let Owed {
                consumer, event, ..
            } = owed;
            let kind = owed.not_before.map_or("an event", |_| "a reminder");
            anyhow::bail!("{consumer:?} never got {kind}: {event:?}");
        }
        Ok(())
    }
}

/// Returns the events of the outbox by their ids.
pub async fn stored_events(db: &sea_orm::DatabaseConnection) -> HashMap<Uuid, outbox::Model> {
    let events = hare_seaorm::testing::written(db).await;
    HashMap::from_iter(events.iter().map(|event| (event.id, event.clone())))
}
