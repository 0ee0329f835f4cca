//! Runs the example, and checks its output, its endpoints and its live page.
#![cfg(unix)]
#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a test may panic, and its output explains a failure"
)]

use futures_util::future::join_all;
use hare_seaorm::outbox;
use hare_seaorm_tests::browser::Browser;
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Backend, Empty, TestDb, free_port, on_backends, within};
use sea_orm::{ColumnTrait, EntityTrait, QueryFilter};
use serde_json::{Value, json};

mod program;

use program::Helpdesk;

/// The example imports twelve tickets and closes one. The test opens and closes ticket 113.
const CHANGES: usize = 15;

#[on_backends(postgres, mysql, sqlite)]
async fn each_consumer_gets_every_change_independently(t: Empty) {
    // The outage outlasts this run, so none of the checks can depend on the partner.
    let settings = [
        ("DATABASE_URL", t.url.as_str()),
        ("PARTNER_OUTAGE_SECS", "600"),
    ];
    let mut desk = Helpdesk::start(&settings).await;
    change_a_ticket_and_resume_the_feed(&desk).await;
    check_audit_log(&desk).await;
    check_search(&mut desk).await;
    check_health_and_dashboard(&desk, &t).await;
    desk.wait_for("mail: ", CHANGES).await;
    desk.stop().await;
    check_mail(&desk, &t).await;
    assert_eq!(desk.messages("partner: "), ["down for 600s"]);

    let settings = [
        ("DATABASE_URL", t.url.as_str()),
        ("PARTNER_OUTAGE_SECS", "1"),
    ];
    check_partner(Helpdesk::start(&settings).await).await;
}

async fn change_a_ticket_and_resume_the_feed(desk: &Helpdesk) {
    let position = desk.events("").await.next_field("id").await;
    assert_eq!(desk.create("The lift is stuck").await, 201);
    assert_eq!(desk.update(113, json!({"is_closed": true})).await, 204);
    let mut events = desk.events(&position).await;
    for operation in ["insert", "update"] {
        let change: Value = serde_json::from_str(&events.next_field("data").await).unwrap();
        assert_eq!(change["pk"], 113, "{change}");
        assert_eq!(change["operation"], operation, "{change}");
    }

    let mut events = desk.events("not a position").await;
    assert_eq!(events.next_field("event").await, "reload");
}

async fn check_audit_log(desk: &Helpdesk) {
    assert_eq!(
        desk.messages("audit: ticket "),
        [
            "101 inserted by import: id, is_closed, subject, updated_at",
            "101 updated by import: updated_at",
            "1 updated by ada: is_closed, updated_at",
        ]
    );
    let history = desk.get_json("/tickets/113/history").await;
    assert_eq!(history[1]["user"], "ada", "{history}");
    assert!(history[1]["occurred_at"].is_string(), "{history}");
    let closed = json!({"column": "is_closed", "before": false, "after": true});
    assert_eq!(history[1]["differences"][0], closed, "{history}");
}

async fn check_search(desk: &mut Helpdesk) {
    for id in [2, 3] {
        let indexed = format!("search: ticket {id} indexed from the backfill");
        desk.wait_for(&indexed, 1).await;
    }
    let imported = Vec::from_iter(101..=112);
    for id in [1].iter().chain(&imported) {
        desk.wait_for(&format!("search: ticket {id} indexed"), 1)
            .await;
    }
    let calls = desk.messages("search: ");
    assert!(calls.iter().any(|call| call.ends_with("failed")));
    assert_eq!(desk.get_json("/search/Printer").await, json!([1, 3]));
    assert_eq!(desk.get_json("/search/imported").await, json!(imported));
}

async fn check_health_and_dashboard(desk: &Helpdesk, t: &TestDb) {
    let is_partner_down = |it: &Value| it["name"] == "partner" && it["state"] == "unavailable";
    eventually(async || {
        let health = desk.get_json("/healthz").await;
        let receivers = health["receivers"].as_array().unwrap();
        receivers.len() == 3 && receivers.iter().any(is_partner_down)
    })
    .await;

    let inserts = outbox::Entity::find().filter(outbox::Column::Topic.eq("desk.ticket.inserted"));
    let event = inserts.one(&t.db).await.unwrap().unwrap();
    assert!(desk.get("/outbox").await.contains("partner"));
    let page = desk.get(&format!("/outbox?event={}", event.id)).await;
    for wanted in ["desk.ticket.inserted", "search", "mail", "partner"] {
        assert!(page.contains(wanted), "{wanted}: {page}");
    }
}

