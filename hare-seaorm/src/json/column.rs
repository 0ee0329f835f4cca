//! Writes column values as JSON text, for the row images (`before` and `after`) in captured events.
//!
//! Each type has one JSON form on every backend. Decimals, dates, UUIDs and network addresses are
//! strings, bytes are base64, and non-finite floats are `"NaN"`, `"Infinity"` or `"-Infinity"`.
//! SeaORM's JSON conversion is unsuitable: it adds SQL quotes to dates, rounds decimals and cannot
//! write bytes.
//!
//! A decimal keeps the scale that the driver decoded, which on PostgreSQL can differ from the
//! stored one: sqlx reads `0.00` as `0`. Restoring the scale would change the ordering key and the
//! history of a row whose primary key has such a value. `docs/reference/capturing.md` lists the
//! forms.
//!
//! A *document* is the value of a JSON column. `Value::Json` holds a parsed document, in which
//! numbers beyond 64 bits are already rounded. When the library reads the row itself, it avoids the
//! rounding by using the column's stored text ([`write_document`]). A NaN in a typed JSON column
//! has already become `null` when this module receives the value.
//!
//! Invariant: no error message contains a column's value. Upheld in [`unsupported_type_error`] and
//! tested below.

use std::fmt::{self, Write as _};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use chrono::{DateTime, Datelike, Offset as _, TimeZone, Timelike};
use sea_orm::Value;
use sea_orm::sea_query::{ArrayType, OptionEnum};
use serde::Serialize;

use super::encoding::{EncodeError, MAX_DOCUMENT_DEPTH, append, check_depth, write_string};
use super::scan::{Token, tokens};
use super::text::JsonText;

/// Appends the JSON form of a column value to `out`.
///
/// # Errors
/// Returns an error if the value's type is not supported in this build, a decimal has too many
/// digits, or the value is nested too deeply. `out` may then end in partial output.
pub(crate) fn write_value(out: &mut String, value: &Value) -> Result<(), EncodeError> {
    write_nested(out, value, MAX_DOCUMENT_DEPTH)
}

/// Appends the stored text of a JSON column to `out`, removing only the whitespace outside strings.
///
/// # Errors
/// Returns an error if the document is nested deeper than [`MAX_DOCUMENT_DEPTH`].
pub(crate) fn write_document(out: &mut String, document: &JsonText) -> Result<(), EncodeError> {
    check_depth(document.as_str(), MAX_DOCUMENT_DEPTH)?;
    for token in tokens(document.as_str()) {
        match token {
            Token::String(string) => out.push_str(string),
            Token::Char(character) => out.push(character),
        }
    }
    Ok(())
}

/// Returns true if values of this type include a time of day.
pub(crate) fn has_time_of_day(kind: &ArrayType) -> bool {
    #[cfg(feature = "with-time")]
    if matches!(
        kind,
        ArrayType::TimeTime | ArrayType::TimeDateTime | ArrayType::TimeDateTimeWithTimeZone
    ) {
        return true;
    }
    matches!(
        kind,
        ArrayType::ChronoTime
            | ArrayType::ChronoDateTime
            | ArrayType::ChronoDateTimeUtc
            | ArrayType::ChronoDateTimeLocal
            | ArrayType::ChronoDateTimeWithTimeZone
    )
}

/// Returns the JSON form of a time or date-time with all nine fractional digits.
///
/// This preserves the digits that [`write_value`] loses by truncating to microseconds. Returns
/// `None` if the value is NULL, is not a time, or has no digits beyond microseconds.
///
/// # Errors
/// Returns the same errors as [`write_value`].
pub(crate) fn nanosecond_time(value: &Value) -> Result<Option<String>, EncodeError> {
    let nanosecond = match value {
        Value::ChronoTime(Some(at)) => at.nanosecond(),
        Value::ChronoDateTime(Some(at)) => at.nanosecond(),
        Value::ChronoDateTimeUtc(Some(at)) => at.nanosecond(),
        Value::ChronoDateTimeLocal(Some(at)) => at.nanosecond(),
        Value::ChronoDateTimeWithTimeZone(Some(at)) => at.nanosecond(),
        #[cfg(feature = "with-time")]
        Value::TimeTime(Some(at)) => at.nanosecond(),
        #[cfg(feature = "with-time")]
        Value::TimeDateTime(Some(at)) => at.nanosecond(),
        #[cfg(feature = "with-time")]
        Value::TimeDateTimeWithTimeZone(Some(at)) => at.nanosecond(),
        _ => 0,
    };
    // Drop the extra billion nanoseconds with which chrono represents a leap second.
    let nanosecond = nanosecond % 1_000_000_000;
    if nanosecond.is_multiple_of(1_000) {
        return Ok(None);
    }
    let mut text = String::new();
    write_value(&mut text, value)?;
    // `text` looks like `"2026-12-01T12:00:00.123456+00:00"`, so its first colon follows the hour.
    // Replace the fraction after the seconds with nine digits. Keep the rest: the UTC offset, if
    // any, and the closing quote.
    Ok(text.find(':').map(|colon| {
        let (prefix, rest) = text.split_at(colon + ":MM:SS".len());
        let suffix = rest
            .trim_start_matches(|character: char| character == '.' || character.is_ascii_digit());
        format!("{prefix}.{nanosecond:09}{suffix}")
    }))
}

