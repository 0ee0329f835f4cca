//! Transactional outbox and change data capture (CDC) for SeaORM 2.
//!
//! If you commit a row and then publish a message, a crash in between loses the message. With this
//! crate, every ORM write of an annotated entity also inserts an *event* into the table
//! `hare_outbox`, in the same transaction. A background task, the *relay*, then delivers each
//! committed event at least once, in order per key.
//!
//! The guide builds a small service and takes it to production. It starts at
//! `docs/guide/1-getting-started.md` in the source repository.
//!
//! # Example
//!
//! ```
//! mod loan {
//!     use hare_seaorm::ChangeCapture;
//!     use sea_orm::entity::prelude::*;
//!
//!     #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
//!     #[sea_orm(table_name = "loan")]
//!     #[hare(capture(app = "library", payload = "before_and_after"))]
//!     pub struct Model {
//!         #[sea_orm(primary_key)]
//!         pub id: i32,
//!         pub status: String,
//!     }
//!
//!     #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
//!     pub enum Relation {}
//!     // No `impl ActiveModelBehavior`: the derive generates it.
//! }
//!
//! # use sea_orm_migration::{MigrationTrait, MigratorTrait};
//! struct Migrator;
//!
//! impl MigratorTrait for Migrator {
//!     fn migrations() -> Vec<Box<dyn MigrationTrait>> {
//!         hare_seaorm_migration::recommended_migrations() // followed by your own migrations
//!     }
//! }
//!
//! use hare_seaorm::{Connection, MemoryDelivery, OutboxRelay};
//! use sea_orm::{ConnectOptions, ConnectionTrait, Database, IntoActiveModel, Schema, Set};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let options = ConnectOptions::new("sqlite::memory:").max_connections(1).to_owned();
//! // `Connection` also captures the ORM writes that bypass the entity's methods.
//! let db = Connection::new(Database::connect(options).await?);
//! Migrator::up(db.plain(), None).await?;
//! db.execute(&Schema::new(db.get_database_backend()).create_table_from_entity(loan::Entity)).await?;
//!
//! let delivery = MemoryDelivery::new();
//! let relay = OutboxRelay::new(db.clone(), delivery.clone()).start().await?;
//!
//! let new = loan::ActiveModel { status: Set("open".to_owned()), ..Default::default() };
//! let mut returned = new.insert(&db).await?.into_active_model(); // the row and its event commit together
//! returned.status = Set("returned".to_owned());
//! returned.update(&db).await?;
//!
//! delivery.wait_for(2).await;
//! assert_eq!(delivery.topics(), ["library.loan.inserted", "library.loan.updated"]);
//! relay.stop().await;
//! # Ok(())
//! # }
//! ```
//!
//! # Overview
//!
//! | Task | See |
//! |---|---|
//! | Capture an entity's writes and add custom hooks | [`ChangeCapture`], [`CaptureBehavior`] |
//! | Write custom events: batches, idempotency keys, delayed delivery | [`outbox::enqueue()`], [`outbox::enqueue_many()`], [`OutboxMessage`] |
//! | Define a custom outbox table with extra columns | [`outbox_event`], [`outbox::OutboxEntity`] |
//! | Deliver events and route them by topic | [`OutboxRelay`], [`delivery`], [`TopicRouter`] |
//! | Deliver each event to several consumers | [`Subscription`] |
//! | Handle changes and custom events with typed functions | [`Subscription::typed`], [`Subscription::once`], [`handler`] |
//! | Stream events to every process, for server-sent events and caches | [`LiveFeed`], [`feed`] |
//! | Pull the changes since a position, for sync and exports | [`LiveFeed::pull`] |
//! | Consume events: verify signatures, parse changes, deduplicate | [`inbox`] |
//! | Publish JSON Schemas and AsyncAPI documents for consumers | [`contract`] |
//! | Delete old events, or send delivered ones again | [`OutboxRelay::retention`], [`OutboxRelay::replay`] |
//! | Group events by database transaction | [`enable_transaction_ids`] |
//! | Keep an audit log and undo changes | [`history`] |
//! | Inspect the backlog, retry dead letters, pause topics or build admin tools | [`admin`] |
//! | Serve a web UI for operators | `dashboard` |
//! | Set up metrics, alerts and logs | [`telemetry`], [`relay::RelayObserver`], [`logs`] |
//! | Capture writes at the connection level, including those of generic code | [`Connection`] |
//! | Wake relays when a transaction commits | [`begin`], [`Transaction`], [`wakeup`] |
//! | Handle errors | [`Error`], [`Error::find`] |
//! | Use a custom connection type | [`connection::register_wrapper`] |
//!
//! # Change types
//!
//! Five types describe a change to one row. Start with `EntityChange`.
//!
//! | Type | Use it in | Its rows are | Omitted fields (`sensitive`, `exclude`) |
//! |---|---|---|---|
//! | [`EntityChange<E>`] | A handler that has the entity | `E::Model` | The relay does not start |
//! | [`PartialChange<E>`] | A handler of an entity that omits fields | `E::ActiveModel` | `NotSet` |
//! | [`ReceivedChange<T>`](inbox::ReceivedChange) | A consumer or handler without the entity | Your own `T: Deserialize` | Absent |
//! | [`CapturedChange<E>`](capture::CapturedChange) | Code that runs during the write, such as `extend` or a sink | `E::Model` | Included |
//! | [`history::Change`] | An audit log, or an undo | JSON | Absent |
//!
//! `EntityChange` and `PartialChange` dereference to `ReceivedChange`, which has the operation and
//! the changed fields.
//!
//! # Atomicity
//!
//! A captured write and its event commit together or not at all. This also holds if the caller
//! catches an error and continues the transaction, or cancels the write by dropping its future.
//!
//! A transaction from a [`Connection`] or from [`begin`] is always atomic. It becomes rollback-only
//! if a write is cancelled, or if a failed write cannot be rolled back on its own.
//!
//! The library cannot intercept the commit of a *plain* SeaORM transaction. The guarantee does not
//! apply if you commit one after any of the following:
//!
//! - A captured write was cancelled.
//! - A captured write failed while another task was writing in the same transaction. Both writes
//!   are rolled back.
//! - On MariaDB and MySQL, a statement was cancelled or a deadlock occurred. This affects every
//!   later statement, captured or not.
//!
//! # Feature flags
//!
//! | Feature | Enables |
//! |---|---|
//! | `macros` (default) | The derive and attribute macros |
//! | `cli` | The `hare-outbox` command-line tool, with all database drivers |
//! | `axum` | [`relay::RelayHealth`] and the [live feed](feed) as `axum` responses |
//! | `dashboard` | A web UI for operators, as an `axum::Router` |
//! | `kafka` | `KafkaDelivery` and `KafkaWakeup`. Builds librdkafka, which needs a C compiler, make and zlib. |
//! | `metrics` | Relay counters, histograms and gauges through the `metrics` crate. See [`telemetry`]. |
//! | `nats` | `NatsDelivery`, for JetStream |
//! | `redis` | `RedisStreamsDelivery` and `RedisWakeup` |
//! | `rabbitmq` | `RabbitMqDelivery` and `RabbitMqWakeup` |
//! | `schemars` | Custom events in a [`contract`], described by schemas that `schemars` derives |
//! | `sns`, `sqs` | `SnsDelivery` and `SqsDelivery`, for Amazon SNS and SQS |
//! | `taskiq` | `TaskiqDelivery`, which sends tasks to Python's taskiq through Redis or RabbitMQ |
//! | `testing` | The `testing` module, with event assertions and a test clock |
//! | `tracing-context` | The current span's `traceparent` and `tracestate` as headers of every event, for `tracing-opentelemetry` 0.34 |
//! | `webhook` | `WebhookDelivery`, which sends events as signed HTTP requests |
//! | `sqlx-postgres`, `sqlx-mysql`, `sqlx-sqlite` | SeaORM's database drivers. `sqlx-postgres` also enables `ListenNotifyWakeup`. |
//! | `with-*`, `postgres-array`, `postgres-vector` | Capture of the corresponding SeaORM column types |
//! | `rbac` | SeaORM's `rbac`, and `Connection::restricted_for`, which captures writes made with one user's permissions |
//! | `runtime-*`, `mock`, `stream`, `sqlite-use-returning-for-3_35`, `mariadb-use-returning` | The SeaORM features of the same names |
//!
//! Enable the same driver and column type features on this crate as on SeaORM. Without the driver
//! feature, captured writes return an error. Without a column type's feature, values of that type
//! cannot be captured.
//!
//! To install `hare-outbox`, run this in a clone of the repository: `cargo install --path
//! hare-seaorm --locked --no-default-features --features cli`.
//!
//! The crate requires the tokio runtime.
#![cfg_attr(docsrs, feature(doc_cfg))]
#![warn(unreachable_pub)]

