//! Finds the current primary through Redis Sentinel.
//!
//! Every new connection starts with a lookup, as the [client
//! specification](https://redis.io/docs/latest/develop/reference/sentinel-clients/) requires.
//! Tested in `tests/transports/redis_sentinel.rs`.

use std::time::Duration;

use parking_lot::Mutex;
use redis::io::tcp::TcpSettings;
use redis::sentinel::{Sentinel, SentinelNodeConnectionInfo};
use redis::{
    AsyncConnectionConfig, Client, ConnectionInfo, IntoConnectionInfo, RedisConnectionInfo,
    RedisResult, TlsMode,
};

use super::error::CommandError;
use crate::delivery::tls::install_default_crypto_provider;
use crate::logs::Chain;

/// How long the check of a primary's settings may take to connect, and then to get its reply.
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);

/// The Sentinels that monitor a primary, and the settings for connections to that primary.
pub(super) struct Sentinels {
    addresses: Vec<ConnectionInfo>,
    /// The name under which the Sentinels monitor the primary.
    name: String,
    primary: SentinelNodeConnectionInfo,
    is_tls: bool,
    /// The address that the last lookup has found.
    last_primary: Mutex<Option<String>>,
    /// Whether the primary stores events. A wakeup's signals are only hints, so it can lose them.
    pub(super) stores_events: bool,
}

impl Sentinels {
    /// Parses `url`, or returns `None` if its scheme is not that of Sentinel. The error is a
    /// sentence without its subject, and quotes no part of the URL.
    pub(super) fn from_url(url: &str, settings: &TcpSettings) -> Option<Result<Self, String>> {
        let (scheme @ ("redis" | "rediss"), rest) = url.split_once("+sentinel://")? else {
            return None;
        };
        Some(Self::parse(scheme, rest, settings).map_err(|reason| {
            format!(
                "is not valid ({reason}): use the form \
                 `{scheme}+sentinel://[user[:password]@]host:port[,host:port]/name[/database]`, \
                 and percent-encode passwords"
            )
        }))
    }

    /// Parses the part of a URL that follows `://`. `scheme` is `redis` or `rediss`.
    fn parse(scheme: &str, rest: &str, settings: &TcpSettings) -> Result<Self, &'static str> {
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
        let (login, hosts) = authority.rsplit_once('@').unwrap_or(("", authority));
        let (name, database) = path.split_once('/').unwrap_or((path, ""));
        // An unencoded password would be split, and its pieces would appear in errors.
        if path.contains('@') || rest.contains('#') || query.contains('#') {
            return Err("it has a `#`, or an `@` after a `/`");
        }
        if name.is_empty() {
            return Err("the primary's name is missing");
        }
        // Let the client parse all but the hosts, as those of an ordinary URL.
        let ordinary = redis::parse_redis_url(&format!("redis://{login}@host/{database}?{query}"))
            .ok_or("the user or password is malformed")?;
        let mut sentinel_login = RedisConnectionInfo::default();
        for (parameter, value) in ordinary.query_pairs() {
            sentinel_login = match &*parameter {
                "sentinel_username" => sentinel_login.set_username(value),
                "sentinel_password" => sentinel_login.set_password(value),
                _ => return Err("a parameter is not `sentinel_username` or `sentinel_password`"),
            };
        }
        let ordinary = ordinary
            .into_connection_info()
            .map_err(|_| "the user, password or database is malformed")?;
        let mut addresses = Vec::new();
        for host in hosts.split(',') {
            // Require the port, because the client's default is not that of Sentinel.
            let address = redis::parse_redis_url(&format!("{scheme}://{host}"))
                .filter(|url| url.port().is_some())
                .and_then(|url| url.into_connection_info().ok())
                .ok_or("a Sentinel's address is not `host:port`")?;
            addresses.push(address.set_redis_settings(sentinel_login.clone()));
        }
        let is_tls = scheme == "rediss";
        let mut primary = SentinelNodeConnectionInfo::default()
            .set_redis_connection_info(ordinary.redis_settings().clone())
            .set_tcp_settings(settings.clone());
        if is_tls {
            primary = primary.set_tls_mode(TlsMode::Secure);
        }
        Ok(Self {
            addresses,
            name: name.to_owned(),
            primary,
            is_tls,
            last_primary: Mutex::default(),
            stores_events: false,
        })
    }

    /// Returns a client for the server that a Sentinel names as the primary, and that confirms this
    /// role.
    pub(super) async fn find_primary(&self) -> Result<Client, CommandError> {
        if self.is_tls {
            install_default_crypto_provider();
        }
        let unavailable = |error: redis::RedisError| {
            CommandError::Unavailable(format!(
                "the lookup of the primary `{}` through Redis Sentinel failed: {error}",
                self.name.escape_debug()
            ))
        };
        // Lookups are rare, so no connection to a Sentinel is kept.
        let mut sentinel = Sentinel::build(self.addresses.clone()).map_err(unavailable)?;
        let client = sentinel
            .async_master_for(&self.name, Some(&self.primary))
            .await
            .map_err(unavailable)?;
        self.report_primary(&client);
        if self.stores_events {
            check_protected(&client).await?;
        }
        Ok(client)
    }

    /// Warns if the primary replaces another, which may have discarded entries.
    fn report_primary(&self, client: &Client) {
        let primary = client.get_connection_info().addr().to_string();
        let previous = self.last_primary.lock().replace(primary.clone());
        if let Some(previous) = previous.filter(|previous| *previous != primary) {
            tracing::warn!(
                name: "hare.redis_failed_over", previous, primary,
                "Redis has failed over, and may have lost events that the previous primary had \
                 acknowledged; replay the period of the failover"
            );
        }
    }
}

