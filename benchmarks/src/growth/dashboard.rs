//! The dashboard's pages. Each request goes to a new dashboard, whose cache is empty.

use hare_seaorm::dashboard::Dashboard;

use super::Result;
use super::bench::{Bench, CALLS, Sample, expect_text};
use super::data::State;
use super::http::Server;
use super::table::Fixture::{Stored, Subscribed};
use super::table::Table;

/// The name of a page, its query, and a part of it. `ID` and `KEY` stand for a dead letter's.
const PAGES: [(&str, &str, &str); 11] = [
    ("overview", "", "status 50"),
    ("topics", "show=topics", "mail.ticket."),
    ("event", "event=ID", "KEY"),
    ("events", "show=events", "event="),
    ("pending events", "show=events&state=pending", ".ticket."),
    ("dead letters", "show=events&state=dead", "ID"),
    ("delivered events", "show=events&state=delivered", "event="),
    ("search by topic", "show=events&topic=mail.*", "ID"),
    ("search by key", "show=events&key=KEY", "ID"),
    ("search by header", "show=events&header=HEADER", "ID"),
    ("search by payload", "show=events&body=mail.Ticket", "ID"),
];

pub fn add(table: &mut Table) {
    for (name, query, expected) in PAGES {
        table.call_on_both(name, async move |b| {
            let event = b.latest_event("mail").await?;
            let headers: serde_json::Value = event.headers.parse()?;
            let header = format!("request%3D{}", headers["request"].as_str().unwrap());
            let [query, expected] = [query, expected].map(|text| {
                text.replace("ID", &event.id.to_string())
                    .replace("KEY", event.ordering_key.as_deref().unwrap())
                    .replace("HEADER", &header)
            });
            load(b, &query, &expected).await
        });
    }
    for (name, query) in [("pauses", "show=pauses"), ("operations", "show=operations")] {
        table.call(Stored, name, async move |b| {
            b.admin.pause("crm.*").await?;
            let sample = load(b, query, "crm.*").await;
            b.admin.resume("crm.*").await?;
            sample
        });
    }
    table.call(Stored, "audit log", async |b| {
        load(b, "outbox=hare_history", "desk.ticket.").await
    });
    table.call(Subscribed, "subscriptions", async |b| {
        load(b, "show=subscriptions", "billing").await
    });
    table.call(Subscribed, "one subscription's events", async |b| {
        load(b, "show=events&subscription=billing", "billing.ticket.").await
    });
    table.per("event", "overview of a backlog", async |b| {
        b.seed("mail", b.rows(), State::Dead).await?;
        Ok(load(b, "", "status 50").await?.per(b.rows()))
    });
}

async fn load(b: &Bench, query: &str, expected: &str) -> Result<Sample> {
    let mut servers = Vec::new();
    for _ in 0..CALLS {
        let dashboard = Dashboard::new(&b.db).tables(["hare_outbox", "hare_history"]);
        servers.push(Server::start(dashboard.viewer(|_| true).into_router()).await?);
    }
    b.calls(1, async |index| {
        let request = b.client.get(format!("{}?{query}", servers[index].url));
        let page = request.send().await?.error_for_status()?.text().await?;
        expect_text(&page, expected)
    })
    .await
}
