//! A web UI for inspecting and managing an outbox.
//!
//! The dashboard shows the backlog, failed events and their errors, the status of each event, and
//! an audit log of operator actions, for all [subscriptions](crate::Subscription) together or for
//! one of them. [`Dashboard`] shows how to mount it in an axum application.
//!
//! The pages work on a phone, follow the device's light or dark theme, and load nothing from other
//! servers. JavaScript is optional: it only refreshes the numbers and adds *Select all*.
//!
//! # Security
//!
//! The dashboard shows payloads and errors, so it answers `403 Forbidden` unless
//! [`Dashboard::viewer`] or [`Dashboard::operator`] admits the request. Authenticate users in a
//! [layer](https://docs.rs/axum/0.8/axum/middleware/index.html), and check its result in these
//! functions. To serve a host name other than loopback, set [`Dashboard::allowed_hosts`].
//!
//! # Alerts
//!
//! The overview lists these conditions of a subscription, with the most urgent first. A condition
//! gets an alert unless another alert explains it, as an outage explains lag.
//!
//! | Condition | Meaning |
//! |---|---|
//! | *Unserved* | No relay has served it for a minute |
//! | *Start failed* | Its backfill or the copy of its retained events failed; see the relay's log |
//! | *Unavailable* | The last send of a pending event found the receiver unavailable |
//! | *Dead letters* | It has at least one dead letter |
//! | *Lagging* | One of its events, or an undispatched one, has been due for a minute |
//! | *Retrying* | A pending event has failed or was throttled |
//! | *Paused* | Some or all of its topics are paused, for it or for the whole outbox |
//! | *Starting* | It does not have all its retained events or its backfill yet |
//!
//! An outage counts no attempt, so its events are listed under *Pending*. They are under *Retrying*
//! only if they had failed or were throttled before.
//!
//! # Filters and actions
//!
//! | Field on the *Events* page | Matches |
//! |---|---|
//! | *Search* | An event id, or part of a topic, ordering key or last error |
//! | *Topic* | A topic name, or a prefix followed by `*` |
//! | *Exact key* | One ordering key |
//! | *Header* | One header with exactly this value, as in `user=barbara` |
//! | *Payload or headers* | Part of the payload or headers; spaces in JSON do not matter |
//!
//! To filter any page by subscription, add `?subscription=NAME`. Without that filter, counts and
//! charts include an event once for each subscription. The parameter `exact_topic` selects a topic
//! without treating `*` as a wildcard.
//!
//! A bulk action asks for confirmation, and then changes only the confirmed events. It skips those
//! whose status has changed since.
//!
//! A form acts once, even if it is submitted twice or to two dashboard processes. That relies on
//! its `token` field, so a script's form without one acts every time. The result is shown once,
//! which needs a short-lived cookie, `hare_notice`.
//!
//! An event is *partly delivered* if a subscription has its topic but not the event. An operator
//! may have deleted the dead letter, or the subscription is disabled or had other topics at the
//! time.
//!
//! A pause of the whole outbox can be resumed only from the outbox's pages. A topic whose name
//! contains `*` or `?` cannot be paused on its own, so the form suggests the narrowest pattern that
//! includes it.
//!
//! # Large tables
//!
//! | Content | Shown | Where to find the rest |
//! |---|---|---|
//! | Topics of a subscription | 2,000 characters | `hare-outbox subscriptions list --json` |
//! | Failed attempts of an event | The latest 50 | `hare-outbox show` |
//! | Errors in lists and alerts | 500 characters | The event's page |
//! | Changed fields and headers | 200 of each, 2,000 characters per value | `hare-outbox show` |
//! | Events of a bulk action | 100 when confirming, 50 in the audit log | Counts by topic |
//! | Why a listed event is pending | For 8 subscriptions per page | The event's page |
//! | Counts on the status tabs | Up to 20,000; none in a search | `hare-outbox status` |
//! | The number of changes in `hare_history` | Up to 200,000 | `hare-outbox status` |
//!
//! An event's page lists the other events of its ordering key. That search has a time limit, so on
//! a large outbox it lists only recent events and links to older ones. It is faster if a migration
//! has called `OutboxTable::index_previous`.
//!
//! The statistics on the overview page are cached and shared by all viewers. The charts cover the
//! retained events of the last hour. A subscription's charts and delivery rate count only the
//! outbox's newest 100,000 events, so its rate is too low while it is further behind than that. The
//! charts of all subscriptions count the newest 100,000 deliveries.