async fn check_mail(desk: &Helpdesk, t: &TestDb) {
    // Neither the backfill nor the second import sends a mail, or has left one pending.
    let mut expected = Vec::from_iter((101..=112).map(|id| format!("{id} inserted by import")));
    expected.extend(
        [
            "113 inserted by ada",
            "113 updated by ada",
            "1 updated by ada",
        ]
        .map(String::from),
    );
    assert_eq!(sorted(desk.messages("mail: ticket ")), sorted(expected));
    assert_eq!(
        t.count("hare_outbox WHERE topic = 'desk.ticket.updated'")
            .await,
        2
    );

    // Times count from before the relay's start, so a slow machine cannot fail this check.
    for (earlier, time) in (0..).zip(desk.times("mail: ")) {
        let earliest = f64::from(earlier) / 5.0 - 0.05;
        assert!(time >= earliest, "mail {earlier} was sent at {time} s");
    }
}

/// Checks a second run on the same database, in which the partner recovers.
async fn check_partner(mut desk: Helpdesk) {
    desk.wait_for("partner: ticket ", CHANGES).await;
    desk.stop().await;
    let received =
        |id: i32, operation: &str| format!("{id} {operation} received without the user header");
    let mut expected = Vec::from_iter((101..=112).map(|id| received(id, "insert")));
    expected.extend([
        received(113, "insert"),
        received(113, "update"),
        received(1, "update"),
    ]);
    assert_eq!(sorted(desk.messages("partner: ticket ")), sorted(expected));
    assert!(desk.messages("partner: ticket 113 ")[0].starts_with("insert"));
    let times = desk.times("partner: ");
    assert!(times[1] - times[0] > 0.95, "{times:?}");
    assert_eq!(desk.messages("mail: "), Vec::<String>::new());
}

fn sorted(mut lines: Vec<String>) -> Vec<String> {
    lines.sort();
    lines
}

#[tokio::test]
async fn the_page_shows_changes_as_text_and_resumes_after_a_restart() {
    let t = TestDb::empty(Backend::Sqlite).await;
    let port = free_port().to_string();
    let settings = [("DATABASE_URL", t.url.as_str()), ("PORT", port.as_str())];
    let mut desk = Helpdesk::start(&settings).await;
    let mut browser = Browser::open(&desk.url).await;
    browser
        .wait_for_text("#ticket-2 .subject", "I cannot log in")
        .await;

    // The second click follows the first one's event, and changes nothing.
    for _ in 0..2 {
        browser.click("#ticket-2 .close").await;
        browser.wait_for_text("#ticket-2 .chip", "closed").await;
    }

    let subject = "<b>Zoë</b> &amp; \"Bob\"";
    let submit = format!(
        "document.forms.edit.subject.value = {}; document.forms.edit.requestSubmit()",
        json!(subject)
    );
    browser.click("#ticket-2 .subject").await;
    browser.evaluate(&submit).await;
    for selector in ["#ticket-2 .subject", "li .subject", "#history ins"] {
        browser.wait_for_text(selector, subject).await;
    }
    assert_eq!(desk.ticket(2).await["is_closed"], true);
    browser.click("dialog header button").await;

    // The open stream does not block the shutdown.
    desk.stop().await;
    browser.wait_for_text("#status", "Reconnecting").await;
    browser.click("#ticket-3 .close").await;
    browser
        .wait_for_text(".error", "The server is unavailable. Try again later.")
        .await;

    // The page cannot reach this process, so it can get the change only through `Last-Event-ID`.
    let mut other = Helpdesk::start(&settings[..1]).await;
    assert_eq!(other.create("While you were away").await, 201);
    other.stop().await;
    let mut desk = Helpdesk::start(&settings).await;
    browser
        .wait_for_text("li .subject", "While you were away")
        .await;
    browser.wait_for_text(".error", "").await;
    let changes = browser
        .evaluate("document.querySelectorAll('li').length")
        .await;
    assert_eq!(changes, 3);
    desk.stop().await;
}

