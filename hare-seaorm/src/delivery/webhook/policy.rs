//! URL policies, which are checked before every webhook request.
//!
//! Invariant: if a policy restricts a request to specific addresses, the request goes to one of
//! them. The host is not resolved again after the check, even for a connection that is opened
//! later. Enforced in `client.rs`, and tested in `tests/transports/webhook/policy.rs`.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use derive_where::derive_where;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use reqwest::Url;

use super::addresses::is_public;
use super::target::origin;
use crate::delivery::DeliveryError;

/// Decides which URLs a webhook delivery may send events to.
///
/// This trait is implemented by [`PublicUrlPolicy`] and by async functions from [`Url`] to `bool`.
#[diagnostic::on_unimplemented(
    message = "`{Self}` does not implement `UrlPolicy`",
    note = "pass an async function, such as `|url: Url| async move {{ url.scheme() == \"https\" }}`; \
            wrap the result of a synchronous check in `std::future::ready(..)`"
)]
#[async_trait::async_trait]
pub trait UrlPolicy: Send + Sync + 'static {
    /// Checks `url` before each request, including retries.
    ///
    /// # Errors
    ///
    /// Returns an error to prevent the request. The kind of error determines whether the event
    /// fails or the receiver counts as unavailable. With a target per event, the event always
    /// fails.
    ///
    /// # Cancel safety
    ///
    /// The future is dropped if the request's timeout expires. The request is then not sent.
    async fn allow(&self, url: &Url) -> Result<Allowed, DeliveryError>;
}

/// The permission from a [`UrlPolicy`] to send a request, optionally restricted to specific IP
/// addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Allowed {
    /// The addresses that the request may connect to. `None` allows any address.
    pub(super) addresses: Option<Vec<IpAddr>>,
}

impl Allowed {
    /// Allows any address that the URL's host resolves to.
    pub fn anywhere() -> Self {
        Self { addresses: None }
    }

    /// Allows only `addresses`, which are tried in order.
    ///
    /// The delivery does not resolve the host name again. It can reuse an open connection to the
    /// same host and port. The address of such a connection was allowed for an earlier request, and
    /// may not be in `addresses`.
    pub fn only_at(addresses: Vec<IpAddr>) -> Self {
        Self {
            addresses: Some(addresses),
        }
    }
}

#[async_trait::async_trait]
impl<F, Asked> UrlPolicy for F
where
    F: Fn(Url) -> Asked + Send + Sync + 'static,
    Asked: Future<Output = bool> + Send,
{
    async fn allow(&self, url: &Url) -> Result<Allowed, DeliveryError> {
        if self(url.clone()).await {
            Ok(Allowed::anywhere())
        } else {
            Err(rejection(url, "the URL policy rejected the URL"))
        }
    }
}

/// Returns the error for a URL that a policy does not allow.
pub(super) fn rejection(url: &Url, reason: &str) -> DeliveryError {
    DeliveryError::failed(format!("cannot send to {}: {reason}", origin(url)))
}

/// Resolves a host name to all its addresses.
type ResolveFn = dyn Fn(String) -> BoxFuture<'static, io::Result<Vec<IpAddr>>> + Send + Sync;

type AddressPredicate = dyn Fn(IpAddr) -> bool + Send + Sync;

/// A [`UrlPolicy`] that allows only hosts on the public internet.
///
/// It prevents server-side request forgery (SSRF) against your own network, and is the default for
/// a [target per event](super::WebhookDelivery::with_target).
///
/// The policy resolves the host name and rejects the URL if any of its addresses is:
///
/// - private, shared (carrier-grade NAT), loopback or link-local
/// - multicast, reserved, or assigned to documentation or benchmarking
/// - internal to a cloud provider, such as a metadata service
///
/// These checks cover IPv4, IPv6 and IPv4 addresses embedded in IPv6. The request is sent to one of
/// the checked addresses, which prevents DNS rebinding.
///
/// ```
/// use hare_seaorm::delivery::webhook::PublicUrlPolicy;
///
/// # fn restrict(webhook: hare_seaorm::WebhookDelivery) -> hare_seaorm::WebhookDelivery {
/// webhook.url_policy(PublicUrlPolicy::new().https_only().ports([443]))
/// # }
/// ```
///
/// # Limitations
///
/// The policy cannot recognise a custom NAT64 prefix, or public addresses that your network routes
/// internally. Reject those with [`refuse`](Self::refuse).
///
/// A proxy or a DNS override that you configure with [`client`](super::WebhookDelivery::client)
/// bypasses the address checks.
#[doc(alias = "SSRF", alias = "DNS rebinding")]
#[derive(Clone)]
#[derive_where(Debug)]
pub struct PublicUrlPolicy {
    is_https_only: bool,
    /// The allowed ports. `None` allows every port.
    ports: Option<Vec<u16>>,
    #[derive_where(skip)]
    resolver: Arc<ResolveFn>,
    /// Matches addresses that are allowed even if they are not public or are refused.
    #[derive_where(skip)]
    is_exception: Arc<AddressPredicate>,
    /// Matches addresses that are rejected even if they are public.
    #[derive_where(skip)]
    is_refused: Arc<AddressPredicate>,
}

