//! Paged reads, which return the same changes as `load.rs` in bounded memory.
//!
//! - [`options`] has the limits of a page, and [`cursor`] the position at which it starts.
//! - [`row`] reads a page of one row's history, along the keys that `key_path.rs` finds.
//! - [`header`] reads a page of the changes that have a given header, and [`family`] of those of a
//!   parent and its children. Both [`merge`] several searches.
//!
//! Invariant: if nothing is written or deleted in between, the pages of a read concatenate to the
//! result of its unbounded counterpart. Tested in `tests/history/paging.rs` and
//! `tests/history/random/`.

mod cursor;
mod family;
mod header;
mod merge;
mod options;
mod row;

pub use cursor::Cursor;
pub use family::{of_family, of_family_paged};
pub use header::with_header_paged;
pub use merge::ChangePage;
pub use options::PageOptions;
pub use row::{HistoryPage, of_id_paged, of_paged};
