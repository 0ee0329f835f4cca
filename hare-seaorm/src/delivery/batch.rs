//! Helpers that assemble the results of a batch.
//!
//! A delivery must return one result per event, in the order of the events. Results often become
//! available in another order, so each is paired with the index of its event and sorted at the end.

use super::{DeliveryError, Receipt};

/// The result of delivering one event.
pub(crate) type DeliveryResult = Result<Receipt, DeliveryError>;

/// A list of items, each paired with the index of its event in the batch.
pub(super) type Indexed<T> = Vec<(usize, T)>;

/// Returns one failed result per item of `batch`, each created by calling `error`.
pub(super) fn fail_all<T>(batch: &[T], error: impl Fn() -> DeliveryError) -> Vec<DeliveryResult> {
    batch.iter().map(|_| Err(error())).collect()
}

/// Splits a batch into two lists: the `Ok` items, which are ready to send, and the errors, which
/// are the final results of their events.
///
/// The list of results has capacity for the whole batch. The caller appends the remaining results
/// and passes the list to [`in_order`].
pub(super) fn split_failures<T>(
    batch: impl ExactSizeIterator<Item = Result<T, DeliveryError>>,
) -> (Indexed<T>, Indexed<DeliveryResult>) {
    let mut ready = Vec::with_capacity(batch.len());
    let mut results = Vec::with_capacity(batch.len());
    for (index, item) in batch.enumerate() {
        match item {
            Ok(item) => ready.push((index, item)),
            Err(error) => results.push((index, Err(error))),
        }
    }
    (ready, results)
}

/// Sorts results into the order of their events and removes the indexes.
///
/// # Panics
/// Panics if an index is repeated or skipped, because an event would get the result of another. The
/// [guard](super::guard) then fails the whole batch.
pub(super) fn in_order(mut results: Indexed<DeliveryResult>) -> Vec<DeliveryResult> {
    results.sort_unstable_by_key(|(index, _)| *index);
    assert!(
        results.iter().map(|(index, _)| *index).eq(0..results.len()),
        "the batch does not have one result per event"
    );
    results.into_iter().map(|(_, result)| result).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "one result per event")]
    fn a_repeated_index_panics() {
        in_order([0, 0].map(|index| (index, Ok(Receipt::default()))).into());
    }
}
