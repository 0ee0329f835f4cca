//! Writes rows at a constant rate, and measures the CPU time and the delivery latency. The
//! comparison with other libraries in `benchmarks/peers` uses this file too.

use std::collections::HashMap;
use std::error::Error;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until, timeout};

pub type BoxError = Box<dyn Error + Send + Sync>;

const WRITERS: u32 = 4;
/// How long the writers run before a measurement, to open connections and prepare statements.
const WARM_UP: Duration = Duration::from_millis(500);
/// How long the deliveries may take after the last commit.
const MAX_DELIVERY_TIME: Duration = Duration::from_secs(60);

/// Returns the rates that `steady` measures, given the value of `--rate`.
pub fn rates(only: Option<u32>) -> Vec<u32> {
    only.map_or(vec![200, 1_000], |rate| vec![rate])
}

/// A consumer that records when the event of each row arrives. Clones share the same records.
#[derive(Clone, Default)]
pub struct Consumer(Arc<Mutex<HashMap<i32, Instant>>>);

impl Consumer {
    /// Records that the event of the row `id` has arrived.
    pub fn accept(&self, id: i32) {
        let mut arrivals = self.0.lock().unwrap();
        arrivals.entry(id).or_insert_with(Instant::now);
    }

    async fn wait_for(&self, id: i32) -> Instant {
        loop {
            let arrived_at = self.0.lock().unwrap().get(&id).copied();
            match arrived_at {
                Some(arrived_at) => return arrived_at,
                None => sleep(Duration::from_millis(5)).await,
            }
        }
    }
}

/// The results of one measurement.
pub struct Sample {
    /// The CPU time of the whole machine, including the database server.
    pub cpu_per_row: Duration,
    /// The mean number of busy cores.
    pub cores: f64,
    /// The achieved rate. It is below the target if the writers could not keep up.
    pub rows_per_second: f64,
    /// The time from each commit to its arrival at each consumer, in ascending order.
    latencies: Vec<Duration>,
}

impl Sample {
    /// Returns a percentile of the latency, or `None` if there was no consumer.
    pub fn latency(&self, percent: usize) -> Option<Duration> {
        let last = self.latencies.len().checked_sub(1)?;
        Some(self.latencies[last * percent / 100])
    }
}

/// The rate and duration of the writes.
#[derive(Clone, Copy)]
pub struct Load {
    pub rows_per_second: u32,
    pub duration: Duration,
}

impl Load {
    /// Warms up, and then measures. `insert` commits the row with the given id, and every consumer
    /// must receive an event for it.
    pub async fn measure<F>(
        self,
        insert: impl Fn(i32) -> F + Clone + Send + 'static,
        consumers: &[Consumer],
    ) -> Result<Sample, BoxError>
    where
        F: Future<Output = Result<(), BoxError>> + Send + 'static,
    {
        let warm_up = self.warm_up();
        let commits = warm_up.write(0, insert.clone()).await?;
        wait_for_latencies(&commits, consumers).await?;
        self.measure_from(warm_up.rows().end, insert, consumers)
            .await
    }

    /// Measures without a warm-up, with ids from `first_id` on.
    pub async fn measure_from<F>(
        self,
        first_id: u32,
        insert: impl Fn(i32) -> F + Clone + Send + 'static,
        consumers: &[Consumer],
    ) -> Result<Sample, BoxError>
    where
        F: Future<Output = Result<(), BoxError>> + Send + 'static,
    {
        let clock = CpuClock::start()?;
        let commits = self.write(first_id, insert).await?;
        let write_time = clock.started_at.elapsed();
        let latencies = wait_for_latencies(&commits, consumers).await?;
        let rows = u32::try_from(commits.len())?.max(1);
        Ok(Sample {
            cpu_per_row: clock.busy_time()? / rows,
            cores: clock.busy_cores()?,
            rows_per_second: f64::from(rows) / write_time.as_secs_f64(),
            latencies,
        })
    }

    /// Returns a short load with the same rate.
    pub fn warm_up(self) -> Self {
        Self {
            duration: WARM_UP,
            ..self
        }
    }

    fn period(self) -> Duration {
        Duration::from_secs(1) / self.rows_per_second
    }

