//! Reads the changes of a row, a family, a primary key, a header or a transaction.
//!
//! - [`load`] reads a whole history or all changes with a header, and [`paging`] one page of them.
//! - [`family`] selects the changes of a parent and its children, which [`paging`] reads.
//! - [`key_path`] follows a row through its primary keys, for both of these and for [`key_search`].
//! - [`key_search`] and [`transaction_search`] scan for the changes of a key and of a transaction.
//! - [`timeline`] reconstructs a row at a given time, or reports a gap.

pub(super) mod family;
mod key_index;
mod key_path;
pub(super) mod key_search;
pub(super) mod load;
pub(super) mod paging;
pub(super) mod timeline;
pub(super) mod transaction_search;
