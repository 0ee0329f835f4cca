//! The position of a reader, and its text.
//!
//! A position lists the sequences that the reader has not received, so any process can resume from
//! it. The text consists of hexadecimal numbers, separated by dots:
//!
//! 1. The format `4`, followed by [`Progress::horizon`], [`Progress::passed_until`], the time of
//!    the [`Anchor`], and [`Progress::committed`]. Times are microseconds since 1970, and 0 stands
//!    for none. Format `3` has only the horizon, and `1` has none of these. `2` is a [`Progress`]
//!    that is not complete.
//! 2. The sequence of the anchor, and the last four bytes of its id.
//! 3. The first unread sequence.
//! 4. For each gap, its length and then the distance to the next unread sequence.
//!
//! A pull puts a [`Selection`] in front: the format `5`, the digest of its topics, and the
//! sequence, the end of the id and the time of its anchor.
//!
//! Clients keep positions across deployments, so later versions must accept this text. Version
//! 0.1.11 wrote the formats 1 to 3, and the pulls of 0.2.0 wrote no selection.

use std::fmt;
use std::sync::Arc;

use chrono::TimeDelta;
use itertools::Itertools;
use sea_orm::prelude::DateTimeUtc;

use super::sequences::Sequences;
use crate::store::feed::tail::NumberedEvent;

/// The maximum number of gaps in the text. From the next gap onwards, a listener that resumes
/// receives all events again. Repeating only some of them could undo a later change of a row.
pub(super) const MAX_GAPS: usize = 200;

/// Allows for events whose `created_at` is slightly out of sequence order, and for clock skew.
pub(super) const MARGIN: TimeDelta = TimeDelta::seconds(5);

/// Returns a time that precedes `event` and all events with higher sequences.
pub(super) fn time_before_later_events(event: &NumberedEvent) -> Option<DateTimeUtc> {
    event.created_at?.checked_sub_signed(MARGIN)
}

/// Which events a reader has yet to read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Progress {
    /// Ends with all sequences above the highest one that was read.
    pub(super) unread: Sequences,
    /// False if events outside `unread` can still be committed.
    pub(super) is_complete: bool,
    /// A time that precedes all unread events, so that a horizon up to it means no loss.
    pub(super) horizon: Option<DateTimeUtc>,
    /// When the newest event that was passed had been created, or a later time. `None` in a
    /// position of 0.1.11.
    pub(super) passed_until: Option<DateTimeUtc>,
    /// The highest sequence that is known to have been committed, or 0. It can be unread.
    pub(super) committed: i64,
}

/// The progress before and after some events that are read in sequence order.
#[derive(Debug)]
pub(super) struct Step {
    pub(super) before: Progress,
    pub(super) after: Progress,
}

impl Step {
    /// Returns the position of a listener that has received this step's events up to `sequence`.
    fn position_at(&self, sequence: i64, anchor: Anchor) -> Position {
        // Only remove sequences. Another feed can have gaps that this listener knows to be final.
        let passed = Sequences::range(1, sequence).without(&self.after.unread);
        let progress = Progress {
            unread: self.before.unread.without(&passed),
            is_complete: self.before.is_complete && self.after.is_complete,
            horizon: self.before.horizon,
            passed_until: self.before.passed_until.max(self.after.passed_until),
            committed: self.after.committed,
        };
        Position { anchor, progress }
    }
}

/// An event that the reader has passed. If the outbox still contains it, the position belongs to
/// this outbox, and no restore has reused the sequences up to it.
///
/// It is not a scheduled event, whose cancellation would look like a restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Anchor {
    pub(super) sequence: i64,
    id_suffix: u32,
    /// `None` in a position of 0.1.11.
    pub(super) created_at: Option<DateTimeUtc>,
}

impl Anchor {
    /// The anchor of a reader that has passed no suitable event.
    pub(super) const NONE: Self = Self {
        sequence: 0,
        id_suffix: 0,
        created_at: None,
    };

    /// Returns the anchor of a reader that has also passed `event`.
    pub(super) fn or_later(self, event: &NumberedEvent) -> Self {
        if event.is_scheduled || event.sequence < self.sequence {
            return self;
        }
        Self {
            sequence: event.sequence,
            id_suffix: id_suffix(event),
            created_at: event.created_at,
        }
    }

    pub(super) fn is(&self, event: &NumberedEvent) -> bool {
        (self.sequence, self.id_suffix) == (event.sequence, id_suffix(event))
    }
}

fn id_suffix(event: &NumberedEvent) -> u32 {
    let [.., a, b, c, d] = event.id.into_bytes();
    u32::from_be_bytes([a, b, c, d])
}

/// The part of a pull's position that depends on its topics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Selection {
    /// Identifies the topics.
    pub(super) digest: i64,
    /// The latest event of the topics that the reader has received or loaded. Only the retention of
    /// these topics explains its absence. If it was deleted before the load, only its time is set.
    pub(super) anchor: Anchor,
}

impl Selection {
    /// Parses the start of a position's text, and also returns the rest.
    pub(super) fn split(text: &str) -> Option<(Self, &str)> {
        let parts = text.trim().strip_prefix("5.")?.splitn(5, '.');
        let [digest, sequence, id_suffix, time, rest] = parts.collect_array()?;
        let created_at = DateTimeUtc::from_timestamp_micros(parse_number(time)?)?;
        let anchor = Anchor {
            sequence: parse_number(sequence)?,
            id_suffix: parse_number(id_suffix)?.try_into().ok()?,
            created_at: (created_at > DateTimeUtc::UNIX_EPOCH).then_some(created_at),
        };
        let digest = parse_number(digest)?;
        Some((Self { digest, anchor }, rest))
    }

