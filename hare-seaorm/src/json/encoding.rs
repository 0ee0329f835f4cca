//! Serialises application values (payloads, headers and extensions) as JSON text.
//!
//! On its own, serde_json writes NaN and infinity as `null`, which silently changes the data, and
//! recurses into nested values until the stack overflows. This module wraps its serialiser to
//! reject both cases.
//!
//! Invariant: the output keeps every digit of the input, and a consumer can parse it with
//! serde_json's default settings. Upheld in [`append`] and tested below.

use std::cell::Cell;
use std::fmt;
use std::io;
use std::sync::Arc;

use serde::ser::{self, Serialize, Serializer};

use super::scan::{Token, tokens};
use crate::error::{Cause, Error};

/// The maximum nesting depth of arrays and objects in any JSON text that this library writes.
///
/// This is the deepest nesting that serde_json parses by default. Its recursion counter starts at
/// 128 and fails when it reaches 0
/// (<https://docs.rs/serde_json/latest/serde_json/struct.Deserializer.html#method.disable_recursion_limit>).
pub(crate) const MAX_JSON_DEPTH: usize = 127;

/// The maximum nesting depth of a column value in a captured event. The payload object and its
/// `before` or `after` object take up the other two levels.
pub(crate) const MAX_DOCUMENT_DEPTH: usize = MAX_JSON_DEPTH - 2;

/// The maximum number of nested `Serialize` calls, low enough to fit on a thread's stack.
///
/// It exceeds [`MAX_JSON_DEPTH`] because an `Option` or a newtype adds a call but no JSON level.
const MAX_RECURSION_DEPTH: usize = 4 * MAX_JSON_DEPTH;

/// An error for a value that cannot be written as JSON. The message never contains the value.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{reason}")]
pub(crate) struct EncodeError {
    reason: String,
    source: Option<Cause>,
}

impl EncodeError {
    pub(super) fn new(reason: impl Into<String>) -> Self {
        Self {
            reason: reason.into(),
            source: None,
        }
    }

    pub(super) fn with_source(reason: &str, source: serde_json::Error) -> Self {
        Self {
            reason: reason.into(),
            source: Some(Arc::new(source)),
        }
    }

    fn too_deep(limit: usize) -> Self {
        Self::new(format!(
            "it nests arrays and objects deeper than {limit} levels, which consumers could not parse"
        ))
    }

    /// Converts this into an [`Error::Validation`]. `what` names the rejected value, for example
    /// "the payload".
    pub(crate) fn into_validation(self, what: impl Into<String>) -> Error {
        Error::Validation {
            what: what.into(),
            reason: self.reason,
            source: self.source,
        }
    }
}

/// Serialises `value` as compact JSON text.
///
/// # Errors
/// Returns an error if the value contains NaN or an infinity, is nested deeper than
/// [`MAX_JSON_DEPTH`], or fails to serialise. If serde_json reports the failure, its error is the
/// source.
pub(crate) fn to_text<T: Serialize + ?Sized>(value: &T) -> Result<String, EncodeError> {
    let mut text = String::new();
    append(&mut text, value, MAX_JSON_DEPTH)?;
    Ok(text)
}

/// Appends `value` to `out` as compact JSON, nested at most `max_depth` levels deep.
///
/// # Errors
/// Fails in the same cases as [`to_text`]. `out` may then end in partial output.
pub(super) fn append<T: Serialize + ?Sized>(
    out: &mut String,
    value: &T,
    max_depth: usize,
) -> Result<(), EncodeError> {
    let start = out.len();
    let failure = Cell::new(None);
    let mut serializer = serde_json::Serializer::new(StringWriter(out));
    let state = CheckState {
        failure: &failure,
        depth: 0,
        max_depth,
        recursion_depth: 0,
    };
    let result = value.serialize(state.wrap(&mut serializer));
    // Check `failure` even if `result` is `Ok`: a custom `Serialize` implementation may have
    // swallowed the error.
    match (failure.get(), result) {
        (Some(Failure::NotFinite), _) => Err(EncodeError::new(
            "it contains NaN or an infinity, which JSON cannot represent; use `null` or a string instead",
        )),
        (Some(Failure::TooDeep), _) => Err(EncodeError::too_deep(max_depth)),
        (_, Err(cause)) => Err(EncodeError::with_source(
            "it could not be serialised",
            cause,
        )),
        (Some(Failure::Other), Ok(())) => Err(EncodeError::new(
            "a part of it could not be serialised, and its `Serialize` implementation ignored the error",
        )),
        (None, Ok(())) => check_depth(&out[start..], max_depth),
    }
}