/// Appends the JSON form of `value`, allowing `remaining_depth` levels of arrays and objects.
fn write_nested(
    out: &mut String,
    value: &Value,
    remaining_depth: usize,
) -> Result<(), EncodeError> {
    match value {
        Value::Bool(Some(value)) => out.push_str(if *value { "true" } else { "false" }),
        Value::TinyInt(Some(value)) => push_fmt(out, format_args!("{value}")),
        Value::SmallInt(Some(value)) => push_fmt(out, format_args!("{value}")),
        Value::Int(Some(value)) => push_fmt(out, format_args!("{value}")),
        Value::BigInt(Some(value)) => push_fmt(out, format_args!("{value}")),
        Value::TinyUnsigned(Some(value)) => push_fmt(out, format_args!("{value}")),
        Value::SmallUnsigned(Some(value)) => push_fmt(out, format_args!("{value}")),
        Value::Unsigned(Some(value)) => push_fmt(out, format_args!("{value}")),
        Value::BigUnsigned(Some(value)) => push_fmt(out, format_args!("{value}")),
        Value::Float(Some(value)) => write_float(out, *value)?,
        Value::Double(Some(value)) => write_float(out, *value)?,
        Value::String(Some(value)) => write_string(out, value),
        Value::Enum(OptionEnum::Some(value)) => write_string(out, &value.value),
        Value::Char(Some(value)) => write_string(out, value.encode_utf8(&mut [0; 4])),
        Value::Bytes(Some(value)) => write_quoted(out, |out| STANDARD.encode_string(value, out)),
        Value::Json(Some(value)) => append(out, &**value, remaining_depth)?,
        Value::ChronoDate(Some(value)) => write_quoted(out, |out| write_date(out, value)),
        Value::ChronoTime(Some(value)) => write_quoted(out, |out| write_time(out, value)),
        Value::ChronoDateTime(Some(value)) => write_quoted(out, |out| write_date_time(out, value)),
        Value::ChronoDateTimeUtc(Some(value)) => write_zoned(out, value),
        Value::ChronoDateTimeLocal(Some(value)) => write_zoned(out, value),
        Value::ChronoDateTimeWithTimeZone(Some(value)) => write_zoned(out, value),
        #[cfg(feature = "with-time")]
        Value::TimeDate(Some(value)) => {
            write_quoted(out, |out| time_crate::write_date(out, *value))
        }
        #[cfg(feature = "with-time")]
        Value::TimeTime(Some(value)) => {
            write_quoted(out, |out| time_crate::write_time(out, *value))
        }
        #[cfg(feature = "with-time")]
        Value::TimeDateTime(Some(at)) => write_quoted(out, |out| {
            time_crate::write_date_time(out, at.date(), at.time())
        }),
        #[cfg(feature = "with-time")]
        Value::TimeDateTimeWithTimeZone(Some(at)) => write_quoted(out, |out| {
            time_crate::write_date_time(out, at.date(), at.time());
            write_offset(out, at.offset().whole_seconds());
        }),
        Value::Uuid(Some(value)) => push_fmt(out, format_args!("\"{}\"", value.hyphenated())),
        #[cfg(feature = "with-rust_decimal")]
        Value::Decimal(Some(value)) => push_fmt(out, format_args!("\"{value}\"")),
        #[cfg(feature = "with-bigdecimal")]
        Value::BigDecimal(Some(value)) => write_big_decimal(out, value)?,
        #[cfg(feature = "postgres-array")]
        Value::Array(_, Some(elements)) => {
            let remaining_depth = remaining_depth.checked_sub(1).ok_or_else(|| {
                EncodeError::new("it nests arrays deeper than consumers could parse")
            })?;
            write_array(out, elements, |out, element| {
                write_nested(out, element, remaining_depth)
            })?;
        }
        #[cfg(feature = "postgres-vector")]
        Value::Vector(Some(vector)) => write_array(out, vector.as_slice(), |out, number| {
            write_float(out, *number)
        })?,
        // Matches PostgreSQL's cast to text, which keeps the `/32` of a single host.
        #[cfg(feature = "with-ipnetwork")]
        Value::IpNetwork(Some(value)) => push_fmt(out, format_args!("\"{value}\"")),
        // Matches PostgreSQL's output: lower case, separated by colons.
        #[cfg(feature = "with-mac_address")]
        Value::MacAddress(Some(value)) => {
            let [a, b, c, d, e, f] = value.bytes();
            push_fmt(
                out,
                format_args!("\"{a:02x}:{b:02x}:{c:02x}:{d:02x}:{e:02x}:{f:02x}\""),
            );
        }
        // Any other value is either NULL, or of a type whose Cargo feature is enabled in SeaORM but
        // not in this library.
        other if *other == other.as_null() => out.push_str("null"),
        other => return Err(unsupported_type_error(other)),
    }
    Ok(())
}

/// Appends formatted text to `out`.
fn push_fmt(out: &mut String, text: fmt::Arguments<'_>) {
    // Writing to a `String` cannot fail.
    let _ = out.write_fmt(text);
}

/// Appends the output of `write` in double quotes. The output must not need JSON escaping.
fn write_quoted(out: &mut String, write: impl FnOnce(&mut String)) {
    out.push('"');
    write(out);
    out.push('"');
}

/// Appends a JSON array, calling `write` for each element.
#[cfg(any(feature = "postgres-array", feature = "postgres-vector"))]
fn write_array<T>(
    out: &mut String,
    elements: &[T],
    mut write: impl FnMut(&mut String, &T) -> Result<(), EncodeError>,
) -> Result<(), EncodeError> {
    out.push('[');
    for (position, element) in elements.iter().enumerate() {
        if position > 0 {
            out.push(',');
        }
        write(out, element)?;
    }
    out.push(']');
    Ok(())
}

