//! Row history, undo and erasure.

use std::ops::Range;
use std::time::Duration;

use hare_seaorm::capture::{ContextHeaders, with_context};
use hare_seaorm::history::{self, Change, EraseOptions, Family, PageOptions};
use sea_orm::{Set, TransactionTrait};

use super::Result;
use super::bench::{Bench, CALLS, Sample, expect, time};
use super::data::{State, comment, new_comment, new_ticket, ticket};
use super::table::Fixture::Stored;
use super::table::Table;
use super::writes::{edit, update_all, write};
use crate::backlog;

/// The number of changes of its ticket in a [`case`].
const TICKET_CHANGES: usize = 3;
/// The number of all changes in a [`case`].
const CASE_CHANGES: usize = 5;

pub fn add(table: &mut Table) {
    add_calls(table);
    add_bulk_operations(table);
}

fn add_calls(table: &mut Table) {
    lookup(table, "of_id", TICKET_CHANGES, async |b, id| {
        Ok(history::of_id::<ticket::Entity>(id, &b.db).await?.changes)
    });
    lookup(table, "of_id_paged", 2, async |b, id| {
        let page = history::of_id_paged::<ticket::Entity>(id, PageOptions::new(2), &b.db);
        Ok(page.await?.changes)
    });
    lookup(table, "with_key", TICKET_CHANGES, async |b, id| {
        Ok(history::with_key::<ticket::Entity>(id, &b.db).await?)
    });
    lookup(table, "with_header", CASE_CHANGES, of_request);
    lookup(table, "with_header_paged", CASE_CHANGES, async |b, id| {
        let (request, options) = (request(id), PageOptions::new(50));
        let page = history::with_header_paged("request", &request, options, &b.db);
        Ok(page.await?.changes)
    });
    lookup(table, "of_family", CASE_CHANGES, async |b, id| {
        let family = Family::of::<ticket::Entity>(id).children([comment::Column::TicketId]);
        Ok(history::of_family(&family, &b.db).await?)
    });
    table.call(Stored, "undo one change", async |b| {
        let mut histories = Vec::new();
        for _ in 0..CALLS {
            let id = b.existing_tickets(1, 0).await?.start;
            edit(id, 1).update(&b.db).await?;
            histories.push(history::of_id::<ticket::Entity>(id, &b.db).await?.changes);
        }
        let undo = b.calls(1, async |index| {
            history::undo(&histories[index], &b.db).await?;
            Ok(histories[index].len())
        });
        b.emitting(CALLS, undo).await
    });
    table.call(Stored, "erase a row", async |b| {
        let mut rows = Vec::new();
        for id in cases(b).await? {
            rows.push(history::of_id::<ticket::Entity>(id, &b.db).await?.changes);
        }
        b.calls(TICKET_CHANGES, async |index| erase(b, &rows[index]).await)
            .await
    });
    table.call(Stored, "erase a small tenant", async |b| {
        let ids = cases(b).await?;
        b.calls(TICKET_CHANGES, async |index| {
            let report = history::erase_tenant(ids[index], &["public"], &b.db).await?;
            Ok(report.history_events)
        })
        .await
    });
}