/// Returns an error if the JSON `text` is nested deeper than `limit`.
///
/// It scans the finished text, so it also sees the nesting inside a `RawValue`, which a serialiser
/// copies without inspecting it.
pub(crate) fn check_depth(text: &str, limit: usize) -> Result<(), EncodeError> {
    let is_opening = |byte: &u8| matches!(byte, b'[' | b'{');
    // Fast path, which the compiler vectorises: most texts have too few brackets to be too deep.
    if text.bytes().filter(is_opening).count() <= limit {
        return Ok(());
    }
    let mut depth = 0_usize;
    for token in tokens(text) {
        match token {
            Token::Char('[' | '{') if depth == limit => return Err(EncodeError::too_deep(limit)),
            Token::Char('[' | '{') => depth += 1,
            Token::Char(']' | '}') => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    Ok(())
}

/// Appends `text` as a JSON string literal. Non-ASCII characters are not escaped.
pub(crate) fn write_string(out: &mut String, text: &str) {
    out.reserve(text.len() + 2);
    // This cannot fail: serde_json splits a string only at ASCII characters.
    let _ = serde_json::to_writer(StringWriter(out), text);
}

/// Appends `names` as a JSON array of strings.
pub(crate) fn write_list(out: &mut String, names: &[&str]) {
    // This cannot fail, as in `write_string`.
    let _ = serde_json::to_writer(StringWriter(out), names);
}

/// Returns the JSON object with these `members`, each of which is a name and a JSON text.
pub(crate) fn object_text(
    members: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<str>)>,
) -> String {
    let mut text = String::from("{");
    for (position, (name, json)) in members.into_iter().enumerate() {
        if position > 0 {
            text.push(',');
        }
        write_string(&mut text, name.as_ref());
        text.extend([":", json.as_ref()]);
    }
    text + "}"
}

/// The reason why serialisation failed.
///
/// It is recorded separately because serde's error carries only a message, and a custom `Serialize`
/// implementation can swallow that error.
#[derive(Debug, Clone, Copy)]
enum Failure {
    NotFinite,
    TooDeep,
    /// A nested value failed for another reason, so the output is incomplete.
    Other,
}

/// The nesting depth of the value being serialised, and the slot that records a failure.
///
/// Each nested value gets a copy, so the depth does not have to be restored afterwards.
#[derive(Debug, Clone, Copy)]
struct CheckState<'a> {
    failure: &'a Cell<Option<Failure>>,
    /// The number of open JSON arrays and objects.
    depth: usize,
    max_depth: usize,
    /// The number of enclosing Rust values, including those that add no JSON level.
    recursion_depth: usize,
}

impl<'a> CheckState<'a> {
    /// Wraps a serialiser or a value so that it is checked with this state.
    fn wrap<T>(self, inner: T) -> Checked<'a, T> {
        Checked { inner, state: self }
    }

    /// Returns the state for a nested value that is `levels` JSON levels deeper, or an error if
    /// that exceeds a depth limit.
    ///
    /// Call it before serialising the nested value, so that the stack cannot overflow.
    fn descend<E: ser::Error>(mut self, levels: usize) -> Result<Self, E> {
        self.depth += levels;
        self.recursion_depth += 1;
        // Allow one level more than `max_depth`. A `RawValue` or an arbitrary-precision number
        // serialises itself as a struct, so it counts as a level here although no `{` is written.
        // `append` runs `check_depth` on the finished text, which enforces the exact limit.
        if self.depth > self.max_depth + 1 || self.recursion_depth > MAX_RECURSION_DEPTH {
            return Err(self.fail(Failure::TooDeep));
        }
        Ok(self)
    }

    /// Records a failure and returns an error unless `is_finite` is true.
    fn require_finite<E: ser::Error>(self, is_finite: bool) -> Result<(), E> {
        is_finite.ok_or_else(|| self.fail(Failure::NotFinite))
    }

    /// Records `failure` and returns an error that aborts serialisation. [`append`] replaces that
    /// error with a more specific one.
    fn fail<E: ser::Error>(self, failure: Failure) -> E {
        self.failure.set(Some(failure));
        E::custom("the value is not finite or is nested too deeply")
    }
}

