//! Compares a value that a database has stored with one that the application has passed.
//!
//! A column can pad or round a value. The entity need not declare the column's real type, so some
//! differences can be recognised, but not ignored.

use chrono::{DateTime, TimeZone, Timelike};
use sea_orm::Value;
use sea_orm::sea_query::{ColumnType, OptionEnum, StringLen};
use serde_json::Value as Json;

/// The variants are ordered from the most similar to the least.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Similarity {
    Equal,
    /// The values differ, but a column may have stored the one as the other.
    Near,
    Different,
}

/// The relative error of a number that is stored as an `f32`, or with MySQL's six digits.
const FLOAT_TOLERANCE: f64 = 5e-6;

const NANOSECONDS_PER_SECOND: i128 = 1_000_000_000;

/// Compares two values of one field. `declared` is the column's type in the entity, if known.
pub(super) fn compare(stored: &Value, passed: &Value, declared: Option<&ColumnType>) -> Similarity {
    // This ignores a decimal's scale and a time's offset, and NaN equals NaN.
    if stored == passed {
        return Similarity::Equal;
    }
    if let Some((stored, passed)) = text(stored).zip(text(passed)) {
        return compare_text(stored, passed, declared);
    }
    let is_near = match (stored, passed) {
        (Value::Json(Some(stored)), Value::Json(Some(passed))) if is_same_json(stored, passed) => {
            return Similarity::Equal;
        }
        #[cfg(feature = "postgres-array")]
        (Value::Array(_, Some(stored)), Value::Array(_, Some(passed)))
            if stored.len() == passed.len() =>
        {
            let declared = match declared {
                Some(ColumnType::Array(element)) => Some(&**element),
                _ => None,
            };
            let pairs = stored.iter().zip(passed.iter());
            let elements = pairs.map(|(stored, passed)| compare(stored, passed, declared));
            return elements.max().unwrap_or(Similarity::Equal);
        }
        // `BINARY(n)` pads with zeros:
        // https://dev.mysql.com/doc/refman/8.4/en/binary-varbinary.html
        (Value::Bytes(Some(stored)), Value::Bytes(Some(passed))) => stored
            .strip_prefix(passed.as_slice())
            .is_some_and(|padding| padding.iter().all(|&byte| byte == 0)),
        (Value::Float(Some(stored)), Value::Float(Some(passed))) => {
            is_rounded_float(f64::from(*stored), f64::from(*passed))
        }
        (Value::Double(Some(stored)), Value::Double(Some(passed))) => {
            is_rounded_float(*stored, *passed)
        }
        _ => is_rounded_decimal(stored, passed, declared)
            .or_else(|| is_rounded_time(stored, passed))
            .unwrap_or(false),
    };
    if is_near {
        Similarity::Near
    } else {
        Similarity::Different
    }
}

fn text(value: &Value) -> Option<&str> {
    match value {
        Value::String(Some(text)) => Some(text.as_str()),
        Value::Enum(OptionEnum::Some(variant)) => Some(&*variant.value),
        _ => None,
    }
}

/// Trailing spaces have no meaning in a `char(n)`. PostgreSQL adds them
/// (<https://www.postgresql.org/docs/current/datatype-character.html>), and MySQL removes them
/// (<https://dev.mysql.com/doc/refman/8.4/en/char.html>).
fn compare_text(stored: &str, passed: &str, declared: Option<&ColumnType>) -> Similarity {
    let is_char = matches!(declared, Some(ColumnType::Char(_)));
    let padding: &[char] = match declared {
        Some(ColumnType::Text | ColumnType::String(StringLen::N(_))) => &[],
        _ => &[' ', '\0'],
    };
    if stored == passed || is_char && stored.trim_end_matches(' ') == passed.trim_end_matches(' ') {
        Similarity::Equal
    } else if stored.trim_end_matches(padding) == passed.trim_end_matches(padding) {
        Similarity::Near
    } else {
        Similarity::Different
    }
}

