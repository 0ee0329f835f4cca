//! Runs the example, checks its output and stops it with a signal.
#![cfg(unix)]

use hare_seaorm_tests::service::kafka_broker;
use hare_seaorm_tests::{Backend, Service, TestDb};

#[tokio::test]
async fn events_are_routed_by_topic_and_carry_their_author() {
    let t = TestDb::empty(Backend::Postgres).await;
    let (broker, topic) = (
        kafka_broker(),
        format!("hare-test-service-profile-{}", std::process::id()),
    );
    let redis = std::env::var("HARE_TEST_REDIS_URL")
        .unwrap_or_else(|_| "redis://127.0.0.1:6379".to_owned());
    let settings = [
        ("DATABASE_URL", &*t.url),
        ("KAFKA_BROKERS", &broker),
        ("KAFKA_TOPIC", &topic),
        ("REDIS_URL", &redis),
    ];
    let mut service = Service::start(env!("CARGO_BIN_EXE_service-profile"), &settings).await;

    let lent = service
        .request(
            "POST",
            "/loans",
            &[("x-user", "ada")],
            r#"{"book": "Dune"}"#,
        )
        .await;
    assert_eq!(lent, (200, r#"{"id":1,"book":"Dune"}"#.to_owned()));
    assert_eq!(
        service.line().await,
        "Kafka received library.loan.inserted by ada"
    );
    let billed = service
        .request(
            "POST",
            "/invoices",
            &[("x-user", "Zoë")],
            r#"{"cents": 250}"#,
        )
        .await;
    assert_eq!(billed, (200, r#"{"id":1,"cents":250}"#.to_owned()));
    assert_eq!(
        service.line().await,
        "billing received billing.invoice.inserted by Zoë"
    );
    assert_eq!(
        service
            .request("POST", "/loans", &[], r#"{"book": "Emma"}"#)
            .await
            .0,
        401
    );
    service.stop().await;
}
