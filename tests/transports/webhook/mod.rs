//! Webhooks, against receivers on loopback.

mod breaker;
mod failure_events;
mod failures;
mod gone;
mod policy;
mod real_endpoints;
mod receiver;
mod relay;
mod throttling;

use std::time::Duration;

use hare_seaorm::delivery::BatchLimits;
use hare_seaorm::delivery::webhook::{Target, Url};
use hare_seaorm::json::JsonText;
use hare_seaorm::testing::deliveries::{Arrived, TestedDelivery};
use hare_seaorm::testing::event;
use hare_seaorm::{OutboxDelivery, WebhookDelivery, delivery_contract, outbox};
use hare_seaorm_tests::within;
use serde_json::json;
use sha2::{Digest, Sha256};

use crate::cloud_events::{assert_node_reads, assert_python_reads, written};
use crate::headers::{
    FORWARDED, assert_filtered, assert_ordering_key_arrives, assert_rejects_pattern,
    with_mixed_headers,
};
use failures::{allow_loopback, with_target};
use receiver::Receiver;

struct Tested {
    delivery: WebhookDelivery,
    receiver: Receiver,
}

#[async_trait::async_trait]
impl TestedDelivery for Tested {
    type Delivery = WebhookDelivery;

    const HAS_KEYS: bool = false;

    fn delivery(&self) -> &WebhookDelivery {
        &self.delivery
    }

    async fn next(&self) -> Arrived {
        self.receiver.next().await.event
    }

    fn refused(&self) -> Option<outbox::Model> {
        Some(event("refused", &2))
    }
}

pub(crate) async fn tested() -> impl TestedDelivery {
    let receiver = Receiver::responding(|request| {
        if request.event.header("hare-outbox-topic") == Some("refused") {
            422
        } else {
            204
        }
    })
    .await;
    Tested {
        delivery: WebhookDelivery::new(receiver.url("/events")),
        receiver,
    }
}

delivery_contract!(webhook, tested);

#[tokio::test]
async fn the_ordering_key_is_in_a_header() {
    assert_ordering_key_arrives(tested().await).await;
}

#[tokio::test]
async fn an_allow_list_must_name_the_ordering_key() {
    const HEADER: &str = "hare-outbox-ordering-key";
    let receiver = Receiver::new().await;
    let delivery = WebhookDelivery::new(receiver.url("/"));
    let mut sent = event("a", &1);
    sent.ordering_key = Some("ada".to_owned());
    for (listed, key) in [("traceparent", None), (HEADER, Some("ada"))] {
        send(&delivery.clone().forward_headers([listed]), &sent).await;
        assert_eq!(receiver.next().await.event.header(HEADER), key);
    }
}

#[tokio::test]
async fn an_allow_list_must_name_the_tenant() {
    const HEADER: &str = "hare-outbox-tenant";
    let receiver = Receiver::new().await;
    let all = WebhookDelivery::new(receiver.url("/"));
    let sent = with_headers(json!({HEADER: "7", "hare-outbox-tenant-at": "5"}));
    let only = |name| all.clone().forward_headers([name]);
    for (delivery, tenant) in [
        (only("traceparent"), None),
        (only(HEADER), Some("7")),
        (all.clone(), Some("7")),
    ] {
        send(&delivery, &sent).await;
        let request = receiver.next().await;
        assert_eq!(request.event.header(HEADER), tenant);
        assert_eq!(request.event.header("hare-outbox-tenant-at"), None);
    }
}

