//! `history::erase` on an outbox that has subscriptions.

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm::{Error, MemoryDelivery, OutboxRelay, Start, Subscription, history};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};
use sea_orm::{ConnectionTrait, Set, Unchanged};

use super::backfill::{Notebook, backfilling, insert_uncaptured, new_note, note};

/// Erases the history of the note 1.
async fn erase(db: &impl ConnectionTrait) -> Result<(), Error> {
    let history = history::of_id::<note::Entity>(1, db).await?;
    history::erase(&history.changes, db).await
}

/// Asserts that the erasure is refused because of `subscription`, and changes no event.
async fn assert_refused(t: &TestDb, subscription: &str) {
    let before = events_with_secret(t).await;
    let error = erase(&t.db).await.unwrap_err().to_string();
    assert!(
        error.contains(&format!("subscription `{subscription}`")),
        "{error}"
    );
    assert_eq!(events_with_secret(t).await, before);
}

async fn events_with_secret(t: &TestDb) -> usize {
    let events = t.events().await;
    events
        .iter()
        .filter(|event| event.text.contains("secret"))
        .count()
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_erasure_waits_for_every_subscription_and_clears_their_errors(t: Notebook) {
    let mail = MemoryDelivery::new();
    mail.fail_next(1);
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .subscribe(Subscription::new("mail", mail).max_delivery_attempts(1));
    let admin = OutboxAdmin::new(t.db.clone());
    new_note(1, "secret").insert(&t.db).await.unwrap();
    relay.flush(100).await.unwrap();
    assert_eq!(
        t.count("hare_outbox WHERE published_at IS NOT NULL").await,
        1
    );

    // The event is a dead letter in `mail`.
    assert_refused(&t, "mail").await;

    let handle = admin.subscription("mail").await.unwrap();
    handle
        .dead_letters()
        .retry(&DeadLetterFilter::all())
        .await
        .unwrap();
    // The event is pending in `mail`.
    assert_refused(&t, "mail").await;
    relay.flush(100).await.unwrap();

    admin
        .create_subscription("late")
        .start_at(Start::Retained)
        .await
        .unwrap();
    assert_refused(&t, "late").await;
    admin.remove_subscription("late").await.unwrap();

    t.execute("UPDATE hare_delivery SET last_error = 'rejected: secret' WHERE sequence > 0")
        .await;
    assert_eq!(
        t.count("hare_delivery WHERE last_error IS NOT NULL").await,
        1
    );
    erase(&t.db).await.unwrap();
    assert_eq!(events_with_secret(&t).await, 0);
    assert_eq!(
        t.count("hare_delivery WHERE last_error IS NOT NULL").await,
        0
    );
}

#[on_every_backend]
async fn an_erasure_covers_the_snapshots_that_the_history_does_not_list(t: Notebook) {
    insert_uncaptured(&t, 2).await;
    let relay = backfilling(&t, &MemoryDelivery::new());
    relay.flush(100).await.unwrap();
    let anonymous = note::ActiveModel {
        id: Unchanged(1),
        text: Set(String::new()),
        ..Default::default()
    };
    anonymous.update(&t.db).await.unwrap();
    relay.flush(100).await.unwrap();
    assert_eq!(events_with_secret(&t).await, 3);

    erase(&t.db).await.unwrap();
    let events = t.events().await;
    let kept = events.iter().filter(|event| event.text.contains("secret"));
    assert_eq!(
        Vec::from_iter(kept.map(|event| event.payload["pk"].as_i64())),
        [Some(2)]
    );
}

#[on_every_backend]
async fn erased_ordering_keys_are_removed_from_the_subscriptions_too(t: Notebook) {
    insert_uncaptured(&t, 2).await;
    backfilling(&t, &MemoryDelivery::new())
        .flush(100)
        .await
        .unwrap();
    let changes = history::with_key::<note::Entity>(1, &t.db).await.unwrap();
    history::erase_with(&changes, history::EraseOptions::new().keys(), &t.db)
        .await
        .unwrap();
    assert_eq!(events_with_secret(&t).await, 1);
    for table in ["hare_outbox", "hare_delivery"] {
        assert_eq!(
            t.count(&format!("{table} WHERE ordering_key IS NOT NULL"))
                .await,
            1
        );
    }
}
