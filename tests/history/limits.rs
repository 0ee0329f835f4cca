//! The limits on headers, on a pause's reason, on a listener's topics and on received webhooks.

use hare_seaorm::capture::{ContextHeaders, Extension, with_context};
use hare_seaorm::feed::Pulled;
use hare_seaorm::inbox::{WebhookError, WebhookVerifier};
use hare_seaorm::json::JsonText;
use hare_seaorm::{Error, LiveFeed, OutboxMessage, history, outbox};
use hare_seaorm_tests::subscriptions::{admin, assert_error};
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::sea_query::Expr;
use sea_orm::{EntityTrait, Set};
use serde_json::{Map, json};

use crate::entities::deliver;
use crate::library::{Library, add_shelf, shelf};

/// Returns as many headers as an event can have.
pub(crate) fn full_context() -> ContextHeaders {
    let add = |headers: ContextHeaders, n: u32| headers.header(format!("h{n}"), &n);
    (0..10_000).try_fold(ContextHeaders::new(), add).unwrap()
}

fn message() -> OutboxMessage {
    OutboxMessage::new("archive.mail", &1).unwrap()
}

#[test]
fn a_header_name_has_at_most_255_characters() {
    let (longest, too_long) = ("é".repeat(255), "é".repeat(256));
    drop(message().header(longest, &1).unwrap());
    let extension: Extension = Extension::new();
    for result in [
        message().header(&too_long, &1).map(drop),
        ContextHeaders::new().header(&too_long, &1).map(drop),
        extension.header(&too_long, &1).map(drop),
    ] {
        assert_error(result, &["256 characters", "255"]);
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_event_has_at_most_10_000_headers(t: Library) {
    let full = full_context().header("h0", "replaced").unwrap();
    assert_error(full.clone().header("more", &1), &["10000"]);
    let written = with_context(full.clone(), outbox::enqueue(&t.db, message())).await;
    let headers = written.unwrap().event.headers;
    assert!(
        headers
            .as_str()
            .ends_with(r#""h9999":9999,"h0":"replaced"}"#)
    );
    with_context(full.clone(), add_shelf(&t.db, "cellar")).await;

    let one_more = outbox::enqueue(&t.db, message().header("more", &1).unwrap());
    assert_error(
        with_context(full.clone(), one_more).await.map(drop),
        &["10000"],
    );
    let attic = shelf::ActiveModel {
        room: Set("attic".to_owned()),
        ..Default::default()
    };
    let inner = ContextHeaders::new().header("more", &1).unwrap();
    let nested = with_context(full, with_context(inner, attic.insert(&t.db)));
    let error = nested.await.unwrap_err();
    assert!(matches!(
        Error::find(&error),
        Some(Error::Validation { .. })
    ));
    assert_eq!(shelf::Entity::find().all(&t.db).await.unwrap().len(), 1);
}

#[on_backends(sqlite)]
async fn stored_headers_beyond_the_limits_are_read_and_delivered(t: Library) {
    let long = "n".repeat(1000);
    let names = (0..30_000).map(|n| format!("h{n}")).chain([long.clone()]);
    let headers = JsonText::of(&Map::from_iter(names.map(|name| (name, json!(1))))).unwrap();
    let headers = Expr::val(headers.as_str());
    outbox::enqueue(&t.db, message()).await.unwrap();
    add_shelf(&t.db, "cellar").await;
    let events = outbox::Entity::update_many().col_expr(outbox::Column::Headers, headers.clone());
    events.exec(&t.db).await.unwrap();
    let changes = history::Entity::update_many().col_expr(history::Column::Headers, headers);
    changes.exec(&t.db).await.unwrap();

    assert_eq!(deliver(&t.db).await, 1);
    let changes = history::with_header(&long, &1, &t.db).await.unwrap();
    history::undo(&changes, &t.db).await.unwrap();
    assert_eq!(shelf::Entity::find().all(&t.db).await.unwrap(), []);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_reason_has_at_most_4_000_characters(t: TestDb) {
    let admin = admin(&t);
    admin.pause("a").reason("😀".repeat(4000)).await.unwrap();
    let result = admin.pause("b").reason("x".repeat(4001)).await;
    assert_error(result, &["`reason`", "4000"]);
    assert_eq!(admin.pauses().await.unwrap().len(), 1);
}

/// Returns 10,000 patterns, of which 500 are prefixes.
fn patterns(start: &str) -> Vec<String> {
    let pattern = |n: u32| format!("{start}{n}.{}", if n < 500 { "*" } else { "x" });
    (0..10_000).map(pattern).collect()
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_listener_and_a_pull_have_the_topic_limits_of_a_subscription(t: TestDb) {
    let feed = LiveFeed::new(t.db.clone());
    let _listener = feed.listen().topics(patterns("a")).start().await.unwrap();
    let (Pulled::Reload { position, .. } | Pulled::Events { position, .. }) =
        feed.pull("", patterns("a"), 10).await.unwrap();
    let event = OutboxMessage::new("a9999.x", &1).unwrap();
    outbox::enqueue(&t.db, event).await.unwrap();
    let pulled = feed.pull(&position, patterns("a"), 10).await.unwrap();
    assert!(matches!(pulled, Pulled::Events { events, .. } if events.len() == 1));

    let prefixes = (0..501).map(|n| format!("{n}.*")).collect();
    for (topics, limit) in [
        ([patterns("a"), vec!["b".to_owned()]].concat(), "10000"),
        (prefixes, "500"),
        (vec!["t".repeat(256)], "255"),
    ] {
        let listener = feed.listen().topics(&topics).start().await;
        assert_error(listener.map(drop), &["`topics`", limit]);
        assert_error(feed.pull("", &topics, 10).await.map(drop), &[limit]);
    }
}

#[on_backends(sqlite)]
async fn the_largest_list_of_topics_can_be_replaced(t: TestDb) {
    let admin = admin(&t);
    let create = admin.create_subscription("all").topics(patterns("a"));
    create.await.unwrap();
    let replace = admin.set_subscription_topics("all", patterns("b"));
    assert_eq!(replace.await.unwrap(), 0);
}

#[test]
fn a_webhook_is_refused_before_its_oversized_part_is_verified() {
    let verify = |signatures: usize, body: &[u8]| {
        let signatures = vec![format!("v1,{}=", "A".repeat(43)); signatures].join(" ");
        let headers = [
            ("webhook-id", "1"),
            ("webhook-timestamp", "1"),
            ("webhook-signature", signatures.as_str()),
        ];
        let verifier = WebhookVerifier::standard(["c2VjcmV0"]).unwrap();
        verifier.verify(headers, body).unwrap_err()
    };
    // A delivery sends at most this many signatures.
    assert_eq!(verify(1000, b"{}"), WebhookError::WrongSignature);
    assert_eq!(
        verify(2000, b"{}").to_string(),
        "the header `webhook-signature` exceeds the limit of 65536 bytes"
    );
    // Nothing reads these zeroed pages, so they take no memory.
    assert_eq!(
        verify(1, &vec![0; (1 << 30) + 1]).to_string(),
        "the body exceeds the limit of 1073741824 bytes"
    );
}
