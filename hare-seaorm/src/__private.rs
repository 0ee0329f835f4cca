//! Support code for the derive macros and `hare-outbox`. Not public API: it may change at any time.

pub use async_trait::async_trait;
pub use futures_util::future::BoxFuture;
pub use inventory;
pub use sea_orm;
pub use uuid::Uuid;

#[cfg(feature = "dashboard")]
pub use crate::admin::tenant_erasure::erase_tenant;
pub use crate::capture::declaration::template::{
    check_ordering_key, check_tenant_topic, check_topic, ordering_key_pieces, topic_pieces,
};
pub use crate::capture::declaration::{
    json_form, name_of_module, ordering_key_of, outbox_column, topic_of,
};
#[cfg(feature = "testing")]
pub use crate::capture::engine::set_chunk_rows;
pub use crate::capture::{
    AnyEntity, CaptureBehavior, CaptureProfile, CapturedChange, CapturedEntity, ChangeSink, Code,
    Coverage, Declaration, EnvelopeForm, Extensions, JsonForm, OnPool, OperationFormat, Operations,
    Payload, Piece, ProfileFunctions, ProfileLists, Registered, RegisteredOutbox, Strategy,
    builders, hooks, links, refused, value_kind, write,
};
pub use crate::connection::wrapper::{ConnectionWrapper, Wrapped};
use crate::event::topics::TopicPattern;
use crate::event::topics::spelling::KnownTopics;
pub use crate::history::Entity as HistoryEntity;
pub use crate::json::JsonText;
pub use crate::logs::{error_chain, redaction::redact};
pub use crate::outbox::{OutboxEntity, OutboxEvent};
pub use crate::store::sql::conventions::last_error::is_deferral;
pub use crate::text::{format_duration, format_time, pluralize, truncate};
pub use crate::wakeup::OutboxWakeup;
pub use crate::{library_column_getters, unregistered_entity};

/// Detects at compile time whether the entity `E` is an outbox.
///
/// If `E` implements [`OutboxEntity`], `Probe::<E>::IS_OUTBOX` resolves to the inherent constant,
/// which is `true`. Otherwise, it falls back to [`NoOutbox::IS_OUTBOX`], so that trait must be in
/// scope.
#[derive(Debug)]
pub struct Probe<E>(std::marker::PhantomData<fn() -> E>);

impl<E: OutboxEntity> Probe<E> {
    pub const IS_OUTBOX: bool = true;
}

/// Provides the fallback for a [`Probe`] of a type that is not an outbox.
pub trait NoOutbox {
    const IS_OUTBOX: bool = false;
}

impl<E> NoOutbox for Probe<E> {}

/// Checks that the table of `admin` exists and has the columns of an outbox.
///
/// # Errors
/// Returns [`Error::Config`](crate::Error::Config) if the check fails. Also returns an error if the
/// database's catalog cannot be read.
#[cfg(feature = "dashboard")]
pub async fn require_table(admin: &crate::admin::OutboxAdmin) -> Result<(), crate::Error> {
    admin.require_table().await
}

/// Returns whether the outbox of `admin` has a subscription.
///
/// # Errors
/// Returns an error if a topic pattern is invalid or a query fails.
#[cfg(feature = "dashboard")]
pub async fn has_subscriptions(admin: &crate::admin::OutboxAdmin) -> Result<bool, crate::Error> {
    Ok(!admin.each_subscription().await?.is_empty())
}

/// Like `OutboxAdmin::retry_waiting`, but also returns whether the retry has been recorded, so that
/// relays probe their unavailable receivers.
///
/// # Errors
/// Returns an error if a topic pattern is invalid or a statement fails.
#[cfg(feature = "dashboard")]
pub async fn retry_and_probe(
    admin: &crate::admin::OutboxAdmin,
) -> Result<(u64, bool), crate::Error> {
    let retried = admin.retry_and_probe().await?;
    Ok((retried.events, retried.is_recorded))
}

/// Returns whether `topic` matches one of the valid `patterns`.
pub fn matches_any(patterns: &[impl AsRef<str>], topic: &str) -> bool {
    let parse = |text| TopicPattern::parse_stored(AsRef::<str>::as_ref(text));
    patterns.iter().flat_map(parse).any(|it| it.matches(topic))
}

/// Returns the topic or prefix pattern of the `known` topics that is probably meant by `typed`.
pub fn correct_topic(typed: &str, known: impl IntoIterator<Item = String>) -> Option<String> {
    let known = KnownTopics::from_iter(known);
    known.correction(typed).map(ToString::to_string)
}
