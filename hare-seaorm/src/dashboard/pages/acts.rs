//! What people do: to one event or to all that match, and to topics. Asked first, with the number; done by a POST only.

use std::time::Duration;

use axum::http::StatusCode;
use chrono::Utc;
use uuid::Uuid;

use super::events::{filters, sought};
use super::waits::paused;
use super::{Answer, Tab, View};
use crate::admin::TopicPause;
use crate::admin::search::{Act, MOST_AT_ONCE, Page};
use crate::dashboard::html::{Html, html};
use crate::dashboard::payload::summary;
use crate::dashboard::words::{counted, number, short_error};
use crate::error::{ConfigError, Error};
use crate::outbox;
use crate::store::search::{Sought, State};

/// The most events that are counted behind a dead letter.
const MOST_BEHIND: usize = 100;

/// How the name of an event begins among the operations; then comes its id.
pub(super) const OF_EVENT: &str = "the event ";

/// How long a pause lasts, in minutes, and for people.
const LENGTHS: [(&str, &str); 5] = [
    ("", "somebody resumes it"),
    ("15", "15 minutes have passed"),
    ("60", "an hour has passed"),
    ("480", "8 hours have passed"),
    ("1440", "a day has passed"),
];

/// Failed events that something is to be done to.
struct Chosen {
    act: Act,
    state: State,
    /// At most [`MOST_AT_ONCE`].
    ids: Vec<Uuid>,
    is_more: bool,
    /// The event, if exactly one is chosen.
    event: Option<outbox::Model>,
    /// What waits behind one that is to be deleted.
    behind: Page,
}

/// The events behind a dead letter, as far as they are counted: those of its key that wait for it.
async fn behind(view: &View<'_>, letter: &outbox::Model) -> Result<Page, Error> {
    let Some(ordering_key) = letter.ordering_key.clone().filter(|_| !letter.releases_key) else {
        return Ok(Page::default());
    };
    let waiting = Sought {
        state: Some(State::Pending),
        ordering_key: Some(ordering_key),
        ..Sought::default()
    };
    view.admin.search(&waiting, i64::MAX, MOST_BEHIND).await
}

impl Chosen {
    async fn of(view: &View<'_>) -> Result<Self, Error> {
        let act = match view.asked.get("act") {
            Some("delete") => Act::Delete,
            _ => Act::Retry,
        };
        let sought = sought(view)?;
        let state = match sought.state {
            Some(state @ State::Dead) => state,
            Some(state @ State::Retrying) if act == Act::Retry => state,
            _ => {
                let problem = "only what failed can be tried again, and only dead letters can be deleted";
                return Err(ConfigError::new(problem).into());
            }
        };
        let mut ids = match view.asked.get("event") {
            Some(id) => id.parse().into_iter().collect(),
            None => view.admin.failed(&sought).await?,
        };
        let is_more = ids.len() > MOST_AT_ONCE;
        ids.truncate(MOST_AT_ONCE);
        let event = match ids[..] {
            [id] => view.admin.show(id).await?.map(|shown| shown.event),
            _ => None,
        };
        let behind = match &event {
            Some(letter) if act == Act::Delete => behind(view, letter).await?,
            _ => Page::default(),
        };
        Ok(Self {
            act,
            state,
            ids,
            is_more,
            event,
            behind,
        })
    }

    /// What tells these events from others: the sum of their ids.
    fn mark(&self) -> String {
        let ids = self.ids.iter().map(Uuid::as_u128);
        ids.fold(0, u128::wrapping_add).to_string()
    }

    /// Whether it is what somebody agreed to: as many events to be tried again, or these very ones to be deleted.
    fn is_agreed(&self, view: &View<'_>) -> bool {
        let number = view.asked.parsed::<usize>("number");
        match self.act {
            _ if view.asked.get("event").is_some() => true,
            Act::Retry => number.is_some_and(|agreed| self.ids.len() <= agreed),
            Act::Delete => view.asked.get("mark") == Some(&self.mark()),
        }
    }
}

/// The page that asks the operator to confirm a change.
pub(super) async fn ask(view: &View<'_>) -> Result<Answer, Error> {
    if view.operator.is_none() {
        return Ok(view.refusal(
            StatusCode::FORBIDDEN,
            "You may look, but change nothing",
            "The program that shows this page decides who may: see `Dashboard::operator`.",
        ));
    }
    match view.asked.get("act") {
        Some("pause") => Ok(ask_to_pause(view)),
        Some("resume") => ask_to_resume(view).await,
        _ => Ok(confirmation(view, &Chosen::of(view).await?, None)),
    }
}

