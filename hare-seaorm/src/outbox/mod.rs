//! The outbox table, and functions for writing custom events to it.
//!
//! To write a custom event, build an [`OutboxMessage`] and pass it to [`enqueue()`] or
//! [`enqueue_many()`]. Captured writes insert their events automatically. [`cancel()`] withdraws a
//! scheduled event.
//!
//! [`Entity`] and [`Model`] are the SeaORM entity of the built-in table `hare_outbox`, which you
//! can query like any other. For custom outbox tables, see [`OutboxEntity`].

pub(crate) mod after_commit;
mod columns;
mod custom_event;
mod enqueue;
mod enqueued;
mod entity;
mod idempotency;
mod message;
mod retry;
mod schedule;
mod tenant;
mod validation;

pub use crate::event::tenant::TENANT_HEADER;
pub use crate::event::transaction::TRANSACTION_ID_HEADER;
pub use crate::event::{DeadLetter, OutboxEntity, OutboxEvent, Status};
pub(crate) use crate::event::{Headers, backlog, listed, topics};
pub use crate::store::schedule::Cancellation;
pub(crate) use columns::{CustomColumns, MANAGED_COLUMN_REASON};
pub use custom_event::CustomEvent;
pub use enqueue::{enqueue, enqueue_many};
pub use enqueued::Enqueued;
pub use entity::{ActiveModel, Column, Entity, Model, PrimaryKey, Relation, set_wakeup};
pub use message::OutboxMessage;
pub(crate) use retry::retry_on_conflict;
pub use schedule::{cancel, cancel_for_outbox};
pub(crate) use validation::{MAX_KEY_CHARS, check_connection, check_id, check_key, reject_nul_in};
