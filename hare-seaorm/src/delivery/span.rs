//! The `tracing` spans of deliveries.
//!
//! Their fields follow OpenTelemetry's semantic conventions for messaging spans
//! (<https://opentelemetry.io/docs/specs/semconv/messaging/messaging-spans/>). The span kind is
//! `client`, because a message carries the writer's trace context and not that of the send. The
//! conventions reserve `producer` for the span whose context is in the message.
//!
//! Integers are recorded as `i64`, the only integer type that OpenTelemetry has.
//!
//! Invariant: a span contains no payload and no error message. Tested in
//! `tests/relay/telemetry.rs`.

use itertools::Itertools;
use tracing::field::Empty;
use tracing::{Span, info_span};

use super::DeliveryError;
use super::batch::DeliveryResult;
use crate::outbox::OutboxEvent;

/// The value of `messaging.system`. The spans describe the outbox's topics and event ids, which a
/// transport can map to other names.
const MESSAGING_SYSTEM: &str = "hare_seaorm";

/// Creates the span for the send of one event.
pub(super) fn for_event(event: &impl OutboxEvent) -> Span {
    let span = info_span!(
        // Users' filters can refer to this target, so it must not change.
        "hare.deliver",
        sequence = event.sequence(),
        event_id = %event.id(),
        topic = event.topic(),
        "otel.kind" = "client",
        "messaging.system" = MESSAGING_SYSTEM,
        "messaging.operation.name" = "deliver",
        "messaging.operation.type" = "send",
        "messaging.destination.name" = event.topic(),
        "messaging.message.id" = %event.id(),
        "messaging.message.body.size" = event.payload().as_str().len() as i64,
        "otel.status_code" = Empty,
        "error.type" = Empty
    );
    if !span.is_disabled() {
        link_to_writer(&span, event);
    }
    span
}

/// Creates the span for one call of a delivery.
pub(super) fn for_batch<M: OutboxEvent>(events: &[M]) -> Span {
    let span = info_span!(
        "hare.deliver_batch",
        "otel.kind" = "client",
        "messaging.system" = MESSAGING_SYSTEM,
        "messaging.operation.name" = "deliver_batch",
        "messaging.operation.type" = "send",
        "messaging.destination.name" = Empty,
        "messaging.batch.message_count" = events.len() as i64,
        "otel.status_code" = Empty,
        "error.type" = Empty
    );
    if span.is_disabled() {
        return span;
    }
    if let Ok(topic) = events.iter().map(|event| event.topic()).all_equal_value() {
        span.record("messaging.destination.name", topic);
    }
    for event in events {
        link_to_writer(&span, event);
    }
    span
}

/// Marks `span` as failed if any of `results` is a failure, with the type of the first one.
///
/// An event that was never sent is not a failure.
pub(super) fn record_results(span: &Span, results: &[DeliveryResult]) {
    if span.is_disabled() {
        return;
    }
    let mut errors = results.iter().filter_map(|result| result.as_ref().err());
    if let Some(error) = errors.find(|error| !error.is_not_started()) {
        span.record("otel.status_code", "error");
        span.record("error.type", error_type(error));
    }
}

/// Returns the name of the constructor that created `error`.
fn error_type(error: &DeliveryError) -> &'static str {
    if error.is_busy() {
        "busy"
    } else if error.is_unavailable() {
        "unavailable"
    } else if error.is_throttled() {
        "throttled"
    } else {
        "failed"
    }
}

#[cfg(feature = "tracing-context")]
use links::link_to_writer;

#[cfg(not(feature = "tracing-context"))]
fn link_to_writer(_: &Span, _: &impl OutboxEvent) {}

#[cfg(feature = "tracing-context")]
mod links {
    use itertools::Itertools;
    use opentelemetry::KeyValue;
    use opentelemetry::trace::{SpanContext, SpanId, TraceFlags, TraceId, TraceState};
    use serde::Deserialize;
    use tracing::Span;
    use tracing_opentelemetry::OpenTelemetrySpanExt;

    use crate::outbox::OutboxEvent;

    /// The trace headers that `context.rs` adds to an event.
    #[derive(Deserialize)]
    struct TraceHeaders {
        traceparent: String,
        /// Users can set any JSON value, which must not invalidate `traceparent`.
        #[serde(default)]
        tracestate: serde_json::Value,
    }

