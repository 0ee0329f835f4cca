//! The tenant of an event, in its headers and in its topic.
//!
//! A tenant is identified by its text, so `7` and `"7"` are the same. In a topic, it is a
//! *segment*: that text, percent-encoded.
//!
//! Invariant: only the library sets the two headers, so a copy of another event's headers gives an
//! event no tenant. `capture/engine/single_statement/tenant.rs` builds the same texts in SQL.

use std::any::type_name;
use std::collections::BTreeSet;
use std::str::FromStr;

use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use sea_orm::Value;
use sea_orm::sea_query::ArrayType;
use serde_json::json;

use super::stored_headers::find_header;
use super::topics::quote;
use crate::error::Error;
use crate::json::{column_value, nullable_text};

/// The header that contains the tenant of a change or a custom event, as a string.
///
/// It passes a `forward_headers` list, except that a webhook with a list must name it. The library
/// ignores it among your own headers, so call [`OutboxMessage::tenant`] instead.
///
/// [`OutboxMessage::tenant`]: crate::OutboxMessage::tenant
pub const TENANT_HEADER: &str = "hare-outbox-tenant";

/// The header with the byte offset of the segment in the topic. A change with the default template
/// does without it.
pub(crate) const POSITION_HEADER: &str = "hare-outbox-tenant-at";

/// Stands for the segment in the topic of a custom event.
pub(crate) const PLACEHOLDER: &str = "{tenant}";

/// The segment of a NULL tenant. No tenant has it, because `~` is encoded.
pub(crate) const NO_TENANT: &str = "~none";

/// The namespaces for which this process has created `TenantTopics`.
pub(crate) static NAMESPACES: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

/// Returns the segment that `topic` has in `namespace`.
pub(crate) fn segment_after<'t>(topic: &'t str, namespace: &str) -> Option<&'t str> {
    let rest = topic.strip_prefix(namespace)?.strip_prefix('.')?;
    Some(rest.split_once('.')?.0)
}

/// Returns the segment of `tenant`, which contains no separator and no wildcard.
pub(crate) fn segment(tenant: Option<&str>) -> String {
    const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');
    tenant.map_or_else(
        || NO_TENANT.to_owned(),
        |text| utf8_percent_encode(text, ENCODED).to_string(),
    )
}

/// Returns the tenant that `segment` stands for.
pub(crate) fn from_segment(segment: &str) -> Option<String> {
    let text = percent_decode_str(segment).decode_utf8_lossy();
    (segment != NO_TENANT).then(|| unpadded(&text).to_owned())
}

/// Returns true if no segment contains `character`.
pub(crate) fn is_separator(character: char) -> bool {
    !character.is_ascii_alphanumeric() && !"-_%~".contains(character)
}

/// Removes the spaces with which PostgreSQL [pads] a `char(n)` column.
///
/// [pads]: https://www.postgresql.org/docs/current/datatype-character.html
pub(crate) fn unpadded(text: &str) -> &str {
    text.trim_end_matches(' ')
}

/// Returns the tenant that a column's `value` stands for, or `None` for NULL.
pub(crate) fn of_column(value: &Value) -> Result<Option<String>, Error> {
    Ok(nullable_text(value, "the tenant")?.map(|text| unpadded(&text).to_owned()))
}

/// Like [`of_column`], for an argument. It refuses padding, because a customer who has registered
/// as `acme ` must not get the events of `acme`.
pub(crate) fn of_argument(value: &Value) -> Result<Option<String>, Error> {
    match nullable_text(value, "the tenant")? {
        Some(text) if text.ends_with(' ') => Err(Error::validation(
            format!("the tenant {}", quote(&text)),
            "it ends with a space, which does not tell tenants apart; if that is the padding of a \
             `char` column, trim it",
        )),
        text => Ok(text),
    }
}

/// Like [`of_argument`], but also refuses NULL.
pub(crate) fn required(value: &Value) -> Result<String, Error> {
    of_argument(value)?.ok_or_else(|| Error::validation("the tenant", "it is NULL; pass its id"))
}

/// Returns the value of the type `kind` that has this text, if there is one.
pub(crate) fn to_value(text: &str, kind: &ArrayType) -> Option<Value> {
    let decode = |json: &str| column_value(json, kind, false, false);
    decode(&json!(text).to_string()).or_else(|| decode(text))
}

