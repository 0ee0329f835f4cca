//! The position of a listener, and its text for the `id` field of a server-sent event.
//!
//! A position lists the sequences that the listener has not received, so any process can resume
//! from it. The text consists of hexadecimal numbers, separated by dots:
//!
//! 1. The format: `1`, or `2` for a [`Progress`] that is not complete. A complete one with a
//!    [horizon](Progress::horizon) has `3`, followed by the horizon in microseconds since 1970.
//! 2. The sequence of the [`Anchor`], and the last four bytes of its id.
//! 3. The first unread sequence.
//! 4. For each gap, its length and then the distance to the next unread sequence.
//!
//! Clients keep positions across deployments, so later versions must accept this text.

use std::fmt;
use std::sync::Arc;

use sea_orm::prelude::DateTimeUtc;
use uuid::Uuid;

use super::sequences::Sequences;

/// The maximum number of gaps in the text. Further gaps are joined with their neighbours, so a
/// listener that resumes receives the events between them again.
const MAX_GAPS: usize = 32;

/// Which events a reader has yet to read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Progress {
    /// Ends with all sequences above the highest one that was read.
    pub(super) unread: Sequences,
    /// False if events outside `unread` can still be committed.
    pub(super) is_complete: bool,
    /// A horizon of the outbox that precedes all unread events. It is set only if the event before
    /// the unread ones cannot show this, usually because retention has deleted it.
    pub(super) horizon: Option<DateTimeUtc>,
}

/// The progress before and after some events that are read in sequence order.
#[derive(Debug)]
pub(super) struct Step {
    pub(super) before: Progress,
    pub(super) after: Progress,
}

impl Step {
    /// Returns the position of a listener that has received this step's events up to `anchor`.
    fn position_at(&self, anchor: Anchor) -> Position {
        // Only remove sequences. Another feed can have gaps that this listener knows to be final.
        let passed = Sequences::range(1, anchor.sequence).without(&self.after.unread);
        let progress = Progress {
            unread: self.before.unread.without(&passed),
            is_complete: self.before.is_complete && self.after.is_complete,
            horizon: self.before.horizon,
        };
        Position { anchor, progress }
    }
}

/// An event that the listener has passed. If the outbox still contains it, the position belongs to
/// this outbox, and no restore has reused its sequences.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Anchor {
    pub(super) sequence: i64,
    id_suffix: u32,
}

impl Anchor {
    /// The anchor of a position in an empty outbox, or whose horizon covers all passed events.
    pub(super) const NONE: Self = Self {
        sequence: 0,
        id_suffix: 0,
    };

    pub(super) fn new(sequence: i64, id: Uuid) -> Self {
        let [.., a, b, c, d] = id.into_bytes();
        Self {
            sequence,
            id_suffix: u32::from_be_bytes([a, b, c, d]),
        }
    }
}

/// A point from which a listener can resume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) anchor: Anchor,
    pub(super) progress: Progress,
}

impl Position {
    /// Parses the text of a position, which is untrusted. Returns `None` if it is malformed.
    pub(super) fn parse(text: &str) -> Option<Self> {
        const MAX_NUMBERS: usize = 3 + 2 * MAX_GAPS;
        let (format, mut text) = text.split_once('.')?;
        let format = parse_number(format).filter(|format| (1..=3).contains(format))?;
        let mut horizon = None;
        if format == 3 {
            let (micros, rest) = text.split_once('.')?;
            horizon = Some(DateTimeUtc::from_timestamp_micros(parse_number(micros)?)?);
            text = rest;
        }
        // An extra part stays in the last one, which then fails to parse.
        let numbers: Option<Vec<i64>> = text.splitn(MAX_NUMBERS, '.').map(parse_number).collect();
        let numbers = numbers?;
        let &[sequence, id_suffix, mut first, ..] = numbers.as_slice() else {
            return None;
        };
        if first == 0 {
            return None;
        }
        let mut ranges = Vec::new();
        for gap in numbers[3..].chunks(2) {
            let &[length, distance] = gap else {
                return None;
            };
            let end = first.checked_add(length)?;
            ranges.push((first, end - 1));
            first = end.checked_add(distance)?;
        }
        ranges.push((first, i64::MAX));
        Some(Self {
            anchor: Anchor {
                sequence,
                id_suffix: u32::try_from(id_suffix).ok()?,
            },
            progress: Progress {
                unread: Sequences::from_iter(ranges),
                is_complete: format != 2,
                horizon,
            },
        })
    }
}

