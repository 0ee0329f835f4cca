//! The interface through which the workloads use a library.

use std::ops::Range;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use crate::load::BoxError;

/// How long a workload waits for its calls before it fails.
const TIME_LIMIT: Duration = Duration::from_secs(120);

/// A library in one configuration.
#[async_trait::async_trait]
pub trait Library: Sync {
    fn name(&self) -> &'static str;

    /// Opens a pool with default options.
    async fn connect(&self, url: &str) -> Result<Arc<dyn Client>, BoxError>;
}

/// A library with a pool, like one process of an application.
#[async_trait::async_trait]
pub trait Client: Send + Sync {
    /// Deletes all events, and prepares a queue for each of `handlers`.
    async fn reset(&self, handlers: &[Handler]) -> Result<(), BoxError>;

    /// Commits one event per key, all in one transaction.
    async fn enqueue(&self, topic: &str, keys: Range<i32>) -> Result<(), BoxError>;

    /// Starts a relay that runs up to ten calls of each handler at once.
    async fn start(&self, handlers: &[Handler], polling: Polling) -> Result<Running, BoxError>;

    /// Counts the calls that the database records as successful.
    async fn count_recorded(&self) -> Result<i64, BoxError>;
}

/// A running relay. Dropping it aborts the relay.
pub type Running = Box<dyn Send>;

/// How a relay finds new events.
#[derive(Clone, Copy)]
pub enum Polling {
    Default,
    /// It polls at this interval, and gets no in-process wakeups.
    Every(Duration),
}

type Call = Pin<Box<dyn Future<Output = ()> + Send>>;

/// A function that receives the key of each event of one topic. Clones share the count of calls.
#[derive(Clone)]
pub struct Handler {
    pub topic: &'static str,
    function: Arc<dyn Fn(i32) -> Call + Send + Sync>,
    finished: watch::Sender<i32>,
}

impl Handler {
    pub fn new<F>(topic: &'static str, function: impl Fn(i32) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = ()> + Send + 'static,
    {
        Self {
            topic,
            function: Arc::new(move |key| Box::pin(function(key))),
            finished: watch::Sender::new(0),
        }
    }

    pub async fn call(self, key: i32) {
        (self.function)(key).await;
        self.finished.send_modify(|calls| *calls += 1);
    }

    /// Returns the number of calls that have finished.
    pub fn finished(&self) -> i32 {
        *self.finished.borrow()
    }

    /// Waits until a total of `calls` calls have finished.
    pub async fn wait_for(&self, calls: i32) -> Result<(), BoxError> {
        let mut finished = self.finished.subscribe();
        tokio::time::timeout(TIME_LIMIT, finished.wait_for(|&count| count >= calls))
            .await
            .map_err(|_| format!("{} of {calls} calls finished in time", self.finished()))??;
        Ok(())
    }
}
