//! Observes the `hare.leases_lost` warnings.

use std::fmt::Debug;

use tracing::field::Field;
use tracing::{Event, Subscriber};
use tracing_subscriber::layer::{Context, Layer};
use uuid::Uuid;

/// A layer that calls its function with the lease token of each warning.
pub(crate) struct OnLostLease<F>(pub(crate) F);

impl<S: Subscriber, F: Fn(Uuid) + 'static> Layer<S> for OnLostLease<F> {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        if event.metadata().name() == "hare.leases_lost" {
            event.record(&mut |field: &Field, value: &dyn Debug| {
                if field.name() == "lease_token" {
                    (self.0)(format!("{value:?}").parse().unwrap());
                }
            });
        }
    }
}
