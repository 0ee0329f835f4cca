//! Hides the output type of a future, so that code which only runs the future is compiled once.
//!
//! A task, a channel and a timeout would otherwise be compiled for each output type.

use std::any::Any;

use futures_util::future::BoxFuture;
use sea_orm::DbErr;

/// The value of a future that has passed through [`erase_output`].
pub(crate) type AnyOutput = Box<dyn Any + Send>;

pub(crate) type ErasedFuture<'a, E = DbErr> = BoxFuture<'a, Result<AnyOutput, E>>;

/// Boxes `work` and its value. [`restore_output`] recovers the type.
pub(crate) fn erase_output<'a, T: Send + 'static>(
    work: impl Future<Output = Result<T, DbErr>> + Send + 'a,
) -> ErasedFuture<'a> {
    Box::pin(async move { Ok(Box::new(work.await?) as AnyOutput) })
}

/// Reverses [`erase_output`].
///
/// # Panics
/// Panics if the erased type is not `T`.
pub(crate) async fn restore_output<T: 'static, E>(work: ErasedFuture<'_, E>) -> Result<T, E> {
    match work.await?.downcast() {
        Ok(value) => Ok(*value),
        Err(_) => unreachable!("the output has the type that was erased"),
    }
}
