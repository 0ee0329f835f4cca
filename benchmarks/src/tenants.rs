//! The `tenants` and `erasure` benchmarks: what a tenant adds to an update, and what it costs to
//! erase rows and tenants. The pool has default options.

use std::time::Instant;

use hare_seaorm::Connection;
use hare_seaorm::history::{self, EraseOptions};
use sea_orm::sea_query::{Expr, ExprTrait};
use sea_orm::{ConnectionTrait, DbErr, Schema, Set, TransactionTrait, Unchanged};

use crate::backlog::{self, OUTBOX};
use crate::comparison::Comparison;
use crate::pool;

/// Declares an entity with a `tenant_id` of the type `$tenant`.
macro_rules! entity {
    ($module:ident, $table:literal, [$($capture:tt)*], $(#[$mark:meta])? $tenant:ty) => {
        mod $module {
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "saas", $($capture)*))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: i32,
                $(#[$mark])?
                pub tenant_id: $tenant,
                pub title: String,
                pub version: i32,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

entity!(shared, "shared", [], i32);
entity!(
    owned,
    "owned",
    [],
    #[hare(tenant)]
    i32
);
entity!(
    named,
    "named",
    [],
    #[hare(tenant)]
    String
);
entity!(
    shared_both,
    "shared_both",
    [payload = "before_and_after"],
    i32
);
entity!(
    owned_both,
    "owned_both",
    [payload = "before_and_after"],
    #[hare(tenant)]
    i32
);
entity!(
    audited,
    "audited",
    [payload = "before_and_after", history],
    #[hare(tenant)]
    i32
);

const TENANTS: i32 = 100;
const UPDATED_ROWS: i32 = 1_000;
const PERSONAL_ROWS: i32 = 500;

const WITHOUT: &str = "without a tenant";
const INTEGER: &str = "integer tenant";
const TEXT: &str = "text tenant";
const ONE: &str = "1 row";
const MANY: &str = "500 rows";
const TENANT: &str = "1 of 100 tenants";

/// Creates the table of `$module` with `$rows` rows.
macro_rules! fill {
    ($db:expr, $module:ident, $rows:expr, $tenant:expr) => {
        let schema = Schema::new($db.get_database_backend());
        $db.execute(&schema.create_table_from_entity($module::Entity))
            .await?;
        for ids in Vec::from_iter(0..$rows).chunks(1_000) {
            let rows = ids.iter().map(|id| $module::ActiveModel {
                id: Set(*id),
                tenant_id: Set($tenant(id % TENANTS)),
                title: Set(format!(
                    "The invoice number {id}, for the month of December"
                )),
                version: Set(0),
            });
            $module::Entity::insert_many(rows).exec($db).await?;
        }
    };
}

/// Measures single updates, which take turns row by row.
pub async fn updates(url: &str, rounds: usize) -> Result<Vec<Comparison>, DbErr> {
    let db = Connection::new(pool::connect_with_defaults(url).await?);
    fill!(&db, shared, UPDATED_ROWS, i32::from);
    fill!(&db, owned, UPDATED_ROWS, i32::from);
    fill!(&db, named, UPDATED_ROWS, |number| format!("acme-{number}"));
    fill!(&db, shared_both, UPDATED_ROWS, i32::from);
    fill!(&db, owned_both, UPDATED_ROWS, i32::from);

    let mut results = Vec::new();
    for (place, in_transaction) in [("on a pool", false), ("in a transaction", true)] {
        let mut after = Comparison::new(format!("update {place}"), INTEGER);
        let mut both = Comparison::new(format!("update {place}, before and after"), INTEGER);
        for (version, id) in (1..).zip((0..rounds).flat_map(|_| 0..UPDATED_ROWS)) {
            macro_rules! time {
                ($comparison:ident, $name:ident, $module:ident) => {
                    let row = $module::ActiveModel {
                        id: Unchanged(id),
                        version: Set(version),
                        ..Default::default()
                    };
                    let start = Instant::now();
                    if in_transaction {
                        let txn = db.begin().await?;
                        row.update(&txn).await?;
                        txn.commit().await?;
                    } else {
                        row.update(&db).await?;
                    }
                    $comparison.add($name, start.elapsed());
                };
            }
            time!(after, WITHOUT, shared);
            time!(after, INTEGER, owned);
            time!(after, TEXT, named);
            time!(both, WITHOUT, shared_both);
            time!(both, INTEGER, owned_both);
        }
        results.extend([after, both]);
    }
    db.close().await?;
    Ok(results)
}

/// Measures erasures beside `events` delivered events, half of which are also in `hare_history`.
/// Each row has two changes.
pub async fn erasure(url: &str, rounds: usize, events: u32) -> Result<Vec<Comparison>, DbErr> {
    let db = Connection::new(pool::connect_with_defaults(url).await?);
    let rows = i32::try_from(events / 4).unwrap();
    assert!(rows >= PERSONAL_ROWS * TENANTS / 10, "pass more --events");
    assert!(rounds <= 9, "pass at most 9 --rounds");
    fill!(&db, audited, rows, i32::from);
    fill!(&db, owned_both, rows, i32::from);
    let next_version = || Expr::col("version").add(1);
    let update = audited::Entity::update_many().col_expr(audited::Column::Version, next_version());
    update.exec(&db).await?;
    let update = owned_both::Entity::update_many();
    let update = update.col_expr(owned_both::Column::Version, next_version());
    update.exec(&db).await?;
    let publish = format!("UPDATE {OUTBOX} SET published_at = created_at");
    db.plain().execute_unprepared(&publish).await?;
    for table in [OUTBOX, "hare_history", "audited"] {
        backlog::analyze(db.plain(), table).await?;
    }

    let mut comparison = Comparison::new("finding and erasing", MANY);
    // The rows of a round are spread over the table, and their ids end in the round's digit.
    let step = rows / PERSONAL_ROWS / 10 * 10;
    for round in (0..).take(rounds) {
        let many = Vec::from_iter((0..PERSONAL_ROWS).map(|number| number * step + round));
        for (name, ids) in [(ONE, vec![(rows / 20 + round) * 10 + 9]), (MANY, many)] {
            let (start, expected) = (Instant::now(), 2 * ids.len());
            let changes = history::with_keys::<audited::Entity>(ids, &db).await?;
            let report = history::erase_with(&changes, EraseOptions::new(), &db).await?;
            comparison.add(name, start.elapsed());
            assert_eq!(report.events, expected);
        }
    }
    for tenant in (0..).take(rounds) {
        let start = Instant::now();
        let report = history::erase_tenant(tenant, &["public"], &db).await?;
        comparison.add(TENANT, start.elapsed());
        assert!(report.outbox_events.abs_diff((events / 100) as usize) <= 4);
    }
    db.close().await?;
    Ok(vec![comparison])
}
