//! A set of sequences, stored as ranges.

use crate::store::feed::ScannedRow;

/// A set of sequences. Each range is a pair of its first and last sequence.
///
/// Invariant: the ranges are sorted, not empty, and neither overlap nor touch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Sequences(Vec<(i64, i64)>);

impl FromIterator<(i64, i64)> for Sequences {
    /// Returns the union of the ranges, which can be in any order. Empty ranges are ignored.
    fn from_iter<I: IntoIterator<Item = (i64, i64)>>(ranges: I) -> Self {
        let mut sorted = Vec::from_iter(ranges.into_iter().filter(|(first, last)| first <= last));
        sorted.sort_unstable();
        let mut merged: Vec<(i64, i64)> = Vec::with_capacity(sorted.len());
        for (first, last) in sorted {
            match merged.last_mut() {
                Some((_, end)) if first <= end.saturating_add(1) => *end = last.max(*end),
                _ => merged.push((first, last)),
            }
        }
        Self(merged)
    }
}

impl Sequences {
    pub(super) fn range(first: i64, last: i64) -> Self {
        Self::from_iter([(first, last)])
    }

    /// Returns the set of all sequences above `sequence`.
    pub(super) fn above(sequence: i64) -> Self {
        Self::range(sequence.saturating_add(1), i64::MAX)
    }

    pub(super) fn of_rows<'a>(rows: impl IntoIterator<Item = &'a ScannedRow>) -> Self {
        let sequences = rows.into_iter().map(|row| row.key.sequence);
        sequences.map(|sequence| (sequence, sequence)).collect()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the lowest sequence.
    pub(super) fn first(&self) -> Option<i64> {
        self.0.first().map(|range| range.0)
    }

    /// Returns the distance between the lowest and the highest sequence.
    pub(super) fn span(&self) -> i64 {
        let last = self.0.last().map_or(0, |range| range.1);
        last.saturating_sub(self.first().unwrap_or(0))
    }

    pub(super) fn ranges(&self) -> &[(i64, i64)] {
        &self.0
    }

    pub(super) fn contains(&self, sequence: i64) -> bool {
        let index = self.0.partition_point(|&(_, last)| last < sequence);
        self.0
            .get(index)
            .is_some_and(|&(first, _)| first <= sequence)
    }

    /// Returns the highest sequence that is not in the set.
    pub(super) fn head(&self) -> i64 {
        match self.0.last() {
            Some(&(first, i64::MAX)) => first.saturating_sub(1),
            _ => i64::MAX,
        }
    }

    /// Returns the part of the set that is at most `sequence`.
    pub(super) fn through(&self, sequence: i64) -> Self {
        self.without(&Self::above(sequence))
    }

    /// Returns the part of the set that is above `sequence`.
    pub(super) fn after(&self, sequence: i64) -> Self {
        self.without(&Self::range(i64::MIN, sequence))
    }

    pub(super) fn union(&self, other: &Self) -> Self {
        self.0.iter().chain(&other.0).copied().collect()
    }

    pub(super) fn intersection(&self, other: &Self) -> Self {
        self.without(&self.without(other))
    }

    pub(super) fn without(&self, other: &Self) -> Self {
        let mut kept = Vec::new();
        'ranges: for &(mut first, last) in &self.0 {
            let start = other.0.partition_point(|&(_, end)| end < first);
            for &(cut_first, cut_last) in other.0[start..].iter().take_while(|cut| cut.0 <= last) {
                if first < cut_first {
                    kept.push((first, cut_first - 1));
                }
                if last <= cut_last {
                    continue 'ranges;
                }
                first = cut_last + 1;
            }
            kept.push((first, last));
        }
        Self(kept)
    }

    /// Returns the set with all sequences that follow its first `kept` ranges and their hole.
    pub(super) fn open_ended_after(&self, kept: usize) -> Self {
        let rest = self.0.get(kept).map(|&(first, _)| (first, i64::MAX));
        self.0.iter().copied().take(kept).chain(rest).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the set of the positions of the bits in `bits`.
    fn set(bits: u8) -> Sequences {
        let members = (0..8_i64).filter(|bit| (bits >> bit) & 1 == 1);
        members.map(|member| (member, member)).collect()
    }

    #[test]
    fn set_operations_agree_with_bit_operations() {
        for a in 0..=u8::MAX {
            for bit in 0..8_i64 {
                assert_eq!(set(a).contains(bit), (a >> bit) & 1 == 1);
                assert_eq!(set(a).through(bit), set(a & (u8::MAX >> (7 - bit))));
                assert_eq!(set(a).after(bit), set(a & !(u8::MAX >> (7 - bit))));
            }
            for b in (0..=u8::MAX).step_by(7) {
                assert_eq!(set(a).union(&set(b)), set(a | b));
                assert_eq!(set(a).intersection(&set(b)), set(a & b));
                assert_eq!(set(a).without(&set(b)), set(a & !b));
            }
        }
    }

    #[test]
    fn the_head_precedes_the_open_range() {
        let unread = Sequences::above(0).without(&Sequences::range(7, 9));
        assert_eq!(unread.ranges(), [(1, 6), (10, i64::MAX)]);
        assert_eq!(unread.head(), 9);
    }

    #[test]
    fn an_open_end_replaces_the_last_ranges() {
        let set = Sequences::from_iter([(1, 1), (50, 50), (52, 53), (60, i64::MAX)]);
        assert_eq!(set.open_ended_after(3), set);
        assert_eq!(set.open_ended_after(1).ranges(), [(1, 1), (50, i64::MAX)]);
    }
}
