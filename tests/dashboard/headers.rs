//! Searching for the value of one header.

use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::{OutboxMessage, OutboxRelay, Subscription, outbox};
use hare_seaorm_tests::{TestDb, on_every_backend};

use crate::site::{Site, assert_contains, link, picky_receiver, submit, user_from_header};

#[on_every_backend]
async fn a_header_value_links_to_the_events_with_exactly_that_header(t: TestDb) {
    let mut events = Vec::new();
    for (name, value) in [
        ("user", "barbara"),
        ("user", "barbara"),
        ("user", "barbara2"),
        ("user", "Barbara"),
        ("customer", "barbara"),
        ("acting.user", "b\u{e4}r \"=\\u0000% "),
    ] {
        let message = OutboxMessage::new("order", "barbara is gone").unwrap();
        let message = message.header(name, value).unwrap();
        events.push(outbox::enqueue(&t.db, message).await.unwrap().event.id);
    }
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .subscribe(Subscription::new("mail", picky_receiver()));
    relay.flush(10).await.unwrap();
    let site = Site::of(Dashboard::new(t.db.clone()).operator(user_from_header)).await;

    for (event, label, matches) in [(events[0], "barbara<", 2), (events[5], "b\u{e4}r", 1)] {
        let search = link(&site.page(&format!("?event={event}")).await, label);
        for scope in ["", "&state=dead", "&subscription=mail"] {
            let list = site.page(&format!("{search}{scope}")).await;
            assert_eq!(
                list.matches("<article>").count(),
                matches,
                "{search}{scope}: {list}"
            );
        }
    }

    let page = site
        .page("?act=delete&state=dead&header=user%3Dbarbara")
        .await;
    assert_contains(&page, &["Delete 2 dead letters?", "Header: user=barbara"]);
    site.perform(&submit(&page)).await;
    assert_eq!(
        t.count("hare_operation WHERE reason LIKE '%barbara%'")
            .await,
        0
    );
}