impl Default for PublicUrlPolicy {
    fn default() -> Self {
        Self::new()
    }
}

impl PublicUrlPolicy {
    /// Creates a policy that allows `http` and `https` on any port and uses the system resolver.
    pub fn new() -> Self {
        Self {
            is_https_only: false,
            ports: None,
            resolver: Arc::new(|host| resolve_with_system(host).boxed()),
            is_exception: Arc::new(|_| false),
            is_refused: Arc::new(|_| false),
        }
    }

    /// Rejects `http` URLs.
    #[must_use]
    pub fn https_only(mut self) -> Self {
        self.is_https_only = true;
        self
    }

    /// Allows only the given ports.
    ///
    /// A URL without a port uses 443 for `https` and 80 for `http`.
    ///
    /// Each call replaces the previous one.
    #[must_use]
    pub fn ports(mut self, ports: impl IntoIterator<Item = u16>) -> Self {
        self.ports = Some(ports.into_iter().collect());
        self
    }

    /// Replaces the system resolver with an async function that returns all addresses of a host.
    #[doc(alias = "DNS")]
    #[must_use]
    pub fn resolver<F, Asked>(mut self, resolver: F) -> Self
    where
        F: Fn(String) -> Asked + Send + Sync + 'static,
        Asked: Future<Output = io::Result<Vec<IpAddr>>> + Send + 'static,
    {
        self.resolver = Arc::new(move |host| resolver(host).boxed());
        self
    }

    /// Allows the addresses for which `is_allowed` returns `true`, even if they are not public.
    ///
    /// Use this for a receiver in your own network. It takes precedence over
    /// [`refuse`](Self::refuse).
    ///
    /// Each call replaces the previous one.
    #[doc(alias = "allowlist")]
    #[must_use]
    pub fn except(mut self, is_allowed: impl Fn(IpAddr) -> bool + Send + Sync + 'static) -> Self {
        self.is_exception = Arc::new(is_allowed);
        self
    }

    /// Rejects the addresses for which `is_refused` returns `true`, even if they are public.
    ///
    /// Use this for public addresses that lead into your own network or to your cloud provider's
    /// internal services. Each call adds to the addresses of earlier calls.
    ///
    /// ```
    /// use std::net::IpAddr;
    ///
    /// use hare_seaorm::delivery::webhook::PublicUrlPolicy;
    ///
    /// let policy = PublicUrlPolicy::new().refuse(|address| match address {
    ///     IpAddr::V4(address) => address.octets()[..2] == [11, 7],
    ///     IpAddr::V6(_) => false,
    /// });
    /// # let _ = policy;
    /// ```
    #[doc(alias = "denylist", alias = "blocklist")]
    #[must_use]
    pub fn refuse(mut self, is_refused: impl Fn(IpAddr) -> bool + Send + Sync + 'static) -> Self {
        let earlier = self.is_refused;
        self.is_refused = Arc::new(move |address| earlier(address) || is_refused(address));
        self
    }

    /// Returns `true` if the port of `url`, or the default port of its scheme, is allowed.
    fn allows_port(&self, url: &Url) -> bool {
        let is_listed = |port| self.ports.as_ref().is_none_or(|it| it.contains(&port));
        url.port_or_known_default().is_some_and(is_listed)
    }

    fn allows_address(&self, address: IpAddr) -> bool {
        (self.is_exception)(address) || (is_public(address) && !(self.is_refused)(address))
    }

