//! Compares the events of triggers with those of the library, and with the contract.

use std::process::Stdio;

use chrono::DateTime;
use hare_seaorm::contract::Contract;
use hare_seaorm::outbox;
use hare_seaorm_tests::within;
use serde_json::json;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

use crate::fixture::{headers, is_from_trigger, payload};

/// Returns the event's topic, ordering key and payload, with placeholders for its id and time.
pub fn normalized(event: &outbox::Model) -> String {
    let text = event.payload.as_str();
    let (_, rest) = text.rsplit_once(r#""occurred_at":""#).unwrap();
    let (time, _) = rest.split_once('"').unwrap();
    assert!(DateTime::parse_from_rfc3339(time).is_ok() && time.ends_with("+00:00"));
    let text = text
        .replace(time, "TIME")
        .replace(&event.id.to_string(), "ID");
    let key = event.ordering_key.as_deref().unwrap_or("-");
    format!("{} {key} {text}", event.topic)
}

/// Asserts that triggers wrote `raw`, that the library wrote `captured`, and that they are equal.
/// A copy of an entity may have the suffix `Twin` in its name.
#[track_caller]
pub fn assert_same(raw: &[outbox::Model], captured: &[outbox::Model]) {
    assert_eq!(raw.len(), captured.len());
    for (raw, captured) in raw.iter().zip(captured) {
        assert!(is_from_trigger(raw) && !is_from_trigger(captured));
        let (raw, captured) = (normalized(raw), normalized(captured).replace("Twin", ""));
        // Comparing the parts first keeps the message short.
        for (raw, captured) in raw.split(",\"").zip(captured.split(",\"")) {
            assert_eq!(raw, captured);
        }
        assert_eq!(raw, captured);
    }
}

/// Asserts that a JSON Schema validator accepts the payloads and headers of `events`.
pub async fn assert_contract_satisfied(contract: &Contract, events: &[outbox::Model]) {
    let document = contract.async_api();
    let messages = document["components"]["messages"].as_object().unwrap();
    let reference = messages.values().next().unwrap()["headers"]["$ref"].as_str();
    let mut header_schema = document.pointer(&reference.unwrap()[1..]).unwrap().clone();
    header_schema["additionalProperties"] = json!(false);
    let mut schemas = contract.schemas();
    schemas.insert("headers".to_owned(), header_schema);
    let values: Vec<_> = events
        .iter()
        .flat_map(|event| {
            [
                json!([event.topic, payload(event)]),
                json!(["headers", headers(event)]),
            ]
        })
        .collect();
    let input = json!({"document": document, "schemas": schemas, "events": values});
    let mut validator = Command::new("node")
        .arg(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/databases/contract/check.js"
        ))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stdin = validator.stdin.take().unwrap();
    stdin.write_all(input.to_string().as_bytes()).await.unwrap();
    drop(stdin);
    let output = within(validator.wait_with_output()).await.unwrap();
    let report = String::from_utf8(output.stdout).unwrap();
    assert_eq!(report, format!("{} events fit\n", values.len()));
}
