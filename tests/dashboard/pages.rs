//! The content of the dashboard's pages.

use std::time::Duration;

use axum::http::StatusCode;
use chrono::{TimeDelta, Utc};
use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::capture::{ContextHeaders, with_context};
use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::{MemoryDelivery, OutboxMessage, OutboxRelay, Subscription, outbox};
use hare_seaorm_tests::shop::widget;
use hare_seaorm_tests::{Backend, Shop, TestDb, on_backends, on_every_backend};
use sea_orm::sea_query::Expr;
use sea_orm::{EntityTrait, Set};

use crate::site::{Site, assert_contains, between, deliver, picky_receiver, write};

/// Sets these timestamp columns of all events to `ago` before now.
async fn set_times(t: &TestDb, columns: &[outbox::Column], ago: TimeDelta) {
    let time = Utc::now() - ago;
    let time = match t.backend {
        // The library's timestamp format for SQLite.
        Backend::Sqlite => Expr::value(time.format("%Y-%m-%d %H:%M:%S%.6f+00:00").to_string()),
        _ => Expr::value(time),
    };
    let mut update = outbox::Entity::update_many();
    for column in columns {
        update = update.col_expr(*column, time.clone());
    }
    update.exec(&t.db).await.unwrap();
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_overview_shows_alerts_for_failed_events(t: TestDb) {
    let site = Site::of(Dashboard::new(t.db.clone())).await;
    assert_contains(
        &site.page("").await,
        &["No alerts", "No undelivered events", "No charts yet"],
    );
    for (topic, payload) in [
        ("mail.a", "gone"),
        ("mail.b", "gone"),
        ("payment", "busy"),
        ("order", "fine"),
    ] {
        write(&t, topic, "", payload).await;
    }
    deliver(&t).await;
    write(&t, "order", "", "new").await;
    // Use a new dashboard, because statistics are cached briefly.
    let page = Site::of(Dashboard::new(t.db.clone())).await.page("").await;
    assert_contains(
        &page,
        &[
            "<b>2 dead letters</b> to retry or delete",
            "<strong>2</strong>",
            "the bank answered 503",
            "no such address, see amqp://\u{2026}@mail/\u{2026}",
            "mail.a and 1 more",
        ],
    );
    assert!(!page.contains("s3cret"), "{page}");
    // A count links to the events that it counts.
    let link = between(&page, "data-label=\"Dead letters\"><a href=\"", "\"");
    let listed = site.page(&link.replace("&amp;", "&")).await;
    assert_eq!(listed.matches("<article>").count(), 2, "{listed}");
}

#[on_every_backend]
async fn the_charts_cover_the_last_hour_of_retained_events(t: TestDb) {
    write(&t, "order", "", "fine").await;
    deliver(&t).await;
    set_times(
        &t,
        &[outbox::Column::CreatedAt, outbox::Column::PublishedAt],
        TimeDelta::hours(2),
    )
    .await;
    for payload in ["fine", "busy", "busy", "busy", "busy"] {
        write(&t, "order", "", payload).await;
    }
    deliver(&t).await;
    let page = Site::of(Dashboard::new(t.db.clone())).await.page("").await;
    // Sum over all minutes, because the events can fall into any of them.
    let minutes = page
        .split("<title>")
        .skip(2)
        .map(|tooltip| between(tooltip, ": ", "</title>"));
    let sum = |label: &str| -> (usize, u64) {
        let numbers = minutes.clone().filter(|tooltip| tooltip.contains(label));
        let numbers: Vec<u64> = numbers
            .map(|tooltip| {
                tooltip
                    .split(", ")
                    .find(|part| part.ends_with(label))
                    .unwrap()
                    .split(' ')
                    .next()
                    .unwrap()
                    .parse()
                    .unwrap()
            })
            .collect();
        (numbers.len(), numbers.iter().sum())
    };
    assert_eq!(
        (sum("delivered"), sum("written"), sum("pending").0),
        ((60, 1), (60, 5), 60),
        "{page}"
    );
    assert!(
        page.contains("aria-label=\"Pending in the last hour; now 4 pending\""),
        "{page}"
    );
}

#[on_every_backend]
async fn a_backlog_alert_links_to_the_oldest_event(t: TestDb) {
    let event = write(&t, "order", "", "fine").await;
    let site = Site::of(Dashboard::new(t.db.clone())).await;
    assert_contains(&site.page("").await, &["No alerts"]);
    set_times(&t, &[outbox::Column::CreatedAt], TimeDelta::minutes(10)).await;
    let page = Site::of(Dashboard::new(t.db.clone())).await.page("").await;
    assert_contains(
        &page,
        &[
            "<b>order</b> has a backlog: its oldest pending event was due",
            "10 min ago",
        ],
    );
    let link = between(&page, "</p><a class=\"button\" href=\"", "\"");
    assert_eq!(link, format!("?event={}", event.id));
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_retry_alert_shows_the_topic_and_the_error(t: TestDb) {
    write(&t, "order", "", "busy").await;
    deliver(&t).await;
    let page = Site::of(Dashboard::new(t.db.clone())).await.page("").await;
    assert_contains(
        &page,
        &["<b>1 event is retrying</b> in order: <q>the bank answered 503</q>"],
    );
}

#[on_every_backend]
async fn a_deferred_event_is_shown_as_retrying(t: TestDb) {
    let event = write(&t, "order", "", "fine").await;
    let delivery = MemoryDelivery::new();
    delivery.fail_next_with(DeliveryError::throttled(
        "slow down",
        Duration::from_secs(600),
    ));
    OutboxRelay::new(t.db.clone(), delivery)
        .poll_once()
        .await
        .unwrap();
    let dashboard = Dashboard::new(t.db.clone()).operator(|_| Some("ada".to_owned()));
    let site = Site::of(dashboard).await;
    let overview = site.page("").await;
    assert_contains(
        &overview,
        &["<b>1 event is retrying</b> in order: <q>deferred: slow down</q>"],
    );
    let list = site.page("?show=events&state=retrying").await;
    assert_contains(&list, &["<span class=\"chip warn\">retrying</span>"]);
    let page = site.page(&format!("?event={}", event.id)).await;
    assert_contains(
        &page,
        &[
            "cannot take this event yet",
            "Retry now",
            "<b>Deferred</b>",
            "Next retry",
        ],
    );
}

#[on_every_backend]
async fn events_with_the_same_error_are_grouped_across_topics(t: TestDb) {
    for (topic, payload) in [
        ("order", "busy"),
        ("payment", "busy"),
        ("order", "gone"),
        ("order", "fine"),
    ] {
        write(&t, topic, "", payload).await;
    }
    deliver(&t).await;
    let site = Site::of(Dashboard::new(t.db.clone())).await;
    let page = site.page("").await;
    assert_contains(
        &page,
        &["<b>2 events are retrying</b> in order and 1 more: <q>the bank answered 503</q>"],
    );
    let link = between(&page, "</q></p><a class=\"button\" href=\"", "\"");
    let listed = site.page(&link.replace("&amp;", "&")).await;
    assert_eq!(listed.matches("<article>").count(), 2, "{listed}");
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_event_page_lists_each_failed_attempt(t: TestDb) {
    let event = write(&t, "order", "", "busy").await;
    for _ in 0..2 {
        deliver(&t).await;
        assert_eq!(
            OutboxAdmin::new(t.db.clone())
                .retry_waiting()
                .await
                .unwrap(),
            1
        );
    }
    let page = Site::of(Dashboard::new(t.db.clone()))
        .await
        .page(&format!("?event={}", event.id))
        .await;
    assert_contains(
        &page,
        &["<b>Attempt 1 failed</b>", "<b>Attempt 2 failed</b>"],
    );
    assert_eq!(
        page.matches("<p class=\"error\">the bank answered 503</p>")
            .count(),
        1,
        "a repeated error is shown once: {page}"
    );
    t.execute("DELETE FROM hare_attempt").await;
    let page = Site::of(Dashboard::new(t.db.clone()))
        .await
        .page(&format!("?event={}", event.id))
        .await;
    assert_contains(&page, &["<b>Failed 2 times</b>"]);
}

#[on_backends(sqlite)]
async fn a_missing_table_is_reported_until_it_exists(t: TestDb) {
    t.execute("ALTER TABLE hare_attempt RENAME TO hidden").await;
    let site = Site::of(Dashboard::new(t.db.clone())).await;
    let response = site.get("").await;
    assert_eq!(response.status(), 500);
    let page = response.text().await.unwrap();
    assert_contains(&page, &["hare_attempt", "recommended_migrations"]);
    t.execute("ALTER TABLE hidden RENAME TO hare_attempt").await;
    assert_contains(&site.page("").await, &["No alerts"]);
}

#[on_every_backend]
async fn events_are_found_by_text_topic_key_state_and_id(t: TestDb) {
    let site = Site::of(Dashboard::new(t.db.clone())).await;
    let dead = write(&t, "mail.sent", "Customer:7", "gone").await;
    let blocked = write(&t, "mail.sent", "Customer:7", "fine").await;
    write(&t, "payment", "Customer:70", "busy").await;
    write(&t, "order", "", "fine").await;
    deliver(&t).await;
    for (link, events) in [
        ("?show=events", 4),
        ("?show=events&q=MAIL", 2),
        ("?show=events&q=customer:7", 3),
        ("?show=events&key=Customer:7", 2),
        ("?show=events&q=503", 1),
        ("?show=events&q=%25", 0),
        ("?show=events&topic=mail.*", 2),
        ("?show=events&topic=mail", 0),
        ("?show=events&state=pending", 2),
        ("?show=events&state=retrying", 1),
        ("?show=events&state=dead", 1),
        ("?show=events&state=delivered", 1),
        ("?show=events&state=dead&q=503", 0),
        ("?show=events&body=GONE", 1),
        ("?show=events&body=fine&topic=order", 1),
        ("?show=events&state=retrying&body=busy", 1),
        ("?show=events&body=_", 0),
    ] {
        let page = site.page(link).await;
        assert_eq!(page.matches("<article>").count(), events, "{link}: {page}");
    }
    let nothing = site.page("?show=events&q=gone").await;
    assert_contains(
        &nothing,
        &["No matching events", "href=\"?show=events&amp;body=gone\""],
    );
    let by_id = site.get(&format!("?show=events&q={}", dead.id)).await;
    assert_eq!(by_id.status(), StatusCode::SEE_OTHER);
    let page = site
        .page(by_id.headers()["location"].to_str().unwrap())
        .await;
    assert_contains(
        &page,
        &[
            "became a dead letter after 1 attempt",
            "<b>Became a dead letter</b>",
            "Blocks its ordering key",
            "no such address",
        ],
    );

    let page = site.page(&format!("?event={}", blocked.id)).await;
    assert_contains(
        &page,
        &[
            "This event is blocked by",
            "Blocking event: mail.sent</h3><p>Last error: <q>no such address",
        ],
    );
    let blocker = between(&page, "This event is blocked by <a href=\"?event=", "\"");
    assert_eq!(blocker, dead.id.to_string());
    assert_eq!(
        site.get("?event=018f0000-0000-7000-8000-000000000001")
            .await
            .status(),
        StatusCode::NOT_FOUND
    );
    assert_eq!(
        site.get("?show=events&topic=a*b").await.status(),
        StatusCode::BAD_REQUEST
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_change_shows_its_differences_user_and_reason(t: Shop) {
    let site = Site::of(Dashboard::new(t.db.clone())).await;
    let new = widget::both::ActiveModel {
        name: Set("Teapot".to_owned()),
        ..Default::default()
    };
    let inserted = new.insert(&t.db).await.unwrap();
    let headers = ContextHeaders::new()
        .header("user", "barbara")
        .unwrap()
        .header("reason", "winter sale")
        .unwrap();
    let mut renamed: widget::both::ActiveModel = inserted.into();
    renamed.name = Set("Samovar".to_owned());
    with_context(headers, renamed.update(&t.db)).await.unwrap();
    let listed = site.page("?show=events").await;
    assert_contains(
        &listed,
        &[
            "name <del>Teapot</del> <ins>Samovar</ins>",
            "<i>user</i> barbara",
            "winter sale",
            "name <b>Teapot</b>",
        ],
    );
    let id = t.outbox().await[1].id;
    let page = site.page(&format!("?event={id}")).await;
    assert_contains(
        &page,
        &[
            "<th>Before</th>",
            "<td class=\"before\">Teapot</td><td class=\"after\">Samovar</td>",
            ">barbara</a></dd>",
            "name <b>Teapot</b>",
        ],
    );
}

#[on_every_backend]
async fn a_change_without_a_before_image_has_no_before_column(t: Shop) {
    let new = widget::after::ActiveModel {
        name: Set("Teapot".to_owned()),
        ..Default::default()
    };
    let inserted = new.insert(&t.db).await.unwrap();
    let mut renamed: widget::after::ActiveModel = inserted.into();
    renamed.name = Set("Samovar".to_owned());
    renamed.update(&t.db).await.unwrap();
    let id = t.outbox().await[1].id;
    let page = Site::of(Dashboard::new(t.db.clone()))
        .await
        .page(&format!("?event={id}"))
        .await;
    assert_contains(
        &page,
        &[
            "<th>After</th>",
            "<th scope=\"row\">name</th><td class=\"after\">Samovar</td>",
        ],
    );
    assert!(
        !page.contains("<th>Before</th>") && !page.contains("<td class=\"before\">"),
        "{page}"
    );
}

#[on_every_backend]
async fn untrusted_text_is_escaped(t: TestDb) {
    let hostile = "\"><script>alert(1)</script><img src=x onerror='alert(2)'>{}\u{202e}";
    let event = write(&t, hostile, hostile, &format!("gone {hostile}")).await;
    deliver(&t).await;
    t.execute("UPDATE hare_outbox SET last_error = topic").await;
    let site = Site::of(Dashboard::new(t.db.clone()).operator(crate::site::user_from_header)).await;
    let encoded: String = hostile.bytes().map(|byte| format!("%{byte:02x}")).collect();
    for link in [
        String::new(),
        "?show=events".to_owned(),
        format!("?event={}", event.id),
        format!("?show=events&q={encoded}&key={encoded}&state=dead"),
        format!("?act=retry&state=dead&q={encoded}"),
        format!("?act=pause&topic={encoded}"),
        "?show=topics".to_owned(),
        format!("?show=events&exact_topic={encoded}"),
        format!("?act=pause&exact_topic={encoded}%3F"),
    ] {
        let page = site.page(&link).await;
        assert!(
            page.contains("&lt;script&gt;alert(1)"),
            "{link} does not show it: {page}"
        );
        assert!(
            !page.contains("<script>")
                && !page.contains("<img src=x")
                && !page.contains('\u{202e}'),
            "{link}: {page}"
        );
    }
}

#[on_backends(sqlite)]
async fn pages_have_security_headers_and_load_only_their_own_assets(t: TestDb) {
    let site = Site::of(Dashboard::new(t.db.clone())).await;
    let page = site.get("").await;
    let header = |name: &str| page.headers()[name].to_str().unwrap().to_owned();
    assert!(
        header("content-security-policy")
            .starts_with("default-src 'none'; style-src 'self'; script-src 'self'")
    );
    assert_eq!(
        (
            header("x-content-type-options").as_str(),
            header("cache-control").as_str()
        ),
        ("nosniff", "no-store")
    );
    let page = page.text().await.unwrap();
    for file in ["hare.svg", "dashboard.css", "dashboard.js"] {
        assert!(page.contains(&format!("\"?file={file}")), "{page}");
        assert_eq!(
            site.get(&format!("?file={file}")).await.status(),
            StatusCode::OK
        );
    }
    assert!(
        !page.contains("://") && !page.contains("style=") && !page.contains("<script>"),
        "{page}"
    );
    assert_eq!(
        site.get("?file=../mod.rs").await.status(),
        StatusCode::NOT_FOUND
    );
}

#[on_every_backend]
async fn each_outbox_has_its_own_pages(t: Shop) {
    t.create_outboxes().await;
    t.insert_event("audit_outbox", &[("topic", "'of.the.other'".to_owned())])
        .await
        .unwrap();
    write(&t, "of.the.first", "", "a").await;
    let site =
        Site::of(Dashboard::new(t.db.clone()).tables(["hare_outbox", "audit_outbox", "none"]))
            .await;
    let first = site.page("?show=events").await;
    assert!(
        first.contains("of.the.first") && !first.contains("of.the.other"),
        "{first}"
    );
    let other = site.page("?show=events&outbox=audit_outbox").await;
    assert!(
        other.contains("of.the.other") && !other.contains("of.the.first"),
        "{other}"
    );
    assert_contains(&other, &["?outbox=audit_outbox&amp;event="]);
    let missing = site.get("?outbox=none").await;
    assert_eq!(missing.status(), StatusCode::INTERNAL_SERVER_ERROR);
    assert_contains(
        &missing.text().await.unwrap(),
        &["Cannot read the outbox", "`none`"],
    );
}

#[on_backends(mariadb, mysql)]
async fn a_search_is_exact_in_a_database_of_another_charset(t: TestDb) {
    t.execute("ALTER TABLE hare_outbox MODIFY last_error text CHARACTER SET latin1")
        .await;
    write(&t, "mail", "🚫", "a").await;
    write(&t, "mail", "✅🎉", "b").await;
    let site = Site::of(Dashboard::new(t.db.clone())).await;
    assert_eq!(
        site.page("?show=events&q=%F0%9F%9A%AB")
            .await
            .matches("<article>")
            .count(),
        1
    );
}

#[on_every_backend]
async fn a_search_pages_through_a_large_table(t: TestDb) {
    // More than the 20,000 pending events that the overview reads.
    const EVENTS: usize = 21_200;
    let wanted = write(&t, "the.oldest", "Needle:1", "fine").await;
    deliver(&t).await;
    let numbers = "WITH RECURSIVE numbers (n) AS \
                   (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < 400)";
    let insert = "INSERT INTO hare_outbox (id, topic, payload, headers, published_at, sequence)";
    // A search covers at most 50,000 sequences per query, so this gap takes it 200 queries.
    let sequence = "10000000 + a.n * 400 + b.n";
    let from = "FROM numbers AS a, numbers AS b WHERE a.n <= 53";
    let rows = match t.backend {
        Backend::Postgres => format!(
            "{numbers} {insert} SELECT gen_random_uuid(), 't', '{{}}', '{{}}', now(), \
             {sequence} {from}"
        ),
        Backend::MariaDb | Backend::MySql => format!(
            "{insert} {numbers} SELECT unhex(lpad(hex(a.n * 1000 + b.n), 32, '0')), \
             't', '{{}}', '{{}}', UTC_TIMESTAMP(6), {sequence} {from}"
        ),
        Backend::Sqlite => format!(
            "{numbers} {insert} SELECT randomblob(16), 't', '{{}}', '{{}}', \
             strftime('%Y-%m-%d %H:%M:%f000+00:00', 'now'), {sequence} {from}"
        ),
    };
    t.execute(&rows).await;
    assert_eq!(t.count("hare_outbox").await as usize, EVENTS + 1);
    let site = Site::of(Dashboard::new(t.db.clone())).await;
    let mut page = site.page("?show=events&q=needle").await;
    while page.contains("rel=\"next\"") {
        assert!(
            page.contains("Older events have not been searched yet"),
            "{page}"
        );
        let link =
            between(&page, "<a class=\"button\" href=\"", "\" rel=\"next\"").replace("&amp;", "&");
        page = site.page(&link).await;
    }
    assert!(page.contains(&format!("event={}", wanted.id)), "{page}");
    // More events are pending than the overview counts, and the page says so.
    t.execute("UPDATE hare_outbox SET published_at = NULL WHERE sequence > 1")
        .await;
    assert_contains(
        &site.page("").await,
        &[
            "<strong>21,200</strong>",
            "counts cover only 20,000 of the pending events",
        ],
    );
    assert_eq!(
        site.page("?show=events&state=pending")
            .await
            .matches("<article>")
            .count(),
        50
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn cached_statistics_do_not_link_to_another_event_with_the_same_sequence(t: TestDb) {
    let late = write(&t, "mail", "", "a").await;
    t.execute("UPDATE hare_outbox SET created_at = '2020-01-01 00:00:00'")
        .await;
    let site = Site::of(Dashboard::new(t.db.clone())).await;
    let link = |event: &outbox::Model| format!("event={}", event.id);
    assert!(site.page("").await.contains(&link(&late)));
    t.execute("DELETE FROM hare_outbox").await;
    let new = write(&t, "other", "", "b").await;
    t.execute(&format!(
        "UPDATE hare_outbox SET sequence = {}",
        late.sequence
    ))
    .await;
    assert!(!site.page("").await.contains(&link(&new)));
}

#[on_backends(sqlite)]
async fn a_row_shows_the_response_body_and_the_users_headers_and_links_its_key(t: TestDb) {
    let mut message = OutboxMessage::new("order", "gone").unwrap();
    for name in ["hare-a", "hare-b", "traceparent", "trace_id"] {
        message = message.header(name, "7").unwrap();
    }
    let enqueued = outbox::enqueue(&t.db, message.ordering_key("k5")).await;
    let event = enqueued.unwrap().event;
    write(&t, "order", "k592", "fine").await;
    deliver(&t).await;
    let error = format!(
        "https://partner.test answered 422: {}no seat",
        "a/".repeat(60)
    );
    t.execute(&format!("UPDATE hare_outbox SET last_error = '{error}'"))
        .await;
    let site = Site::of(Dashboard::new(t.db.clone())).await;

    let list = site.page("?show=events&state=dead").await;
    assert_contains(&list, &[&error]);
    assert_eq!(
        between(&list, "<span class=\"by\">", "</span><span class=\"key\">"),
        "<span><i>trace_id</i> 7</span>"
    );
    let link = between(&list, "<span class=\"key\"><a href=\"", "\"");
    let of_key = site.page(&link.replace("&amp;", "&")).await;
    assert_eq!(of_key.matches("<article>").count(), 1, "{of_key}");
    assert_contains(&of_key, &["Exact key <input name=\"key\" value=\"k5\""]);
    let page = site.page(&format!("?event={}", event.id)).await;
    assert_contains(between(&page, "Delivery status", "</section>"), &[&error]);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_old_event_links_to_the_events_of_its_transaction(t: TestDb) {
    let id = uuid::Uuid::now_v7();
    let headers = format!(r#"'{{"{}":"{id}"}}'"#, outbox::TRANSACTION_ID_HEADER);
    for (sequence, headers) in [
        (1, &*headers),
        (2, "'{}'"),
        (3, &*headers),
        (9_000_000, &*headers),
    ] {
        let columns = [
            ("sequence", sequence.to_string()),
            ("headers", headers.to_owned()),
        ];
        t.insert_event("hare_outbox", &columns).await.unwrap();
    }
    let events = t.outbox().await;
    let site = Site::of(Dashboard::new(t.db.clone())).await;
    let page = site.page(&format!("?event={}", events[1].id)).await;
    assert!(!page.contains("<h2>Transaction"), "{page}");

    let page = site.page(&format!("?event={}", events[0].id)).await;
    let link = between(&page, "<h2>Transaction</h2><p><a href=\"", "\"");
    let list = site.page(&link.replace("&amp;", "&")).await;
    assert_eq!(list.matches("<article>").count(), 2, "{list}");
    assert_contains(&list, &["Much newer events are not covered"]);
    let invalid = site.get("?show=events&transaction=7").await;
    assert_eq!(invalid.status(), StatusCode::BAD_REQUEST);
}

#[on_every_backend]
async fn the_main_pages_work_with_and_without_subscriptions(t: TestDb) {
    let dead = write(&t, "mail", "a", "gone").await.id;
    write(&t, "mail", "a", "fine").await;
    write(&t, "bank", "b", "busy").await;
    write(&t, "order", "c", "fine").await;
    OutboxAdmin::new(t.db.clone()).pause("sms").await.unwrap();
    let event = format!("event={dead}");
    let visit = async |scope: &str, pages: &[(&str, &str)]| {
        let site = Site::of(Dashboard::new(t.db.clone())).await;
        for (link, text) in pages {
            assert_contains(&site.page(&format!("?{link}{scope}")).await, &[text]);
        }
    };
    let common = [
        ("", "<code>sms</code> was paused"),
        ("show=events", ">order</a>"),
        ("show=events&state=pending", ">bank</a>"),
        ("show=topics", ">mail</a>"),
        ("show=pauses", "<code>sms</code> was paused"),
        ("show=operations", "Paused <code>sms</code>"),
        (&event, "Timeline"),
    ];
    visit("", &common).await;

    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .retry_base(Duration::from_hours(1))
        .subscribe(Subscription::new("picky", picky_receiver()));
    relay.flush(10).await.unwrap();
    let by_state = [
        ("show=events&state=retrying", "the bank answered 503"),
        ("show=events&state=dead", "no such address"),
        ("show=events&state=delivered", ">order</a>"),
    ];
    for scope in ["", "&subscription=picky"] {
        visit(scope, &[&common[..], &by_state].concat()).await;
    }
    visit("", &[("show=subscriptions", "Dead letters (1)")]).await;
}
