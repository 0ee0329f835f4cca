//! A renamed subscription keeps its events, and the old and the new code both serve it.

use std::sync::Arc;

use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{InProcessWakeup, MemoryDelivery, Subscription};
use hare_seaorm_tests::backup::Backup;
use hare_seaorm_tests::bench::{message, write, write_and_wake, write_keys};
use hare_seaorm_tests::subscriptions::{
    HOUR, admin, assert_error, empty_relay, flush, permanent, relay_for, status_of, taken,
    taken_by_key, write_scheduled,
};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend, within};

#[on_every_backend]
async fn a_rename_keeps_the_backlog_dead_letters_and_pauses(t: TestDb) {
    let (old, [mail]) = relay_for(&t.db, ["mail"]);
    old.register_subscriptions().await.unwrap();
    let admin = admin(&t);
    admin
        .subscription("mail")
        .await
        .unwrap()
        .pause("paused")
        .await
        .unwrap();
    let [dead, blocked] = write_keys(&t, ["k", "k"]).await;
    let scheduled = write_scheduled(&t, "reminder", "other").await;
    write(&t, "paused", None).await;
    mail.fail_next_with(permanent());
    flush(&old).await;

    assert!(admin.rename_subscription("mail", "email").await.unwrap());
    assert!(!admin.rename_subscription("mail", "email").await.unwrap());
    assert_eq!(status_of(&t, "email").await.former_names, ["mail"]);
    let handle = admin.subscription("mail").await.unwrap();
    assert_eq!(
        handle
            .dead_letters()
            .retry(&DeadLetterFilter::all())
            .await
            .unwrap(),
        1
    );
    let (new, [email]) = relay_for(&t.db, ["email"]);
    let clock = TestClock::new();
    clock.advance(2 * HOUR);
    flush(&new.clock(clock)).await;
    assert_eq!(taken_by_key(&email), [dead, blocked, scheduled]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn running_relays_deliver_each_event_once_during_a_rolling_deploy(t: TestDb) {
    let delivery = MemoryDelivery::new();
    let wakeup = Arc::new(InProcessWakeup::new());
    let start = async |name: &str| {
        let relay = empty_relay(&t.db).subscribe(Subscription::new(name, delivery.clone()));
        relay.wakeup(wakeup.clone()).start().await.unwrap()
    };
    let mut written = Vec::new();
    let mut deliver_some = async || {
        let messages = (0..5).map(|_| message("a").ordering_key("k"));
        written.extend(write_and_wake(&t, messages, &wakeup).await);
        within(delivery.wait_for(written.len())).await;
    };
    let mut running = start("mail").await;
    deliver_some().await;
    admin(&t)
        .rename_subscription("mail", "email")
        .await
        .unwrap();
    // The old version restarts, is replaced, and comes back in a rollback.
    for name in ["mail", "email", "mail"] {
        deliver_some().await;
        let next = start(name).await;
        deliver_some().await;
        within(std::mem::replace(&mut running, next).stop()).await;
    }
    deliver_some().await;
    within(running.stop()).await;
    assert_eq!(taken(&delivery), written);
    assert_eq!(admin(&t).subscriptions().await.unwrap().len(), 1);
}

#[on_backends(postgres, mysql, sqlite, matrix(mariadb))]
async fn both_names_share_one_rate_limit(t: TestDb) {
    admin(&t).create_subscription("mail").await.unwrap();
    admin(&t)
        .rename_subscription("mail", "email")
        .await
        .unwrap();
    write_keys(&t, ["", ""]).await;
    for (name, delivered) in [("mail", 1), ("email", 0)] {
        let limited = Subscription::new(name, MemoryDelivery::new()).rate_limit(1, HOUR);
        assert_eq!(
            flush(&empty_relay(&t.db).subscribe(limited))
                .await
                .delivered,
            delivered
        );
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_former_name_is_reserved_until_a_new_subscription_takes_it(t: TestDb) {
    let admin = admin(&t);
    flush(&relay_for(&t.db, ["mail", "search"]).0).await;
    admin.rename_subscription("mail", "email").await.unwrap();
    assert_error(
        admin.remove_subscription("mail").await,
        &["use the name `email`"],
    );
    assert_error(
        admin.rename_subscription("search", "mail").await,
        &["former name of `email`"],
    );
    assert_error(
        admin.rename_subscription("search", "email").await,
        &["already exists"],
    );
    assert_error(
        admin.rename_subscription("search", "a*").await,
        &["contains `*`"],
    );
    assert_error(
        admin.rename_subscription("unknown", "new").await,
        &["does not exist"],
    );

    let written = write_keys(&t, ["k"]).await;
    let (both, deliveries) = relay_for(&t.db, ["mail", "email"]);
    flush(&both).await;
    assert_eq!(deliveries.map(|delivery| taken(&delivery)), [written; 2]);
    admin.remove_subscription("mail").await.unwrap();
    assert!(status_of(&t, "email").await.former_names.is_empty());
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_relay_repeats_a_rename_that_a_restore_has_lost(t: TestDb) {
    admin(&t).create_subscription("mail").await.unwrap();
    let written = write_keys(&t, ["k"]).await;
    flush(&relay_for(&t.db, ["search"]).0).await;
    let backup = Backup::take(&t).await;
    admin(&t)
        .rename_subscription("mail", "email")
        .await
        .unwrap();
    let (relay, [email]) = relay_for(&t.db, ["email"]);
    for _ in 0..2 {
        flush(&relay).await;
        assert_eq!(taken(&email), written);
        assert_eq!(status_of(&t, "email").await.former_names, ["mail"]);
        backup.restore().await;
    }
}
