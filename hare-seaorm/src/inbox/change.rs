//! Deserialises the payload of a captured change on the consumer's side.

use std::collections::BTreeMap;

use derive_where::derive_where;
use sea_orm::prelude::DateTimeUtc;
use serde::de::{DeserializeOwned, Deserializer, Error as _};
use serde::{Deserialize, de};
use serde_json::value::RawValue;

use crate::capture::{Operation, OperationFormat, SNAPSHOT};
use crate::store::history::ERASED_FIELDS;

/// A captured change, deserialised from an event's payload by a consumer.
///
/// The payload is either an *envelope*, the JSON object that describes a change, or a CloudEvent
/// that contains an envelope. The envelope's `operation` can be in either [`OperationFormat`].
///
/// `T` is the consumer's own type, so the consumer does not need the producer's entity. Declare a
/// struct with the columns that you use, named after the producer's fields. Use `Option` or
/// `#[serde(default)]` for a column that may be absent: one that was added recently, or one that
/// the producer omits with `sensitive`, `fields` or `exclude`. A replayed event can also lack
/// [erased fields](Self::erased_fields). Use
/// [`json::from_column`](crate::json::from_column) for columns whose JSON form differs from
/// serde's: bytes, decimals, floats that may be NaN or infinite, and active enums.
///
/// ```
/// use hare_seaorm::capture::Operation;
/// use hare_seaorm::inbox::ReceivedChange;
/// use sea_orm::prelude::Decimal;
///
/// #[derive(serde::Deserialize)]
/// struct Loan {
///     status: String,
///     #[serde(deserialize_with = "hare_seaorm::json::from_column")]
///     fee: Decimal,
///     note: Option<String>, // not in every event
/// }
///
/// let body = r#"{
///     "model": "library.Loan", "operation": "update", "pk": 7, "changed": ["status"],
///     "before": null, "after": {"id": 7, "status": "returned", "fee": "12.50"},
///     "occurred_at": "2026-12-01T12:00:00+00:00", "actor": 17
/// }"#;
/// let change: ReceivedChange<Loan> = serde_json::from_str(body)?;
/// assert_eq!((change.model.as_str(), change.operation), ("library.Loan", Operation::Update));
/// assert_eq!((change.pk::<i32>()?, change.extension::<i32>("actor")?), (7, Some(17)));
/// let loan = change.after.expect("an update has `after` unless the payload is `keys`");
/// assert_eq!((loan.status.as_str(), loan.fee.to_string().as_str(), loan.note), ("returned", "12.50", None));
/// # Ok::<(), serde_json::Error>(())
/// ```
///
/// Deserialise it with serde_json, from a string or from bytes. An error about a member of the
/// envelope names that member but never includes its value.
///
/// # In a handler
///
/// A [typed handler](crate::Subscription::typed) can take it, to process the messages of another
/// service that you [enqueue](crate::outbox::enqueue()) locally. List the subscription's
/// [`topics`](crate::Subscription::topics), or the relay does not start.
///
/// The handler gets every event of those topics, whatever its label. An event that is not a change,
/// or does not fit `T`, is a failed attempt. Conditions, `default_value` and `upcast` do not apply,
/// so test the change in the handler, and convert old rows in `Deserialize`. To read the event's
/// headers, take the outbox's model instead and parse its payload.
#[doc(alias = "envelope", alias = "CDC", alias = "change event")]
#[derive(Clone)]
#[derive_where(Debug)] // omits the row, to keep column values out of logs
#[non_exhaustive]
pub struct ReceivedChange<T> {
    /// The label of the row's entity, such as `library.Loan`.
    pub model: String,
    /// The kind of write. A [snapshot](Self::is_snapshot) is reported as an insert.
    pub operation: Operation,
    /// Whether this is a snapshot of an existing row, emitted by a
    /// [`backfill`](crate::capture::backfill).
    ///
    /// The consumer may already have the row, so handle a snapshot as an upsert.
    #[derive_where(skip)]
    pub is_snapshot: bool,
    /// The columns that the producer's update set. `None` for an insert or a delete.
    pub changed: Option<Vec<String>>,
    /// The row before the change.
    ///
    /// An update has it if the producer uses `payload = "before_and_after"`. A delete has it unless
    /// the payload is `"keys"`.
    #[derive_where(skip)]
    pub before: Option<T>,
    /// The row after the change. An insert or an update has it unless the payload is `"keys"`.
    #[derive_where(skip)]
    pub after: Option<T>,
    /// The time of the write, according to the producer's clock. It does not determine the order of
    /// events.
    pub occurred_at: DateTimeUtc,
    /// The event id to pass to [`Inbox::process_once`](super::Inbox::process_once), if the payload
    /// is a CloudEvent.
    ///
    /// For a plain envelope this field is `None`, and the id is in the header
    /// `hare-outbox-event-id`. If the change is a handler's [argument](Self#in-a-handler), the
    /// field has the event's idempotency key instead, or else its id.
    pub event_id: Option<String>,
    /// The members of the envelope that are not parsed into another field: the primary key and any
    /// extensions.
    #[derive_where(skip)]
    remaining: Members,
}

