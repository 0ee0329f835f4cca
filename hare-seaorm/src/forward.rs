//! Implements the methods of an `#[async_trait]` trait without an `async` block.
//!
//! The signatures that `#[async_trait]` generates have lifetime bounds. Under these bounds, the
//! compiler [proves again](https://github.com/rust-lang/rust/issues/87012) for each signature and
//! type that a future is `Send`. The proof takes up to half a second if the future can reach a
//! connection or a sea-query statement.

/// Defines methods with the signatures that `#[async_trait]` generates for an `async fn`.
///
/// Each body returns a boxed future, and must not contain an `async` block. It runs when the method
/// is called, not when the future is polled, so it must not read any task-local context.
///
/// A method can have one borrowed argument, whose lifetime it declares, and one type parameter.
macro_rules! forward_async {
    ($(
        fn $name:ident $(<$life:lifetime $(, $generic:ident: $bound:path)?>)?
        (&$self:ident $(, $argument:ident: $type:ty)* $(,)?) -> $output:ty $body:block
    )+) => {$(
        fn $name<'life0, $($life,)? 'async_trait, $($($generic)?)?>(
            &'life0 $self,
            $($argument: $type,)*
        ) -> std::pin::Pin<Box<dyn Future<Output = $output> + Send + 'async_trait>>
        where
            $($($generic: 'async_trait + $bound,)?)?
            Self: 'async_trait,
            'life0: 'async_trait,
            $($life: 'async_trait,)?
        $body
    )+};
}
pub(crate) use forward_async;