/// Fails if the primary would keep accepting writes after a failover has taken its replicas
/// (<https://redis.io/docs/latest/operate/oss_and_stack/management/sentinel/#consistency-under-partitions>).
async fn check_protected(client: &Client) -> Result<(), CommandError> {
    match min_replicas_to_write(client).await {
        Ok(0) => {
            return Err(CommandError::Unavailable(format!(
                "`min-replicas-to-write` is 0 on the primary {}, so even a planned failover would \
                 lose acknowledged events: set it to 1 on every server",
                client.get_connection_info().addr()
            )));
        }
        Ok(_) => {}
        // Many servers deny or rename `CONFIG`.
        Err(error) => tracing::debug!(
            name: "hare.server_probe_failed", error = %Chain(&error),
            "failed to read `min-replicas-to-write`"
        ),
    }
    Ok(())
}

async fn min_replicas_to_write(client: &Client) -> RedisResult<u64> {
    let config = AsyncConnectionConfig::new()
        .set_connection_timeout(Some(CHECK_TIMEOUT))
        .set_response_timeout(Some(CHECK_TIMEOUT));
    let mut connection = client
        .get_multiplexed_async_connection_with_config(&config)
        .await?;
    let mut command = redis::cmd("CONFIG");
    command.arg("GET").arg("min-replicas-to-write");
    let (_, replicas): (String, u64) = command.query_async(&mut connection).await?;
    Ok(replicas)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(url: &str) -> Option<Result<Sentinels, String>> {
        Sentinels::from_url(url, &TcpSettings::default())
    }

    #[test]
    fn a_url_names_the_sentinels_and_the_primary() {
        assert!(parse("redis://host").is_none());
        let url = "rediss+sentinel://me:one@a:1,[::1]:2/shop/3?sentinel_password=t%2Fwo";
        let sentinels = parse(url).unwrap().unwrap();
        assert_eq!((sentinels.name.as_str(), sentinels.is_tls), ("shop", true));
        assert_eq!(sentinels.addresses.len(), 2);
        for address in &sentinels.addresses {
            let login = address.redis_settings();
            assert_eq!(
                (login.username(), login.password(), login.db()),
                (None, Some("t/wo"), 0)
            );
        }
    }

    #[test]
    fn a_malformed_url_is_rejected_without_quoting_it() {
        for rest in [
            "me:s3cret@a:1",
            "me:s3cret@a/shop",
            "me:s3cret@a:1,/shop",
            "me:s3cret@a:1/shop/x",
            "me:1/s3cret@a:1",
            "me:1#s3cret@a:1/shop",
            "me:1?s3cret@a:1/shop",
            "a:1/shop?password=s3cret",
        ] {
            let parsed = parse(&format!("redis+sentinel://{rest}")).unwrap();
            assert!(
                parsed.is_err_and(|problem| !problem.contains("s3cret")),
                "{rest}"
            );
        }
    }
}
