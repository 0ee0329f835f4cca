//! Wakeups that go through a database or a broker, and so reach relays in other processes.
//!
//! This module is a layer above `connection` and `delivery`, whose broker clients it shares. The
//! rest of `wakeup` is a layer below those two modules and must not use this module. The parent
//! module, [`wakeup`](crate::wakeup), only re-exports this module's public types.

#[cfg(any(feature = "redis", feature = "sqlx-postgres"))]
mod health_check;
#[cfg(feature = "kafka")]
mod kafka;
#[cfg(feature = "sqlx-postgres")]
mod listen_notify;
#[cfg(any(feature = "kafka", feature = "rabbitmq", feature = "redis"))]
mod message;
#[cfg(feature = "rabbitmq")]
mod rabbitmq;
#[cfg(feature = "redis")]
mod redis;
#[cfg(any(
    feature = "kafka",
    feature = "rabbitmq",
    feature = "redis",
    feature = "sqlx-postgres"
))]
mod sender;

#[cfg(feature = "redis")]
pub use self::redis::RedisWakeup;
#[cfg(feature = "kafka")]
pub use kafka::KafkaWakeup;
#[cfg(feature = "sqlx-postgres")]
pub use listen_notify::ListenNotifyWakeup;
#[cfg(feature = "rabbitmq")]
pub use rabbitmq::RabbitMqWakeup;
