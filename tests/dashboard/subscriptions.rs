//! The pages of an outbox with subscriptions, and of each subscription.

use std::collections::BTreeSet;
use std::time::Duration;

use axum::http::StatusCode;
use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::outbox::Status;
use hare_seaorm::{MemoryDelivery, OutboxRelay, Start, Subscription, outbox};
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{Backend, TestDb, numbers, on_backends, on_every_backend};

use crate::site::{
    Site, assert_contains, between, deliver, picky_receiver, user_from_header, write,
};

const ADA: (&str, &str) = ("x-user", "ada");
const LONG_AGO: &str = "'2020-01-01 00:00:00'";

/// Returns a new dashboard, which has no cached statistics.
async fn site(t: &TestDb) -> Site {
    Site::of(Dashboard::new(t.db.clone()).operator(user_from_header)).await
}

/// Delivers the due events. `mail` and `partner` fail on some payloads, and `search` accepts all.
async fn deliver_to_subscriptions(t: &TestDb) {
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .subscribe(Subscription::new("mail", picky_receiver()))
        .subscribe(Subscription::new("partner", picky_receiver()).topics(["order.*"]))
        .subscribe(Subscription::new("search", MemoryDelivery::new()))
        .retry_base(Duration::from_hours(1));
    relay.flush(1000).await.unwrap();
}

/// Writes and delivers five events. Returns the one that is a dead letter in `mail` and `partner`,
/// and the one that it blocks. Of the others, `mail` has one retrying and two delivered.
async fn fill(t: &TestDb) -> [outbox::Model; 2] {
    let dead = write(t, "order.paid", "Order:7", "gone").await;
    let blocked = write(t, "order.sent", "Order:7", "fine").await;
    for payload in ["busy", "fine", "fine"] {
        write(t, "user", "", payload).await;
    }
    deliver_to_subscriptions(t).await;
    [dead, blocked]
}

/// Returns the event's status in each subscription, ordered by name.
async fn statuses(t: &TestDb, event: &outbox::Model) -> Vec<Status> {
    let shown = OutboxAdmin::new(t.db.clone()).show(event.id).await.unwrap();
    let states = shown.unwrap().subscriptions;
    states.iter().map(|state| state.status).collect()
}

