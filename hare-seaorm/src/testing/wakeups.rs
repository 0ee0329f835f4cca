//! Conformance tests for wakeups. See [`wakeup_contract!`](crate::wakeup_contract).

use std::sync::Arc;
use std::time::Duration;

use derive_where::derive_where;
use sea_orm::DatabaseConnection;
use tokio::task::JoinHandle;

use super::timeout::wait_for;
use crate::wakeup::{OutboxWakeup, Signals};

/// The wakeup under test, as two connected instances that stand for two processes.
#[derive(Clone)]
#[derive_where(Debug)]
#[derive_where(skip_inner)]
pub struct TestedWakeup {
    /// The instance that sends signals.
    pub here: Arc<dyn OutboxWakeup>,
    /// The instance that listens. For an in-process wakeup, use the same instance as `here`.
    pub there: Arc<dyn OutboxWakeup>,
    /// The connection that is passed to the listener.
    pub db: DatabaseConnection,
}

/// Generates conformance tests for a wakeup.
///
/// `wakeup_contract!(name, make)` creates a test module called `name`. `make` is an async function
/// without arguments that returns a [`TestedWakeup`], which must not be shared with other tests.
/// The tests require tokio with the features `macros` and `rt-multi-thread`.
///
/// ```
/// use std::sync::Arc;
///
/// use hare_seaorm::testing::wakeups::TestedWakeup;
/// use hare_seaorm::{InProcessWakeup, OutboxWakeup};
///
/// async fn make() -> TestedWakeup {
///     let wakeup: Arc<dyn OutboxWakeup> = Arc::new(InProcessWakeup::new());
///     TestedWakeup { here: wakeup.clone(), there: wakeup, db: Default::default() }
/// }
///
/// hare_seaorm::wakeup_contract!(in_process, make);
/// # fn main() {}
/// ```
///
/// Each test is named after the function in [`wakeups`](crate::testing::wakeups) that it
/// calls.
#[macro_export]
macro_rules! wakeup_contract {
    ($name:ident, $make:expr) => {
        $crate::__contract! { $name, $make, wakeups:
            every_listener_hears_of_every_topic,
            a_signal_without_a_topic_is_for_everybody,
            a_listener_that_is_dropped_harms_no_other,
            a_closed_wakeup_can_be_reused,
        }
    };
}

/// The topic that is signalled to find out whether a new listener is ready.
const PROBE_TOPIC: &str = "is anybody there";

/// A task that listens for signals as a relay does. Dropping it aborts the task.
struct Listener {
    signals: Signals,
    task: JoinHandle<()>,
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Listener {
    /// Starts listening on `tested.there`, and returns once the listener receives signals.
    async fn start(tested: &TestedWakeup) -> Self {
        let signals = Signals::default();
        let wakeup = Arc::clone(&tested.there);
        let db = tested.db.clone();
        let task_signals = signals.clone();
        let task = tokio::spawn(async move {
            if let Err(error) = wakeup.listen(&db, &task_signals).await {
                panic!("the listener failed: {error}");
            }
        });
        let listener = Self { signals, task };
        let probe = listener.probe_until_ready(tested);
        wait_for("the listener to receive its first signal", probe).await;
        listener
    }

    /// Signals [`PROBE_TOPIC`] repeatedly until this listener receives it.
    ///
    /// The probe is repeated because a signal may be lost if the listener has not subscribed yet.
    /// Other signals do not prove that the listener is ready. A wakeup may generate them locally
    /// when `listen` starts, to make the relay poll for events that it missed.
    async fn probe_until_ready(&self, tested: &TestedWakeup) {
        loop {
            signal(tested, &[PROBE_TOPIC]).await;
            let received =
                tokio::time::timeout(Duration::from_millis(100), self.signals.take()).await;
            if received.is_ok_and(|received| received.topics.contains(PROBE_TOPIC)) {
                return;
            }
        }
    }

    /// Waits until the listener has received a signal for each of `topics`.
    async fn wait_for_topics(&self, topics: &[&str]) {
        let mut missing = topics.to_vec();
        while !missing.is_empty() {
            let received = wait_for("a signal", self.signals.take()).await;
            missing.retain(|topic| !received.topics.contains(*topic));
        }
    }
}

/// Signals `topics` through `tested.here`, and panics if that fails.
async fn signal(tested: &TestedWakeup, topics: &[&str]) {
    let topics: Vec<String> = topics.iter().map(|topic| (*topic).to_owned()).collect();
    let signalled = wait_for("`signal` to return", tested.here.signal(&topics)).await;
    assert!(signalled.is_ok(), "`signal` failed: {signalled:?}");
}

/// Checks that every listener is notified of every signalled topic.
pub async fn every_listener_hears_of_every_topic(tested: TestedWakeup) {
    let first = Listener::start(&tested).await;
    let second = Listener::start(&tested).await;
    signal(&tested, &["b.é'\"$1", "a"]).await;
    signal(&tested, &["c"]).await;
    for listener in [first, second] {
        listener.wait_for_topics(&["a", "b.é'\"$1", "c"]).await;
    }
}

/// Checks that a signal without topics wakes listeners for all topics.
pub async fn a_signal_without_a_topic_is_for_everybody(tested: TestedWakeup) {
    let listener = Listener::start(&tested).await;
    signal(&tested, &[]).await;
    loop {
        let received = wait_for("a signal for all topics", listener.signals.take()).await;
        if received.any {
            break;
        }
    }
}

/// Checks that dropping one listener does not affect the others.
pub async fn a_listener_that_is_dropped_harms_no_other(tested: TestedWakeup) {
    let first = Listener::start(&tested).await;
    let second = Listener::start(&tested).await;
    drop(first);
    signal(&tested, &["a"]).await;
    second.wait_for_topics(&["a"]).await;
    drop(second);
    signal(&tested, &["nobody hears it"]).await;
    // A new listener must still work after a signal that had no listeners.
    Listener::start(&tested).await;
}

/// Checks that `close` flushes pending signals, and that the wakeup can be used again afterwards.
pub async fn a_closed_wakeup_can_be_reused(tested: TestedWakeup) {
    let listener = Listener::start(&tested).await;
    for topic in ["a", "b"] {
        signal(&tested, &[topic]).await;
        wait_for("`close` to return", tested.here.close()).await;
        listener.wait_for_topics(&[topic]).await;
    }
}
