//! `OutboxAdmin`, the startup check and the contract.

use std::time::Duration;

use hare_seaorm::DeadLetterFilter;
use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::capture::check_only;
use hare_seaorm::contract::Contract;

use super::Result;
use super::bench::time;
use super::data::{BACKLOG_EVENTS, State, comment, ticket};
use super::table::Fixture::Stored;
use super::table::Table;

pub fn add(table: &mut Table) {
    add_calls(table);
    let all = DeadLetterFilter::all;
    bulk(
        table,
        "status of a backlog",
        State::Pending,
        async |admin| Ok(admin.status().await?.total.pending),
    );
    bulk(
        table,
        "page through dead letters",
        State::Dead,
        async move |admin| {
            let (mut count, mut after) = (0, None);
            while let page @ [.., last] = &*admin.dead_letters().list(&all(), 100, after).await? {
                count += page.len() as u64;
                after = Some(last.sequence);
            }
            Ok(count)
        },
    );
    bulk(
        table,
        "retry dead letters",
        State::Dead,
        async move |admin| Ok(admin.dead_letters().retry(&all()).await?),
    );
    bulk(
        table,
        "remove dead letters",
        State::Dead,
        async move |admin| Ok(admin.dead_letters().remove(&all()).await?),
    );
    bulk(table, "retry_waiting", State::Retrying, async |admin| {
        Ok(admin.retry_waiting().await?)
    });
    bulk(
        table,
        "dead-letter retrying events",
        State::Retrying,
        async move |admin| Ok(admin.retrying().dead_letter(&all()).await?),
    );
    bulk(
        table,
        "cleanup_published",
        State::Delivered,
        async |admin| Ok(admin.cleanup_published(Duration::ZERO).await?),
    );
    bulk(table, "cleanup_dead_lettered", State::Dead, async |admin| {
        Ok(admin.cleanup_dead_lettered(Duration::ZERO).await?)
    });
}

fn add_calls(table: &mut Table) {
    table.call_on_both("status", async |b| {
        let status = async |_| Ok(b.admin.status().await?.total.dead_lettered);
        b.calls(BACKLOG_EVENTS, status).await
    });
    table.call_on_both("show", async |b| {
        let id = b.latest_event("shop").await?.id;
        b.calls(1, async |_| Ok(b.admin.show(id).await?.is_some()))
            .await
    });
    table.call_on_both("tail", async |b| {
        b.calls(50, async |_| Ok(b.admin.tail(50).next().await?.len()))
            .await
    });
    table.call_on_both("list dead letters", async |b| {
        let (dead, all) = (b.admin.dead_letters(), DeadLetterFilter::all());
        b.calls(50, async |_| Ok(dead.list(&all, 50, None).await?.len()))
            .await
    });
    table.call_on_both("list retrying events", async |b| {
        let (retrying, all) = (b.admin.retrying(), DeadLetterFilter::all());
        b.calls(50, async |_| Ok(retrying.list(&all, 50, None).await?.len()))
            .await
    });
    table.call(Stored, "pause and resume", async |b| {
        b.calls(1, async |_| {
            b.admin
                .pause("mail.*")
                .reason("the provider is down")
                .await?;
            Ok(b.admin.resume("mail.*").await?)
        })
        .await
    });
    table.call_on_both("check", async |b| {
        b.calls(1, async |_| {
            Ok(b.admin.check().await?.into_result().map(|()| true)?)
        })
        .await
    });
    table.call_on_both("startup check", async |b| {
        b.calls(1, async |_| {
            let report = check_only(&b.db, |label| label.starts_with("desk.")).await?;
            Ok(report.into_result().map(|()| true)?)
        })
        .await
    });
    table.call(Stored, "contract", async |b| {
        b.calls(1, async |_| {
            let contract = Contract::new("desk", "1.0").entity::<ticket::Entity>();
            let earlier = contract.clone().entity::<comment::Entity>().async_api();
            Ok(!contract.breaks(&earlier).is_empty())
        })
        .await
    });
}

/// Adds an action on a backlog in `state`, without and with a subscription.
fn bulk(
    table: &mut Table,
    name: &str,
    state: State,
    action: impl AsyncFn(&OutboxAdmin) -> Result<u64> + Copy + 'static,
) {
    table.per("event", name, async move |b| {
        b.seed("desk", b.rows(), state).await?;
        time(b.rows(), async || action(&b.admin).await).await
    });
    table.per("event", &format!("{name} (subscribed)"), async move |b| {
        b.seed_subscription(state).await?;
        time(b.rows(), async || action(&b.admin).await).await
    });
}