/// A wrapper that rejects non-finite floats and excessive nesting.
///
/// If `inner` is a serialiser, the wrapper checks each call and forwards it. If `inner` is a nested
/// value, the wrapper serialises it with a checked serialiser, so the checks apply at every level.
struct Checked<'a, S> {
    inner: S,
    state: CheckState<'a>,
}

impl<T: Serialize + ?Sized> Serialize for Checked<'_, &T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let result = self.inner.serialize(self.state.wrap(serializer));
        // Record the error in case the enclosing value's `Serialize` implementation swallows it.
        if result.is_err() && self.state.failure.get().is_none() {
            self.state.failure.set(Some(Failure::Other));
        }
        result
    }
}

/// Defines `Serializer` methods that need no check and forward directly to `inner`.
macro_rules! forward_scalars {
    ($($method:ident($($argument:ident: $type:ty),*);)+) => {
        $(fn $method(self, $($argument: $type),*) -> Result<S::Ok, S::Error> {
            self.inner.$method($($argument),*)
        })+
    };
}

/// Defines `Serializer` methods for types that wrap a single value, such as `Some` and newtypes.
/// `levels` is the number of JSON levels that the wrapper adds.
macro_rules! forward_wrappers {
    ($($method:ident($($argument:ident: $type:ty),*), levels: $levels:literal;)+) => {
        $(fn $method<T: Serialize + ?Sized>(self, $($argument: $type,)* value: &T) -> Result<S::Ok, S::Error> {
            self.inner.$method($($argument,)* &self.state.descend($levels)?.wrap(value))
        })+
    };
}

/// Defines `Serializer` methods that start an array or object, and their associated types. `levels`
/// is the number of JSON levels that they open: 2 for an enum variant, which is written as
/// `{"Variant":[...]}` or `{"Variant":{...}}`.
macro_rules! forward_compounds {
    ($($method:ident($($argument:ident: $type:ty),*) -> $compound:ident, levels: $levels:literal;)+) => {
        $(type $compound = Checked<'a, S::$compound>;

        fn $method(self, $($argument: $type),*) -> Result<Self::$compound, S::Error> {
            let state = self.state.descend($levels)?;
            Ok(state.wrap(self.inner.$method($($argument),*)?))
        })+
    };
}

/// The name of a type, a variant or a field.
type Name = &'static str;

impl<'a, S: Serializer> Serializer for Checked<'a, S> {
    type Ok = S::Ok;
    type Error = S::Error;

    forward_scalars! {
        serialize_bool(value: bool);
        serialize_i8(value: i8);
        serialize_i16(value: i16);
        serialize_i32(value: i32);
        serialize_i64(value: i64);
        serialize_i128(value: i128);
        serialize_u8(value: u8);
        serialize_u16(value: u16);
        serialize_u32(value: u32);
        serialize_u64(value: u64);
        serialize_u128(value: u128);
        serialize_char(value: char);
        serialize_str(value: &str);
        serialize_bytes(value: &[u8]);
        serialize_none();
        serialize_unit();
        serialize_unit_struct(name: Name);
        serialize_unit_variant(name: Name, index: u32, variant: Name);
    }

    forward_wrappers! {
        serialize_some(), levels: 0;
        serialize_newtype_struct(name: Name), levels: 0;
        serialize_newtype_variant(name: Name, index: u32, variant: Name), levels: 1;
    }

    forward_compounds! {
        serialize_seq(len: Option<usize>) -> SerializeSeq, levels: 1;
        serialize_tuple(len: usize) -> SerializeTuple, levels: 1;
        serialize_tuple_struct(name: Name, len: usize) -> SerializeTupleStruct, levels: 1;
        serialize_tuple_variant(name: Name, index: u32, variant: Name, len: usize) -> SerializeTupleVariant, levels: 2;
        serialize_map(len: Option<usize>) -> SerializeMap, levels: 1;
        serialize_struct(name: Name, len: usize) -> SerializeStruct, levels: 1;
        serialize_struct_variant(name: Name, index: u32, variant: Name, len: usize) -> SerializeStructVariant, levels: 2;
    }

    fn serialize_f32(self, value: f32) -> Result<S::Ok, S::Error> {
        self.state.require_finite(value.is_finite())?;
        self.inner.serialize_f32(value)
    }

    fn serialize_f64(self, value: f64) -> Result<S::Ok, S::Error> {
        self.state.require_finite(value.is_finite())?;
        self.inner.serialize_f64(value)
    }

