//! Typed handlers, with state, conditions and the inbox.

mod batches;
mod conditions;
mod custom_events;
mod failing_batches;
mod fixtures;
mod named_events;
mod once;
mod once_pool;
mod partial;
mod previous_key;
mod received;
mod stored_forms;
mod wrapped_errors;
