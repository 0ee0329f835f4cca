//! Sloppy responses, values as people type them, and hosts without CA certificates.

use std::time::Duration;

use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::delivery::webhook::{ClientBuilder, Target};
use hare_seaorm::inbox::WebhookVerifier;
use hare_seaorm::testing::event;
use hare_seaorm::{OutboxDelivery, WebhookDelivery, outbox};
use hare_seaorm_tests::within;
use serde_json::json;
use tokio::io::AsyncReadExt;
use tokio::sync::mpsc;

use super::failures::{allow_loopback, http, respond, with_target};
use super::receiver::{IntoReply, Peer, Receiver};
use super::{send, with_headers};

async fn error_of(delivery: &WebhookDelivery, topic: &str) -> DeliveryError {
    within(delivery.deliver(&event(topic, &1)))
        .await
        .unwrap_err()
}

#[tokio::test]
async fn a_success_with_a_sloppy_header_is_delivered() {
    for response in [
        "HTTP/1.1 200 OK\r\nx-policy: one;\r\n two\r\nconnection: close\r\n\r\n",
        "HTTP/1.1 200 OK\r\nx-frame-options : DENY\r\nconnection: close\r\n\r\n",
        "HTTP/1.1 200 OK\r\npowered by: php\r\nno colon\r\nconnection: close\r\n\r\n",
    ] {
        let peer = Peer::new(move |stream| respond(stream, response)).await;
        let fixed = WebhookDelivery::new(http(peer.address));
        let customised = fixed.clone().client(|_| ClientBuilder::new().no_proxy());
        for delivery in [fixed, customised, with_target(http(peer.address))] {
            send(&delivery, &event("a", &1)).await;
        }
    }
}

#[tokio::test]
async fn a_pause_or_an_open_circuit_spares_urls_with_another_query_or_user() {
    for status in [429_u16, 502] {
        let receiver = Receiver::responding(move |request| {
            let is_other = request.event.header("authorization").is_some();
            let is_healthy = is_other || request.path != "/hook?shop=1";
            let mut response = if is_healthy { 204 } else { status }.into_reply();
            response.headers_mut().insert("retry-after", 600.into());
            response
        })
        .await;
        let address = receiver.address;
        let delivery = WebhookDelivery::with_target(move |event: outbox::Model| {
            let url = match &*event.topic {
                "query" => format!("http://{address}/hook?shop=2"),
                "user" => format!("http://ada:pw@{address}/hook?shop=1"),
                _ => format!("http://{address}/hook?shop=1"),
            };
            std::future::ready(Ok::<_, std::io::Error>(Target::new(url)))
        })
        .url_policy(allow_loopback())
        .circuit_breaker(1, Duration::from_secs(600));
        assert!(!error_of(&delivery, "failing").await.is_untried());
        for topic in ["query", "user"] {
            send(&delivery, &event(topic, &1)).await;
        }
        assert!(error_of(&delivery, "failing").await.is_untried());
    }
}

#[tokio::test]
async fn status_429_pauses_the_endpoint_whatever_retry_after_says() {
    for (header, seconds, is_throttled) in [
        (Some("600.0"), 600, true),
        (Some("0"), 1, true),
        (Some("0.001"), 1, true),
        (Some("-1"), 1, true),
        (Some("Sun, 06 Nov 1994 08:49:37 GMT"), 1, true),
        (Some("soon"), 5, false),
        (Some("NaN"), 5, false),
        (None, 5, false),
    ] {
        let receiver = Receiver::responding(move |_| {
            let mut response = 429_u16.into_reply();
            if let Some(header) = header {
                let headers = response.headers_mut();
                headers.insert("retry-after", header.parse().unwrap());
            }
            response
        })
        .await;
        let pause = Duration::from_secs(seconds);
        let fixed = error_of(&WebhookDelivery::new(receiver.url("/")), "a").await;
        assert!(fixed.is_unavailable(), "{header:?}: {fixed:?}");
        assert_eq!(fixed.wait(), is_throttled.then_some(pause), "{header:?}");

        let delivery = with_target(receiver.url("/"));
        let first = error_of(&delivery, "a").await;
        assert_eq!(first.is_throttled(), is_throttled, "{header:?}: {first:?}");
        let second = error_of(&delivery, "a").await;
        assert!(second.is_throttled(), "{header:?}: {second:?}");
        let expected = pause - Duration::from_secs(1)..=pause;
        assert!(expected.contains(&second.wait().unwrap()), "{second:?}");
    }
}