impl<T> ReceivedChange<T> {
    /// Returns the row after the change, or the row before it for a delete.
    ///
    /// Returns `None` if the producer uses `payload = "keys"`.
    pub fn row(&self) -> Option<&T> {
        self.after.as_ref().or(self.before.as_ref())
    }

    /// Deserialises the row's primary key. For a composite key, use a struct or a map.
    ///
    /// # Errors
    ///
    /// Returns an error if the key cannot be deserialised as `K`.
    #[doc(alias = "primary_key")]
    pub fn pk<K: DeserializeOwned>(&self) -> serde_json::Result<K> {
        match self.remaining.get(PK) {
            Some(raw) => parse_member(PK, raw),
            None => Err(de::Error::missing_field(PK)),
        }
    }

    /// Deserialises the value that the producer's `extend` function added under `key`.
    ///
    /// Returns `None` if there is no such value.
    ///
    /// # Errors
    ///
    /// Returns an error if the value cannot be deserialised as `X`.
    pub fn extension<X: DeserializeOwned>(&self, key: &str) -> serde_json::Result<Option<X>> {
        let raw = self.remaining.get(key).filter(|_| key != PK);
        raw.map(|raw| parse_member(key, raw)).transpose()
    }

    /// Returns the fields that [`erase_column`](crate::history::erase_column) has removed from the
    /// event. The row had its own value for each, so do not store one as `NULL`.
    pub fn erased_fields(&self) -> Vec<String> {
        self.extension(ERASED_FIELDS)
            .ok()
            .flatten()
            .unwrap_or_default()
    }

    /// Replaces the rows with values of another type.
    pub(crate) fn with_rows<U>(self, before: Option<U>, after: Option<U>) -> ReceivedChange<U> {
        ReceivedChange {
            model: self.model,
            operation: self.operation,
            is_snapshot: self.is_snapshot,
            changed: self.changed,
            before,
            after,
            occurred_at: self.occurred_at,
            event_id: self.event_id,
            remaining: self.remaining,
        }
    }
}

/// The name of the envelope member that holds the primary key.
const PK: &str = "pk";

/// The members of a JSON object by name, with their values still unparsed.
pub(crate) type Members = BTreeMap<String, Box<RawValue>>;

impl<'de, T: DeserializeOwned> Deserialize<'de> for ReceivedChange<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let members = Members::deserialize(deserializer).map_err(|error| {
            // If the payload is a string or a number, serde's message quotes it. Replace the
            // message to keep the payload out of logs.
            if error.to_string().starts_with("invalid type: ") {
                D::Error::custom("the payload is not a JSON object")
            } else {
                error
            }
        })?;
        Self::from_members(members).map_err(D::Error::custom)
    }
}

