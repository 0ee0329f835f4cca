//! Which URLs events may be sent to, asked before every request.
//!
//! Invariant: where a policy names addresses, a request goes to one of those and no name is looked up again: not between the check and the
//! connection, and not by a connection that is begun later. Upheld in `client`; tested in `tests/transports/webhook/policy.rs`.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use derive_where::derive_where;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use reqwest::Url;

use super::addresses::is_public;
use super::target::place;
use crate::delivery::DeliveryError;

/// Says which URLs events may be sent to. Implemented by async functions from [`Url`] to `bool`, and by [`PublicUrlPolicy`].
#[diagnostic::on_unimplemented(
    message = "`{Self}` is no `UrlPolicy`",
    note = "give an async function: `|url: Url| async move {{ url.scheme() == \"https\" }}`; one that has nothing to wait for answers with \
            `std::future::ready(..)`"
)]
#[async_trait::async_trait]
pub trait UrlPolicy: Send + Sync + 'static {
    /// Asked before every request, the next attempt of a refused event included.
    ///
    /// # Errors
    /// The event fails, or its receiver is unavailable, as the error says. Nothing is sent.
    /// # Cancel safety
    /// Dropped when the time for the request is over; nothing is sent then.
    async fn allow(&self, url: &Url) -> Result<Allowed, DeliveryError>;
}

/// How a URL may be used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Allowed {
    /// The only addresses that may be connected to.
    pub(super) addresses: Option<Vec<IpAddr>>,
}

impl Allowed {
    /// Wherever its name leads.
    pub fn anywhere() -> Self {
        Self { addresses: None }
    }

    /// At these addresses of its host, tried in this order. The name is not looked up again. A connection that is still open from an earlier
    /// request to the same host and port is used again: it leads to an address that was allowed for that one.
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
            Err(refused(url, "it is not allowed"))
        }
    }
}

pub(super) fn refused(url: &Url, reason: &str) -> DeliveryError {
    DeliveryError::failed(format!("nothing is sent to {}: {reason}", place(url)))
}

type Lookup = dyn Fn(String) -> BoxFuture<'static, io::Result<Vec<IpAddr>>> + Send + Sync;
type Exception = dyn Fn(IpAddr) -> bool + Send + Sync;

/// Allows only what is on the public internet: for URLs that customers give, who could else have the relay call machines of your own
/// network.
///
/// It looks up the name itself, and refuses the URL if any address is private, shared, of this machine or link, multicast, reserved, for
/// documentation or benchmarks, or a cloud's own (metadata); in IPv4, in IPv6, and in IPv4 within IPv6. The request then goes to one of the
/// addresses that were checked, so a name that changes in between gains nothing.
///
/// ```
/// use hare_seaorm::delivery::webhook::{PublicUrlPolicy, Target};
/// use hare_seaorm::{WebhookDelivery, outbox};
///
/// let delivery = WebhookDelivery::with_target(|event: outbox::Model| async move {
///     // look up who wants to know of `event.topic`
///     Ok::<_, sea_orm::DbErr>(Target::new("https://customer.example/hook"))
/// })
/// .allows_url(PublicUrlPolicy::new().https_only().ports([443]));
/// # fn is_delivery(_: &impl hare_seaorm::OutboxDelivery) {} is_delivery(&delivery);
/// ```
///
/// What it cannot know is for you to [`refuse`](Self::refuse): public addresses that your own network treats as its own, and a NAT64 prefix of your
/// own. A proxy, or names that are
/// given to the client by [`client`](super::WebhookDelivery::client), go past it.
#[derive(Clone)]
#[derive_where(Debug)]
pub struct PublicUrlPolicy {
    is_https_only: bool,
    ports: Option<Vec<u16>>,
    #[derive_where(skip)]
    lookup: Arc<Lookup>,
    #[derive_where(skip)]
    exception: Arc<Exception>,
    #[derive_where(skip)]
    refused: Arc<Exception>,
}