/// Ignores the order of keys and the notation of numbers, which `jsonb` does not keep
/// (<https://www.postgresql.org/docs/current/datatype-json.html>).
fn is_same_json(stored: &Json, passed: &Json) -> bool {
    match (stored, passed) {
        (Json::Number(stored), Json::Number(passed)) if stored.is_f64() || passed.is_f64() => {
            stored.as_f64() == passed.as_f64()
        }
        (Json::Array(stored), Json::Array(passed)) => {
            let mut pairs = stored.iter().zip(passed);
            stored.len() == passed.len() && pairs.all(|(own, other)| is_same_json(own, other))
        }
        (Json::Object(stored), Json::Object(passed)) => {
            stored.len() == passed.len()
                && stored.iter().all(|(key, own)| {
                    passed
                        .get(key)
                        .is_some_and(|other| is_same_json(own, other))
                })
        }
        _ => stored == passed,
    }
}

fn is_rounded_float(stored: f64, passed: f64) -> bool {
    // A number with at most six digits has only one other stored form.
    if format!("{passed:.5e}").parse::<f32>() == Ok(passed as f32) {
        return stored == f64::from(passed as f32);
    }
    passed.is_finite() && (stored - passed).abs() <= passed.abs() * FLOAT_TOLERANCE
}

/// Returns whether `stored` is `passed` rounded to the column's scale, or to the `f64` in which
/// SQLite stores it. Returns `None` unless both are decimals.
fn is_rounded_decimal(
    stored: &Value,
    passed: &Value,
    declared: Option<&ColumnType>,
) -> Option<bool> {
    let ((stored, stored_scale), (passed, _)) = (decimal(stored)?, decimal(passed)?);
    let scale = match declared {
        Some(ColumnType::Decimal(Some((_, scale)))) => i32::try_from(*scale).ok(),
        // An event has a zero, and any whole number of SQLite, without the column's scale.
        _ => i32::try_from(stored_scale).ok().filter(|&scale| scale > 0),
    };
    let rounding = scale.map_or(0.0, |scale| 0.5 / 10_f64.powi(scale));
    Some((stored - passed).abs() <= rounding + passed.abs() * 4.0 * f64::EPSILON)
}

/// Returns the approximate value of a decimal, and its scale.
fn decimal(value: &Value) -> Option<(f64, i64)> {
    let parts: Option<(String, i64)> = match value {
        #[cfg(feature = "with-rust_decimal")]
        Value::Decimal(Some(number)) => Some((number.to_string(), number.scale().into())),
        #[cfg(feature = "with-bigdecimal")]
        Value::BigDecimal(Some(number)) => {
            Some((number.to_string(), number.fractional_digit_count()))
        }
        _ => None,
    };
    let (text, scale) = parts?;
    Some((text.parse().ok()?, scale))
}

/// Returns whether `stored` is `passed` rounded or truncated to fewer fractional digits. Returns
/// `None` unless both are times.
fn is_rounded_time(stored: &Value, passed: &Value) -> Option<bool> {
    let (stored, passed) = (nanoseconds(stored)?, nanoseconds(passed)?);
    let mut unit = NANOSECONDS_PER_SECOND;
    while stored % unit != 0 {
        unit /= 10;
    }
    Some((stored - passed).abs() < unit)
}

