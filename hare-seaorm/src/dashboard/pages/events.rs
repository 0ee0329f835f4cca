//! Events, searched for: the newest first.

use chrono::Utc;
use sea_orm::prelude::DateTimeUtc;
use uuid::Uuid;

use super::{Answer, Tab, View, nav_link};
use crate::dashboard::html::{Html, html};
use crate::dashboard::payload::{Fields, short, summary};
use crate::dashboard::words::{moment, short_error};
use crate::error::{ConfigError, Error};
use crate::outbox::Status;
use crate::outbox::topics::{TopicFilter, read_patterns};
use crate::store::search::{Found, Sought, State};

/// Events on a page.
const PAGE: usize = 50;

/// The states, by their names in links and for people.
const STATES: [(&str, &str, Option<State>); 5] = [
    ("", "All", None),
    ("pending", "Pending", Some(State::Pending)),
    ("retrying", "Retrying", Some(State::Retrying)),
    ("dead", "Dead letters", Some(State::Dead)),
    ("delivered", "Delivered", Some(State::Delivered)),
];

/// What narrows a search, by its names in links.
const FILTERS: [&str; 5] = ["state", "topic", "key", "q", "body"];

/// What is searched for.
pub(super) fn sought(view: &View<'_>) -> Result<Sought, Error> {
    let state = view.asked.get("state").unwrap_or_default();
    let state = STATES.iter().find(|(name, ..)| *name == state);
    let mut topics = TopicFilter::default();
    if let Some(topic) = view.asked.get("topic") {
        let patterns = read_patterns("topic", &[topic.to_owned()]);
        topics.included = Some(patterns.map_err(|problems| ConfigError { problems })?);
    }
    Ok(Sought {
        state: state.and_then(|(.., state)| *state),
        topics,
        ordering_key: view.asked.get("key").map(str::to_owned),
        text: view.asked.get("q").map(str::to_owned),
        body: view.asked.get("body").map(str::to_owned),
    })
}

pub(super) async fn page(view: &View<'_>) -> Result<Answer, Error> {
    let admin = &view.admin;
    let sought = sought(view)?;
    let text = view.asked.get("q").unwrap_or_default();
    if let Ok(id) = text.parse::<Uuid>()
        && admin.show(id).await?.is_some()
    {
        return Ok(Answer::GoTo(view.link([("event", text)])));
    }
    let below = view.asked.parsed::<i64>("below");
    let page = admin.search(&sought, below.unwrap_or(i64::MAX), PAGE).await?;
    let now = Utc::now();
    let rows: Html = page.events.iter().map(|found| row(view, found, now)).collect();
    let list = match page.events.is_empty() {
        true if page.is_cut => {
            html!("<p class=\"none\">None among the events that were looked through so far.</p>")
        }
        true => {
            // People type an order number into the first field, which does not search payloads.
            let in_bodies = view.asked.get("q").filter(|_| sought.body.is_none()).map(|text| {
                let link = view.events_link(filters_without(view, "q").chain([("body", text)]));
                html!(" <a href=\"{}\">Look for it in payloads and headers</a>", link)
            });
            html!("<p class=\"none\">No event is like this.{}</p>", in_bodies)
        }
        false => html!("<div class=\"events\">{}</div>", rows),
    };
    let body = html!(
        "<h1 class=\"hidden\">Events</h1>{}{}<div id=\"events\"{}>{}</div>{}",
        form(view),
        bulk(view, &sought).filter(|_| !page.events.is_empty()),
        // Only the first page refreshes itself: later ones would shift under the reader.
        below.is_none().then(|| html!(" data-live")),
        list,
        pages(view, page.next, page.is_cut, below.is_some())
    );
    Ok(view.page(Tab::Events, "Events", body))
}

/// The filters of this request, to be kept in a link or a form.
pub(super) fn filters<'a>(view: &View<'a>) -> impl Iterator<Item = (&'a str, &'a str)> {
    let with_value = |name| Some((name, view.asked.get(name)?));
    FILTERS.into_iter().filter_map(with_value)
}

fn filters_without<'a>(view: &View<'a>, without: &str) -> impl Iterator<Item = (&'a str, &'a str)> {
    filters(view).filter(move |(name, _)| *name != without)
}

