//! Schedule keys, by which an application cancels or replaces a scheduled event.
//!
//! `hare_schedule` maps each key to its events. Relays claim without reading that table, because a
//! cancellation deletes the event and its rows in `hare_delivery`.
//!
//! Invariant: a cancelled event is never sent, and an open cancellation delays only its own key.
//! Upheld in `lock.rs` and `delete.rs`. `docs/reference/custom-events.md#concurrency` lists the
//! exceptions.
//!
//! | Module | Job |
//! |---|---|
//! | `key` | The state of a key, and its transitions |
//! | `transaction` | Runs statements in the caller's transaction, and repeats a call |
//! | `keys` | Locks, stores and removes keys |
//! | `inspect` | Reads the state of their events |
//! | `lock` | Locks those events and their deliveries on MySQL |
//! | `delete` | Deletes the events that no relay has claimed |
//! | `failed` | Deletes the failed values that a debounce has replaced |
//! | `cancel`, `replace` | The steps of a cancellation and of a replacement |
//! | `lookup` | Finds keys and their events, for operators and replays |
//! | `pruning` | Removes the keys whose events a cleanup has deleted |
//!
//! `docs/internals/scheduling.md` explains the locks. Tested in
//! `tests/subscriptions/scheduling/`.

mod cancel;
mod delete;
mod failed;
mod inspect;
mod key;
mod keys;
mod lock;
mod lookup;
mod pruning;
mod replace;
mod transaction;

pub(crate) use cancel::Outcome;
pub use key::Cancellation;
pub(crate) use replace::{KeyRequest, Prepared, Replaced, Started};
pub(crate) use transaction::{Attempt, Schedule};
