//! Converts an event into a Kafka record.

use std::any::{Any, type_name};
use std::borrow::Cow;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};

use rdkafka::message::{Header, OwnedHeaders};

use super::client::is_valid_topic;
use crate::delivery::cloud_events::Content;
use crate::delivery::{DeliveryError, HeaderNames, panic_text};
use crate::outbox::OutboxEvent;

/// The key, value and headers of a Kafka message, which the function passed to
/// [`KafkaDelivery::encode_with`](super::KafkaDelivery::encode_with) can change.
#[derive(Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct KafkaRecord {
    /// The key, which selects the partition. Initially the ordering key, unless that is missing or
    /// empty.
    pub key: Option<Vec<u8>>,
    /// The value, or `None` for a tombstone. Initially the payload, or the data of a CloudEvent in
    /// binary mode.
    pub value: Option<Vec<u8>>,
    /// The names and values of the headers. Initially the event's forwarded headers and the
    /// library's. Keep the event id, which consumers need to detect duplicates.
    pub headers: Vec<(String, Vec<u8>)>,
}

impl fmt::Debug for KafkaRecord {
    /// Shows only sizes, because the contents can be personal data.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KafkaRecord")
            .field("key_bytes", &self.key.as_ref().map(Vec::len))
            .field("value_bytes", &self.value.as_ref().map(Vec::len))
            .field("headers", &self.headers.len())
            .finish()
    }
}

/// A message that is ready to send. Without a [`Hook`], it borrows from the event.
pub(super) struct EncodedRecord<'a> {
    pub(super) key: Option<Cow<'a, [u8]>>,
    pub(super) value: Option<Cow<'a, [u8]>>,
    pub(super) headers: OwnedHeaders,
}

/// The function passed to `encode_with`.
pub(super) type Hook<M> =
    Box<dyn Fn(&M, &mut KafkaRecord) -> Result<(), DeliveryError> + Send + Sync>;

/// The options of `KafkaDelivery` that determine how an event becomes an [`EncodedRecord`].
#[derive(Default)]
pub(super) struct RecordEncoder {
    /// A [`Hook`]. Its type is erased, because `KafkaDelivery` is not generic over the outbox.
    pub(super) hook: Option<Box<dyn Any + Send + Sync>>,
    pub(super) names: HeaderNames,
    /// Whether CloudEvents are sent in binary mode, with their data as the value and their
    /// attributes as headers.
    pub(super) binary_cloud_events: bool,
}

impl RecordEncoder {
    /// Returns the hook, if there is one, or an error message if it is for another outbox.
    pub(super) fn hook<M: OutboxEvent>(&self) -> Result<Option<&Hook<M>>, String> {
        let Some(hook) = &self.hook else {
            return Ok(None);
        };
        hook.downcast_ref().map(Some).ok_or_else(|| {
            format!(
                "the `encode_with` function of `KafkaDelivery` is for another outbox: it must \
                 take `&{}`",
                type_name::<M>()
            )
        })
    }

    /// Builds the record for `event`. Fails if its topic or its stored headers are invalid, or if
    /// the hook fails.
    pub(super) fn encode<'a, M: OutboxEvent>(
        &'a self,
        event: &'a M,
        topic: &str,
    ) -> Result<EncodedRecord<'a>, DeliveryError> {
        if !is_valid_topic(topic) {
            return Err(DeliveryError::failed(format!(
                "`{topic:.300}` is not a valid Kafka topic: use 1 to 249 ASCII letters, digits, dots, \
                 underscores and hyphens, or set the `topic` of `KafkaDelivery`"
            )));
        }
        let content = Content::of(event.payload().as_str(), self.binary_cloud_events);
        let mut pairs = self.names.headers_of(event)?;
        if content.is_cloud_event {
            pairs.retain(|(name, _)| !name.eq_ignore_ascii_case("content-type"));
            pairs.push(("content-type".to_owned(), content.content_type.into_owned()));
            let attributes = content.attributes.into_iter();
            pairs.extend(attributes.map(|(name, value)| (format!("ce_{name}"), value)));
        }
        let key = event
            .ordering_key()
            .filter(|key| !key.is_empty())
            .map(str::as_bytes);
        let value = match content.body {
            Cow::Borrowed(text) => Cow::Borrowed(text.as_bytes()),
            Cow::Owned(text) => Cow::Owned(text.into_bytes()),
        };
        let headers = pairs
            .into_iter()
            .map(|(name, value)| (name, value.into_bytes()));
        let Some(hook) = self.hook::<M>().map_err(DeliveryError::failed)? else {
            return Ok(EncodedRecord {
                key: key.map(Cow::Borrowed),
                value: Some(value),
                headers: to_kafka_headers(headers),
            });
        };
        let mut record = KafkaRecord {
            key: key.map(Vec::from),
            value: Some(value.into_owned()),
            headers: headers.collect(),
        };
        // An uncaught panic would fail every event of the batch.
        catch_unwind(AssertUnwindSafe(|| hook(event, &mut record)))
            .map_err(|panic| DeliveryError::failed(panic_text(&*panic)))??;
        Ok(EncodedRecord {
            key: record.key.map(Cow::Owned),
            value: record.value.map(Cow::Owned),
            headers: to_kafka_headers(record.headers),
        })
    }
}

fn to_kafka_headers(pairs: impl IntoIterator<Item = (String, Vec<u8>)>) -> OwnedHeaders {
    let mut headers = OwnedHeaders::new();
    for (name, value) in pairs {
        headers = headers.insert(Header {
            key: &name,
            value: Some(value.as_slice()),
        });
    }
    headers
}
