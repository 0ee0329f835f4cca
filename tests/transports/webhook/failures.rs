//! What is made of each way in which a receiver can fail.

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

use super::receiver::{ClosedPort, IntoAnswer, Peer, Receiver, read_head};

/// Returns a delivery with a target per event, which is always `url`.
pub(super) fn with_target(url: impl Into<String>) -> WebhookDelivery {
    let url = url.into();
    WebhookDelivery::with_target(move |_: outbox::Model| {
        let target = Target::new(&url);
        async move { Ok::<_, std::io::Error>(target) }
    })
}

async fn error_of(delivery: &WebhookDelivery) -> DeliveryError {
    within(delivery.deliver(&event("a", &1))).await.unwrap_err()
}

pub(super) fn http(address: SocketAddr) -> String {
    format!("http://{address}/")
}

async fn keep(stream: TcpStream) {
    std::future::pending::<()>().await;
    drop(stream);
}

pub(super) async fn answer(mut stream: TcpStream, text: &'static str) {
    read_head(&mut stream).await;
    let _ = stream.write_all(text.as_bytes()).await;
    let _ = stream.shutdown().await;
    // Closed with something unread, the answer could be lost.
    let _ = stream.read_to_end(&mut Vec::new()).await;
}

#[tokio::test]
async fn only_a_success_delivers_and_redirects_are_not_followed() {
    let elsewhere = Receiver::new().await;
    let location = elsewhere.url("/");
    let receiver = Receiver::answering(move |request| {
        let status: u16 = request.path[1..].parse().unwrap();
        let mut answer = status.into_answer();
        answer
            .headers_mut()
            .insert("location", location.parse().unwrap());
        answer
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
    assert!(elsewhere.has_nothing().await);
}

/// Finds no name.
struct NoNames;

impl Resolve for NoNames {
    fn resolve(&self, _: Name) -> Resolving {
        Box::pin(std::future::ready(Err("no such name".into())))
    }
}

type Change = fn(WebhookDelivery) -> WebhookDelivery;

#[tokio::test]
async fn one_receiver_is_unavailable_where_nothing_could_be_sent_and_one_of_many_never() {
    let as_it_is: Change = |delivery| delivery;
    let hasty: Change = |delivery| delivery.time_limit(Duration::from_secs(2));
    let (closed, silent) = (ClosedPort::new(), Peer::new(keep).await);
    let closing = Peer::new(|mut stream| async move { read_head(&mut stream).await }).await;
    let babbling = Peer::new(|stream| answer(stream, "who is there?\r\n\r\n")).await;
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
    let receiver = Receiver::answering(|_| 500).await;
    // If a delivery ignored its stub resolver, it would reach the receiver or reject its address.
    // Neither counts as unavailable.
    let by_name = format!("http://localhost:{}/", receiver.address.port());
    let table: [(&str, String, Change, bool); 12] = [
        (
            "its name is not found",
            by_name.clone(),
            |delivery| delivery.client(|client| client.dns_resolver(NoNames)),
            true,
        ),
        (
            "the policy finds no name",
            by_name.clone(),
            |delivery| {
                let policy = PublicUrlPolicy::new()
                    .resolver(|_| async { Err(std::io::Error::other("no such name")) });
                delivery.allows_url(policy)
            },
            true,
        ),
        (
            "its name has no address",
            by_name.clone(),
            |delivery| {
                delivery.allows_url(PublicUrlPolicy::new().resolver(|_| async { Ok(Vec::new()) }))
            },
            true,
        ),
        ("nobody listens", http(closed.address), as_it_is, true),
        (
            "it speaks no TLS",
            format!("https://{}/", plain.address),
            as_it_is,
            true,
        ),
        (
            "it says nothing of TLS",
            format!("https://{}/", silent.address),
            hasty,
            true,
        ),
        ("it gives no answer", http(silent.address), hasty, false),
        (
            "it closes the connection",
            http(closing.address),
            as_it_is,
            false,
        ),
        ("it speaks no HTTP", http(babbling.address), as_it_is, false),
        ("it refuses", receiver.url("/"), as_it_is, false),
        (
            "the URL is not allowed",
            receiver.url("/"),
            |delivery| delivery.allows_url(|_: Url| async { false }),
            false,
        ),
        ("its URL is none", "http://".to_owned(), as_it_is, false),
    ];
    for (what, url, change, is_unavailable) in table {
        let error = error_of(&change(WebhookDelivery::new(&*url))).await;
        assert_eq!(error.is_unavailable(), is_unavailable, "{what}: {error}");
        let error = error_of(&change(with_target(url))).await;
        assert!(!error.is_unavailable(), "{what}: {error}");
        assert!(!error.to_string().is_empty());
    }
}

#[tokio::test]
async fn a_request_ends_before_the_relay_gives_it_up() {
    let silent = Peer::new(keep).await;
    let delivery = WebhookDelivery::new(http(silent.address));
    let limits = hare_seaorm::delivery::BatchLimits::new(1, Duration::from_secs(1));
    let answers = within(delivery.deliver_batch(&[event("a", &1)], limits)).await;
    let error = answers[0].as_ref().unwrap_err().to_string();
    // The relay's own words would not name the receiver.
    assert!(error.contains(&silent.address.to_string()), "{error}");
}

#[tokio::test]
async fn errors_show_no_more_of_a_url_than_its_host() {
    let receiver = Receiver::answering(|_| (500, "hidden")).await;
    let (closed, silent) = (ClosedPort::new(), Peer::new(keep).await);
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
        let refused = delivery.allows_url(|_: Url| async { false });
        let error = error_of(&refused).await;
        assert!(
            !format!("{error} {error:?}").contains("hidden"),
            "{error:?}"
        );
    }
}

#[tokio::test]
async fn a_wait_that_a_busy_receiver_names_is_kept_to() {
    let date = chrono::Utc::now() + Duration::from_secs(3600);
    let date = date.format("%a, %d %b %Y %H:%M:%S GMT").to_string();
    let receiver = Receiver::answering(move |request| {
        let (status, wait) = request.path[1..].split_once('/').unwrap();
        let mut answer = status.parse::<u16>().unwrap().into_answer();
        let wait = if wait == "date" { &date } else { wait };
        answer
            .headers_mut()
            .insert("retry-after", wait.parse().unwrap());
        answer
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
    assert!(receiver.has_nothing().await);
}

/// The receiver has said that it has the event: what follows cannot change that, nor cost more than
/// a little.
#[tokio::test]
async fn an_answer_without_end_is_left() {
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
    // What the system's buffers hold, and no more.
    assert!(total < 64 * 1024 * 1024, "{total} bytes");

    let stuck = Peer::new(|mut stream| async move {
        read_head(&mut stream).await;
        let _ = stream
            .write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nhalf")
            .await;
        keep(stream).await;
    })
    .await;
    let delivery = WebhookDelivery::new(http(stuck.address)).time_limit(Duration::from_secs(2));
    within(delivery.deliver(&event("a", &1))).await.unwrap();
}

/// A receiver that gives no answer until it is told to.
pub(super) async fn dead_until(is_back: Arc<AtomicBool>) -> Peer {
    Peer::new(move |stream| {
        let is_back = is_back.load(Ordering::SeqCst);
        async move {
            if is_back {
                answer(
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
async fn a_silent_receiver_is_left_alone_for_a_while_and_the_others_are_not() {
    let is_back = Arc::new(AtomicBool::new(false));
    let dead = dead_until(Arc::clone(&is_back)).await;
    let alive = Receiver::new().await;
    let urls = [http(dead.address), alive.url("/")];
    let delivery = WebhookDelivery::with_target(move |event: outbox::Model| {
        // Parameters make no other endpoint of it.
        let url = format!("{}?{}", urls[usize::from(event.topic == "alive")], event.id);
        async move { Ok::<_, std::io::Error>(Target::new(url)) }
    })
    .circuit_breaker(3, Duration::from_secs(4));
    let to_dead = || async { within(delivery.deliver(&event("dead", &1))).await };
    for _ in 0..3 {
        let error = to_dead().await.unwrap_err();
        assert!(!error.is_untried() && !error.is_unavailable(), "{error}");
    }
    let asked = dead.connections();
    for _ in 0..20 {
        let error = to_dead().await.unwrap_err();
        assert!(error.is_untried() && !error.is_unavailable(), "{error}");
        assert!(!error.is_throttled(), "{error}");
        assert!(
            error
                .wait()
                .is_some_and(|wait| wait <= Duration::from_secs(4)),
            "{error:?}"
        );
        within(delivery.deliver(&event("alive", &1))).await.unwrap();
    }
    assert_eq!(dead.connections(), asked, "nothing is sent to it");

    is_back.store(true, Ordering::SeqCst);
    let delivered = async {
        while let Err(error) = to_dead().await {
            assert!(
                error.is_untried(),
                "it is asked only when its pause is over: {error}"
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
async fn a_receiver_that_refuses_is_not_left_alone_and_one_behind_a_gateway_is() {
    for (status, is_left) in [
        (400, false),
        (429, false),
        (500, false),
        (502, true),
        (503, true),
        (504, true),
    ] {
        let receiver = Receiver::answering(move |_| status).await;
        let delivery = with_target(receiver.url("/")).circuit_breaker(2, Duration::from_secs(3600));
        for _ in 0..2 {
            assert!(!error_of(&delivery).await.is_untried());
        }
        assert_eq!(error_of(&delivery).await.is_untried(), is_left, "{status}");
    }
}

#[tokio::test]
async fn one_of_many_receivers_that_asks_for_a_pause_has_it_at_once() {
    for status in [429, 503] {
        let receiver = Receiver::answering(move |_| {
            let mut answer = status.into_answer();
            answer
                .headers_mut()
                .insert("retry-after", "600".parse().unwrap());
            answer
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
