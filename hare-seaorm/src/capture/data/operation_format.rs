//! The two spellings of an envelope's `operation`.

use super::operation::Operation;

/// Selects how an event's payload spells its `operation`.
///
/// Set it with `#[hare(capture(operation_format = "past_tense"))]`, or for a whole service with
/// [`CaptureProfile::OPERATION_FORMAT`](crate::capture::CaptureProfile::OPERATION_FORMAT).
/// Topics and the `"snapshot"` operation of a backfill are the same in both formats.
///
/// [`ReceivedChange`](crate::inbox::ReceivedChange) and [`history`](crate::history) read both
/// formats. Other consumers may not, so [`Contract::breaks`](crate::contract::Contract::breaks)
/// reports a change of format.
///
/// # Differences from hare-orm
///
/// With [`PastTense`](Self::PastTense), events still differ from those of hare-orm 0.10 as follows:
///
/// - `changed` lists every field that `before_save` sets, even to its old value. hare-orm omits
///   `auto_now` fields, and its `save()` omits fields that keep their value.
/// - `changed` is in the order of the model's fields. Do not rely on its order in hare-orm.
/// - The event of an insert has the stored values. hare-orm's can have a value as the caller wrote
///   it, such as a MAC address in upper case.
///
/// These values have another JSON form on PostgreSQL. The decimals with two fractional digits are
/// from a `DECIMAL(10, 2)` column, and "as text" means a `String` field with `select_as = "text"`.
///
/// | Value | In this library | In hare-orm |
/// |---|---|---|
/// | `Decimal` zero | `"0"` | `"0.00"` |
/// | Decimal below 0.000001 | `"0.00000001"` | `"1E-8"` |
/// | `BigDecimal` | `"12.5000"`, `"12"` | `"12.50"`, `"12.00"` |
/// | IP address | `"10.0.0.1/32"` | `"10.0.0.1"` |
/// | `timetz` as text | `"01:02:03+00"` | `"01:02:03+00:00"` |
/// | `interval` as text | `"00:01:30.5"` | Seconds: `90.5` |
/// | Microseconds in a `bigint` | `90500000` | Seconds, for a `TimeDeltaField`: `90.5` |
/// | Range as text | `"[1,5)"` | The write fails |
#[doc(alias = "hare-orm")]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum OperationFormat {
    /// `"insert"`, `"update"` and `"delete"`. This is the default.
    Imperative,
    /// `"inserted"`, `"updated"` and `"deleted"`, as the Python library hare-orm writes them.
    PastTense,
}

impl OperationFormat {
    /// Returns the name of `operation` in this format.
    pub(crate) fn name(self, operation: Operation) -> &'static str {
        match self {
            Self::Imperative => operation.as_str(),
            Self::PastTense => operation.past_tense(),
        }
    }

    /// Returns the operation that has this name in either format.
    pub(crate) fn parse(name: &str) -> Option<Operation> {
        [Operation::Insert, Operation::Update, Operation::Delete]
            .into_iter()
            .find(|operation| name == operation.as_str() || name == operation.past_tense())
    }
}
