//! How the delivery classifies each way in which a receiver can fail.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::delivery::webhook::{PublicUrlPolicy, Target, Url};
use hare_seaorm::testing::event;
use hare_seaorm::{OutboxDelivery, WebhookDelivery, outbox};
use hare_seaorm_tests::within;
use reqwest::dns::{Name, Resolve, Resolving};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::watch;

use super::receiver::{ClosedPort, IntoReply, Peer, Receiver, read_head};

/// Returns the default policy of `with_target`, with an exception for the tests' receivers.
pub(super) fn allow_loopback() -> PublicUrlPolicy {
    PublicUrlPolicy::new().except(|address| address.is_loopback())
}

/// Returns a delivery with a target per event, which is always `url`.
pub(super) fn with_target(url: impl Into<String>) -> WebhookDelivery {
    let url = url.into();
    WebhookDelivery::with_target(move |_: outbox::Model| {
        let target = Target::new(&url);
        async move { Ok::<_, std::io::Error>(target) }
    })
    .url_policy(allow_loopback())
}

async fn error_of(delivery: &WebhookDelivery) -> DeliveryError {
    within(delivery.deliver(&event("a", &1))).await.unwrap_err()
}

pub(super) fn http(address: SocketAddr) -> String {
    format!("http://{address}/")
}

async fn hold_open(stream: TcpStream) {
    std::future::pending::<()>().await;
    drop(stream);
}

pub(super) async fn respond(mut stream: TcpStream, text: &'static str) {
    read_head(&mut stream).await;
    let _ = stream.write_all(text.as_bytes()).await;
    let _ = stream.shutdown().await;
    // Closing a socket with unread data could discard the response.
    let _ = stream.read_to_end(&mut Vec::new()).await;
}

#[tokio::test]
async fn only_a_success_delivers_and_redirects_are_not_followed() {
    let elsewhere = Receiver::new().await;
    let location = elsewhere.url("/");
    let receiver = Receiver::responding(move |request| {
        let status: u16 = request.path[1..].parse().unwrap();
        let mut response = status.into_reply();
        response
            .headers_mut()
            .insert("location", location.parse().unwrap());
        response
    })
    .await;
    for status in [200, 201, 202, 204, 299] {
        let delivery = WebhookDelivery::new(receiver.url(&format!("/{status}")));
        within(delivery.deliver(&event("a", &1))).await.unwrap();
    }
    for status in [
        300, 301, 302, 303, 307, 308, 400, 401, 404, 410, 429, 500, 501, 502, 503, 504,
    ] {
        let error = error_of(&WebhookDelivery::new(receiver.url(&format!("/{status}")))).await;
        assert!(error.to_string().contains(&status.to_string()), "{error}");
        assert_eq!(
            error.is_unavailable(),
            matches!(status, 429 | 502..=504),
            "{error}"
        );
        assert_eq!(error.is_busy(), matches!(status, 502..=504), "{error}");
        assert!(!error.is_permanent(), "{error}");
        let error = error_of(&with_target(receiver.url(&format!("/{status}")))).await;
        assert_eq!(error.is_permanent(), status == 410, "{error}");
        assert!(!error.is_unavailable() && !error.is_throttled(), "{error}");
    }
    assert!(elsewhere.is_empty().await);
}

/// A resolver that fails every lookup.
struct FailingResolver;

impl Resolve for FailingResolver {
    fn resolve(&self, _: Name) -> Resolving {
        Box::pin(std::future::ready(Err("no such name".into())))
    }
}

type Configure = fn(WebhookDelivery) -> WebhookDelivery;

