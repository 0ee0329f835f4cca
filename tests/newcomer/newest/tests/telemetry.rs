//! The newest Prometheus exporter and OpenTelemetry SDK receive the library's telemetry.
//!
//! Both are installed globally, as in an application, so they need their own test binary.
#![deny(warnings)]
#![forbid(unsafe_code)]

use std::net::{SocketAddr, TcpListener};

use hare_seaorm::{MemoryDelivery, OutboxRelay, outbox};
use hare_seaorm_newest::{Migrator, loan};
use metrics_exporter_prometheus::PrometheusBuilder;
use opentelemetry::trace::{TraceContextExt, TracerProvider};
use opentelemetry_sdk::trace::SdkTracerProvider;
use sea_orm::{ConnectOptions, Database, Set};
use sea_orm_migration::MigratorTrait;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tracing::Instrument;
use tracing_opentelemetry::OpenTelemetrySpanExt;
use tracing_subscriber::layer::SubscriberExt;

/// Inserts a loan, and returns its event as the delivery has received it.
async fn deliver_one_event() -> outbox::Model {
    let options = ConnectOptions::new("sqlite::memory:")
        .max_connections(1)
        .to_owned();
    let db = Database::connect(options).await.unwrap();
    Migrator::up(&db, None).await.unwrap();
    let loan = loan::ActiveModel {
        status: Set("open".to_owned()),
        ..Default::default()
    };
    loan.insert(&db).await.unwrap();
    let delivery = MemoryDelivery::new();
    let relay = OutboxRelay::new(db, delivery.clone());
    relay.flush(10).await.unwrap();
    delivery.events().remove(0)
}

/// Starts the exporter on a free port, and returns its address.
fn install_exporter() -> SocketAddr {
    let unused = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = unused.local_addr().unwrap();
    drop(unused);
    let exporter = PrometheusBuilder::new().with_http_listener(address);
    exporter.install().unwrap();
    address
}

async fn scrape(address: SocketAddr) -> String {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let request = b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    stream.write_all(request).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    response
}

#[tokio::test]
async fn the_exporter_serves_metrics_and_the_event_has_a_traceparent() {
    let address = install_exporter();
    let provider = SdkTracerProvider::builder().build();
    let layer = tracing_opentelemetry::layer().with_tracer(provider.tracer("library"));
    tracing::subscriber::set_global_default(tracing_subscriber::registry().with(layer)).unwrap();

    let span = tracing::info_span!("request");
    let trace_id = span.context().span().span_context().trace_id();
    let event = deliver_one_event().instrument(span).await;

    let headers: serde_json::Value = event.headers.parse().unwrap();
    let traceparent = headers["traceparent"].as_str().unwrap_or_default();
    assert!(
        traceparent.starts_with(&format!("00-{trace_id}-")),
        "no traceparent of the trace {trace_id} in {headers}"
    );

    let response = scrape(address).await;
    for expected in [
        "# HELP hare_outbox_delivered_total Events that were delivered and marked as published",
        r#"hare_outbox_delivered_total{outbox="hare_outbox",topic="library.loan.inserted"} 1"#,
        r#"hare_outbox_batch_size_count{outbox="hare_outbox"} 1"#,
    ] {
        let is_served = response.lines().any(|line| line == expected);
        assert!(is_served, "{expected} is not in:\n{response}");
    }
}
