//! The JSON form of the times, durations and errors that operators see.
//!
//! Scripts read these forms and the field names through `hare-outbox --json`, so neither may
//! change.

use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use serde::{Serialize, Serializer};

use crate::logs::redaction::redact;
use crate::text::format_time;

type Written<S> = Result<<S as Serializer>::Ok, <S as Serializer>::Error>;

pub(crate) fn time<S: Serializer>(time: &DateTimeUtc, to: S) -> Written<S> {
    format_time(*time).serialize(to)
}

pub(crate) fn optional_time<S: Serializer>(time: &Option<DateTimeUtc>, to: S) -> Written<S> {
    time.map(format_time).serialize(to)
}

pub(crate) fn seconds<S: Serializer>(duration: &Option<Duration>, to: S) -> Written<S> {
    duration.map(|it| it.as_secs_f64()).serialize(to)
}

/// Redacts credentials, because an earlier version may have stored an error with a URL.
pub(crate) fn error<S: Serializer>(error: &str, to: S) -> Written<S> {
    redact(error).serialize(to)
}

pub(crate) fn optional_error<S: Serializer>(error: &Option<String>, to: S) -> Written<S> {
    error.as_deref().map(redact).serialize(to)
}
