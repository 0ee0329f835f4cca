//! Parses the JSON forms of column values. This is the inverse of [`serialize`](super::serialize).
//!
//! Invariant: a value written by [`column`](super::column) can be read back into the same type.
//! Tested below and, for every column type of each database, in `tests/transports/inbox.rs`.
//!
//! Invariant: no error message contains a value.

use std::str::FromStr;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use sea_orm::Value;
use sea_orm::sea_query::{ArrayType, Enum, OptionEnum, ValueType};
use serde::Deserialize;
use serde::de::{DeserializeOwned, Deserializer, Error as _};
use serde_json::Value as Json;
#[cfg(any(feature = "postgres-array", feature = "postgres-vector"))]
use serde_json::value::RawValue;

/// The start of the error message of [`from_column`]. The name of the expected type follows it.
pub(crate) const COLUMN_ERROR_PREFIX: &str = "expected the JSON form of a column of type ";

/// Deserialises a field from the JSON form of a captured column of the same type.
///
/// This is the inverse of [`as_column`](super::as_column). It reads a decimal from a string without
/// rounding, bytes from base64, a float from a number or a string such as `"NaN"`, an active enum
/// from its database value, and the `time` crate's types from ISO 8601. It accepts any type that
/// SeaORM can read from a column, and an `Option` of such a type.
///
/// If the column may be absent, add `default`. With `deserialize_with`, serde otherwise requires
/// the field even if it is an `Option`.
///
/// ```
/// use sea_orm::prelude::Decimal;
///
/// #[derive(Debug, PartialEq, serde::Deserialize)]
/// struct Paid {
///     #[serde(deserialize_with = "hare_seaorm::json::from_column")]
///     fee: Decimal,
///     #[serde(deserialize_with = "hare_seaorm::json::from_column")]
///     receipt: Vec<u8>,
///     #[serde(deserialize_with = "hare_seaorm::json::from_column", default)]
///     rate: Option<f64>,
/// }
///
/// let paid: Paid = serde_json::from_str(r#"{"fee": "12.50", "receipt": "AAE="}"#)?;
/// assert_eq!(paid, Paid { fee: "12.50".parse().unwrap(), receipt: vec![0, 1], rate: None });
/// let paid: Paid = serde_json::from_str(r#"{"fee": "12.50", "receipt": "", "rate": "NaN"}"#)?;
/// assert!(paid.rate.unwrap().is_nan());
/// # Ok::<(), serde_json::Error>(())
/// ```
///
/// # Errors
///
/// Returns an error if the field has a different form, or a value that `T` cannot hold.
pub fn from_column<'de, T, D>(deserializer: D) -> Result<T, D::Error>
where
    T: ValueType,
    D: Deserializer<'de>,
{
    let json = Json::deserialize(deserializer)?;
    from_json(json)
        .ok_or_else(|| D::Error::custom(format_args!("{COLUMN_ERROR_PREFIX}`{}`", T::type_name())))
}

/// Deserialises a duration from a number of seconds.
///
/// This is the inverse of [`as_seconds`](super::as_seconds). An `Option<Duration>` also accepts
/// `null`.
///
/// ```
/// use std::time::Duration;
///
/// #[derive(serde::Deserialize)]
/// struct Overdue {
///     #[serde(deserialize_with = "hare_seaorm::json::from_seconds")]
///     by: Duration,
/// }
///
/// let overdue: Overdue = serde_json::from_str(r#"{"by": 1.5}"#)?;
/// assert_eq!(overdue.by, Duration::from_millis(1500));
/// # Ok::<(), serde_json::Error>(())
/// ```
///
/// # Errors
///
/// Returns an error if the value is not a number, is negative or is too large.
pub fn from_seconds<'de, T, D>(deserializer: D) -> Result<T, D::Error>
where
    T: From<Duration> + DeserializeOwned,
    D: Deserializer<'de>,
{
    let invalid = || D::Error::custom("expected a duration in seconds");
    let json = Json::deserialize(deserializer)?;
    if json.is_null() {
        // Let `T` deserialise the `null`: an `Option<Duration>` becomes `None`, and a `Duration`
        // fails.
        return T::deserialize(json).map_err(|_| invalid());
    }
    // Try an integer first, because a large one would lose precision as an `f64`.
    json.as_u64()
        .map(Duration::from_secs)
        .or_else(|| Duration::try_from_secs_f64(json.as_f64()?).ok())
        .map(T::from)
        .ok_or_else(invalid)
}