/// Appends a finite float as a JSON number, and NaN or an infinity as a string.
fn write_float(
    out: &mut String,
    value: impl Copy + Into<f64> + Serialize,
) -> Result<(), EncodeError> {
    let widened: f64 = value.into();
    let text = match widened {
        f64::INFINITY => r#""Infinity""#,
        f64::NEG_INFINITY => r#""-Infinity""#,
        _ if widened.is_nan() => r#""NaN""#,
        // Serialise `value`, not `widened`, which would turn the `f32` 0.1 into
        // 0.10000000149011612.
        _ => return append(out, &value, 0),
    };
    out.push_str(text);
    Ok(())
}

// The following functions read local fields through `Datelike` and `Timelike`, which apply a
// `DateTime`'s offset without overflowing. `naive_local` would panic at the ends of chrono's range.

fn write_date(out: &mut String, value: &impl Datelike) {
    write_ymd(out, value.year(), value.month(), value.day());
}

fn write_time(out: &mut String, time: &impl Timelike) {
    let (hour, minute, second) = (time.hour(), time.minute(), time.second());
    write_hms_nano(out, hour, minute, second, time.nanosecond());
}

fn write_date_time<T: Datelike + Timelike>(out: &mut String, value: &T) {
    write_date(out, value);
    out.push('T');
    write_time(out, value);
}

fn write_zoned(out: &mut String, value: &DateTime<impl TimeZone>) {
    write_quoted(out, |out| {
        write_date_time(out, value);
        write_offset(out, value.offset().fix().local_minus_utc());
    });
}

/// Writes the `time` crate's types in the same formats as chrono's.
#[cfg(feature = "with-time")]
mod time_crate {
    use sea_orm::prelude::{TimeDate, TimeTime};

    pub(super) fn write_date(out: &mut String, day: TimeDate) {
        let (year, month, day) = day.to_calendar_date();
        super::write_ymd(out, year, u8::from(month).into(), day.into());
    }

    pub(super) fn write_time(out: &mut String, time: TimeTime) {
        let (hour, minute, second, nanosecond) = time.as_hms_nano();
        super::write_hms_nano(out, hour.into(), minute.into(), second.into(), nanosecond);
    }

    pub(super) fn write_date_time(out: &mut String, day: TimeDate, time: TimeTime) {
        write_date(out, day);
        out.push('T');
        write_time(out, time);
    }
}

/// Appends `YYYY-MM-DD`. A year outside `0..=9999` gets a sign, as ISO 8601 requires.
fn write_ymd(out: &mut String, year: i32, month: u32, day: u32) {
    if (0..=9999).contains(&year) {
        push_fmt(out, format_args!("{year:04}-{month:02}-{day:02}"));
    } else {
        push_fmt(out, format_args!("{year:+05}-{month:02}-{day:02}"));
    }
}

/// Appends `HH:MM:SS`, followed by six fractional digits unless they are all zero.
///
/// The fraction is truncated to microseconds, which is the precision that databases store.
fn write_hms_nano(out: &mut String, hour: u32, minute: u32, second: u32, nanosecond: u32) {
    // chrono represents a leap second as second 59 with an extra billion nanoseconds.
    let second = second + nanosecond / 1_000_000_000;
    push_fmt(out, format_args!("{hour:02}:{minute:02}:{second:02}"));
    let microsecond = nanosecond % 1_000_000_000 / 1_000;
    if microsecond > 0 {
        push_fmt(out, format_args!(".{microsecond:06}"));
    }
}

/// Appends a UTC offset as `+HH:MM`, or as `+HH:MM:SS` if it is not a whole number of minutes.
///
/// UTC is written as `+00:00`, never as `Z`.
fn write_offset(out: &mut String, offset_seconds: i32) {
    let sign = if offset_seconds < 0 { '-' } else { '+' };
    let hours = offset_seconds.abs() / 3600;
    let minutes = offset_seconds.abs() / 60 % 60;
    let seconds = offset_seconds.abs() % 60;
    push_fmt(out, format_args!("{sign}{hours:02}:{minutes:02}"));
    if seconds > 0 {
        push_fmt(out, format_args!(":{seconds:02}"));
    }
}

/// The maximum number of digits before the decimal point in PostgreSQL's `numeric`
/// (<https://www.postgresql.org/docs/current/datatype-numeric.html>). No backend allows more.
#[cfg(feature = "with-bigdecimal")]
const MAX_INTEGER_DIGITS: usize = 131_072;

/// The maximum number of digits after the decimal point in PostgreSQL's `numeric`.
#[cfg(feature = "with-bigdecimal")]
const MAX_FRACTION_DIGITS: usize = 16_383;

