//! Measures the latency of an instant handler.

use std::sync::Arc;

use super::library::{Client, Handler};
use super::metric::Metric;
use crate::load::{BoxError, Consumer, Load, Sample};

pub const TOPIC: &str = "probe";

/// An instant handler, and a writer of its events. Only events with non-negative keys are timed.
pub struct Probe {
    pub handler: Handler,
    consumer: Consumer,
    next_key: u32,
}

impl Probe {
    pub fn new() -> Self {
        let consumer = Consumer::default();
        let arrivals = consumer.clone();
        let handler = Handler::new(TOPIC, move |key| {
            if key >= 0 {
                arrivals.accept(key);
            }
            async {}
        });
        Self {
            handler,
            consumer,
            next_key: 0,
        }
    }

    /// Commits one event at a time, each with a new key, and waits until all have arrived.
    pub async fn measure(
        &mut self,
        client: &Arc<dyn Client>,
        load: Load,
    ) -> Result<Sample, BoxError> {
        let first_key = self.next_key;
        self.next_key += load.rows().end;
        let client = Arc::clone(client);
        let insert = move |key| {
            let client = Arc::clone(&client);
            async move { client.enqueue(TOPIC, key..key + 1).await }
        };
        let consumers = std::slice::from_ref(&self.consumer);
        load.measure_from(first_key, insert, consumers).await
    }
}

/// Returns the median and maximum latency of `sample`.
pub fn latencies(workload: &str, phase: &str, sample: &Sample) -> [Metric; 2] {
    [("median", 50), ("maximum", 100)].map(|(name, percent)| {
        let title = format!("{workload}: {name} latency {phase}");
        Metric::micros(&title, sample.latency(percent).unwrap())
    })
}