    pub fn rows(self) -> Range<u32> {
        0..self.duration.div_duration_f64(self.period()).round() as u32
    }

    /// Runs the writers, and returns the id and commit time of each row.
    ///
    /// The writers take turns, so that commits are evenly spaced. If they all woke at once, a relay
    /// would get a batch of four for the price of one event.
    async fn write<F>(
        self,
        first_id: u32,
        insert: impl Fn(i32) -> F + Clone + Send + 'static,
    ) -> Result<Vec<(i32, Instant)>, BoxError>
    where
        F: Future<Output = Result<(), BoxError>> + Send + 'static,
    {
        let start = Instant::now();
        let mut writers = Vec::new();
        for writer in 0..WRITERS as usize {
            let insert = insert.clone();
            writers.push(tokio::spawn(async move {
                let mut commits = Vec::new();
                for row in self.rows().skip(writer).step_by(WRITERS as usize) {
                    if start.elapsed() > self.duration {
                        break;
                    }
                    sleep_until(start + self.period() * row).await;
                    let id = i32::try_from(first_id + row)?;
                    insert(id).await?;
                    commits.push((id, Instant::now()));
                }
                Ok::<_, BoxError>(commits)
            }));
        }
        let mut commits = Vec::new();
        for writer in writers {
            commits.extend(writer.await??);
        }
        Ok(commits)
    }
}

/// Waits until every consumer has every event, and returns the latencies in ascending order.
async fn wait_for_latencies(
    commits: &[(i32, Instant)],
    consumers: &[Consumer],
) -> Result<Vec<Duration>, BoxError> {
    let mut latencies = Vec::new();
    let wait = async {
        for consumer in consumers {
            for &(id, committed_at) in commits {
                // An event can arrive before the commit returns to its writer.
                let arrived_at = consumer.wait_for(id).await;
                latencies.push(arrived_at.saturating_duration_since(committed_at));
            }
        }
    };
    timeout(MAX_DELIVERY_TIME, wait)
        .await
        .map_err(|_| format!("events are undelivered after {MAX_DELIVERY_TIME:?}"))?;
    latencies.sort_unstable();
    Ok(latencies)
}

/// Measures the CPU time of all processes on the machine. Works only on Linux.
///
/// The totals in `/proc/stat` depend on what runs at each timer tick. Evenly spaced writes keep a
/// fixed phase to that tick, which can make the totals wrong by a factor of two. The sum of a
/// process's user and system time is exact.
pub struct CpuClock {
    started_at: Instant,
    busy_at_start: Duration,
}

impl CpuClock {
    pub fn start() -> Result<Self, BoxError> {
        Ok(Self {
            busy_at_start: total_cpu_time()?,
            started_at: Instant::now(),
        })
    }

    /// Returns the mean number of busy cores since the start.
    pub fn busy_cores(&self) -> Result<f64, BoxError> {
        Ok(self
            .busy_time()?
            .div_duration_f64(self.started_at.elapsed()))
    }

    /// Returns the CPU time since the start.
    pub fn busy_time(&self) -> Result<Duration, BoxError> {
        Ok(total_cpu_time()?.saturating_sub(self.busy_at_start))
    }
}

/// Returns the CPU time of all processes, including their children that have exited:
/// <https://man7.org/linux/man-pages/man5/proc_pid_stat.5.html>
fn total_cpu_time() -> Result<Duration, BoxError> {
    let entries = std::fs::read_dir("/proc")
        .map_err(|error| format!("cannot read /proc ({error}): run this on Linux"))?;
    let mut ticks = 0;
    for entry in entries {
        let entry = entry?;
        if entry.file_name().to_string_lossy().parse::<u32>().is_err() {
            continue;
        }
        // The process may have exited since the listing.
        let stat = std::fs::read_to_string(entry.path().join("stat")).unwrap_or_default();
        let (_, fields) = stat.rsplit_once(')').unwrap_or_default();
        // Add up `utime`, `stime`, `cutime` and `cstime`, which are in ticks of 10 ms.
        let times = fields.split_whitespace().skip(11).take(4);
        ticks += times.map(str::parse::<u64>).sum::<Result<u64, _>>()?;
    }
    Ok(Duration::from_millis(10 * ticks))
}
