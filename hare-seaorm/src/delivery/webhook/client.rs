//! The HTTP clients of a webhook delivery. Each is built when the delivery is checked or first
//! needs it, and dropped when the delivery is closed.
//!
//! One client resolves host names through DNS. The other is for requests that a URL policy has
//! restricted to specific addresses. Such a request *pins* its addresses while it is in flight, and
//! the second client resolves a host only to pinned addresses. This prevents DNS rebinding.
//!
//! The clients have separate connection pools, so a restricted request reuses only a connection
//! that was opened to a pinned address, for the same scheme, host and port.

use std::collections::HashMap;
use std::mem::DropGuard;
use std::net::{IpAddr, SocketAddr};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::{Client, ClientBuilder, redirect};

use crate::error::panic_message;
use crate::logs::Chain;

/// The user's function that customises an HTTP client before it is built.
pub(super) type ClientCustomizer = Arc<dyn Fn(ClientBuilder) -> ClientBuilder + Send + Sync>;

/// How a client resolves host names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Resolution {
    Dns,
    /// Only to the addresses that were passed to [`Clients::pin`].
    Pinned,
}

/// The lazily built HTTP clients, one per [`Resolution`] and request timeout.
#[derive(Default)]
pub(super) struct Clients {
    cache: Mutex<HashMap<(Resolution, Duration), Client>>,
    pinned_resolver: Arc<PinnedResolver>,
}

impl Clients {
    /// Returns the client for `resolution`, and builds it if necessary.
    ///
    /// # Errors
    ///
    /// Returns a message if the client cannot be built, or if `customizer` panics.
    pub(super) fn get_or_build(
        &self,
        resolution: Resolution,
        request_timeout: Duration,
        customizer: Option<&ClientCustomizer>,
    ) -> Result<Client, String> {
        let mut cache = self.cache.lock();
        let key = (resolution, request_timeout);
        if let Some(client) = cache.get(&key) {
            return Ok(client.clone());
        }
        let build = || self.build(resolution, request_timeout, customizer);
        let client = catch_unwind(AssertUnwindSafe(build))
            .map_err(|panic| format!("cannot build the HTTP client: {}", panic_message(&*panic)))?
            .map_err(|error| {
                format!(
                    "cannot build the HTTP client ({}): check that the system has CA \
                     certificates (the package `ca-certificates`), and the settings in `client`",
                    Chain(&error)
                )
            })?;
        cache.insert(key, client.clone());
        Ok(client)
    }

    fn build(
        &self,
        resolution: Resolution,
        request_timeout: Duration,
        customizer: Option<&ClientCustomizer>,
    ) -> Result<Client, reqwest::Error> {
        // Disable proxies and decompression explicitly, because other crates in the application can
        // enable these features of reqwest. A proxy from the environment would resolve hosts
        // itself, ignoring the pinned addresses. A compressed response could expand to any size.
        let mut builder = Client::builder()
            .no_proxy()
            .no_gzip()
            .no_brotli()
            .no_deflate()
            .no_zstd()
            .user_agent(concat!("hare-seaorm/", env!("CARGO_PKG_VERSION")))
            // Make the connect timeout expire before the request timeout. An unreachable receiver
            // then causes a connect error, which distinguishes it from a slow one.
            .connect_timeout(request_timeout / 2);
        if let Some(customize) = customizer {
            builder = customize(builder);
        }
        // Set the redirect policy and the resolver after the customizer has run, so that it cannot
        // replace them. A proxy or a per-host DNS override from the customizer still bypasses the
        // pinned resolver.
        builder = builder
            .redirect(redirect::Policy::none())
            // An endpoint that responds with a malformed header has still processed the event.
            .http1_allow_obsolete_multiline_headers_in_responses(true)
            .http1_allow_spaces_after_header_name_in_responses(true)
            .http1_ignore_invalid_headers_in_responses(true);
        if resolution == Resolution::Pinned {
            builder = builder.dns_resolver(Arc::clone(&self.pinned_resolver));
        }
        builder.build()
    }

    /// Makes the [pinned](Resolution::Pinned) client resolve `host` to `addresses`, until the
    /// returned guard is dropped.
    ///
    /// If several requests pin the same host, the most recent addresses apply.
    pub(super) fn pin(&self, host: &str, addresses: Vec<IpAddr>) -> impl Send {
        let addresses = Arc::new(addresses);
        let mut hosts = self.pinned_resolver.0.lock();
        let pins = hosts.entry(host.to_owned()).or_default();
        pins.push(Arc::clone(&addresses));
        DropGuard::new(addresses, move |addresses| {
            let mut hosts = self.pinned_resolver.0.lock();
            if let Some(pins) = hosts.get_mut(host) {
                // Compare by identity, because another request may have pinned equal addresses.
                pins.retain(|other| !Arc::ptr_eq(other, &addresses));
                if pins.is_empty() {
                    hosts.remove(host);
                }
            }
        })
    }

    /// Drops all clients. Their connections close when no request uses them any more.
    pub(super) fn close(&self) {
        self.cache.lock().clear();
    }
}

/// The pinned addresses of each host: one list per request in flight, with the most recent last.
type PinsByHost = HashMap<String, Vec<Arc<Vec<IpAddr>>>>;

/// A resolver that returns the most recently pinned addresses of a host, and never queries DNS.
#[derive(Default)]
struct PinnedResolver(Mutex<PinsByHost>);

impl Resolve for PinnedResolver {
    fn resolve(&self, name: Name) -> Resolving {
        let hosts = self.0.lock();
        let result = match hosts.get(name.as_str()).and_then(|pins| pins.last()) {
            Some(addresses) => {
                // reqwest replaces port 0 with the port of the URL.
                let addresses = Vec::clone(addresses).into_iter();
                Ok(Box::new(addresses.map(|address| SocketAddr::new(address, 0))) as Addrs)
            }
            // Refuse to connect. A request pins its host for as long as it is in flight, so the
            // request that needed this connection has already ended, or the host is a proxy.
            None => Err("the host was not checked: a proxy needs a custom `url_policy`".into()),
        };
        drop(hosts);
        Box::pin(std::future::ready(result))
    }
}