/// Converts a tenant to the caller's type.
pub(crate) fn parse<T: FromStr>(tenant: Option<String>) -> Result<Option<T>, Error> {
    let convert = |text: String| {
        text.parse().map_err(|_| {
            let reason = format!("it is not a `{}`; use its type", type_name::<T>());
            Error::cannot(format!("read the tenant {}", quote(&text)), reason)
        })
    };
    tenant.map(convert).transpose()
}

/// Returns the tenant in the JSON text of an event's `headers`.
pub(crate) fn read(headers: &str) -> Option<String> {
    serde_json::from_str(find_header(headers, TENANT_HEADER)?).ok()
}

/// Returns whether `name` is one of the two headers, ignoring ASCII case.
pub(crate) fn is_tenant_header(name: &str) -> bool {
    name.eq_ignore_ascii_case(TENANT_HEADER) || name.eq_ignore_ascii_case(POSITION_HEADER)
}

/// Adds the two headers to the start of `headers`, which is a compact JSON object.
pub(crate) fn stamp(headers: &mut String, tenant: Option<&str>, position: Option<usize>) {
    let position = position.map(|offset| offset.to_string());
    for (name, value) in [
        (POSITION_HEADER, position.as_deref()),
        (TENANT_HEADER, tenant),
    ] {
        if let Some(value) = value {
            let comma = if headers == "{}" { "" } else { "," };
            headers.insert_str(1, &format!("\"{name}\":{}{comma}", json!(value)));
        }
    }
}

/// Joins the parts of a topic around its segment, without the separator after it, or else the one
/// before it.
pub(crate) fn without_segment(start: &str, end: &str) -> String {
    if end.is_empty() {
        return start.strip_suffix(is_separator).unwrap_or(start).to_owned();
    }
    format!("{start}{}", end.strip_prefix(is_separator).unwrap_or(end))
}

/// Returns the segment of `topic`, if that is between `start` and `end`.
pub(crate) fn segment_between<'t>(topic: &'t str, start: &str, end: &str) -> Option<&'t str> {
    let segment = topic.strip_prefix(start)?.strip_suffix(end)?;
    (!segment.contains(is_separator)).then_some(segment)
}

/// Returns the segment that `topic` has in the place of the [`PLACEHOLDER`] of `template`.
pub(crate) fn segment_in<'t>(topic: &'t str, template: &str) -> Option<&'t str> {
    let (start, end) = template.split_once(PLACEHOLDER)?;
    segment_between(topic, start, end)
}

/// Returns whether `topic` is that of a custom event's `template`. That includes the topic from
/// before the template had a [`PLACEHOLDER`].
pub(crate) fn has_template(topic: &str, template: &str) -> bool {
    match template.split_once(PLACEHOLDER) {
        Some((start, end)) => {
            segment_between(topic, start, end).is_some() || topic == without_segment(start, end)
        }
        None => topic == template,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tenant_is_one_segment_that_no_other_tenant_has() {
        for (tenant, expected) in [
            ("-7", "-7"),
            ("Acme_1", "Acme_1"),
            ("a.b", "a%2Eb"),
            ("a%2Eb", "a%252Eb"),
            ("*?", "%2A%3F"),
            (" é", "%20%C3%A9"),
            ("", ""),
            ("null", "null"),
            ("~none", "%7Enone"),
        ] {
            assert_eq!(segment(Some(tenant)), expected);
            assert_eq!(from_segment(expected).as_deref(), Some(tenant));
            assert!(!expected.contains(is_separator));
        }
        assert_eq!(segment(None), "~none");
        assert_eq!(from_segment("~none"), None);
    }

    #[test]
    fn a_template_has_its_tenants_topics_and_its_former_one() {
        for (template, topic, expected) in [
            ("pay.{tenant}.charge", "pay.a%2Eb.charge", true),
            ("pay.{tenant}.charge", "pay.charge", true),
            ("pay.{tenant}.charge", "pay.7.refund.charge", false),
            ("pay.charge.{tenant}", "pay.charge", true),
            ("pay.charge", "pay.charge.7", false),
        ] {
            assert_eq!(has_template(topic, template), expected, "{topic}");
        }
    }
}
