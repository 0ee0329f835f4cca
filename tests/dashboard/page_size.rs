//! Pages stay small however much the outbox holds, and state what they omit.

use std::collections::BTreeSet;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::{OutboxMessage, outbox};
use hare_seaorm_tests::{TestDb, on_backends};
use serde_json::json;

use crate::site::{Site, between, deliver, user_from_header, write};

/// Returns the names in the table of topics.
fn topics(page: &str) -> Vec<String> {
    let cells = page.split("<td class=\"wide topic\">").skip(1);
    cells
        .map(|cell| between(cell, "\">", "</a>").to_owned())
        .collect()
}

#[on_backends(sqlite)]
async fn the_overview_lists_the_most_urgent_topics_and_links_to_the_rest(t: TestDb) {
    write(&t, "y.retrying", "", "busy").await;
    write(&t, "z.dead", "", "gone").await;
    deliver(&t).await;
    write(&t, "x.oldest", "", "fine").await;
    t.execute("UPDATE hare_outbox SET created_at = '2020-01-01 00:00:00' WHERE topic = 'x.oldest'")
        .await;
    let messages: Vec<_> = (0..4997)
        .map(|n| OutboxMessage::new(format!("tenant.{n}"), "fine").unwrap())
        .collect();
    outbox::enqueue_many(&t.db, messages).await.unwrap();
    let site = Site::of(Dashboard::new(t.db.clone()).operator(user_from_header)).await;

    let overview = site.page("").await;
    assert!(overview.len() < 100_000, "{} bytes", overview.len());
    assert_eq!(topics(&overview)[..3], ["z.dead", "y.retrying", "x.oldest"]);
    assert!(
        overview.contains("4,975 more topics not shown")
            && overview.contains("?show=topics\">View all"),
        "{overview}"
    );

    let mut listed = BTreeSet::new();
    for number in 1..=50 {
        let page = site.page(&format!("?show=topics&page={number}")).await;
        assert!(page.len() < 100_000, "{} bytes", page.len());
        assert_eq!(
            page.contains(&format!("page={}\" rel=\"next\"", number + 1)),
            number < 50
        );
        listed.extend(topics(&page));
    }
    assert_eq!(listed.len(), 5000);
    for (page, shown) in [
        ("0", "Page 1 of 50"),
        ("x", "Page 1 of 50"),
        ("999", "Page 50 of 50"),
    ] {
        assert!(
            site.page(&format!("?show=topics&page={page}"))
                .await
                .contains(shown),
            "{page}"
        );
    }
}

#[on_backends(sqlite)]
async fn pauses_are_paginated_and_their_reasons_truncated(t: TestDb) {
    let admin = OutboxAdmin::new(t.db.clone());
    admin.pause("first").await.unwrap();
    // Earlier releases have stored reasons of any length.
    t.execute("UPDATE hare_operation SET reason = hex(zeroblob(250000))")
        .await;
    for n in 0..100 {
        admin.pause(format!("tenant.{n}")).await.unwrap();
    }
    let site = Site::of(Dashboard::new(t.db.clone()).operator(user_from_header)).await;
    assert!(site.page("").await.contains("96 more pauses not shown"));
    for (link, pauses) in [("", 5), ("?show=pauses", 100), ("?show=pauses&page=2", 1)] {
        let page = site.page(link).await;
        assert_eq!(page.matches("act=resume").count(), pauses, "{link}");
        assert!(page.len() < 100_000, "{link}: {} bytes", page.len());
    }
}

#[on_backends(sqlite)]
async fn long_fields_and_headers_are_truncated(t: TestDb) {
    let long = "x".repeat(500_000);
    let change =
        json!({"model": "shop.Page", "operation": "insert", "pk": 1, "after": {"text": long}});
    let message = OutboxMessage::new("page", &change)
        .unwrap()
        .header("note", &long)
        .unwrap();
    let event = outbox::enqueue(&t.db, message).await.unwrap().event;
    let page = Site::of(Dashboard::new(t.db.clone()))
        .await
        .page(&format!("?event={}", event.id))
        .await;
    assert!(page.contains("shop.Page inserted") && page.contains("<dt>note</dt>"));
    assert!(page.len() < 250_000, "{} bytes", page.len());
}

#[on_backends(sqlite)]
async fn only_the_latest_attempts_are_listed(t: TestDb) {
    let event = write(&t, "order", "", "busy").await;
    let admin = OutboxAdmin::new(t.db.clone());
    deliver(&t).await;
    t.execute("UPDATE hare_outbox SET max_attempts = 100").await;
    for _ in 0..51 {
        assert_eq!(admin.retry_waiting().await.unwrap(), 1);
        deliver(&t).await;
    }
    let page = Site::of(Dashboard::new(t.db.clone()))
        .await
        .page(&format!("?event={}", event.id))
        .await;
    assert_eq!(page.matches("<b>Attempt ").count(), 50, "{page}");
    assert!(
        page.contains("2 earlier attempts not shown") && page.contains("Attempt 52 failed"),
        "{page}"
    );
}
