//! The rows that a read on a side connection sees.

/// The rows that a read outside the snapshot sees.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Visibility {
    /// The latest committed rows, without the transaction's own changes.
    Committed,
    /// Also the changes of all open transactions, including this one. Use it only for rows that
    /// the transaction has locked, or will lock and read again.
    Uncommitted,
}
