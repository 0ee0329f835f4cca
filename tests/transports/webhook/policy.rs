//! Tests that a delivery enforces `PublicUrlPolicy`.
//!
//! A delivery would connect if the policy were broken, so every host and resolver result here is
//! unambiguously loopback, and every port belongs to the test. Test any other address in the unit
//! tests of `hare-seaorm/src/delivery/webhook/policy.rs`, which have no HTTP client.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use hare_seaorm::delivery::webhook::{PublicUrlPolicy, Target};
use hare_seaorm::testing::event;
use hare_seaorm::{OutboxDelivery, WebhookDelivery, outbox};
use hare_seaorm_tests::within;

use super::receiver::{IntoReply, LOOPBACK, Peer, Receiver};

/// A second loopback address. The system resolver does not return it for `localhost`.
const OTHER_LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2));

/// Returns a delivery and the number of HTTP clients that it has built. It cannot connect without
/// a client.
fn counting_clients(url: &str, policy: PublicUrlPolicy) -> (WebhookDelivery, Arc<AtomicUsize>) {
    let clients = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&clients);
    let delivery = WebhookDelivery::new(url)
        .url_policy(policy)
        .client(move |client| {
            counter.fetch_add(1, Ordering::SeqCst);
            client
        });
    (delivery, clients)
}

#[tokio::test]
async fn only_a_target_per_event_must_be_public_by_default() {
    let receiver = Receiver::new().await;
    let target = Target::new(receiver.url("/"));
    let fixed = WebhookDelivery::new(target.clone());
    let per_event = WebhookDelivery::with_target(move |_: outbox::Model| {
        std::future::ready(Ok::<_, std::io::Error>(target.clone()))
    });
    let sent = event("a", &1);
    let error = within(per_event.deliver(&sent)).await.unwrap_err();
    assert!(error.to_string().contains("`url_policy`"), "{error}");
    assert!(receiver.is_empty().await);
    within(fixed.deliver(&sent)).await.unwrap();
}

#[tokio::test]
async fn a_non_public_host_is_rejected_without_a_connection() {
    let peer = Peer::new(|_| async {}).await;
    let port = peer.address.port();
    for host in ["127.0.0.1", "[::ffff:127.0.0.1]", "localhost", "LOCALHOST"] {
        for scheme in ["http", "https"] {
            let url = format!("{scheme}://{host}:{port}/");
            let policy = PublicUrlPolicy::new().resolver(|_| async { Ok(vec![LOOPBACK]) });
            let (delivery, clients) = counting_clients(&url, policy);
            let error = within(delivery.deliver(&event("a", &1))).await.unwrap_err();
            assert!(!error.is_unavailable(), "{url}: {error}");
            assert!(
                error.to_string().contains("not on the public internet"),
                "{url}: {error}"
            );
            assert_eq!(clients.load(Ordering::SeqCst), 0, "{url}");
        }
    }
    assert_eq!(peer.connections(), 0);
}

#[tokio::test]
async fn other_schemes_and_ports_are_rejected_without_a_connection() {
    let listed = Peer::new(|_| async {}).await;
    let unlisted = Peer::new(|_| async {}).await;
    for (scheme, peer, reason) in [
        ("gopher", &listed, "`gopher:`"),
        ("http", &listed, "only `https`"),
        ("https", &unlisted, "port"),
        ("https", &listed, "public"),
    ] {
        let url = format!("{scheme}://{}/", peer.address);
        let policy = PublicUrlPolicy::new()
            .https_only()
            .ports([listed.address.port()]);
        let (delivery, clients) = counting_clients(&url, policy);
        let error = within(delivery.deliver(&event("a", &1)))
            .await
            .unwrap_err()
            .to_string();
        assert!(error.contains(reason), "{url}: {error}");
        assert_eq!(clients.load(Ordering::SeqCst), 0, "{url}");
    }
}

