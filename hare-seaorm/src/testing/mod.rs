//! Helpers for testing applications, custom deliveries and custom wakeups.
//!
//! [`written`] returns the events that your code has written, with methods to assert on them. To
//! test a relay, run it with [`flush`], which panics if a handler fails, and control its time with
//! a [`TestClock`]. [`subscription`] returns the events that a subscription
//! has received and those that it still awaits. [`assert_contract_kept`] fails if a change to an
//! entity would break consumers.
//!
//! # Relays and time
//!
//! `poll_once` returns the numbers of claimed, delivered and failed events, and counts an event
//! once for each subscription. Like `flush`, it calls a batch handler immediately, whatever its
//! `batch_wait` is.
//!
//! Advance a [`TestClock`] to make a retry or a scheduled event due. In a handler, a message's
//! `delay` counts from the clock's time, so a weekly reminder runs once per week that you advance.
//! Outside handlers, it counts from the real time, unless the code runs in
//! [`TestClock::scope`].
//!
//! # Parallel tests
//!
//! Tests can run in parallel if each has its own database. For an in-memory database, use
//! `sqlite::memory:` with a pool of one connection.
//!
//! All tests in a binary share the built-in outbox's wakeup. [`outbox::set_wakeup`] succeeds only
//! once, and only before the first event is written or a relay starts.
//! [`enable_transaction_ids`](crate::enable_transaction_ids) also applies to the whole process, and
//! cannot be undone.
//!
//! # Custom deliveries and wakeups
//!
//! [`event`] builds an event to pass to a delivery, without a database.
//!
//! [`delivery_contract!`](crate::delivery_contract) and
//! [`wakeup_contract!`](crate::wakeup_contract) generate a conformance test for each behaviour that
//! a relay depends on. The built-in deliveries and wakeups pass the same tests against real
//! servers.

mod contract;
pub mod deliveries;
mod events;
mod flush;
mod subscriptions;
mod timeout;
pub mod wakeups;

use std::sync::atomic::{AtomicI64, Ordering};

use chrono::Utc;
use serde::Serialize;
use uuid::Uuid;

use crate::json::JsonText;
use crate::outbox;
pub use crate::store::sql::clock::TestClock;
pub use contract::assert_contract_kept;
pub use events::{Events, written, written_to};
pub use flush::flush;
pub use subscriptions::{SubscriptionEvents, subscription, subscription_to};

/// Builds an event to pass to a delivery, without a database.
///
/// All fields of the event are public, so a test can change them.
///
/// ```
/// let mut event = hare_seaorm::testing::event("shop.order.placed", &serde_json::json!({"id": 7}));
/// event.ordering_key = Some("order:7".to_owned());
/// ```
///
/// # Panics
///
/// Panics if the payload cannot be serialised as JSON.
#[doc(alias = "fixture", alias = "fake event")]
pub fn event<T: Serialize + ?Sized>(topic: &str, payload: &T) -> outbox::Model {
    static SEQUENCE: AtomicI64 = AtomicI64::new(1);
    outbox::Model {
        sequence: SEQUENCE.fetch_add(1, Ordering::Relaxed),
        id: Uuid::now_v7(),
        topic: topic.to_owned(),
        payload: to_json_text(payload),
        headers: to_json_text(&serde_json::json!({})),
        ordering_key: None,
        idempotency_key: None,
        created_at: Utc::now(),
        attempts: 0,
        max_attempts: None,
        last_error: None,
        next_attempt_at: None,
        lease_until: None,
        leased_by: None,
        lease_token: None,
        claims: 1,
        releases_key: false,
        published_at: None,
        dead_lettered_at: None,
    }
}

/// Serialises `value` as JSON, and panics if that fails.
fn to_json_text<T: Serialize + ?Sized>(value: &T) -> JsonText {
    JsonText::of(value).unwrap_or_else(|error| panic!("{error}"))
}

/// Generates a module `$name` with one test for each listed function of `testing::$suite`.
///
/// Each test calls `$make` to get a fresh value to test. This macro implements `delivery_contract!`
/// and `wakeup_contract!`.
#[doc(hidden)]
#[macro_export]
macro_rules! __contract {
    ($name:ident, $make:expr, $suite:ident: $($function:ident,)+) => {
        mod $name {
            #[allow(unused_imports, reason = "the factory function may be named by its full path")]
            use super::*;
            $(
                #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
                async fn $function() {
                    $crate::testing::$suite::$function($make().await).await;
                }
            )+
        }
    };
}