/// The JSON is not a valid form of the expected type.
struct TypeMismatch;

/// The result of parsing a nullable value. `Ok(None)` is JSON `null`.
type ParseResult<T> = Result<Option<T>, TypeMismatch>;

/// Converts the JSON form of a column to the field type `T`. Returns `None` if it does not fit.
fn from_json<T: ValueType>(json: Json) -> Option<T> {
    match T::column_type() {
        #[cfg(feature = "postgres-vector")]
        sea_query::ColumnType::Vector(_) => T::try_from(vector_value(&json.to_string())?).ok(),
        #[cfg(feature = "postgres-array")]
        sea_query::ColumnType::Array(_) => array_from_json(&json),
        _ => {
            let value = scalar_value(json, &T::array_type(), T::is_option()).ok()?;
            T::try_from(value).ok()
        }
    }
}

/// Converts a JSON array or `null` to the array type `T`. Returns `None` if it does not fit.
#[cfg(feature = "postgres-array")]
fn array_from_json<T: ValueType>(json: &Json) -> Option<T> {
    use std::panic::{AssertUnwindSafe, catch_unwind};

    let text = json.to_string();
    let convert = |is_nullable: bool| {
        let array = column_value(&text, &T::array_type(), true, is_nullable)?;
        // Catch the panic that SeaORM's conversion raises for an element that the element type
        // cannot hold, such as an unknown enum variant.
        catch_unwind(AssertUnwindSafe(|| T::try_from(array).ok())).ok()?
    };
    // In an array of JSON documents, `null` is either SQL NULL or the document `null`.
    // `convert(true)` reads it as SQL NULL, which works only if the element type is an `Option`.
    // `convert(false)` reads it as the document.
    convert(true).or_else(|| convert(false))
}

/// Parses a JSON array of floats, or `null`, as a pgvector value. Returns `None` for any other
/// text, and if an element is `null` or overflows an `f32`.
#[cfg(feature = "postgres-vector")]
pub(crate) fn vector_value(text: &str) -> Option<Value> {
    let Some(elements) = serde_json::from_str::<Option<Vec<&RawValue>>>(text).ok()? else {
        return Some(Value::Vector(None));
    };
    // Parse a number directly as an `f32`, because `parse_f32` would round it twice.
    let parse = |element: &RawValue| match element.get().parse::<f32>() {
        Ok(number) => number.is_finite().then_some(number),
        Err(_) => parse_f32(serde_json::from_str(element.get()).ok()?).ok()?,
    };
    let numbers: Vec<f32> = elements.into_iter().map(parse).collect::<Option<_>>()?;
    Some(Value::Vector(Some(numbers.into())))
}

/// Parses the JSON text of a column of type `kind`, or of an array of `kind` if `is_array` is true.
///
/// `is_nullable` matters only if `kind` is JSON. `null` is then read as SQL NULL if `is_nullable`
/// is true, and as the JSON document `null` if it is false.
///
/// Returns `None` if the text does not match the type, or if this build does not support the type.
pub(crate) fn column_value(
    text: &str,
    kind: &ArrayType,
    is_array: bool,
    is_nullable: bool,
) -> Option<Value> {
    if !is_array {
        return match kind {
            // Parse a number (not a string or `null`) directly as an `f32`. `scalar_value` would
            // round it twice, first to `f64` and then to `f32`.
            ArrayType::Float if !text.starts_with(['"', 'n']) => {
                Some(Value::Float(Some(text.parse().ok()?)))
            }
            _ => scalar_value(serde_json::from_str(text).ok()?, kind, is_nullable).ok(),
        };
    }
    #[cfg(feature = "postgres-array")]
    {
        let Some(elements) = serde_json::from_str::<Option<Vec<&RawValue>>>(text).ok()? else {
            return Some(Value::Array(kind.clone(), None));
        };
        let values = elements
            .into_iter()
            .map(|element| column_value(element.get(), kind, false, is_nullable))
            .collect::<Option<_>>()?;
        Some(Value::Array(kind.clone(), Some(Box::new(values))))
    }
    #[cfg(not(feature = "postgres-array"))]
    None
}