/// Returns the names in the table of subscriptions.
fn names(page: &str) -> Vec<&str> {
    let cells = page.split("<td class=\"name\">").skip(1);
    cells.map(|cell| between(cell, "\">", "</a>")).collect()
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_outbox_without_subscriptions_does_not_mention_them(t: TestDb) {
    let event = write(&t, "order", "", "fine").await;
    deliver(&t).await;
    let site = site(&t).await;
    for link in [
        "",
        "?show=events",
        "?show=topics",
        "?show=operations",
        "?act=pause",
        &format!("?event={}", event.id),
    ] {
        let page = site.page(link).await;
        assert!(
            !page.contains("ubscription") && !page.contains("ispatched"),
            "{link}: {page}"
        );
    }
    assert_contains(
        &site.page("?show=subscriptions").await,
        &["This outbox has no subscriptions"],
    );
    assert_eq!(
        site.get("?subscription=mail").await.status(),
        StatusCode::NOT_FOUND
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_overview_reports_each_condition_of_a_subscription(t: TestDb) {
    deliver_to_subscriptions(&t).await;
    let page = site(&t).await.page("").await;
    assert_contains(
        &page,
        &[
            "No alerts",
            "?show=subscriptions\">Subscriptions</a>",
            "Delivered per minute",
        ],
    );
    assert_eq!(names(&page), ["mail", "partner", "search"]);

    let admin = OutboxAdmin::new(t.db.clone());
    admin
        .create_subscription("forgotten")
        .topics(["none"])
        .await
        .unwrap();
    write(&t, "order.paid", "", "gone").await;
    write(&t, "user", "", "busy").await;
    deliver_to_subscriptions(&t).await;
    admin
        .create_subscription("archive")
        .start_at(Start::Retained)
        .await
        .unwrap();
    admin
        .subscription("search")
        .await
        .unwrap()
        .pause("user")
        .await
        .unwrap();
    t.execute(&format!(
        "UPDATE hare_subscription SET created_at = {LONG_AGO} WHERE name = 'forgotten'"
    ))
    .await;
    t.execute(&format!("UPDATE hare_delivery SET created_at = {LONG_AGO}"))
        .await;

    let site = site(&t).await;
    let page = site.page("").await;
    assert!(!page.contains("No alerts"), "{page}");
    assert_contains(
        &page,
        &[
            "<b>1 subscription has no relay</b>",
            "<b>2 subscriptions have dead letters</b>",
            " behind), <a href=\"?subscription=partner\">partner</a></p>",
            "<b>1 subscription has paused topics</b>",
            "<b>1 subscription is starting</b>",
            "<span>Pending</span><strong>1</strong>",
            "<span>Dead letters</span><strong>2</strong>",
        ],
    );
    for (filter, expected) in [
        (
            "",
            &["forgotten", "mail", "partner", "search", "archive"][..],
        ),
        ("state=unserved", &["forgotten"]),
        ("state=dead", &["mail", "partner"]),
        ("state=lagging", &["mail"]),
        ("state=paused", &["search"]),
        ("state=starting", &["archive"]),
        ("q=ARCH", &["search", "archive"]),
        ("state=dead&q=arch", &[]),
    ] {
        assert_eq!(
            names(&site.page(&format!("?show=subscriptions&{filter}")).await),
            expected,
            "{filter}"
        );
    }
    assert_contains(
        &site.page("?subscription=forgotten").await,
        &["No relay serves this subscription", "<dd>never</dd>"],
    );
    assert_contains(
        &site.page("?subscription=archive").await,
        &["This subscription is starting"],
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn events_that_reach_no_subscription_are_reported(t: TestDb) {
    deliver_to_subscriptions(&t).await;
    let event = write(&t, "user", "", "fine").await;
    t.execute("UPDATE hare_subscription SET created_at = '2019-01-01 00:00:00'")
        .await;
    t.execute(&format!("UPDATE hare_outbox SET created_at = {LONG_AGO}"))
        .await;
    let link = format!("?event={}", event.id);
    let waiting = site(&t).await;
    assert_contains(&waiting.page("").await, &["<b>user</b> has a backlog"]);
    assert_contains(
        &waiting.page("?subscription=mail").await,
        &["<b>1 event is waiting to be dispatched</b>"],
    );
    assert_contains(
        &waiting.page(&link).await,
        &["waiting to be dispatched to its subscriptions"],
    );
}

#[on_every_backend]
async fn each_subscription_has_its_own_pages(t: TestDb) {
    fill(&t).await;
    let site = site(&t).await;
    assert_contains(
        &site.page("?subscription=mail").await,
        &[
            "Subscription <b>mail</b>",
            "<b>1 dead letter</b>",
            "<b>1 event is retrying</b> in user",
            "<span>Pending</span><strong>2</strong>",
            "href=\"?subscription=mail&amp;show=events&amp;state=dead\"",
        ],
    );
    assert_contains(
        &site.page("?subscription=search").await,
        &["No alerts", "No undelivered events"],
    );
    assert_contains(
        &site.page("?subscription=partner").await,
        &[
            "<span>Pending</span><strong>1</strong>",
            "<code>order.*</code>",
        ],
    );
    assert_eq!(
        site.page("?subscription=mail&show=topics")
            .await
            .matches("wide topic")
            .count(),
        3
    );
    for (filter, counts) in [
        ("", [5, 2, 5]),
        ("state=pending", [2, 1, 0]),
        ("state=retrying", [1, 0, 0]),
        ("state=dead", [1, 1, 0]),
        ("state=delivered", [2, 0, 5]),
        ("topic=order.*", [2, 2, 2]),
        ("topic=user", [3, 0, 3]),
        ("key=Order:7", [2, 2, 2]),
        ("q=503", [1, 0, 0]),
        ("body=FINE", [3, 1, 3]),
        ("state=dead&body=gone", [1, 1, 0]),
        ("state=pending&body=gone", [0, 0, 0]),
    ] {
        for (name, count) in ["mail", "partner", "search"].into_iter().zip(counts) {
            let page = site
                .page(&format!("?subscription={name}&show=events&{filter}"))
                .await;
            assert_eq!(
                page.matches("<article>").count(),
                count,
                "{name}, {filter}: {page}"
            );
        }
    }
    assert_contains(
        &site.page("?subscription=partner&show=events").await,
        &["&quot;gone&quot;", "no such address"],
    );
    // Without a status, an event is listed once, with its most urgent status.
    for (filter, count, text) in [
        (
            "",
            5,
            ">mail</a> and 1 more</span><span class=\"chip bad\">dead letter",
        ),
        (
            "q=503",
            1,
            "mail</a></span><span class=\"chip warn\">retrying",
        ),
        ("q=503", 1, "?subscription=mail&amp;q=503&amp;show=events"),
        ("state=pending", 3, "?subscription=partner&amp;event="),
        ("state=retrying", 1, "the bank answered 503"),
        ("state=dead", 2, "no such address"),
        ("state=dead&body=gone&key=Order:7", 2, ">partner</a>"),
        ("state=delivered", 7, ">search</a>"),
        ("state=delivered&topic=user&body=busy", 1, ">search</a>"),
    ] {
        let page = site.page(&format!("?show=events&{filter}")).await;
        assert_eq!(page.matches("<article>").count(), count, "{filter}: {page}");
        assert_contains(&page, &[text, "<option value=\"partner\">"]);
    }
    let topics = site.page("?show=topics").await;
    assert_eq!(topics.matches("wide topic").count(), 5, "{topics}");

    // A new subscription with the same name has none of the old one's statistics.
    let admin = OutboxAdmin::new(t.db.clone());
    admin.remove_subscription("partner").await.unwrap();
    admin
        .create_subscription("partner")
        .topics(["invoice"])
        .await
        .unwrap();
    assert_contains(
        &site.page("?subscription=partner").await,
        &["No alerts", "<code>invoice</code>"],
    );
}

#[on_every_backend]
async fn the_charts_count_the_selected_subscription_or_all(t: TestDb) {
    let [dead, _] = fill(&t).await;
    // The charts reach back as far as the oldest published event.
    t.execute(&format!(
        "UPDATE hare_outbox SET published_at = {LONG_AGO} WHERE sequence = {}",
        dead.sequence
    ))
    .await;
    let site = site(&t).await;
    for (name, expected) in [
        ("mail", (2, 5)),
        ("partner", (0, 2)),
        ("search", (5, 5)),
        ("", (7, 12)),
    ] {
        let page = site.page(&format!("?subscription={name}")).await;
        let tooltips = page
            .split("<title>")
            .skip(2)
            .map(|title| between(title, ": ", "</title>"));
        let mut sums = (0, 0);
        for (delivered, written) in
            tooltips.filter_map(|text| text.strip_suffix(" written")?.split_once(" delivered, "))
        {
            sums.0 += delivered.parse::<u64>().unwrap();
            sums.1 += written.parse::<u64>().unwrap();
        }
        assert_eq!(sums, expected, "{name}: {page}");
        assert!(!page.contains("Only deliveries of"), "{page}");
    }
    t.execute(&format!(
        "UPDATE hare_outbox SET sequence = 500000, created_at = {LONG_AGO} WHERE sequence = {}",
        dead.sequence
    ))
    .await;
    let page = Site::of(Dashboard::new(t.db.clone()))
        .await
        .page("?subscription=search")
        .await;
    assert_contains(
        &page,
        &[
            "newest 100,000 events are counted",
            "<strong>\u{2265} 0</strong>",
        ],
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_event_shows_its_state_in_each_subscription(t: TestDb) {
    let [dead, blocked] = fill(&t).await;
    let site = site(&t).await;
    let page = site.page(&format!("?event={}", dead.id)).await;
    assert_contains(
        &page,
        &[
            "<b>Dispatched</b>",
            "Delivered to 1 of 3 subscriptions",
            "no such address",
            "id=\"event\" data-live",
        ],
    );
    assert!(
        !page.contains("<b>Delivered</b>") && !page.contains("s3cret"),
        "{page}"
    );
    assert_eq!(names(&page), ["mail", "partner", "search"]);

    let in_mail = between(&page, "<td class=\"name\"><a href=\"", "\"").replace("&amp;", "&");
    let page = site.page(&in_mail).await;
    assert_contains(
        &page,
        &[
            "became a dead letter after 1 attempt",
            "name=\"subscription\" value=\"mail\"",
        ],
    );
    assert_eq!(page.matches("<b>Attempt 1 failed</b>").count(), 1, "{page}");
    let page = site
        .page(&format!("?subscription=mail&event={}", blocked.id))
        .await;
    assert_contains(
        &page,
        &["This event is blocked by <a href=\"?subscription=mail&amp;event="],
    );
    let page = site
        .page(&format!("?subscription=search&event={}", dead.id))
        .await;
    assert!(
        page.contains("<b>Delivered</b>") && !page.contains("failed"),
        "{page}"
    );

    let user = t.outbox().await[2].id;
    assert_eq!(
        site.get(&format!("?subscription=partner&event={user}"))
            .await
            .status(),
        StatusCode::NOT_FOUND
    );
}

#[on_every_backend]
async fn retries_and_deletions_affect_only_the_selected_subscription(t: TestDb) {
    let [dead, _] = fill(&t).await;
    let site = site(&t).await;
    let delete = format!(
        "subscription=partner&act=delete&state=dead&event={}",
        dead.id
    );
    assert_eq!(
        site.post(&delete, &[]).await.status(),
        StatusCode::FORBIDDEN
    );
    assert_eq!(
        site.post(&delete, &[ADA, ("sec-fetch-site", "cross-site")])
            .await
            .status(),
        StatusCode::FORBIDDEN
    );
    assert_eq!(
        site.post(&delete.replace("partner", "other"), &[ADA])
            .await
            .status(),
        StatusCode::NOT_FOUND
    );
    let read_only = Site::of(Dashboard::new(t.db.clone()))
        .await
        .page("?subscription=partner")
        .await;
    assert!(!read_only.contains("act="), "{read_only}");
    assert_eq!(
        statuses(&t, &dead).await,
        [
            Status::DeadLettered,
            Status::DeadLettered,
            Status::Published
        ]
    );
    assert_contains(&site.page("").await, &["2 subscriptions have dead letters"]);

    assert_contains(
        &site.page("?subscription=mail&act=retry&state=dead").await,
        &["only the subscription <b>mail</b>"],
    );
    let link = site
        .confirm("?subscription=mail&act=retry&state=dead")
        .await;
    assert_contains(
        &site.page(&link).await,
        &["Queued 1 event for retry", "Subscription <b>mail</b>"],
    );
    assert_eq!(
        statuses(&t, &dead).await,
        [Status::Pending, Status::DeadLettered, Status::Published]
    );
    assert_contains(&site.page("").await, &["1 subscription has dead letters"]);

    assert_contains(
        &site.page(&format!("?{delete}")).await,
        &["1 event is blocked by this dead letter"],
    );
    site.perform(&delete).await;
    assert_eq!(
        statuses(&t, &dead).await,
        [Status::Pending, Status::Published]
    );
    for (name, own, other) in [
        ("mail", "Retried 1 event", "Deleted"),
        ("partner", "Deleted 1 event", "Retried"),
    ] {
        let page = site
            .page(&format!("?subscription={name}&show=operations"))
            .await;
        assert!(page.contains(own) && !page.contains(other), "{page}");
        let row = format!(">{name}</a></td><td class=\"action\">{own}");
        assert_contains(&site.page("?show=operations").await, &[&row]);
    }
}

#[on_every_backend]
async fn a_subscription_resumes_only_its_own_pauses(t: TestDb) {
    let site = site(&t).await;
    deliver_to_subscriptions(&t).await;
    site.perform("subscription=mail&act=pause&topic=user").await;
    let event = write(&t, "user", "", "fine").await;
    deliver_to_subscriptions(&t).await;
    assert_eq!(
        statuses(&t, &event).await,
        [Status::Pending, Status::Published]
    );

    assert_contains(
        &site.page("?act=pause&topic=user").await,
        &["<b>all subscriptions</b>"],
    );
    site.perform("act=pause&topic=user").await;
    assert_contains(
        &site.page("?subscription=mail&act=resume&topic=user").await,
        &["Resume user?"],
    );
    site.perform("subscription=mail&act=resume&topic=user")
        .await;
    for link in [
        "?subscription=mail".to_owned(),
        format!("?subscription=mail&event={}", event.id),
    ] {
        let page = site.page(&link).await;
        assert_contains(
            &page,
            &[
                "applies to the whole outbox, so it cannot be resumed here",
                "href=\"?show=pauses\"",
            ],
        );
        assert!(!page.contains("act=resume"), "{page}");
    }
    let resume = "subscription=mail&act=resume&topic=user";
    assert_eq!(
        site.get(&format!("?{resume}")).await.status(),
        StatusCode::CONFLICT
    );
    assert_eq!(
        site.post(resume, &[ADA]).await.status(),
        StatusCode::CONFLICT
    );
    let log = site.page("?subscription=mail&show=operations").await;
    assert_eq!(
        (
            log.matches("Paused <code>").count(),
            log.matches(">whole outbox</span>").count()
        ),
        (2, 1),
        "{log}"
    );

    site.perform("act=resume&topic=user").await;
    deliver_to_subscriptions(&t).await;
    assert_eq!(statuses(&t, &event).await, [Status::Published; 2]);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_thousand_subscriptions_need_few_queries_and_small_pages(t: TestDb) {
    OutboxAdmin::new(t.db.clone())
        .create_subscription("customer")
        .await
        .unwrap();
    let name = if t.backend == Backend::Sqlite {
        "name || '-' || n"
    } else {
        "CONCAT(name, '-', n)"
    };
    let columns = "outbox, topics, revision, created_at, start_mode, is_started";
    t.execute(&format!(
        "INSERT INTO hare_subscription (name, {columns}) \
         SELECT {name}, {columns} FROM hare_subscription, {}",
        numbers(996)
    ))
    .await;
    let event = write(&t, "order.paid", "", "gone").await;
    deliver_to_subscriptions(&t).await;
    t.execute(&format!(
        "UPDATE hare_subscription SET created_at = {LONG_AGO}"
    ))
    .await;

    let mut db = t.another_pool(2).await;
    let statements = Statements::watch(&mut db);
    let site = Site::of(Dashboard::new(db)).await;
    for (link, rows, text) in [
        (String::new(), 10, "<b>997 subscriptions have no relay</b>"),
        (
            "?show=subscriptions".to_owned(),
            100,
            "Page 1 of 10 (1,000 subscriptions)",
        ),
        (
            "?show=subscriptions&state=unserved&page=10".to_owned(),
            97,
            "state=unserved&amp;page=9\"",
        ),
        (
            "?show=subscriptions&q=customer-99".to_owned(),
            8,
            "customer-996",
        ),
        (
            "?subscription=customer-996".to_owned(),
            0,
            "<span>Pending</span><strong>1</strong>",
        ),
        (
            format!("?event={}", event.id),
            100,
            "Delivered to 1 of 1,000 subscriptions",
        ),
    ] {
        let page = site.page(&link).await;
        assert_contains(&page, &[text]);
        assert_eq!(names(&page).len(), rows, "{link}");
        assert!(page.len() < 100_000, "{link}: {} bytes", page.len());
        let queries = statements.take_all();
        assert!(queries.len() < 50, "{link}: {queries:#?}");
    }

    // The event is pending in 997 subscriptions, so its rows span pages.
    let mut listed = BTreeSet::new();
    let mut link = "?show=events&state=pending".to_owned();
    for _ in 0..3 {
        let page = site.page(&link).await;
        let cells = page.split("<span class=\"in\"").skip(1);
        listed.extend(cells.map(|cell| between(cell, "events\">", "</a>").to_owned()));
        link = between(&page, "<a class=\"button\" href=\"", "\"").replace("&amp;", "&");
    }
    assert_eq!(listed.len(), 150);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_long_topic_list_is_shortened_and_counted(t: TestDb) {
    let admin = OutboxAdmin::new(t.db.clone());
    admin.create_subscription("customer").await.unwrap();
    let topics = Vec::from_iter((0..10_000).map(|number| format!("<topic>{number}")));
    let topics = serde_json::json!(topics);
    t.execute(&format!("UPDATE hare_subscription SET topics = '{topics}'"))
        .await;
    let site = site(&t).await;
    for link in ["", "?show=subscriptions", "?subscription=customer"] {
        let page = site.page(link).await;
        assert!(page.len() < 30_000, "{link}: {} bytes", page.len());
        assert_contains(&page, &["&lt;topic&gt;0, ", "... (10,000 in total)"]);
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn topics_without_a_subscription_are_listed_without_an_alert(t: TestDb) {
    for topic in ["order.paid", "<user>", "<user>"] {
        write(&t, topic, "", "fine").await;
    }
    let partner = Subscription::new("partner", MemoryDelivery::new()).topics(["order.*"]);
    let relay = OutboxRelay::with_subscriptions(t.db.clone()).subscribe(partner);
    relay.flush(10).await.unwrap();
    let site = site(&t).await;
    let list = "no subscription: <code>&lt;user&gt; (2)</code>";
    assert_contains(&site.page("").await, &[list, "No alerts"]);
    assert_contains(&site.page("?show=subscriptions").await, &[list]);
}

#[on_every_backend]
async fn the_audit_log_names_the_topics_of_the_handle(t: TestDb) {
    fill(&t).await;
    let admin = OutboxAdmin::new(t.db.clone())
        .operator("ada")
        .topics(["order.*"]);
    let all = hare_seaorm::relay::DeadLetterFilter::all();
    admin.dead_letters().remove(&all).await.unwrap();
    assert_contains(
        &site(&t)
            .await
            .page("?subscription=mail&show=operations")
            .await,
        &["Topic: order.*"],
    );
}
