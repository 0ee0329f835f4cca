//! A dashboard server with its client, and helpers that fill an outbox.

use std::sync::Mutex;

use axum::Router;
use axum::http::request::Parts;
use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::delivery::{DeliveryError, OutboxDelivery};
use hare_seaorm::{CallableDelivery, OutboxMessage, OutboxRelay, outbox};
use hare_seaorm_tests::TestDb;
use reqwest::redirect::Policy;
use reqwest::{Client, RequestBuilder, Response, StatusCode};
use tokio::net::TcpListener;

/// A server on a loopback port, which runs until the test's runtime shuts down.
pub(crate) struct Site {
    pub(crate) address: String,
    client: Client,
    /// The cookie that the server has last set, as `name=value`.
    cookie: Mutex<String>,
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
        Self {
            address,
            client,
            cookie: Mutex::default(),
        }
    }

    async fn send(&self, request: RequestBuilder) -> Response {
        let cookie = self.cookie.lock().unwrap().clone();
        let response = request.header("cookie", cookie).send().await.unwrap();
        if let Some(cookie) = response.headers().get("set-cookie") {
            let cookie = cookie.to_str().unwrap().split(';').next().unwrap();
            cookie.clone_into(&mut self.cookie.lock().unwrap());
        }
        response
    }

    fn url(&self, link: &str) -> String {
        format!("http://{}/ops/outbox{link}", self.address)
    }

    pub(crate) async fn get(&self, link: &str) -> Response {
        let request = self.client.get(self.url(link)).header("x-user", "ada");
        self.send(request).await
    }

    /// Follows `link`, asserts the status 200 and returns the page.
    pub(crate) async fn page(&self, link: &str) -> String {
        let response = self.get(link).await;
        assert_eq!(response.status(), StatusCode::OK, "{link}");
        response.text().await.unwrap()
    }

    /// Posts a form with these additional headers.
    pub(crate) async fn post(&self, form: &str, headers: &[(&str, &str)]) -> Response {
        self.post_to("", form, headers).await
    }

    /// Like [`post`](Self::post), from the page at `link`.
    pub(crate) async fn post_to(
        &self,
        link: &str,
        form: &str,
        headers: &[(&str, &str)],
    ) -> Response {
        let mut request = self.client.post(self.url(link)).body(form.to_owned());
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        self.send(request).await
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

    /// Opens the confirmation at `link` and submits it. Returns the target of the redirect.
    pub(crate) async fn confirm(&self, link: &str) -> String {
        self.perform(&submit(&self.page(link).await)).await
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

pub(crate) fn unescape(html: &str) -> String {
    let entities = [
        ("&quot;", "\""),
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&amp;", "&"),
    ];
    entities
        .iter()
        .fold(html.to_owned(), |text, (entity, plain)| {
            text.replace(entity, plain)
        })
}

/// Returns the target of the first link with this label.
pub(crate) fn link(page: &str, label: &str) -> String {
    let (before, _) = page
        .split_once(&format!("\">{label}"))
        .unwrap_or_else(|| panic!("no {label} in {page}"));
    unescape(before.rsplit_once("href=\"").unwrap().1)
}

/// Encodes the last form of a page as a browser does: text inputs lose their line breaks, and
/// hidden inputs send them as CRLF.
pub(crate) fn submit(page: &str) -> String {
    let form = page.rsplit_once("<form").unwrap().1;
    let fields = form.split("<input ").skip(1).filter_map(|input| {
        let input = input.split_once('>')?.0;
        let value = unescape(input.split_once("value=\"")?.1.split_once('"')?.0);
        let line_break = if input.contains("type=\"hidden\"") {
            "\r\n"
        } else {
            ""
        };
        let value = value
            .replace("\r\n", "\n")
            .replace(['\r', '\n'], line_break)
            .replace('\0', "\u{fffd}");
        Some(format!(
            "{}={}",
            between(input, "name=\"", "\""),
            encode(&value)
        ))
    });
    fields.collect::<Vec<_>>().join("&")
}

pub(crate) fn encode(value: &str) -> String {
    value.bytes().map(|byte| format!("%{byte:02x}")).collect()
}
