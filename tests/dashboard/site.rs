//! A dashboard server with its client, and helpers that fill an outbox.

use axum::Router;
use axum::http::request::Parts;
use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::delivery::{DeliveryError, OutboxDelivery};
use hare_seaorm::{CallableDelivery, OutboxMessage, OutboxRelay, outbox};
use hare_seaorm_tests::TestDb;
use reqwest::redirect::Policy;
use reqwest::{Client, Response, StatusCode};
use tokio::net::TcpListener;

/// A server on a loopback port, which runs until the test's runtime shuts down.
pub(crate) struct Site {
    pub(crate) address: String,
    client: Client,
}

/// Returns the operator's name from the `x-user` header. An application would use its login.
pub(crate) fn user_from_header(request: &Parts) -> Option<String> {
    let name = request.headers.get("x-user")?.to_str().ok()?;
    (!name.is_empty()).then(|| name.to_owned())
}

impl Site {
    /// Serves `dashboard` at `/ops/outbox`, and lets everyone read it.
    pub(crate) async fn of(dashboard: Dashboard) -> Self {
        let dashboard = dashboard.viewer(|_| true);
        Self::serve(Router::new().nest("/ops/outbox", dashboard.into_router())).await
    }

    pub(crate) async fn serve(router: Router) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move { axum::serve(listener, router).await });
        let builder = Client::builder().no_proxy().redirect(Policy::none());
        // The transports enable TLS, and loading the system's root certificates is slow.
        let builder = builder.tls_certs_only([]);
        let client = builder.build().unwrap();
        Self { address, client }
    }

    fn url(&self, link: &str) -> String {
        format!("http://{}/ops/outbox{link}", self.address)
    }

    pub(crate) async fn get(&self, link: &str) -> Response {
        let request = self.client.get(self.url(link)).header("x-user", "ada");
        request.send().await.unwrap()
    }

    /// Follows `link`, asserts the status 200 and returns the page.
    pub(crate) async fn page(&self, link: &str) -> String {
        let response = self.get(link).await;
        assert_eq!(response.status(), StatusCode::OK, "{link}");
        response.text().await.unwrap()
    }

    /// Posts a form with these additional headers.
    pub(crate) async fn post(&self, form: &str, headers: &[(&str, &str)]) -> Response {
        let mut request = self.client.post(self.url("")).body(form.to_owned());
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        request.send().await.unwrap()
    }

    /// Posts a form as the user `ada`, and returns the target of the redirect.
    pub(crate) async fn perform(&self, form: &str) -> String {
        let response = self
            .post(
                form,
                &[("x-user", "ada"), ("sec-fetch-site", "same-origin")],
            )
            .await;
        let status = response.status();
        let link = response
            .headers()
            .get("location")
            .map(|link| link.to_str().unwrap().to_owned());
        assert_eq!(
            status,
            StatusCode::SEE_OTHER,
            "{form}: {}",
            response.text().await.unwrap()
        );
        link.unwrap()
    }
}

/// Enqueues an event. An empty `key` means that it has no ordering key.
pub(crate) async fn write(t: &TestDb, topic: &str, key: &str, payload: &str) -> outbox::Model {
    let message = OutboxMessage::new(topic, payload).unwrap();
    let message = if key.is_empty() {
        message
    } else {
        message.ordering_key(key)
    };
    outbox::enqueue(&t.db, message).await.unwrap().event
}

/// Returns a receiver that accepts every payload, except those with `gone` (a permanent failure)
/// or `busy` (a temporary one).
pub(crate) fn picky_receiver() -> impl OutboxDelivery {
    CallableDelivery::new(|event: outbox::Model| async move {
        match event.payload.as_str() {
            payload if payload.contains("gone") => Err(DeliveryError::failed(
                "no such address, see amqp://me:s3cret@mail/x",
            )
            .permanent()),
            payload if payload.contains("busy") => {
                Err(DeliveryError::failed("the bank answered 503"))
            }
            _ => Ok(()),
        }
    })
}

/// Delivers the due events to a [`picky_receiver`].
pub(crate) async fn deliver(t: &TestDb) {
    let relay = OutboxRelay::new(t.db.clone(), picky_receiver())
        .retry_base(std::time::Duration::from_hours(1));
    relay.flush(1000).await.unwrap();
}

/// Asserts that `page` contains each of these texts.
#[track_caller]
pub(crate) fn assert_contains(page: &str, wanted: &[&str]) {
    for wanted in wanted {
        assert!(page.contains(wanted), "`{wanted}` is not in {page}");
    }
}

/// Returns the text between the first `start` and the following `end`.
pub(crate) fn between<'a>(text: &'a str, start: &str, end: &str) -> &'a str {
    let (_, rest) = text
        .split_once(start)
        .unwrap_or_else(|| panic!("no {start} in {text}"));
    rest.split_once(end).unwrap().0
}
