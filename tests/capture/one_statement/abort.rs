//! A single-statement write is atomic. If it is cancelled at any point, in any transaction, the row
//! and its event either both exist or are both missing, and the caller's other writes commit.

use std::collections::BTreeSet;

use hare_seaorm_tests::gate::{Gate, drop_after};
use hare_seaorm_tests::shop::{plain, widget};
use hare_seaorm_tests::{Shop, TestDb, on_backends};
use sea_orm::prelude::*;
use sea_orm::sea_query::OnConflict;
use sea_orm::{ActiveValue, Set, TransactionTrait, Unchanged};

use widget::both::{ActiveModel as Widget, Column, Entity};

#[derive(Debug, Clone, Copy)]
enum Write {
    Insert,
    Update,
    UpdateMany,
    Upsert,
    Delete,
    GenericUpdate,
}

const WRITES: [Write; 6] = [
    Write::Insert,
    Write::Update,
    Write::UpdateMany,
    Write::Upsert,
    Write::Delete,
    Write::GenericUpdate,
];

fn widget(id: ActiveValue<i32>, name: &str) -> Widget {
    Widget {
        id,
        name: Set(name.to_owned()),
        ..Default::default()
    }
}

fn plain_row(name: &str) -> plain::ActiveModel {
    plain::ActiveModel {
        name: Set(name.to_owned()),
        ..Default::default()
    }
}

impl Write {
    async fn run(self, db: &impl ConnectionTrait) -> Result<(), DbErr> {
        match self {
            Self::Insert => widget(Set(2), "new").insert(db).await.map(drop),
            Self::Update => widget(Unchanged(1), "new").update(db).await.map(drop),
            Self::UpdateMany => {
                let update = Entity::update_many().col_expr(Column::Name, "new".into());
                update
                    .filter(Column::Name.eq("old"))
                    .exec(db)
                    .await
                    .map(drop)
            }
            // With before images, an upsert is a single statement only on PostgreSQL 18 and later.
            Self::Upsert => {
                use widget::after::{ActiveModel, Column, Entity};
                let row = ActiveModel {
                    id: Set(1),
                    name: Set("new".to_owned()),
                    ..Default::default()
                };
                let conflict = OnConflict::column(Column::Id)
                    .update_column(Column::Name)
                    .to_owned();
                let upsert = Entity::insert_many([row]).on_conflict(conflict);
                upsert.exec_without_returning(db).await.map(drop)
            }
            Self::Delete => widget(Unchanged(1), "old").delete(db).await.map(drop),
            Self::GenericUpdate => ActiveModelTrait::update(widget(Unchanged(1), "new"), db)
                .await
                .map(drop),
        }
    }
}

/// Resets the tables to one old row and no events.
async fn prepare(t: &TestDb) {
    t.execute("TRUNCATE widget, plain, hare_outbox").await;
    t.execute("INSERT INTO widget (id, name, size) VALUES (1, 'old', 1)")
        .await;
}

/// Returns whether the write took effect, and asserts that it has an event exactly if it did.
async fn happened(t: &TestDb, case: &str) -> bool {
    let rows = Entity::find().all(&t.db).await.unwrap();
    let happened = !matches!(rows.as_slice(), [row] if row.name == "old");
    assert_eq!(t.events().await.len(), usize::from(happened), "{case}");
    happened
}

/// Cancels the write at every await point, and checks the row and its event each time. `case`
/// returns whether the write completed before it was cancelled.
async fn at_every_await<F>(t: &TestDb, write: Write, case: F)
where
    F: AsyncFn(usize) -> bool,
{
    let mut seen = BTreeSet::new();
    for polls in 0.. {
        prepare(t).await;
        let completed = case(polls).await;
        seen.insert(happened(t, &format!("{write:?} dropped after {polls} polls")).await);
        if completed {
            break;
        }
    }
    assert!(seen.contains(&true), "{write:?} never took effect");
}

async fn in_a_transaction<X>(t: &TestDb, gate: &Gate, begin: impl AsyncFn() -> X)
where
    X: ConnectionTrait + sea_orm::TransactionSession,
{
    for write in WRITES {
        at_every_await(t, write, async |polls| {
            let txn = begin().await;
            plain_row("before").insert(&txn).await.unwrap();
            let completed = drop_after(gate, polls, write.run(&txn)).await.is_some();
            plain_row("after").insert(&txn).await.unwrap();
            txn.commit().await.unwrap();
            assert_eq!(
                t.count("plain").await,
                2,
                "{write:?} dropped after {polls} polls"
            );
            completed
        })
        .await;
    }
}

#[on_backends(postgres, postgres18)]
async fn a_cancelled_write_is_atomic_on_a_pool(t: Shop) {
    let (one, gate) = t.gated_pool(1).await;
    for write in WRITES {
        at_every_await(&t, write, async |polls| {
            let completed = drop_after(&gate, polls, write.run(&one)).await.is_some();
            plain_row("after").insert(&one).await.unwrap();
            assert_eq!(
                t.count("plain").await,
                1,
                "{write:?} dropped after {polls} polls"
            );
            completed
        })
        .await;
    }
}

#[on_backends(postgres, postgres18)]
async fn a_cancelled_write_is_atomic_in_a_capturing_transaction(t: Shop) {
    let (db, gate) = t.gated_pool(2).await;
    in_a_transaction(&t, &gate, async || hare_seaorm::begin(&db).await.unwrap()).await;
}

#[on_backends(postgres, postgres18)]
async fn a_cancelled_write_is_atomic_in_a_plain_transaction(t: Shop) {
    let (db, gate) = t.gated_pool(2).await;
    in_a_transaction(&t, &gate, async || db.begin().await.unwrap()).await;
}
