//! Searches accept text as people type or paste it, and long lists can be read to their end.

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::{OutboxMessage, outbox};
use hare_seaorm_tests::{Backend, TestDb, on_every_backend};
use serde_json::json;

use crate::site::{Site, assert_contains, between, encode, link, unescape, user_from_header};

#[on_every_backend]
async fn spaces_around_punctuation_do_not_matter(t: TestDb) {
    for (order, user) in [(17, "barbara"), (18, " barbara")] {
        let payload = json!({"order": order, "lines": [order, 2], "note": "a b"});
        let message = OutboxMessage::new("paid", &payload).unwrap();
        let message = message.header("user", user).unwrap();
        outbox::enqueue(&t.db, message).await.unwrap();
    }
    let site = Site::of(Dashboard::new(t.db.clone())).await;
    for (field, text, expected) in [
        ("body", r#""order": 17"#, 1),
        ("body", r#""order":17"#, 1),
        ("body", "\"lines\": [\n  17,\n  2\n]", 1),
        ("body", r#""note": "a b""#, 2),
        ("body", "1 7", 0),
        ("header", "user = barbara", 1),
        ("header", r#"user = "barbara""#, 1),
        ("header", r#"user=" barbara""#, 1),
    ] {
        let page = (site.page(&format!("?show=events&{field}={}", encode(text)))).await;
        assert_eq!(page.matches("<article>").count(), expected, "{text}");
    }
    for field in ["q", "body"] {
        let page = site
            .page(&format!("?show=events&{field}=user+%3D+barbara"))
            .await;
        let page = site.page(&link(&page, "Search for this header")).await;
        assert_eq!(page.matches("<article>").count(), 1);
    }

    let padded = format!("?event={}", t.outbox().await[1].id);
    let page = site
        .page(&link(&site.page(&padded).await, " barbara<"))
        .await;
    assert_contains(between(&page, "<article>", "</main>"), &[&padded]);
    assert_eq!(page.matches("<article>").count(), 1);
}

#[on_every_backend]
async fn a_nul_is_no_server_error(t: TestDb) {
    let message = OutboxMessage::new("paid", &1).unwrap();
    outbox::enqueue(&t.db, message).await.unwrap();
    let site = Site::of(Dashboard::new(t.db.clone()).operator(user_from_header)).await;
    let expected = if t.backend == Backend::Postgres {
        400
    } else {
        200
    };
    for field in ["q", "topic", "exact_topic", "key", "body", "header"] {
        let response = site.get(&format!("?show=events&{field}=a%00=b%00")).await;
        assert_eq!(response.status(), expected, "{field}");
    }
    let form = "act=pause&topic=a&reason=a%00b";
    let response = site.post(form, &[("x-user", "ada")]).await;
    assert!(!response.status().is_server_error());
}

#[on_every_backend]
async fn the_audit_log_has_pages(t: TestDb) {
    let admin = OutboxAdmin::new(t.db.clone());
    for number in 0..103 {
        admin.pause(format!("topic-{number}")).await.unwrap();
    }
    t.execute("UPDATE hare_operation SET began_at = '2020-01-01 00:00:00'")
        .await;
    let site = Site::of(Dashboard::new(t.db.clone())).await;
    let first = site.page("?show=operations").await;
    let next = between(&first, "<a class=\"button\" href=\"", "\" rel=\"next\"");
    let second = site.page(&unescape(next)).await;
    assert!(!second.contains("rel=\"next\""));
    for number in 0..103 {
        let entry = format!("<code>topic-{number}</code>");
        assert_ne!(first.contains(&entry), second.contains(&entry), "{entry}");
    }
}
