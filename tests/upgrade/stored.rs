//! The outboxes and the inbox as each baseline left them, filled by `tests/released/src/fill.rs`.

use std::collections::BTreeMap;
use std::time::Duration;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::inbox::{Inbox, Processed};
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm::{MemoryDelivery, OutboxMessage, OutboxRelay, outbox};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend, within};
use sea_orm::DbErr;
use serde_json::Value as Json;
use tokio::process::Command;

use crate::baseline::{Baseline, DumpsSince543e947, EveryDump};
use crate::tables::billing_outbox;

/// Returns each event's topic, key and state, without the values that differ between runs.
fn states(events: &[outbox::Model]) -> Vec<String> {
    let state = |event: &outbox::Model| {
        let has_lease = event.lease_until.is_some();
        let status = (
            outbox::Status::of(event),
            event.releases_key,
            has_lease,
            event.next_attempt_at.is_some(),
        );
        format!(
            "{} {:?} {:?} {status:?}",
            event.topic, event.ordering_key, event.last_error
        )
    };
    events.iter().map(state).collect()
}

/// Returns the topic and number of each event.
pub(crate) fn summaries(events: &[outbox::Model]) -> Vec<String> {
    let summary = |event: &outbox::Model| {
        let payload: Json = serde_json::from_str(event.payload.as_str()).unwrap();
        format!("{} {}", event.topic, payload["number"])
    };
    events.iter().map(summary).collect()
}

async fn assert_check_passes(t: &TestDb, table: &str) {
    let report = OutboxAdmin::new(t.db.clone())
        .table(table)
        .check()
        .await
        .unwrap();
    assert_eq!(
        (report.problems().len(), report.warnings().len()),
        (0, 0),
        "{report}"
    );
}

/// Returns the number of rows that `dump` inserts into each table.
fn row_counts(dump: &str) -> BTreeMap<&str, i64> {
    let mut counts = BTreeMap::new();
    for insert in dump
        .lines()
        .filter_map(|line| line.strip_prefix("INSERT INTO "))
    {
        let (table, _) = insert.split_once(' ').unwrap();
        *counts.entry(table).or_default() += 1;
    }
    counts
}

#[on_every_backend]
async fn the_upgrade_keeps_every_row(dumps: EveryDump) {
    for (baseline, t) in Baseline::all().into_iter().zip(dumps) {
        let dump = baseline.dump(t.backend);
        let mut counts = row_counts(&dump);
        counts.retain(|table, _| !table.contains("migration") && !table.contains("sqlite_"));
        assert!(counts.len() >= 4, "{baseline:?}: {counts:?}");
        for (table, count) in counts {
            assert_eq!(t.count(table).await, count, "{baseline:?}: {table}");
        }
    }
}

