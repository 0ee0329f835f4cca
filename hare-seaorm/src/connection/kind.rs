//! The kinds of connection that a captured write must handle differently.

use sea_orm::{DatabaseConnection, DatabaseTransaction};

use super::session::Session;

/// The kind of a connection, which decides how a write on it is made atomic.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Kind<'a> {
    /// A pool. Each statement may run on a different connection, so a write that takes several
    /// statements must begin a transaction.
    Pool(&'a DatabaseConnection),
    /// A plain SeaORM transaction, or a registered type that is a transaction.
    Transaction(PlainTransaction<'a>),
    /// A [`crate::Transaction`], which defers wakeup signals until its commit and can be marked
    /// rollback-only.
    CapturingTransaction(&'a Session),
    /// A type that was not [registered](super::register). Holds the name of the type.
    Unknown(&'static str),
}

/// A transaction that is not a [`crate::Transaction`]. The library cannot observe or prevent its
/// commit.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PlainTransaction<'a> {
    /// The address of the transaction, which identifies it for as long as it is borrowed.
    pub(super) address: usize,
    /// The SeaORM transaction, or `None` for a registered type.
    pub(super) sea_orm: Option<&'a DatabaseTransaction>,
}
