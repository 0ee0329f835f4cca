//! Pointers to the relay's loops, which keep their code out of the user's crate.
//!
//! The relay is generic over its outbox entity, so a direct call would compile all of it in every
//! crate that starts or polls one. For the built-in outbox, the library compiles it once instead.
//! `benchmarks/build_time.py` measures this.

use std::sync::Arc;

use derive_where::derive_where;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use super::Run;
use crate::delivery::StopSignal;
use crate::error::Error;
use crate::outbox::{self, OutboxEntity};
use crate::relay::mode::Mode;
use crate::relay::pipeline::poll;
use crate::relay::shared::context::RunContext;
use crate::relay::shared::queue::Queue;
use crate::relay::subscriptions;
use crate::relay::{OutboxRelay, PollOutcome, verify};
use crate::wakeup::OutboxWakeup;

/// The loops for the built-in outbox. Unlike a constant, a static is compiled in its own crate.
pub(in crate::relay) static BUILT_IN: Loops<outbox::Entity> = Loops::new();

type Wakeups = Vec<Arc<dyn OutboxWakeup>>;
type Running = BoxFuture<'static, ()>;
type Poll<'r> = BoxFuture<'r, Result<PollOutcome, Error>>;
type Step<'r> = BoxFuture<'r, Result<(), Error>>;
type PollFn<M> = for<'r> fn(&'r RunContext, &'r Mode<M>, usize, usize) -> Poll<'r>;

/// The loops of a relay for the outbox `E`.
#[derive_where(Clone, Copy)]
pub(in crate::relay) struct Loops<E: OutboxEntity> {
    pub(in crate::relay) verify: for<'r> fn(&'r OutboxRelay<E>) -> Step<'r>,
    /// Stores the relay's subscriptions before a run.
    pub(in crate::relay) register: for<'r> fn(&'r RunContext, &'r Mode<E::Model>) -> Step<'r>,
    /// Runs the relay until the signal stops it.
    pub(in crate::relay) run: fn(RunContext, Mode<E::Model>, Wakeups, StopSignal) -> Running,
    /// Claims, delivers and settles events. The first number is their limit. Batch handlers may
    /// exceed it by the second number, to fill their batches.
    pub(in crate::relay) poll: PollFn<E::Model>,
}

impl<E: OutboxEntity> Loops<E> {
    /// Compiles the loops in the crate that names `E`.
    pub(in crate::relay) const fn new() -> Self {
        Self {
            verify: verify::verify::<E>,
            register: register::<E>,
            run: run::<E>,
            poll: poll::<E>,
        }
    }
}

fn register<'r, E: OutboxEntity>(context: &'r RunContext, mode: &'r Mode<E::Model>) -> Step<'r> {
    match mode {
        Mode::Direct(_) => std::future::ready(Ok(())).boxed(),
        Mode::Subscriptions(all) => subscriptions::register_for_run::<E>(context, all).boxed(),
    }
}

fn run<E: OutboxEntity>(
    context: RunContext,
    mode: Mode<E::Model>,
    wakeups: Wakeups,
    stop: StopSignal,
) -> Running {
    Run::<E>::new(context, wakeups, mode).until(stop).boxed()
}

fn poll<'r, E: OutboxEntity>(
    context: &'r RunContext,
    mode: &'r Mode<E::Model>,
    limit: usize,
    spare: usize,
) -> Poll<'r> {
    match mode {
        Mode::Direct(consumer) => {
            let queue = Queue::<E>::of_outbox(context, consumer.clone());
            async move { poll::poll(&queue, limit).await }.boxed()
        }
        Mode::Subscriptions(all) => subscriptions::poll::<E>(context, all, limit, spare).boxed(),
    }
}