#[on_every_backend]
async fn every_event_is_delivered_retried_and_cleaned_up(dumps: DumpsSince543e947) {
    for t in dumps {
        assert_check_passes(&t, "hare_outbox").await;
        let delivery = MemoryDelivery::new();
        let relay = OutboxRelay::new(t.db.clone(), delivery.clone());
        relay.flush(1_000).await.unwrap();
        let mut delivered = delivery.take();
        // Events are ordered only within a key.
        delivered.sort_by(|one, other| one.ordering_key.cmp(&other.ordering_key));
        let expected = [
            "paid 2",
            "leased 1",
            "library.loan.updated null",
            "retried 1",
            "retried 2",
            "skipped 2",
        ];
        assert_eq!(summaries(&delivered), expected);
        assert_eq!(
            delivered[0].payload.as_str(),
            r#"{"number":2,"text":"Zoë's \"tea\" \\ 茶"}"#
        );
        assert_eq!(delivered[0].headers.as_str(), r#"{"tenant":"acme"}"#);

        let admin = OutboxAdmin::new(t.db.clone());
        let dead = admin.dead_letters();
        let listed = dead.list(&DeadLetterFilter::all(), 10, None).await.unwrap();
        let topics: Vec<_> = listed.iter().map(|dead| &*dead.topic).collect();
        assert_eq!(topics, ["blocking", "skipped"]);
        assert_eq!(dead.retry(&DeadLetterFilter::all()).await.unwrap(), 2);
        relay.flush(1_000).await.unwrap();
        let mut delivered = delivery.take();
        delivered.sort_by(|one, other| one.ordering_key.cmp(&other.ordering_key));
        assert_eq!(
            summaries(&delivered),
            ["blocking 1", "blocking 2", "skipped 1"]
        );

        admin.cleanup_published(Duration::ZERO).await.unwrap();
        let left = t.outbox().await;
        assert_eq!(summaries(&left), ["later 1"]);
        // The cleanup raised the horizon for the baseline's events.
        assert_eq!(
            t.count("hare_horizon WHERE outbox = 'hare_outbox' AND topic = 'paid'")
                .await,
            1
        );
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_stored_idempotency_key_still_deduplicates(dumps: DumpsSince543e947) {
    for t in dumps {
        for (key, number) in [("invoice:1", 1), ("invoice:2", 2)] {
            let message = OutboxMessage::new("paid", &0).unwrap().idempotency_key(key);
            let paid = outbox::enqueue(&t.db, message).await.unwrap();
            assert!(!paid.is_new);
            assert_eq!(summaries(&[paid.event]), [format!("paid {number}")]);
        }
        let message = OutboxMessage::new("paid", &0)
            .unwrap()
            .idempotency_key("invoice:3");
        assert!(outbox::enqueue(&t.db, message).await.unwrap().is_new);
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_custom_outbox_keeps_its_keys_and_columns(dumps: DumpsSince543e947) {
    for t in dumps {
        assert_check_passes(&t, "billing_outbox").await;
        let message = |tenant: &str, key: &str| {
            let message =
                OutboxMessage::for_outbox::<billing_outbox::Entity>("invoice", &3).unwrap();
            message
                .ordering_key(tenant)
                .idempotency_key(key)
                .set(billing_outbox::Column::Tenant, tenant)
        };
        for (tenant, key, is_new) in [
            ("acme", "1", false),
            ("acme", "2", false),
            ("Acme", "1", false),
            ("Acme", "2", true),
        ] {
            let enqueued = outbox::enqueue(&t.db, message(tenant, key)).await.unwrap();
            assert_eq!(enqueued.is_new, is_new, "{tenant} {key}");
        }
        let delivery = MemoryDelivery::<billing_outbox::Model>::default();
        let relay =
            OutboxRelay::for_outbox::<billing_outbox::Entity>(t.db.clone(), delivery.clone());
        relay.flush(1_000).await.unwrap();
        let mut delivered: Vec<_> = delivery
            .take()
            .into_iter()
            .map(|event| (event.tenant, event.answer, event.payload))
            .collect();
        delivered.sort_by(|one, other| one.0.cmp(&other.0));
        let columns: Vec<_> = delivered
            .iter()
            .map(|(tenant, answer, payload)| (&**tenant, answer.as_deref(), payload.as_str()))
            .collect();
        assert_eq!(
            columns,
            [
                ("Acme", Some("yes"), "1"),
                ("Acme", None, "3"),
                ("acme", None, "2")
            ]
        );
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn the_inbox_still_recognises_processed_events(dumps: DumpsSince543e947) {
    for t in dumps {
        let event = "0190163d-8694-739b-aea5-966c26f8ad91";
        for (consumer, known) in [("billing", true), ("mail", true), ("other", false)] {
            let processed = Inbox::new(consumer)
                .process_once(&t.db, event, async |_| Ok::<_, DbErr>(()))
                .await
                .unwrap();
            assert_eq!(matches!(processed, Processed::Before), known, "{consumer}");
        }
    }
}

// Runs the program that will fill the dumps of the next release.
#[on_every_backend]
async fn the_current_library_stores_the_same_events(dumps: DumpsSince543e947) {
    let today = TestDb::empty(dumps[0].backend).await;
    let run = Command::new(env!("CARGO_BIN_EXE_fill-database"))
        .arg(&today.url)
        .status();
    assert!(within(run).await.unwrap().success());
    for t in dumps {
        assert_eq!(states(&today.outbox().await), states(&t.outbox().await));
    }
}
