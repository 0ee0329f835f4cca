//! Verifies a relay's setup before it delivers its first event.
//!
//! Invariant: a relay whose check has found a problem stores no subscription and claims no event.
//! A failure is not remembered, so the next call checks again. Tested in `tests/relay/start/`.

use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use super::OutboxRelay;
use super::background::notices::warn_of_topics;
use super::mode::Mode;
use super::shared::context::RunContext;
use super::subscriptions::needs::of_delivery;
use crate::capture::data::any_outbox::AnyOutbox;
use crate::capture::{Finding, Report, TableName};
use crate::check::check_for_relay;
use crate::check::deploys::Writers;
use crate::error::Error;
use crate::outbox::OutboxEntity;
use crate::outbox::topics::TopicFilter;
use crate::store::verify::Needs;

/// The check runs dozens of statements under one deadline, so a short `statement_timeout` does not
/// apply to it.
const MIN_CHECK_TIMEOUT: Duration = Duration::from_secs(60);

const HOW_TO_ACCEPT: &str = "if a `capture::Finding` cannot affect this application, pass it to \
    `OutboxRelay::accept`";

impl<E: OutboxEntity> OutboxRelay<E> {
    /// Lets the relay start although the [startup check](crate::capture::check()) reports problems
    /// of the kind `finding`. Use it only if that kind cannot affect your application, because it
    /// also accepts the cases that later migrations add.
    ///
    /// ```no_run
    /// use hare_seaorm::capture::Finding;
    ///
    /// # async fn start(relay: hare_seaorm::OutboxRelay) -> Result<(), hare_seaorm::Error> {
    /// // This application never deletes a parent row.
    /// let relay = relay.accept(Finding::UncapturedParent).start().await?;
    /// # Ok(())
    /// # }
    /// ```
    #[doc(alias = "allow", alias = "ignore", alias = "skip check")]
    pub fn accept(mut self, finding: Finding) -> Self {
        self.accepted.push(finding);
        self
    }

    /// Verifies the tables, privileges and entities, unless an earlier call has succeeded.
    pub(super) async fn verify(&self) -> Result<(), Error> {
        (self.loops.verify)(self).await
    }

    /// Fails with [`Error::Config`] if a table, a column or a privilege that this relay needs is
    /// missing.
    async fn verify_schema(&self) -> Result<(), Error> {
        let options = &self.outbox.options;
        let mut needs = Needs::RELAY;
        needs |= match &self.mode {
            Mode::Direct(consumer) => of_delivery(&*consumer.delivery),
            Mode::Subscriptions(all) => all.declarations.needs(options),
        };
        let cleanups = options.retentions.cleanup_filters(&TopicFilter::default());
        if !cleanups.is_empty() {
            needs |= Needs::CLEANUP;
        }
        self.context().store.verify(needs).await
    }
}

pub(super) fn verify<E: OutboxEntity>(relay: &OutboxRelay<E>) -> BoxFuture<'_, Result<(), Error>> {
    async move {
        // The store remembers what it has verified, and later options can need more.
        relay.verify_schema().await?;
        let once = relay.verified.get_or_try_init(|| verify_once(relay));
        once.await.copied()
    }
    .boxed()
}

async fn verify_once<E: OutboxEntity>(relay: &OutboxRelay<E>) -> Result<(), Error> {
    let context = relay.context();
    // If the outbox is locked, fail within `statement_timeout`.
    context.store.newest_sequence().await?;
    run_check(relay).await?;
    let is_accepted = relay.accepted.contains(&Finding::HiddenSubscription);
    (relay.state.policy_check.accepts_hidden_subscription).store(is_accepted, Ordering::Relaxed);
    context.require_rows().await?;
    if let Mode::Subscriptions(all) = &relay.mode {
        all.declarations.require_inboxes().await?;
        let report = all
            .declarations
            .check_topics(&context.store)
            .boxed()
            .await?;
        conclude(report, &relay.accepted, context.store.outbox())?;
    } else if let Some(patterns) = &context.topics.included {
        let writers = Writers::of(&TableName::of::<E>());
        warn_of_topics(&context, &writers, |known| {
            let missing_tenant = Vec::from_iter(writers.missing_tenant(patterns));
            [known.misspellings(patterns), missing_tenant].concat()
        })
        .await;
    }
    Ok(())
}

async fn run_check<E: OutboxEntity>(relay: &OutboxRelay<E>) -> Result<(), Error> {
    let mut options = relay.outbox.options.clone();
    options.statement_timeout = options.statement_timeout.max(MIN_CHECK_TIMEOUT);
    let store = RunContext::new(relay.outbox.store(), options, relay.state.clone(), None).store;
    let check = check_for_relay(relay.outbox.db.clone(), AnyOutbox::of::<E>());
    let report = store.run("running the startup check", check).await?;
    conclude(report, &relay.accepted, store.outbox())
}

/// Logs the warnings and notes of `report`, and fails on a problem that is not `accepted`.
fn conclude(mut report: Report, accepted: &[Finding], outbox: &str) -> Result<(), Error> {
    for &finding in accepted {
        report = report.accept(finding);
    }
    for finding in report.warnings() {
        tracing::warn!(name: "hare.check_warning", outbox, finding, "the startup check warns");
    }
    for finding in report.notes() {
        tracing::info!(name: "hare.check_note", outbox, finding, "the startup check notes");
    }
    if report.has_named_problem() {
        report.add_problem(HOW_TO_ACCEPT.to_owned());
    }
    report.into_result()
}
