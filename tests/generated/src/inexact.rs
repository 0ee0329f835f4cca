//! Records the log event `hare.undo_inexact`.

use std::fmt::Debug;
use std::sync::Mutex;

use tracing::field::Field;
use tracing::{Event, Metadata, Subscriber};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

static FIELDS: Mutex<String> = Mutex::new(String::new());

struct Recorder;

impl<S: Subscriber> Layer<S> for Recorder {
    fn enabled(&self, metadata: &Metadata<'_>, _: Context<'_, S>) -> bool {
        metadata.name() == "hare.undo_inexact"
    }

    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        event.record(&mut |_: &Field, value: &dyn Debug| {
            FIELDS.lock().unwrap().push_str(&format!("{value:?} "));
        });
    }
}

pub fn install() {
    tracing::subscriber::set_global_default(tracing_subscriber::registry().with(Recorder)).unwrap();
}

/// Returns the messages and fields that were logged since the last call.
pub fn take() -> String {
    std::mem::take(&mut *FIELDS.lock().unwrap())
}
