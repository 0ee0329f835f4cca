//! A relay's metrics and spans, as an exporter receives them.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use hare_seaorm::delivery::{DeliveryError, OutboxDelivery};
use hare_seaorm::outbox::{self, Model};
use hare_seaorm::{CallableDelivery, OutboxMessage, TopicRouter};
use hare_seaorm_tests::bench::{Batches, relay, set, write, write_keys};
use hare_seaorm_tests::telemetry::{measured, with_recorder};
use hare_seaorm_tests::{Backend, TestDb, logs, within};
use metrics_util::debugging::Snapshotter;
use opentelemetry::trace::{Span, SpanBuilder, SpanContext, SpanKind, Status, Tracer};
use opentelemetry::{Context, KeyValue};
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::layer::SubscriberExt;

/// Returns the first snapshot that contains the series `name`.
async fn wait_for_series(snapshotter: &Snapshotter, name: &str) -> BTreeMap<String, f64> {
    within(async {
        loop {
            let series = measured(snapshotter);
            if series.contains_key(name) {
                return series;
            }
            tokio::task::yield_now().await;
        }
    })
    .await
}

/// Returns a delivery that rejects the topic `shop.refused`.
fn refusing_delivery() -> impl OutboxDelivery {
    CallableDelivery::new(|event: Model| async move {
        if event.topic == "shop.refused" {
            return Err(DeliveryError::failed("secret reason"));
        }
        Ok(())
    })
}

#[test]
fn a_relay_records_outcomes_and_the_backlog() {
    with_recorder(async |snapshotter| {
        let t = TestDb::new(Backend::Sqlite).await;
        write_keys(&t, ["a", "a", "b"]).await;
        write(&t, "shop.refused", Some("c")).await;
        write(&t, "shop.refused", Some("c")).await;
        let dead_letter = write(&t, "shop.refused", None).await;
        set(&t, dead_letter, "max_attempts = 1").await;
        let relay = relay(&t.db, refusing_delivery());
        let outcome = relay.poll_once().await.unwrap();
        assert_eq!(
            (
                outcome.delivered,
                outcome.failed,
                outcome.dead_lettered,
                outcome.released
            ),
            (3, 1, 1, 1)
        );
        let expected = [
            ("hare_outbox_attempts hare_outbox shop.order", 3.0),
            ("hare_outbox_batch_size hare_outbox", 1.0),
            ("hare_outbox_claim_seconds hare_outbox", 1.0),
            (
                "hare_outbox_dead_lettered_total hare_outbox shop.refused",
                1.0,
            ),
            ("hare_outbox_delay_seconds hare_outbox shop.order", 3.0),
            ("hare_outbox_delivered_total hare_outbox shop.order", 3.0),
            ("hare_outbox_failed_total hare_outbox shop.refused", 1.0),
            ("hare_outbox_released_total hare_outbox", 1.0),
        ];
        assert_eq!(
            measured(snapshotter),
            expected
                .map(|(name, value)| (name.to_owned(), value))
                .into()
        );

        let handle = relay.start().await.unwrap();
        let gauges = wait_for_series(snapshotter, "hare_outbox_pending hare_outbox").await;
        within(handle.stop()).await;
        assert_eq!(
            gauges["hare_outbox_pending hare_outbox"], 2.0,
            "the failed event and the one that it blocks"
        );
        assert_eq!(gauges["hare_outbox_dead_letters hare_outbox"], 1.0);
        assert!(gauges["hare_outbox_oldest_pending_seconds hare_outbox"] > 0.0);
    });
}

#[test]
fn a_running_relay_exports_its_health_and_the_counters_that_alerts_need() {
    with_recorder(async |snapshotter| {
        let t = TestDb::new(Backend::Sqlite).await;
        let handle = relay(&t.db, Batches::accepting()).start().await.unwrap();
        let series = wait_for_series(snapshotter, "hare_outbox_healthy hare_outbox").await;
        within(handle.stop()).await;
        for (name, value) in [
            ("hare_outbox_receiver_available hare_outbox default", 1.0),
            ("hare_outbox_receiver_in_flight hare_outbox default", 0.0),
            ("hare_outbox_leases_lost_total hare_outbox", 0.0),
            ("hare_outbox_polls_failed_total hare_outbox", 0.0),
        ] {
            assert_eq!(series.get(name), Some(&value), "{name}");
        }
    });
}

