//! Pauses are visible, and every topic can be paused and resumed from its row.

use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::{MemoryDelivery, OutboxRelay, Subscription};
use hare_seaorm_tests::{TestDb, on_backends};

use crate::site::{Site, assert_contains, between, link, submit, user_from_header, write};

/// Delivers one event to each of the subscriptions `mail` and `orders`.
async fn site(t: &TestDb) -> Site {
    write(t, "mail.receipt", "", "fine").await;
    write(t, "order", "", "fine").await;
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .subscribe(Subscription::new("mail", MemoryDelivery::new()).topics(["mail.*"]))
        .subscribe(Subscription::new("orders", MemoryDelivery::new()).topics(["order"]));
    relay.flush(10).await.unwrap();
    Site::of(Dashboard::new(t.db.clone()).operator(user_from_header)).await
}

#[on_backends(sqlite)]
async fn a_pause_that_matches_no_topic_gets_a_hint(t: TestDb) {
    let site = site(&t).await;
    for (form, has_hint) in [
        ("topic=mail.reciept", true),
        ("topic=mail.receipt", false),
        ("topic=mail.*&subscription=mail", false),
        ("topic=order&subscription=mail", true),
    ] {
        let done = site.perform(&format!("act=pause&{form}")).await;
        let page = site.page(&done).await;
        assert_eq!(
            page.contains("matches no recently used topic"),
            has_hint,
            "{form}"
        );
    }
}

#[on_backends(sqlite)]
async fn a_pause_of_the_outbox_shows_in_the_subscriptions_that_it_affects(t: TestDb) {
    let site = site(&t).await;
    for (topic, count) in [("mail.receipt", "Paused (1)"), ("*", "Paused (2)")] {
        site.perform(&format!("act=pause&topic={topic}")).await;
        let page = site.page("?show=subscriptions").await;
        assert_contains(&page, &[count]);
        assert_contains(between(&page, ">mail</a></td><td>", "</td>"), &["paused"]);
    }
}

#[on_backends(sqlite)]
async fn a_topic_is_paused_and_resumed_from_its_row(t: TestDb) {
    let site = site(&t).await;
    for has_backlog in [false, true] {
        if has_backlog {
            write(&t, "order", "", "new").await;
        }
        for (button, notice) in [("Pause", "Topic paused"), ("Resume", "Topic resumed")] {
            let page = site.page("?show=topics").await;
            let row = between(&page, ">order</a>", "</tr>");
            let form = submit(&site.page(&link(row, button)).await);
            assert_contains(&site.page(&site.perform(&form).await).await, &[notice]);
        }
    }
}

#[on_backends(sqlite)]
async fn resuming_says_if_another_pause_still_holds_the_topic(t: TestDb) {
    let site = site(&t).await;
    for (other, is_held) in [
        ("topic=mail.*", true),
        ("topic=*&subscription=mail", true),
        ("topic=*&subscription=orders", false),
        ("topic=order", false),
    ] {
        site.perform("act=pause&topic=mail.receipt").await;
        site.perform(&format!("act=pause&{other}")).await;
        let confirmation = site.page("?act=resume&topic=mail.receipt").await;
        assert_eq!(confirmation.contains("Another pause"), is_held, "{other}");
        let page = site.page(&site.perform(&submit(&confirmation)).await).await;
        assert_eq!(page.contains("Topic resumed"), !is_held, "{other}");
        assert_eq!(page.contains("another pause still"), is_held, "{other}");
        site.perform(&format!("act=resume&{other}")).await;
    }
}

#[on_backends(sqlite)]
async fn the_topics_page_shows_every_pause(t: TestDb) {
    let site = site(&t).await;
    site.perform("act=pause&topic=*&subscription=mail").await;
    site.perform("act=pause&topic=misspelled").await;
    let page = site.page("?show=topics").await;
    assert_contains(&page, &["<code>misspelled</code> was paused"]);
    assert!(!between(&page, ">order</a>", "</tr>").contains("paused"));
    let row = between(&page, ">mail.receipt</a>", "</tr>");
    assert_contains(row, &["paused in mail"]);
    let done = site.confirm(&link(row, "Resume")).await;
    assert_eq!(done, "?show=topics&done=resume-1");
}
