//! Opens a connection to the first available server in a list of NATS URLs.

use std::io;
use std::time::Duration;

use async_nats::{Client, ConnectOptions, ServerAddr};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use itertools::Itertools;
use percent_encoding::percent_decode_str;
use rand::seq::SliceRandom;
use tokio::time::sleep;

use crate::delivery::tls::install_default_crypto_provider;
use crate::logs::Chain;

/// The interval between pings. The client drops a connection that is silent for three intervals.
const PING_INTERVAL: Duration = Duration::from_secs(5);

/// The delay between the starts of two attempts. Attempts overlap, so that a server that does not
/// respond cannot use up the batch's timeout.
const ATTEMPT_INTERVAL: Duration = Duration::from_millis(250);

/// Tries the comma-separated `urls` in a random order, and returns the first connection.
///
/// The client could try them itself, but counts each URL against its limit of reconnects.
pub(super) async fn connect(urls: &str) -> Result<Client, async_nats::Error> {
    install_default_crypto_provider();
    let addresses = parse_addresses(urls)?;
    let mut servers: Vec<ServerAddr> = addresses.iter().map(without_credentials).try_collect()?;
    servers.shuffle(&mut rand::rng());
    let mut attempts = FuturesUnordered::new();
    for (position, server) in (0..).zip(servers) {
        let options = connect_options(&addresses);
        attempts.push(async move {
            sleep(ATTEMPT_INTERVAL * position).await;
            options.connect(server).await
        });
    }
    let mut reasons = Vec::new();
    while let Some(result) = attempts.next().await {
        match result {
            Ok(client) => return Ok(client),
            Err(error) => reasons.push(Chain(&error).to_string()),
        }
    }
    Err(reasons.iter().unique().join("; ").into())
}

pub(super) fn parse_addresses(urls: &str) -> io::Result<Vec<ServerAddr>> {
    urls.split(',').map(|url| url.trim().parse()).collect()
}

/// Returns the options for every server: the first credentials in `addresses`, and TLS if any of
/// them requires it.
fn connect_options(addresses: &[ServerAddr]) -> ConnectOptions {
    let requires_tls = |address: &ServerAddr| matches!(address.scheme(), "tls" | "wss");
    // Allow the client only one reconnect attempt, because the delivery replaces a lost connection
    // itself. The client buffers messages while it is disconnected. If it reconnected much later,
    // it would send messages that the delivery has already reported as undelivered.
    let options = ConnectOptions::new()
        .ping_interval(PING_INTERVAL)
        .require_tls(addresses.iter().any(requires_tls))
        .max_reconnects(1);
    let decode = |part: &str| percent_decode_str(part).decode_utf8_lossy().into_owned();
    let credentials = addresses
        .iter()
        .find_map(|address| Some((address.username()?, address.password())));
    match credentials {
        Some((user, Some(password))) => options.user_and_password(decode(user), decode(password)),
        Some((token, None)) => options.token(decode(token)),
        None => options,
    }
}

/// Removes the credentials from `address`. The client ignores them there, but would log them.
fn without_credentials(address: &ServerAddr) -> io::Result<ServerAddr> {
    let mut url = address.clone().into_inner();
    // These calls fail only for a URL that cannot have credentials.
    let _ = url.set_password(None);
    let _ = url.set_username("");
    ServerAddr::from_url(url)
}