impl Default for PublicUrlPolicy {
    fn default() -> Self {
        Self::new()
    }
}

impl PublicUrlPolicy {
    /// Allows `http` and `https` and every port, and looks up names as the system does.
    pub fn new() -> Self {
        Self {
            is_https_only: false,
            ports: None,
            lookup: Arc::new(|host| look_up(host).boxed()),
            exception: Arc::new(|_| false),
            refused: Arc::new(|_| false),
        }
    }

    /// Refuses `http`.
    #[must_use]
    pub fn https_only(mut self) -> Self {
        self.is_https_only = true;
        self
    }

    /// Refuses all ports but these. A URL without one has 443, or 80 with `http`.
    #[must_use]
    pub fn ports(mut self, ports: impl IntoIterator<Item = u16>) -> Self {
        self.ports = Some(ports.into_iter().collect());
        self
    }

    /// Looks up names with this async function instead, which gives all addresses of a host.
    #[must_use]
    pub fn resolver<F, Asked>(mut self, resolver: F) -> Self
    where
        F: Fn(String) -> Asked + Send + Sync + 'static,
        Asked: Future<Output = io::Result<Vec<IpAddr>>> + Send + 'static,
    {
        self.lookup = Arc::new(move |host| resolver(host).boxed());
        self
    }

    /// Allows addresses that are not public too, where this function says so: a receiver in your own network.
    #[must_use]
    pub fn except(mut self, is_allowed: impl Fn(IpAddr) -> bool + Send + Sync + 'static) -> Self {
        self.exception = Arc::new(is_allowed);
        self
    }

    /// Refuses public addresses too, where this function says so: those by which your own network, or your cloud, is reached from inside.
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
    #[must_use]
    pub fn refuse(mut self, is_refused: impl Fn(IpAddr) -> bool + Send + Sync + 'static) -> Self {
        self.refused = Arc::new(is_refused);
        self
    }
}

async fn look_up(host: String) -> io::Result<Vec<IpAddr>> {
    let found = tokio::net::lookup_host((host, 0)).await?;
    Ok(found.map(|address| address.ip()).collect())
}

#[async_trait::async_trait]
impl UrlPolicy for PublicUrlPolicy {
    async fn allow(&self, url: &Url) -> Result<Allowed, DeliveryError> {
        if self.is_https_only && url.scheme() != "https" {
            return Err(refused(url, "only `https` is allowed"));
        }
        let is_allowed = |port| self.ports.as_ref().is_none_or(|ports| ports.contains(&port));
        if !url.port_or_known_default().is_some_and(is_allowed) {
            return Err(refused(url, "its port is not allowed"));
        }
        let addresses = match address_of(url) {
            Some(address) => vec![address],
            None => {
                let host = url.host_str().unwrap_or_default().to_owned();
                let found = (self.lookup)(host).await;
                let unknown = |error| format!("the name of {} cannot be looked up: {error}", place(url));
                found.map_err(unknown).map_err(DeliveryError::unavailable)?
            }
        };
        if addresses.is_empty() {
            let error = format!("the name of {} has no address", place(url));
            return Err(DeliveryError::unavailable(error));
        }
        // Whoever reads the error may be the one who gave the URL: it does not tell him the address.
        let is_allowed =
            |address: &IpAddr| (self.exception)(*address) || is_public(*address) && !(self.refused)(*address);
        if !addresses.iter().all(is_allowed) {
            return Err(refused(url, "its host is not on the public internet"));
        }
        Ok(Allowed::only_at(addresses))
    }
}

/// The address that stands in a URL instead of a name. However it was written there (`0x7f.1`, `2130706433`), a [`Url`] has it in its plain
/// form: <https://url.spec.whatwg.org/#host-parsing>.
pub(super) fn address_of(url: &Url) -> Option<IpAddr> {
    url.host_str()?.trim_matches(['[', ']']).parse().ok()
}