#[tokio::test]
async fn only_a_fixed_url_is_unavailable_when_it_cannot_be_reached() {
    let unchanged: Configure = |delivery| delivery;
    let short_timeout: Configure = |delivery| delivery.time_limit(Duration::from_secs(2));
    let (closed, silent) = (ClosedPort::new(), Peer::new(hold_open).await);
    let closing = Peer::new(|mut stream| async move { read_head(&mut stream).await }).await;
    let not_http = Peer::new(|stream| respond(stream, "who is there?\r\n\r\n")).await;
    let plain = Peer::new(|mut stream| async move {
        let _ = stream
            .write_all(
                b"220 this is another service
",
            )
            .await;
        let _ = stream.read_to_end(&mut Vec::new()).await;
    })
    .await;
    let receiver = Receiver::responding(|_| 500).await;
    // If a delivery ignored its stub resolver, it would reach the receiver or reject its address.
    // Neither counts as unavailable.
    let by_name = format!("http://localhost:{}/", receiver.address.port());
    let table: [(&str, String, Configure, bool); 12] = [
        (
            "the lookup fails",
            by_name.clone(),
            |delivery| delivery.client(|client| client.dns_resolver(FailingResolver)),
            true,
        ),
        (
            "the policy's lookup fails",
            by_name.clone(),
            |delivery| {
                let policy = PublicUrlPolicy::new()
                    .resolver(|_| async { Err(std::io::Error::other("no such name")) });
                delivery.url_policy(policy)
            },
            true,
        ),
        (
            "the name has no address",
            by_name.clone(),
            |delivery| {
                delivery.url_policy(PublicUrlPolicy::new().resolver(|_| async { Ok(Vec::new()) }))
            },
            true,
        ),
        ("the port is closed", http(closed.address), unchanged, true),
        (
            "the peer does not speak TLS",
            format!("https://{}/", plain.address),
            unchanged,
            true,
        ),
        (
            "the TLS handshake times out",
            format!("https://{}/", silent.address),
            short_timeout,
            true,
        ),
        (
            "the response times out",
            http(silent.address),
            short_timeout,
            false,
        ),
        (
            "the peer closes the connection",
            http(closing.address),
            unchanged,
            false,
        ),
        (
            "the peer does not speak HTTP",
            http(not_http.address),
            unchanged,
            false,
        ),
        ("the status is 500", receiver.url("/"), unchanged, false),
        (
            "the URL is not allowed",
            receiver.url("/"),
            |delivery| delivery.url_policy(|_: Url| async { false }),
            false,
        ),
        ("the URL is invalid", "http://".to_owned(), unchanged, false),
    ];
    for (case, url, configure, is_unavailable) in table {
        let error = error_of(&configure(WebhookDelivery::new(&*url))).await;
        assert_eq!(error.is_unavailable(), is_unavailable, "{case}: {error}");
        // Without a policy's addresses, the client uses the resolver that `configure` sets.
        let per_event = with_target(url).url_policy(|_: Url| async { true });
        let error = error_of(&configure(per_event)).await;
        assert!(!error.is_unavailable(), "{case}: {error}");
        assert!(!error.to_string().is_empty());
    }
}

#[tokio::test]
async fn a_request_times_out_before_the_relays_delivery_timeout() {
    let silent = Peer::new(hold_open).await;
    let delivery = WebhookDelivery::new(http(silent.address));
    let limits = hare_seaorm::delivery::BatchLimits::new(1, Duration::from_secs(1));
    let results = within(delivery.deliver_batch(&[event("a", &1)], limits)).await;
    let error = results[0].as_ref().unwrap_err().to_string();
    // The relay's own timeout error would not name the receiver.
    assert!(error.contains(&silent.address.to_string()), "{error}");
}

#[tokio::test]
async fn errors_show_no_more_of_a_url_than_its_host() {
    let receiver = Receiver::responding(|_| (500, "hidden")).await;
    let (closed, silent) = (ClosedPort::new(), Peer::new(hold_open).await);
    for (address, limit) in [
        (closed.address, 10_000),
        (receiver.address, 10_000),
        (silent.address, 200),
    ] {
        let url = format!("http://name:hidden@{address}/hidden?hidden=hidden#hidden");
        let delivery =
            WebhookDelivery::new(Target::new(&url).secret("hidden").header("x-a", "hidden"))
                .time_limit(Duration::from_millis(limit));
        let error = within(delivery.deliver(&event("hidden", "hidden")))
            .await
            .unwrap_err();
        let shown = format!("{error} {error:?} {delivery:?}");
        assert!(
            shown.contains(&address.to_string()) && !shown.contains("hidden"),
            "{shown}"
        );
        let refused = delivery.url_policy(|_: Url| async { false });
        let error = error_of(&refused).await;
        assert!(
            !format!("{error} {error:?}").contains("hidden"),
            "{error:?}"
        );
    }
}