    /// Returns the text of `position` with this selection.
    pub(super) fn text(&self, position: &Position) -> String {
        let Self { digest, anchor } = self;
        let time = (anchor.created_at).map_or(0, |time| time.timestamp_micros().max(0));
        let (sequence, id_suffix) = (anchor.sequence, anchor.id_suffix);
        format!("5.{digest:x}.{sequence:x}.{id_suffix:x}.{time:x}.{position}")
    }
}

/// A point from which a reader can resume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) anchor: Anchor,
    pub(super) progress: Progress,
}

impl Position {
    /// Records that the reader has received `event`, except in [`Progress::unread`].
    pub(super) fn pass(&mut self, event: &NumberedEvent) {
        self.anchor = self.anchor.or_later(event);
        self.progress.passed_until = self.progress.passed_until.max(event.created_at);
    }

    /// Parses the text of a position, which is untrusted. Returns `None` if it is malformed.
    pub(super) fn parse(text: &str) -> Option<Self> {
        const MAX_NUMBERS: usize = 3 + 2 * MAX_GAPS;
        let text = Selection::split(text).map_or(text, |(_, rest)| rest);
        let (format, mut text) = text.trim().split_once('.')?;
        let count = match format {
            "1" | "2" => 0,
            "3" => 1,
            "4" => 4,
            _ => return None,
        };
        let mut prefix = [0; 4];
        for number in &mut prefix[..count] {
            let (digits, rest) = text.split_once('.')?;
            (*number, text) = (parse_number(digits)?, rest);
        }
        let [times @ .., committed] = prefix;
        let [horizon, passed_until, created_at] = times.map(DateTimeUtc::from_timestamp_micros);
        let is_set = |time: &DateTimeUtc| *time > DateTimeUtc::UNIX_EPOCH;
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
                created_at: Some(created_at?).filter(is_set),
            },
            progress: Progress {
                unread: Sequences::from_iter(ranges),
                is_complete: format != "2",
                horizon: Some(horizon?).filter(is_set),
                passed_until: (format == "4").then_some(passed_until?),
                committed,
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
        let Self { anchor, progress } = self;
        let times = [progress.horizon, progress.passed_until, anchor.created_at];
        let [horizon, until, created_at] =
            times.map(|time| time.map_or(0, |time| time.timestamp_micros().max(0)));
        match (progress.horizon, progress.passed_until) {
            _ if !progress.is_complete => f.write_str("2")?,
            (None, None) => f.write_str("1")?,
            (_, None) => write!(f, "3.{horizon:x}")?,
            _ => write!(
                f,
                "4.{horizon:x}.{until:x}.{created_at:x}.{:x}",
                progress.committed
            )?,
        }
        write!(f, ".{:x}.{:x}", anchor.sequence, anchor.id_suffix)?;
        let unread = progress.unread.open_ended_after(MAX_GAPS);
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
    InStep(Arc<Step>, i64, Anchor),
}

impl fmt::Display for Mark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::At(position) => position.fmt(f),
            Self::InStep(step, sequence, anchor) => step.position_at(*sequence, *anchor).fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    fn progress(gaps: impl IntoIterator<Item = (i64, i64)>, head: i64) -> Progress {
        Progress {
            unread: Sequences::from_iter(gaps).union(&Sequences::above(head)),
            is_complete: true,
            horizon: None,
            passed_until: None,
            committed: 0,
        }
    }

    fn event(sequence: i64) -> NumberedEvent {
        NumberedEvent {
            sequence,
            id: Uuid::from_u128(0xff_1234_abcd),
            created_at: None,
            is_scheduled: false,
        }
    }

    fn anchor(sequence: i64) -> Anchor {
        Anchor::NONE.or_later(&event(sequence))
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
        assert_eq!(
            Position::parse(&position.to_string()),
            Some(position.clone())
        );
        position.progress.passed_until = DateTimeUtc::from_timestamp_micros(257);
        position.anchor.created_at = DateTimeUtc::from_timestamp_micros(256);
        position.progress.committed = 33;
        assert_eq!(position.to_string(), "4.ff.101.100.21.20.1234abcd.10.3.e");
        assert_eq!(
            Position::parse(&position.to_string()),
            Some(position.clone())
        );
        let selection = Selection {
            digest: 10,
            anchor: position.anchor,
        };
        let text = selection.text(&position);
        assert_eq!(text, format!("5.a.20.1234abcd.100.{position}"));
        assert_eq!(Selection::split(&text).unwrap().0, selection);
        assert_eq!(Position::parse(&text), Some(position));
    }

    #[test]
    fn the_text_of_many_gaps_is_short_and_covers_them_all() {
        let position = Position {
            anchor: anchor(3001),
            progress: progress((1..=1000).map(|gap| (gap * 3, gap * 3)), 3001),
        };
        let text = position.to_string();
        assert!(text.len() < 1000, "{text}");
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
            "5.1.1.2",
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
        assert_eq!(
            step.position_at(3, Anchor::NONE).progress,
            progress([(5, 5)], 9)
        );
        assert_eq!(
            step.position_at(11, Anchor::NONE).progress,
            progress([(5, 5), (10, 10)], 11)
        );
        assert_eq!(step.position_at(13, Anchor::NONE).progress, step.after);
    }
}