/// Appends a decimal as a string in plain notation, keeping its scale.
///
/// `BigDecimal`'s `Display` is not used because it switches to exponent notation for long numbers.
///
/// # Errors
/// Returns an error if the decimal exceeds [`MAX_INTEGER_DIGITS`] or [`MAX_FRACTION_DIGITS`].
#[cfg(feature = "with-bigdecimal")]
fn write_big_decimal(
    out: &mut String,
    value: &sea_orm::prelude::BigDecimal,
) -> Result<(), EncodeError> {
    let too_long = || {
        EncodeError::new(format!(
            "a decimal can have at most {MAX_INTEGER_DIGITS} digits before and \
             {MAX_FRACTION_DIGITS} after the decimal point"
        ))
    };
    let (unscaled, scale) = value.as_bigint_and_scale();
    // Reject huge numbers before converting them to text. A decimal digit takes fewer than four
    // bits, so a number with more than four bits per allowed digit is certainly too long.
    if unscaled.bits() > 4 * (MAX_INTEGER_DIGITS + MAX_FRACTION_DIGITS) as u64 {
        return Err(too_long());
    }
    let unscaled = unscaled.to_string();
    let (sign, digits) = unscaled.split_at(usize::from(unscaled.starts_with('-')));
    let abs_scale = usize::try_from(scale.unsigned_abs()).unwrap_or(usize::MAX);
    // A negative scale appends zeros: the digits `15` with scale -3 are `15000`.
    let trailing_zeros = if scale < 0 && digits != "0" {
        abs_scale
    } else {
        0
    };
    let fraction_len = if scale > 0 { abs_scale } else { 0 };
    let (integer, fraction) = digits.split_at(digits.len().saturating_sub(fraction_len));
    let integer_len = integer.len().saturating_add(trailing_zeros);
    if integer_len > MAX_INTEGER_DIGITS || fraction_len > MAX_FRACTION_DIGITS {
        return Err(too_long());
    }
    write_quoted(out, |out| {
        out.push_str(sign);
        out.push_str(if integer.is_empty() { "0" } else { integer });
        out.extend(std::iter::repeat_n('0', trailing_zeros));
        if fraction_len > 0 {
            push_fmt(out, format_args!(".{fraction:0>fraction_len$}"));
        }
    });
    Ok(())
}

/// Returns the error for a [`Value`] variant that this build cannot serialise.
///
/// The message names the variant and suggests a fix. It never contains the value.
fn unsupported_type_error(value: &Value) -> EncodeError {
    // Take the variant's name from the `Debug` output of its NULL, which cannot leak the value.
    let null = format!("{:?}", value.as_null());
    let variant: String = null
        .chars()
        .take_while(char::is_ascii_alphanumeric)
        .collect();
    let advice = match required_feature(&variant) {
        Some(feature) => format!("enable the `{feature}` feature of hare-seaorm"),
        None => "omit the field with `exclude`, or serialise it with `json_with`".to_owned(),
    };
    EncodeError::new(format!(
        "a column value of type `{variant}` cannot be serialised in this build; {advice}"
    ))
}