/// Defines a module whose `Calls` is a recorder for one version of the `metrics` crate.
macro_rules! call_recorder {
    ($module:ident, $metrics:ident) => {
        mod $module {
            use std::sync::{Arc, Mutex};

            use $metrics::{Counter, CounterFn, Gauge, GaugeFn, Histogram, HistogramFn};
            use $metrics::{Key, KeyName, Metadata, Recorder, SharedString, Unit};

            /// Keeps one line for each description and each update, in order.
            #[derive(Clone, Default)]
            pub(super) struct Calls {
                series: String,
                lines: Arc<Mutex<Vec<String>>>,
            }

            impl Calls {
                pub(super) fn lines(&self) -> Vec<String> {
                    self.lines.lock().unwrap().clone()
                }

                fn push(&self, line: String) {
                    self.lines.lock().unwrap().push(line);
                }

                fn handle(&self, key: &Key) -> Arc<Self> {
                    let labels = key.labels().map(|label| (label.key(), label.value()));
                    Arc::new(Self {
                        series: format!("{} {:?}", key.name(), Vec::from_iter(labels)),
                        lines: Arc::clone(&self.lines),
                    })
                }
            }

            impl Recorder for Calls {
                fn describe_counter(&self, name: KeyName, unit: Option<Unit>, help: SharedString) {
                    self.push(format!("counter {} {unit:?} {help}", name.as_str()));
                }

                fn describe_gauge(&self, name: KeyName, unit: Option<Unit>, help: SharedString) {
                    self.push(format!("gauge {} {unit:?} {help}", name.as_str()));
                }

                fn describe_histogram(&self, key: KeyName, unit: Option<Unit>, help: SharedString) {
                    self.push(format!("histogram {} {unit:?} {help}", key.as_str()));
                }

                fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
                    Counter::from_arc(self.handle(key))
                }

                fn register_gauge(&self, key: &Key, _: &Metadata<'_>) -> Gauge {
                    Gauge::from_arc(self.handle(key))
                }

                fn register_histogram(&self, key: &Key, _: &Metadata<'_>) -> Histogram {
                    Histogram::from_arc(self.handle(key))
                }
            }

            impl CounterFn for Calls {
                fn increment(&self, value: u64) {
                    self.push(format!("{} += {value}", self.series));
                }

                fn absolute(&self, value: u64) {
                    self.push(format!("{} = {value}", self.series));
                }
            }

            impl GaugeFn for Calls {
                fn increment(&self, value: f64) {
                    self.push(format!("{} += {value}", self.series));
                }

                fn decrement(&self, value: f64) {
                    self.push(format!("{} -= {value}", self.series));
                }

                fn set(&self, value: f64) {
                    self.push(format!("{} = {value}", self.series));
                }
            }

            impl HistogramFn for Calls {
                fn record(&self, value: f64) {
                    self.push(format!("{} <- {value}", self.series));
                }
            }
        }
    };
}

call_recorder!(v0_24, metrics);
call_recorder!(v0_25, metrics_0_25);

#[tokio::test]
async fn recorders_of_metrics_0_24_and_0_25_get_the_same_metrics_once() {
    let (old, new) = (v0_24::Calls::default(), v0_25::Calls::default());
    let _old_guard = metrics::set_default_local_recorder(&old);
    let _new_guard = metrics_0_25::set_default_local_recorder(&new);
    let count = |name: &str| {
        let lines = old.lines();
        lines.iter().filter(|line| line.starts_with(name)).count()
    };

    let t = TestDb::new(Backend::Sqlite).await;
    write_keys(&t, ["a", "a", "b"]).await;
    write(&t, "shop.refused", Some("c")).await;
    let relay = relay(&t.db, refusing_delivery());
    relay.poll_once().await.unwrap();
    // Only a running relay records gauges.
    let handle = relay.start().await.unwrap();
    within(async {
        while count("hare_outbox_pending") == 0 || count("hare_outbox_healthy") == 0 {
            tokio::task::yield_now().await;
        }
    })
    .await;
    within(handle.stop()).await;

    assert_eq!(count("hare_outbox_delivered_total"), 3);
    assert_eq!(new.lines(), old.lines());
}

