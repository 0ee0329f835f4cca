//! The link from an event to the event whose handler wrote it.

use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::relay::CAUSE_ID_HEADER;
use hare_seaorm::{MemoryDelivery, OutboxMessage, OutboxRelay, Subscription, outbox};
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm_migration::SchemaManager;

use crate::site::{Site, assert_contains, between, write};

/// Writes an event with this cause, and returns the link to its page.
async fn write_effect(t: &TestDb, cause: &str) -> String {
    let message = OutboxMessage::new("effect", "body").unwrap();
    let message = message.header(CAUSE_ID_HEADER, cause).unwrap();
    let effect = outbox::enqueue(&t.db, message).await.unwrap().event;
    format!("?event={}", effect.id)
}

fn cause_section(page: &str) -> &str {
    between(page, "<h2>Cause</h2>", "</section>")
}

async fn follow_cause(site: &Site, link: &str) -> String {
    let page = site.page(link).await;
    let link = between(cause_section(&page), "href=\"", "\"");
    site.page(&link.replace("&amp;", "&")).await
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_event_links_to_a_cause_that_its_subscription_did_not_receive(t: TestDb) {
    let cause = write(&t, "order.<b>paid", "", "body").await;
    let link = write_effect(&t, &cause.id.to_string()).await;
    let mail = Subscription::new("mail", MemoryDelivery::new()).topics(["effect"]);
    let relay = OutboxRelay::with_subscriptions(t.db.clone()).subscribe(mail);
    relay.flush(10).await.unwrap();

    let site = Site::of(Dashboard::new(t.db.clone())).await;
    assert_contains(
        cause_section(&site.page(&link).await),
        &["order.&lt;b&gt;paid"],
    );
    for link in [link.clone(), format!("{link}&subscription=mail")] {
        let page = follow_cause(&site, &link).await;
        assert_contains(&page, &["<h1>order.&lt;b&gt;paid</h1>"]);
        assert!(!page.contains("<h2>Cause</h2>"));
    }
}

#[on_backends(sqlite)]
async fn a_cause_is_found_in_any_outbox_that_the_dashboard_shows(t: TestDb) {
    let manager = SchemaManager::new(&t.db);
    OutboxTable::new("other").create(&manager).await.unwrap();
    let cause = write(&t, "order.paid", "", "body").await;
    t.execute("INSERT INTO other SELECT * FROM hare_outbox; DELETE FROM hare_outbox")
        .await;
    let link = write_effect(&t, &cause.id.to_string()).await;
    let showing = async |tables: &[&str]| {
        Site::of(Dashboard::new(t.db.clone()).tables(tables.iter().copied())).await
    };

    let site = showing(&["hare_outbox", "missing", "other"]).await;
    assert_contains(&follow_cause(&site, &link).await, &["<h1>order.paid</h1>"]);
    for (tables, text) in [
        (&["hare_outbox"][..], "has been deleted"),
        (&["hare_outbox", "missing"], "could not be looked up"),
    ] {
        let page = showing(tables).await.page(&link).await;
        assert_contains(cause_section(&page), &[&cause.id.to_string(), text]);
        assert!(!cause_section(&page).contains("href"));
    }
}

#[on_backends(sqlite)]
async fn a_cause_that_is_not_an_id_is_shown_only_as_a_header(t: TestDb) {
    let link = write_effect(&t, "\"><b>bold").await;
    let page = Site::of(Dashboard::new(t.db.clone()))
        .await
        .page(&link)
        .await;
    assert_contains(&page, &[CAUSE_ID_HEADER, "&lt;b&gt;bold"]);
    assert!(!page.contains("<h2>Cause</h2>") && !page.contains("<b>bold"));
}