    /// Returns the addresses of the URL's host. An IP address in the URL is returned as it is.
    ///
    /// # Errors
    ///
    /// Returns [`DeliveryError::unavailable`] if the lookup fails or finds no addresses.
    async fn resolve_host(&self, url: &Url) -> Result<Vec<IpAddr>, DeliveryError> {
        if let Some(address) = literal_address(url) {
            return Ok(vec![address]);
        }
        let host = url.host_str().unwrap_or_default().to_owned();
        let reason = match (self.resolver)(host).await {
            Ok(addresses) if !addresses.is_empty() => return Ok(addresses),
            Ok(_) => "no addresses found".to_owned(),
            Err(error) => error.to_string(),
        };
        Err(DeliveryError::unavailable(format!(
            "cannot resolve the host of {}: {reason}",
            origin(url)
        )))
    }
}

/// Resolves `host` with the operating system's resolver.
async fn resolve_with_system(host: String) -> io::Result<Vec<IpAddr>> {
    let addresses = tokio::net::lookup_host((host, 0)).await?;
    Ok(addresses.map(|address| address.ip()).collect())
}

#[async_trait::async_trait]
impl UrlPolicy for PublicUrlPolicy {
    async fn allow(&self, url: &Url) -> Result<Allowed, DeliveryError> {
        if self.is_https_only && url.scheme() != "https" {
            return Err(rejection(url, "only `https` is allowed"));
        }
        if !self.allows_port(url) {
            return Err(rejection(url, "its port is not allowed"));
        }
        let addresses = self.resolve_host(url).await?;
        if !addresses.iter().all(|&it| self.allows_address(it)) {
            // Omit the address from the message. The person who supplied the URL may read the
            // message, and must not learn internal addresses from it.
            let reason = "its host is not on the public internet; \
                          to allow it, pass a `PublicUrlPolicy` with `except` to `url_policy`";
            return Err(rejection(url, reason));
        }
        Ok(Allowed::only_at(addresses))
    }
}

/// Returns the URL's host if it is an IP address, or `None` if it is a name.
///
/// [`Url`] [normalises](https://url.spec.whatwg.org/#host-parsing) notations such as `0x7f.1` and
/// `2130706433` to `127.0.0.1`, so they are recognised too.
pub(super) fn literal_address(url: &Url) -> Option<IpAddr> {
    url.host_str()?.trim_matches(['[', ']']).parse().ok()
}

/// These tests name real private, public and metadata addresses. They must never create a delivery
/// or an HTTP client, which would connect to those addresses if the policy were broken.
#[cfg(test)]
mod tests {
    use super::super::target::Target;
    use super::*;

    const NON_PUBLIC_HOSTS: &[&str] = &[
        // Loopback and unspecified addresses, in every notation.
        "127.0.0.1",
        "127.0.0.1.",
        "127.1",
        "127.0.1",
        "127.255.255.254",
        "2130706433",
        "0x7f000001",
        "0x7f.1",
        "0X7F.0.0.0X1",
        "017700000001",
        "0177.0.0.1",
        "0177.0x0.0.1",
        "0",
        "0.0.0.0",
        "00000000000",
        "%31%32%37.0.0.1",
        "１２７.０.０.１",
        "127。0。0。1",
        "[::1]",
        "[::]",
        "[0:0:0:0:0:0:0:1]",
        "[::ffff:127.0.0.1]",
        "[::ffff:7f00:1]",
        "[::127.0.0.1]",
        "[64:ff9b::7f00:1]",
        "[2002:7f00:1::]",
        // Names that resolve to them.
        "localhost",
        "LOCALHOST",
        "localhost.",
        "loopback.test",
        "loopback6.test",
        "127.0.0.1.nip.test",
        "пример.test",
        // Private, shared and link-local addresses.
        "10.0.0.1",
        "167772161",
        "172.16.0.1",
        "172.31.255.255",
        "192.168.0.1",
        "0xc0a80001",
        "0300.0250.0.1",
        "100.64.0.1",
        "169.254.1.1",
        "[fe80::1]",
        "[fc00::1]",
        "[fd12:3456::1]",
        "[fec0::1]",
        "[::ffff:10.0.0.1]",
        "[64:ff9b:1::a00:1]",
        "private.test",
        "mapped.test",
        "nat64.test",
        "second-is-private.test",
        // Cloud metadata services.
        "169.254.169.254",
        "2852039166",
        "0xa9fea9fe",
        "0251.0376.0251.0376",
        "169.254.43518",
        "[::ffff:a9fe:a9fe]",
        "[fd00:ec2::254]",
        "[64:ff9b::a9fe:a9fe]",
        "[2002:a9fe:a9fe::1]",
        "100.100.100.200",
        "168.63.129.16",
        "192.0.0.192",
        "metadata.google.internal",
        // Documentation, benchmarking, multicast and reserved ranges.
        "192.0.2.1",
        "198.51.100.1",
        "203.0.113.1",
        "198.18.0.1",
        "224.0.0.1",
        "239.255.255.250",
        "240.0.0.1",
        "255.255.255.255",
        "[ff02::1]",
        "[2001:db8::1]",
        "[3fff::1]",
        "[2001:2::1]",
        "[2001::1]",
        "[100::1]",
        "[5f00::1]",
    ];