/// Returns the nanoseconds since the epoch, or since midnight for a time without a date.
fn nanoseconds(value: &Value) -> Option<i128> {
    fn total(seconds: impl Into<i128>, nanoseconds: u32) -> i128 {
        seconds.into() * NANOSECONDS_PER_SECOND + i128::from(nanoseconds)
    }
    fn instant(at: &DateTime<impl TimeZone>) -> i128 {
        total(at.timestamp(), at.timestamp_subsec_nanos())
    }
    Some(match value {
        Value::ChronoTime(Some(at)) => total(at.num_seconds_from_midnight(), at.nanosecond()),
        Value::ChronoDateTime(Some(at)) => instant(&at.and_utc()),
        Value::ChronoDateTimeUtc(Some(at)) => instant(at),
        Value::ChronoDateTimeLocal(Some(at)) => instant(at),
        Value::ChronoDateTimeWithTimeZone(Some(at)) => instant(at),
        #[cfg(feature = "with-time")]
        Value::TimeTime(Some(at)) => {
            (*at - sea_orm::prelude::TimeTime::MIDNIGHT).whole_nanoseconds()
        }
        #[cfg(feature = "with-time")]
        Value::TimeDateTime(Some(at)) => at.assume_utc().unix_timestamp_nanos(),
        #[cfg(feature = "with-time")]
        Value::TimeDateTimeWithTimeZone(Some(at)) => at.unix_timestamp_nanos(),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::Similarity::{Different, Equal, Near};
    use super::*;

    fn undeclared<T: Into<Value>>(stored: T, passed: T) -> Similarity {
        compare(&stored.into(), &passed.into(), None)
    }

    #[test]
    fn only_a_declared_char_ignores_trailing_spaces() {
        let declared = ColumnType::Char(Some(4));
        let as_char =
            |stored: &str, passed: &str| compare(&stored.into(), &passed.into(), Some(&declared));
        assert_eq!(as_char("ab  ", "ab"), Equal);
        assert_eq!(as_char("ab", "ab "), Equal);
        assert_eq!(as_char(" ab ", "ab"), Different);
        assert_eq!(undeclared("ab  ", "ab"), Near);
        let as_text = compare(&"ab ".into(), &"ab".into(), Some(&ColumnType::Text));
        assert_eq!(as_text, Different);
        assert_eq!(undeclared("Ab", "ab"), Different);
        assert_eq!(undeclared(Some(""), None), Different);
        assert_eq!(undeclared(vec![1_u8, 0], vec![1]), Near);
        assert_eq!(undeclared(vec![1_u8, 2], vec![1]), Different);
    }

    #[cfg(feature = "postgres-array")]
    #[test]
    fn an_array_is_as_similar_as_its_least_similar_element() {
        let list = |texts: &[&str]| Vec::from_iter(texts.iter().map(|&text| text.to_owned()));
        assert_eq!(undeclared(list(&["a ", "b"]), list(&["a", "b"])), Near);
        assert_eq!(undeclared(list(&["a ", "b"]), list(&["a", "c"])), Different);
        assert_eq!(undeclared(list(&["a", "b"]), list(&["a"])), Different);
    }

    #[test]
    fn a_float_is_near_its_single_precision_form() {
        assert_eq!(undeclared(f64::from(0.1_f32), 0.1), Near);
        assert_eq!(undeclared(1.234_57_f64, 1.234_567), Near);
        assert_eq!(undeclared(0.999_999_f64, 1.0), Different);
        assert_eq!(undeclared(1.0, f64::INFINITY), Different);
        assert_eq!(undeclared(f64::NAN, f64::NAN), Equal);
        assert_eq!(undeclared(-0.0_f64, 0.0), Equal);
    }

    #[cfg(feature = "with-rust_decimal")]
    #[test]
    fn a_decimal_is_near_its_rounded_form() {
        let number = |text: &str| text.parse::<sea_orm::prelude::Decimal>().unwrap();
        for (stored, passed, expected) in [
            ("1.50", "1.5", Equal),
            ("1.01", "1.005", Near),
            ("1.01", "1.004", Different),
            ("1.01", "1", Different),
            ("0", "0.4", Different),
        ] {
            let actual = undeclared(number(stored), number(passed));
            assert_eq!(actual, expected, "{stored} {passed}");
        }
    }

    #[test]
    fn a_time_is_near_its_rounded_and_truncated_forms() {
        let time = |text: &str| {
            format!("12:00:{text}")
                .parse::<chrono::NaiveTime>()
                .unwrap()
        };
        for (stored, passed, expected) in [
            ("01", "00.6", Near),
            ("00", "00.6", Near),
            ("00.123456", "00.123456789", Near),
            ("00.7", "00.6", Different),
            ("00.9", "01", Different),
            ("01", "00", Different),
        ] {
            let actual = undeclared(time(stored), time(passed));
            assert_eq!(actual, expected, "{stored} {passed}");
        }
    }

    #[test]
    fn documents_are_compared_by_value() {
        assert_eq!(undeclared(json!({"a": [1]}), json!({"a": [1.0]})), Equal);
        assert_eq!(undeclared(json!({"a": 1}), json!({"b": 1})), Different);
        assert_eq!(undeclared(json!(u64::MAX), json!(u64::MAX - 1)), Different);
    }
}