pub mod admin;
mod backoff;
pub mod capture;
mod check;
pub mod connection;
mod context;
pub mod contract;
#[cfg(feature = "dashboard")]
pub mod dashboard;
pub mod delivery;
mod error;
mod event;
pub mod feed;
mod forward;
pub mod handler;
pub mod history;
pub mod inbox;
pub mod json;
#[cfg(test)]
mod layers;
pub mod logs;
pub mod outbox;
pub mod relay;
mod sql;
mod store;
#[cfg(feature = "taskiq")]
pub mod taskiq;
pub mod telemetry {
    #![doc = include_str!("docs/telemetry.md")]
}
#[cfg(feature = "testing")]
pub mod testing;
mod text;
mod transaction;
pub mod wakeup;

pub use capture::{CaptureBehavior, TenantTopics};
pub use connection::Connection;
pub use connection::transaction::{Transaction, begin};
pub use context::without_capture;
#[cfg(feature = "kafka")]
pub use delivery::KafkaDelivery;
#[cfg(feature = "nats")]
pub use delivery::NatsDelivery;
#[cfg(feature = "rabbitmq")]
pub use delivery::RabbitMqDelivery;
#[cfg(feature = "redis")]
pub use delivery::RedisStreamsDelivery;
#[cfg(feature = "sns")]
pub use delivery::SnsDelivery;
#[cfg(feature = "sqs")]
pub use delivery::SqsDelivery;
#[cfg(feature = "webhook")]
pub use delivery::WebhookDelivery;
pub use delivery::{
    CallableDelivery, DeliveryError, MemoryDelivery, OutboxDelivery, Receiver, TopicRouter,
};
pub use error::{Cause, ConfigError, Error, is_retryable};
pub use event::disabling::SubscriptionDisabled;
pub use event::transaction::enable_transaction_ids;
pub use feed::LiveFeed;
pub use handler::{EntityChange, FailedEvent, PartialChange, ReceivedEvent};
#[cfg(feature = "macros")]
pub use hare_seaorm_derive::{ChangeCapture, behavior, outbox_event};
pub use outbox::after_commit::signal_after_commit;
pub use outbox::{Cancellation, CustomEvent, OutboxMessage};
pub use relay::{
    DeadLetterFilter, DeadLetterPolicy, OutboxRelay, PollOutcome, RelayHandle, RelayObserver,
    Retention, Start, Subscription,
};
#[cfg(feature = "taskiq")]
pub use taskiq::TaskiqDelivery;
#[cfg(feature = "kafka")]
pub use wakeup::KafkaWakeup;
#[cfg(feature = "sqlx-postgres")]
pub use wakeup::ListenNotifyWakeup;
#[cfg(feature = "rabbitmq")]
pub use wakeup::RabbitMqWakeup;
#[cfg(feature = "redis")]
pub use wakeup::RedisWakeup;
pub use wakeup::{InProcessWakeup, OutboxWakeup};

#[doc(hidden)]
pub mod __private;
