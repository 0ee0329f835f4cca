//! The context of one request, and the layout, links and error pages that all pages share.

use std::sync::Arc;

use axum::http::StatusCode;
use maud::{DOCTYPE, Html, html};
use sea_orm::DbBackend;
use uuid::Uuid;

use super::outbox::Outbox;
use super::params::{Param, Params, needs_quotes, outgoing_params, query_link};
use super::stats::OutboxStats;
use super::widgets::{TextInput, link_button, nav_link};
use crate::admin::{OutboxAdmin, ShownEvent};
use crate::error::{ConfigError, Error};
use crate::event::subscription::SubscriptionRef;
use crate::logs::Chain;
use crate::store::row_security::READ_SUBSCRIPTIONS;
use crate::store::verify::Needs;

/// The parameter that selects a subscription by name.
const SUBSCRIPTION: &str = "subscription";

/// The id that the selected subscription must have. An action's form has it, because another
/// subscription can take over the name while the page is open.
const SUBSCRIPTION_ID: &str = "subscription_id";

/// The random field that makes an action's form [act once](super::submission).
pub(super) const TOKEN: &str = "token";

/// The link to the page on which an action began.
pub(super) const BACK: &str = "back";

/// With more subscriptions than this, their filter is a text input instead of a list.
const MAX_SUBSCRIPTION_CHOICES: usize = 100;

/// The result of a page handler, before it is converted to an HTTP response.
pub(super) enum Reply {
    /// A complete HTML document.
    Html(StatusCode, Html),
    /// A `303 See Other` to this link. Actions end with one, so that a reload does not repeat them.
    Redirect(String),
}

/// The navigation tab that is marked as current.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Tab {
    Overview,
    Events,
    Topics,
    Operations,
    Subscriptions,
    /// The page belongs to no tab.
    None,
}

/// The queue that a request's pages and actions apply to.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Scope {
    /// An outbox without subscriptions.
    DirectOutbox,
    /// An outbox and all its subscriptions.
    AllSubscriptions,
    Subscription(SubscriptionRef),
}

/// The context of one request: its parameters, its user, and the outbox that it selects.
#[derive(Clone)]
pub(super) struct View<'r> {
    /// All outboxes of the dashboard. Never empty.
    pub(super) outboxes: &'r [Outbox],
    /// The selected outbox.
    pub(super) outbox: &'r Outbox,
    pub(super) scope: Scope,
    /// The first names for the subscription filter. Empty if the outbox has no subscriptions.
    pub(super) subscription_names: Vec<String>,
    /// Operates on `scope`, in the name of `operator`.
    pub(super) admin: OutboxAdmin,
    /// The query string of a GET, or the form of a POST.
    pub(super) params: &'r Params,
    /// The user's name if they may make changes, or `None` for read-only access.
    pub(super) operator: Option<String>,
    /// The message above the page's content.
    pub(super) notice: Option<Html>,
    /// The status of the response, if `notice` reports a problem with the request.
    pub(super) problem: Option<StatusCode>,
}