mod cache;
mod chart;
mod csrf;
mod format;
mod hosts;
mod json;
mod notice;
mod outbox;
mod pages;
mod params;
mod payload;
mod stats;
mod submission;
mod subscription_stats;
mod view;
mod widgets;

use std::fmt;
use std::sync::Arc;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::State;
use axum::http::request::Parts;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use sea_orm::DatabaseConnection;
use tracing::Instrument;

use crate::connection::AnyPool;
use outbox::Outbox;
use params::{Params, is_control};
use view::{Reply, Scope, View};

/// The size limit of a form, which has room for the ids of all events that one action can change.
const MAX_FORM_BYTES: usize = 1024 * 1024;

/// The status and the plain text of the response to a request that is not admitted.
type Refusal = (StatusCode, &'static str);

/// A function that decides on a request's access.
type Authorizer<T> = Box<dyn Fn(&Parts) -> T + Send + Sync>;

/// A builder for the web UI of one or more outboxes.
///
/// See the [module documentation](crate::dashboard) for how to secure it.
///
/// ```no_run
/// use axum::http::request::Parts;
/// use hare_seaorm::dashboard::Dashboard;
///
/// /// Added to the request by the authentication layer.
/// #[derive(Clone)]
/// struct User {
///     name: String,
///     is_admin: bool,
/// }
///
/// # fn page(db: sea_orm::DatabaseConnection) -> axum::Router {
/// let dashboard = Dashboard::new(db)
///     .tables(["hare_outbox", "billing_outbox"])
///     .allowed_hosts(["admin.example.com"])
///     .viewer(|request: &Parts| request.extensions.get::<User>().is_some())
///     .operator(|request: &Parts| {
///         let user = request.extensions.get::<User>()?;
///         user.is_admin.then(|| user.name.clone())
///     });
/// axum::Router::new().nest_service("/outbox", dashboard.into_router())
/// # }
/// ```
#[doc(alias = "web UI", alias = "admin panel", alias = "monitoring")]
#[must_use = "a dashboard does nothing until you call `into_router` and serve the router"]
pub struct Dashboard {
    db: DatabaseConnection,
    /// Never empty. The first one is shown by default.
    outboxes: Vec<Outbox>,
    viewer: Authorizer<bool>,
    operator: Authorizer<Option<String>>,
    allowed_hosts: Vec<String>,
}

impl fmt::Debug for Dashboard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let tables: Vec<_> = self.outboxes.iter().map(|outbox| &outbox.table).collect();
        f.debug_struct("Dashboard")
            .field("tables", &tables)
            .field("allowed_hosts", &self.allowed_hosts)
            .finish_non_exhaustive()
    }
}

impl Dashboard {
    /// Creates a dashboard for the built-in outbox, `hare_outbox`. It denies access by default.
    pub fn new(db: impl Into<AnyPool>) -> Self {
        let db = db.into().plain().clone();
        Self {
            outboxes: vec![Outbox::new(&db, "hare_outbox")],
            db,
            viewer: Box::new(|_| false),
            operator: Box::new(|_| None),
            allowed_hosts: ["localhost", "127.0.0.1", "[::1]"].map(String::from).into(),
        }
    }

    /// Sets the outbox tables to show. The default is `hare_outbox`.
    ///
    /// Names have the same form as in [`table`](crate::admin::OutboxAdmin::table). The dashboard
    /// opens on the first table. An empty list is ignored.
    ///
    /// `hare_history` is shown as an [audit log](crate::admin::OutboxAdmin::is_audit_log), without
    /// a backlog, alerts or actions.
    pub fn tables<T: Into<String>>(mut self, names: impl IntoIterator<Item = T>) -> Self {
        let outbox = |table| Outbox::new(&self.db, table);
        let outboxes: Vec<_> = names.into_iter().map(outbox).collect();
        if !outboxes.is_empty() {
            self.outboxes = outboxes;
        }
        self
    }

    /// Sets the function that decides who can read the dashboard, including payloads. By default
    /// only an [`operator`](Self::operator) can.
    ///
    /// The function is called with the request's headers and [extensions](Parts::extensions).
    #[doc(alias = "authentication", alias = "login", alias = "read_only")]
    pub fn viewer(mut self, admit: impl Fn(&Parts) -> bool + Send + Sync + 'static) -> Self {
        self.viewer = Box::new(admit);
        self
    }