/// Parses hexadecimal digits without a sign.
fn parse_number(text: &str) -> Option<i64> {
    let is_unsigned = !text.starts_with(['+', '-']);
    i64::from_str_radix(text, 16).ok().filter(|_| is_unsigned)
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.progress.horizon {
            _ if !self.progress.is_complete => f.write_str("2")?,
            Some(horizon) => write!(f, "3.{:x}", horizon.timestamp_micros().max(0))?,
            None => f.write_str("1")?,
        }
        let Anchor {
            sequence,
            id_suffix,
        } = self.anchor;
        write!(f, ".{sequence:x}.{id_suffix:x}")?;
        let unread = self.progress.unread.coarsened(MAX_GAPS + 1);
        let mut previous = 0;
        for &(first, last) in unread.ranges() {
            write!(f, ".{:x}", first - previous)?;
            if let Some(end) = last.checked_add(1) {
                write!(f, ".{:x}", end - first)?;
                previous = end;
            }
        }
        Ok(())
    }
}

/// A position that is cheap to keep for each listener, because it is computed only when displayed.
#[derive(Clone)]
pub(super) enum Mark {
    At(Arc<Position>),
    InStep(Arc<Step>, Anchor),
}

impl fmt::Display for Mark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::At(position) => position.fmt(f),
            Self::InStep(step, anchor) => step.position_at(*anchor).fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn progress(gaps: impl IntoIterator<Item = (i64, i64)>, head: i64) -> Progress {
        Progress {
            unread: Sequences::from_iter(gaps).union(&Sequences::above(head)),
            is_complete: true,
            horizon: None,
        }
    }

    fn anchor(sequence: i64) -> Anchor {
        Anchor::new(sequence, Uuid::from_u128(0xff_1234_abcd))
    }

    #[test]
    fn the_text_is_stable_and_parses_back() {
        let mut position = Position {
            anchor: anchor(32),
            progress: progress([(16, 18)], 32),
        };
        assert_eq!(position.to_string(), "1.20.1234abcd.10.3.e");
        for is_complete in [true, false] {
            position.progress.is_complete = is_complete;
            let parsed = Position::parse(&position.to_string());
            assert_eq!(parsed.as_ref(), Some(&position));
        }
        position.progress.is_complete = true;
        position.progress.horizon = DateTimeUtc::from_timestamp_micros(255);
        assert_eq!(position.to_string(), "3.ff.20.1234abcd.10.3.e");
        assert_eq!(Position::parse(&position.to_string()), Some(position));
    }

    #[test]
    fn the_text_of_many_gaps_is_short_and_covers_them_all() {
        let position = Position {
            anchor: anchor(3001),
            progress: progress((1..=1000).map(|gap| (gap * 3, gap * 3)), 3001),
        };
        let text = position.to_string();
        assert!(text.len() < 200, "{text}");
        let parsed = Position::parse(&text).unwrap().progress.unread;
        let lost = position.progress.unread.without(&parsed);
        assert_eq!(lost, Sequences::default());
    }

    #[test]
    fn malformed_text_is_rejected() {
        let too_long = format!("1.1.1.1{}", ".1.1".repeat(MAX_GAPS + 1));
        for text in [
            "",
            "17",
            "1.1.1",
            "3.1.1.2",
            "3.7fffffffffffffff.1.1.2",
            "4.1.1.2",
            "1.1.1.0",
            "1.1.1.-2",
            "1.1.1.2.1",
            "1.1.1.2.",
            "1.1.100000000.2",
            "1.1.1.7fffffffffffffff.1.1",
            "1.1.1.ä",
            too_long.as_str(),
        ] {
            assert_eq!(Position::parse(text), None, "{text}");
        }
    }

    #[test]
    fn a_position_inside_a_step_keeps_the_later_events_unread() {
        // The step reads 3, 11 and 13.
        let step = Step {
            before: progress([(3, 3), (5, 5)], 9),
            after: progress([(5, 5), (10, 10), (12, 12)], 13),
        };
        assert_eq!(step.position_at(anchor(3)).progress, progress([(5, 5)], 9));
        assert_eq!(
            step.position_at(anchor(11)).progress,
            progress([(5, 5), (10, 10)], 11)
        );
        assert_eq!(step.position_at(anchor(13)).progress, step.after);
    }
}
