//! The `capture-triggers` benchmark: the cost of the `triggers` option on PostgreSQL.
//!
//! Each workload runs on two identical tables. Only one has the option and installed triggers. The
//! tables take turns, so that a slow phase of the machine affects both. The first round is a
//! warm-up, and is not recorded.

use std::time::Duration;

use hare_seaorm::capture::triggers;
use hare_seaorm_migration::OutboxTable;
use sea_orm::prelude::*;
use sea_orm::{DbBackend, Set, Statement, TransactionTrait, Unchanged};
use sea_orm_migration::SchemaManager;

use crate::capture::{REPEATS, TURNS, Write, loan_update, mean_time, new_loan, write_loan};
use crate::comparison::Comparison;
use crate::entities::{POSTGRES_LOAN_TABLE, loan};
use crate::error::to_db_err;

/// The number of rows in each table before a workload runs.
const ROWS: u32 = 5_000;

/// A starting relay inspects the triggers of its outbox's entities. With the built-in outbox, the
/// entities below would therefore add queries to the relay benchmarks.
mod outbox {
    #[hare_seaorm::outbox_event(table_name = "trigger_outbox")]
    pub struct Model {}
}

macro_rules! captured_loan {
    ($module:ident, $table:literal, $($option:tt)*) => {
        loan!($module, $table, ChangeCapture, #[hare(capture(
            app = "library", payload = "before_and_after", outbox = super::outbox::Entity,
            $($option)*
        ))]);
    };
}

// The names have the same length, so that the events have the same size.
captured_loan!(single, "loan_a", name = "LoanA");
captured_loan!(single_with_triggers, "loan_b", name = "LoanB", triggers);
captured_loan!(portable, "loan_c", name = "LoanC", strategy = "portable");
captured_loan!(
    portable_with_triggers,
    "loan_d",
    name = "LoanD",
    strategy = "portable",
    triggers
);

/// Updates all rows through the entity `$entity`.
macro_rules! update_all {
    ($entity:ident, $db:ident) => {
        $entity::Entity::update_many()
            .col_expr($entity::Column::Status, Expr::val("returned"))
            .exec($db)
            .await
            .map(drop)
    };
}

#[derive(Clone, Copy)]
enum Variant {
    NoTriggers,
    Triggers,
}

impl Variant {
    const ALL: [Self; 2] = [Self::NoTriggers, Self::Triggers];

    fn name(self) -> &'static str {
        match self {
            Self::NoTriggers => "without triggers",
            Self::Triggers => "with triggers",
        }
    }
}

#[derive(Clone, Copy)]
enum Workload {
    Captured(Write),
    Portable,
    CapturedBulk,
    Raw,
    RawBulk,
    SwitchedOffBulk,
}

impl Workload {
    const ALL: [(Self, &str); 8] = [
        (Self::Captured(Write::Insert), "captured insert"),
        (Self::Captured(Write::Update), "captured update"),
        (Self::Captured(Write::Delete), "captured delete"),
        (Self::Portable, "captured update, portable strategy"),
        (Self::CapturedBulk, "captured update of 5,000 rows"),
        (Self::Raw, "raw update"),
        (Self::RawBulk, "raw update of 5,000 rows"),
        (
            Self::SwitchedOffBulk,
            "raw update of 5,000 rows, switched off",
        ),
    ];

    fn table(self, variant: Variant) -> &'static str {
        match (self, variant) {
            (Self::Portable, Variant::NoTriggers) => "loan_c",
            (Self::Portable, Variant::Triggers) => "loan_d",
            (_, Variant::NoTriggers) => "loan_a",
            (_, Variant::Triggers) => "loan_b",
        }
    }

    /// Returns the number of turns per round, and the number of writes per turn.
    fn schedule(self) -> (u32, u32) {
        match self {
            Self::Captured(_) | Self::Portable | Self::Raw => (TURNS, REPEATS / TURNS),
            Self::CapturedBulk | Self::RawBulk | Self::SwitchedOffBulk => (1, 1),
        }
    }

    /// Returns how many events the library and the triggers must write in a round of both variants.
    fn expected_events(self) -> [u32; 2] {
        match self {
            Self::Captured(_) | Self::Portable => [2 * REPEATS, 0],
            Self::CapturedBulk => [2 * ROWS, 0],
            Self::Raw => [0, REPEATS],
            Self::RawBulk => [0, ROWS],
            Self::SwitchedOffBulk => [0, 0],
        }
    }

    /// Runs one write. Inserts and bulk updates ignore `id`.
    async fn run(self, db: &DatabaseConnection, variant: Variant, id: i32) -> Result<(), DbErr> {
        use Variant::{NoTriggers, Triggers};

        let raw_update = || format!("UPDATE {} SET status = 'returned'", self.table(variant));
        match (self, variant) {
            (Self::Captured(write), NoTriggers) => write_loan!(single, db, write, id),
            (Self::Captured(write), Triggers) => write_loan!(single_with_triggers, db, write, id),
            (Self::Portable, NoTriggers) => loan_update!(portable, id).update(db).await.map(drop),
            (Self::Portable, Triggers) => {
                let loan = loan_update!(portable_with_triggers, id);
                loan.update(db).await.map(drop)
            }
            (Self::CapturedBulk, NoTriggers) => update_all!(single, db),
            (Self::CapturedBulk, Triggers) => update_all!(single_with_triggers, db),
            (Self::Raw, _) => {
                let sql = raw_update() + ", due_at = now() WHERE id = $1";
                let update = Statement::from_sql_and_values(DbBackend::Postgres, sql, [id.into()]);
                db.execute_raw(update).await.map(drop)
            }
            (Self::RawBulk, _) => db.execute_unprepared(&raw_update()).await.map(drop),
            (Self::SwitchedOffBulk, _) => {
                let txn = db.begin().await?;
                triggers::disable_for(&txn).await.map_err(to_db_err)?;
                let updated = txn.execute_unprepared(&raw_update()).await?;
                // There are no events that would prove it.
                assert_eq!(updated.rows_affected(), u64::from(ROWS));
                txn.commit().await
            }
        }
    }
}

