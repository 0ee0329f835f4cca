//! Every way of deleting events makes history refuse the times that it no longer knows.

use std::time::Duration;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::history::{self, History};
use hare_seaorm::outbox::enqueue;
use hare_seaorm::relay::{DeadLetterFilter, Retention};
use hare_seaorm::testing::TestClock;
use hare_seaorm::{Error, MemoryDelivery, OutboxMessage, OutboxRelay};
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend, within};
use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DatabaseConnection, Set};

use crate::library::{Library, loan};

const HOUR: Duration = Duration::from_hours(1);
const LONG_AGO: &str = "'2020-01-01 00:00:00.000000'";

#[derive(Debug, Clone, Copy)]
enum Deletion {
    CleanupPublished,
    CleanupDeadLettered,
    Retention,
    RemoveDeadLetters,
    /// Like `hare-outbox cleanup --table`, with a qualified name.
    CleanupByTableName,
    OnDelivery,
}

impl Deletion {
    const ALL: [Self; 6] = [
        Self::CleanupPublished,
        Self::CleanupDeadLettered,
        Self::Retention,
        Self::RemoveDeadLetters,
        Self::CleanupByTableName,
        Self::OnDelivery,
    ];

    /// Deletes the pending events that match `condition`. The others become recently published.
    async fn run(self, t: &TestDb, condition: &str) {
        let update = "UPDATE hare_outbox SET";
        t.execute(&format!(
            "{update} published_at = created_at WHERE NOT ({condition})"
        ))
        .await;
        let column = match self {
            Self::CleanupDeadLettered | Self::RemoveDeadLetters => "dead_lettered_at",
            Self::OnDelivery => "next_attempt_at",
            _ => "published_at",
        };
        t.execute(&format!("{update} {column} = {LONG_AGO} WHERE {condition}"))
            .await;
        let matching = format!("hare_outbox WHERE {condition}");
        let count = t.count(&matching).await;
        assert!(count > 0, "{self:?}");

        let relay = OutboxRelay::new(t.db.clone(), MemoryDelivery::new());
        match self {
            Self::CleanupPublished => {
                _ = OutboxAdmin::new(t.db.clone())
                    .cleanup_published(HOUR)
                    .await
                    .unwrap()
            }
            Self::CleanupDeadLettered => {
                _ = OutboxAdmin::new(t.db.clone())
                    .cleanup_dead_lettered(HOUR)
                    .await
                    .unwrap()
            }
            Self::RemoveDeadLetters => {
                let all = DeadLetterFilter::all();
                OutboxAdmin::new(t.db.clone())
                    .dead_letters()
                    .remove(&all)
                    .await
                    .unwrap();
            }
            Self::CleanupByTableName => {
                let schema = match t.backend {
                    Backend::Postgres => "public",
                    Backend::MariaDb | Backend::MySql => t.url.rsplit_once('/').unwrap().1,
                    Backend::Sqlite => "main",
                };
                let admin = OutboxAdmin::new(t.db.clone()).table(format!("{schema}.hare_outbox"));
                admin.cleanup_published(HOUR).await.unwrap();
            }
            Self::OnDelivery => _ = deleting_relay(&t.db).flush(100).await.unwrap(),
            Self::Retention => {
                let clock = TestClock::new();
                let retention = Retention::new().published(10_000 * HOUR);
                let handle = relay
                    .clock(clock.clone())
                    .retention(retention)
                    .start()
                    .await
                    .unwrap();
                within(async {
                    // Sweeps run once a minute. Each query gives the relay time to run.
                    while t.count(&matching).await > 0 {
                        clock.advance(Duration::from_secs(60));
                    }
                })
                .await;
                within(handle.stop()).await;
            }
        }
        assert_eq!(t.count(&matching).await, 0, "{self:?}");
    }
}

fn deleting_relay(db: &DatabaseConnection) -> OutboxRelay {
    OutboxRelay::new(db.clone(), MemoryDelivery::new())
        .retention(Retention::new().published(Duration::ZERO))
}

/// Inserts a loan with the first status, and updates it to each of the others.
async fn write_loan(t: &TestDb, statuses: &[&str]) -> loan::Model {
    let mut row = loan::ActiveModel {
        status: Set(statuses[0].to_owned()),
        ..Default::default()
    }
    .insert(&t.db)
    .await
    .unwrap();
    for status in &statuses[1..] {
        let changed = loan::ActiveModel {
            id: Set(row.id),
            status: Set((*status).to_owned()),
            ..Default::default()
        };
        row = changed.update(&t.db).await.unwrap();
    }
    row
}

async fn write_event(t: &TestDb, topic: &str) {
    let message = OutboxMessage::new(topic, &1).unwrap();
    enqueue(&t.db, message).await.unwrap();
}

