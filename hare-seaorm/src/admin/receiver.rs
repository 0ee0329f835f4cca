//! Creates a delivery from a broker URL, for tools that choose the broker at run time.

use std::sync::Arc;

use crate::delivery::OutboxDelivery;
use crate::error::ConfigError;

/// Creates a delivery for the broker at `url`.
///
/// The URL's scheme selects the broker, and `destination` names the target within it:
///
/// | URL | Broker | Cargo feature | Meaning of `destination` |
/// |---|---|---|---|
/// | `amqp://`, `amqps://` | RabbitMQ | `rabbitmq` | Exchange |
/// | `kafka://host:port,host:port` | Kafka | `kafka` | Kafka topic for all events |
/// | `nats://`, `tls://` | NATS | `nats` | Subject prefix |
/// | `redis://`, `rediss://` | Redis | `redis` | Stream for all events |
/// | `redis+sentinel://`, `rediss+sentinel://` | Redis with Sentinel | `redis` | Stream for all events |
///
/// If `destination` is `None`, the delivery uses its default routing.
///
/// # Errors
/// Returns a [`ConfigError`] if the scheme is not in the table, or if the broker's Cargo feature is
/// not enabled.
#[doc(alias = "from_url", alias = "destination")]
pub fn receiver(
    url: &str,
    destination: Option<&str>,
) -> Result<Arc<dyn OutboxDelivery>, ConfigError> {
    let scheme = url.split_once("://").map_or("", |(scheme, _)| scheme);
    let feature = match scheme {
        "amqp" | "amqps" => "rabbitmq",
        "kafka" => "kafka",
        "nats" | "tls" => "nats",
        "redis" | "rediss" | "redis+sentinel" | "rediss+sentinel" => "redis",
        _ => {
            return Err(ConfigError::new(
                "unsupported receiver URL: it must start with amqp://, kafka://, nats:// or redis://",
            ));
        }
    };
    match (feature, destination) {
        #[cfg(feature = "rabbitmq")]
        ("rabbitmq", None) => Ok(Arc::new(crate::RabbitMqDelivery::new(url))),
        #[cfg(feature = "rabbitmq")]
        ("rabbitmq", Some(name)) => Ok(Arc::new(crate::RabbitMqDelivery::new(url).exchange(name))),
        #[cfg(feature = "kafka")]
        ("kafka", _) => {
            let delivery = crate::KafkaDelivery::new(url.trim_start_matches("kafka://"));
            Ok(Arc::new(match destination {
                Some(topic) => delivery.topic(topic),
                None => delivery,
            }))
        }
        #[cfg(feature = "nats")]
        ("nats", None) => Ok(Arc::new(crate::NatsDelivery::new(url))),
        #[cfg(feature = "nats")]
        ("nats", Some(name)) => Ok(Arc::new(crate::NatsDelivery::new(url).subject_prefix(name))),
        #[cfg(feature = "redis")]
        ("redis", None) => Ok(Arc::new(crate::RedisStreamsDelivery::new(url))),
        #[cfg(feature = "redis")]
        ("redis", Some(name)) => Ok(Arc::new(crate::RedisStreamsDelivery::new(url).stream(name))),
        _ => Err(ConfigError::new(format!(
            "cannot deliver to {scheme}:// URLs: rebuild with the Cargo feature `{feature}` of `hare-seaorm`"
        ))),
    }
}
