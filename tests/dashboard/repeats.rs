//! A form that is submitted several times, as by a double click, acts once.

use std::time::Duration;

use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::{OutboxRelay, Subscription};
use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};
use sea_orm::{ConnectionTrait, TransactionTrait};
use tokio::time::timeout;

use crate::site::{
    Site, assert_contains, deliver, picky_receiver, submit, user_from_header, write,
};

const ADA: (&str, &str) = ("x-user", "ada");

/// Returns a dashboard that shares only the database with others, as behind a load balancer.
async fn process(t: &TestDb) -> Site {
    Site::of(Dashboard::new(t.another_pool(2).await).operator(user_from_header)).await
}

#[on_every_backend]
async fn a_confirmation_acts_once_and_its_repeats_report_the_same_result(t: TestDb) {
    let delivered = write(&t, "order", "", "fine").await.id;
    let dead = write(&t, "mail", "", "gone").await.id;
    write(&t, "mail", "", "gone").await;
    write(&t, "bank", "", "busy").await;
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .retry_base(Duration::from_hours(1))
        .subscribe(Subscription::new("picky", picky_receiver()));
    relay.flush(10).await.unwrap();
    let (one, other) = (process(&t).await, process(&t).await);

    for (page, notice) in [
        (format!("act=resend&event={delivered}"), "Event queued"),
        (format!("event={dead}"), "Queued 1 event for retry"),
        ("act=probe".into(), "and queued 1 event for retry"),
        (
            "act=dead_letter&state=retrying".into(),
            "Dead-lettered 1 event",
        ),
        ("act=delete&state=dead".into(), "Deleted 3 dead letters"),
        ("act=pause&topic=order".into(), "Topic paused"),
        ("act=resume&topic=order".into(), "Topic resumed"),
    ] {
        let page = one.page(&format!("?subscription=picky&{page}")).await;
        let form = submit(page.rsplit_once("</form>").unwrap().0);
        let (first, concurrent) = tokio::join!(one.perform(&form), other.perform(&form));
        // A delivery or a failure makes the event eligible for the same action again.
        relay.flush(10).await.unwrap();
        let late = other.perform(&form).await;
        assert_eq!([&concurrent, &late], [&first; 2]);
        assert_contains(&other.page(&late).await, &[notice]);
    }
    for (action, entries) in [("resend", 1), ("retry", 2), ("delete", 1), ("pause", 1)] {
        let recorded = format!("hare_operation WHERE action = '{action}'");
        assert_eq!(t.count(&recorded).await, entries, "{action}");
    }
    let log = one.page("?show=operations").await;
    assert_eq!(log.matches("<td class=\"action\">").count(), 6, "{log}");
}

#[on_backends(sqlite)]
async fn an_edited_form_acts_again_and_a_refused_one_is_refused_again(t: TestDb) {
    let site = process(&t).await;
    let form = submit(&site.page("?act=pause").await).replace("&topic=", "&unused=");
    for topic in ["a", "b"] {
        site.perform(&format!("{form}&topic={topic}")).await;
    }
    for _ in 0..2 {
        let refused = site.post(&format!("{form}&topic=a*b"), &[ADA]).await;
        assert_eq!(refused.status(), 400);
    }
    assert_eq!(t.count("hare_operation WHERE action = 'pause'").await, 2);
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_form_needs_only_the_documented_grant_and_does_nothing_without_it(t: TestDb) {
    let role = Role::new(&t).await;
    let manual = include_str!("../../docs/reference/privileges.md").lines();
    let grants = manual.filter_map(|line| line.strip_prefix("GRANT ")?.split_once(" TO operator;"));
    let grants = Vec::from_iter(grants.map(|(grant, _)| grant));
    let others = Vec::from_iter(
        grants
            .iter()
            .copied()
            .filter(|it| !it.contains("hare_form")),
    );
    role.grant_only(&others).await;
    let site = Site::of(Dashboard::new(role.db.clone()).operator(user_from_header)).await;
    let form = submit(&site.page("?act=pause&topic=order").await);
    let refused = site.post(&form, &[ADA]).await.text().await.unwrap();
    assert_contains(&refused, &["GRANT SELECT, INSERT, UPDATE", "hare_form"]);
    assert_eq!(t.count("hare_operation WHERE action = 'pause'").await, 0);

    role.grant_only(&grants).await;
    site.perform(&form).await;
    assert_eq!(t.count("hare_operation WHERE action = 'pause'").await, 1);
    role.drop().await;
}

/// The second click makes a browser close the connection of the first.
#[on_backends(postgres)]
async fn an_action_finishes_after_its_client_has_disconnected(t: TestDb) {
    write(&t, "mail", "", "gone").await;
    deliver(&t).await;
    let site = process(&t).await;
    let form = submit(&site.page("?act=delete&state=dead").await);
    let lock = t.db.begin().await.unwrap();
    lock.execute_unprepared("LOCK hare_attempt").await.unwrap();
    let is_waiting = eventually(async || {
        let waits = "pg_locks WHERE NOT granted AND relation = 'hare_attempt'::regclass";
        t.count(waits).await > 0
    });
    tokio::select! {
        _ = site.post(&form, &[ADA]) => panic!("the deletion did not wait for the lock"),
        () = is_waiting => {}
    }
    let mut repeat = Box::pin(site.perform(&form));
    let early = timeout(Duration::from_millis(100), &mut repeat).await;
    assert!(early.is_err(), "{early:?}");
    lock.rollback().await.unwrap();
    assert_contains(&site.page(&repeat.await).await, &["Deleted 1 dead letter"]);
    assert_eq!(t.count("hare_operation WHERE action = 'delete'").await, 1);
}
