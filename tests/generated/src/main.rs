//! Tests capture and undo for each column type. `run.py` generates `entity` and compiles this.
//!
//! Prints one line per mismatch, with tabs between the column, the step and the message.

mod compare;
#[rustfmt::skip]
mod entity;
mod migrator;
mod sample;
mod table;

use hare_seaorm::capture::{self, BoxError, CaptureProfile, Payload, triggers};
use sea_orm::{DatabaseConnection, DbBackend};

use crate::compare::Comparison;
use crate::entity::{ignored, mapped, mistyped, patched};
use crate::sample::Sample;
use crate::table::{Route, Table};

macro_rules! profile {
    ($module:ident, triggers = $triggers:expr) => {
        impl CaptureProfile for $module::Entity {
            type Outbox = hare_seaorm::outbox::Entity;
            type Functions = ();
            const PAYLOAD: Payload = Payload::BeforeAndAfter;
            const TRIGGERS: bool = $triggers;
        }
    };
}

profile!(mapped, triggers = cfg!(backend = "postgres"));
profile!(mistyped, triggers = false);
profile!(ignored, triggers = false);
profile!(patched, triggers = false);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), BoxError> {
    let db = migrator::connect().await?;
    let samples: &'static str = std::fs::read_to_string("samples.tsv")?.leak();
    let samples: Vec<_> = samples.lines().map(Sample::parse).collect();

    let routes = [Route::Derived, Route::Connection];
    test::<mapped::Entity>(&db, &samples, &routes).await?;
    test::<mistyped::Entity>(&db, &samples, &routes).await?;
    test::<ignored::Entity>(&db, &samples, &routes).await?;
    test::<patched::Entity>(&db, &samples, &routes).await?;
    if db.get_database_backend() == DbBackend::Postgres {
        triggers::install().run(&db).await?;
        test::<mapped::Entity>(&db, &samples, &[Route::Plain]).await?;
    }
    Ok(())
}

async fn test<E: Table>(
    db: &DatabaseConnection,
    samples: &[Sample],
    routes: &[Route],
) -> Result<(), BoxError> {
    let table = E::default().table_name();
    let report = capture::check_only(db, |label| label.to_lowercase().ends_with(table)).await?;
    std::fs::write(format!("check-{table}.txt"), report.to_string())?;
    let findings = [report.problems(), report.warnings()].concat().join("\n");
    let mut writes = 0;
    for sample in samples.iter().filter(|sample| sample.table == table) {
        let mut comparison = Comparison {
            db,
            sample,
            routes,
            is_reported: sample.is_named_in(&findings),
            writes: 0,
            mismatches: Vec::new(),
        };
        if let Err(error) = Box::pin(comparison.run::<E>()).await {
            comparison.fail("aborted", &error.to_string());
        }
        writes += comparison.writes;
        for mismatch in comparison.mismatches {
            println!("{table}.{}\t{mismatch}", sample.column);
        }
    }
    eprintln!("  {table}: compared {writes} writes through {routes:?}");
    Ok(())
}