fn confirmation(view: &View<'_>, chosen: &Chosen, note: Option<&str>) -> Answer {
    if chosen.ids.is_empty() {
        return view.refusal(
            StatusCode::NOT_FOUND,
            "There is none any more",
            "No failed event is like this now: it was tried again, delivered or deleted meanwhile.",
        );
    }
    let counted = match chosen.state {
        State::Dead => counted(chosen.ids.len() as u64, "dead letter", "dead letters"),
        _ => counted(chosen.ids.len() as u64, "failed event", "failed events"),
    };
    let (act, class) = match chosen.act {
        Act::Delete => ("delete", "danger"),
        Act::Retry => ("retry", ""),
    };
    let (title, text) = match (chosen.act, chosen.state) {
        (Act::Delete, _) => (
            format!("Delete {counted}"),
            "This cannot be undone: nobody will receive what is deleted. What stands behind it goes on.",
        ),
        (Act::Retry, State::Dead) => (
            format!("Deliver {counted} again"),
            "They are due at once, with all their attempts before them. If what they failed for is not mended, they fail again.",
        ),
        (Act::Retry, _) => (
            format!("Try {counted} now"),
            "They are due at once, and do not wait for their next attempt.",
        ),
    };
    let more = chosen.is_more.then(|| {
        html!(
            "<p>More than {} are like this. These are the newest; do it again for the rest.</p>",
            number(MOST_AT_ONCE as u64)
        )
    });
    let described: Html = selection(view)
        .filter_map(|(name, value)| Some(html!("<dt>{}</dt><dd><code>{}</code></dd>", label(name)?, value)))
        .collect();
    let described = match &chosen.event {
        Some(event) => event_summary(event),
        None if described.is_empty() => html!("<p>That is every one of this outbox.</p>"),
        None => html!("<dl>{}</dl>", described),
    };
    let (ids, mark) = (chosen.ids.len().to_string(), chosen.mark());
    let agreed = [("act", act), ("number", &ids), ("mark", &mark)];
    let fields: Vec<_> = selection(view).chain(agreed).collect();
    let body = html!(
        "<section class=\"message\"><h1>{}?</h1>{}{}{}{}<p>{}</p><form method=\"post\">{}<button class=\"{}\">{}</button>\
         <a class=\"button\" href=\"{}\">Cancel</a></form></section>",
        title,
        note.map(|note| html!("<p class=\"done\">{}</p>", note)),
        described,
        more,
        warning(view, chosen),
        text,
        view.fields(&fields),
        class,
        title,
        back(view, None)
    );
    view.page(Tab::None, &title, body)
}

/// The event that a confirmation is about.
fn event_summary(event: &outbox::Model) -> Html {
    let error = event.last_error.as_deref();
    html!(
        "<div><b>{}</b> <span class=\"soft\">{}</span><br>{}<br><span class=\"error\">{}</span></div>",
        event.topic,
        event.ordering_key,
        summary(Some(event.payload.as_str())),
        error.map(short_error)
    )
}

/// Warns that other events wait for the one that is to be deleted.
fn warning(view: &View<'_>, chosen: &Chosen) -> Option<Html> {
    let (waiting, letter) = (&chosen.behind, chosen.ids.first()?.to_string());
    (!waiting.events.is_empty()).then(|| {
        html!(
            "<p><b>{}{} behind it</b>: whoever receives them has missed this one then. If the fault is mended, deliver it first.</p>\
             <div class=\"acts\">{}</div>",
            waiting.next.map(|_| "More than "),
            counted(waiting.events.len() as u64, "event waits", "events wait"),
            view.retry_button("Deliver it again", "dead", &letter)
        )
    })
}

/// The parameters of the request that select events.
fn selection<'a>(view: &View<'a>) -> impl Iterator<Item = (&'a str, &'a str)> {
    filters(view).chain(view.asked.get("event").map(|id| ("event", id)))
}

/// Such a parameter in words; `None` for the state, which is not listed.
fn label(name: &str) -> Option<&str> {
    Some(match name {
        "q" => "with the text",
        "key" => "of the ordering key",
        "topic" => "of the topic",
        "event" => "the event",
        "body" => "with, in the payload or headers,",
        _ => return None,
    })
}

