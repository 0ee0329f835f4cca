//! Runs the service several times on one database, and stops it with SIGTERM while it is busy.
#![deny(warnings)]

use hare_seaorm::outbox;
use sea_orm::{Database, EntityTrait};
use serde_json::{Value as Json, json};
use tokio::task::JoinSet;

use crate::databases::{on_mysql, on_postgres, on_sqlite};
use crate::http::Request;
use crate::process::Process;

mod databases;
mod http;
mod process;
mod schema_sync;

const RUNS: usize = 6;

/// More than the pools have connections, so that every worker opens some.
const CONCURRENT_WRITES: usize = 32;

#[tokio::test]
async fn the_service_delivers_and_stops_cleanly_on_postgres() {
    on_postgres(run_repeatedly).await;
}

#[tokio::test]
async fn the_service_delivers_and_stops_cleanly_on_mysql() {
    on_mysql(run_repeatedly).await;
}

#[tokio::test]
async fn the_service_delivers_and_stops_cleanly_on_sqlite() {
    on_sqlite(run_repeatedly).await;
}

/// An event's topic, the id of the request that wrote it, and the title of its book.
type Event = [String; 3];

async fn run_repeatedly(url: String) {
    let (mut written, mut delivered) = (Vec::<Event>::new(), Vec::<Event>::new());
    for run in 0..RUNS {
        let mut service = Process::start(&url);
        let dashboard = service.wait_for(1, "dashboard on http://").await;
        let api = service.wait_for(1, "listening on http://").await;

        written.extend(add_books(&api, &format!("early-{run}")).await);
        written.extend(import(&api, &format!("import-{run}")).await);
        // This includes the events that the previous run left in the outbox.
        let undelivered = written.len() - delivered.len();
        service.wait_for(undelivered, "event\t").await;
        let health = Request::get(&api, "/healthz").await;
        health.expect(200, r#""is_healthy":true"#).await;
        let events = Request::get(&dashboard, "/?show=events").await;
        events.expect(200, "<article>").await;

        // The relay is still busy with these writes when the signal arrives. The last request
        // reaches the database only after another worker has begun to shut down its runtime.
        written.extend(add_books(&api, &format!("late-{run}")).await);
        let (in_flight, event) = begin_add_book(&api, format!("in-flight-{run}")).await;
        service.terminate().await;
        service.wait_for(1, "shutting down idle worker").await;
        in_flight.expect(201, "").await;
        written.push(event);

        let output = service.finish().await;
        assert_clean(&output);
        delivered.extend(output.iter().filter_map(|line| parse_event(line)));
        assert_settled(&url, written.len(), delivered.len()).await;
    }

    let mut service = Process::start(&url);
    let api = service.wait_for(1, "listening on http://").await;
    written.extend(add_books(&api, "last").await);
    service
        .wait_for(written.len() - delivered.len(), "event\t")
        .await;
    service.terminate().await;
    let output = service.finish().await;
    delivered.extend(output.iter().filter_map(|line| parse_event(line)));
    written.sort();
    delivered.sort();
    assert_eq!(delivered, written);
}

/// Begins a request whose id is the book's title, and returns it with its expected event.
async fn begin_add_book(api: &str, title: String) -> (Request, Event) {
    let book = json!({ "title": title });
    let request = Request::post(api, "/shelves/new/books", &title, book).await;
    let topic = "library.book.inserted".to_owned();
    (request, [topic, title.clone(), title])
}

async fn add_books(api: &str, prefix: &str) -> Vec<Event> {
    let mut requests = JoinSet::new();
    for number in 0..CONCURRENT_WRITES {
        let (request, event) = begin_add_book(api, format!("{prefix}-{number}")).await;
        requests.spawn(async move {
            request.expect(201, "").await;
            event
        });
    }
    requests.join_all().await
}

/// Imports two books, and returns their expected events: snapshots, and no inserts.
async fn import(api: &str, shelf: &str) -> [Event; 2] {
    let titles = ["Dune", "Emma"];
    let books = json!(titles.map(|title| json!({ "title": title })));
    let request = Request::post(api, &format!("/shelves/{shelf}/import"), shelf, books).await;
    request.expect(200, "\r\n\r\n2").await;
    titles.map(|title| ["library.book.snapshot", shelf, title].map(str::to_owned))
}

fn parse_event(line: &str) -> Option<Event> {
    let mut fields = line.strip_prefix("event\t")?.split('\t');
    let topic = fields.next().unwrap().to_owned();
    let mut text_at = |pointer: &str| {
        let json: Json = serde_json::from_str(fields.next().unwrap()).unwrap();
        let text = json.pointer(pointer).and_then(Json::as_str);
        text.unwrap_or_else(|| panic!("no {pointer} in {line}"))
            .to_owned()
    };
    Some([topic, text_at("/request_id"), text_at("/after/title")])
}

fn assert_clean(output: &[String]) {
    let mut is_stopping = false;
    for line in output {
        is_stopping |= line.contains("SIGTERM received");
        // sqlx logs a dead connection at INFO if it finds it before a statement does.
        let is_failure = ["Tokio 1.x context", "ERROR", "panicked"]
            .iter()
            .any(|text| line.contains(text));
        let is_warning = line.contains("WARN") && (is_stopping || line.contains("lease"));
        assert!(!is_failure && !is_warning, "{line}");
    }
    assert!(is_stopping);
}

/// Asserts that the stopped relay has recorded every delivery and holds no lease.
async fn assert_settled(url: &str, written: usize, delivered: usize) {
    let db = Database::connect(url).await.unwrap();
    let mut events = outbox::Entity::find().all(&db).await.unwrap();
    db.close().await.unwrap();
    assert_eq!(events.len(), written);
    events.retain(|event| event.published_at.is_none());
    assert_eq!(events.len(), written - delivered);
    events.retain(|event| event.lease_until.is_some());
    assert!(events.is_empty(), "{events:?}");
}
