//! Fits a list of events into a memory budget.

/// Returns how many of the leading `sizes` add up to at most `max_bytes`.
pub(crate) fn fitting_prefix(sizes: impl IntoIterator<Item = usize>, max_bytes: usize) -> usize {
    let mut total = 0_usize;
    let fits = |size: &usize| {
        total = total.saturating_add(*size);
        total <= max_bytes
    };
    sizes.into_iter().take_while(fits).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_prefix_ends_before_the_first_size_that_exceeds_the_budget() {
        assert_eq!(fitting_prefix([4, 6, 1], 10), 2);
        assert_eq!(fitting_prefix([4, 7, 1], 10), 1);
        assert_eq!(fitting_prefix([11, 1], 10), 0);
    }
}