#[tokio::test]
async fn the_list_of_an_enclosing_receiver_must_name_the_ordering_key() {
    const HEADER: &str = "hare-outbox-ordering-key";
    let receiver = Receiver::new().await;
    let plain = WebhookDelivery::new(receiver.url("/"));
    let unlisted = plain.clone().forward_headers(["traceparent"]);
    let prefixed = plain.clone().header_prefix("x-");
    let mut sent = event("a", &1);
    sent.ordering_key = Some("ada".to_owned());
    for (webhook, listed, header, key) in [
        (&plain, "traceparent", HEADER, None),
        (&plain, HEADER, HEADER, Some("ada")),
        (&unlisted, HEADER, HEADER, None),
        (&prefixed, "traceparent", "x-ordering-key", None),
        (&prefixed, "x-ordering-key", "x-ordering-key", Some("ada")),
    ] {
        let router = hare_seaorm::TopicRouter::new().default_route(webhook.clone());
        let outer = hare_seaorm::Receiver::new("partner", router).forward_headers([listed]);
        within(outer.deliver(&sent)).await.unwrap();
        assert_eq!(receiver.next().await.event.header(header), key);
        let limits = BatchLimits::new(1, Duration::from_secs(30));
        let results = within(outer.deliver_batch(std::slice::from_ref(&sent), limits)).await;
        assert!(results.iter().all(Result::is_ok), "{results:?}");
        assert_eq!(receiver.next().await.event.header(header), key);
    }
}

fn with_headers(headers: serde_json::Value) -> outbox::Model {
    let mut event = event("shop.order.placed", &json!({"id": 7}));
    event.headers = JsonText::of(&headers).unwrap();
    event
}

async fn send(delivery: &WebhookDelivery, event: &outbox::Model) {
    within(delivery.deliver(event)).await.unwrap();
}