/// Returns a policy that allows only the first of `addresses`, and a log of the hosts that it has
/// resolved. Each lookup returns the next address, and the last address repeats.
fn resolving_in_turn(addresses: &[IpAddr]) -> (PublicUrlPolicy, Arc<Mutex<Vec<String>>>) {
    let lookups = Arc::new(Mutex::new(Vec::new()));
    let (log, addresses) = (Arc::clone(&lookups), addresses.to_vec());
    let allowed = addresses[0];
    let policy = PublicUrlPolicy::new()
        .resolver(move |host| {
            let mut log = log.lock().unwrap();
            log.push(host);
            let address = addresses[(log.len() - 1).min(addresses.len() - 1)];
            async move { Ok(vec![address]) }
        })
        .except(move |address| address == allowed);
    (policy, lookups)
}

/// Starts a receiver on [`OTHER_LOOPBACK`], and a decoy on the same port of 127.0.0.1. A request to
/// `localhost` reaches the decoy if the delivery uses the system resolver.
async fn receiver_and_decoy() -> (Receiver, Peer) {
    let decoy = Peer::new(|_| async {}).await;
    let address = SocketAddr::new(OTHER_LOOPBACK, decoy.address.port());
    (Receiver::at(address, |_| 204_u16).await, decoy)
}

#[tokio::test]
async fn dns_rebinding_after_the_check_has_no_effect() {
    let (receiver, decoy) = receiver_and_decoy().await;
    let port = receiver.address.port();
    let url = format!("http://localhost:{port}/");
    // A second lookup for the same request would return the address of the decoy.
    let (policy, lookups) = resolving_in_turn(&[OTHER_LOOPBACK, LOOPBACK]);
    let delivery = WebhookDelivery::<outbox::Model>::new(url).url_policy(policy);
    within(delivery.deliver(&event("a", &1))).await.unwrap();
    assert_eq!(
        receiver.next().await.event.header("host"),
        Some(&*format!("localhost:{port}"))
    );
    assert_eq!(
        *lookups.lock().unwrap(),
        ["localhost"],
        "one lookup per request"
    );
    // The connection is still open, but each request is checked.
    let error = within(delivery.deliver(&event("a", &1))).await.unwrap_err();
    assert!(
        error.to_string().contains("not on the public internet"),
        "{error}"
    );
    assert!(receiver.is_empty().await);
    assert_eq!(decoy.connections(), 0);
}

#[tokio::test]
async fn hosts_with_the_same_address_are_checked_separately() {
    let (receiver, _decoy) = receiver_and_decoy().await;
    let port = receiver.address.port();
    let (policy, lookups) = resolving_in_turn(&[OTHER_LOOPBACK]);
    let delivery = WebhookDelivery::with_target(move |event: outbox::Model| {
        let url = format!("http://{}:{port}/", event.topic);
        async move { Ok::<_, std::io::Error>(url.as_str().into()) }
    })
    .url_policy(policy);
    // Some system resolvers query DNS for `b.localhost`. If the delivery uses the system resolver,
    // the test fails at `localhost`, before that query.
    let hosts = ["localhost", "b.localhost", "localhost"];
    for host in hosts {
        within(delivery.deliver(&event(host, &1))).await.unwrap();
        let request = receiver.next().await.event;
        assert_eq!(request.header("host"), Some(&*format!("{host}:{port}")));
    }
    assert_eq!(*lookups.lock().unwrap(), hosts);
}

#[tokio::test]
async fn a_redirect_to_a_non_public_address_is_not_followed() {
    let private = Peer::at(SocketAddr::new(OTHER_LOOPBACK, 0), |_| async {}).await;
    let location = format!("http://{}/private", private.address);
    let receiver = Receiver::responding(move |request| {
        let mut response = request.path[1..].parse::<u16>().unwrap().into_reply();
        response
            .headers_mut()
            .insert("location", location.parse().unwrap());
        response
    })
    .await;
    for status in [301, 302, 303, 307, 308] {
        let (policy, _) = resolving_in_turn(&[LOOPBACK]);
        let url = format!("http://localhost:{}/{status}", receiver.address.port());
        let delivery = WebhookDelivery::new(url).url_policy(policy);
        let error = within(delivery.deliver(&event("a", &1))).await.unwrap_err();
        assert!(error.to_string().contains(&status.to_string()), "{error}");
    }
    assert_eq!(private.connections(), 0);
}
