//! The sizes, timers and checks that operations share.

use std::cell::Cell;
use std::fmt::Debug;
use std::ops::Range;
use std::time::Instant;

use hare_seaorm::Connection;
use hare_seaorm::admin::OutboxAdmin;
use sea_orm::{ConnectionTrait, Statement};

use super::Result;
use super::tool::Tool;

/// How often [`Bench::calls`] repeats a call. The first one is a warm-up.
pub const CALLS: usize = 6;

#[derive(Clone, Copy)]
pub enum Size {
    Small,
    Large,
}

#[derive(Clone, Copy)]
pub struct Sample {
    /// The number of items, or for a call, of stored events.
    pub size: usize,
    /// The time per item or call.
    pub micros: f64,
}

impl Sample {
    pub fn median(mut samples: Vec<Self>) -> Self {
        samples.sort_by(|a, b| a.micros.total_cmp(&b.micros));
        samples[samples.len() / 2]
    }

    /// Converts the cost of a call into the cost of each of its `items`.
    pub fn per(self, items: usize) -> Self {
        Self {
            size: items,
            micros: self.micros / items as f64,
        }
    }
}

/// A number of items that an operation reports. `true` counts as one.
pub trait Count: TryInto<usize> + Copy + Debug {}

impl<N: TryInto<usize> + Copy + Debug> Count for N {}

/// Fails unless `actual` is `expected`.
pub fn expect(actual: impl Count, expected: usize) -> Result {
    if actual.try_into().ok() == Some(expected) {
        return Ok(());
    }
    Err(format!("it counted {actual:?} instead of {expected}, so its time is not valid").into())
}

/// Fails unless `text` contains `expected`. Returns a [`Count`] of one.
pub fn expect_text(text: &str, expected: &str) -> Result<bool> {
    if text.contains(expected) {
        return Ok(true);
    }
    Err(format!("the output lacks `{expected}`: {text:.2000}").into())
}

/// Times `work`, which must report `items` items, and returns the cost of each.
pub async fn time<N: Count>(items: usize, work: impl AsyncFnOnce() -> Result<N>) -> Result<Sample> {
    let start = Instant::now();
    let count = work().await?;
    let micros = start.elapsed().as_secs_f64() * 1e6;
    expect(count, items)?;
    Ok(Sample { size: 1, micros }.per(items))
}

pub struct Bench {
    pub db: Connection,
    pub admin: OutboxAdmin,
    pub client: reqwest::Client,
    pub tool: Tool,
    pub size: Size,
    large_events: usize,
    /// The last number that [`numbers`](Self::numbers) has returned.
    pub last_number: Cell<i32>,
}

impl Bench {
    pub fn new(db: Connection, large_events: usize, tool: Tool) -> Result<Self> {
        Ok(Self {
            admin: OutboxAdmin::new(&db).operator("ada"),
            db,
            client: reqwest::Client::builder().no_proxy().build()?,
            tool,
            size: Size::Small,
            large_events,
            last_number: Cell::new(0),
        })
    }

    /// Returns the number of stored events.
    pub fn events(&self) -> usize {
        self.share(1, usize::MAX)
    }

    /// Returns the number of items for a bulk operation.
    pub fn rows(&self) -> usize {
        self.share(10, usize::MAX)
    }

    /// Returns the number of items for an operation that runs statements for each.
    pub fn steps(&self) -> usize {
        self.share(100, usize::MAX)
    }

    /// Returns [`rows`](Self::rows), but at most `limit` at the larger size.
    pub fn rows_up_to(&self, limit: usize) -> usize {
        self.share(10, limit)
    }

    fn share(&self, divisor: usize, limit: usize) -> usize {
        let small = (self.large_events / divisor).min(limit) / 10;
        match self.size {
            Size::Small => small,
            Size::Large => 10 * small,
        }
    }

    /// Returns `count` unused numbers, for keys and names.
    pub fn numbers(&self, count: usize) -> Range<i32> {
        let first = self.last_number.get() + 1;
        self.last_number.update(|last| last + count as i32);
        first..first + count as i32
    }

    pub fn number(&self) -> i32 {
        self.numbers(1).start
    }

    /// Returns the median cost of a call, which gets its index and must report `items` items.
    pub async fn calls<N: Count>(
        &self,
        items: usize,
        mut call: impl AsyncFnMut(usize) -> Result<N>,
    ) -> Result<Sample> {
        let mut samples = Vec::new();
        for index in 0..CALLS {
            samples.push(time(items, async || call(index).await).await?);
        }
        Ok(Sample {
            size: self.events(),
            micros: Sample::median(samples.split_off(1)).micros * items as f64,
        })
    }

    /// Runs `measurement`, and fails unless it adds `events` events to the outbox.
    pub async fn emitting(
        &self,
        events: usize,
        measurement: impl Future<Output = Result<Sample>>,
    ) -> Result<Sample> {
        let before = self.count("hare_outbox").await?;
        let sample = measurement.await?;
        expect(self.count("hare_outbox").await? - before, events)?;
        Ok(sample)
    }

    /// Counts the rows of `from`, which is a table with an optional `WHERE` clause.
    pub async fn count(&self, from: &str) -> Result<usize> {
        let sql = format!("SELECT COUNT(*) FROM {from}");
        let statement = Statement::from_string(self.db.get_database_backend(), sql);
        let row = self.db.plain().query_one_raw(statement).await?.unwrap();
        Ok(row.try_get_by_index::<i64>(0)?.try_into()?)
    }

    /// Runs `sql` without capture.
    pub async fn execute(&self, sql: &str) -> Result {
        self.db.plain().execute_unprepared(sql).await?;
        Ok(())
    }
}
