//! Plain data types for events: the outbox row, headers, topic filters, statuses and summaries.
//!
//! The SQL that writes and queries events is in [`store`](crate::store).

pub(crate) mod backfills;
pub(crate) mod backlog;
pub(crate) mod cause;
mod columns;
mod dead_letter;
pub(crate) mod disabling;
pub(crate) mod failure;
pub(crate) mod former_keys;
pub(crate) mod glob;
mod headers;
pub(crate) mod listed;
mod model;
pub(crate) mod outage;
pub(crate) mod pause;
pub(crate) mod rate_limit;
mod recorded;
pub(crate) mod retrying;
pub(crate) mod routes;
pub(crate) mod serialize;
mod status;
mod stored_headers;
pub(crate) mod subscription;
pub(crate) mod tenant;
pub(crate) mod topics;
pub(crate) mod transaction;
pub(crate) mod undo;
pub(crate) mod waits_for;

pub(crate) use backlog::Backlog;
pub(crate) use columns::{library_column_getters, model_with_library_columns, unregistered_entity};
pub use dead_letter::{DeadLetter, DeadLetterFilter};
pub(crate) use headers::{Headers, abbreviate};
pub(crate) use model::stored_tenant;
pub use model::{OutboxEntity, OutboxEvent};
pub use recorded::RecordedChanges;
pub use status::Status;
pub(crate) use stored_headers::find_header;

/// The default memory budget of relays, replays and backfills, in bytes.
pub(crate) const DEFAULT_MEMORY_BUDGET: usize = 64 * 1024 * 1024;
