//! SQL that makes PostgreSQL encode column values as JSON. The result must match the Rust encoder
//! in `json/column.rs` to the last digit.
//!
//! Throughout this module, `value` is the SQL expression to encode.
//!
//! Invariant: the result does not depend on the session's settings (`TimeZone`, `DateStyle`,
//! `bytea_output`, `extra_float_digits`), because every format is specified explicitly. Tested in
//! `tests/programs/strategies/`.

use sea_orm::sea_query::ArrayType;

use crate::capture::data::{Column, ValueKind};
use crate::capture::sql::MAX_IDENTIFIER_LEN;

/// An upper bound on the length of a value's text, for the types that [`is_short`] accepts. It
/// covers a timestamp with its offset, an IPv6 network and a 64-bit number.
pub(crate) const MAX_SHORT_VALUE_CHARS: usize = 50;

/// Returns SQL that prepares `value` for `to_json` or `row_to_json`, so that these produce the JSON
/// form that events use. The SQL itself may have any type, such as `text`, `bigint` or `json`.
///
/// Returns `None` if values of this kind can only be encoded in Rust.
pub(crate) fn json_of(kind: &ValueKind, value: &str) -> Option<String> {
    if kind.is_list {
        return list_json(kind, value);
    }
    match kind.element {
        // A string field must become a JSON string even if its column has another type, such as
        // `json`. Unlike a cast to `text`, `concat` keeps the trailing spaces of a `char(n)`.
        ArrayType::String | ArrayType::Char | ArrayType::Enum(_) => Some(format!(
            "CASE WHEN {value} IS NOT NULL THEN concat({value}) END"
        )),
        _ => scalar_json(kind, value),
    }
}

/// Returns true if SQL can produce the column's key and value in an event.
pub(crate) fn is_encodable(column: &Column) -> bool {
    let kind = column.kind.as_ref();
    // The field name is used as a column alias, which becomes the JSON key.
    column.field.len() <= MAX_IDENTIFIER_LEN
        && column.json_with.is_none()
        && kind.is_some_and(|kind| json_of(kind, "value").is_some())
}

/// Like [`json_of`], but accepts every kind of value.
///
/// An upsert uses this to return the old row as JSON, which Rust decodes into a before image. Do
/// not put this JSON directly into an event: for a kind that `json_of` does not support, it may
/// differ from the form that events use.
pub(crate) fn decodable_json_of(kind: &ValueKind, value: &str) -> String {
    json_of(kind, value).unwrap_or_else(|| match kind.element {
        ArrayType::ChronoDateTimeLocal => utc_date_time(value),
        _ => value.to_owned(),
    })
}

/// Returns true if no value of this kind has a text longer than [`MAX_SHORT_VALUE_CHARS`].
pub(crate) fn is_short(kind: &ValueKind) -> bool {
    match kind.element {
        ArrayType::String | ArrayType::Char | ArrayType::Bytes | ArrayType::Json => false,
        // A label can have 63 bytes.
        ArrayType::Enum(_) => false,
        #[cfg(feature = "with-rust_decimal")]
        ArrayType::Decimal => false,
        #[cfg(feature = "with-bigdecimal")]
        ArrayType::BigDecimal => false,
        _ => !kind.is_list,
    }
}

/// Returns SQL that encodes each element of the array `value`, or `None` if the elements can only
/// be encoded in Rust.
fn list_json(kind: &ValueKind, value: &str) -> Option<String> {
    let encoded = scalar_json(kind, "element")?;
    if encoded == "element" {
        // The elements need no conversion, so the array does not have to be rebuilt.
        return Some(value.to_owned());
    }
    Some(format!(
        "CASE WHEN {value} IS NOT NULL THEN ARRAY(SELECT {encoded} FROM unnest({value}) \
         WITH ORDINALITY AS list (element, place) ORDER BY place) END"
    ))
}