    /// A stub resolver with records that an attacker or an internal DNS server could return.
    async fn resolve_with_stub(host: String) -> io::Result<Vec<IpAddr>> {
        let addresses: &[&str] = match host.trim_end_matches('.') {
            "localhost" | "loopback.test" | "127.0.0.1.nip.test" => &["127.0.0.1"],
            "loopback6.test" => &["::1"],
            "private.test" => &["10.1.2.3"],
            "metadata.google.internal" => &["169.254.169.254"],
            "mapped.test" => &["::ffff:192.168.0.1"],
            "nat64.test" => &["64:ff9b::a00:1"],
            "second-is-private.test" => &["93.184.215.14", "192.168.0.1"],
            "xn--e1afmkfd.test" => &["0.0.0.0"],
            other => panic!("the name `{other}` is not in the table"),
        };
        Ok(addresses
            .iter()
            .map(|address| address.parse().unwrap())
            .collect())
    }

    /// Returns a policy that uses [`resolve_with_stub`].
    ///
    /// First checks with `localhost` that the policy uses a custom resolver at all. Otherwise the
    /// names in these tests would be sent to a real DNS server.
    async fn policy_with_stub() -> PublicUrlPolicy {
        let address = IpAddr::from([127, 0, 0, 2]);
        let policy = PublicUrlPolicy::new()
            .resolver(move |_| std::future::ready(Ok(vec![address])))
            .except(|_| true);
        let allowed = check(&policy, "http://localhost/").await.unwrap();
        assert_eq!(allowed, Allowed::only_at(vec![address]));
        PublicUrlPolicy::new().resolver(resolve_with_stub)
    }

    /// Parses `url` and checks it against `policy`, as a delivery does before it sends a request.
    async fn check(policy: &PublicUrlPolicy, url: &str) -> Result<Allowed, DeliveryError> {
        let target = Target::new(url);
        let url = target.validated_url().map_err(DeliveryError::failed)?;
        policy.allow(url).await
    }

    #[tokio::test]
    async fn non_public_hosts_are_rejected_in_every_notation() {
        let policy = policy_with_stub().await;
        for host in NON_PUBLIC_HOSTS {
            for url in [
                format!("http://{host}:8080/"),
                // The public addresses are the user name and part of the path, not the host.
                format!("https://8.8.8.8@{host}:8080\\@8.8.4.4/"),
            ] {
                let error = check(&policy, &url).await.expect_err(&url);
                assert!(!error.is_unavailable(), "{url}: {error}");
                assert!(
                    error.to_string().contains("not on the public internet"),
                    "{url}: {error}"
                );
            }
        }
    }

    #[tokio::test]
    async fn other_schemes_and_ports_are_rejected() {
        let policy = policy_with_stub().await.https_only().ports([443, 8443]);
        for (url, reason) in [
            ("file:///etc/passwd", "`file:`"),
            ("gopher://127.0.0.1:6379/_FLUSHALL", "`gopher:`"),
            ("http://93.184.215.14/", "only `https`"),
            ("http://93.184.215.14:443/", "only `https`"),
            ("https://93.184.215.14:22/", "port"),
            ("https://93.184.215.14:6379/", "port"),
            ("https://127.0.0.1:8443/", "public"),
        ] {
            let error = check(&policy, url).await.expect_err(url).to_string();
            assert!(error.contains(reason), "{url}: {error}");
        }
    }

    #[test]
    fn a_second_refusal_keeps_the_first() {
        let [first, second, other] = [1, 2, 3].map(|host| IpAddr::from([11, 7, 0, host]));
        let policy = PublicUrlPolicy::new()
            .refuse(move |address| address == first)
            .refuse(move |address| address == second);
        let allowed = [first, second, other].map(|address| policy.allows_address(address));
        assert_eq!(allowed, [false, false, true]);
    }
}