impl View<'_> {
    /// Sets `scope` and `admin` from the `subscription` parameter and the outbox's subscriptions.
    /// Returns an error page if the outbox or the subscription does not exist, or if a query fails.
    pub(super) async fn select_scope(&mut self) -> Option<Reply> {
        if (self.params.get("outbox")).is_some_and(|name| name != self.outbox.table) {
            let text =
                "This dashboard does not include the requested outbox. No changes were made.";
            return Some(self.error_page(StatusCode::NOT_FOUND, "Outbox not found", text));
        }
        match self.admin.verified(Needs::DASHBOARD).await {
            Ok(store)
                if store.backend() == DbBackend::Postgres
                    && let Some(name) = self.params.with_nul() =>
            {
                let text = format!(
                    "The field `{name}` has a NUL character, which PostgreSQL does not accept. Go \
                     back and remove it."
                );
                return Some(self.error_page(StatusCode::BAD_REQUEST, "Invalid request", &text));
            }
            Ok(_) => {}
            Err(Error::Config(problem)) => return Some(self.unreadable_page(&problem)),
            Err(error) => return Some(self.failure_page(&error).await),
        }
        match self.try_select_scope().await {
            Ok(()) => None,
            Err(Error::Config(_)) if self.params.get(SUBSCRIPTION).is_some() => {
                Some(self.error_page(
                    StatusCode::NOT_FOUND,
                    "Subscription not found",
                    "This outbox does not have the requested subscription. It may have been \
                     renamed or removed. No changes were made.",
                ))
            }
            Err(error) => Some(self.failure_page(&error).await),
        }
    }

    async fn try_select_scope(&mut self) -> Result<(), Error> {
        if let Some(name) = self.params.get(SUBSCRIPTION) {
            self.admin = self.admin.subscription(name).await?;
        }
        let store = self.admin.store()?;
        store.require_queue(&[]).await?;
        if let Some(subscription) = store.subscription() {
            let expected_id = self.params.get(SUBSCRIPTION_ID);
            if expected_id.is_some_and(|id| id.parse() != Ok(subscription.id)) {
                return Err(ConfigError::new("the name belongs to another subscription").into());
            }
            self.scope = Scope::Subscription(subscription.clone());
        } else if !self.admin.is_audit_log() && store.has_subscriptions().await? {
            store.require_rows(&READ_SUBSCRIPTIONS).await?;
            self.scope = Scope::AllSubscriptions;
        } else {
            return Ok(());
        }
        self.subscription_names = store
            .subscription_names(MAX_SUBSCRIPTION_CHOICES + 1)
            .await?;
        Ok(())
    }

    /// Returns this view as if the request had selected `subscription`.
    pub(super) fn in_subscription(&self, subscription: SubscriptionRef) -> Self {
        Self {
            admin: self.admin.for_queue(Some(&subscription)),
            scope: Scope::Subscription(subscription),
            ..self.clone()
        }
    }

    /// Returns a view whose pages have this `status`, and show `problem` as a sentence above their
    /// content.
    pub(super) fn with_problem(&self, status: StatusCode, problem: &str) -> Self {
        let (first, rest) = problem.split_at(problem.ceil_char_boundary(1));
        let notice = html! { p.done.problem role="alert" { (first.to_uppercase()) (rest) "." } };
        Self {
            notice: Some(notice),
            problem: Some(status),
            ..self.clone()
        }
    }

    /// Like [`with_problem`](Self::with_problem), for invalid input.
    pub(super) fn with_invalid(&self, error: &ConfigError) -> Self {
        self.with_problem(StatusCode::BAD_REQUEST, &error.problems.join("; "))
    }

    /// Returns the selected subscription, or `None` if the request is for the whole outbox.
    pub(super) fn subscription(&self) -> Option<&SubscriptionRef> {
        match &self.scope {
            Scope::Subscription(subscription) => Some(subscription),
            Scope::DirectOutbox | Scope::AllSubscriptions => None,
        }
    }

    /// Returns true if the outbox has subscriptions, and none is selected.
    pub(super) fn covers_subscriptions(&self) -> bool {
        self.scope == Scope::AllSubscriptions
    }

    /// Returns the statistics of the selected queue, which may come from the cache.
    pub(super) async fn stats(&self) -> Result<Arc<OutboxStats>, Error> {
        let covers_subscriptions = self.covers_subscriptions();
        self.outbox.stats(&self.admin, covers_subscriptions).await
    }

    /// Returns the event of the selected queue whose id is in the `event` parameter.
    pub(super) async fn requested_event(&self) -> Result<Option<ShownEvent>, Error> {
        match self.params.get_parsed("event") {
            Some(id) => self.admin.show_in_queue(id).await,
            None => Ok(None),
        }
    }

    /// Returns the value of [`BACK`] for this page's actions. A confirmation passes on its own.
    pub(super) fn back(&self) -> String {
        match self.params.get("act") {
            Some(_) => self.params.get(BACK).unwrap_or_default().to_owned(),
            None => self.params.page_link(""),
        }
    }

    /// Returns a link to the page of the selected outbox or subscription that the query parameters
    /// in `pairs` select. If `pairs` is empty, the link leads to the overview.
    pub(super) fn link<'a>(&'a self, pairs: impl IntoIterator<Item = Param<'a>>) -> String {
        self.outbox_link(self.subscription_param().into_iter().chain(pairs))
    }

    /// Like [`link`](Self::link), but for the subscription `name`.
    pub(super) fn subscription_link<'a>(
        &'a self,
        name: &'a str,
        pairs: impl IntoIterator<Item = Param<'a>>,
    ) -> String {
        self.outbox_link([(SUBSCRIPTION, name)].into_iter().chain(pairs))
    }

    /// Like [`link`](Self::link), but for the subscription `name` if there is one.
    pub(super) fn queue_link<'a>(
        &'a self,
        name: Option<&'a str>,
        pairs: impl IntoIterator<Item = Param<'a>>,
    ) -> String {
        match name {
            Some(name) => self.subscription_link(name, pairs),
            None => self.link(pairs),
        }
    }

    /// Like [`link`](Self::link), but for the whole outbox even if a subscription is selected.
    pub(super) fn outbox_link<'a>(&'a self, pairs: impl IntoIterator<Item = Param<'a>>) -> String {
        query_link(self.outbox_param(self.outbox).into_iter().chain(pairs))
    }

    /// Returns a link to the list of events with the filters in `pairs`.
    pub(super) fn events_link<'a>(&'a self, pairs: impl IntoIterator<Item = Param<'a>>) -> String {
        self.link([("show", "events")].into_iter().chain(pairs))
    }

    /// Returns the parameter that selects `outbox`, or `None` for the dashboard's first outbox,
    /// which is the default.
    fn outbox_param<'o>(&self, outbox: &'o Outbox) -> Option<(&'o str, &'o str)> {
        (outbox.table != self.outboxes[0].table).then_some(("outbox", outbox.table.as_str()))
    }

    fn subscription_param(&self) -> Option<(&str, &str)> {
        Some((SUBSCRIPTION, &*self.subscription()?.name))
    }

    /// Renders a button that retries one event without confirmation. `state` is the event's current
    /// state, `dead` or `retrying`. Renders nothing for a read-only user.
    pub(super) fn retry_button(&self, label: &str, state: &str, id: &str) -> Html {
        let fields = [("act", "retry"), ("state", state), ("event", id)];
        html! {
            @if self.operator.is_some() {
                form method="post" { (self.hidden_fields(&fields)) button { (label) } }
            }
        }
    }

    /// Renders a button that opens the confirmation page for the action in `pairs`. Renders nothing
    /// for a read-only user.
    pub(super) fn action_button(&self, label: &str, pairs: &[(&str, &str)]) -> Html {
        self.queue_action_button(None, label, pairs)
    }

    /// Like [`action_button`](Self::action_button), but for the subscription `name` if there is
    /// one.
    pub(super) fn queue_action_button(
        &self,
        name: Option<&str>,
        label: &str,
        pairs: &[(&str, &str)],
    ) -> Html {
        let back = self.back();
        let pairs = pairs.iter().copied().chain([(BACK, back.as_str())]);
        match self.operator {
            Some(_) => link_button(label, &self.queue_link(name, pairs)),
            None => Html::default(),
        }
    }

    /// Renders a form's hidden inputs for `fields` and for the selected outbox and subscription.
    /// Omits empty values. The form of an action also gets [`BACK`] and a new [`TOKEN`].
    pub(super) fn hidden_fields(&self, fields: &[(&str, &str)]) -> Html {
        let id = self.subscription().map(|selected| selected.id.to_string());
        let (token, back) = (Uuid::now_v7().to_string(), self.back());
        let mut fields = fields.to_vec();
        fields.extend(self.subscription_param());
        if fields.iter().any(|(name, _)| *name == "act") {
            fields.extend(id.as_deref().map(|id| (SUBSCRIPTION_ID, id)));
            fields.extend([(BACK, &*back), (TOKEN, &token)]);
        }
        self.outbox_fields(&fields)
    }

    /// Like [`hidden_fields`](Self::hidden_fields), but adds only the selected outbox.
    fn outbox_fields(&self, fields: &[(&str, &str)]) -> Html {
        let fields = fields.iter().copied().chain(self.outbox_param(self.outbox));
        html! {
            @for (name, value) in outgoing_params(fields) {
                input type="hidden" name=(name) value=(value);
            }
        }
    }

    /// Renders the form that filters the page by subscription. `fields` are the page's other
    /// parameters. Renders nothing if the outbox has no subscriptions.
    pub(super) fn subscription_filter(&self, fields: &[(&str, &str)]) -> Html {
        if self.scope == Scope::DirectOutbox {
            return Html::default();
        }
        let selected = self.subscription().map(|selected| &*selected.name);
        let names = &self.subscription_names;
        // An option cannot carry the marker that a quoted value needs.
        let is_list =
            names.len() <= MAX_SUBSCRIPTION_CHOICES && !names.iter().any(|name| needs_quotes(name));
        let input = TextInput {
            name: SUBSCRIPTION,
            placeholder: Some("all"),
            size: Some(24),
            ..TextInput::default()
        };
        html! {
            form.queue method="get" autocomplete="off" {
                (self.outbox_fields(fields))
                label {
                    "Subscription "
                    @if is_list {
                        select name=(SUBSCRIPTION) {
                            option value="" { "All" }
                            @for name in names {
                                option value=(name) selected[selected == Some(&**name)] { (name) }
                            }
                        }
                    } @else {
                        (input.render(selected))
                    }
                }
                button { "Filter" }
            }
        }
    }

    /// Wraps `body` in the shared layout. The status is `200 OK`, unless the view has a problem.
    pub(super) fn page(&self, tab: Tab, title: &str, body: Html) -> Reply {
        let status = self.problem.unwrap_or(StatusCode::OK);
        Reply::Html(status, self.layout(tab, title, body))
    }

    /// Returns a page that asks the operator to confirm an action.
    pub(super) fn dialog(&self, title: &str, heading: &str, content: Html) -> Reply {
        let body = html! { section.message { h1 { (heading) } (content) } };
        self.page(Tab::None, title, body)
    }

    /// Wraps `body` in the document head, the header and the navigation.
    fn layout(&self, tab: Tab, title: &str, body: Html) -> Html {
        const VERSION: &str = env!("CARGO_PKG_VERSION");
        let subscription = self.subscription().map(|selected| &*selected.name);
        html! {
            (DOCTYPE)
            html lang="en" {
                head {
                    meta charset="utf-8";
                    meta name="viewport" content="width=device-width, initial-scale=1";
                    meta name="color-scheme" content="light dark";
                    meta name="robots" content="noindex";
                    title {
                        (title) " \u{b7} "
                        @if let Some(name) = subscription { (name) " \u{b7} " }
                        (self.outbox.table)
                    }
                    link rel="icon" href="?file=hare.svg";
                    link rel="stylesheet" href={ "?file=dashboard.css&v=" (VERSION) };
                    script src={ "?file=dashboard.js&v=" (VERSION) } defer {}
                }
                body {
                    a.skip href="#main" { "Skip to content" }
                    header {
                        div {
                            a.home href=(self.outbox_link([])) {
                                img src="?file=hare.svg" alt="" width="26" height="26";
                                span { "Outbox" }
                            }
                            (self.outbox_switcher())
                            @if let Some(name) = subscription {
                                span.scope { "Subscription " b { (name) } }
                            }
                            span.state {
                                span id="live" role="status" {}
                                @match &self.operator {
                                    Some(name) => span.who { (name) },
                                    None => span.soft { "read-only" },
                                }
                            }
                        }
                        nav.tabs aria-label="Pages" { (self.tab_links(tab)) }
                    }
                    main id="main" data-age=(super::cache::age().as_millis()) {
                        @if let Some(notice) = &self.notice { (notice) }
                        (body)
                    }
                }
            }
        }
    }

    /// Renders the navigation tabs. The change history table, `hare_history`, gets only the
    /// Overview and Events tabs. The tab labelled "Audit log" is unrelated to that table: it lists
    /// operator actions. The Subscriptions tab appears only if the outbox has any.
    fn tab_links(&self, current: Tab) -> Html {
        let link =
            |tab, label, link: String| nav_link(label, &link, (tab == current).then_some("page"));
        html! {
            (link(Tab::Overview, "Overview", self.link([])))
            (link(Tab::Events, "Events", self.events_link([])))
            @if !self.admin.is_audit_log() {
                (link(Tab::Topics, "Topics", self.link([("show", "topics")])))
                (link(Tab::Operations, "Audit log", self.link([("show", "operations")])))
            }
            @if self.scope != Scope::DirectOutbox {
                @let list = self.outbox_link([("show", "subscriptions")]);
                (link(Tab::Subscriptions, "Subscriptions", list))
            }
        }
    }

    /// Renders a link to each outbox, or just the table's name if there is only one.
    fn outbox_switcher(&self) -> Html {
        if let [only] = self.outboxes {
            return html! { span.soft.table { (only.table) } };
        }
        html! {
            nav aria-label="Outboxes" {
                @for outbox in self.outboxes {
                    @let current = (outbox.table == self.outbox.table).then_some("true");
                    (nav_link(&outbox.table, &query_link(self.outbox_param(outbox)), current))
                }
            }
        }
    }

    /// Renders a paragraph that says which subscriptions an action affects, if the outbox has any.
    pub(super) fn scope_note(&self) -> Html {
        html! {
            @match &self.scope {
                Scope::DirectOutbox => {}
                Scope::AllSubscriptions => p { "This affects " b { "all subscriptions" } "." },
                Scope::Subscription(selected) => p {
                    "This affects only the subscription " b { (selected.name) } "."
                },
            }
        }
    }

    /// Returns a page with an error message and a link back to the overview.
    pub(super) fn error_page(&self, status: StatusCode, title: &str, text: &str) -> Reply {
        let body = html! {
            section.message {
                h1 { (title) }
                p { (text) }
                p { a href=(self.link([])) { "Back to overview" } }
            }
        };
        Reply::Html(status, self.layout(Tab::None, title, body))
    }

    /// Returns the error page for a user who is not allowed to make changes.
    pub(super) fn read_only_page(&self) -> Reply {
        self.error_page(
            StatusCode::FORBIDDEN,
            "Read-only access",
            "You do not have permission to make changes. The application grants it with \
             `Dashboard::operator`. For `hare-outbox serve`, pass `--allow-changes`.",
        )
    }

    /// Returns the error page for a request that failed with `error`.
    ///
    /// A configuration error is reported as a bad request. Any other error is reported as an
    /// internal server error, with credentials redacted.
    pub(super) async fn failure_page(&self, error: &Error) -> Reply {
        if let Error::Config(problems) = error {
            let text = problems.to_string();
            return self.error_page(StatusCode::BAD_REQUEST, "Invalid request", &text);
        }
        // If the table is missing or is not an outbox, report that problem instead of `error`,
        // which is less specific.
        if let Err(Error::Config(problem)) = self.admin.require_table().await {
            return self.unreadable_page(&problem);
        }
        self.database_error_page(&Chain(error).to_string())
    }

    pub(super) fn database_error_page(&self, error: &str) -> Reply {
        self.error_page(StatusCode::INTERNAL_SERVER_ERROR, "Database error", error)
    }

    fn unreadable_page(&self, problem: &ConfigError) -> Reply {
        let status = StatusCode::INTERNAL_SERVER_ERROR;
        self.error_page(status, "Cannot read the outbox", &problem.to_string())
    }
}
