//! Simulates a month of an application, through the public API and the manual's recipes.
//!
//! A seed picks a setup and the steps. One rule is checked: each copy equals its table and each due
//! event has arrived, unless a call has returned an error, a `Reload` or a report that says
//! otherwise. It must hold whenever a call returns `Handled` or `CaughtUp`, and at the end.
//!
//! `tests/README.md` lists the variables, and says how to add a feature.

mod copies;
mod operator;
mod process;
mod reasons;
mod receivers;
mod steps;
mod world;
mod writes;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use hare_seaorm_tests::backup::Backup;
use hare_seaorm_tests::{Backend, TestDb, on_every_backend};

use self::steps::{Setup, Step, generate};
use self::world::World;
use crate::firm;

/// The time after which a failure is reported, even if its steps could be shortened further.
const MAX_SHRINK_TIME: Duration = Duration::from_secs(100);

struct Simulator<'t> {
    t: &'t TestDb,
    backup: Backup<'t>,
}

impl Simulator<'_> {
    /// Runs one life on empty tables, and returns its violation of the rule.
    async fn run(&self, setup: &Setup, steps: &[Step]) -> Result<(), String> {
        self.backup.clear().await;
        let life = async {
            let mut world = World::new(self.t, &self.backup, setup).await?;
            for step in steps {
                Box::pin(world.apply(*step)).await?;
            }
            Box::pin(world.settle()).await
        };
        life.await.map_err(|error| format!("{error:#}"))
    }

    /// Removes steps for as long as the rest fails in the same way.
    async fn shrink(&self, setup: &Setup, steps: &mut Vec<Step>, failure: &mut String) {
        let started = Instant::now();
        let mut size = steps.len().div_ceil(2);
        while size > 0 {
            let (length, mut end) = (steps.len(), steps.len());
            while end > 0 && started.elapsed() < MAX_SHRINK_TIME {
                let start = end.saturating_sub(size);
                let rest = [&steps[..start], &steps[end..]].concat();
                if let Err(other) = self.run(setup, &rest).await
                    && kind(&other) == kind(failure)
                {
                    (*steps, *failure) = (rest, other);
                }
                end = start;
            }
            if size > 1 || steps.len() == length {
                size /= 2;
            }
        }
    }
}

/// Returns the part of a failure that is the same for all lives with that fault.
fn kind(failure: &str) -> &str {
    failure.split(':').next().unwrap_or_default()
}

#[on_every_backend]
async fn copies_stay_right_and_due_events_arrive(t: TestDb) {
    let number = |name| Some(std::env::var(name).ok()?.parse::<u64>().unwrap());
    let (first, count) = match t.backend {
        Backend::Sqlite => (1, 6),
        Backend::Postgres => (101, 2),
        Backend::MariaDb => (201, 2),
        Backend::MySql => (301, 2),
    };
    let first = number("HARE_TEST_SEED").unwrap_or(first);
    let duration = number("HARE_TEST_SECONDS").map(Duration::from_secs);
    let count = number("HARE_TEST_PROGRAMS").unwrap_or(duration.map_or(count, |_| u64::MAX));
    let max_failures = number("HARE_TEST_FAILURES").unwrap_or(1);

    firm::create_tables(&t).await;
    let backup = Backup::including(&t, &firm::TABLES).await;
    let simulator = Simulator { t: &t, backup };
    let (started, mut lives, mut failures) = (Instant::now(), 0, 0);
    let mut kinds = BTreeSet::new();
    let has_time = || duration.is_none_or(|duration| started.elapsed() < duration);
    while lives < count && failures < max_failures && has_time() {
        let seed = first + lives;
        lives += 1;
        if t.backend == Backend::Postgres && seed % 20 == 0 {
            t.execute("VACUUM").await;
        }
        let (setup, mut steps) = generate(seed);
        let Err(mut failure) = simulator.run(&setup, &steps).await else {
            continue;
        };
        failures += 1;
        println!("seed {seed} failed: {failure}");
        if kinds.insert(kind(&failure).to_owned()) {
            simulator.shrink(&setup, &mut steps, &mut failure).await;
            println!("{setup:?}");
            steps.iter().for_each(|step| println!("  {step:?}"));
            println!("these steps of seed {seed} end with: {failure}");
        }
    }
    let (backend, time) = (t.backend, started.elapsed());
    println!("{backend:?}: {lives} lives from seed {first} in {time:.0?}");
    assert_eq!(failures, 0);
}
