//! Parses and compares images. An *image* is the JSON object in which an event records a row.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

use crate::json::JsonText;

/// The members of a JSON object, usually a row's values by field name. The values stay unparsed, so
/// that long numbers keep all their digits.
pub(in crate::history) type Image = BTreeMap<String, Box<RawValue>>;

/// Parses a JSON object into its members. The result is empty if `text` is `None` or not an object.
pub(in crate::history) fn parse_object(text: Option<&JsonText>) -> Image {
    text.and_then(|text| text.parse().ok()).unwrap_or_default()
}

pub(in crate::history) fn to_json_text(value: &RawValue) -> JsonText {
    JsonText::from_trusted(value.get().to_owned())
}

/// Returns true if two JSON texts are equal apart from whitespace, member order and string escapes.
///
/// PostgreSQL keeps the whitespace of a `json` value and reorders the members of a `jsonb` value,
/// so equal documents can have different texts. Numbers are compared as text, because parsing could
/// round them.
pub(in crate::history) fn json_eq(a: &RawValue, b: &RawValue) -> bool {
    let (a, b) = (a.get(), b.get());
    if a == b {
        return true;
    }
    match (a.as_bytes().first(), b.as_bytes().first()) {
        (Some(b'{'), Some(b'{')) => parse_both::<Image>(a, b).is_some_and(|(a, b)| {
            a.keys().eq(b.keys()) && a.values().zip(b.values()).all(|(a, b)| json_eq(a, b))
        }),
        (Some(b'['), Some(b'[')) => parse_both::<Vec<Box<RawValue>>>(a, b).is_some_and(|(a, b)| {
            a.len() == b.len() && a.iter().zip(&b).all(|(a, b)| json_eq(a, b))
        }),
        (Some(b'"'), Some(b'"')) => parse_both::<String>(a, b).is_some_and(|(a, b)| a == b),
        _ => false,
    }
}

/// Parses two JSON texts as `T`. Returns `None` if either does not parse.
fn parse_both<T: DeserializeOwned>(a: &str, b: &str) -> Option<(T, T)> {
    Some((serde_json::from_str(a).ok()?, serde_json::from_str(b).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_comparison_ignores_formatting_but_not_digits() {
        let same = |one: &str, other: &str| {
            let raw = |text: &str| RawValue::from_string(text.to_owned()).unwrap();
            json_eq(&raw(one), &raw(other))
        };
        assert!(same(
            r#"{"a":[1,"\u00e4"],"b":null}"#,
            r#"{"b": null, "a": [1, "ä"]}"#
        ));
        assert!(!same("123456789012345678901", "123456789012345678902"));
        for (one, other) in [
            ("1", r#""1""#),
            ("[1]", "[1,2]"),
            ("[1,2]", "[2,1]"),
            (r#"{"a":1}"#, r#"{"b":1}"#),
            ("null", "0"),
        ] {
            assert!(!same(one, other) && !same(other, one), "{one} {other}");
        }
    }
}