/// A span as OpenTelemetry received it.
#[derive(Debug, Clone, Default)]
struct SpanData {
    name: String,
    kind: Option<SpanKind>,
    attributes: BTreeMap<String, String>,
    /// The trace id and the `messaging.message.id` of each link.
    links: Vec<(String, String)>,
    is_error: bool,
}

impl SpanData {
    fn attribute(&self, name: &str) -> Option<&str> {
        self.attributes.get(name).map(String::as_str)
    }
}

/// An OpenTelemetry tracer that keeps its spans in memory.
#[derive(Clone, Default)]
struct MemoryTracer(Arc<Mutex<Vec<SpanData>>>);

struct MemorySpan {
    tracer: MemoryTracer,
    index: usize,
    context: SpanContext,
}

impl Tracer for MemoryTracer {
    type Span = MemorySpan;

    fn build_with_context(&self, builder: SpanBuilder, _: &Context) -> MemorySpan {
        let index = {
            let mut spans = self.0.lock().unwrap();
            spans.push(SpanData {
                name: builder.name.to_string(),
                kind: builder.span_kind,
                ..SpanData::default()
            });
            spans.len() - 1
        };
        let mut span = MemorySpan {
            tracer: self.clone(),
            index,
            context: SpanContext::empty_context(),
        };
        for attribute in builder.attributes.into_iter().flatten() {
            span.set_attribute(attribute);
        }
        for link in builder.links.into_iter().flatten() {
            span.add_link(link.span_context, link.attributes);
        }
        span
    }
}

impl MemorySpan {
    fn update(&self, change: impl FnOnce(&mut SpanData)) {
        change(&mut self.tracer.0.lock().unwrap()[self.index]);
    }
}

impl Span for MemorySpan {
    fn span_context(&self) -> &SpanContext {
        &self.context
    }

    fn is_recording(&self) -> bool {
        true
    }

    fn set_attribute(&mut self, attribute: KeyValue) {
        self.update(|span| {
            span.attributes
                .insert(attribute.key.to_string(), attribute.value.to_string());
        });
    }

    fn set_status(&mut self, status: Status) {
        self.update(|span| span.is_error |= matches!(status, Status::Error { .. }));
    }

    fn add_link(&mut self, context: SpanContext, attributes: Vec<KeyValue>) {
        let message_id = attributes
            .iter()
            .find(|attribute| attribute.key.as_str() == "messaging.message.id")
            .unwrap();
        let link = (context.trace_id().to_string(), message_id.value.to_string());
        self.update(|span| span.links.push(link));
    }

    fn add_event_with_timestamp<T>(&mut self, _: T, _: SystemTime, _: Vec<KeyValue>)
    where
        T: Into<Cow<'static, str>>,
    {
    }

    fn update_name<T: Into<Cow<'static, str>>>(&mut self, _: T) {}

    fn end_with_timestamp(&mut self, _: SystemTime) {}
}

/// Polls once with `delivery`, and returns the delivery spans in the order in which they started.
async fn delivery_spans(t: &TestDb, delivery: impl OutboxDelivery) -> Vec<SpanData> {
    // Without a global subscriber, another test's thread could cache the spans as disabled.
    logs::listen();
    let tracer = MemoryTracer::default();
    let subscriber = tracing_subscriber::registry()
        .with(tracing_opentelemetry::layer().with_tracer(tracer.clone()))
        .with(filter_fn(|metadata| {
            metadata.is_span() && metadata.name().starts_with("hare.deliver")
        }));
    let _default = tracing::subscriber::set_default(subscriber);
    relay(&t.db, delivery).poll_once().await.unwrap();
    tracer.0.lock().unwrap().clone()
}