/// An HTTP/1 server would trim the values, so this test reads the bytes of the request.
#[tokio::test]
async fn header_values_are_sent_without_surrounding_whitespace() {
    let (sender, mut heads) = mpsc::unbounded_channel();
    let peer = Peer::new(move |mut stream| {
        let sender = sender.clone();
        async move {
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                head.push(stream.read_u8().await.unwrap());
            }
            sender.send(String::from_utf8(head).unwrap()).unwrap();
        }
    })
    .await;
    let target = Target::new(http(peer.address)).header("x-target", " a b\n");
    let delivery = WebhookDelivery::new(target).header("x-delivery", "a b ");
    delivery.check().unwrap();
    let mut sent = with_headers(json!({"x-event": "\ta b "}));
    sent.idempotency_key = Some(" a b".to_owned());
    // The peer does not respond.
    within(delivery.deliver(&sent)).await.unwrap_err();
    let head = within(heads.recv()).await.unwrap();
    for name in ["x-target", "x-delivery", "x-event", "idempotency-key"] {
        assert!(head.contains(&format!("{name}: a b\r\n")), "{head}");
    }
}

#[tokio::test]
async fn a_secret_works_with_whitespace_and_without_padding() {
    const STANDARD: &str = "whsec_bmV3IHNlY3JldA==";
    let receiver = Receiver::new().await;
    let typed = [
        ("whsec_bmV3IHNlY3JldA==\n", "plain\n"),
        (" whsec_bmV3IHNlY3JldA\r\n", " plain\r\n"),
        ("whsec_bmV3IHNl\nY3JldA==\n", "plain "),
    ];
    let clean = (STANDARD, "plain");
    // A plain secret is signed with as it is, because its receiver may do the same.
    for (sender, verifier) in typed.into_iter().flat_map(|it| [(it, it), (clean, it)]) {
        let target = Target::new(receiver.url("/"));
        let target = target.standard_secret(sender.0).secret(sender.1);
        let sent = event("a", &1);
        send(&WebhookDelivery::new(target), &sent).await;
        let request = receiver.next().await.event;
        for verifier in [
            WebhookVerifier::standard([verifier.0]),
            WebhookVerifier::plain([verifier.1]),
        ] {
            let (headers, body) = (request.headers.clone(), request.body.as_bytes());
            let id = verifier.unwrap().verify(headers, body);
            assert_eq!(id, Ok(sent.id.to_string()));
        }
    }
}

#[tokio::test]
async fn a_target_sets_the_content_type() {
    let receiver = Receiver::new().await;
    let target = Target::new(receiver.url("/")).header("Content-Type", "application/vnd.api+json");
    send(&WebhookDelivery::new(target), &event("a", &1)).await;
    let request = receiver.next().await.event;
    assert_eq!(
        request.header("content-type"),
        Some("application/vnd.api+json")
    );
}

#[tokio::test]
async fn an_event_replaces_no_configured_header_or_credentials() {
    let receiver = Receiver::new().await;
    let target = Target::new(format!("http://me:pw@{}/", receiver.address));
    let delivery = WebhookDelivery::new(target.header("X-Tenant-Id", "7")).header("x-app", "shop");
    let headers = json!({"x-tenant-id": "8", "X-App": "other", "Authorization": "other"});
    send(&delivery, &with_headers(headers)).await;
    let request = receiver.next().await.event;
    assert_eq!(
        ["x-tenant-id", "x-app", "authorization"].map(|name| request.header(name)),
        ["7", "shop", "Basic bWU6cHc="].map(Some)
    );
}

#[tokio::test]
async fn no_header_asks_for_a_compressed_response() {
    let receiver = Receiver::responding(|request| match request.event.header("accept-encoding") {
        Some(_) => (400, "\u{1f}compressed"),
        None => (400, "no such shop"),
    })
    .await;
    let plain = Target::new(receiver.url("/"));
    for (target, headers) in [
        (plain.clone().header("Accept-Encoding", "gzip"), json!({})),
        (plain, json!({"Accept-Encoding": "gzip"})),
    ] {
        let result = within(WebhookDelivery::new(target).deliver(&with_headers(headers))).await;
        assert!(format!("{result:?}").contains("no such shop"), "{result:?}");
    }
}