/// Returns SQL that encodes a single value of the type `kind.element`, or `None` if it can only be
/// encoded in Rust.
fn scalar_json(kind: &ValueKind, value: &str) -> Option<String> {
    use ArrayType as Type;
    Some(match kind.element {
        Type::Bool
        | Type::SmallInt
        | Type::Int
        | Type::BigInt
        | Type::String
        | Type::Char
        | Type::Enum(_) => value.to_owned(),
        // The column is an `integer` or an `oid`. Without the cast, an `oid` becomes a JSON string.
        Type::Unsigned => format!("CAST({value} AS bigint)"),
        Type::Float => float(value, "[+]0[6-9]|[+]1[0-2]|-05"),
        Type::Double => float(value, "[+]15|-05"),
        // `encode` inserts a line break after every 76 characters.
        Type::Bytes => format!("translate(encode({value}, 'base64'), chr(10), '')"),
        // Only plain documents are supported. A custom type defines its JSON form in Rust.
        Type::Json if kind.is_document => value.to_owned(),
        Type::ChronoDate => date(value),
        Type::ChronoTime => time(value),
        Type::ChronoDateTime => date_time(value, ""),
        Type::ChronoDateTimeUtc | Type::ChronoDateTimeWithTimeZone => utc_date_time(value),
        #[cfg(feature = "with-time")]
        Type::TimeDate => date(value),
        #[cfg(feature = "with-time")]
        Type::TimeTime => time(value),
        #[cfg(feature = "with-time")]
        Type::TimeDateTime => date_time(value, ""),
        #[cfg(feature = "with-time")]
        Type::TimeDateTimeWithTimeZone => utc_date_time(value),
        Type::Uuid => value.to_owned(),
        // Write `0.00` as `0` to match the Rust encoder, which gets a zero from sqlx without its
        // scale.
        #[cfg(feature = "with-rust_decimal")]
        Type::Decimal => format!("CASE WHEN {value} = 0 THEN '0' ELSE CAST({value} AS text) END"),
        // Round the scale up to a multiple of four, so that `1.5` becomes `1.5000`. This matches
        // the Rust encoder, because sqlx decodes a `numeric` in groups of four digits. `coalesce`
        // handles NaN, whose scale is NULL.
        #[cfg(feature = "with-bigdecimal")]
        Type::BigDecimal => {
            format!(
                "CAST(coalesce(round({value}, (min_scale({value}) + 3) / 4 * 4), {value}) AS text)"
            )
        }
        #[cfg(feature = "with-ipnetwork")]
        Type::IpNetwork => format!("CAST({value} AS text)"),
        #[cfg(feature = "with-mac_address")]
        Type::MacAddress => value.to_owned(),
        // The remaining types have no PostgreSQL column type, depend on the time zone of this
        // process, or belong to a feature that is not enabled.
        _ => return None,
    })
}

/// Returns SQL for a float as JSON, with the fewest digits that round-trip.
///
/// A whole number gets the suffix `.0`, and an exponent loses its `+` and its leading zero. NaN and
/// the infinities become strings.
///
/// `expanded_exponents` is a regular expression for the exponents at which PostgreSQL uses
/// scientific notation and the Rust encoder does not. These numbers are written out in full,
/// because a consumer may round a number differently in the two notations, and so get different
/// floats from `1.5e15` and `1500000000000000.0`.
fn float(value: &str, expanded_exponents: &str) -> String {
    let digits = float_digits(value);
    format!(
        "CASE WHEN {value} IS NOT NULL THEN (SELECT \
         CASE WHEN digits ~ '^-?[0-9]+$' THEN CAST(digits || '.0' AS json) \
         WHEN digits ~ '[0-9]$' THEN CAST(regexp_replace(digits, 'e[+]?(-?)0?', 'e\\1') AS json) \
         ELSE to_json(digits) END \
         FROM (SELECT CASE WHEN digits ~ 'e({expanded_exponents})$' \
         THEN CAST(CAST(digits AS numeric) AS text) ELSE digits END AS digits \
         FROM (SELECT {digits} AS digits) AS written) AS number) END"
    )
}