fn ask_to_pause(view: &View<'_>) -> Answer {
    let lengths = LENGTHS
        .iter()
        .map(|(minutes, label)| html!("<option value=\"{}\">{}</option>", minutes, label));
    let body = html!(
        "<section class=\"message\"><h1>Pause a topic</h1><p>All relays leave it alone from the next second on. Its events are written as ever, \
         and wait; so do those behind them in their ordering keys.</p><form method=\"post\" class=\"stacked\">{}\
         <label><span>Topic, or the beginning of several with a <code>*</code></span><input name=\"topic\" value=\"{}\" required></label>\
         <label>Why, for others who wonder <input name=\"reason\" maxlength=\"1000\" autofocus></label>\
         <label>Until <select name=\"minutes\">{}</select></label>\
         <div><button>Pause</button><a class=\"button\" href=\"{}\">Cancel</a></div></form></section>",
        view.fields(&[("act", "pause")]),
        view.asked.get("topic"),
        lengths.collect::<Html>(),
        view.link([])
    );
    view.page(Tab::None, "Pause a topic", body)
}

async fn ask_to_resume(view: &View<'_>) -> Result<Answer, Error> {
    let pauses = view.admin.pauses().await?;
    let topic = view.asked.get("topic").unwrap_or_default();
    let is_meant = |pause: &&TopicPause| pause.topic == topic && !pause.is_replay;
    let Some(pause) = pauses.iter().find(is_meant) else {
        return Ok(view.refusal(
            StatusCode::NOT_FOUND,
            "It is not paused any more",
            "Somebody has resumed it, or its time is over.",
        ));
    };
    let body = html!(
        "<section class=\"message\"><h1>Resume {}?</h1><p>{}.</p><p>Its events are delivered at once, and cannot be called back.</p>\
         <form method=\"post\">{}<button>Resume</button><a class=\"button\" href=\"{}\">Cancel</a></form></section>",
        topic,
        paused(pause, Utc::now()),
        view.fields(&[("act", "resume"), ("topic", topic)]),
        view.link([])
    );
    Ok(view.page(Tab::None, "Resume a topic", body))
}

/// Makes the change that a POST asks for.
pub(super) async fn act(view: &View<'_>) -> Result<Answer, Error> {
    let admin = &view.admin;
    let topic = view.asked.get("topic").unwrap_or_default();
    match view.asked.get("act") {
        Some("pause") => {
            let mut pause = admin.pause(topic);
            if let Some(reason) = view.asked.get("reason") {
                pause = pause.reason(reason);
            }
            if let Some(minutes) = view.asked.parsed::<u32>("minutes") {
                pause = pause.lasting(Duration::from_secs(u64::from(minutes) * 60));
            }
            pause.await?;
            Ok(Answer::GoTo(view.link([("done", "pause-1")])))
        }
        Some("resume") => {
            let is_resumed = admin.resume(topic).await?;
            let done = if is_resumed { "resume-1" } else { "resume-0" };
            Ok(Answer::GoTo(view.link([("done", done)])))
        }
        Some(act @ ("retry" | "delete")) => {
            let chosen = Chosen::of(view).await?;
            if !chosen.is_agreed(view) {
                let note = "There are others than a moment ago. Nothing was done yet.";
                return Ok(confirmation(view, &chosen, Some(note)));
            }
            let in_words = |(name, value)| {
                // Nothing of a payload is stored outside its event.
                let value = if name == "body" { "a text" } else { value };
                Some(format!("{} {value}", label(name)?))
            };
            let what: Vec<String> = selection(view).filter_map(in_words).collect();
            let what = match &chosen.event {
                Some(event) => named(event),
                None if what.is_empty() => "every one".to_owned(),
                None => what.join(", "),
            };
            let events = admin.act(chosen.act, chosen.state, chosen.ids, what).await?;
            Ok(Answer::GoTo(back(view, Some(&format!("{act}-{events}")))))
        }
        _ => Ok(view.refusal(
            StatusCode::BAD_REQUEST,
            "This is not understood",
            "Nothing was changed.",
        )),
    }
}

/// Describes an event for the record of operations, which outlives it.
fn named(event: &outbox::Model) -> String {
    let key = event.ordering_key.as_deref();
    let key = key.map(|key| format!(" with the key {key}")).unwrap_or_default();
    format!("{OF_EVENT}{} of {}{key}", event.id, event.topic)
}

/// The link back from a change: to the event, unless it was deleted, or else to the search.
fn back(view: &View<'_>, done: Option<&str>) -> String {
    let is_gone = done.is_some() && view.asked.get("act") == Some("delete");
    let done = ("done", done.unwrap_or_default());
    match view.asked.get("event").filter(|_| !is_gone) {
        Some(id) => view.link([("event", id), done]),
        None => view.events_link([done].into_iter().chain(filters(view))),
    }
}