fn add_bulk_operations(table: &mut Table) {
    table.per("change", "of_id, long history", async |b| {
        let id = b.existing_tickets(1, 0).await?.start;
        let txn = b.db.begin().await?;
        for version in b.numbers(b.steps()) {
            edit(id, version).update(&txn).await?;
        }
        txn.commit().await?;
        let load = async |_| {
            Ok(history::of_id::<ticket::Entity>(id, &b.db)
                .await?
                .changes
                .len())
        };
        Ok(b.calls(b.steps(), load).await?.per(b.steps()))
    });
    table.per("change", "with_header, large request", async |b| {
        update_in_request(b, b.rows()).await?;
        time(b.rows(), async || Ok(of_request(b, 0).await?.len())).await
    });
    table.per("change", "undo a bulk update", async |b| {
        update_in_request(b, b.steps()).await?;
        undo_request(b, b.steps()).await
    });
    table.per("change", "undo a cascade", async |b| {
        b.existing_tickets(b.steps() / 2, b.steps() / 2).await?;
        let delete = async { ticket::Entity::delete_many().exec(&b.db).await };
        with_context(context(0)?, delete).await?;
        undo_request(b, b.steps() / 2 * 2).await
    });
    table.per("row", "with_keys", async |b| {
        let ids = update_in_request(b, b.rows() / 2).await?;
        let load = async || {
            Ok(history::with_keys::<ticket::Entity>(ids, &b.db)
                .await?
                .len())
        };
        time(b.rows() / 2, load).await
    });
    table.per("change", "erase many rows", async |b| {
        update_in_request(b, b.rows() / 2).await?;
        let changes = of_request(b, 0).await?;
        time(b.rows() / 2, async || erase(b, &changes).await).await
    });
    table.per("change", "erase a large tenant", async |b| {
        seed(b).await?;
        let changes = b
            .count("hare_history WHERE topic LIKE 'desk.ticket.0.%'")
            .await?;
        let erase = async || Ok(history::erase_tenant(0, &[], &b.db).await?.history_events);
        time(changes, erase).await
    });
    table.per("change", "erase_column", async |b| {
        seed(b).await?;
        let erase = history::erase_column::<ticket::Entity>("body", &b.db);
        time(b.rows(), async || Ok(erase.await?.history_events)).await
    });
    table.per("change", "audit_log_status", async |b| {
        seed(b).await?;
        let log = b.admin.clone().table("hare_history");
        let status = async |_| Ok(log.audit_log_status().await?.total.count);
        Ok(b.calls(b.rows(), status).await?.per(b.rows()))
    });
    table.per("change", "cleanup", async |b| {
        seed(b).await?;
        time(b.rows(), async || {
            Ok(history::cleanup(Duration::ZERO, &b.db).await?)
        })
        .await
    });
}

/// Adds a call that gets the id of a [`case`], and must find `changes` changes.
fn lookup(
    table: &mut Table,
    name: &str,
    changes: usize,
    find: impl AsyncFn(&Bench, i32) -> Result<Vec<Change>> + 'static,
) {
    table.call(Stored, name, async move |b| {
        let ids = cases(b).await?;
        b.calls(changes, async |index| Ok(find(b, ids[index]).await?.len()))
            .await
    });
}

fn request(id: i32) -> String {
    format!("case-{id}")
}

fn context(id: i32) -> Result<ContextHeaders> {
    let headers = ContextHeaders::new().header("user", "ada")?;
    Ok(headers.header("request", &request(id))?)
}

async fn of_request(b: &Bench, id: i32) -> Result<Vec<Change>> {
    Ok(history::with_header("request", &request(id), &b.db).await?)
}

/// Writes a ticket with two updates and two comments. `id` also names its tenant and request.
async fn case(b: &Bench, id: i32) -> Result {
    let mut ticket = new_ticket(id);
    ticket.tenant_id = Set(id);
    ticket.insert(&b.db).await?;
    for number in b.numbers(2) {
        edit(id, number).update(&b.db).await?;
        new_comment(number, id).insert(&b.db).await?;
    }
    Ok(())
}

/// Writes a delivered [`case`] for each call, and returns their ids.
async fn cases(b: &Bench) -> Result<Vec<i32>> {
    let ids = Vec::from_iter(b.numbers(CALLS));
    for &id in &ids {
        with_context(context(id)?, case(b, id)).await?;
    }
    b.publish().await?;
    Ok(ids)
}

/// Updates `count` new tickets in request 0, delivers the events, and returns the ids.
async fn update_in_request(b: &Bench, count: usize) -> Result<Range<i32>> {
    let ids = b.existing_tickets(count, 0).await?;
    expect(with_context(context(0)?, update_all(b)).await?, count)?;
    b.publish().await?;
    for table in ["hare_outbox", "hare_history"] {
        backlog::analyze(b.db.plain(), table).await?;
    }
    Ok(ids)
}

async fn undo_request(b: &Bench, count: usize) -> Result<Sample> {
    let changes = of_request(b, 0).await?;
    write(b, count, async || {
        history::undo(&changes, &b.db).await?;
        Ok(changes.len())
    })
    .await
}

async fn erase(b: &Bench, changes: &[Change]) -> Result<usize> {
    let options = EraseOptions::new().header("user");
    Ok(history::erase_with(changes, options, &b.db).await?.events)
}

async fn seed(b: &Bench) -> Result {
    b.seed("desk", b.rows(), State::Delivered).await?;
    b.copy_to_history().await
}
