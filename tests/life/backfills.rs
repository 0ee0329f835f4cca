//! A deploy that adds `Start::Backfill` or a topic to a subscription, and cancelled backfills.

use std::time::Duration;

use hare_seaorm::admin::WaitOutcome;
use hare_seaorm::{MemoryDelivery, OutboxRelay, Start, Subscription};
use hare_seaorm_tests::cli::objects;
use hare_seaorm_tests::subscriptions::{admin, assert_error, empty_relay, flush};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};

use crate::firm::create_tables;

const ACCOUNTS: &str = "firm.account.*";
const INVOICES: &str = "firm.invoice.*";

/// An account, and an invoice of each of the tenants 7 and 8. They have no events.
struct Firm {
    t: TestDb,
    copy: MemoryDelivery,
}

impl Firm {
    async fn make(backend: hare_seaorm_tests::Backend) -> Self {
        let t = TestDb::new(backend).await;
        create_tables(&t).await;
        let rows = "INSERT INTO account VALUES (1, 'open', NULL); \
                    INSERT INTO invoice VALUES (1, 'open', '7'), (2, 'open', '8')";
        t.execute(rows).await;
        let copy = MemoryDelivery::new();
        Self { t, copy }
    }

    async fn start(&self, topics: &[&str], start: Start) -> OutboxRelay {
        let subscription = Subscription::new("copy", self.copy.clone());
        let subscription = subscription.topics(topics.iter().copied()).start_at(start);
        let relay = empty_relay(&self.t.db).subscribe(subscription);
        relay.register_subscriptions().await.unwrap();
        relay
    }

    /// Runs a new process, and returns the topics of the snapshots that it has delivered.
    async fn run(&self, topics: &[&str], start: Start) -> String {
        flush(&self.start(topics, start).await).await;
        let topics = self.copy.take().into_iter().map(|event| event.topic);
        let mut topics = Vec::from_iter(topics);
        topics.sort();
        topics
            .join(" ")
            .replace("firm.", "")
            .replace(".snapshot", "")
    }

    async fn wait(&self) -> WaitOutcome {
        let admin = admin(&self.t);
        let outcome = admin.wait_until_handled("copy", Duration::ZERO).await;
        outcome.unwrap()
    }
}

#[on_every_backend]
async fn old_rows_are_backfilled_once_while_versions_alternate(firm: Firm) {
    assert_eq!(firm.run(&[ACCOUNTS], Start::Now).await, "");
    for expected in ["account", ""] {
        assert_eq!(firm.run(&[ACCOUNTS], Start::Backfill).await, expected);
        assert_eq!(firm.run(&[ACCOUNTS], Start::Now).await, "");
    }
    // The new process ends right after its start.
    drop(firm.start(&[ACCOUNTS, INVOICES], Start::Backfill).await);
    assert_eq!(firm.wait().await, WaitOutcome::TimedOut);
    for expected in ["invoice.7 invoice.8", ""] {
        assert_eq!(firm.run(&[ACCOUNTS], Start::Backfill).await, "");
        assert_eq!(
            firm.run(&[ACCOUNTS, INVOICES], Start::Backfill).await,
            expected
        );
    }
    assert_eq!(firm.wait().await, WaitOutcome::Handled);
}

#[on_backends(sqlite)]
async fn a_further_tenant_or_a_topic_that_returns_is_backfilled(firm: Firm) {
    let run = async |topics: &[&str]| firm.run(topics, Start::Backfill).await;
    assert_eq!(
        run(&[ACCOUNTS, "firm.invoice.7.*"]).await,
        "account invoice.7"
    );
    assert_eq!(run(&[ACCOUNTS, INVOICES]).await, "invoice.7 invoice.8");
    assert_eq!(run(&["firm.account*", "firm.invoice*"]).await, "");

    let admin = admin(&firm.t);
    let remove = admin.set_subscription_topics("copy", [INVOICES]);
    remove.await.unwrap();
    assert_eq!(run(&[ACCOUNTS, INVOICES]).await, "account");
}

#[on_backends(sqlite)]
async fn a_process_without_the_entity_neither_begins_nor_ends_its_backfill(firm: Firm) {
    let run = async || firm.run(&[ACCOUNTS], Start::Backfill).await;
    assert_eq!(run().await, "account");
    let request = async |state: &str| {
        let state =
            format!(r#"{{"known":["firm.Account","firm.Refund"],"{state}":["firm.Refund"]}}"#);
        let update = format!("UPDATE hare_subscription SET backfills = '{state}'");
        firm.t.execute(&update).await;
    };
    request("pending").await;
    assert_eq!(run().await, "");
    assert_eq!(firm.wait().await, WaitOutcome::TimedOut);

    // The new process has begun it, and was then rolled back.
    request("running").await;
    let restart = "UPDATE hare_subscription SET is_started = FALSE, lease_until = NULL";
    firm.t.execute(restart).await;
    let relay = firm.start(&[ACCOUNTS], Start::Backfill).await;
    assert_error(relay.flush(100).await, &["`firm.Refund`", "--cancel"]);
    assert_eq!(firm.wait().await, WaitOutcome::StartFailed);

    let admin = admin(&firm.t);
    assert!(admin.cancel_backfill("copy").await.unwrap());
    admin.backfill_subscription("copy").await.unwrap();
    assert_eq!(run().await, "account");
    // The next deploy of the new version requests it again.
    let remembered = "hare_subscription WHERE backfills LIKE '%Refund%'";
    assert_eq!(firm.t.count(remembered).await, 0);
}

#[on_every_backend]
async fn a_cancelled_backfill_is_reported_until_it_is_repeated_or_dismissed(firm: Firm) {
    let admin = admin(&firm.t);
    let cancel = async || admin.cancel_backfill("copy").await.unwrap();
    drop(firm.start(&[ACCOUNTS], Start::Backfill).await);
    assert!(cancel().await);
    assert_eq!(firm.run(&[ACCOUNTS], Start::Backfill).await, "");
    assert_eq!(firm.wait().await, WaitOutcome::BackfillCancelled);

    admin.backfill_subscription("copy").await.unwrap();
    assert_eq!(firm.run(&[ACCOUNTS], Start::Backfill).await, "account");
    assert_eq!(firm.wait().await, WaitOutcome::Handled);

    drop(firm.start(&[ACCOUNTS, INVOICES], Start::Backfill).await);
    assert!(cancel().await);
    assert_eq!(firm.run(&[ACCOUNTS, INVOICES], Start::Backfill).await, "");
    assert_eq!(firm.wait().await, WaitOutcome::BackfillCancelled);
    assert!(!cancel().await);
    assert_eq!(firm.wait().await, WaitOutcome::BackfillCancelled);
    let dismiss = ["subscriptions", "backfill", "copy", "--dismiss"];
    for result in ["dismissed", "none"] {
        assert_eq!(objects(&firm.t.url, &dismiss).await[0]["backfill"], result);
    }
    assert_eq!(firm.wait().await, WaitOutcome::Handled);
}
