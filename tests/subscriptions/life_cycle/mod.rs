//! Random programs take an outbox through the whole life of its subscriptions. After each step,
//! every consumer must have received exactly what a model predicts, in order per key.
//!
//! `HARE_TEST_PROGRAMS` sets the number of programs per database, and `HARE_TEST_SEED` the seed of
//! the first. A failing program prints its seed and its steps.

mod consumer;
mod listener;
mod model;
mod program;

use std::collections::BTreeMap;

use hare_seaorm_tests::backup::Backup;
use hare_seaorm_tests::{Backend, TestDb, on_every_backend};

use program::Program;

#[on_every_backend]
async fn random_programs_agree_with_the_model(t: TestDb) {
    let number = |name, default| std::env::var(name).map_or(default, |text| text.parse().unwrap());
    // The databases share out the first twelve programs.
    let default_seed = match t.backend {
        Backend::Sqlite | Backend::MySql => 1,
        Backend::Postgres => 5,
        Backend::MariaDb => 9,
    };
    let first: u64 = number("HARE_TEST_SEED", default_seed);
    let count = number("HARE_TEST_PROGRAMS", 4);
    let backup = Backup::take(&t).await;
    let mut totals = BTreeMap::new();
    for seed in first..first + count {
        backup.clear().await;
        if t.backend == Backend::Postgres && seed % 20 == 0 {
            t.execute("VACUUM").await;
        }
        Box::pin(Program::new(&t, &backup, seed, &mut totals).run()).await;
    }
    println!("{:?}: {count} programs, {totals:?}", t.backend);
}
