//! The server that the relays deliver to. It serves all three routes, so that one log shows the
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

use crate::routes::{Answer, Misbehaviour, Route};
use crate::subscribers::Subscriber;

/// The responses for the [`Answer`]s of the same names.
pub(crate) const ACCEPTED: &str = "accepted\n";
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
    /// By the relay's clock.
    pub(crate) at: SystemTime,
    pub(crate) sequence: i64,
    pub(crate) id: Uuid,
    pub(crate) key: Option<String>,
}

/// One event that was sent once.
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
    notes: Arc<Notes>,
    listening: JoinHandle<()>,
}

#[derive(Debug)]
struct Notes {
    is_faulty: AtomicBool,
    misbehaviour: Mutex<Misbehaviour>,
    deliveries: Mutex<Vec<Delivery>>,
}

impl Notes {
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
        let notes = Arc::new(Notes {
            is_faulty: AtomicBool::new(true),
            misbehaviour: Mutex::default(),
            deliveries: Mutex::default(),
        });
        let listening = listen(port, &notes).await;
        Self {
            port,
            notes,
            listening,
        }
    }

    /// Refuses connections for a while.
    pub(crate) async fn refuse_for(&mut self, time: Duration) {
        self.listening.abort();
        tokio::time::sleep(time).await;
        self.listening = listen(self.port, &self.notes).await;
    }

    /// From now on it accepts everything.
    pub(crate) fn recover(&self) {
        self.notes.is_faulty.store(false, Ordering::Relaxed);
    }

    /// Everything that was sent so far, in the order in which it came.
    pub(crate) fn deliveries(&self) -> Vec<Delivery> {
        self.notes.deliveries().clone()
    }
}

async fn listen(port: u16, notes: &Arc<Notes>) -> JoinHandle<()> {
    let listener = TcpListener::bind(("127.0.0.1", port)).await.unwrap();
    let notes = Arc::clone(notes);
    tokio::spawn(async move {
        loop {
            let (connection, _) = listener.accept().await.unwrap();
            // An error is a relay that was killed or did not wait.
            tokio::spawn(receive(connection, Arc::clone(&notes)));
        }
    })
}

async fn receive(connection: TcpStream, notes: Arc<Notes>) -> io::Result<()> {
    let mut connection = BufReader::new(connection);
    let mut line = String::new();
    connection.read_line(&mut line).await?;
    // Of a relay that was killed meanwhile there is only a part, or nothing.
    let Ok(sent) = serde_json::from_str::<Sent>(&line) else {
        return Ok(());
    };
    let answer = notes.answer(sent.route);
    // It takes its time before and after it has the event: most kills come in the midst of it.
    tokio::time::sleep(Duration::from_millis(2)).await;
    notes.add(sent, answer);
    tokio::time::sleep(Duration::from_millis(2)).await;
    match answer {
        Answer::Accepted => connection.write_all(ACCEPTED.as_bytes()).await,
        Answer::Refused => connection.write_all(b"refused\n").await,
        Answer::Throttled => connection.write_all(THROTTLED.as_bytes()).await,
        Answer::Unavailable => connection.write_all(UNAVAILABLE.as_bytes()).await,
        // Until the relay does not wait any longer.
        Answer::None | Answer::AcceptedInSilence => connection.read_u8().await.map(drop),
    }
}
