//! Finds the [`Session`] that owns a SeaORM transaction.
//!
//! A captured write may receive only the result of [`crate::Transaction::plain`]. It must still
//! take the session's lock, and mark the session rollback-only if it is cancelled.
#![allow(
    unsafe_code,
    reason = "sessions are stored as raw pointers; each use has a safety comment"
)]

use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

use parking_lot::RwLock;
use sea_orm::DatabaseTransaction;

use super::Session;

/// All open sessions, keyed by the address of their SeaORM transaction.
static SESSIONS: LazyLock<RwLock<HashMap<usize, SessionPtr>>> = LazyLock::new(RwLock::default);

struct SessionPtr(*const Session);

// SAFETY: The pointer is only ever used as a `&Session`, and the `where` clause makes the compiler
// check that threads may share a `Session`.
unsafe impl Send for SessionPtr where Session: Send + Sync {}
// SAFETY: Same as for `Send`.
unsafe impl Sync for SessionPtr where Session: Send + Sync {}

/// Records that `session` owns its transaction.
///
/// The pointer stays valid when the `Arc` moves. A pointer into a `Box` would not, because moving a
/// `Box` [asserts unique access][box] to its contents. A `&mut Session` invalidates the pointer
/// too, so every method that takes one, including `drop`, must call [`remove`].
///
/// [box]: https://doc.rust-lang.org/std/boxed/index.html#considerations-for-unsafe-code
pub(super) fn insert(session: &Arc<Session>) {
    let address = address_of(session.inner());
    let pointer = SessionPtr(Arc::as_ptr(session));
    SESSIONS.write().insert(address, pointer);
}

pub(super) fn remove(transaction: &DatabaseTransaction) {
    SESSIONS.write().remove(&address_of(transaction));
}

/// Returns the session that owns `transaction`, or `None` if it is a plain SeaORM transaction.
pub(super) fn get(transaction: &DatabaseTransaction) -> Option<&Session> {
    let sessions = SESSIONS.read();
    let session = sessions.get(&address_of(transaction))?;
    // SAFETY: The key is the address of a transaction that is alive and borrowed, and only one
    // transaction lives at that address. A borrow of the transaction inside a session can only come
    // from `plain` of the `Transaction` that owns the session. The session therefore lives
    // as long as the borrow, and is not borrowed mutably during it.
    Some(unsafe { &*session.0 })
}

fn address_of(transaction: &DatabaseTransaction) -> usize {
    std::ptr::from_ref(transaction).addr()
}