    /// Sets the function that decides who can retry events, delete dead letters, and pause and
    /// resume topics. By default, all changes are denied.
    ///
    /// The function is called for every request. It returns the user's name to allow reading and
    /// changes, or `None` to let [`viewer`](Self::viewer) decide. The name is recorded in the audit
    /// log with each action. Cross-site form submissions (CSRF) are always rejected.
    ///
    /// Return a name only for a request that your application has authenticated and authorised. A
    /// function that always returns a name lets every visitor delete events.
    #[doc(alias = "authorization", alias = "permissions")]
    pub fn operator(
        mut self,
        authorize: impl Fn(&Parts) -> Option<String> + Send + Sync + 'static,
    ) -> Self {
        self.operator = Box::new(authorize);
        self
    }

    /// Sets the host names that the dashboard serves. The default is `localhost`, `127.0.0.1` and
    /// `[::1]`. Requests for any other host get `403 Forbidden`.
    ///
    /// Without this check, any website that you visit can reach a dashboard that has no login, even
    /// on `127.0.0.1`, by [DNS rebinding](https://en.wikipedia.org/wiki/DNS_rebinding).
    ///
    /// Each entry is compared with the `Host` header, ignoring case: `admin.example.com`,
    /// `127.0.0.1` or `[::1]` for any port, or `localhost:3000` for that port only. The entry `*`
    /// allows every host. A reverse proxy must forward the original `Host` header.
    ///
    /// Each call replaces the previous one.
    #[doc(alias = "DNS rebinding", alias = "trusted_hosts")]
    pub fn allowed_hosts<T: Into<String>>(mut self, hosts: impl IntoIterator<Item = T>) -> Self {
        self.allowed_hosts = hosts.into_iter().map(Into::into).collect();
        self
    }

    /// Returns the router that serves the dashboard.
    ///
    /// Serve the router on its own, or mount it at any path with [`Router::nest_service`], which
    /// matches both `/outbox` and `/outbox/`. [`Router::nest`] also works, but matches only the
    /// path exactly as you wrote it.
    #[doc(alias = "mount")]
    pub fn into_router(self) -> Router {
        Router::new()
            .route("/", get(handle_get).post(handle_post))
            .with_state(Arc::new(self))
    }

    /// Returns the request's operator, or `None` for a viewer. Fails with the text of a refusal.
    ///
    /// That text is plain, because the HTML error page shows the names of the outbox tables.
    fn admit(&self, parts: &Parts) -> Result<Option<String>, Refusal> {
        const HOST: &str = "Host not allowed: the dashboard does not accept the Host header of this request.\n\n\
            To allow this host, add it to `Dashboard::allowed_hosts`. A reverse proxy must forward the \
            original Host header.\n\n\
            `hare-outbox serve` on a loopback address accepts only localhost, 127.0.0.1, [::1] and its \
            listen address. Use one of those, or configure your proxy to send `Host: localhost`.\n";
        const USER: &str = "Access denied: the application has not admitted this request with \
            `Dashboard::viewer` or `Dashboard::operator`.\n";
        if !hosts::is_allowed(&self.allowed_hosts, parts) {
            return Err((StatusCode::FORBIDDEN, HOST));
        }
        match (self.operator)(parts) {
            None if !(self.viewer)(parts) => Err((StatusCode::FORBIDDEN, USER)),
            operator => Ok(operator),
        }
    }

    /// Resolves the outbox of a request. The default is the first one. [`View::select_scope`] then
    /// rejects an unknown name, and resolves the subscription.
    fn view<'r>(&'r self, params: &'r Params, operator: Option<String>) -> View<'r> {
        let outbox = self
            .outboxes
            .iter()
            .find(|outbox| params.get("outbox") == Some(outbox.table.as_str()))
            .unwrap_or(&self.outboxes[0]);
        let mut admin = outbox.admin.clone();
        if let Some(name) = &operator {
            admin = admin.operator(name);
        }
        View {
            outboxes: &self.outboxes,
            outbox,
            scope: Scope::DirectOutbox,
            subscription_names: Vec::new(),
            admin,
            params,
            operator,
            notice: None,
            problem: None,
        }
    }
}

/// Serves a page, or the static asset that the `file` parameter names.
async fn handle_get(
    State(dashboard): State<Arc<Dashboard>>,
    parts: Parts,
) -> Result<Response, Refusal> {
    let operator = dashboard.admit(&parts)?;
    let params = Params::parse(parts.uri.query().unwrap_or_default());
    if let Some(file) = params.get("file") {
        return Ok(serve_asset(file));
    }
    let mut view = dashboard.view(&params, operator);
    let result = (params.get("done")).filter(|result| notice::is_unseen(&parts.headers, result));
    view.notice = result.and_then(notice::render);
    let mut response = to_response(cache::tracking_age(pages::render(view)).await);
    if let Some(cookie) = result.and_then(|_| notice::cookie(None)) {
        response.headers_mut().insert(header::SET_COOKIE, cookie);
    }
    Ok(response)
}

