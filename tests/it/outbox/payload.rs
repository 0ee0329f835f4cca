//! A payload reaches the receiver byte for byte.

use hare_seaorm::outbox::{Model, enqueue};
use hare_seaorm::{MemoryDelivery, OutboxMessage, OutboxRelay};
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::prelude::Decimal;
use serde::Serialize;
use serde_json::value::RawValue;

/// Enqueues and delivers `payload`, and returns the event that the receiver got.
async fn delivered(t: &TestDb, payload: &impl Serialize) -> Model {
    enqueue(&t.db, OutboxMessage::new("t", payload).unwrap())
        .await
        .unwrap();
    let delivery = MemoryDelivery::new();
    OutboxRelay::new(t.db.clone(), delivery.clone())
        .flush(10)
        .await
        .unwrap();
    delivery.events().pop().expect("the event is delivered")
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn numbers_reach_the_receiver_without_losing_digits(t: TestDb) {
    assert_eq!(
        delivered(&t, &(1_i128 << 70)).await.payload.as_str(),
        "1180591620717411303424"
    );
    assert_eq!(
        delivered(&t, &i128::MIN).await.payload.as_str(),
        i128::MIN.to_string()
    );
    assert_eq!(
        delivered(&t, &1_234_567_890_123_456_789_i64)
            .await
            .payload
            .as_str(),
        "1234567890123456789"
    );
    let decimal = RawValue::from_string("{\"fee\": 0.1000, \"rate\":1E+2}".to_owned()).unwrap();
    assert_eq!(
        delivered(&t, &decimal).await.payload.as_str(),
        "{\"fee\": 0.1000, \"rate\":1E+2}"
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_decimal_keeps_its_scale_with_serde_and_with_as_column(t: TestDb) {
    #[derive(Serialize)]
    struct Fee {
        #[serde(serialize_with = "hare_seaorm::json::as_column")]
        captured: Decimal,
        own: Decimal,
    }
    let fee: Decimal = "0.1000".parse().unwrap();
    let arrived = delivered(
        &t,
        &Fee {
            captured: fee,
            own: fee,
        },
    )
    .await;
    assert_eq!(
        arrived.payload.as_str(),
        r#"{"captured":"0.1000","own":"0.1000"}"#
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_megabyte_of_text_is_delivered_unchanged(t: TestDb) {
    let text: String = "añ漢😀\"\\\n\u{1}/ "
        .chars()
        .cycle()
        .take(1_000_000)
        .collect();
    let arrived = delivered(&t, &text).await;
    assert!(
        arrived.payload.as_str() == serde_json::to_string(&text).unwrap(),
        "the payload must match byte for byte"
    );
    assert!(arrived.payload.parse::<String>().unwrap() == text);
}