    /// Links `span` to the span in which `event` was written, if its headers identify one.
    pub(super) fn link_to_writer(span: &Span, event: &impl OutboxEvent) {
        if let Some(writer) = writer_context(event.headers().as_str()) {
            let attributes = vec![
                KeyValue::new("messaging.message.id", event.id().to_string()),
                KeyValue::new("messaging.destination.name", event.topic().to_owned()),
            ];
            span.add_link_with_attributes(writer, attributes);
        }
    }

    /// Parses the W3C trace context (<https://www.w3.org/TR/trace-context/>) in an event's headers.
    ///
    /// Returns `None` if `traceparent` is missing or invalid. An invalid `tracestate` is ignored.
    fn writer_context(headers: &str) -> Option<SpanContext> {
        if !headers.contains("traceparent") {
            return None;
        }
        let headers: TraceHeaders = serde_json::from_str(headers).ok()?;
        let mut fields = headers.traceparent.split('-');
        let (version, trace_id, span_id, flags) = fields.next_tuple()?;
        match parse_hex(version, 2)? {
            // Only later versions can have more fields.
            0 if fields.next().is_some() => return None,
            0xff => return None,
            _ => {}
        }
        let state: Option<TraceState> = headers
            .tracestate
            .as_str()
            .and_then(|state| state.parse().ok());
        let context = SpanContext::new(
            TraceId::from(parse_hex(trace_id, 32)?),
            SpanId::from(u64::try_from(parse_hex(span_id, 16)?).ok()?),
            TraceFlags::new(u8::try_from(parse_hex(flags, 2)?).ok()?),
            true,
            state.unwrap_or_default(),
        );
        context.is_valid().then_some(context)
    }

    /// Parses exactly `digits` lowercase hexadecimal digits.
    fn parse_hex(text: &str, digits: usize) -> Option<u128> {
        let is_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
        if text.len() != digits || !text.bytes().all(is_digit) {
            return None;
        }
        u128::from_str_radix(text, 16).ok()
    }

    #[cfg(test)]
    mod tests {
        use serde_json::json;

        use super::*;

        const TRACE: &str = "00000000000000000000000000000abc";
        const SPAN: &str = "0000000000000def";

        fn parse(headers: serde_json::Value) -> Option<SpanContext> {
            writer_context(&headers.to_string())
        }

        #[test]
        fn the_trace_headers_identify_the_writers_span() {
            let traceparent = format!("00-{TRACE}-{SPAN}-01");
            let headers = json!({"actor": 7, "traceparent": traceparent, "tracestate": "a=1"});
            let context = parse(headers).unwrap();
            assert_eq!(context.trace_id().to_string(), TRACE);
            assert_eq!(context.span_id().to_string(), SPAN);
            assert!(context.is_sampled() && context.is_remote());
            assert_eq!(context.trace_state().header(), "a=1");
        }

        #[test]
        fn a_later_version_and_an_invalid_tracestate_are_tolerated() {
            let traceparent = format!("01-{TRACE}-{SPAN}-00-more");
            for state in [json!(7), json!("no pair")] {
                let headers = json!({"traceparent": traceparent, "tracestate": state});
                let context = parse(headers).unwrap();
                assert!(!context.is_sampled());
                assert_eq!(context.trace_state().header(), "");
            }
        }

        #[test]
        fn a_missing_or_invalid_traceparent_is_ignored() {
            for traceparent in [
                String::new(),
                format!("00-{TRACE}-{SPAN}"),
                format!("00-{TRACE}-{SPAN}-01-more"),
                format!("ff-{TRACE}-{SPAN}-01"),
                format!("00-abc-{SPAN}-01"),
                format!("00-{TRACE}-{SPAN}-+1"),
                format!("00-{TRACE}-0000000000000DEF-01"),
                format!("00-{TRACE}-0000000000000000-01"),
            ] {
                let context = parse(json!({"traceparent": traceparent}));
                assert!(context.is_none(), "{traceparent}");
            }
            for headers in [json!({}), json!({"traceparent": 7}), json!("traceparent")] {
                assert!(parse(headers).is_none());
            }
        }
    }
}