#[tokio::test]
async fn target_headers_override_delivery_headers_which_override_event_headers() {
    let receiver = Receiver::new().await;
    let url = receiver.url("/hook?shop=1");
    let delivery = WebhookDelivery::with_target(move |_: outbox::Model| {
        let target = Target::new(&url)
            .header("X-THREE", "target")
            .header("x-Two", "target")
            .header("HARE-outbox-topic", "forged");
        async move { Ok::<_, std::io::Error>(target) }
    })
    .url_policy(allow_loopback())
    .forward_headers([
        "x-three",
        "content-type",
        "content-length",
        "host",
        "transfer-encoding",
    ])
    .header("X-Three", "delivery")
    .header("X-Two", "delivery")
    .header("X-One", "delivery")
    .header("Hare-Outbox-Event-Id", "forged");
    let event = with_headers(json!({
        "x-three": "event", "CONTENT-TYPE": "text/html", "Hare-Outbox-Event-Id": "forged",
        "Content-Length": "3", "Host": "elsewhere", "Transfer-Encoding": "chunked",
    }));
    send(&delivery, &event).await;
    let request = receiver.next().await;
    assert_eq!((&*request.method, &*request.path), ("POST", "/hook?shop=1"));
    assert_eq!(request.event.body, r#"{"id":7}"#);
    // `header` panics if a name arrived twice.
    for (name, value) in [
        ("x-three", "target"),
        ("x-two", "target"),
        ("x-one", "delivery"),
        ("hare-outbox-event-id", &event.id.to_string()),
        ("hare-outbox-topic", "shop.order.placed"),
        ("content-type", "application/json"),
        ("content-length", "8"),
        ("host", &receiver.address.to_string()),
    ] {
        assert_eq!(request.event.header(name), Some(value), "{name}");
    }
    assert_eq!(request.event.header("transfer-encoding"), None);
}

#[tokio::test]
async fn header_prefix_renames_the_librarys_headers() {
    let receiver = Receiver::new().await;
    let target = Target::new(receiver.url("/")).secret("secret");
    let delivery = WebhookDelivery::new(target).header_prefix("x-shop-");
    send(&delivery, &event("a", &1)).await;
    let request = receiver.next().await.event;
    assert_eq!(request.header("x-shop-topic"), Some("a"));
    assert!(
        request.header("x-shop-event-id").is_some() && request.header("x-shop-signature").is_some()
    );
    assert!(
        !request
            .headers
            .iter()
            .any(|(name, _)| name.starts_with("hare-"))
    );
}

#[tokio::test]
async fn the_allow_list_affects_only_the_headers_of_the_event() {
    let receiver = Receiver::new().await;
    let target = Target::new(receiver.url("/"))
        .header("x-shop", "7")
        .secret("secret")
        .standard_secret("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw");
    let delivery = WebhookDelivery::new(target)
        .header("user", "relay")
        .binary_cloud_events()
        .forward_headers(FORWARDED)
        .header_prefix("x-");
    send(&delivery, &with_mixed_headers(written("a"))).await;
    let arrived = receiver.next().await.event;
    assert_filtered(&arrived);
    for (name, value) in [
        ("user", "relay"),
        ("x-shop", "7"),
        ("x-topic", "a"),
        ("ce-specversion", "1.0"),
        ("content-type", "application/json"),
    ] {
        assert_eq!(arrived.header(name), Some(value), "{name}");
    }
    for name in ["x-signature", "webhook-signature"] {
        assert!(arrived.header(name).is_some(), "{name}");
    }
    assert_rejects_pattern(&delivery.forward_headers(["trace*"]));
}

#[tokio::test]
async fn the_target_lookup_sees_the_headers_that_an_enclosing_receiver_allows() {
    let receiver = Receiver::new().await;
    let url = receiver.url("/");
    let webhook = WebhookDelivery::with_target(move |event: outbox::Model| {
        let headers: serde_json::Value = event.headers.parse().unwrap();
        let tenant = headers["tenant"].as_str().unwrap_or("unknown");
        std::future::ready(Ok::<_, std::io::Error>(Target::new(format!(
            "{url}{tenant}"
        ))))
    })
    .url_policy(allow_loopback())
    .forward_headers(["traceparent", "user"]);
    let event = with_headers(json!({"tenant": "acme", "user": "ada", "traceparent": "00-1"}));

    send(&webhook, &event).await;
    let request = receiver.next().await;
    assert_eq!(request.path, "/acme");
    assert_eq!(request.event.header("tenant"), None);
    assert_eq!(request.event.header("user"), Some("ada"));

    for (names, path) in [
        (vec!["traceparent", "tenant"], "/acme"),
        (vec!["traceparent"], "/unknown"),
    ] {
        let outer = hare_seaorm::Receiver::new("partner", webhook.clone()).forward_headers(names);
        within(outer.deliver(&event)).await.unwrap();
        let request = receiver.next().await;
        assert_eq!(request.path, path);
        let sent = ["tenant", "user", "traceparent"].map(|name| request.event.header(name));
        assert_eq!(sent, [None, None, Some("00-1")]);
    }
}

#[tokio::test]
async fn a_cloud_event_is_read_by_the_official_sdks_in_both_modes() {
    let receiver = Receiver::new().await;
    let structured = WebhookDelivery::new(receiver.url("/"));
    for (delivery, content_type) in [
        (structured.clone(), "application/cloudevents+json"),
        (structured.binary_cloud_events(), "application/json"),
    ] {
        let event = written("shop.customer.updated");
        send(&delivery, &event).await;
        let arrived = receiver.next().await.event;
        assert_eq!(arrived.header("content-type"), Some(content_type));
        let message =
            json!({"through": "webhook", "headers": arrived.headers, "body": arrived.body});
        assert_python_reads(&event, &message).await;
        assert_node_reads(&event, &message).await;
    }
}

/// HMAC-SHA256 as defined in RFC 2104, for keys of up to 64 bytes.
fn hmac(key: &[u8], message: &[u8]) -> Vec<u8> {
    let pad = |with: u8| -> Vec<u8> {
        (0..64)
            .map(|at| key.get(at).copied().unwrap_or(0) ^ with)
            .collect()
    };
    let inner = Sha256::digest([&pad(0x36), message].concat());
    Sha256::digest([&pad(0x5c), &inner[..]].concat()).to_vec()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn base64(bytes: &[u8]) -> String {
    const LETTERS: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let encode_chunk = |part: &[u8]| -> String {
        let number = (0..3).fold(0, |number, at| {
            number << 8 | usize::from(part.get(at).copied().unwrap_or(0))
        });
        let letter = |at: usize| {
            if at > part.len() {
                '='
            } else {
                char::from(LETTERS[number >> (18 - 6 * at) & 63])
            }
        };
        (0..4).map(letter).collect()
    };
    bytes.chunks(3).map(encode_chunk).collect()
}

#[tokio::test]
async fn a_body_is_signed_only_if_the_target_has_a_secret() {
    let receiver = Receiver::new().await;
    let event =
        with_headers(json!({"Hare-Outbox-Signature": "forged", "webhook-signature": "forged"}));
    let signature = format!("sha256={}", hex(&hmac("sécret".as_bytes(), br#"{"id":7}"#)));
    let signed = || Target::new(receiver.url("/")).secret("sécret");

    send(&WebhookDelivery::new(signed()), &event).await;
    let request = receiver.next().await.event;
    assert_eq!(request.header("hare-outbox-signature"), Some(&*signature));
    assert_eq!(request.header("webhook-signature"), None);

    send(
        &WebhookDelivery::new(signed()).signature_header("X-Hub-Signature-256"),
        &event,
    )
    .await;
    let request = receiver.next().await.event;
    assert_eq!(request.header("x-hub-signature-256"), Some(&*signature));

    send(&WebhookDelivery::new(receiver.url("/")), &event).await;
    let request = receiver.next().await.event;
    assert!(
        !request
            .headers
            .iter()
            .any(|(name, _)| name.contains("signature")),
        "{request:?}"
    );
}

#[tokio::test]
async fn requests_are_signed_as_standard_webhooks_with_every_secret() {
    let receiver = Receiver::new().await;
    let keys = [[7; 24], [8; 24]];
    let target = Target::new(receiver.url("/"))
        .standard_secret(format!("whsec_{}", base64(&keys[0])))
        .standard_secret(base64(&keys[1]));
    let event = event("a", &json!({"é": 0.5}));
    send(&WebhookDelivery::new(target), &event).await;
    let request = receiver.next().await.event;
    let id = request.header("webhook-id").unwrap();
    assert_eq!(id, event.id.to_string());
    let timestamp = request.header("webhook-timestamp").unwrap();
    let age = chrono::Utc::now().timestamp() - timestamp.parse::<i64>().unwrap();
    assert!((0..60).contains(&age), "{timestamp}");
    let message = format!("{id}.{timestamp}.{}", request.body);
    let signatures = keys.map(|key| format!("v1,{}", base64(&hmac(&key, message.as_bytes()))));
    assert_eq!(
        request.header("webhook-signature"),
        Some(&*signatures.join(" "))
    );
}

#[tokio::test]
async fn headers_that_are_invalid_in_http_are_encoded() {
    let receiver = Receiver::new().await;
    let delivery = WebhookDelivery::new(receiver.url("/"));
    for (headers, name, value) in [
        (
            json!({"x-a": "naïve 😀\tas it is"}),
            "x-a",
            "naïve 😀\tas it is",
        ),
        (json!({"naïve": "x"}), "na%c3%afve", "x"),
        (json!({"two words": "x"}), "two%20words", "x"),
        (json!({"a:b": "x"}), "a%3ab", "x"),
        (json!({"a\r\nb": "x"}), "a%0d%0ab", "x"),
        (
            json!({"x-a": "one\r\ninjected: two"}),
            "x-a",
            r#""one\r\ninjected: two""#,
        ),
        (json!({"x-a": "one\rtwo"}), "x-a", r#""one\rtwo""#),
        (json!({"x-a": "one\0two"}), "x-a", r#""one\u0000two""#),
    ] {
        send(&delivery, &with_headers(headers.clone())).await;
        let request = receiver.next().await;
        assert_eq!(request.event.header(name), Some(value), "{headers}");
        assert_eq!(request.event.header("injected"), None);
    }
}

#[tokio::test]
async fn unsendable_headers_fail_the_event_without_a_request() {
    let receiver = Receiver::new().await;
    let delivery = WebhookDelivery::new(receiver.url("/"));
    let too_many = (0..40_000)
        .map(|number| (format!("h{number}"), "x"))
        .collect();
    for headers in [json!({"": "x"}), too_many] {
        let error = within(delivery.deliver(&with_headers(headers)))
            .await
            .unwrap_err();
        assert!(
            !error.is_unavailable() && error.to_string().contains("header"),
            "{error}"
        );
    }
    assert!(receiver.is_empty().await);
}

#[tokio::test]
async fn each_event_uses_the_url_and_secret_of_its_target() {
    let receivers = [Receiver::new().await, Receiver::new().await];
    let urls = [receivers[0].url("/first"), receivers[1].url("/second")];
    let delivery = WebhookDelivery::with_target(move |event: outbox::Model| {
        let target = match event.topic.as_str() {
            "first" => Ok(Target::new(&urls[0]).secret("one").header("x-shop", "1")),
            "second" => Ok(Target::new(&urls[1]).secret("two")),
            "broken" => Ok(Target::new("no url")),
            _ => Err("nobody subscribed"),
        };
        async move { target }
    })
    .url_policy(allow_loopback());
    delivery.check().unwrap();
    let events = ["first", "nobody", "second", "broken"].map(|topic| event(topic, topic));
    let limits = BatchLimits::new(10, Duration::from_secs(30));
    let results = within(delivery.deliver_batch(&events, limits)).await;
    assert!(results[0].is_ok() && results[2].is_ok(), "{results:?}");
    let error = |at: usize| results[at].as_ref().unwrap_err().to_string();
    assert_eq!(error(1), "nobody subscribed");
    assert!(error(3).contains("URL"), "{}", error(3));
    for (receiver, (path, secret, shop)) in receivers
        .iter()
        .zip([("/first", "one", Some("1")), ("/second", "two", None)])
    {
        let request = receiver.next().await;
        let signature = format!(
            "sha256={}",
            hex(&hmac(secret.as_bytes(), request.event.body.as_bytes()))
        );
        assert_eq!(request.path, path);
        assert_eq!(
            request.event.header("hare-outbox-signature"),
            Some(&*signature)
        );
        assert_eq!(request.event.header("x-shop"), shop);
        assert!(receiver.is_empty().await);
    }
}

#[tokio::test]
async fn all_invalid_options_are_reported_together_without_secrets() {
    let target = Target::new("ws://name:hidden@127.0.0.1:1/hidden")
        .secret("")
        .standard_secret("hidden!");
    let delivery = WebhookDelivery::<outbox::Model>::new(target)
        .header("x-a", "hidden\nx")
        .signature_header("no name")
        .time_limit(Duration::ZERO)
        .endpoint_concurrency(0)
        .circuit_breaker(0, Duration::ZERO);
    let error = delivery.check().unwrap_err();
    assert_eq!(error.problems.len(), 9, "{error}");
    let shown = format!("{error} {delivery:?}");
    assert!(!shown.contains("hidden"), "{shown}");
}

#[tokio::test]
async fn a_clone_uses_its_own_client_settings() {
    let receiver = Receiver::new().await;
    let original = WebhookDelivery::new(receiver.url("/"));
    for name in ["first", "second"] {
        let clone = original
            .clone()
            .client(move |client| client.user_agent(name));
        send(&clone, &event("a", &1)).await;
        assert_eq!(receiver.next().await.event.header("user-agent"), Some(name));
    }
    send(&original, &event("a", &1)).await;
    let arrived = receiver.next().await.event;
    assert!(
        arrived
            .header("user-agent")
            .unwrap()
            .starts_with("hare-seaorm/")
    );
}

#[tokio::test]
async fn a_clone_shares_connections_unless_its_timeout_or_policy_differs() {
    let receiver = Receiver::new().await;
    let (built, clients) = std::sync::mpsc::channel();
    let original = WebhookDelivery::new(receiver.url("/")).client(move |client| {
        built.send(()).unwrap();
        client
    });
    let allow = |_: Url| std::future::ready(true);
    let mut new_clients = Vec::new();
    for clone in [
        original.clone(),
        original.clone().header("x-shop", "7"),
        original.clone().time_limit(Duration::from_secs(50)),
        original.clone().url_policy(allow),
    ] {
        send(&clone, &event("a", &1)).await;
        new_clients.push(clients.try_iter().count());
    }
    assert_eq!(new_clients, [1, 0, 1, 1]);
}

#[tokio::test]
async fn a_report_omits_secrets_that_the_receiver_echoes() {
    const STANDARD_KEY: &str = "MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
    for status in [200, 401] {
        let receiver = Receiver::responding(move |request| {
            let header = |name| request.event.header(name).unwrap();
            let echoed = [
                header("x-token"),
                &header("x-token").replace('/', "\\/"),
                header("authorization").trim_start_matches("Basic "),
                "p@ssword",
                "query-token",
                "plain-secret",
                STANDARD_KEY,
            ];
            (status, format!("got\n{}", echoed.join(",")))
        })
        .await;
        let url = format!(
            "http://me:p%40ssword@{}/?a=1&key=query-token",
            receiver.address
        );
        let target = Target::new(url)
            .secret("plain-secret")
            .standard_secret(format!("whsec_{STANDARD_KEY}"));
        let delivery = WebhookDelivery::new(target)
            .header("x-token", "header/token")
            .store_reports_in("result");
        let result = format!("{:?}", within(delivery.deliver(&event("a", &1))).await);
        let body = format!("got\n{}", ["[redacted]"; 7].join(","));
        assert!(result.contains(&format!("{body:?}")), "{result}");
    }
}

#[tokio::test]
async fn the_report_of_a_success_keeps_the_plain_words_of_the_url() {
    for (path, stored) in [("/v1/orders", "/v1/orders"), ("/hooks/T0aB1", "[redacted]")] {
        let receiver = Receiver::responding(move |_| (201, format!("{path}/7 in 123456"))).await;
        let url = receiver.url(&format!("{path}?shop=123456"));
        let delivery = WebhookDelivery::new(url).store_reports_in("result");
        let result = format!("{:?}", within(delivery.deliver(&event("a", &1))).await);
        assert!(
            result.contains(&format!("{stored}/7 in 123456")),
            "{result}"
        );
    }
}

#[tokio::test]
async fn a_target_per_event_gets_only_the_listed_headers() {
    const KEY: &str = "hare-outbox-ordering-key";
    let receiver = Receiver::new().await;
    let mut sent = with_headers(json!({"user": "ada", "tenant": "7", "hare-outbox-replay": true}));
    sent.ordering_key = Some("k".to_owned());
    let arrived = async |delivery: &dyn OutboxDelivery| {
        within(delivery.deliver(&sent)).await.unwrap();
        let request = receiver.next().await.event;
        ["user", "tenant", KEY, "hare-outbox-replay"].map(|name| request.header(name).is_some())
    };
    let customers = with_target(receiver.url("/"));
    assert_eq!(arrived(&customers).await, [false, false, false, true]);
    let listing = customers.clone().forward_headers(["tenant", KEY]);
    assert_eq!(arrived(&listing).await, [false, true, true, true]);
    let outer = hare_seaorm::Receiver::new("customers", customers).forward_headers(["tenant", KEY]);
    assert_eq!(arrived(&outer).await, [false, true, true, true]);
    let fixed = WebhookDelivery::new(receiver.url("/"));
    assert_eq!(arrived(&fixed).await, [true; 4]);
}
