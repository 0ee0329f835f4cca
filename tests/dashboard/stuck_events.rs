//! The pages stay true while an operator repairs stuck events.

use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{MemoryDelivery, OutboxRelay, Subscription};
use hare_seaorm_tests::bench::MINUTE;
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};

use crate::site::{Site, assert_contains, link, picky_receiver, submit, user_from_header, write};

async fn site(t: &TestDb) -> Site {
    Site::of(Dashboard::new(t.db.clone()).operator(user_from_header)).await
}

/// Dispatches the events to `mail`, which is picky, and to `search`, which accepts all.
async fn dispatch(t: &TestDb) -> Site {
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .subscribe(Subscription::new("mail", picky_receiver()))
        .subscribe(Subscription::new("search", MemoryDelivery::new()));
    relay.flush(10).await.unwrap();
    site(t).await
}

#[on_every_backend]
async fn an_outage_is_reported_after_the_event_with_its_error_is_dead_lettered(t: TestDb) {
    for scope in ["", "&subscription=partner"] {
        let (partner, clock) = (MemoryDelivery::new(), TestClock::new());
        partner.fail_when(|_| Some(DeliveryError::unavailable("no route")));
        let relay = match scope {
            "" => OutboxRelay::new(t.db.clone(), partner.clone()),
            _ => OutboxRelay::with_subscriptions(t.db.clone())
                .subscribe(Subscription::new("partner", partner.clone())),
        };
        let relay = relay.clock(clock.clone());
        let sent = write(&t, "order", "a", "1").await.id;
        relay.flush(10).await.unwrap();
        write(&t, "order", "a", "2").await;
        write(&t, "order", "b", "3").await;
        relay.flush(10).await.unwrap();

        let dashboard = site(&t).await;
        let overview = dashboard.page(&format!("?{scope}")).await;
        let waiting = dashboard.page(&link(&overview, "View<")).await;
        assert_eq!(waiting.matches("<article>").count(), 3, "{waiting}");

        let form = format!("act=dead_letter&state=retrying&event={sent}{scope}");
        dashboard.perform(&form).await;
        assert_contains(&dashboard.page("").await, &["is unavailable", "no route"]);
        let done = dashboard.perform(&format!("act=probe{scope}")).await;
        assert_contains(&dashboard.page(&done).await, &["Asked the relays to probe"]);

        // The event that the dead letter blocks must not keep the alert alive.
        partner.recover();
        clock.advance(MINUTE);
        assert_eq!(relay.flush(10).await.unwrap().delivered, 1);
        assert!(!site(&t).await.page("").await.contains("is unavailable"));
        let form = format!("act=delete&state=dead&event={sent}{scope}");
        dashboard.perform(&form).await;
        assert_eq!(relay.flush(10).await.unwrap().delivered, 1);
    }
}

#[on_backends(sqlite)]
async fn an_event_explains_itself_without_a_selected_subscription(t: TestDb) {
    let dead = write(&t, "order", "a", "gone").await.id;
    let blocked = write(&t, "order", "a", "fine").await.id;
    let site = dispatch(&t).await;
    let page = site.page(&format!("?event={blocked}")).await;
    assert_contains(&page, &["This event is blocked by", "no such address"]);
    let page = site.page(&format!("?event={dead}")).await;
    assert_contains(&page, &["became a dead letter after 1 attempt"]);
    let confirmation = site.page(&link(&page, "Delete")).await;
    assert_contains(&confirmation, &["only the subscription <b>mail</b>"]);
    let done = site
        .perform(&submit(page.rsplit_once("</form>").unwrap().0))
        .await;
    assert_contains(&site.page(&done).await, &["Queued 1 event for retry"]);
}

#[on_backends(sqlite)]
async fn an_event_whose_dead_letter_was_deleted_is_not_shown_as_delivered(t: TestDb) {
    let id = write(&t, "order", "", "gone").await.id;
    write(&t, "order", "", "fine").await;
    let site = dispatch(&t).await;
    site.perform(&format!(
        "subscription=mail&act=delete&state=dead&event={id}"
    ))
    .await;
    // A later subscription has not missed these events.
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .subscribe(Subscription::new("later", MemoryDelivery::new()));
    relay.flush(10).await.unwrap();

    let page = site.page(&format!("?event={id}")).await;
    assert_contains(
        &page,
        &["Delivered to 1 of 2 subscriptions", "not delivered"],
    );
    let list = site.page("?show=events").await;
    assert_eq!(list.matches("chip good").count(), 1, "{list}");
    assert_contains(&list, &["partly delivered"]);

    t.execute("DELETE FROM hare_delivery WHERE sequence = 1")
        .await;
    let list = site.page("?show=events").await;
    assert_contains(&list, &["not delivered"]);
    assert!(!list.contains("no subscription"), "{list}");
}

#[on_every_backend]
async fn deleting_several_dead_letters_warns_about_the_events_that_they_block(t: TestDb) {
    for (key, payload) in [
        ("a", "gone"),
        ("b", "gone"),
        ("a", "1"),
        ("a", "2"),
        ("b", "3"),
    ] {
        write(&t, "order", key, payload).await;
    }
    let site = dispatch(&t).await;
    let page = site.page("?act=delete&state=dead").await;
    assert_contains(&page, &["3 events are blocked by these dead letters"]);
    let retry = submit(page.split_once("Retry instead").unwrap().0);
    let done = site.perform(&retry).await;
    assert_contains(&site.page(&done).await, &["Queued 2 events for retry"]);
}