    fn collect_str<T: fmt::Display + ?Sized>(self, value: &T) -> Result<S::Ok, S::Error> {
        self.inner.collect_str(value)
    }
}

/// Implements one of serde's compound traits, such as `SerializeSeq`, for [`Checked`]. Each method
/// wraps its element, key or value so that it is checked too.
macro_rules! impl_compound {
    ($trait_name:ident: $($method:ident $(($key:ident))?),+) => {
        impl<C: ser::$trait_name> ser::$trait_name for Checked<'_, C> {
            type Ok = C::Ok;
            type Error = C::Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $($key: Name,)? value: &T) -> Result<(), C::Error> {
                self.inner.$method($($key,)? &self.state.wrap(value))
            })+

            fn end(self) -> Result<C::Ok, C::Error> {
                self.inner.end()
            }
        }
    };
}

impl_compound!(SerializeSeq: serialize_element);
impl_compound!(SerializeTuple: serialize_element);
impl_compound!(SerializeTupleStruct: serialize_field);
impl_compound!(SerializeTupleVariant: serialize_field);
impl_compound!(SerializeMap: serialize_key, serialize_value);
impl_compound!(SerializeStruct: serialize_field(key));
impl_compound!(SerializeStructVariant: serialize_field(key));

/// An [`io::Write`] adapter that appends to a `String`.
///
/// Each write must be valid UTF-8 on its own. serde_json never splits a character between writes,
/// so no intermediate buffer is needed.
struct StringWriter<'a>(&'a mut String);

