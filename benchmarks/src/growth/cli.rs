//! The commands of `hare-outbox`. Each time includes its start and its connection.

use super::bench::{expect_text, time};
use super::data::State;
use super::table::Fixture::{Stored, Subscribed};
use super::table::Table;

/// The arguments of a command, and a part of its output. `ID` stands for a dead letter's id.
const CALLS: [(&str, &str); 9] = [
    ("status --json", r#""dead_lettered":60"#),
    ("status --by-topic", "mail.ticket."),
    ("show ID", "ID"),
    ("tail --no-follow --json", r#""topic":"#),
    ("tail --no-follow --topic billing.*", "billing.ticket."),
    ("dead list", "ID"),
    ("dead show ID", "ID"),
    ("retrying list", "partner.ticket."),
    ("check --json", r#""problems":[]"#),
];

/// The arguments of a command, the state of its events, and the field with their number.
const BULK: [(&str, State, &str); 6] = [
    ("status", State::Pending, "pending"),
    ("retry", State::Retrying, "retried"),
    (
        "retrying dead-letter --all",
        State::Retrying,
        "dead_lettered",
    ),
    ("dead retry --all", State::Dead, "retried"),
    ("dead delete --all --yes", State::Dead, "deleted"),
    (
        "cleanup --published 0s --yes",
        State::Delivered,
        "published",
    ),
];

pub fn add(table: &mut Table) {
    for (arguments, expected) in CALLS {
        table.call_on_both(arguments, async move |b| {
            let id = b.latest_event("mail").await?.id.to_string();
            let [arguments, expected] = [arguments, expected].map(|it| it.replace("ID", &id));
            b.calls(1, async |_| {
                expect_text(&b.tool.run(&arguments)?, &expected)
            })
            .await
        });
    }
    table.call(Stored, "pause, paused and resume", async |b| {
        b.calls(1, async |_| {
            b.tool.run("pause mail.* --for 2h")?;
            expect_text(&b.tool.run("paused")?, "mail.*")?;
            expect_text(&b.tool.run("resume mail.*")?, "Resumed")
        })
        .await
    });
    table.call(Subscribed, "subscriptions list", async |b| {
        b.calls(1, async |_| {
            expect_text(&b.tool.run("subscriptions list")?, "billing")
        })
        .await
    });
    table.call(Subscribed, "subscriptions create", async |b| {
        b.calls(1, async |index| {
            let create = format!("subscriptions create tool-{index} --topic shop.* --json");
            expect_text(&b.tool.run(&create)?, r#""created":true"#)
        })
        .await
    });
    for (arguments, state, field) in BULK {
        table.per("event", arguments, async move |b| {
            b.seed("desk", b.rows(), state).await?;
            time(b.rows(), async || b.tool.count(arguments, field)).await
        });
    }
    table.per("event", "tail --lines", async |b| {
        let count = b.rows_up_to(10_000);
        b.seed("desk", count, State::Delivered).await?;
        let tail = format!("tail --no-follow --payload --json --lines {count}");
        time(count, async || Ok(b.tool.run(&tail)?.lines().count())).await
    });
    table.per("event", "erase-tenant", async |b| {
        b.seed("desk", b.rows(), State::Delivered).await?;
        let events = b
            .count("hare_outbox WHERE topic LIKE 'desk.ticket.0.%'")
            .await?;
        let erase = "erase-tenant 0 --field tenant_id --yes";
        time(events, async || b.tool.count(erase, "outbox_events")).await
    });
    table.per("event", "subscriptions catch-up", async |b| {
        b.subscribe(&["desk"]).await?;
        b.seed("desk", b.rows(), State::Dispatched).await?;
        let catch_up = "subscriptions catch-up desk --topic desk.*";
        time(b.rows(), async || b.tool.count(catch_up, "queued")).await
    });
}