/// Converts the JSON form of a non-array column of type `kind` to a SeaORM value.
///
/// `null` becomes SQL NULL, except in a JSON column that is not nullable, where it is the document
/// `null`.
fn scalar_value(json: Json, kind: &ArrayType, is_nullable: bool) -> Result<Value, TypeMismatch> {
    Ok(match kind {
        ArrayType::TinyInt => Value::TinyInt(deserialize_nullable(json)?),
        ArrayType::SmallInt => Value::SmallInt(deserialize_nullable(json)?),
        ArrayType::Int => Value::Int(deserialize_nullable(json)?),
        ArrayType::BigInt => Value::BigInt(deserialize_nullable(json)?),
        ArrayType::TinyUnsigned => Value::TinyUnsigned(deserialize_nullable(json)?),
        ArrayType::SmallUnsigned => Value::SmallUnsigned(deserialize_nullable(json)?),
        ArrayType::Unsigned => Value::Unsigned(deserialize_nullable(json)?),
        ArrayType::BigUnsigned => Value::BigUnsigned(deserialize_nullable(json)?),
        ArrayType::Float => Value::Float(parse_f32(json)?),
        ArrayType::Double => Value::Double(parse_f64(json)?),
        ArrayType::String => Value::String(deserialize_nullable(json)?),
        ArrayType::Char => Value::Char(deserialize_nullable(json)?),
        ArrayType::Enum(name) => Value::Enum(match deserialize_nullable::<String>(json)? {
            Some(value) => OptionEnum::Some(Box::new(Enum {
                type_name: (**name).clone(),
                value: value.into(),
            })),
            None => OptionEnum::None((**name).clone()),
        }),
        ArrayType::Bytes => {
            Value::Bytes(parse_string_with(json, |text| STANDARD.decode(text).ok())?)
        }
        ArrayType::Json if is_nullable && json.is_null() => Value::Json(None),
        ArrayType::Json => Value::Json(Some(Box::new(json))),
        ArrayType::ChronoDate => Value::ChronoDate(parse_string(json)?),
        ArrayType::ChronoTime => Value::ChronoTime(parse_string(json)?),
        ArrayType::ChronoDateTime => Value::ChronoDateTime(parse_string(json)?),
        ArrayType::ChronoDateTimeUtc => Value::ChronoDateTimeUtc(parse_string(json)?),
        ArrayType::ChronoDateTimeLocal => Value::ChronoDateTimeLocal(parse_string(json)?),
        ArrayType::ChronoDateTimeWithTimeZone => {
            Value::ChronoDateTimeWithTimeZone(parse_string(json)?)
        }
        #[cfg(feature = "with-time")]
        ArrayType::TimeDate => Value::TimeDate(parse_and_convert(json, time_crate::date)?),
        #[cfg(feature = "with-time")]
        ArrayType::TimeTime => Value::TimeTime(parse_and_convert(json, time_crate::time)?),
        #[cfg(feature = "with-time")]
        ArrayType::TimeDateTime => {
            Value::TimeDateTime(parse_and_convert(json, time_crate::date_time)?)
        }
        #[cfg(feature = "with-time")]
        ArrayType::TimeDateTimeWithTimeZone => {
            Value::TimeDateTimeWithTimeZone(parse_and_convert(json, time_crate::offset_date_time)?)
        }
        ArrayType::Uuid => Value::Uuid(parse_string(json)?),
        // `Decimal`'s `FromStr` would round a number that has too many digits. It may drop zeros.
        #[cfg(feature = "with-rust_decimal")]
        ArrayType::Decimal => Value::Decimal(parse_string_with(json, |text| {
            let significant = match text.contains('.') {
                true => text.trim_end_matches('0'),
                false => text,
            };
            sea_orm::prelude::Decimal::from_str_exact(significant).ok()?;
            text.parse().ok()
        })?),
        #[cfg(feature = "with-bigdecimal")]
        ArrayType::BigDecimal => Value::BigDecimal(parse_string(json)?.map(Box::new)),
        #[cfg(feature = "with-ipnetwork")]
        ArrayType::IpNetwork => Value::IpNetwork(parse_string(json)?),
        #[cfg(feature = "with-mac_address")]
        ArrayType::MacAddress => Value::MacAddress(parse_string(json)?),
        // Match `Bool` with an `if` instead of a pattern. With a pattern and every feature enabled,
        // the arms would cover all variants, and the compiler would report the `_` arm as
        // unreachable.
        other if *other == ArrayType::Bool => Value::Bool(deserialize_nullable(json)?),
        // The type's Cargo feature is enabled in SeaORM but not in this library.
        _ => return Err(TypeMismatch),
    })
}

