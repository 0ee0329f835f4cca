//! Random programs of captured writes. They have their own binary because `scripts/soak` runs tens
//! of thousands of them.
//!
//! `HARE_TEST_PROGRAMS` sets the number of programs per database, or per database and kind of
//! table. `HARE_TEST_SEED` sets the seed of the first program.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::print_stdout,
    reason = "a test may panic, and print its progress"
)]

mod capture;
mod equivalence;
mod load;
mod raw_sql;
mod strategies;
mod together;

use std::ops::Range;

use hare_seaorm_tests::{Backend, TestDb};

/// A run of this many programs must meet the [requirements](Run::require) of its test.
const COVERAGE_PROGRAMS: u64 = 30;

/// Changes a setting for all future connections to a PostgreSQL database.
async fn set(t: &TestDb, setting: &str) {
    let database = t.url.rsplit('/').next().expect("a database");
    t.execute(&format!("ALTER DATABASE {database} SET {setting}"))
        .await;
}

/// Vacuums every 200 programs. PostgreSQL would otherwise scan the dead rows of thousands of them.
async fn vacuum(t: &TestDb, seed: u64) {
    if t.backend == Backend::Postgres && seed.is_multiple_of(200) {
        t.execute("VACUUM").await;
    }
}

/// Reads a number from the environment.
fn number(variable: &str) -> Option<u64> {
    let text = std::env::var(variable).ok()?;
    Some(text.parse().expect("a number"))
}

/// The programs to run on one database, and the progress so far.
struct Run {
    on: String,
    seeds: Range<u64>,
    passed: u64,
    events: usize,
}

impl Run {
    /// Reads the seeds from the environment, and falls back to `default_count` programs.
    fn on(database: impl Into<String>, default_count: u64) -> Self {
        let first = number("HARE_TEST_SEED").unwrap_or(1);
        Self {
            on: database.into(),
            seeds: first..first + number("HARE_TEST_PROGRAMS").unwrap_or(default_count),
            passed: 0,
            events: 0,
        }
    }

    /// Prints how often a situation has occurred. Panics if it never has, unless the run was short.
    fn require(&self, count: usize, what: &str) {
        println!("{}: {count} {what}", self.on);
        assert!(count > 0 || self.passed < COVERAGE_PROGRAMS, "no {what}");
    }

    /// Records that a program passed.
    fn passed(&mut self, events: usize) {
        self.events += events;
        self.passed += 1;
        let passed = self.passed;
        if passed.is_multiple_of(1000) || self.seeds.start + passed == self.seeds.end {
            println!(
                "{}: {passed} programs from seed {} passed, {} events compared",
                self.on, self.seeds.start, self.events
            );
        }
    }
}