#[test]
fn a_password_with_a_number_sign_gets_an_error_that_names_the_fix() {
    // The last two parse, with `localhost` as the host.
    for password in ["hid#den", "1#hidden", "#hidden"] {
        let url = format!("http://localhost:{password}@127.0.0.1/");
        let delivery: WebhookDelivery = WebhookDelivery::new(url);
        let error = delivery.check().unwrap_err().to_string();
        assert!(error.contains("%23") && !error.contains("hid"), "{error}");
    }
}

#[tokio::test]
async fn a_client_that_cannot_be_built_uses_up_no_attempts() {
    let receiver = Receiver::new().await;
    let broken = |client: ClientBuilder| client.user_agent("\n");
    let fixed = WebhookDelivery::new(receiver.url("/"));
    for delivery in [fixed.clone(), with_target(receiver.url("/"))] {
        let delivery = delivery.circuit_breaker(1, Duration::from_secs(600));
        let delivery = delivery.client(broken);
        // A custom wrapper may not forward `check`.
        for _ in 0..2 {
            let error = error_of(&delivery, "a").await;
            assert!(error.is_throttled(), "{error:?}");
            assert!(error.to_string().contains("HTTP client"), "{error}");
        }
        delivery.check().unwrap_err();
    }
    let panicking = fixed.client(|_| panic!("no such file"));
    let error = panicking.check().unwrap_err().to_string();
    assert!(error.contains("no such file"), "{error}");
}

/// Runs again in a child process, whose environment hides the system's certificates.
#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_relay_does_not_start_without_ca_certificates() {
    use hare_seaorm::{OutboxMessage, OutboxRelay, Subscription, TopicRouter, testing};
    use hare_seaorm_tests::subscriptions::admin;
    use hare_seaorm_tests::{Backend, TestDb, logs};

    const IS_CHILD: &str = "HARE_TEST_WITHOUT_CERTIFICATES";
    if std::env::var_os(IS_CHILD).is_none() {
        let empty = tempfile::tempdir().unwrap();
        let name = "webhook::real_endpoints::a_relay_does_not_start_without_ca_certificates";
        let child = tokio::process::Command::new(std::env::current_exe().unwrap())
            .args([name, "--exact"])
            .env(IS_CHILD, "1")
            .env("SSL_CERT_DIR", empty.path())
            .env_remove("SSL_CERT_FILE")
            .output();
        let output = String::from_utf8(within(child).await.unwrap().stdout).unwrap();
        assert!(output.contains("1 passed"), "{output}");
        return;
    }
    let t = TestDb::new(Backend::Sqlite).await;
    let receiver = Receiver::new().await;
    let url = receiver.url("/");
    let fixed = || WebhookDelivery::new(&*url);
    let subscribed = || OutboxRelay::with_subscriptions(t.db.clone());
    for relay in [
        OutboxRelay::new(t.db.clone(), fixed()),
        OutboxRelay::new(t.db.clone(), with_target(&url)),
        OutboxRelay::new(t.db.clone(), TopicRouter::new().default_route(fixed())),
        subscribed().subscribe(Subscription::new("partner", fixed())),
    ] {
        let error = relay.start().await.unwrap_err().to_string();
        assert!(error.contains("No CA certificates"), "{error}");
        assert!(error.contains("`ca-certificates`"), "{error}");
    }
    let own_roots: WebhookDelivery = fixed().client(|client| client.tls_certs_only([]));
    own_roots.check().unwrap();

    // A run-time subscription is defined only when it has events.
    logs::listen();
    let define = move |name: &str| Subscription::new(name, with_target(&url));
    let relay = subscribed().serve_subscriptions("shop-*", define);
    admin(&t).create_subscription("shop-1").await.unwrap();
    let message = OutboxMessage::new("a", &1).unwrap();
    outbox::enqueue(&t.db, message).await.unwrap();
    assert_eq!(relay.poll_once().await.unwrap().claimed, 0);
    let line = logs::named("hare.subscription_invalid", &"shop-1").await;
    assert!(
        line.fields["error"].contains("No CA certificates"),
        "{line:?}"
    );
    let pending = testing::subscription(&t.db, "shop-1").await.pending;
    assert_eq!(pending.assert_one("a", ()).attempts, 0);
}