impl<T: DeserializeOwned> ReceivedChange<T> {
    /// Builds a change from the members of an envelope, or of a CloudEvent that contains one.
    fn from_members(mut members: Members) -> serde_json::Result<Self> {
        let mut event_id = None;
        // Only a CloudEvent has `specversion`.
        if members.contains_key("specversion") {
            event_id = Some(take_required(&mut members, "id")?);
            members = take_required(&mut members, "data")?;
        }
        let operation_name: String = take_required(&mut members, "operation")?;
        let is_snapshot = operation_name == SNAPSHOT;
        let operation = if is_snapshot {
            Some(Operation::Insert)
        } else {
            OperationFormat::parse(&operation_name)
        };
        let change = Self {
            model: take_required(&mut members, "model")?,
            operation: operation.ok_or_else(|| {
                serde_json::Error::custom(
                    "`operation` must be `insert`, `update`, `delete`, their past tense, or `snapshot`",
                )
            })?,
            is_snapshot,
            changed: take_optional(&mut members, "changed")?,
            before: take_optional(&mut members, "before")?,
            after: take_optional(&mut members, "after")?,
            occurred_at: take_required::<Timestamp>(&mut members, "occurred_at")?.0,
            event_id,
            remaining: members,
        };
        if !change.remaining.contains_key(PK) {
            return Err(de::Error::missing_field(PK));
        }
        Ok(change)
    }
}

