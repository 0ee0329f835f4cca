//! Captured writes and backfills.

use hare_seaorm::capture::{backfill, insert_select, update_each};
use sea_orm::sea_query::{Expr, ExprTrait, OnConflict, Query};
use sea_orm::{Set, TransactionTrait, Unchanged};

use super::Result;
use super::bench::{Bench, CALLS, Count, Sample, time};
use super::data::{MAX_INSERTED_ROWS, comment, new_ticket, text, ticket};
use super::table::Fixture::Stored;
use super::table::Table;

/// Returns how many of the deleted rows are tickets. The others are their comments.
type Parents = fn(usize) -> usize;

pub fn add(table: &mut Table) {
    table.call(Stored, "insert", async |b| {
        let insert = async |_| Ok(new_ticket(b.number()).insert(&b.db).await?.version == 0);
        b.emitting(CALLS, b.calls(1, insert)).await
    });
    table.call(Stored, "update", async |b| {
        let id = b.existing_tickets(1, 0).await?.start;
        let update = async |_| Ok(edit(id, b.number()).update(&b.db).await?.version > 0);
        b.emitting(CALLS, b.calls(1, update)).await
    });
    table.call(Stored, "upsert", async |b| {
        let id = b.existing_tickets(1, 0).await?.start;
        b.emitting(CALLS, b.calls(1, async |_| upsert(b, &[id]).await))
            .await
    });
    table.call(Stored, "delete with 3 children", async |b| {
        let mut ids = b.existing_tickets(CALLS, 3 * CALLS).await?;
        let calls = b.calls(1, async |_| {
            let delete = ticket::Entity::delete_by_id(ids.next().unwrap());
            Ok(delete.exec(&b.db).await?.rows_affected)
        });
        b.emitting(4 * CALLS, calls).await
    });
    table.per("row", "updates in one transaction", async |b| {
        let ids = b.existing_tickets(b.steps(), 0).await?;
        write(b, b.steps(), async || {
            let txn = b.db.begin().await?;
            for id in ids {
                edit(id, id).update(&txn).await?;
            }
            txn.commit().await?;
            Ok(b.steps())
        })
        .await
    });
    table.per("row", "insert_many", async |b| {
        write(b, b.rows(), async || {
            b.insert_tickets(b.numbers(b.rows())).await
        })
        .await
    });
    table.per("row", "insert_select", async |b| {
        b.existing_tickets(b.rows(), 0).await?;
        let select = Query::select()
            .column(ticket::Column::Id)
            .expr_as(Expr::col(ticket::Column::Id), "ticket_id")
            .column(ticket::Column::Title)
            .from(ticket::Entity)
            .take();
        let columns = [
            comment::Column::Id,
            comment::Column::TicketId,
            comment::Column::Body,
        ];
        let insert =
            async || Ok(insert_select::<comment::Entity, _>(&b.db, columns, select).await?);
        write(b, b.rows(), insert).await
    });
    table.per("row", "update_many", async |b| {
        b.existing_tickets(b.rows(), 0).await?;
        write(b, b.rows(), async || update_all(b).await).await
    });
    table.per("row", "update_each", async |b| {
        let ids = b.existing_tickets(b.rows() / 2, 0).await?;
        let rows = Vec::from_iter(ids.map(|id| edit(id, id)));
        write(b, rows.len(), async || {
            Ok(update_each(&b.db, rows).await?.len())
        })
        .await
    });
    table.per("row", "upsert of half new rows", async |b| {
        let existing = b.existing_tickets(b.rows() / 2, 0).await?;
        let pairs = existing.zip(b.numbers(b.rows() / 2));
        let ids = Vec::from_iter(pairs.flat_map(<[_; 2]>::from));
        write(b, ids.len(), async || upsert(b, &ids).await).await
    });
    let cascades: [(_, Parents); 3] = [
        ("delete_many", |rows| rows),
        ("cascade from many parents", |rows| rows / 4),
        ("cascade from one parent", |_| 1),
    ];
    for (name, parents) in cascades {
        table.per("row", name, async move |b| {
            let children = b.rows() - parents(b.rows());
            b.existing_tickets(parents(b.rows()), children).await?;
            write(b, b.rows(), async || {
                let deleted = ticket::Entity::delete_many().exec(&b.db).await?;
                Ok(deleted.rows_affected + children as u64)
            })
            .await
        });
    }
    table.per("row", "backfill", async |b| {
        b.existing_tickets(b.rows(), 0).await?;
        write(b, b.rows(), async || {
            Ok(backfill::<ticket::Entity>(&b.db).await?)
        })
        .await
    });
}

/// Times `work`, which must report `rows` rows and emit an event for each.
pub async fn write<N: Count>(
    b: &Bench,
    rows: usize,
    work: impl AsyncFnOnce() -> Result<N>,
) -> Result<Sample> {
    b.emitting(rows, time(rows, work)).await
}

pub fn edit(id: i32, version: i32) -> ticket::ActiveModel {
    ticket::ActiveModel {
        id: Unchanged(id),
        title: Set(text(id + version, 80)),
        version: Set(version),
        ..Default::default()
    }
}

/// Increments the version of every ticket, and returns their number.
pub async fn update_all(b: &Bench) -> Result<u64> {
    let next = Expr::col(ticket::Column::Version).add(1);
    let update = ticket::Entity::update_many().col_expr(ticket::Column::Version, next);
    Ok(update.exec(&b.db).await?.rows_affected)
}

async fn upsert(b: &Bench, ids: &[i32]) -> Result<usize> {
    let version = b.number();
    for ids in ids.chunks(MAX_INSERTED_ROWS) {
        let rows = ids.iter().map(|&id| ticket::ActiveModel {
            version: Set(version),
            ..new_ticket(id)
        });
        let on_conflict = OnConflict::column(ticket::Column::Id)
            .update_columns([ticket::Column::Title, ticket::Column::Version])
            .to_owned();
        let upsert = ticket::Entity::insert_many(rows).on_conflict(on_conflict);
        upsert.exec_without_returning(&b.db).await?;
    }
    Ok(ids.len())
}