/// Returns SQL for PostgreSQL's text form of a float, at full precision.
///
/// If the session's `extra_float_digits` is below 1, PostgreSQL rounds floats. The SQL then raises
/// the setting for this one conversion, and restores it afterwards.
fn float_digits(value: &str) -> String {
    // `concat` evaluates its arguments in order, and `left(..., 0)` discards the result of each
    // `set_config`. The subquery's alias starts with `hare_` so that it cannot shadow a table that
    // `value` refers to, such as one named `setting`.
    format!(
        "CASE WHEN CAST(current_setting('extra_float_digits') AS integer) > 0 \
         THEN CAST({value} AS text) \
         ELSE (SELECT concat(left(set_config('extra_float_digits', '1', true), 0), \
         CAST({value} AS text), left(set_config('extra_float_digits', hare_asked, true), 0)) \
         FROM (SELECT current_setting('extra_float_digits') AS hare_asked OFFSET 0) \
         AS hare_setting) END"
    )
}

/// Returns SQL for a date as `YYYY-MM-DD`.
///
/// A year outside 1 to 9999 is written as by [`extended_year`]. An infinite date keeps PostgreSQL's
/// text form.
fn date(value: &str) -> String {
    const FOUR_DIGIT_YEARS: &str = "'0001-01-01' AND '9999-12-31'";
    format!(
        "CASE WHEN {value} BETWEEN {FOUR_DIGIT_YEARS} \
         THEN to_char(CAST({value} AS timestamp), 'YYYY-MM-DD') \
         WHEN isfinite({value}) THEN concat({}, \
         '-', lpad(CAST(extract(month FROM {value}) AS text), 2, '0'), \
         '-', lpad(CAST(extract(day FROM {value}) AS text), 2, '0')) \
         ELSE CAST({value} AS text) END",
        extended_year(value)
    )
}

/// Returns SQL for the year of a date or timestamp outside the years 1 to 9999.
///
/// As in ISO 8601, 1 BC is `0000`, and every other such year has a sign. The SQL avoids a subquery,
/// which the server would prepare for every written row.
fn extended_year(value: &str) -> String {
    format!(
        "CASE WHEN {value} > '0001-01-01' THEN concat('+', extract(year FROM {value})) \
         WHEN extract(year FROM {value}) = -1 THEN '0000' \
         ELSE concat('-', lpad(CAST(-1 - extract(year FROM {value}) AS text), 4, '0')) END"
    )
}

/// Returns SQL for a time as `HH:MM:SS`, with six fractional digits unless they are all zero.
fn time(value: &str) -> String {
    // Adding an empty interval turns 24:00 into 00:00. This matches the Rust encoder, because sqlx
    // reads 24:00 as 00:00.
    format!("replace(to_char({value} + interval '0', 'HH24:MI:SS.US'), '.000000', '')")
}

/// Returns SQL for a `timestamptz` in UTC, with the offset `+00:00`.
pub(crate) fn utc_date_time(value: &str) -> String {
    date_time(&format!("({value} AT TIME ZONE 'UTC')"), "+00:00")
}

/// Returns SQL for a timestamp as `YYYY-MM-DDTHH:MM:SS`, followed by the text `offset`.
///
/// Years and infinite values are written as by [`date`], and fractional seconds as by [`time()`].
fn date_time(value: &str, offset: &str) -> String {
    const TIME: &str = "\"T\"HH24:MI:SS.US";
    format!(
        "CASE WHEN {value} >= '0001-01-01' AND {value} < '10000-01-01' \
         THEN replace(to_char({value}, 'YYYY-MM-DD{TIME}'), '.000000', '') || '{offset}' \
         WHEN isfinite({value}) \
         THEN concat({}, replace(to_char({value}, '-MM-DD{TIME}'), '.000000', ''), '{offset}') \
         ELSE CAST({value} AS text) END",
        extended_year(value)
    )
}
