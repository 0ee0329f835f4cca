//! The tables of subscriptions, which are in the same schema as their outbox.
//!
//! `hare_subscription` has a row for each subscription. `hare_delivery` has a row for each event
//! and subscription, with the event's delivery state in that subscription and without its payload.
//! The statements that claim and settle those rows are the same as for an outbox: see
//! [`table`](super::sql::table).
//!
//! | Module | Statements |
//! |---|---|
//! | `registry` | Add and list subscriptions |
//! | `records` | Rename subscriptions, and record a change or a removal |
//! | `in_transaction` | Add, change, enable and remove subscriptions in a transaction |
//! | `disabling` | Record a subscription's attempts, and disable it |
//! | `gaps` | Record that its missed events are past their retention |
//! | `discard` | Delete a subscription's undelivered rows |
//! | `switch_back` | Return undelivered events to the outbox |
//! | `dispatch` | Copy events from the outbox to `hare_delivery` |
//! | `selection` | Choose the events that a dispatch locks and takes |
//! | `retained` | Copy retained events to a new or restored subscription |
//! | `scheduled` | Copy the events that are not due yet to a new subscription or topic |
//! | `due_later` | Find those events, and remember them |
//! | `catch_up` | Find and add the retained events that a subscription has missed |
//! | `catch_up_scan` | Choose those of them that keep each key in order |
//! | `rows` | Insert rows into `hare_delivery`, for dispatches and copies |
//! | `resend` | Make a delivered row pending again |
//! | `late_sends` | Do that for the rows that a late send may have followed |
//! | `start` | Track a new subscription's retained events or backfill |
//! | `overview` | Read the state of all subscriptions at once |
//! | `awaited` | Find the events that a subscription has yet to handle |
//! | `summary` | Summarise backlogs, outages, retries and failed starts, for the dashboard |
//! | `listing` | Summarise and bound the rows of listed events, for the dashboard |
//! | `erasure` | Check and clear the rows of events that are being erased |
//! | `retention` | Keep the events that subscriptions need, and delete the rows of the others |

mod awaited;
mod catch_up;
mod catch_up_scan;
mod disabling;
mod discard;
mod dispatch;
mod due_later;
pub(crate) mod erasure;
mod gaps;
pub(crate) mod in_transaction;
mod late_sends;
#[cfg(feature = "dashboard")]
pub(crate) mod listing;
mod overview;
mod records;
mod registry;
mod resend;
mod retained;
mod retention;
mod rows;
mod scheduled;
mod selection;
mod start;
#[cfg(feature = "dashboard")]
pub(crate) mod summary;
mod switch_back;

pub(crate) use awaited::Awaited;
pub use catch_up_scan::CaughtUp;
pub(crate) use catch_up_scan::{CatchUpRequest, Scan};
pub(crate) use disabling::Recorded;
pub(crate) use discard::InFlight;
pub(crate) use dispatch::{DispatchOptions, Dispatched};
pub(crate) use due_later::ScheduledEvents;
pub(crate) use overview::{SERVED_INTERVAL, SubscriptionBacklog};
pub(crate) use registry::new_id;
pub(super) use registry::{claim_columns, decode_set, list_statement, subscription_marker};
pub use resend::Resend;
pub(super) use retention::{is_unneeded, nobody_is_copying, orphans_statement};
