//! Reads histories: of a row, of a primary key, of a header or of a transaction.

mod key_path;
pub(super) mod key_search;
pub(super) mod load;
pub(super) mod paging;
pub(super) mod timeline;
pub(super) mod transaction_search;
