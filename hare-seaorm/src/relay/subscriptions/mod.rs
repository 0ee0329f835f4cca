//! Subscriptions: several consumers of one outbox, each with its own delivery state.
//!
//! A relay with subscriptions *dispatches* each event: it adds a row to `hare_delivery` for every
//! matching subscription in the database, and marks the event as published. Each subscription that
//! the relay serves then gets an ordinary pipeline on its rows, once it has any.
//!
//! | Module | Job |
//! |---|---|
//! | `subscription` | The public builder |
//! | `handlers` | Its constructors for typed handlers |
//! | `changes` | The options for decoding |
//! | `conditions` | The options that select changes |
//! | `batches` | The options for a handler that takes a `Vec` |
//! | `causes` | The options for the events that a handler writes |
//! | `declarations` | The subscriptions that a relay serves |
//! | `needs` | The tables and privileges that they need |
//! | `topic_check` | Refuses topics that would miss events by mistake |
//! | `registration` | Stores them in the database, at first and after a restore |
//! | `served` | Follows the stored subscriptions, and creates their queues |
//! | `start` | Copies retained events, or runs a backfill |
//! | `dispatcher` | A round of a running relay |
//! | `tasks` | Runs the pipelines and starts that a round has begun |
//! | `poll` | `poll_once` and `flush` |
//! | `monitor` | Measures lag, and reports unserved subscriptions |
//! | `inboxes` | Cleans the inboxes of `once` handlers |

mod batches;
mod causes;
mod changes;
mod conditions;
mod declarations;
mod dispatcher;
mod failures;
mod handlers;
mod inboxes;
mod monitor;
pub(super) mod needs;
mod poll;
mod registration;
mod served;
mod start;
mod subscription;
mod tasks;
mod topic_check;

pub(super) use declarations::Declarations;
pub(super) use dispatcher::Dispatcher;
pub(super) use inboxes::clean_inboxes;
pub(super) use monitor::monitor;
pub(super) use poll::poll;
pub(super) use served::{Subscriptions, register, register_for_run};
pub use subscription::Subscription;