async fn create_tables(db: &DatabaseConnection) -> Result<(), DbErr> {
    let (outbox, manager) = (OutboxTable::new("trigger_outbox"), SchemaManager::new(db));
    outbox.create(&manager).await?;
    outbox.set_fillfactor(&manager).await?;
    for table in ["loan_a", "loan_b", "loan_c", "loan_d"] {
        let create = POSTGRES_LOAN_TABLE.replace("TABLE loan", &format!("TABLE {table}"));
        db.execute_unprepared(&create).await?;
    }
    let installed = triggers::install().run(db).await.map_err(to_db_err)?;
    assert_eq!(installed.len(), 2, "{installed:?}");
    Ok(())
}

/// Empties the outbox, and refills `table` with the ids from 1 to [`ROWS`].
async fn reset(db: &DatabaseConnection, table: &str) -> Result<(), DbErr> {
    let txn = db.begin().await?;
    triggers::disable_for(&txn).await.map_err(to_db_err)?;
    let refill = format!(
        "TRUNCATE {table}, trigger_outbox RESTART IDENTITY; \
         INSERT INTO {table} (status, reader, fee, due_at) \
         SELECT 'open', 'reader ' || n, 12.5, now() FROM generate_series(1, {ROWS}) AS n"
    );
    txn.execute_unprepared(&refill).await?;
    txn.commit().await?;
    // Vacuum now, so that autovacuum does not do this work during the measurement.
    let vacuum = format!("VACUUM ANALYZE {table}, trigger_outbox");
    db.execute_unprepared(&vacuum).await.map(drop)
}

/// Returns how many events the library and the triggers have written.
async fn count_events(db: &DatabaseConnection) -> Result<[u64; 2], DbErr> {
    let has_origin = Expr::cust(format!(
        "headers ->> '{}' = 'trigger'",
        triggers::ORIGIN_HEADER
    ));
    let from_triggers = outbox::Entity::find().filter(has_origin).count(db).await?;
    let total = outbox::Entity::find().count(db).await?;
    Ok([total - from_triggers, from_triggers])
}

/// Runs one round of `workload`, and returns the mean time of a write in each of `variants`.
async fn time_variants(
    db: &DatabaseConnection,
    workload: Workload,
    variants: [Variant; 2],
) -> Result<[Duration; 2], DbErr> {
    for variant in variants {
        reset(db, workload.table(variant)).await?;
    }
    let (turns, repeats) = workload.schedule();
    let mut ids = 1..;
    let mut times = [Duration::ZERO; 2];
    for _ in 0..turns {
        for (variant, time) in variants.into_iter().zip(&mut times) {
            let work = async || workload.run(db, variant, ids.next().unwrap()).await;
            *time += mean_time(repeats, work).await? / turns;
        }
    }
    Ok(times)
}

/// Runs `capture-triggers`. Panics if a workload produces the wrong number of events.
pub async fn run(db: &DatabaseConnection, rounds: usize) -> Result<Vec<Comparison>, DbErr> {
    create_tables(db).await?;
    let mut comparisons =
        Workload::ALL.map(|(_, title)| Comparison::new(title, Variant::Triggers.name()));
    let mut variants = Variant::ALL;
    for round in 0..=rounds {
        // The first variant writes to an empty outbox, so the order alternates.
        variants.reverse();
        for ((workload, title), comparison) in Workload::ALL.into_iter().zip(&mut comparisons) {
            let times = time_variants(db, workload, variants).await?;
            assert_eq!(
                count_events(db).await?,
                workload.expected_events().map(u64::from),
                "{title}: events from the library and from the triggers"
            );
            if round > 0 {
                for (variant, time) in variants.into_iter().zip(times) {
                    comparison.add(variant.name(), time);
                }
            }
        }
    }
    Ok(comparisons.into())
}