#[tokio::test]
async fn retry_after_is_honoured_on_429_and_503() {
    let date = chrono::Utc::now() + Duration::from_hours(1);
    let date = date.format("%a, %d %b %Y %H:%M:%S GMT").to_string();
    let receiver = Receiver::responding(move |request| {
        let (status, wait) = request.path[1..].split_once('/').unwrap();
        let mut response = status.parse::<u16>().unwrap().into_reply();
        let wait = if wait == "date" { &date } else { wait };
        response
            .headers_mut()
            .insert("retry-after", wait.parse().unwrap());
        response
    })
    .await;
    for (path, seconds) in [
        ("/429/17", Some(17..=17)),
        ("/503/17", Some(17..=17)),
        ("/429/date", Some(3500..=3600)),
        ("/429/soon", None),
        ("/500/17", None),
        ("/302/17", None),
    ] {
        for delivery in [
            WebhookDelivery::new(receiver.url(path)),
            with_target(receiver.url(path)),
        ] {
            let wait = error_of(&delivery).await.wait().map(|wait| wait.as_secs());
            match &seconds {
                Some(seconds) => assert!(
                    wait.is_some_and(|wait| seconds.contains(&wait)),
                    "{path}: {wait:?}"
                ),
                None => assert_eq!(wait, None, "{path}"),
            }
        }
    }
}

#[tokio::test]
async fn a_retry_after_that_is_not_standard_is_used_or_named() {
    let date = chrono::Utc::now() + Duration::from_secs(600);
    let day = date.format("%a, %d %b %Y %H:%M:%S");
    for (values, is_valid) in [
        (vec!["600, 600".to_owned()], true),
        (vec!["5".to_owned(), "600".to_owned()], true),
        (vec![format!("{day} +0000")], true),
        (vec![format!("{day} UTC")], true),
        (vec![date.to_rfc3339()], true),
        (vec!["10 minutes".to_owned()], false),
    ] {
        let sent = values.clone();
        let receiver = Receiver::responding(move |_| {
            let mut response = 429.into_reply();
            for value in &sent {
                let headers = response.headers_mut();
                headers.append("retry-after", value.parse().unwrap());
            }
            response
        })
        .await;
        let error = error_of(&WebhookDelivery::new(receiver.url("/"))).await;
        let is_used = error.wait().is_some_and(|wait| wait.as_secs() > 500);
        let is_named = format!("{error:?}").contains("invalid `Retry-After`");
        assert_eq!((is_used, is_named), (is_valid, !is_valid), "{values:?}");
    }
}

#[tokio::test]
async fn a_payload_that_is_too_long_is_not_sent() {
    let receiver = Receiver::new().await;
    let delivery = WebhookDelivery::new(receiver.url("/")).max_payload_size(10);
    let error = within(delivery.deliver(&event("a", "123456789")))
        .await
        .unwrap_err();
    assert!(
        error.to_string().contains("11 bytes") && !error.is_unavailable(),
        "{error}"
    );
    within(delivery.deliver(&event("a", "12345678")))
        .await
        .unwrap();
    assert_eq!(receiver.next().await.event.body, "\"12345678\"");
    assert!(receiver.is_empty().await);
}

/// A success status means that the event is delivered. The response body cannot change that, and
/// reading it must take limited time and memory.
#[tokio::test]
async fn an_endless_response_body_is_abandoned() {
    let (sender, mut sent) = watch::channel(None);
    let sender = Arc::new(sender);
    let endless = Peer::new(move |mut stream| {
        let sender = Arc::clone(&sender);
        async move {
            read_head(&mut stream).await;
            let head = "HTTP/1.1 200 OK\r\ncontent-length: 1000000000000\r\n\r\n";
            let _ = stream.write_all(head.as_bytes()).await;
            let (part, mut total) = (vec![b'x'; 64 * 1024], 0_usize);
            while stream.write_all(&part).await.is_ok() {
                total += part.len();
            }
            sender.send_replace(Some(total));
        }
    })
    .await;
    let delivery = WebhookDelivery::new(http(endless.address));
    within(delivery.deliver(&event("a", &1))).await.unwrap();
    let total = within(sent.wait_for(Option::is_some))
        .await
        .unwrap()
        .unwrap();
    // The peer can write only as much as the socket buffers hold.
    assert!(total < 64 * 1024 * 1024, "{total} bytes");

    let stuck = Peer::new(|mut stream| async move {
        read_head(&mut stream).await;
        let _ = stream
            .write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nhalf")
            .await;
        hold_open(stream).await;
    })
    .await;
    let delivery = WebhookDelivery::new(http(stuck.address)).time_limit(Duration::from_secs(2));
    within(delivery.deliver(&event("a", &1))).await.unwrap();
}

