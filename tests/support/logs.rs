//! Captures the library's log output for the whole process. A test searches it for the ids of its
//! own events.

use std::collections::BTreeMap;
use std::fmt::{Debug, Write};
use std::sync::{Mutex, Once};
use std::thread::{self, ThreadId};

use tokio::sync::Notify;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

use crate::within;

static LINES: Mutex<Vec<Line>> = Mutex::new(Vec::new());

/// Notified of each new line.
static WRITTEN: Notify = Notify::const_new();

/// A log event. `text` is the concatenation of its fields.
#[derive(Debug, Clone)]
pub struct Line {
    pub level: Level,
    pub name: &'static str,
    pub fields: BTreeMap<&'static str, String>,
    pub text: String,
    thread: ThreadId,
}

struct CaptureLayer;

#[derive(Default)]
struct Fields {
    text: String,
    by_name: BTreeMap<&'static str, String>,
}

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        let _ = write!(self.text, "{field}={value:?} ");
        self.by_name.insert(field.name(), format!("{value:?}"));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.record_debug(field, &value);
        self.by_name.insert(field.name(), value.to_owned());
    }
}

impl<S: Subscriber> Layer<S> for CaptureLayer {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        if event.metadata().target().starts_with("hare_seaorm") {
            let mut fields = Fields::default();
            event.record(&mut fields);
            LINES.lock().unwrap().push(Line {
                level: *event.metadata().level(),
                name: event.metadata().name(),
                fields: fields.by_name,
                text: fields.text,
                thread: thread::current().id(),
            });
            WRITTEN.notify_waiters();
        }
    }
}

/// Starts capturing log events, and installs the layer that associates spans with traces.
pub fn listen() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let registry = tracing_subscriber::registry();
        let subscriber = registry
            .with(CaptureLayer)
            .with(tracing_opentelemetry::layer());
        tracing::subscriber::set_global_default(subscriber).unwrap()
    });
}

/// Returns the captured lines that contain `needle`.
pub fn about(needle: &impl ToString) -> Vec<Line> {
    let needle = needle.to_string();
    LINES
        .lock()
        .unwrap()
        .iter()
        .filter(|line| line.text.contains(&needle))
        .cloned()
        .collect()
}

/// Removes and returns the lines with this name that the test's own thread has logged.
pub fn take_own(name: &str) -> Vec<Line> {
    let is_own = |line: &mut Line| line.name == name && line.thread == thread::current().id();
    LINES.lock().unwrap().extract_if(.., is_own).collect()
}

/// Waits for a line that has this name and contains `needle`.
pub async fn named(name: &str, needle: &impl ToString) -> Line {
    let found = async {
        loop {
            let written = WRITTEN.notified();
            tokio::pin!(written);
            written.as_mut().enable();
            if let Some(line) = about(needle).into_iter().find(|line| line.name == name) {
                return line;
            }
            written.await;
        }
    };
    within(found).await
}
