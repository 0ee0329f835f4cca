//! Pauses during a rolling deploy: each version obeys and ends the pauses of the other.

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::{MemoryDelivery, OutboxMessage, OutboxRelay, outbox};
use hare_seaorm_tests::{TestDb, on_backends};

use crate::baseline::Baseline;

async fn enqueue(t: &TestDb, topic: &str) {
    let message = OutboxMessage::new(topic, &1).unwrap().ordering_key(topic);
    outbox::enqueue(&t.db, message).await.unwrap();
}

/// Runs a new relay of the current version and returns the topics it delivered.
async fn flush(t: &TestDb) -> Vec<String> {
    let delivery = MemoryDelivery::new();
    let relay = OutboxRelay::new(t.db.clone(), delivery.clone());
    relay.flush(10).await.unwrap();
    delivery
        .take()
        .into_iter()
        .map(|event| event.topic)
        .collect()
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_running_released_relay_obeys_a_current_pause(t: TestDb) {
    for (baseline, t) in Baseline::programs_with_databases("31edf3e", t).await {
        let admin = OutboxAdmin::new(t.db.clone());
        let mut relay = baseline.start("relay", &t);
        enqueue(&t, "mail.before").await;
        assert_eq!(relay.line().await, "mail.before mail.before 1");

        admin.pause("mail.*").await.unwrap();
        // An idle relay looks up the pauses only when it has an event to claim.
        loop {
            enqueue(&t, "tick").await;
            let line = relay.line().await;
            if line != "tick tick 1" {
                assert_eq!(line, "hare.topics_paused");
                break;
            }
        }
        assert_eq!(relay.line().await, "tick tick 1");
        enqueue(&t, "mail.sent").await;
        enqueue(&t, "paid").await;
        assert_eq!(relay.line().await, "paid paid 1");
        assert_eq!(
            t.count("hare_outbox WHERE topic = 'mail.sent' AND claims = 0")
                .await,
            1
        );

        assert!(admin.resume("mail.*").await.unwrap());
        assert_eq!(relay.line().await, "hare.topics_resumed");
        assert_eq!(relay.line().await, "mail.sent mail.sent 1");
        relay.end().await;
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn the_current_relay_obeys_a_released_pause(t: TestDb) {
    for baseline in Baseline::programs_since("31edf3e") {
        baseline.start("pause", &t).end().await;
        enqueue(&t, "mail.sent").await;
        enqueue(&t, "paid").await;
        assert_eq!(flush(&t).await, ["paid"]);
        baseline.start("resume", &t).end().await;
        assert_eq!(flush(&t).await, ["mail.sent"]);
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_released_resume_ends_a_current_pause(t: TestDb) {
    for baseline in Baseline::programs_since("31edf3e") {
        OutboxAdmin::new(t.db.clone())
            .pause("mail.*")
            .await
            .unwrap();
        enqueue(&t, "mail.sent").await;
        baseline.start("resume", &t).end().await;
        assert_eq!(flush(&t).await, ["mail.sent"]);
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_current_resume_ends_a_released_pause(t: TestDb) {
    for baseline in Baseline::programs_since("31edf3e") {
        baseline.start("pause", &t).end().await;
        enqueue(&t, "mail.sent").await;
        let mut relay = baseline.start("relay", &t);
        assert_eq!(relay.line().await, "hare.topics_paused");
        assert!(
            OutboxAdmin::new(t.db.clone())
                .resume("mail.*")
                .await
                .unwrap()
        );
        assert_eq!(relay.line().await, "hare.topics_resumed");
        assert_eq!(relay.line().await, "mail.sent mail.sent 1");
        relay.end().await;
    }
}
