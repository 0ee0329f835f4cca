//! Determines on PostgreSQL up to which sequence no event can still be committed.
//!
//! An `INSERT` locks its table before it allocates a sequence, and keeps the lock until its
//! transaction ends.

use std::collections::HashMap;
use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use tokio::time::Instant;

use super::OpenWriter;
use crate::error::Error;
use crate::store::run::Store;

/// How long [`LockHolders::sample_after_waiting`] waits for the holders, and how often it checks.
const MAX_WAIT: Duration = Duration::from_millis(250);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The sequences by which a floor that is derived from a time is lowered. They allow for events
/// whose `created_at` is out of sequence order.
const DATING_MARGIN: i64 = 256;

/// The open transactions that write to an outbox on PostgreSQL.
#[derive(Debug, Clone)]
pub(crate) struct LockHolders {
    /// For each holder, a sequence that is lower than all of its sequences.
    floors: HashMap<String, i64>,
    /// The `head` of the previous sample.
    sampled_head: i64,
    /// The result of the previous sample.
    watermark: i64,
    /// When the oldest holder began, if it has outlasted a wait.
    pub(crate) since: Option<DateTimeUtc>,
}

impl LockHolders {
    /// Creates a tracker that considers the sequences up to `watermark` final.
    pub(crate) fn new(watermark: i64) -> Self {
        Self {
            floors: HashMap::new(),
            sampled_head: watermark,
            watermark,
            since: None,
        }
    }

    /// Returns the *watermark*: no open transaction has a sequence up to it. Returns `None` on a
    /// standby. `head` must be a sequence that was allocated before this call.
    pub(crate) async fn sample(&mut self, store: &Store, head: i64) -> Result<Option<i64>, Error> {
        let writers = store.open_writers().await?;
        Ok(writers.map(|writers| self.update(writers, head)))
    }

    /// Like [`sample`](Self::sample), if there is no recent sample to compare with.
    ///
    /// It waits briefly for the holders to end. The others have no sequence below the events that
    /// were created before they began. Returns `None` if that time is unknown.
    pub(crate) async fn sample_after_waiting(
        &mut self,
        store: &Store,
        head: i64,
    ) -> Result<Option<i64>, Error> {
        let deadline = Instant::now() + MAX_WAIT;
        while Instant::now() < deadline {
            let watermark = self.sample(store, head).await?;
            if watermark.is_none_or(|watermark| watermark >= head) {
                return Ok(Some(head));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        self.since = store.writers_since().await?;
        let Some(since) = self.since else {
            return Ok(None);
        };
        let dated = (store.last_created_before(since).await? - DATING_MARGIN).min(head);
        self.adjust(|floor| floor.max(dated));
        Ok(Some(self.watermark))
    }

    /// Returns the watermark of the last sample.
    pub(crate) fn watermark(&self) -> i64 {
        self.watermark
    }

    /// Allows for a database that allocates the sequences above `head` again.
    pub(crate) fn rewind(&mut self, head: i64) {
        self.adjust(|floor| floor.min(head));
    }

    fn adjust(&mut self, change: impl Fn(i64) -> i64) {
        let others = [&mut self.watermark, &mut self.sampled_head];
        for floor in self.floors.values_mut().chain(others) {
            *floor = change(*floor);
        }
    }

    /// Returns the holders of the last sample that may have a sequence up to `sequence`.
    pub(crate) fn up_to(&self, sequence: i64) -> Vec<&str> {
        let holders = self.floors.iter().filter(|(_, floor)| **floor < sequence);
        holders.map(|(id, _)| id.as_str()).collect()
    }

    fn update(&mut self, writers: Vec<OpenWriter>, head: i64) -> i64 {
        let mut floors = HashMap::new();
        for writer in writers {
            let floor = match self.floors.get(&writer.id) {
                Some(floor) => *floor,
                // It may be any holder of the previous sample, under a new id.
                None if writer.is_prepared => self.watermark,
                None => self.sampled_head,
            };
            floors.insert(writer.id, floor);
        }
        self.watermark = floors.values().copied().fold(head, i64::min);
        self.sampled_head = head;
        self.floors = floors;
        self.watermark
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn writers(ids: &[&str]) -> Vec<OpenWriter> {
        let writer = |id: &&str| OpenWriter {
            id: (*id).to_owned(),
            is_prepared: id.starts_with('-'),
        };
        ids.iter().map(writer).collect()
    }

    #[test]
    fn a_writer_holds_back_the_sequences_since_the_sample_before_it() {
        let mut holders = LockHolders::new(0);
        assert_eq!(holders.update(writers(&[]), 10), 10);
        assert_eq!(holders.update(writers(&["3/1"]), 20), 10);
        assert_eq!(holders.update(writers(&["3/1", "4/1"]), 30), 10);
        assert_eq!(holders.update(writers(&["4/1"]), 40), 20);
        assert_eq!(holders.update(writers(&["-1/700"]), 50), 20);
        assert_eq!(holders.update(writers(&[]), 60), 60);
    }
}
