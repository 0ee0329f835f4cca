//! Subscriptions: several consumers of one outbox, each with its own delivery state.
//!
//! A relay with subscriptions *dispatches* each event: it adds a row to `hare_delivery` for every
//! matching subscription in the database, and marks the event as published. Each subscription that
//! the relay serves then gets an ordinary pipeline on its rows, once it has any.
//!
//! | Module | Job |
//! |---|---|
//! | `subscription` | The public builder |
//! | `changes` | `Subscription::for_changes` |
//! | `declarations` | The subscriptions that a relay serves |
//! | `registration` | Stores them in the database, at first and after a restore |
//! | `api` | The methods of `OutboxRelay` |
//! | `served` | Follows the stored subscriptions, and creates their pipelines' contexts |
//! | `start` | Copies retained events, or runs a backfill |
//! | `run`, `poll` | Drive a running relay, and `poll_once` or `flush` |
//! | `monitor` | Measures lag, and reports unserved subscriptions and bypassed events |

mod api;
mod changes;
mod declarations;
mod monitor;
mod poll;
mod registration;
mod run;
mod served;
mod start;
mod subscription;

pub(super) use declarations::Declarations;
pub(super) use monitor::monitor;
pub(super) use poll::poll;
pub(super) use run::run;
pub use subscription::Subscription;