/// A timestamp in the JSON format of captured columns.
#[derive(Deserialize)]
struct Timestamp(#[serde(deserialize_with = "crate::json::from_column")] DateTimeUtc);

/// Removes the member `key` and deserialises it. Fails if it is absent.
fn take_required<V: DeserializeOwned>(
    members: &mut Members,
    key: &'static str,
) -> serde_json::Result<V> {
    match members.remove(key) {
        Some(raw) => parse_member(key, &raw),
        None => Err(de::Error::missing_field(key)),
    }
}

/// Removes the member `key` and deserialises it. Returns `None` if it is absent or null.
fn take_optional<V: DeserializeOwned>(
    members: &mut Members,
    key: &str,
) -> serde_json::Result<Option<V>> {
    members
        .remove(key)
        .map_or(Ok(None), |raw| parse_member(key, &raw))
}

/// Deserialises the value of the member `key`. An error names the member but omits its value.
fn parse_member<V: DeserializeOwned>(key: &str, raw: &RawValue) -> serde_json::Result<V> {
    serde_json::from_str(raw.get())
        .map_err(|error| de::Error::custom(format_args!("`{key}`: {}", redacted_message(&error))))
}

/// Returns serde's error message without the offending value, which must stay out of logs.
pub(crate) fn redacted_message(error: &serde_json::Error) -> String {
    let text = error.to_string();
    for prefix in ["invalid type: ", "invalid value: ", "unknown variant "] {
        if text.starts_with(prefix) {
            // The message looks like `invalid type: string "abc", expected u8`. Keep only the
            // prefix and the `, expected u8` part. Search from the end, because the quoted value
            // may contain ", expected " too.
            let expected = text.rfind(", expected ").map_or("", |index| &text[index..]);
            return format!("{}{expected}", prefix.trim_end_matches([':', ' ']));
        }
    }
    // Keep the messages that quote no value, such as "missing field `status`". Replace any other
    // message, because it may quote a value.
    let safe_prefixes = [
        "missing field ",
        "unknown field ",
        "duplicate field ",
        "invalid length ",
        crate::json::COLUMN_ERROR_PREFIX,
    ];
    if safe_prefixes.iter().any(|prefix| text.starts_with(prefix)) {
        return text;
    }
    let line = error.line();
    let column = error.column();
    format!("invalid value at line {line} column {column}")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[derive(Debug, PartialEq, Deserialize)]
    struct Loan {
        status: String,
        #[serde(default)]
        days: u8,
    }

    fn envelope() -> serde_json::Value {
        json!({
            "model": "library.Loan", "operation": "update", "pk": {"branch": 1, "number": 2}, "changed": ["status"],
            "before": {"status": "open", "days": 3}, "after": {"status": "lost", "title": "unknown here"},
            "occurred_at": "2026-12-01T12:00:00.000005+00:00", "actor": 17,
        })
    }

    fn read(body: &serde_json::Value) -> serde_json::Result<ReceivedChange<Loan>> {
        serde_json::from_str(&body.to_string())
    }

    /// Returns the error message for an envelope whose member `key` is set to `value`.
    fn error_with(key: &str, value: serde_json::Value) -> String {
        let mut body = envelope();
        body[key] = value;
        read(&body).unwrap_err().to_string()
    }

    #[test]
    fn an_envelope_is_read_into_the_receivers_type() {
        let change = read(&envelope()).unwrap();
        let loan = |status: &str, days| Loan {
            status: status.to_owned(),
            days,
        };
        assert_eq!(change.model, "library.Loan");
        assert_eq!(change.operation, Operation::Update);
        assert_eq!(change.changed.as_deref(), Some(&["status".to_owned()][..]));
        assert_eq!(change.before, Some(loan("open", 3)));
        assert_eq!(change.after, Some(loan("lost", 0)));
        assert_eq!(change.row(), change.after.as_ref());
        assert_eq!(change.occurred_at.timestamp_subsec_micros(), 5);
        assert_eq!(change.pk::<BTreeMap<String, i32>>().unwrap()["number"], 2);
        assert_eq!(change.extension::<i32>("actor").unwrap(), Some(17));
        assert_eq!(change.extension::<i32>("nobody").unwrap(), None);
        assert_eq!(change.extension::<i32>("pk").unwrap(), None);
        assert_eq!(change.event_id, None);
    }

    #[test]
    fn images_may_be_null_or_absent() {
        let mut body = envelope();
        body["before"] = json!(null);
        assert_eq!(read(&body).unwrap().before, None);
        let keys = body.as_object_mut().unwrap();
        keys.remove("before");
        keys.remove("after");
        assert_eq!(read(&body).unwrap().row(), None);
    }

    #[test]
    fn a_payload_that_is_not_an_object_is_not_quoted() {
        for body in [json!("secret"), json!(765_432)] {
            let text = read(&body).unwrap_err().to_string();
            assert_eq!(text, "the payload is not a JSON object");
        }
    }

    #[test]
    fn a_cloud_event_is_unwrapped() {
        let body = json!({"specversion": "1.0", "id": "event-1", "source": "/library/Loan", "data": envelope()});
        let change = read(&body).unwrap();
        assert_eq!(change.event_id.as_deref(), Some("event-1"));
        assert_eq!(change.operation, Operation::Update);
        assert_eq!(change.extension::<String>("source").unwrap(), None);
    }

    #[test]
    fn an_error_names_the_member_and_omits_its_value() {
        assert!(
            error_with("after", json!({"days": 1})).starts_with("`after`: missing field `status`")
        );
        let text = error_with("after", json!({"status": "x", "days": "secret, expected "}));
        assert!(
            text.starts_with("`after`: invalid type, expected u8"),
            "{text}"
        );
        for (key, value) in [
            ("after", json!({"status": "x", "days": 765_432})),
            ("operation", json!("secret")),
            ("occurred_at", json!("secret")),
            ("changed", json!("secret")),
        ] {
            let text = error_with(key, value);
            assert!(
                text.contains(key) && !text.contains("secret") && !text.contains("765"),
                "{text}"
            );
        }
        let mut body = envelope();
        body.as_object_mut().unwrap().remove("pk");
        let text = read(&body).unwrap_err().to_string();
        assert!(text.starts_with("missing field `pk`"), "{text}");
        assert!(!format!("{:?}", read(&envelope()).unwrap()).contains("lost"));
        let error = read(&envelope())
            .unwrap()
            .extension::<bool>("actor")
            .unwrap_err();
        assert!(
            error
                .to_string()
                .starts_with("`actor`: invalid type, expected a boolean"),
            "{error}"
        );
    }
}
