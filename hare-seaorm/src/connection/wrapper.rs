//! The trait behind `#[derive(ConnectionWrapper)]`.
#![allow(
    unsafe_code,
    reason = "an unsafe trait; each impl has a safety comment"
)]

use std::sync::Arc;

use sea_orm::{DatabaseConnection, DatabaseExecutor, DatabaseTransaction};

/// A type that contains a SeaORM pool or transaction. Derive it, and call
/// [`register_wrapper`](super::register_wrapper).
///
/// # Safety
/// The library identifies types without their lifetimes, so an impl must be valid for all lifetime
/// arguments of its type. The derive guarantees that, because its impl only borrows a field.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a SeaORM connection or a wrapper of one",
    note = "derive `ConnectionWrapper` on a type that holds a `DatabaseConnection`, a \
            `DatabaseTransaction` or a `DatabaseExecutor`",
    note = "a wrapper cannot hold a `hare_seaorm::Connection` or `hare_seaorm::Transaction`: \
            pass those to your code directly"
)]
pub unsafe trait ConnectionWrapper {
    #[doc(hidden)]
    fn wrapped(&self) -> Wrapped<'_>;
}

/// The connection inside a [`ConnectionWrapper`].
#[doc(hidden)]
#[derive(Debug)]
pub enum Wrapped<'a> {
    Pool(&'a DatabaseConnection),
    Transaction(&'a DatabaseTransaction),
}

// SAFETY: The type has no lifetime parameter.
unsafe impl ConnectionWrapper for DatabaseConnection {
    fn wrapped(&self) -> Wrapped<'_> {
        Wrapped::Pool(self)
    }
}

// SAFETY: The type has no lifetime parameter.
unsafe impl ConnectionWrapper for DatabaseTransaction {
    fn wrapped(&self) -> Wrapped<'_> {
        Wrapped::Transaction(self)
    }
}

// SAFETY: The impl is generic over the lifetime.
unsafe impl ConnectionWrapper for DatabaseExecutor<'_> {
    fn wrapped(&self) -> Wrapped<'_> {
        match self {
            Self::Connection(pool) => Wrapped::Pool(pool),
            Self::Transaction(transaction) => Wrapped::Transaction(transaction),
            Self::OwnedTransaction(transaction) => Wrapped::Transaction(transaction),
        }
    }
}

macro_rules! impl_for_pointers {
    ($($pointer:ty),*) => {$(
        // SAFETY: The impl is generic over all lifetimes, and so is that of `C`.
        unsafe impl<C: ConnectionWrapper> ConnectionWrapper for $pointer {
            fn wrapped(&self) -> Wrapped<'_> {
                C::wrapped(self)
            }
        }
    )*};
}

impl_for_pointers!(&C, Box<C>, Arc<C>);