async fn clear(t: &TestDb) {
    t.execute("DELETE FROM hare_outbox").await;
    t.execute("DELETE FROM hare_horizon").await;
}

fn is_incomplete_at(history: &History<loan::Entity>, time: DateTimeUtc) -> bool {
    let result = history.at(time);
    matches!(
        result,
        Err(error @ Error::Unsupported { .. }) if error.to_string().contains("incomplete")
    )
}

// The remaining events agree with each other and with the row, so only the horizon shows the
// gap.
#[on_every_backend]
async fn deleting_two_changes_that_cancel_out_is_detected(t: Library) {
    for deletion in Deletion::ALL {
        clear(&t).await;
        let row = write_loan(&t, &["open", "lost", "open"]).await;
        let complete = history::of(&row, &t.db).await.unwrap();
        assert_eq!(complete.known_since(), None);
        let insert = t.outbox().await[0].sequence;
        deletion.run(&t, &format!("sequence > {insert}")).await;

        let history = history::of(&row, &t.db).await.unwrap();
        assert_eq!(history.changes.len(), 1, "{deletion:?}");
        assert!(
            history.known_since() >= Some(complete.changes[2].occurred_at),
            "{deletion:?}"
        );
        assert!(
            is_incomplete_at(&history, complete.changes[1].occurred_at),
            "{deletion:?}"
        );
    }
}

#[on_every_backend]
async fn deleting_other_topics_leaves_the_history_complete(t: Library) {
    for deletion in Deletion::ALL {
        clear(&t).await;
        let row = write_loan(&t, &["open", "lost"]).await;
        let update = t.outbox().await.pop().unwrap();
        for topic in [
            "mail.sent".to_owned(),
            update.topic.to_uppercase(),
            "🐇".repeat(255),
        ] {
            write_event(&t, &topic).await;
        }
        deletion
            .run(&t, &format!("sequence > {}", update.sequence))
            .await;

        assert_eq!(t.count("hare_horizon").await, 3, "{deletion:?}");
        let history = history::of(&row, &t.db).await.unwrap();
        assert_eq!(history.known_since(), None, "{deletion:?}");
        assert!(
            history
                .at(history.changes[0].occurred_at)
                .unwrap()
                .is_some()
        );
    }
}

#[on_backends(postgres, mysql, sqlite, matrix(mariadb))]
async fn deleting_an_older_event_does_not_move_the_horizon_back(t: Library) {
    let row = write_loan(&t, &["open", "lost", "open"]).await;
    let insert = t.outbox().await[0].sequence;
    let topic = t.outbox().await.pop().unwrap().topic;
    Deletion::CleanupPublished
        .run(&t, &format!("sequence > {insert}"))
        .await;
    let known_since = history::of(&row, &t.db).await.unwrap().known_since();
    assert!(known_since.is_some());

    write_event(&t, &topic).await;
    t.execute(&format!(
        "UPDATE hare_outbox SET created_at = {LONG_AGO} WHERE sequence > {insert}"
    ))
    .await;
    Deletion::CleanupPublished
        .run(&t, &format!("sequence > {insert}"))
        .await;
    assert_eq!(
        history::of(&row, &t.db).await.unwrap().known_since(),
        known_since
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn nothing_is_deleted_if_the_horizon_cannot_be_written(t: TestDb) {
    let relay = deleting_relay(&t.db);
    relay.flush(10).await.unwrap();
    t.execute("DROP TABLE hare_horizon").await;
    write_event(&t, "mail.sent").await;
    // The delivery is still recorded, so it is not repeated.
    assert_eq!(relay.flush(10).await.unwrap().delivered, 1);
    assert_eq!(
        t.count("hare_outbox WHERE published_at IS NOT NULL").await,
        1
    );
    t.execute(&format!("UPDATE hare_outbox SET published_at = {LONG_AGO}"))
        .await;
    OutboxAdmin::new(t.db.clone())
        .cleanup_published(HOUR)
        .await
        .unwrap_err();
    assert_eq!(t.count("hare_outbox").await, 1);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn deletion_on_delivery_records_the_horizon_once_for_many_batches(t: TestDb) {
    for _ in 0..3 {
        write_event(&t, "mail.sent").await;
    }
    let mut db = t.another_pool(2).await;
    let statements = Statements::watch(&mut db);
    let relay = deleting_relay(&db).batch_size(1);
    for is_first in [true, false, false] {
        assert_eq!(relay.poll_once().await.unwrap().delivered, 1);
        assert_eq!(
            statements.take_all().concat().contains("hare_horizon"),
            is_first
        );
    }
}
