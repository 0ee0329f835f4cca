//! Helpers that parse CloudEvents with the official SDKs. Each delivery's module has the tests.

use std::process::Stdio;

use hare_seaorm::json::JsonText;
use hare_seaorm::outbox;
use hare_seaorm::testing::event;
use hare_seaorm_tests::within;
use serde_json::{Value as Json, json};
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

/// Returns a CloudEvent like those that a captured entity writes.
pub(crate) fn written(topic: &str) -> outbox::Model {
    let mut event = event(topic, &0);
    let payload = format!(
        concat!(
            r#"{{"specversion":"1.0","id":"{}","source":"/shop/Customer","#,
            r#""type":"{}","subject":"Zoë 7","time":"2026-12-01T08:00:00.5Z","#,
            r#""datacontenttype":"application/json","data":{{"pk":7,"after":{{"name":"Zoë"}}}}}}"#,
        ),
        event.id, topic
    );
    event.payload = JsonText::from_text(payload).unwrap();
    event
}

/// Asserts that the Python SDK parses `message` as `event`. The message has the fields `through`
/// (the transport), `headers`, `body` and optionally `content_type`.
pub(crate) async fn assert_python_reads(event: &outbox::Model, message: &Json) {
    assert_matches_event(
        &read("/var/tmp/hare-taskiq/bin/python", "read.py", message).await,
        event,
    );
}

/// Asserts that the Node.js SDK parses `message`, an HTTP request, as `event`.
pub(crate) async fn assert_node_reads(event: &outbox::Model, message: &Json) {
    assert_matches_event(&read("node", "read.js", message).await, event);
}

async fn read(program: &str, script: &str, message: &Json) -> Json {
    let mut command = Command::new(program);
    command.arg(format!(
        "{}/transports/cloud_events/{script}",
        env!("CARGO_MANIFEST_DIR")
    ));
    let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
    let mut child = child.expect("cannot start the SDK: run `scripts/services up` first");
    let mut input = child.stdin.take().unwrap();
    input
        .write_all(message.to_string().as_bytes())
        .await
        .unwrap();
    drop(input);
    let output = within(child.wait_with_output()).await.unwrap();
    assert!(output.status.success(), "{script} cannot read {message}");
    serde_json::from_slice(&output.stdout).unwrap()
}

fn assert_matches_event(read: &Json, event: &outbox::Model) {
    let attribute = |name: &str| {
        read[name]
            .as_str()
            .unwrap_or_else(|| panic!("no `{name}` in {read}"))
    };
    assert_eq!(attribute("id"), event.id.to_string());
    assert_eq!(
        (attribute("source"), attribute("type")),
        ("/shop/Customer", &*event.topic)
    );
    assert_eq!(attribute("subject"), "Zoë 7");
    assert!(
        attribute("time").starts_with("2026-12-01T08:00:00.5"),
        "{read}"
    );
    assert_eq!(attribute("datacontenttype"), "application/json");
    assert_eq!(read["data"], json!({"pk": 7, "after": {"name": "Zoë"}}));
}