fn form(view: &View<'_>) -> Html {
    let state = view.asked.get("state").unwrap_or_default();
    let states = STATES.iter().map(|(name, label, _)| {
        let link = view.events_link(filters_without(view, "state").chain([("state", *name)]));
        nav_link(label, &link, (*name == state).then_some("true"))
    });
    let key = view.asked.get("key");
    let chip = key.map(|key| {
        html!(
            "<span class=\"chip\">key <b>{}</b> <a href=\"{}\" aria-label=\"Of every key\">\u{d7}</a></span>",
            key,
            view.events_link(filters_without(view, "key"))
        )
    });
    html!(
        "<form class=\"search\" method=\"get\" role=\"search\">{}\
         <label>Search <input type=\"search\" name=\"q\" value=\"{}\" placeholder=\"id, topic, key or error\" size=\"24\"></label>\
         <label>Topic <input name=\"topic\" value=\"{}\" placeholder=\"mail.*\" size=\"14\" autocapitalize=\"none\"></label>\
         <label>Payload or headers <input name=\"body\" value=\"{}\" placeholder=\"a number, a name\" size=\"14\"></label>\
         <button>Search</button>{}</form><nav class=\"states\" aria-label=\"What became of them\">{}</nav>",
        view.fields(&[("show", "events"), ("state", state), ("key", key.unwrap_or(""))]),
        view.asked.get("q"),
        view.asked.get("topic"),
        view.asked.get("body"),
        chip,
        states.collect::<Html>()
    )
}

/// What can be done with all that failed and match.
fn bulk(view: &View<'_>, sought: &Sought) -> Option<Html> {
    let act = |label: &str, act| {
        let pairs: Vec<_> = filters(view).chain([("act", act)]).collect();
        view.asking_button(label, &pairs)
    };
    let (retry, delete) = match sought.state? {
        State::Retrying => ("Try all of these now\u{2026}", None),
        State::Dead => (
            "Deliver all of these again\u{2026}",
            act("Delete all of these\u{2026}", "delete"),
        ),
        _ => return None,
    };
    let retry = act(retry, "retry")?;
    Some(html!("<div class=\"acts\">{}{}</div>", retry, delete))
}

fn pages(view: &View<'_>, next: Option<i64>, is_cut: bool, is_later: bool) -> Html {
    let newest = view.events_link(filters(view));
    let first = is_later.then(|| html!("<a href=\"{}\" rel=\"first\">The newest</a>", newest));
    let next = next.map(|next| {
        let next = next.to_string();
        let link = view.events_link(filters(view).chain([("below", next.as_str())]));
        match is_cut {
            true => html!(
                "<span class=\"soft\">Older events were not looked through yet.</span><a class=\"button\" href=\"{}\" rel=\"next\">Search on</a>",
                link
            ),
            false => html!("<a class=\"button\" href=\"{}\" rel=\"next\">Older</a>", link),
        }
    });
    html!("<nav class=\"pages\" aria-label=\"More\">{}{}</nav>", first, next)
}

/// What has become of an event, in a word.
pub(super) fn state(status: Status, attempts: i32) -> Html {
    let (class, word) = match status {
        Status::Published => ("good", "delivered"),
        Status::DeadLettered => ("bad", "dead letter"),
        Status::Pending if attempts > 0 => ("warn", "retrying"),
        Status::Pending => ("", "pending"),
    };
    html!("<span class=\"chip {}\">{}</span>", class, word)
}

/// An event in a list: what, of which key, by whom, and what became of it.
pub(super) fn row(view: &View<'_>, found: &Found, now: DateTimeUtc) -> Html {
    let event = &found.event;
    let id = event.id.to_string();
    let error = event
        .last_error
        .as_deref()
        .filter(|_| event.status != Status::Published)
        .map(|error| html!("<span class=\"error\">{}</span>", short_error(error)));
    html!(
        "<article><a href=\"{}\" class=\"topic\">{}</a><span class=\"what\">{}{}</span><span class=\"by\">{}</span>\
         <span class=\"key\">{}</span><span class=\"when\">{}</span>{}</article>",
        view.link([("event", id.as_str())]),
        event.topic,
        summary(event.payload.as_ref().map(|payload| payload.as_str())),
        error,
        found.headers.as_ref().map(|headers| who(headers.as_str())),
        event.ordering_key,
        moment(event.created_at, now),
        state(event.status, event.attempts)
    )
}

/// What the program said of who wrote it and why: its headers, without those of traces and of the library.
fn who(headers: &str) -> Html {
    const TECHNICAL: [&str; 4] = ["trace", "hare-", "ce-", "baggage"];
    Fields::of(headers)
        .shown()
        .filter(|(name, _)| !TECHNICAL.iter().any(|start| name.starts_with(start)))
        .take(3)
        .map(|(name, value)| html!("<span title=\"{}\">{}</span>", name, short(&value)))
        .collect()
}
