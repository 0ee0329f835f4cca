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
    #[cfg(feature = "rabbitmq")]
    if matches!(scheme, "amqp" | "amqps") {
        let mut delivery = crate::RabbitMqDelivery::new(url);
        if let Some(exchange) = destination {
            delivery = delivery.exchange(exchange);
        }
        return Ok(Arc::new(delivery));
    }
    #[cfg(feature = "kafka")]
    if scheme == "kafka" {
        let mut delivery = crate::KafkaDelivery::new(url.trim_start_matches("kafka://"));
        if let Some(topic) = destination {
            delivery = delivery.topic(topic);
        }
        return Ok(Arc::new(delivery));
    }
    #[cfg(feature = "nats")]
    if matches!(scheme, "nats" | "tls") {
        let mut delivery = crate::NatsDelivery::new(url);
        if let Some(prefix) = destination {
            delivery = delivery.subject_prefix(prefix);
        }
        return Ok(Arc::new(delivery));
    }
    #[cfg(feature = "redis")]
    if matches!(
        scheme,
        "redis" | "rediss" | "redis+sentinel" | "rediss+sentinel"
    ) {
        let mut delivery = crate::RedisStreamsDelivery::new(url);
        if let Some(stream) = destination {
            delivery = delivery.stream(stream);
        }
        return Ok(Arc::new(delivery));
    }
    // Avoids an unused-variable warning if no broker feature is enabled.
    let _ = destination;
    let missing_feature = match scheme {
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
    Err(ConfigError::new(format!(
        "cannot deliver to {scheme}:// URLs: rebuild with the Cargo feature `{missing_feature}` of `hare-seaorm`"
    )))
}
