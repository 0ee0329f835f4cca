//! Random programs in which concurrent sessions mix library writes, SeaORM's builders and raw SQL.
//! An independent trigger logs every change. Each logged change must have exactly one event, in
//! order per row, and applying the events must reproduce the tables. The log also determines the
//! ordering key of each event, and which events share a transaction id. An update of only an
//! ignored column must have neither an event nor a copy in `hare_history`.
//!
//! `HARE_TEST_PROGRAMS` sets the number of programs per server, and `HARE_TEST_SEED` the seed of
//! the first one. A seed determines the steps of the sessions, but not their interleaving.

mod oracle;
mod program;
mod run;
mod write;

use std::collections::BTreeMap;

use futures_util::future::join_all;
use hare_seaorm::capture::triggers;
use hare_seaorm_tests::{TestDb, on_backends, transaction_ids, within};
use sea_orm::{DatabaseConnection, Iterable};

use crate::fixture::{install, named};
use program::{Kind, Orm, Raw, Session, Table};
use run::HANDLES;

/// A run of this many programs must cover every required case. By default, the test stops as soon
/// as it has covered them.
const FULL_COVERAGE_PROGRAMS: u64 = 400;

const ORIGINS: [&str; 2] = ["library", "trigger"];

/// Empties all tables, and then inserts the rows with even keys.
const RESET: &str = "
    SET LOCAL session_replication_role = replica;
    DELETE FROM parcel; DELETE FROM crate; DELETE FROM depot; DELETE FROM tally;
    DELETE FROM express_parcel; DELETE FROM change_log; DELETE FROM hare_outbox;
    DELETE FROM hare_history;
    SET LOCAL session_replication_role = origin;
    INSERT INTO depot SELECT generate_series(0, 14, 2), NULL, 0;
    INSERT INTO crate SELECT id, id / 4 * 4, 0 FROM depot;
    INSERT INTO parcel SELECT id, 14 - id / 4 * 4, 0 FROM depot;
    INSERT INTO express_parcel SELECT id, id / 4 * 4, 0 FROM depot";

/// Returns the coverage cases that show that no kind of step always fails or matches no row.
fn required_cases(kinds: &[Kind]) -> Vec<String> {
    let mut cases = vec!["failure".to_owned(), "nested write from trigger".to_owned()];
    for kind in kinds {
        match kind {
            Kind::Raw(Raw::Copy) => cases.push(format!("{kind:?} on pool")),
            // It reports no row count, but the log identifies its rows.
            Kind::Raw(Raw::Truncate) => cases.push("TRUNCATE from trigger".to_owned()),
            _ => cases.extend(HANDLES.map(|handle| format!("{kind:?} on {handle}"))),
        }
        if let Kind::Orm(_) = kind {
            let is_refused = |table: &Table| {
                matches!(kind, Kind::Orm(Orm::ChangeKey))
                    && matches!(table, Table::ExpressParcel | Table::Tally)
            };
            let tables = Table::iter().filter(|table| !is_refused(table));
            cases.extend(tables.map(|table| format!("{kind:?} of {table:?}")));
        }
    }
    for end in ["commit", "rollback"] {
        cases.extend(HANDLES.map(|handle| format!("{end} on {handle}")));
    }
    for cause in [
        "statement",
        "partition move",
        "ON DELETE CASCADE",
        "ON DELETE SET NULL",
        "ON UPDATE CASCADE",
        "default key",
        "parent's key",
        "changed key",
        "key with NULL",
    ] {
        cases.extend(ORIGINS.map(|origin| format!("{cause} from {origin}")));
    }
    for table in [Table::Crate, Table::ExpressParcel, Table::Tally] {
        cases.extend(ORIGINS.map(|origin| format!("write to {table:?} refused by {origin}")));
    }
    for table in Table::IGNORING_VIEWS {
        for writer in ["SeaORM", "raw SQL"] {
            cases.push(format!("ignored update of library.{table:?} by {writer}"));
        }
    }
    cases.push("transaction id from library and trigger".to_owned());
    cases
}

/// Runs a program. Returns its coverage cases, or describes its failure.
async fn check(
    t: &TestDb,
    pool: &DatabaseConnection,
    program: &[Session],
    has_ids: bool,
) -> Result<Vec<String>, String> {
    t.execute(RESET).await;
    let sessions = program.iter().map(|session| run::run(pool, session));
    let outcomes = within(join_all(sessions)).await;
    let mut cases = oracle::compare(t, has_ids).await?;
    for outcome in outcomes {
        if !outcome.unexpected_errors.is_empty() {
            return Err(outcome.unexpected_errors.join("\n"));
        }
        cases.extend(outcome.cases);
        cases.extend(outcome.refusals);
    }
    Ok(cases)
}

/// Returns the seeds of a run. By default it stops early, so only its first few programs run
/// without transaction ids.
fn seeds(first: u64, requested: Option<u64>) -> Vec<u64> {
    let end = first + requested.unwrap_or(15);
    let mut seeds = transaction_ids::ordered(first..end);
    if requested.is_none() {
        let further = (end..).filter(|seed| transaction_ids::are_used_by(*seed));
        seeds.extend(further.take(FULL_COVERAGE_PROGRAMS as usize));
    }
    seeds
}

#[on_backends(postgres, postgres18)]
async fn each_logged_change_has_exactly_one_event(t: TestDb) {
    let names = ["Depot", "Crate", "Parcel", "ExpressParcel", "Tally"];
    install(&t, include_str!("schema.sql"), &names).await;
    let pool = t.another_pool(4).await;
    let kinds = Kind::all(t.is_postgres_from(15).await);
    let number = |name| Some(std::env::var(name).ok()?.parse::<u64>().expect("a number"));
    let first = number("HARE_TEST_SEED").unwrap_or(1);
    let requested = number("HARE_TEST_PROGRAMS");

    let mut missing = required_cases(&kinds);
    let mut counts = BTreeMap::<String, u64>::new();
    let mut passed = 0;
    let mut has_ids = false;
    for seed in seeds(first, requested) {
        if !has_ids && transaction_ids::enable_for(seed) {
            has_ids = true;
            let refresh = triggers::refresh().only(named(&names));
            refresh.run(&t.db).await.unwrap();
        }
        if seed.is_multiple_of(50) {
            t.execute("VACUUM").await;
        }
        let program = program::generate(seed, &kinds);
        let cases = check(&t, &pool, &program, has_ids)
            .await
            .unwrap_or_else(|failure| {
                panic!("{program:?}\nHARE_TEST_SEED={seed}: {failure}");
            });
        for case in cases {
            *counts.entry(case).or_default() += 1;
        }
        passed += 1;
        missing.retain(|case| !counts.contains_key(case));
        if requested.is_none() && missing.is_empty() {
            break;
        }
    }
    let [library, trigger] =
        ["event from library", "event from trigger"].map(|case| counts.get(case).unwrap_or(&0));
    println!(
        "{passed} programs from seed {first} passed: compared {library} events from the library \
         and {trigger} from triggers"
    );
    assert!(
        passed < FULL_COVERAGE_PROGRAMS || missing.is_empty(),
        "not covered: {missing:?}"
    );
}