/// Handles a form submission.
async fn handle_post(
    State(dashboard): State<Arc<Dashboard>>,
    parts: Parts,
    body: Body,
) -> Result<Response, Refusal> {
    let operator = dashboard.admit(&parts)?;
    let form = to_bytes(body, MAX_FORM_BYTES).await.ok();
    // A browser closes the connection at the second click of a double click, which drops this
    // future. The action must finish anyway, because the second request waits for its result.
    let task = async move { submit(&dashboard, &parts, form.as_deref(), operator).await };
    let reply = match tokio::spawn(task.in_current_span()).await {
        Ok(reply) => reply,
        Err(error) => match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            Err(_) => return Ok(StatusCode::SERVICE_UNAVAILABLE.into_response()),
        },
    };
    let cookie = match &reply {
        Reply::Redirect(link) => notice::cookie(Params::parse(&link[1..]).get("done")),
        Reply::Html(..) => None,
    };
    let cookie = cookie.map(|cookie| [(header::SET_COOKIE, cookie)]);
    Ok((cookie, to_response(reply)).into_response())
}

/// Checks the origin and the user's permission, and performs the action. `form` is `None` if it is
/// too large or unreadable.
async fn submit(
    dashboard: &Dashboard,
    parts: &Parts,
    form: Option<&[u8]>,
    operator: Option<String>,
) -> Reply {
    // Forms are posted to the address of their page, so the query string can show that page again.
    let params = match form {
        Some(form) => Params::parse(&String::from_utf8_lossy(form)),
        None => Params::parse(parts.uri.query().unwrap_or_default()),
    };
    let view = dashboard.view(&params, operator);
    let authority = parts.uri.authority().map(|authority| authority.as_str());
    if !csrf::is_allowed(&parts.headers, authority) {
        view.error_page(
            StatusCode::FORBIDDEN,
            "Cross-site request rejected",
            "No changes were made, because the form appears to come from another site. If you submitted \
             it from this dashboard, configure your reverse proxy to forward the original Host header.",
        )
    } else if view.operator.is_none() {
        view.read_only_page()
    } else if form.is_none() {
        let problem = "No changes were made, because the form is larger than 1 MiB";
        pages::render(view.with_problem(StatusCode::PAYLOAD_TOO_LARGE, problem)).await
    } else {
        pages::submit(view).await
    }
}

/// Converts `reply` to an HTTP response with the security headers.
///
/// The headers forbid resources from other servers and inline scripts and styles. They also forbid
/// caching, because pages contain event data.
///
/// Every page passes through here, so this is where control characters are replaced. HTML does not
/// allow them, and the bidirectional ones could make an event's text reorder the text around it.
/// Links and forms are not affected, because [`params`] escapes such characters.
fn to_response(reply: Reply) -> Response {
    const POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; \
                          base-uri 'none'; frame-ancestors 'self'";
    let headers = [
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::CACHE_CONTROL, "no-store"),
        (header::REFERRER_POLICY, "same-origin"),
    ];
    match reply {
        Reply::Html(status, page) => {
            let content_type = (header::CONTENT_TYPE, "text/html; charset=utf-8");
            let is_forbidden =
                |character: char| is_control(character) && !character.is_whitespace();
            let page = page.into_string().replace(is_forbidden, "\u{fffd}");
            (status, headers, [content_type], page).into_response()
        }
        Reply::Redirect(link) => {
            (StatusCode::SEE_OTHER, headers, [(header::LOCATION, link)]).into_response()
        }
    }
}

/// Serves a static asset that is embedded in the binary, or `404 Not Found` for an unknown name.
///
/// Browsers may cache an asset for a day. Pages add the crate's version to the URLs of the
/// stylesheet and the script, so browsers fetch both again after an upgrade.
fn serve_asset(name: &str) -> Response {
    const CSS: &str = "text/css; charset=utf-8";
    const SCRIPT: &str = "text/javascript; charset=utf-8";
    let (content_type, content) = match name {
        "dashboard.css" => (CSS, include_str!("assets/dashboard.css")),
        "dashboard.js" => (SCRIPT, include_str!("assets/dashboard.js")),
        "hare.svg" => ("image/svg+xml", include_str!("assets/hare.svg")),
        _ => return StatusCode::NOT_FOUND.into_response(),
    };
    let headers = [
        (header::CONTENT_TYPE, content_type),
        (header::CACHE_CONTROL, "public, max-age=86400"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    (headers, content).into_response()
}
