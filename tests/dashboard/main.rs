//! Tests of the dashboard, with an HTTP client and with a browser.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod audit_log;
mod back;
mod browser;
mod causes;
mod changes;
mod disabling;
mod double_click;
mod failures;
mod freshness;
mod headers;
mod incident;
mod mistakes;
mod mounting;
mod page_size;
mod pages;
mod pauses;
mod phone;
mod repeats;
mod resend;
mod retrying;
mod round_trips;
mod scheduling;
mod searches;
mod selection;
mod site;
mod stuck_events;
mod subscriptions;
mod waiting;
