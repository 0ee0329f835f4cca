//! The dashboard's released links and forms, which end up in bookmarks, alerts and scripts.

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::dashboard::Dashboard;
use hare_seaorm_tests::{TestDb, on_backends};
use reqwest::Client;
use tokio::net::TcpListener;

use crate::baseline::{DumpsSince6ae9f33, DumpsSince31edf3e, DumpsSinceE9e1b68};
use crate::stored_handlers::events;

/// A link, a text that its page shows, and one that it does not. `DEAD` is a dead letter's id.
const LINKS: [(&str, &str, Option<&str>); 9] = [
    ("", "mail.*", None),
    ("?event=DEAD", "422", None),
    ("?show=operations", "the provider is down", None),
    ("?show=events&state=dead", "DEAD", Some("library.Loan:1")),
    (
        "?show=events&topic=library.*",
        "library.Loan:1",
        Some("DEAD"),
    ),
    ("?show=events&key=blocking", "DEAD", Some("library.Loan:1")),
    ("?show=events&q=blocking", "DEAD", Some("library.Loan:1")),
    ("?show=events&body=returned", "library.Loan:1", Some("DEAD")),
    (
        "?show=events&outbox=billing_outbox",
        "invoice",
        Some("DEAD"),
    ),
];

/// Serves a dashboard for `tables`, and returns its URL and a client.
pub(crate) async fn serve<const N: usize>(t: &TestDb, tables: [&str; N]) -> (String, Client) {
    let dashboard = Dashboard::new(t.db.clone())
        .tables(tables)
        .operator(|_| Some("bob".to_owned()));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, dashboard.into_router()).await });
    (url, Client::builder().no_proxy().build().unwrap())
}

#[on_backends(sqlite)]
async fn released_subscription_links_and_forms_still_work(dumps: DumpsSinceE9e1b68) {
    for t in dumps {
        let (url, client) = serve(&t, ["shipping_outbox"]).await;
        for (link, shown) in [
            ("?show=subscriptions", "courier"),
            (
                "?subscription=courier&show=events&state=dead",
                "no such address",
            ),
            ("?subscription=tracking&show=operations", "moving"),
        ] {
            let response = client.get(format!("{url}{link}")).send().await.unwrap();
            let page = response.error_for_status().unwrap().text().await.unwrap();
            assert!(page.contains(shown), "{link}: {page}");
        }

        let form = "subscription=tracking&act=resume&topic=label";
        let response = client.post(&url).body(form).send().await.unwrap();
        response.error_for_status().unwrap();
        let admin = OutboxAdmin::new(t.db.clone()).table("shipping_outbox");
        let tracking = admin.subscription("tracking").await.unwrap();
        assert!(tracking.pauses().await.unwrap().is_empty());
    }
}

#[on_backends(sqlite)]
async fn released_links_and_forms_still_work(dumps: DumpsSince31edf3e) {
    for t in dumps {
        let (url, client) = serve(&t, ["hare_outbox", "billing_outbox"]).await;
        let dead = t
            .outbox()
            .await
            .into_iter()
            .find(|event| event.topic == "blocking")
            .unwrap();
        let with_id = |text: &str| text.replace("DEAD", &dead.id.to_string());
        // Links percent-encode the hyphens, so a page is searched for the id's last group.
        let with_suffix = |text: &str| text.replace("DEAD", &dead.id.to_string()[24..]);

        for (link, shown, hidden) in LINKS {
            let response = client
                .get(format!("{url}{}", with_id(link)))
                .send()
                .await
                .unwrap();
            let page = response.error_for_status().unwrap().text().await.unwrap();
            assert!(page.contains(&with_suffix(shown)), "{link}: {page}");
            assert!(
                hidden.is_none_or(|text| !page.contains(&with_suffix(text))),
                "{link}: {page}"
            );
        }

        for form in [
            "act=resume&topic=mail.*",
            "act=pause&topic=paid&minutes=15",
            "act=retry&state=dead&event=DEAD",
        ] {
            let response = client.post(&url).body(with_id(form)).send().await.unwrap();
            response.error_for_status().unwrap();
        }
        let admin = OutboxAdmin::new(t.db.clone());
        let pauses = admin.pauses().await.unwrap();
        let topics: Vec<_> = pauses.iter().map(|pause| &*pause.topic).collect();
        assert_eq!(topics, ["sms", "paid"]);
        assert_eq!(
            admin
                .show(dead.id)
                .await
                .unwrap()
                .unwrap()
                .event
                .dead_lettered_at,
            None
        );
    }
}

#[on_backends(sqlite)]
async fn released_cause_links_and_cancel_forms_still_work(dumps: DumpsSince6ae9f33) {
    for t in dumps {
        let (url, client) = serve(&t, ["holds_outbox"]).await;
        let receipt = events(&t, "receipt").await[0].id;
        let reminder = events(&t, "reminder").await.pop().unwrap().id;
        for (link, shown) in [
            (format!("?event={receipt}"), ">notice</a>"),
            (format!("?act=cancel&event={reminder}"), "undispatched"),
        ] {
            let response = client.get(format!("{url}{link}")).send().await.unwrap();
            let page = response.error_for_status().unwrap().text().await.unwrap();
            assert!(page.contains(shown), "{link}: {page}");
        }

        let form = format!("act=cancel&event={reminder}");
        let response = client.post(&url).body(form).send().await.unwrap();
        response.error_for_status().unwrap();
        let reminders = events(&t, "reminder").await;
        assert!(reminders.iter().all(|event| event.id != reminder));
    }
}

#[on_backends(sqlite)]
async fn the_released_dead_letter_form_still_works(dumps: DumpsSince6ae9f33) {
    for t in dumps {
        let (url, client) = serve(&t, ["hare_outbox"]).await;
        let stored = t.outbox().await;
        let retrying = stored.iter().find(|event| event.topic == "retried");
        let id = retrying.unwrap().id;
        let form = format!("act=dead_letter&state=retrying&event={id}");
        let response = client.post(&url).body(form).send().await.unwrap();
        response.error_for_status().unwrap();
        let shown = OutboxAdmin::new(t.db.clone()).show(id).await.unwrap();
        assert!(shown.unwrap().event.dead_lettered_at.is_some());
    }
}