/// Returns the Cargo feature of this crate that adds support for the named [`Value`] variant, or
/// `None` if there is no such feature.
fn required_feature(variant: &str) -> Option<&'static str> {
    Some(match variant {
        "Array" => "postgres-array",
        "Vector" => "postgres-vector",
        "BigDecimal" => "with-bigdecimal",
        "Decimal" => "with-rust_decimal",
        "IpNetwork" => "with-ipnetwork",
        "MacAddress" => "with-mac_address",
        "TimeDate" | "TimeTime" | "TimeDateTime" | "TimeDateTimeWithTimeZone" => "with-time",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use chrono::{FixedOffset, Local, NaiveDate, NaiveDateTime, NaiveTime, Utc};
    use sea_orm::sea_query::Enum;
    use serde_json::json;

    use super::*;

    /// Returns the JSON form of `value`. Asserts that it is valid JSON and was only appended.
    fn to_json(value: impl Into<Value>) -> String {
        let mut out = "kept:".to_owned();
        write_value(&mut out, &value.into()).unwrap();
        let text = out.strip_prefix("kept:").unwrap().to_owned();
        serde_json::from_str::<serde_json::Value>(&text).unwrap();
        text
    }

    /// Asserts that the value is written as `text` in quotes.
    #[track_caller]
    fn assert_text(value: impl Into<Value>, text: &str) {
        assert_eq!(to_json(value), format!("\"{text}\""));
    }

    fn error_message(value: impl Into<Value>) -> String {
        let error = write_value(&mut String::new(), &value.into()).unwrap_err();
        error.to_string()
    }

    /// Returns arrays nested `depth` levels deep.
    fn nested_arrays(depth: usize) -> serde_json::Value {
        (1..depth).fold(json!([]), |inner, _| serde_json::Value::Array(vec![inner]))
    }

    fn date_time(text: &str) -> NaiveDateTime {
        text.parse().unwrap()
    }

    /// Asserts that the value is written as `text` with all its digits, and is read back unchanged.
    #[track_caller]
    fn assert_nanoseconds<T: Into<Value> + sea_orm::sea_query::ValueType>(value: T, text: &str) {
        let value: Value = value.into();
        let text = format!("\"{text}\"");
        assert!(has_time_of_day(&T::array_type()));
        assert_eq!(nanosecond_time(&value).unwrap().as_ref(), Some(&text));
        let read = crate::json::column_value(&text, &T::array_type(), false, false);
        assert_eq!(read, Some(value));
    }

    #[test]
    fn nanoseconds_are_written_and_read_back_exactly() {
        let naive = date_time("2026-12-01T12:00:00.123456789");
        assert_nanoseconds(naive, "2026-12-01T12:00:00.123456789");
        assert_nanoseconds(naive.time(), "12:00:00.123456789");
        assert_nanoseconds(naive.and_utc(), "2026-12-01T12:00:00.123456789+00:00");
        let west = FixedOffset::west_opt(3600).unwrap();
        let early = date_time("2026-12-01T12:00:00.000000001")
            .and_utc()
            .with_timezone(&west);
        assert_nanoseconds(early, "2026-12-01T11:00:00.000000001-01:00");
        #[cfg(feature = "with-time")]
        {
            use sea_orm::prelude::{TimeDate, TimeDateTime, TimeTime};
            let time = TimeTime::from_hms_nano(12, 0, 0, 123_456_789).unwrap();
            let naive = TimeDateTime::new(TimeDate::from_ordinal_date(2026, 1).unwrap(), time);
            assert_nanoseconds(time, "12:00:00.123456789");
            assert_nanoseconds(naive, "2026-01-01T12:00:00.123456789");
            assert_nanoseconds(naive.assume_utc(), "2026-01-01T12:00:00.123456789+00:00");
        }
        for complete in [
            Value::from(date_time("2026-12-01T12:00:00.123456")),
            Value::ChronoTime(None),
        ] {
            assert_eq!(nanosecond_time(&complete).unwrap(), None);
        }
    }

    #[test]
    fn null_is_null_whatever_the_type() {
        let values = [
            Value::Bool(None),
            Value::TinyInt(None),
            Value::SmallInt(None),
            Value::Int(None),
            Value::BigInt(None),
            Value::TinyUnsigned(None),
            Value::SmallUnsigned(None),
            Value::Unsigned(None),
            Value::BigUnsigned(None),
            Value::Float(None),
            Value::Double(None),
            Value::String(None),
            Value::Enum(OptionEnum::None("colour".into())),
            Value::Char(None),
            Value::Bytes(None),
            Value::Json(None),
            Value::ChronoDate(None),
            Value::ChronoTime(None),
            Value::ChronoDateTime(None),
            Value::ChronoDateTimeUtc(None),
            Value::ChronoDateTimeLocal(None),
            Value::ChronoDateTimeWithTimeZone(None),
            #[cfg(feature = "with-time")]
            Value::TimeDate(None),
            #[cfg(feature = "with-time")]
            Value::TimeTime(None),
            #[cfg(feature = "with-time")]
            Value::TimeDateTime(None),
            #[cfg(feature = "with-time")]
            Value::TimeDateTimeWithTimeZone(None),
            Value::Uuid(None),
            #[cfg(feature = "with-rust_decimal")]
            Value::Decimal(None),
            #[cfg(feature = "with-bigdecimal")]
            Value::BigDecimal(None),
            #[cfg(feature = "postgres-array")]
            Value::Array(sea_orm::sea_query::ArrayType::Int, None),
            #[cfg(feature = "postgres-vector")]
            Value::Vector(None),
            #[cfg(feature = "with-ipnetwork")]
            Value::IpNetwork(None),
            #[cfg(feature = "with-mac_address")]
            Value::MacAddress(None),
        ];
        for value in values {
            assert_eq!(to_json(value.clone()), "null", "{value:?}");
        }
    }

    #[test]
    fn booleans_and_integers_are_themselves() {
        assert_eq!(to_json(true), "true");
        assert_eq!(to_json(false), "false");
        assert_eq!(to_json(i8::MIN), "-128");
        assert_eq!(to_json(i16::MIN), "-32768");
        assert_eq!(to_json(i32::MIN), "-2147483648");
        assert_eq!(to_json(i64::MIN), "-9223372036854775808");
        assert_eq!(to_json(u8::MAX), "255");
        assert_eq!(to_json(u16::MAX), "65535");
        assert_eq!(to_json(u32::MAX), "4294967295");
        assert_eq!(to_json(u64::MAX), "18446744073709551615");
    }

    #[test]
    fn finite_floats_use_the_shortest_form_for_their_type() {
        assert_eq!(to_json(0.1_f32), "0.1");
        assert_eq!(to_json(0.1_f64), "0.1");
        assert_eq!(to_json(0.1_f32 as f64), "0.10000000149011612");
        assert_eq!(to_json(1.0_f64), "1.0");
        assert_eq!(to_json(-0.0_f64), "-0.0");
        for value in [
            1.5,
            -2.25,
            1e16,
            1e300,
            5e-324,
            f64::MAX,
            f64::EPSILON,
            123_456.789,
        ] {
            assert_eq!(to_json(value), serde_json::to_string(&value).unwrap());
            assert_eq!(to_json(value).parse::<f64>().unwrap(), value);
            let narrow = value as f32;
            if narrow.is_finite() {
                assert_eq!(to_json(narrow), serde_json::to_string(&narrow).unwrap());
                assert_eq!(to_json(narrow).parse::<f32>().unwrap(), narrow);
            }
        }
    }

    #[test]
    fn non_finite_floats_are_strings() {
        for (value, text) in [
            (f64::NAN, r#""NaN""#),
            (-f64::NAN, r#""NaN""#),
            (f64::INFINITY, r#""Infinity""#),
            (f64::NEG_INFINITY, r#""-Infinity""#),
        ] {
            assert_eq!(to_json(value), text);
            assert_eq!(to_json(value as f32), text);
        }
    }

    #[cfg(feature = "postgres-array")]
    #[test]
    fn non_finite_floats_are_strings_inside_arrays() {
        assert_eq!(to_json(vec![1.0, f64::NAN]), r#"[1.0,"NaN"]"#);
        assert_eq!(
            to_json(vec![f32::NEG_INFINITY, 0.1]),
            r#"["-Infinity",0.1]"#
        );
        let rows = [vec![f64::INFINITY], vec![]].map(Value::from).to_vec();
        let nested = Value::Array(sea_orm::sea_query::ArrayType::Double, Some(Box::new(rows)));
        assert_eq!(to_json(nested), r#"[["Infinity"],[]]"#);
    }

    #[test]
    fn text_is_escaped_as_serde_json_does() {
        for text in ["", "a\"\\b", "ü\n\0\u{1f}", "\u{1f407}"] {
            assert_eq!(to_json(text), serde_json::to_string(text).unwrap());
        }
        for character in ['a', '"', '\0', 'ü', '\u{1f407}'] {
            assert_eq!(
                to_json(character),
                serde_json::to_string(&character).unwrap()
            );
        }
    }

    #[test]
    fn an_enum_is_its_value() {
        let colour = Enum {
            type_name: "colour".into(),
            value: "da\"rk red".into(),
        };
        assert_eq!(
            to_json(Value::Enum(OptionEnum::Some(Box::new(colour)))),
            r#""da\"rk red""#
        );
    }

    #[test]
    fn bytes_are_padded_base64() {
        assert_text(vec![0_u8, 1], "AAE=");
        assert_text(vec![0xfb_u8, 0xff, 0xfe], "+//+");
        assert_text(Vec::<u8>::new(), "");
    }

    #[test]
    fn a_json_column_is_its_document() {
        let document = json!({"ключ": [1, 2.5, null, "\0"], "a": u64::MAX, "b": {"c": true}});
        assert_eq!(to_json(document.clone()), document.to_string());
        assert_eq!(to_json(json!(null)), "null");

        #[derive(
            Clone,
            Debug,
            PartialEq,
            serde::Serialize,
            serde::Deserialize,
            sea_orm::FromJsonQueryResult,
        )]
        struct Address {
            #[serde(rename = "zipCode")]
            zip: String,
        }
        let zip = "01067".to_owned();
        assert_eq!(to_json(Address { zip }), r#"{"zipCode":"01067"}"#);
    }

    #[test]
    fn a_document_is_readable_inside_its_envelope() {
        let document = to_json(nested_arrays(MAX_DOCUMENT_DEPTH));
        let envelope = format!(r#"{{"after":{{"document":{document}}}}}"#);
        assert!(serde_json::from_str::<serde_json::Value>(&envelope).is_ok());
        assert!(error_message(nested_arrays(MAX_DOCUMENT_DEPTH + 1)).contains("deeper than"));

        let deep = nested_arrays(100_000);
        let mut out = String::new();
        let value = Value::Json(Some(Box::new(deep)));
        assert!(write_value(&mut out, &value).is_err());
        // Dropping the value would recurse just as deeply and overflow the stack.
        std::mem::forget(value);
    }

    #[cfg(feature = "postgres-array")]
    #[test]
    fn a_document_in_an_array_has_one_level_less() {
        assert!(to_json(vec![nested_arrays(MAX_DOCUMENT_DEPTH - 1)]).starts_with("[["));
        assert!(error_message(vec![nested_arrays(MAX_DOCUMENT_DEPTH)]).contains("deeper than"));
        let arrays = |depth| {
            (0..depth).fold(Value::from(1), |inner, _| {
                Value::Array(
                    sea_orm::sea_query::ArrayType::Int,
                    Some(Box::new(vec![inner])),
                )
            })
        };
        assert!(to_json(arrays(MAX_DOCUMENT_DEPTH)).contains("[1]"));
        assert!(error_message(arrays(MAX_DOCUMENT_DEPTH + 1)).contains("deeper than"));
    }

    #[test]
    fn aware_date_times_end_in_a_numeric_offset() {
        let noon = date_time("2024-02-29T12:00:00");
        assert_text(noon.and_utc(), "2024-02-29T12:00:00+00:00");
        let later = noon + chrono::TimeDelta::microseconds(5);
        assert_text(later.and_utc(), "2024-02-29T12:00:00.000005+00:00");

        for (seconds, offset) in [
            (0, "+00:00"),
            (7_200, "+02:00"),
            (-12_600, "-03:30"),
            (20_700, "+05:45"),
            (-1, "-00:00:01"),
            (1_172, "+00:19:32"),
            (-18_123, "-05:02:03"),
            (86_399, "+23:59:59"),
        ] {
            let zoned = noon.and_local_timezone(FixedOffset::east_opt(seconds).unwrap());
            assert_text(zoned.unwrap(), &format!("2024-02-29T12:00:00{offset}"));
        }
    }

    #[test]
    fn local_date_times_are_the_same_instant() {
        let instant = date_time("2024-07-01T10:20:30.400000").and_utc();
        let text = to_json(instant.with_timezone(&Local));
        let read = DateTime::parse_from_rfc3339(text.trim_matches('"')).unwrap();
        assert_eq!(read, instant);
        assert!(!text.contains('Z') && text.contains(".400000"), "{text}");
    }

    #[test]
    fn naive_dates_and_times_have_no_offset() {
        assert_text(
            date_time("2024-01-02T03:04:05.600000"),
            "2024-01-02T03:04:05.600000",
        );
        assert_text(date_time("2024-01-02T00:00:00"), "2024-01-02T00:00:00");
        assert_text(date_time("2024-01-02T03:04:05").date(), "2024-01-02");
        assert_text(
            date_time("2024-01-02T03:04:05.000120").time(),
            "03:04:05.000120",
        );
        assert_text(NaiveTime::MIN, "00:00:00");
    }

    #[test]
    fn fractions_are_truncated_to_six_digits_or_omitted() {
        for (nanosecond, fraction) in [
            (0, ""),
            (1, ""),
            (999, ""),
            (1_000, ".000001"),
            (1_999, ".000001"),
            (500_000_000, ".500000"),
            (999_999_999, ".999999"),
        ] {
            let time = NaiveTime::from_hms_nano_opt(23, 59, 59, nanosecond).unwrap();
            assert_eq!(to_json(time), format!("\"23:59:59{fraction}\""));
        }
    }

    #[test]
    fn leap_seconds_are_written() {
        let leap = NaiveTime::from_hms_nano_opt(23, 59, 59, 1_250_000_000).unwrap();
        assert_text(leap, "23:59:60.250000");
        let leap = date_time("2016-12-31T00:00:00")
            .date()
            .and_time(leap)
            .and_utc();
        assert_text(leap, "2016-12-31T23:59:60.250000+00:00");
        let whole = NaiveTime::from_hms_nano_opt(23, 59, 59, 1_000_000_000).unwrap();
        assert_text(whole, "23:59:60");
    }

    #[test]
    fn years_outside_four_digits_carry_a_sign() {
        for (year, text) in [
            (0, "0000"),
            (1, "0001"),
            (9_999, "9999"),
            (10_000, "+10000"),
            (12_345, "+12345"),
            (-1, "-0001"),
            (-12_345, "-12345"),
        ] {
            let date = NaiveDate::from_ymd_opt(year, 6, 7).unwrap();
            assert_eq!(to_json(date), format!("\"{text}-06-07\""));
        }
    }

    #[test]
    fn the_ends_of_the_calendar_do_not_panic() {
        for date in [NaiveDate::MIN, NaiveDate::MAX] {
            assert!(to_json(date).len() > 10);
        }
        for instant in [DateTime::<Utc>::MIN_UTC, DateTime::<Utc>::MAX_UTC] {
            to_json(instant);
            for seconds in [-86_399, 86_399] {
                to_json(instant.with_timezone(&FixedOffset::east_opt(seconds).unwrap()));
            }
            to_json(instant.with_timezone(&Local));
        }
    }

    #[cfg(feature = "with-time")]
    #[test]
    fn the_time_crate_has_the_same_forms() {
        use sea_orm::prelude::{TimeDate, TimeTime};
        use sea_orm::sea_query::value::prelude::time::UtcOffset;

        let date = |year, month: u8, day| {
            TimeDate::from_calendar_date(year, month.try_into().unwrap(), day).unwrap()
        };
        let time = TimeTime::from_hms_nano(3, 4, 5, 600_000_999).unwrap();
        assert_text(date(2024, 2, 29), "2024-02-29");
        assert_text(date(-1, 12, 1), "-0001-12-01");
        assert_eq!(
            to_json(TimeDate::MIN).len(),
            TimeDate::MIN.to_string().len() + 2
        );
        assert_text(time, "03:04:05.600000");
        assert_text(TimeTime::MIDNIGHT, "00:00:00");
        let naive = date(2024, 2, 29).with_time(time);
        assert_text(naive, "2024-02-29T03:04:05.600000");
        assert_text(naive.assume_utc(), "2024-02-29T03:04:05.600000+00:00");
        for (seconds, offset) in [
            (-12_600, "-03:30"),
            (1_172, "+00:19:32"),
            (-1, "-00:00:01"),
            (0, "+00:00"),
        ] {
            let zone = UtcOffset::from_whole_seconds(seconds).unwrap();
            let aware = date(2024, 2, 29).midnight().assume_offset(zone);
            assert_text(aware, &format!("2024-02-29T00:00:00{offset}"));
        }
    }

    #[test]
    fn uuids_are_hyphenated_and_lower_case() {
        let id = sea_orm::prelude::Uuid::from_u128(0x0190_ABCD_0000_7000_8000_0000_0000_00EF);
        assert_text(id, "0190abcd-0000-7000-8000-0000000000ef");
    }

    #[test]
    fn a_stored_document_keeps_its_digits_and_loses_its_whitespace() {
        let stored = r#"{"a b": [1.50, "x \" y", "\\"],
            "c": 12345678901234567890123}"#;
        let mut out = String::new();
        write_document(&mut out, &JsonText::from_text(stored).unwrap()).unwrap();
        assert_eq!(
            out,
            r#"{"a b":[1.50,"x \" y","\\"],"c":12345678901234567890123}"#
        );
    }

    #[cfg(feature = "with-rust_decimal")]
    #[test]
    fn decimals_keep_their_scale() {
        use sea_orm::prelude::Decimal;

        for text in [
            "12.50",
            "0",
            "0.00",
            "-0.001",
            "1000",
            "79228162514264337593543950335",
            "-7.9228162514264337593543950335",
            "0.0000000000000000000000000001",
        ] {
            assert_text(text.parse::<Decimal>().unwrap(), text);
        }
        assert_text(Decimal::new(1250, 2), "12.50");
    }

    #[cfg(feature = "with-bigdecimal")]
    fn big_decimal(digits: &str, scale: i64) -> Value {
        let unscaled: sea_orm::prelude::BigDecimal = digits.parse().unwrap();
        sea_orm::prelude::BigDecimal::new(unscaled.into_bigint_and_scale().0, scale).into()
    }

    #[cfg(feature = "with-bigdecimal")]
    #[test]
    fn big_decimals_are_plain_and_keep_their_scale() {
        for (digits, scale, text) in [
            ("1250", 2, "12.50"),
            ("0", 0, "0"),
            ("0", 2, "0.00"),
            ("0", -5, "0"),
            ("0", i64::MIN, "0"),
            ("-1", 3, "-0.001"),
            ("-123", 3, "-0.123"),
            ("-1234", 3, "-1.234"),
            ("12", 3, "0.012"),
            ("1", 0, "1"),
            ("-15", -3, "-15000"),
            ("1", 40, "0.0000000000000000000000000000000000000001"),
            (
                "123456789012345678901234567890",
                5,
                "1234567890123456789012345.67890",
            ),
        ] {
            assert_text(big_decimal(digits, scale), text);
        }
        for text in ["1e30", "1e-30", "-2.50e2", "0.1000"] {
            let value: sea_orm::prelude::BigDecimal = text.parse().unwrap();
            assert_eq!(
                to_json(value.clone()),
                format!("\"{}\"", value.to_plain_string())
            );
        }
    }

    #[cfg(feature = "with-bigdecimal")]
    #[test]
    fn big_decimals_are_bounded_by_what_a_database_holds() {
        let before = MAX_INTEGER_DIGITS;
        let after = MAX_FRACTION_DIGITS;
        assert_eq!(
            to_json(big_decimal("1", 1 - before as i64)).len(),
            before + 2
        );
        assert_eq!(to_json(big_decimal("1", after as i64)).len(), after + 4);
        // Computed, because parsing this many digits takes quadratic time.
        let nines = |count: usize, scale: usize| -> Value {
            let (ten, _) = sea_orm::prelude::BigDecimal::from(10).into_bigint_and_scale();
            let unscaled = ten.pow(u32::try_from(count).unwrap()) - 1_u32;
            sea_orm::prelude::BigDecimal::new(unscaled, scale as i64).into()
        };
        assert_eq!(
            to_json(nines(before + after, after)).len(),
            before + after + 3
        );

        for value in [
            big_decimal("1", -(before as i64)),
            big_decimal("-1", -1_000_000),
            big_decimal("7", i64::MIN),
            big_decimal("7", i64::MAX),
            big_decimal("0", i64::MAX),
            big_decimal("1", after as i64 + 1),
            nines(before + 1, 0),
            nines(before + after + 1, after),
            // More than four bits per allowed digit.
            nines((before + after) * 5 / 4, 0),
        ] {
            assert_eq!(
                error_message(value),
                "a decimal can have at most 131072 digits before and 16383 after the decimal point"
            );
        }
    }

    #[cfg(feature = "postgres-array")]
    #[test]
    fn array_elements_use_the_json_form_of_their_type() {
        use sea_orm::sea_query::ArrayType;

        let array = |kind, elements: Vec<Value>| Value::Array(kind, Some(Box::new(elements)));
        assert_eq!(to_json(Vec::<i32>::new()), "[]");
        assert_eq!(to_json(vec![1, 2, 3]), "[1,2,3]");
        assert_eq!(
            to_json(vec!["a\"".to_owned(), "ü".to_owned()]),
            r#"["a\"","ü"]"#
        );
        assert_eq!(to_json(vec![vec![0_u8, 1]]), r#"["AAE="]"#);
        assert_eq!(
            to_json(array(ArrayType::Int, vec![1.into(), Value::Int(None)])),
            "[1,null]"
        );
        let id = sea_orm::prelude::Uuid::nil();
        assert_eq!(to_json(vec![id, id]), format!(r#"["{id}","{id}"]"#));
        assert_eq!(
            to_json(vec![date_time("2024-01-02T03:04:05").and_utc()]),
            r#"["2024-01-02T03:04:05+00:00"]"#
        );
        let rows = array(ArrayType::Int, vec![vec![1, 2].into(), vec![3].into()]);
        assert_eq!(to_json(rows), "[[1,2],[3]]");
        #[cfg(feature = "with-rust_decimal")]
        assert_eq!(
            to_json(vec![sea_orm::prelude::Decimal::new(1250, 2)]),
            r#"["12.50"]"#
        );
    }

    #[cfg(feature = "postgres-vector")]
    #[test]
    fn a_vector_is_a_list_of_numbers() {
        use sea_orm::prelude::PgVector;

        assert_eq!(
            to_json(PgVector::from(vec![0.1, 1.0, -2.5])),
            "[0.1,1.0,-2.5]"
        );
        assert_eq!(to_json(PgVector::from(vec![])), "[]");
        assert_eq!(
            to_json(PgVector::from(vec![f32::NAN, 1.0])),
            r#"["NaN",1.0]"#
        );
    }

    #[cfg(feature = "with-ipnetwork")]
    #[test]
    fn addresses_and_networks_are_their_text() {
        use sea_orm::prelude::IpNetwork;

        for text in [
            "10.0.0.0/8",
            "10.0.0.1/32",
            "192.168.1.5/24",
            "2001:db8::/32",
            "::1/128",
        ] {
            assert_text(text.parse::<IpNetwork>().unwrap(), text);
        }
    }

    #[cfg(feature = "with-mac_address")]
    #[test]
    fn mac_addresses_are_lower_case_with_colons() {
        use sea_orm::sea_query::value::prelude::MacAddress;

        assert_text(
            MacAddress::new([8, 0, 0x2b, 0xAB, 0xCD, 0xEF]),
            "08:00:2b:ab:cd:ef",
        );
    }

    #[test]
    fn an_unsupported_type_error_suggests_a_fix_and_omits_the_value() {
        // Call it directly, because the unsupported variants depend on the enabled features.
        let error = unsupported_type_error(&Value::String(Some("secret".to_owned()))).to_string();
        assert_eq!(
            error,
            "a column value of type `String` cannot be serialised in this build; omit the field with \
             `exclude`, or serialise it with `json_with`"
        );
        for (variant, feature) in [
            ("Array", "postgres-array"),
            ("Vector", "postgres-vector"),
            ("BigDecimal", "with-bigdecimal"),
            ("Decimal", "with-rust_decimal"),
            ("IpNetwork", "with-ipnetwork"),
            ("MacAddress", "with-mac_address"),
            ("TimeDateTimeWithTimeZone", "with-time"),
        ] {
            assert_eq!(required_feature(variant), Some(feature));
        }
        assert_eq!(required_feature("JiffDate"), None);
    }
}