/// Reads a value with the `Deserialize` implementation of `T`.
fn deserialize_nullable<T: DeserializeOwned>(json: Json) -> ParseResult<T> {
    // serde's error is dropped because it may quote the value.
    serde_json::from_value(json).map_err(|_| TypeMismatch)
}

/// Reads a JSON string and passes it to `parse`, which returns `None` if the string is invalid.
fn parse_string_with<T>(json: Json, parse: impl FnOnce(&str) -> Option<T>) -> ParseResult<T> {
    match deserialize_nullable::<String>(json)? {
        Some(text) => parse(&text).map(Some).ok_or(TypeMismatch),
        None => Ok(None),
    }
}

/// Reads a JSON string with the `FromStr` implementation of `T`.
fn parse_string<T: FromStr>(json: Json) -> ParseResult<T> {
    parse_and_convert(json, Some)
}

/// Reads a JSON string as a `P` and passes it to `convert`, which returns `None` if `T` cannot hold
/// the value.
fn parse_and_convert<P: FromStr, T>(json: Json, convert: fn(P) -> Option<T>) -> ParseResult<T> {
    parse_string_with(json, |text| convert(text.parse().ok()?))
}

/// Reads a JSON number, or one of the strings `"NaN"`, `"Infinity"` and `"-Infinity"`.
fn parse_f64(json: Json) -> ParseResult<f64> {
    match json.as_str() {
        None => deserialize_nullable(json),
        Some("NaN") => Ok(Some(f64::NAN)),
        Some("Infinity") => Ok(Some(f64::INFINITY)),
        Some("-Infinity") => Ok(Some(f64::NEG_INFINITY)),
        Some(_) => Err(TypeMismatch),
    }
}

/// Reads a float like [`parse_f64`], but rejects a finite number that overflows an `f32`.
fn parse_f32(json: Json) -> ParseResult<f32> {
    let Some(wide) = parse_f64(json)? else {
        return Ok(None);
    };
    let narrow = wide as f32;
    if wide.is_finite() && !narrow.is_finite() {
        return Err(TypeMismatch);
    }
    Ok(Some(narrow))
}

/// Converts chrono's types to the `time` crate's. Each function returns `None` if the value is out
/// of range for the target type.
///
/// The callers parse a string with chrono and then convert it here, because SeaORM does not enable
/// the `time` crate's parser.
#[cfg(feature = "with-time")]
mod time_crate {
    use chrono::{DateTime, Datelike, NaiveDate, NaiveDateTime, NaiveTime, Timelike, Utc};
    use sea_orm::prelude::{TimeDate, TimeDateTime, TimeDateTimeWithTimeZone, TimeTime};

    pub(super) fn date(date: NaiveDate) -> Option<TimeDate> {
        TimeDate::from_ordinal_date(date.year(), u16::try_from(date.ordinal()).ok()?).ok()
    }

    pub(super) fn time(time: NaiveTime) -> Option<TimeTime> {
        let [hour, minute, second] = [time.hour(), time.minute(), time.second()].map(u8::try_from);
        TimeTime::from_hms_nano(hour.ok()?, minute.ok()?, second.ok()?, time.nanosecond()).ok()
    }

    pub(super) fn date_time(at: NaiveDateTime) -> Option<TimeDateTime> {
        Some(TimeDateTime::new(date(at.date())?, time(at.time())?))
    }

    pub(super) fn offset_date_time(at: DateTime<Utc>) -> Option<TimeDateTimeWithTimeZone> {
        Some(date_time(at.naive_utc())?.assume_utc())
    }
}

#[cfg(test)]
mod tests {
    use sea_orm::prelude::*;
    use serde::Serialize;
    use serde_json::json;

