//! The header that identifies an event's database transaction, and the switch that enables it.
//!
//! [`crate::store::write::transaction_id`] adds the header when it inserts events.

use std::sync::atomic::{AtomicBool, Ordering};

use uuid::Uuid;

use super::cause::parse_header;
use crate::json::JsonText;

/// The header that contains the id of the database transaction that wrote an event, as a UUID
/// string. See [`enable_transaction_ids`].
///
/// The name is reserved. The library discards a header of this name that you set, in any letter
/// case. Like the library's other headers, it passes a `forward_headers` list.
pub const TRANSACTION_ID_HEADER: &str = "hare-outbox-transaction-id";

static IS_ENABLED: AtomicBool = AtomicBool::new(false);

/// Gives all events of one database transaction the same id, in the header
/// [`TRANSACTION_ID_HEADER`]. It adds no round trip.
///
/// Call it at the start of `main`, in every program that writes events or installs
/// [capture triggers](crate::capture::triggers). It applies to the whole process, and cannot be
/// undone. A [`Contract`](crate::contract::Contract) then lists the header, so call it in your
/// contract test too.
///
/// Captured writes, their cascades, custom events and the events of triggers get the id. A nested
/// transaction has the id of the outermost one, and each write on a pool has its own. Read the id
/// with [`OutboxEvent::transaction_id`](crate::outbox::OutboxEvent::transaction_id), and load a
/// transaction's changes with [`with_transaction_id`](crate::history::with_transaction_id).
///
/// On MariaDB, MySQL and SQLite, the library cannot identify a plain SeaORM transaction, so its
/// events have no id. Use [`begin`](crate::begin) or a [`Connection`](crate::Connection) there.
///
/// SeaORM's own `begin` starts a plain transaction, even on the `&DatabaseTransaction` inside a
/// [`Transaction`](crate::Transaction). So does the `save` of an `ActiveModelEx` on a plain pool.
///
/// Each batch of a backfill has its own id. With `on_pool = "non_atomic"`, a generic write inserts
/// each event and each copy for `history` in its own transaction, so their ids differ.
///
/// No event marks the end of a transaction. Its events are not delivered together, and only those
/// with the same ordering key are delivered in order.
#[doc(
    alias = "txid",
    alias = "xid",
    alias = "changeset",
    alias = "unit of work"
)]
pub fn enable_transaction_ids() {
    IS_ENABLED.store(true, Ordering::Relaxed);
}

pub(crate) fn is_enabled() -> bool {
    IS_ENABLED.load(Ordering::Relaxed)
}

/// Returns the id for a new transaction, or `None` if transaction ids are not enabled.
pub(crate) fn new_id() -> Option<Uuid> {
    is_enabled().then(Uuid::now_v7)
}

/// Returns the transaction id in `headers`. A malformed value counts as absent.
pub(crate) fn read(headers: &JsonText) -> Option<Uuid> {
    parse_header(headers, TRANSACTION_ID_HEADER)
}
