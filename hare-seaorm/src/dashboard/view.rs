//! The context of one request, and the layout, links and error pages that all pages share.

use axum::http::StatusCode;

use super::format::pluralize;
use super::html::{Html, html};
use super::outbox::Outbox;
use super::params::{Params, needs_quotes, outgoing_params, query_link};
use super::widgets::{hidden_input, link_button, nav_link, text_input};
use crate::admin::OutboxAdmin;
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
#[derive(PartialEq, Eq)]
pub(super) enum Scope {
    /// An outbox without subscriptions.
    DirectOutbox,
    /// An outbox and all its subscriptions. An action covers the subscriptions only if its `select`
    /// parameter says so.
    AllSubscriptions,
    Subscription(SubscriptionRef),
}

/// The context of one request: its parameters, its user, and the outbox that it selects.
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
}

impl View<'_> {
    /// Sets `scope` and `admin` from the `subscription` parameter and the outbox's subscriptions.
    /// Returns an error page if the requested subscription does not exist, or if a query fails.
    pub(super) async fn select_scope(&mut self) -> Option<Reply> {
        match self.admin.verified(Needs::DASHBOARD).await {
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

    /// Returns a link to the page of the selected outbox or subscription that the query parameters
    /// in `pairs` select. If `pairs` is empty, the link leads to the overview.
    pub(super) fn link<'a>(
        &'a self,
        pairs: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> String {
        self.outbox_link(self.subscription_param().into_iter().chain(pairs))
    }

    /// Like [`link`](Self::link), but for the subscription `name`.
    pub(super) fn subscription_link<'a>(
        &'a self,
        name: &'a str,
        pairs: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> String {
        self.outbox_link([(SUBSCRIPTION, name)].into_iter().chain(pairs))
    }

    /// Like [`link`](Self::link), but for the subscription `name` if there is one.
    pub(super) fn queue_link<'a>(
        &'a self,
        name: Option<&'a str>,
        pairs: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> String {
        match name {
            Some(name) => self.subscription_link(name, pairs),
            None => self.link(pairs),
        }
    }

    /// Like [`link`](Self::link), but for the whole outbox even if a subscription is selected.
    pub(super) fn outbox_link<'a>(
        &'a self,
        pairs: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> String {
        query_link(self.outbox_param(self.outbox).into_iter().chain(pairs))
    }

    /// Returns a link to the list of events with these filters.
    pub(super) fn events_link<'a>(
        &'a self,
        filters: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> String {
        self.link([("show", "events")].into_iter().chain(filters))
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
    /// state, `dead` or `retrying`. Returns `None` for a read-only user.
    pub(super) fn retry_button(&self, label: &str, state: &str, id: &str) -> Option<Html> {
        let fields = self.hidden_fields(&[("act", "retry"), ("state", state), ("event", id)]);
        let button = html!(
            "<form method=\"post\">{}<button>{}</button></form>",
            fields,
            label
        );
        self.operator.is_some().then_some(button)
    }

    /// Renders a button that opens the confirmation page for the action in `pairs`. Returns `None`
    /// for a read-only user.
    pub(super) fn action_button(&self, label: &str, pairs: &[(&str, &str)]) -> Option<Html> {
        self.queue_action_button(None, label, pairs)
    }

    /// Like [`action_button`](Self::action_button), but for the subscription `name` if there is
    /// one.
    pub(super) fn queue_action_button(
        &self,
        name: Option<&str>,
        label: &str,
        pairs: &[(&str, &str)],
    ) -> Option<Html> {
        let button = link_button(label, &self.queue_link(name, pairs.iter().copied()));
        self.operator.is_some().then_some(button)
    }

    /// Renders a form's hidden inputs for `fields` and for the selected outbox and subscription.
    /// Omits empty values.
    pub(super) fn hidden_fields(&self, fields: &[(&str, &str)]) -> Html {
        self.hidden_fields_for(self.subscription(), fields)
    }

    /// Like [`hidden_fields`](Self::hidden_fields), but for `subscription` or the whole outbox.
    pub(super) fn hidden_fields_for(
        &self,
        subscription: Option<&SubscriptionRef>,
        fields: &[(&str, &str)],
    ) -> Html {
        let is_action = fields.iter().any(|(name, _)| *name == "act");
        let id = subscription
            .filter(|_| is_action)
            .map(|found| found.id.to_string());
        let mut fields = fields.to_vec();
        fields.extend(self.outbox_param(self.outbox));
        fields.extend(subscription.map(|found| (SUBSCRIPTION, &*found.name)));
        fields.extend(id.as_deref().map(|id| (SUBSCRIPTION_ID, id)));
        outgoing_params(fields)
            .into_iter()
            .map(|(name, value)| hidden_input(name, &value))
            .collect()
    }

    /// Renders the form that filters the page by subscription. `fields` are the page's other
    /// parameters. Returns `None` if the outbox has no subscriptions.
    pub(super) fn subscription_filter(&self, fields: &[(&str, &str)]) -> Option<Html> {
        if self.scope == Scope::DirectOutbox {
            return None;
        }
        let selected = self.subscription().map(|selected| &*selected.name);
        let names = &self.subscription_names;
        // An option cannot carry the marker that a quoted value needs.
        let input = if names.len() > MAX_SUBSCRIPTION_CHOICES
            || names.iter().any(|name| needs_quotes(name))
        {
            let attributes = html!("placeholder=\"all\" size=\"24\" autocapitalize=\"none\"");
            text_input(SUBSCRIPTION, selected, attributes)
        } else {
            let options = names.iter().map(|name| {
                let is_selected = selected == Some(name.as_str());
                html!(
                    "<option value=\"{}\"{}>{}</option>",
                    name,
                    is_selected.then(|| html!(" selected")),
                    name
                )
            });
            html!(
                "<select name=\"{}\"><option value=\"\">All</option>{}</select>",
                SUBSCRIPTION,
                options.collect::<Html>()
            )
        };
        Some(html!(
            "<form class=\"queue\" method=\"get\">{}<label>Subscription {}</label><button>Filter</button></form>",
            self.hidden_fields_for(None, fields),
            input
        ))
    }

    /// Wraps `body` in the shared layout and returns it with `200 OK`.
    pub(super) fn page(&self, tab: Tab, title: &str, body: Html) -> Reply {
        self.page_with_status(StatusCode::OK, tab, title, body)
    }

    /// Wraps `body` in the shared layout: the document head, the header and the navigation.
    fn page_with_status(&self, status: StatusCode, tab: Tab, title: &str, body: Html) -> Reply {
        const VERSION: &str = env!("CARGO_PKG_VERSION");
        let user = match &self.operator {
            Some(name) => html!("<span class=\"who\">{}</span>", name),
            None => html!("<span class=\"soft\">read-only</span>"),
        };
        let subscription = self.subscription().map(|selected| &*selected.name);
        let page = html!(
            "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">\
             <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\
             <meta name=\"color-scheme\" content=\"light dark\"><meta name=\"robots\" content=\"noindex\">\
             <title>{} \u{b7} {}{}</title><link rel=\"icon\" href=\"?file=hare.svg\">\
             <link rel=\"stylesheet\" href=\"?file=dashboard.css&amp;v={}\"><script src=\"?file=dashboard.js&amp;v={}\" defer></script></head>\n\
             <body><a class=\"skip\" href=\"#main\">Skip to content</a>\
             <header><div><a class=\"home\" href=\"{}\"><img src=\"?file=hare.svg\" alt=\"\" width=\"26\" height=\"26\"><span>Outbox</span></a>{}{}\
             <span class=\"state\"><span id=\"live\" role=\"status\"></span>{}</span></div>\
             <nav class=\"tabs\" aria-label=\"Pages\">{}</nav></header>\n<main id=\"main\">{}{}</main></body></html>\n",
            title,
            subscription.map(|name| html!("{} \u{b7} ", name)),
            self.outbox.table,
            VERSION,
            VERSION,
            self.outbox_link([]),
            self.outbox_switcher(),
            subscription
                .map(|name| html!("<span class=\"scope\">Subscription <b>{}</b></span>", name)),
            user,
            self.tab_links(tab),
            self.action_notice(),
            body
        );
        Reply::Html(status, page)
    }

    /// Renders the navigation tabs. The change history table, `hare_history`, gets only the
    /// Overview and Events tabs. The tab labelled "Audit log" is unrelated to that table: it lists
    /// operator actions. The Subscriptions tab appears only if the outbox has any.
    fn tab_links(&self, current: Tab) -> Html {
        let tabs = [
            (Tab::Overview, "Overview", ""),
            (Tab::Events, "Events", "events"),
            (Tab::Topics, "Topics", "topics"),
            (Tab::Operations, "Audit log", "operations"),
        ];
        let is_audit_log = self.admin.is_audit_log();
        let subscriptions = (self.scope != Scope::DirectOutbox).then(|| {
            let link = self.outbox_link([("show", "subscriptions")]);
            let aria_current = (current == Tab::Subscriptions).then_some("page");
            nav_link("Subscriptions", &link, aria_current)
        });
        tabs.into_iter()
            .filter(|(tab, ..)| !is_audit_log || matches!(tab, Tab::Overview | Tab::Events))
            .map(|(tab, label, show)| {
                let aria_current = (tab == current).then_some("page");
                nav_link(label, &self.link([("show", show)]), aria_current)
            })
            .chain(subscriptions)
            .collect()
    }

    /// Renders a link to each outbox, or just the table's name if there is only one.
    fn outbox_switcher(&self) -> Html {
        if let [only] = self.outboxes {
            return html!("<span class=\"soft table\">{}</span>", only.table);
        }
        let links = self.outboxes.iter().map(|outbox| {
            let aria_current = (outbox.table == self.outbox.table).then_some("true");
            nav_link(
                &outbox.table,
                &query_link(self.outbox_param(outbox)),
                aria_current,
            )
        });
        html!(
            "<nav aria-label=\"Outboxes\">{}</nav>",
            links.collect::<Html>()
        )
    }

    /// Renders the result of the action that redirected to this page, if any.
    ///
    /// The redirect passes the result in the `done` parameter as `<action>-<count>`, such as
    /// `retry-3`.
    fn action_notice(&self) -> Option<Html> {
        let (action, count) = self.params.get("done")?.split_once('-')?;
        let count: u64 = count.parse().ok()?;
        let text = match action {
            "retry" if count == 0 => {
                "No events were retried: they are already due or no longer failed".to_owned()
            }
            "retry" => format!("Queued {} for retry", pluralize(count, "event", "events")),
            "probe" if count == 0 => {
                "Asked the relays to probe the receiver. No events were in backoff".to_owned()
            }
            "probe" => format!(
                "Asked the relays to probe the receiver, and queued {} for retry",
                pluralize(count, "event", "events")
            ),
            "unrecorded_probe" => format!(
                "Queued {} for retry. No probe was requested, because the outage has ended",
                pluralize(count, "event", "events")
            ),
            "dead_letter" if count == 0 => {
                "No events were dead-lettered: they are in flight or no longer retrying".to_owned()
            }
            "dead_letter" => format!("Dead-lettered {}", pluralize(count, "event", "events")),
            "delete" => format!(
                "Deleted {}",
                pluralize(count, "dead letter", "dead letters")
            ),
            "cancel" => "Scheduled event cancelled".to_owned(),
            "resend" => "Event queued. A relay sends it again".to_owned(),
            "pause" => "Topic paused. Relays stop claiming its events within a second".to_owned(),
            "resume" if count == 0 => "The topic was not paused".to_owned(),
            "resume" => "Topic resumed".to_owned(),
            "enable" if count == 0 => "The subscription was not disabled".to_owned(),
            "enable" => "Subscription enabled".to_owned(),
            _ => return None,
        };
        Some(html!("<p class=\"done\" role=\"status\">{}.</p>", text))
    }

    /// Renders a paragraph that says which subscriptions an action affects. Returns `None` if the
    /// outbox has none.
    pub(super) fn scope_note(&self) -> Option<Html> {
        match &self.scope {
            Scope::DirectOutbox => None,
            Scope::AllSubscriptions => Some(html!("<p>This affects <b>all subscriptions</b>.</p>")),
            Scope::Subscription(selected) => Some(html!(
                "<p>This affects only the subscription <b>{}</b>.</p>",
                &*selected.name
            )),
        }
    }

    /// Returns a page with an error message and a link back to the overview.
    pub(super) fn error_page(&self, status: StatusCode, title: &str, text: &str) -> Reply {
        let body = html!(
            "<section class=\"message\"><h1>{}</h1><p>{}</p><p><a href=\"{}\">Back to overview</a></p></section>",
            title,
            text,
            self.link([])
        );
        self.page_with_status(status, Tab::None, title, body)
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
        let text = Chain(error).to_string();
        self.error_page(StatusCode::INTERNAL_SERVER_ERROR, "Database error", &text)
    }

    fn unreadable_page(&self, problem: &ConfigError) -> Reply {
        let status = StatusCode::INTERNAL_SERVER_ERROR;
        self.error_page(status, "Cannot read the outbox", &problem.to_string())
    }
}
