//! The tables of subscriptions, which are in the same schema as their outbox.
//!
//! `hare_subscription` has a row for each subscription. `hare_delivery` has a row for each event
//! and subscription, with the event's delivery state in that subscription and without its payload.
//! The statements that claim and settle those rows are the same as for an outbox: see
//! [`table`](super::sql::table).
//!
//! | Module | Statements |
//! |---|---|
//! | `tables` | Find out whether the tables exist, even if the role cannot see them |
//! | `registry` | Add and list subscriptions |
//! | `records` | Change, rename and remove subscriptions, and record that an operator did so |
//! | `discard` | Delete a subscription's undelivered rows |
//! | `direct_topics` | Find the topics that a first subscription would take from direct relays |
//! | `switch_back` | Return undelivered events to the outbox |
//! | `dispatch` | Copy events from the outbox to `hare_delivery` |
//! | `selection` | Choose the events that a dispatch locks and takes |
//! | `retained` | Copy retained events to a new or restored subscription |
//! | `scheduled` | Copy the events that are not due yet to a new subscription or topic |
//! | `catch_up` | Find and add the retained events that a subscription has missed |
//! | `rows` | Insert rows into `hare_delivery`, for those four |
//! | `start` | Track a new subscription's retained events or backfill |
//! | `overview` | Read the state of all subscriptions at once |
//! | `summary` | Summarise backlogs, outages, retries and failed starts, for the dashboard |
//! | `listing` | Summarise and bound the rows of listed events, for the dashboard |
//! | `erasure` | Check and clear the rows of events that are being erased |
//! | `retention` | Keep the events that subscriptions need, and delete the rows of the others |

pub(crate) mod catch_up;
mod direct_topics;
mod discard;
mod dispatch;
pub(crate) mod erasure;
#[cfg(feature = "dashboard")]
pub(crate) mod listing;
mod overview;
mod records;
mod registry;
mod retained;
mod retention;
mod rows;
mod scheduled;
mod selection;
mod start;
#[cfg(feature = "dashboard")]
pub(crate) mod summary;
mod switch_back;
mod tables;

pub(crate) use discard::InFlight;
pub(crate) use dispatch::{DispatchOptions, Dispatched};
pub(crate) use overview::{SERVED_INTERVAL, SubscriptionBacklog};
pub(crate) use registry::new_id;
pub(super) use registry::{claim_columns, decode_set, list_statement, subscription_marker};
pub(super) use retention::{is_unneeded, nobody_is_copying};
pub(super) use tables::{may_have_subscriptions, subscription_table_marker};