impl io::Write for StringWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let text = std::str::from_utf8(bytes)
            .map_err(|cause| io::Error::new(io::ErrorKind::InvalidData, cause))?;
        self.0.push_str(text);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, HashMap};
    use std::error::Error as _;

    use serde::Serialize;
    use serde_json::value::RawValue;
    use serde_json::{Value, json};

    use super::*;

    /// An enum with every kind of variant that serde distinguishes.
    #[derive(Serialize)]
    enum Shape<T> {
        Unit,
        Newtype(T),
        Tuple(T, T),
        Struct { field: T },
    }

    #[derive(Serialize)]
    struct Newtype<T>(T);

    #[derive(Serialize)]
    struct Tuple<T>(T, T);

    #[derive(Serialize)]
    struct UnitStruct;

    #[derive(Serialize)]
    struct Struct<T> {
        #[serde(rename = "Größe")]
        field: T,
        #[serde(skip_serializing_if = "Option::is_none")]
        skipped: Option<T>,
    }

    fn in_struct<T>(field: T) -> Struct<T> {
        Struct {
            field,
            skipped: None,
        }
    }

    fn to_json(value: impl Serialize) -> String {
        to_text(&value).unwrap()
    }

    fn error_message(value: impl Serialize) -> String {
        to_text(&value).unwrap_err().to_string()
    }

    fn raw(text: &str) -> Box<RawValue> {
        RawValue::from_string(text.to_owned()).unwrap()
    }

    fn nested(depth: usize) -> String {
        "[".repeat(depth) + &"]".repeat(depth)
    }

    /// Returns arrays nested `depth` levels deep, built without a parser and its depth limit.
    fn nested_lists(depth: usize) -> Value {
        (1..depth).fold(json!([]), |inner, _| Value::Array(vec![inner]))
    }

    /// Serialises `value` on its own and inside every kind of container.
    fn serialize_in_every_position<T: Serialize + Clone>(
        value: T,
    ) -> Vec<Result<String, EncodeError>> {
        vec![
            to_text(&value),
            to_text(&Some(&value)),
            to_text(&vec![&value]),
            to_text(&(0, &value)),
            to_text(&Newtype(&value)),
            to_text(&Tuple(&value, &value)),
            to_text(&in_struct(&value)),
            to_text(&BTreeMap::from([("key", &value)])),
            to_text(&Shape::Newtype(&value)),
            to_text(&Shape::Tuple(&value, &value)),
            to_text(&Shape::Struct { field: &value }),
            to_text(&BTreeMap::from([("key", vec![Some(Newtype(&value))])])),
        ]
    }

    #[test]
    fn text_is_compact_and_keeps_non_ascii_characters() {
        let value = in_struct("ß\u{1F407}\u{7f}");
        assert_eq!(to_text(&value).unwrap(), "{\"Größe\":\"ß\u{1F407}\u{7f}\"}");
        let map = BTreeMap::from([("ключ", vec![1, 2])]);
        assert_eq!(to_text(&map).unwrap(), r#"{"ключ":[1,2]}"#);
    }

    #[test]
    fn every_shape_is_written_as_serde_json_writes_it() {
        macro_rules! same {
            ($($value:expr),+ $(,)?) => {
                $(assert_eq!(to_text(&$value).unwrap(), serde_json::to_string(&$value).unwrap());)+
            };
        }
        same!(
            (true, false, 'x', '"', "text", ()),
            (1_i8, 2_i16, 3_i32, 4_i64, 5_u8, 6_u16, 7_u32, 8_u64),
            (
                0.1_f32,
                0.1_f64,
                -0.0_f64,
                1e300,
                f64::MIN_POSITIVE,
                f32::MAX
            ),
            Shape::<u8>::Unit,
            Shape::Newtype(1),
            Shape::Tuple(1, 2),
            Shape::Struct {
                field: [Some(1), None]
            },
            Newtype(Newtype(3)),
            Tuple("a", "b"),
            UnitStruct,
            Struct {
                field: 1,
                skipped: Some(2)
            },
            BTreeMap::from([(1_u64, "a"), (2, "b")]),
            BTreeMap::from([('a', 1.5_f32)]),
            b"bytes",
            std::net::Ipv6Addr::LOCALHOST,
            uuid::Uuid::max(),
            json!({"a": [1, -2, 3.5, "x", null, {"b": {}}], "c": u64::MAX}),
        );
    }

    #[test]
    fn nan_and_infinity_are_rejected_in_every_position() {
        for float in [f64::NAN, f64::INFINITY, f64::NEG_INFINITY] {
            for result in serialize_in_every_position(float)
                .into_iter()
                .chain(serialize_in_every_position(float as f32))
            {
                let error = result.unwrap_err();
                assert!(error.to_string().contains("NaN or an infinity"), "{error}");
            }
        }
        for accepted in serialize_in_every_position(1.5_f64)
            .into_iter()
            .chain(serialize_in_every_position(1.5_f32))
        {
            assert!(accepted.unwrap().contains("1.5"));
        }
    }

    #[test]
    fn nan_two_levels_deep_and_as_a_key_is_rejected() {
        let value = HashMap::from([("lines", vec![HashMap::from([("price", f64::NAN)])])]);
        assert!(to_text(&value).is_err());

        struct Keyed;
        impl Serialize for Keyed {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_map([(f64::INFINITY, 1)])
            }
        }
        assert!(error_message(Keyed).contains("NaN or an infinity"));
    }

    #[test]
    fn an_error_swallowed_by_the_application_is_still_reported() {
        struct IgnoresErrors<T>(T);
        impl<T: Serialize> Serialize for IgnoresErrors<T> {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                use serde::ser::SerializeSeq as _;
                let mut list = serializer.serialize_seq(None)?;
                let _ = list.serialize_element(&self.0);
                list.end()
            }
        }
        assert!(error_message(IgnoresErrors(f64::NAN)).contains("NaN"));
        assert!(
            error_message(IgnoresErrors(HashMap::from([(vec![1], 1)]))).contains("a part of it")
        );
        assert_eq!(to_text(&IgnoresErrors(1)).unwrap(), "[1]");
    }

    #[test]
    fn a_failing_serialisation_keeps_its_cause() {
        let error = to_text(&HashMap::from([(vec![1], "a key that is a list")])).unwrap_err();
        assert_eq!(error.to_string(), "it could not be serialised");
        assert_eq!(error.source().unwrap().to_string(), "key must be a string");

        let Error::Validation {
            what,
            reason,
            source,
        } = error.into_validation("the payload")
        else {
            panic!("another kind of error")
        };
        assert_eq!(what, "the payload");
        assert_eq!(reason, "it could not be serialised");
        assert!(
            source
                .unwrap()
                .downcast_ref::<serde_json::Error>()
                .is_some()
        );
    }

    #[test]
    fn integers_beyond_64_bits_keep_every_digit() {
        assert_eq!(to_json(1_u128 << 70), "1180591620717411303424");
        assert_eq!(
            to_json([i128::MIN]),
            "[-170141183460469231731687303715884105728]"
        );
        assert_eq!(
            to_json(Some(u128::MAX)),
            "340282366920938463463374607431768211455"
        );
        assert_eq!(
            to_json((u64::MAX, i64::MIN)),
            "[18446744073709551615,-9223372036854775808]"
        );
    }

    #[test]
    fn raw_text_is_preserved_byte_for_byte() {
        for text in [
            "1e400",
            "1180591620717411303424",
            "0.1000",
            r#"{"b":1, "a":[ 2 ],"b":3}"#,
            r#""\u00e9""#,
        ] {
            assert_eq!(to_text(&raw(text)).unwrap(), text);
            let held = to_text(&in_struct(vec![raw(text)])).unwrap();
            assert_eq!(held, format!("{{\"Größe\":[{text}]}}"));
        }
    }

    #[test]
    fn the_depth_limit_matches_that_of_serde_json() {
        for depth in [
            1,
            MAX_JSON_DEPTH - 1,
            MAX_JSON_DEPTH,
            MAX_JSON_DEPTH + 1,
            MAX_JSON_DEPTH + 2,
        ] {
            let parses = serde_json::from_str::<Value>(&nested(depth)).is_ok();
            assert_eq!(parses, depth <= MAX_JSON_DEPTH);
            let written = to_text(&nested_lists(depth));
            assert_eq!(written.is_ok(), parses, "{depth} lists");
            assert_eq!(
                to_text(&raw(&nested(depth))).is_ok(),
                parses,
                "{depth} lists in raw text"
            );
            assert_eq!(check_depth(&nested(depth), MAX_JSON_DEPTH).is_ok(), parses);
        }
        assert!(
            to_text(&[raw(&nested(MAX_JSON_DEPTH))]).is_err(),
            "raw text nests inside what holds it"
        );
    }

    #[test]
    fn a_raw_number_is_no_deeper_than_another() {
        let around =
            |inner: Value| (1..MAX_JSON_DEPTH).fold(json!([inner]), |inner, _| json!([inner]));
        assert!(to_text(&around(json!(1))).is_ok());

        struct Lists(usize);
        impl Serialize for Lists {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                match self.0 {
                    0 => raw("1e400").serialize(serializer),
                    _ => serializer.collect_seq([Lists(self.0 - 1)]),
                }
            }
        }
        assert!(to_text(&Lists(MAX_JSON_DEPTH)).unwrap().contains("[1e400]"));
        assert!(to_text(&Lists(MAX_JSON_DEPTH + 1)).is_err());
    }

    #[test]
    fn a_hundred_thousand_nested_lists_are_an_error_and_no_crash() {
        let lists = nested_lists(100_000);
        let result = to_text(&lists);
        // Dropping the value would recurse just as deeply and overflow the stack.
        std::mem::forget(lists);
        assert!(result.unwrap_err().to_string().contains("deeper than 127"));
        assert!(to_text(&raw(&nested(100_000))).is_err());
    }

    #[test]
    fn endless_nesting_that_writes_nothing_is_an_error_and_no_crash() {
        #[derive(Clone, Copy)]
        enum Endless {
            Some,
            Newtype,
            Variant,
            Map,
        }
        impl Serialize for Endless {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                match self {
                    Self::Some => serializer.serialize_some(self),
                    Self::Newtype => serializer.serialize_newtype_struct("Endless", self),
                    Self::Variant => {
                        serializer.serialize_newtype_variant("Endless", 0, "Variant", self)
                    }
                    Self::Map => serializer.collect_map([("key", self)]),
                }
            }
        }
        for endless in [
            Endless::Some,
            Endless::Newtype,
            Endless::Variant,
            Endless::Map,
        ] {
            assert!(error_message(endless).contains("deeper than"));
        }
    }

    #[test]
    fn brackets_in_strings_are_not_nesting() {
        let texts = ["[{".repeat(500), "\"[\\{".repeat(500)];
        assert_eq!(to_json(&texts), serde_json::to_string(&texts).unwrap());
        let wide: Vec<Vec<u8>> = vec![vec![]; 500];
        assert!(to_text(&wide).is_ok());
    }

    #[test]
    fn string_literals_are_those_of_serde_json() {
        let all: String = ('\0'..='\u{2100}')
            .chain("\u{fffd}\u{1f407}".chars())
            .collect();
        for text in [
            "",
            "plain",
            "a\"b\\c/d",
            "\n\r\t\u{8}\u{c}\u{1}\u{1f}\u{7f}\0",
            "\"",
            "é\né",
            &all,
        ] {
            let mut out = "kept:".to_owned();
            write_string(&mut out, text);
            assert_eq!(
                out,
                format!("kept:{}", serde_json::to_string(text).unwrap())
            );
        }
    }
}
