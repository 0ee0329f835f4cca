//! Pointers to the relay's two loops, which keep their code out of the user's crate.
//!
//! The relay is generic over its outbox entity, so a direct call would compile all of it in every
//! crate that starts or polls one. For the built-in outbox, the library compiles it once instead.
//! `benchmarks/build_time.py` measures this.

use std::sync::Arc;

use derive_where::derive_where;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use super::context::RunContext;
use super::run::Run;
use super::{OutboxRelay, PollOutcome, poll, subscriptions};
use crate::delivery::StopSignal;
use crate::error::Error;
use crate::outbox::{self, OutboxEntity};
use crate::wakeup::OutboxWakeup;

/// The loops for the built-in outbox. Unlike a constant, a static is compiled in its own crate.
pub(super) static BUILT_IN: Loops<outbox::Entity> = Loops::new();

type Wakeups = Vec<Arc<dyn OutboxWakeup>>;
type Poll<'r> = BoxFuture<'r, Result<PollOutcome, Error>>;

/// The loops of a relay for the outbox `E`.
#[derive_where(Clone, Copy)]
pub(super) struct Loops<E: OutboxEntity> {
    /// Runs the relay until the signal stops it.
    pub(super) run: fn(&OutboxRelay<E>, Wakeups, StopSignal) -> BoxFuture<'static, ()>,
    /// Claims, delivers and settles up to this many events.
    pub(super) poll: for<'r> fn(&'r OutboxRelay<E>, &'r RunContext<E>, usize) -> Poll<'r>,
}

impl<E: OutboxEntity> Loops<E> {
    /// Compiles the loops in the crate that names `E`.
    pub(super) const fn new() -> Self {
        Self {
            run: run::<E>,
            poll: poll::<E>,
        }
    }
}

fn run<E: OutboxEntity>(
    relay: &OutboxRelay<E>,
    wakeups: Wakeups,
    stop: StopSignal,
) -> BoxFuture<'static, ()> {
    let declarations = relay
        .has_subscriptions()
        .then(|| relay.declarations.clone());
    Run::new(relay.context(), wakeups, declarations)
        .until(stop)
        .boxed()
}

fn poll<'r, E: OutboxEntity>(
    relay: &'r OutboxRelay<E>,
    context: &'r RunContext<E>,
    limit: usize,
) -> Poll<'r> {
    if relay.has_subscriptions() {
        subscriptions::poll(context, &relay.declarations, limit).boxed()
    } else {
        poll::poll(context, limit).boxed()
    }
}
