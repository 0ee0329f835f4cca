//! An error about a missing table names the migrations that create it.

use std::time::Duration;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::inbox::Inbox;
use hare_seaorm::{Error, MemoryDelivery, Subscription, history};
use hare_seaorm_tests::bench::{SECOND, relay};
use hare_seaorm_tests::subscriptions::empty_relay;
use hare_seaorm_tests::{Empty, TestDb, on_backends};
use sea_orm::DbErr;

const EVENT: &str = "0190163d-8694-739b-aea5-966c26f8ad91";

#[track_caller]
fn assert_names_the_fix(error: &Error, detail: &str) {
    let text = error.to_string();
    assert!(text.contains("recommended_migrations()`"), "{text}");
    assert!(text.contains(detail), "{text}");
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn the_inbox_names_its_migration(t: Empty) {
    let inbox = Inbox::new("billing");
    let processed = inbox.process_once(&t.db, EVENT, async |_| Ok::<_, DbErr>(()));
    let wrapped = processed.await.unwrap_err();
    for error in [
        Error::find(&wrapped).unwrap().clone(),
        inbox.has_missed(&t.db, EVENT).await.unwrap_err(),
        inbox.cleanup(&t.db, Duration::ZERO).await.unwrap_err(),
    ] {
        assert!(matches!(error, Error::Database { .. }), "{error:?}");
        assert_names_the_fix(&error, "`hare_inbox`");
    }
}

#[on_backends(sqlite)]
async fn history_and_operator_calls_name_the_migration(t: Empty) {
    let error = history::cleanup(Duration::ZERO, &t.db).await.unwrap_err();
    assert_names_the_fix(&error, "`hare_history`");

    let direct = relay(&t.db, MemoryDelivery::new());
    let admin = OutboxAdmin::new(t.db.clone());
    for error in [
        direct.flush(1).await.unwrap_err(),
        admin.status().await.unwrap_err(),
        admin.retry_waiting().await.unwrap_err(),
        admin.cleanup_published(Duration::ZERO).await.unwrap_err(),
    ] {
        assert_names_the_fix(&error, "`hare_outbox`");
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn registering_needs_the_rate_limit_table_only_for_a_rate_limit(t: TestDb) {
    t.execute("ALTER TABLE hare_rate_limit RENAME TO hidden")
        .await;
    let named = |name: &str| Subscription::new(name, MemoryDelivery::new());
    let unlimited = || empty_relay(&t.db).subscribe(named("search"));
    let limited = unlimited().subscribe(named("mail").rate_limit(5, SECOND));

    let error = limited.register_subscriptions().await.unwrap_err();
    assert!(matches!(error, Error::Config(_)), "{error:?}");
    assert_names_the_fix(&error, "`hare_rate_limit`");
    // A stored subscription would stop the direct relays of the previous version.
    assert_eq!(t.count("hare_subscription").await, 0);
    unlimited().register_subscriptions().await.unwrap();

    t.execute("ALTER TABLE hidden RENAME TO hare_rate_limit")
        .await;
    limited.register_subscriptions().await.unwrap();
    assert_eq!(t.count("hare_subscription").await, 2);
    assert_eq!(t.count("hare_rate_limit").await, 0);
}
