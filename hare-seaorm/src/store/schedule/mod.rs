//! Schedule keys, by which an application cancels or replaces a scheduled event.
//!
//! `hare_schedule` maps each key to its latest event. Relays deliver without reading that table,
//! because a cancellation deletes the event and its rows in `hare_delivery`.
//!
//! | Module | Statements |
//! |---|---|
//! | `keys` | Lock, assign and remove a key, in the caller's transaction |
//! | `cancel` | Delete an event that no relay has claimed, in the caller's transaction |
//! | `lookup` | Find keys and their events, for operators and replays |
//! | `pruning` | Remove the keys whose events a cleanup has deleted |
//!
//! `docs/internals/scheduling.md` explains the locks. Tested in
//! `tests/it/subscriptions/scheduling/`.

mod cancel;
mod keys;
mod lookup;
mod pruning;

pub use cancel::Cancellation;
pub(crate) use keys::Schedule;
pub(super) use pruning::may_have_keys;
