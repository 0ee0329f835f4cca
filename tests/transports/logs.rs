//! Captures the log events of the current thread, for tests with a single-threaded runtime.

use std::cell::RefCell;
use std::fmt::Debug;
use std::sync::Once;

use tracing::field::Field;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

thread_local! {
    static LINES: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

struct CaptureLayer;

impl<S: Subscriber> Layer<S> for CaptureLayer {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut line = event.metadata().name().to_owned();
        event.record(&mut |field: &Field, value: &dyn Debug| {
            line += &format!(" {field}={value:?}");
        });
        LINES.with_borrow_mut(|lines| lines.push(line));
    }
}

/// Starts capturing the library's warnings and the connection attempts of the NATS client.
pub(crate) fn listen() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let targets = Targets::new()
            .with_target("hare_seaorm", Level::WARN)
            .with_target("async_nats::connector", Level::DEBUG);
        let subscriber = tracing_subscriber::registry()
            .with(CaptureLayer)
            .with(targets);
        tracing::subscriber::set_global_default(subscriber).unwrap();
    });
    LINES.take();
}

/// Returns the lines since the last [`listen`] that contain `needle`.
pub(crate) fn containing(needle: &str) -> Vec<String> {
    let mut lines = LINES.with_borrow(Clone::clone);
    lines.retain(|line| line.contains(needle));
    lines
}