#[tokio::test]
async fn tickets_saved_in_a_row_are_all_kept() {
    let mut desk = Helpdesk::start(&[]).await;
    let mut browser = Browser::open(&desk.url).await;
    browser.wait_for_text("#status", "Live").await;
    let submit = "for (const subject of ['Saved first', 'Saved second']) {
        document.forms.create.subject.value = subject;
        document.forms.create.requestSubmit();
    }";
    browser.evaluate(submit).await;
    browser
        .wait_until("document.querySelectorAll('li').length === 2")
        .await;
    let tickets = desk.get("/tickets").await;
    for subject in ["Saved first", "Saved second"] {
        assert!(tickets.contains(subject), "{subject}: {tickets}");
    }
    desk.stop().await;
}

#[on_backends(postgres, mysql, sqlite)]
async fn tickets_created_concurrently_get_distinct_ids(t: Empty) {
    let mut desk = Helpdesk::start(&[("DATABASE_URL", t.url.as_str())]).await;
    let statuses = join_all((0..5).map(|_| desk.create("Concurrent"))).await;
    assert_eq!(statuses, [201; 5]);
    assert_eq!(desk.get("/tickets").await.matches("Concurrent").count(), 5);
    desk.stop().await;
}

#[tokio::test]
async fn an_update_changes_only_the_fields_that_it_names() {
    let t = TestDb::empty(Backend::Sqlite).await;
    let settings = [("DATABASE_URL", t.url.as_str())];
    let mut desk = Helpdesk::start(&settings).await;
    assert_eq!(desk.update(1, json!({"subject": " It is out "})).await, 204);
    for _ in 0..2 {
        assert_eq!(desk.update(101, json!({"is_closed": true})).await, 204);
    }
    // Two imports, and the first request to close the ticket.
    let history = desk.get_json("/tickets/101/history").await;
    assert_eq!(history.as_array().unwrap().len(), 3, "{history}");
    assert_eq!(desk.ticket(1).await["is_closed"], true);
    desk.stop().await;

    // Each start imports ticket 101 and closes ticket 1 again.
    let mut desk = Helpdesk::start(&settings).await;
    assert_eq!(desk.ticket(1).await["subject"], "It is out");
    assert_eq!(desk.ticket(101).await["is_closed"], true);
    assert_eq!(desk.update(101, json!({"is_closed": false})).await, 204);
    assert_eq!(desk.ticket(101).await["is_closed"], false);
    desk.stop().await;
}

/// Over HTTP/1.1, Chromium opens at most six connections to a server.
#[tokio::test]
async fn a_sixth_tab_loads_and_saves_tickets() {
    let mut desk = Helpdesk::start(&[]).await;
    let mut browser = Browser::open(&desk.url).await;
    for _ in 2..=6 {
        browser.wait_for_text("#status", "Live").await;
        browser.open_tab(&desk.url).await;
    }
    browser.click("#ticket-2 .close").await;
    browser.wait_for_text("#ticket-2 .chip", "closed").await;
    desk.stop().await;
}

#[tokio::test]
async fn the_example_needs_no_setup_and_rejects_bad_input() {
    let mut desk = Helpdesk::start(&[]).await;
    assert!(desk.url.starts_with("http://127.0.0.1:"), "{}", desk.url);
    desk.wait_for("partner: down for 20s", 1).await;
    for subject in ["", "   ", "\u{a0}\u{200b}", "two\nlines", &"x".repeat(201)] {
        assert_eq!(desk.create(subject).await, 422, "{subject:?}");
        let fields = json!({"subject": subject, "is_closed": true});
        assert_eq!(desk.update(2, fields).await, 422, "{subject:?}");
    }
    assert_eq!(desk.update(2, json!({"closed": true})).await, 422);
    assert_eq!(desk.update(4, json!({"is_closed": true})).await, 404);
    assert_eq!(desk.get_json("/tickets/2/history").await, json!([]));
    desk.stop().await;

    let mut command = program::command();
    let output = command.env("PARTNER_OUTAGE_SECS", "soon").output();
    let output = within(output).await.unwrap();
    let error = String::from_utf8(output.stderr).unwrap();
    assert!(!output.status.success());
    assert!(error.contains("PARTNER_OUTAGE_SECS is `soon`"), "{error}");
}