    use super::*;
    use crate::json::as_column;

    #[derive(Serialize)]
    struct Written<T: Clone + Into<Value>>(#[serde(serialize_with = "as_column")] T);

    #[derive(Debug, Deserialize)]
    #[serde(bound = "T: ValueType")]
    struct Read<T: ValueType>(#[serde(deserialize_with = "from_column")] T);

    fn assert_round_trip<T: Clone + Into<Value> + ValueType + PartialEq + std::fmt::Debug>(
        value: T,
    ) {
        let text = serde_json::to_string(&Written(value.clone())).unwrap();
        let Read(read) = serde_json::from_str::<Read<T>>(&text)
            .unwrap_or_else(|error| panic!("{text}: {error}"));
        assert_eq!(read, value, "{text}");
    }

    #[derive(Clone, Debug, PartialEq, Eq, EnumIter, DeriveActiveEnum)]
    #[sea_orm(rs_type = "String", db_type = "Enum", enum_name = "colour")]
    enum Colour {
        #[sea_orm(string_value = "red")]
        Red,
    }

    #[derive(Clone, Debug, PartialEq, Eq, EnumIter, DeriveActiveEnum)]
    #[sea_orm(rs_type = "Enum", db_type = "Enum", enum_name = "shade")]
    enum Shade {
        #[sea_orm(string_value = "dark")]
        Dark,
    }

    #[test]
    fn column_values_round_trip() {
        assert_round_trip(true);
        assert_round_trip(i64::MIN);
        assert_round_trip(u64::MAX);
        assert_round_trip(0.1_f32);
        assert_round_trip(f32::MAX);
        assert_round_trip(5e-324_f64);
        // Without its `float_roundtrip` feature, serde_json parses some of these imprecisely.
        (1..1000)
            .map(|n| 1.0 / f64::from(n) * 1e-17)
            .for_each(assert_round_trip);
        assert_round_trip(f64::NEG_INFINITY);
        assert_round_trip("größe\n".to_owned());
        assert_round_trip('ß');
        assert_round_trip(vec![0_u8, 1, 255]);
        assert_round_trip(json!({"a": [1, null]}));
        assert_round_trip(json!(null));
        assert_round_trip(Colour::Red);
        assert_round_trip(Uuid::from_u128(7));
        assert_round_trip(None::<Vec<u8>>);
        assert_round_trip(None::<f64>);
        assert_round_trip(None::<Colour>);
        assert_round_trip(None::<Json>);
        assert_round_trip(Some(Colour::Red));
        assert_round_trip(Shade::Dark);
        assert_round_trip(None::<Shade>);
        #[cfg(feature = "postgres-vector")]
        for vector in [None, Some(PgVector::from(vec![0.1, f32::INFINITY]))] {
            assert_round_trip(vector);
        }
        let at: DateTimeWithTimeZone = "2026-12-01T14:00:00.000005+02:00".parse().unwrap();
        assert_round_trip(at);
        assert_round_trip(at.to_utc());
        assert_round_trip(at.naive_utc());
        assert_round_trip(at.date_naive());
        assert_round_trip(Some(at.time()));
        let Read(nan) = serde_json::from_str::<Read<f64>>(r#""NaN""#).unwrap();
        assert!(nan.is_nan());
    }

    #[cfg(feature = "postgres-vector")]
    #[test]
    fn the_text_of_a_pgvector_column_is_parsed_exactly() {
        // Rounding the last number to an `f64` first would yield a different `f32`.
        let Some(Value::Vector(Some(vector))) = vector_value("[1,-0,1e-05,1e+20,7.038531e-26]")
        else {
            panic!("rejected")
        };
        let bits: Vec<u32> = vector.as_slice().iter().map(|it| it.to_bits()).collect();
        assert_eq!(
            bits,
            [1.0, -0.0, 1e-5, 1e20, 7.038531e-26].map(f32::to_bits)
        );
        assert!(matches!(vector_value("null"), Some(Value::Vector(None))));
        assert!(vector_value(r#""[1,2]""#).is_none());
    }

    #[test]
    fn a_number_that_overflows_its_type_is_rejected() {
        assert!(serde_json::from_str::<Read<f32>>("-1e300").is_err());
        #[cfg(feature = "postgres-vector")]
        assert!(serde_json::from_str::<Read<PgVector>>("[1e300]").is_err());
    }

    #[cfg(all(
        feature = "postgres-array",
        feature = "with-bigdecimal",
        feature = "with-ipnetwork",
        feature = "with-mac_address",
        feature = "with-rust_decimal",
        feature = "with-time"
    ))]
    #[test]
    fn feature_gated_types_round_trip() {
        assert_round_trip("12.5000".parse::<Decimal>().unwrap());
        assert_round_trip(
            "12345678901234567890123456789012345.10"
                .parse::<BigDecimal>()
                .unwrap(),
        );
        assert_round_trip("10.0.0.0/8".parse::<IpNetwork>().unwrap());
        assert_round_trip(sea_orm::sea_query::value::prelude::MacAddress::new([
            1, 2, 3, 4, 5, 255,
        ]));
        let date = TimeDate::from_ordinal_date(2024, 366).unwrap();
        let at = TimeDateTime::new(date, TimeTime::from_hms_micro(23, 59, 59, 5).unwrap());
        assert_round_trip(date);
        assert_round_trip(at.time());
        assert_round_trip(at);
        assert_round_trip(at.assume_utc());
        assert_round_trip(vec![1.0, f64::INFINITY]);
        let Read(elements) = serde_json::from_str::<Read<Vec<Option<i32>>>>("[1,null]").unwrap();
        assert_eq!(elements, [Some(1), None]);
        assert_round_trip(vec!["0.10".parse::<Decimal>().unwrap()]);
        assert_round_trip(vec![json!(null), json!({"a": null})]);
        assert_round_trip(None::<Vec<String>>);
        assert_round_trip(Vec::<i32>::new());
    }

    #[test]
    fn a_mismatched_value_is_rejected_and_omitted_from_the_error() {
        fn assert_rejected<T: ValueType + std::fmt::Debug>(text: &str) -> String {
            let error = serde_json::from_str::<Read<T>>(text)
                .unwrap_err()
                .to_string();
            assert!(
                error.starts_with(COLUMN_ERROR_PREFIX) && !error.contains("secret"),
                "{error}"
            );
            error
        }
        assert!(assert_rejected::<Vec<u8>>(r#""secret!""#).contains("`Vec<u8>`"));
        assert_rejected::<i8>("128");
        assert_rejected::<i32>("null");
        assert_rejected::<f64>(r#""secret""#);
        assert_rejected::<Colour>(r#""secret""#);
        assert_rejected::<DateTimeUtc>(r#""2026-12-01""#);
        assert_rejected::<Uuid>("7");
        #[cfg(feature = "with-rust_decimal")]
        assert_rejected::<Decimal>(r#""0.12345678901234567890123456789012""#);
        #[cfg(feature = "postgres-array")]
        {
            assert_rejected::<Vec<i32>>("7");
            assert_rejected::<Vec<i32>>("[null]");
            assert_rejected::<Vec<Colour>>(r#"["secret"]"#);
        }
        #[cfg(feature = "postgres-vector")]
        for wrong in ["7", "true", r#""secret""#, "{}", "[null]"] {
            assert_rejected::<Option<PgVector>>(wrong);
        }
    }

    #[test]
    fn a_duration_is_read_from_its_seconds() {
        #[derive(Debug, Deserialize)]
        #[serde(bound = "T: From<Duration> + DeserializeOwned")]
        struct Seconds<T>(#[serde(deserialize_with = "from_seconds")] T);

        let required = |text| serde_json::from_str::<Seconds<Duration>>(text);
        let optional = |text| serde_json::from_str::<Seconds<Option<Duration>>>(text);
        for (text, duration) in [
            ("120", Duration::from_secs(120)),
            ("1.5", Duration::from_millis(1500)),
            ("100.000000001", Duration::new(100, 1)),
            ("18446744073709551615", Duration::from_secs(u64::MAX)),
        ] {
            assert_eq!(required(text).unwrap().0, duration);
            assert_eq!(optional(text).unwrap().0, Some(duration));
        }
        assert_eq!(optional("null").unwrap().0, None);
        for wrong in ["null", "-1", "1e300", r#""1""#] {
            required(wrong).unwrap_err();
        }
    }
}