/// Starts a receiver that closes each connection without a response until `is_back` is set.
pub(super) async fn dead_until(is_back: Arc<AtomicBool>) -> Peer {
    Peer::new(move |stream| {
        let is_back = is_back.load(Ordering::SeqCst);
        async move {
            if is_back {
                respond(
                    stream,
                    "HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n",
                )
                .await;
            }
        }
    })
    .await
}

#[tokio::test]
async fn the_circuit_opens_only_for_the_unresponsive_endpoint() {
    let is_back = Arc::new(AtomicBool::new(false));
    let dead = dead_until(Arc::clone(&is_back)).await;
    let alive = Receiver::new().await;
    let urls = [http(dead.address), alive.url("/")];
    let delivery = WebhookDelivery::with_target(move |event: outbox::Model| {
        let url = urls[usize::from(event.topic == "alive")].clone();
        async move { Ok::<_, std::io::Error>(Target::new(url)) }
    })
    .url_policy(allow_loopback())
    .circuit_breaker(3, Duration::from_secs(4));
    let to_dead = || async { within(delivery.deliver(&event("dead", &1))).await };
    for _ in 0..3 {
        let error = to_dead().await.unwrap_err();
        assert!(!error.is_untried() && !error.is_unavailable(), "{error}");
    }
    let connections = dead.connections();
    for _ in 0..20 {
        let error = to_dead().await.unwrap_err();
        assert!(error.is_untried() && !error.is_unavailable(), "{error}");
        assert!(error.is_throttled(), "{error}");
        assert!(
            error
                .wait()
                .is_some_and(|wait| wait <= Duration::from_secs(4)),
            "{error:?}"
        );
        within(delivery.deliver(&event("alive", &1))).await.unwrap();
    }
    assert_eq!(
        dead.connections(),
        connections,
        "no request should be sent while the circuit is open"
    );

    is_back.store(true, Ordering::SeqCst);
    let delivered = async {
        while let Err(error) = to_dead().await {
            assert!(
                error.is_untried(),
                "the endpoint should be probed only after its pause: {error}"
            );
            tokio::time::sleep(error.wait().unwrap()).await;
        }
    };
    within(delivered).await;
    for _ in 0..3 {
        to_dead().await.unwrap();
    }
}

#[tokio::test]
async fn gateway_errors_open_the_circuit_and_other_statuses_do_not() {
    for (status, opens_circuit) in [
        (400, false),
        (500, false),
        (502, true),
        (503, true),
        (504, true),
    ] {
        let receiver = Receiver::responding(move |_| status).await;
        let delivery = with_target(receiver.url("/")).circuit_breaker(2, Duration::from_hours(1));
        for _ in 0..2 {
            assert!(!error_of(&delivery).await.is_untried());
        }
        assert_eq!(
            error_of(&delivery).await.is_untried(),
            opens_circuit,
            "{status}"
        );
    }
}

#[tokio::test]
async fn retry_after_pauses_an_endpoint_immediately() {
    for status in [429, 503] {
        let receiver = Receiver::responding(move |_| {
            let mut response = status.into_reply();
            response
                .headers_mut()
                .insert("retry-after", "600".parse().unwrap());
            response
        })
        .await;
        let delivery = with_target(receiver.url("/"));
        let error = error_of(&delivery).await;
        assert!(!error.is_untried() && !error.is_unavailable(), "{error}");
        assert_eq!(error.is_throttled(), status == 429, "{error}");
        let error = error_of(&delivery).await;
        assert!(
            error.is_untried() && error.is_throttled(),
            "{status}: {error}"
        );
        assert!(
            error
                .wait()
                .is_some_and(|wait| (590..=600).contains(&wait.as_secs())),
            "{error:?}"
        );
    }
}