/// Writes an event in the given trace, and returns the link that its delivery spans must have.
async fn write_in_trace(t: &TestDb, topic: &str, trace: u128) -> (String, String) {
    let trace_id = format!("{trace:032x}");
    let message = OutboxMessage::new(topic, &"secret")
        .unwrap()
        .header("traceparent", &format!("00-{trace_id}-0000000000000def-01"))
        .unwrap();
    let event = outbox::enqueue(&t.db, message).await.unwrap().event;
    (trace_id, event.id.to_string())
}

#[tokio::test]
#[hare_seaorm_tests::own_process]
async fn each_send_has_messaging_attributes_and_links_to_its_writer() {
    let t = TestDb::new(Backend::Sqlite).await;
    let links = [
        write_in_trace(&t, "shop.order", 1).await,
        write_in_trace(&t, "shop.refused", 2).await,
    ];
    let spans = delivery_spans(&t, refusing_delivery()).await;
    let [first_call, delivered, second_call, refused] = spans.as_slice() else {
        panic!("{spans:#?}");
    };

    assert_eq!(delivered.name, "hare.deliver");
    assert_eq!(delivered.kind, Some(SpanKind::Client));
    let event_id = links[0].1.as_str();
    for (name, value) in [
        ("sequence", "1"),
        ("event_id", event_id),
        ("topic", "shop.order"),
        ("messaging.system", "hare_seaorm"),
        ("messaging.operation.name", "deliver"),
        ("messaging.operation.type", "send"),
        ("messaging.destination.name", "shop.order"),
        ("messaging.message.id", event_id),
        ("messaging.message.body.size", "8"),
    ] {
        assert_eq!(delivered.attribute(name), Some(value), "{name}");
    }
    assert_eq!(delivered.attribute("error.type"), None);
    assert!(!delivered.is_error);
    assert_eq!(delivered.links, &links[..1]);

    assert_eq!(refused.attribute("error.type"), Some("failed"));
    assert!(refused.is_error);
    assert_eq!(refused.links, &links[1..]);

    for (call, send) in [(first_call, delivered), (second_call, refused)] {
        assert_eq!(call.name, "hare.deliver_batch");
        assert_eq!((call.is_error, &call.links), (send.is_error, &send.links));
    }

    // Both the payloads and the error message contain this word.
    assert!(!format!("{spans:?}").contains("secret"), "{spans:#?}");
}

#[tokio::test]
#[hare_seaorm_tests::own_process]
async fn a_routed_batch_has_one_span_with_a_link_per_traced_event() {
    let t = TestDb::new(Backend::Sqlite).await;
    let links = [
        write_in_trace(&t, "shop.order", 1).await,
        write_in_trace(&t, "shop.order", 2).await,
    ];
    write(&t, "shop.order", None).await;
    let router = TopicRouter::new().route("shop.*", Batches::accepting());
    let spans = delivery_spans(&t, router).await;
    let [batch] = spans.as_slice() else {
        panic!("{spans:#?}");
    };

    assert_eq!(batch.name, "hare.deliver_batch");
    assert_eq!(batch.kind, Some(SpanKind::Client));
    for (name, value) in [
        ("messaging.system", "hare_seaorm"),
        ("messaging.operation.name", "deliver_batch"),
        ("messaging.operation.type", "send"),
        ("messaging.destination.name", "shop.order"),
        ("messaging.batch.message_count", "3"),
    ] {
        assert_eq!(batch.attribute(name), Some(value), "{name}");
    }
    assert!(!batch.is_error);
    assert_eq!(batch.links, links);
}

#[tokio::test]
#[hare_seaorm_tests::own_process]
async fn a_span_reports_the_type_of_an_outage() {
    let t = TestDb::new(Backend::Sqlite).await;
    write(&t, "shop.order", None).await;
    let delivery = Batches::new(|_| vec![Err(DeliveryError::unavailable("no connection"))]);
    let spans = delivery_spans(&t, delivery).await;
    assert_eq!(spans[0].attribute("error.type"), Some("unavailable"));
}
