//! The server that the relays deliver to. It serves all routes, so that one log shows the
//! order of the calls across receivers.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant, SystemTime};

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use uuid::Uuid;

use hare_seaorm_tests::free_port;

use crate::failure_events::Failure;
use crate::routes::{Answer, Misbehaviour, Route};
use crate::subscribers::Subscriber;

/// The responses for the [`Answer`]s of the same names.
pub(crate) const ACCEPTED: &str = "accepted\n";
pub(crate) const DECLINED: &str = "declined\n";
pub(crate) const THROTTLED: &str = "throttled\n";
pub(crate) const UNAVAILABLE: &str = "unavailable\n";

/// An event, as a relay sends it: one line of JSON.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Sent {
    pub(crate) relay: u32,
    /// The subscription whose delivery made the call, or `None` for a router's.
    pub(crate) subscriber: Option<Subscriber>,
    /// The route whose delivery made the call. For a subscription, it only selects the answers.
    pub(crate) route: Route,
    pub(crate) topic: String,
    /// The start of the call, by the relay's clock.
    pub(crate) at: SystemTime,
    /// The time from that start until the relay has sent the event.
    pub(crate) duration: Duration,
    /// The number of events in the call.
    pub(crate) call_size: usize,
    pub(crate) sequence: i64,
    pub(crate) id: Uuid,
    pub(crate) key: Option<String>,
    pub(crate) lease_token: Uuid,
    /// The end of the lease before any renewal, by the database's clock.
    pub(crate) lease_until: SystemTime,
    /// Set by a handler of `FailedEvent`. The event is then the dead letter, and has no lease.
    pub(crate) failure: Option<Failure>,
}

/// One attempt to deliver an event.
#[derive(Debug, Clone)]
pub(crate) struct Delivery {
    pub(crate) sent: Sent,
    pub(crate) at: Instant,
    pub(crate) answer: Answer,
}

impl Delivery {
    pub(crate) fn is_accepted(&self) -> bool {
        matches!(self.answer, Answer::Accepted | Answer::AcceptedInSilence)
    }
}

#[derive(Debug)]
pub(crate) struct Receiver {
    pub(crate) port: u16,
    state: Arc<State>,
    listening: JoinHandle<()>,
}

#[derive(Debug)]
struct State {
    is_faulty: AtomicBool,
    misbehaviour: Mutex<Misbehaviour>,
    deliveries: Mutex<Vec<Delivery>>,
}

impl State {
    fn deliveries(&self) -> MutexGuard<'_, Vec<Delivery>> {
        self.deliveries.lock().unwrap()
    }

    fn answer(&self, route: Route) -> Answer {
        if self.is_faulty.load(Ordering::Relaxed) {
            self.misbehaviour.lock().unwrap().answer(route)
        } else {
            Answer::Accepted
        }
    }

    fn add(&self, sent: Sent, answer: Answer) {
        let delivery = Delivery {
            sent,
            at: Instant::now(),
            answer,
        };
        self.deliveries().push(delivery);
    }
}

impl Receiver {
    pub(crate) async fn start() -> Self {
        let port = free_port();
        let state = Arc::new(State {
            is_faulty: AtomicBool::new(true),
            misbehaviour: Mutex::default(),
            deliveries: Mutex::default(),
        });
        let listening = listen(port, &state).await;
        Self {
            port,
            state,
            listening,
        }
    }

    /// Refuses connections for a while.
    pub(crate) async fn refuse_for(&mut self, time: Duration) {
        self.listening.abort();
        tokio::time::sleep(time).await;
        self.listening = listen(self.port, &self.state).await;
    }

    /// Makes the receiver accept every event from now on.
    pub(crate) fn recover(&self) {
        self.state.is_faulty.store(false, Ordering::Relaxed);
    }

    /// Returns all deliveries so far, in the order of arrival.
    pub(crate) fn deliveries(&self) -> Vec<Delivery> {
        self.state.deliveries().clone()
    }
}

async fn listen(port: u16, state: &Arc<State>) -> JoinHandle<()> {
    let listener = TcpListener::bind(("127.0.0.1", port)).await.unwrap();
    let state = Arc::clone(state);
    tokio::spawn(async move {
        loop {
            let (connection, _) = listener.accept().await.unwrap();
            // An error means that the relay was killed or timed out.
            tokio::spawn(receive(connection, Arc::clone(&state)));
        }
    })
}

async fn receive(connection: TcpStream, state: Arc<State>) -> io::Result<()> {
    let mut connection = BufReader::new(connection);
    let mut line = String::new();
    connection.read_line(&mut line).await?;
    // The line is truncated or empty if the relay was killed while sending it.
    let Ok(sent) = serde_json::from_str::<Sent>(&line) else {
        return Ok(());
    };
    let answer = state.answer(sent.route);
    // Sleep before and after recording the event, so that most kills hit a delivery in flight.
    tokio::time::sleep(Duration::from_millis(2)).await;
    state.add(sent, answer);
    tokio::time::sleep(Duration::from_millis(2)).await;
    match answer {
        Answer::Accepted => connection.write_all(ACCEPTED.as_bytes()).await,
        Answer::Refused => connection.write_all(b"refused\n").await,
        Answer::Declined => connection.write_all(DECLINED.as_bytes()).await,
        Answer::Throttled => connection.write_all(THROTTLED.as_bytes()).await,
        Answer::Unavailable => connection.write_all(UNAVAILABLE.as_bytes()).await,
        // Hang until the relay times out and closes the connection.
        Answer::None | Answer::AcceptedInSilence => connection.read_u8().await.map(drop),
    }
}
