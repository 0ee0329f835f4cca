//! A new subscription starts from now or from the retained events. Removing one is explicit.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::relay::ReceiverState;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{InProcessWakeup, MemoryDelivery, OutboxRelay, Start, Subscription};
use hare_seaorm_tests::bench::{
    MINUTE, at, execute_after, foreign_token, is_for, message, relay, write, write_and_wake,
    write_keys, write_messages,
};
use hare_seaorm_tests::subscriptions::{
    admin, clean_up, empty_relay, flush, health_of, relay_for, status_of, taken, taken_by_key,
    write_bulk,
};
use hare_seaorm_tests::{
    Backend, Private, Server, TestDb, logs, on_backends, on_every_backend, start_all, unique_name,
    within,
};
use sea_orm::{ConnectionTrait, Database, DatabaseConnection};

/// Fills the outbox with published events, of which the first and the last three have the topic
/// `mail` and the key `k`. They are more than a page apart. Returns their sequences.
async fn write_history(t: &TestDb) -> Vec<i64> {
    let mails = || (0..3).map(|_| message("mail").ordering_key("k"));
    let mut written = write_messages(t, mails()).await;
    write_bulk(t, 1_100, 10).await;
    written.extend(write_messages(t, mails()).await);
    let publish = format!("UPDATE hare_outbox SET published_at = {}", at(t, -60.0));
    t.execute(&publish).await;
    written
}

/// Returns a relay whose subscription to the topic `mail` starts with the retained events.
fn retained_relay(db: &DatabaseConnection, name: &str, delivery: &MemoryDelivery) -> OutboxRelay {
    let subscription = Subscription::new(name, delivery.clone())
        .topics(["mail"])
        .start_at(Start::Retained);
    empty_relay(db)
        .subscribe(subscription)
        .abandon_topics(["bulk"])
        .lease(MINUTE)
}

/// The session's setting stands for a connection to the old primary after a switchover.
#[on_backends(postgres)]
async fn a_copy_reads_no_events_from_a_read_only_server(t: TestDb) {
    let creator = OutboxAdmin::new(t.db.clone());
    creator.create_subscription("mail").await.unwrap();
    let copy = r#"{"topics":["*"],"due_after_us":0,"position":null,"needs_all_rows":true}"#;
    t.execute(&format!(
        "UPDATE hare_subscription SET pending_copy = '{copy}'"
    ))
    .await;
    let db = t.another_pool(1).await;
    let demote = "SET default_transaction_read_only = on";
    db.execute_unprepared(demote).await.unwrap();
    let admin = OutboxAdmin::new(db);
    let error = admin.create_subscription("mail").await.unwrap_err();
    assert!(error.to_string().contains("may lack events"), "{error}");
    // The pool has replaced the connection.
    assert!(!admin.create_subscription("mail").await.unwrap());
    assert_eq!(
        t.count("hare_subscription WHERE pending_copy IS NULL")
            .await,
        1
    );
}

/// An Aurora reader has `innodb_read_only`, but not necessarily `read_only`.
#[on_backends(mariadb)]
async fn a_copy_reads_no_events_from_a_server_with_innodb_read_only(backend: Private) {
    let mut server = Server::start(backend).await;
    let db = Database::connect(server.url()).await.unwrap();
    hare_seaorm_migration::install(&db).await.unwrap();
    let creator = OutboxAdmin::new(db.clone());
    creator.create_subscription("mail").await.unwrap();
    let copy = r#"{"topics":["*"],"due_after_us":0,"position":null,"needs_all_rows":true}"#;
    let interrupt = format!("UPDATE hare_subscription SET pending_copy = '{copy}'");
    db.execute_unprepared(&interrupt).await.unwrap();
    db.close().await.unwrap();

    server.stop();
    server.add_setting("--innodb-read-only=ON");
    server.start_again().await;
    let admin = OutboxAdmin::new(Database::connect(server.url()).await.unwrap());
    let error = admin.create_subscription("mail").await.unwrap_err();
    assert!(error.to_string().contains("may lack events"), "{error}");
}

/// A trigger undoes the last page once, as a failover does that keeps the relay's lease.
#[on_backends(postgres)]
async fn a_copy_whose_last_page_is_lost_repeats_it(t: TestDb) {
    let written = write_history(&t).await;
    t.execute(
        "CREATE SEQUENCE losses; \
         CREATE FUNCTION lose_page() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
           IF nextval('losses') > 1 THEN RETURN NEW; END IF; \
           DELETE FROM hare_delivery WHERE sequence > OLD.start_position::bigint; \
           RETURN OLD; \
         END $$; \
         CREATE TRIGGER lose_page BEFORE UPDATE ON hare_subscription FOR EACH ROW \
           WHEN (NEW.start_position <> OLD.start_position) EXECUTE FUNCTION lose_page()",
    )
    .await;
    let mail = MemoryDelivery::new();
    let relay = retained_relay(&t.db, "mail", &mail);
    flush(&relay).await;
    assert_eq!(t.count("losses WHERE is_called").await, 1);
    flush(&relay).await;
    assert_eq!(taken(&mail), written);
}

/// The start is undone between a dispatch and the claim, as by a failover to a lagging replica.
#[on_every_backend]
async fn a_relay_delivers_no_new_event_before_a_lost_start_is_repeated(t: TestDb) {
    let t = Arc::new(t);
    let mut written = write_history(&t).await;
    let mail = MemoryDelivery::new();
    flush(&retained_relay(&t.db, "mail", &mail)).await;
    assert_eq!(taken(&mail), written);

    written.push(write(&t, "mail", Some("k")).await);
    let mut db = t.another_pool(2).await;
    let lose_start = "DELETE FROM hare_delivery WHERE published_at IS NOT NULL; \
        UPDATE hare_subscription SET is_started = FALSE, lease_until = NULL, revision = 1";
    let label = "checking for pending events";
    execute_after(&mut db, &t, label, lose_start.to_owned());
    let relay = retained_relay(&db, "mail", &mail);
    relay.poll_once().await.unwrap();
    assert!(!status_of(&t, "mail").await.is_started);
    flush(&relay).await;
    assert_eq!(taken(&mail), written);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn starting_now_skips_the_events_that_were_delivered_or_dispatched(t: TestDb) {
    write_keys(&t, ["k"]).await;
    assert_eq!(
        flush(&relay(&t.db, MemoryDelivery::new())).await.delivered,
        1
    );
    let [backlog] = write_keys(&t, ["k"]).await;
    let (old, [first]) = relay_for(&t.db, ["first"]);
    flush(&old).await;
    assert_eq!(taken(&first), [backlog]);

    let [undispatched] = write_keys(&t, ["k"]).await;
    assert!(admin(&t).create_subscription("second").await.unwrap());
    let [later] = write_keys(&t, ["k"]).await;
    // The subscription is already stored, so its declared start has no effect.
    let second = MemoryDelivery::new();
    flush(&old.subscribe(Subscription::new("second", second.clone()).start_at(Start::Retained)))
        .await;
    assert_eq!(taken(&first), [undispatched, later]);
    assert_eq!(taken(&second), [later]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn retained_events_come_before_those_that_are_written_during_the_start(t: TestDb) {
    logs::listen();
    let mut written = write_history(&t).await;
    let retained = written.len();
    let wakeup = Arc::new(InProcessWakeup::new());
    let (other, [search]) = relay_for(&t.db, ["search"]);
    other.register_subscriptions().await.unwrap();
    let name = unique_name();
    let mail = MemoryDelivery::new();
    let relays = [
        other,
        retained_relay(&t.another_pool(4).await, &name, &mail),
    ];
    let handles = start_all(relays.map(|relay| relay.wakeup(wakeup.clone()))).await;
    for _ in 0..30 {
        written.extend(write_and_wake(&t, [message("mail").ordering_key("k")], &wakeup).await);
    }
    within(mail.wait_for(written.len())).await;
    within(search.wait_for(30)).await;
    for handle in handles {
        within(handle.stop()).await;
    }
    assert_eq!(taken(&mail), written);
    assert_eq!(taken(&search), written[retained..]);
    assert!(status_of(&t, &name).await.is_started);
    assert_eq!(
        logs::named("hare.subscription_started", &name).await.fields["start"],
        "retained"
    );
}

#[on_every_backend]
async fn an_interrupted_start_keeps_all_events_until_another_relay_completes_it(t: TestDb) {
    let mut written = write_history(&t).await;
    let mail = MemoryDelivery::new();
    let mut db = t.another_pool(2).await;
    // The first page is read, locked with its subscription, read again, inserted and saved.
    let second_page_read = match t.backend {
        Backend::Sqlite => 6,
        Backend::Postgres => 7,
        Backend::MariaDb | Backend::MySql => 8,
    };
    let statements = AtomicUsize::new(1);
    let (reached, mut has_reached) = tokio::sync::watch::channel(false);
    let (crashed, has_crashed) = std::sync::mpsc::channel::<()>();
    let has_crashed = Mutex::new(has_crashed);
    db.set_metric_callback(move |info| {
        if is_for(&info.statement.sql, "copying retained events")
            && statements.fetch_add(1, Ordering::Relaxed) == second_page_read
        {
            reached.send_replace(true);
            // Hold the result back, or the relay could go on to store the page.
            tokio::task::block_in_place(|| has_crashed.lock().unwrap().recv()).unwrap_err();
        }
    });
    let crashing = retained_relay(&db, "mail", &mail);
    tokio::select! {
        _ = within(has_reached.changed()) => {}
        outcome = crashing.poll_once() => panic!("the start was not interrupted: {outcome:?}"),
    }
    drop(crashed);
    assert_eq!(t.count("hare_delivery").await, 3);

    written.push(write(&t, "mail", Some("k")).await);
    let clock = TestClock::new();
    let relay = retained_relay(&t.db, "mail", &mail).clock(clock.clone());
    assert_eq!(
        flush(&relay).await.claimed,
        0,
        "the crashed relay still has the lease"
    );
    assert_eq!(
        health_of(relay.health(), "mail").unwrap().state,
        ReceiverState::Starting
    );
    assert_eq!(clean_up(&t, &clock).await, 0);

    clock.advance(2 * MINUTE);
    flush(&relay).await;
    assert_eq!(taken(&mail), written);
    assert_eq!(clean_up(&t, &clock).await, 1_107);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_removed_subscription_leaves_nothing_to_a_new_one_of_the_same_name(t: TestDb) {
    logs::listen();
    // The name sorts last, so the subscription has the highest id, which must not be reused.
    let name = format!("z_{}", unique_name());
    let (relay, [search, delivery]) = relay_for(&t.db, ["search", name.as_str()]);
    let clock = TestClock::new();
    let relay = relay.clock(clock.clone());
    let [dead, blocked] = write_keys(&t, ["k", "k"]).await;
    delivery.fail_next_with(DeliveryError::failed("refused").permanent());
    assert_eq!(flush(&relay).await.dead_lettered, 1);
    let admin = admin(&t);
    admin
        .subscription(&name)
        .await
        .unwrap()
        .pause("*")
        .await
        .unwrap();
    assert_eq!(clean_up(&t, &clock).await, 0);

    assert_eq!(admin.remove_subscription(&name).await.unwrap(), 2);
    let [between] = write_keys(&t, ["k"]).await;
    flush(&relay).await;
    logs::named("hare.subscription_removed", &name).await;
    assert!(health_of(relay.health(), &name).is_none());
    assert_eq!(
        admin.subscriptions().await.unwrap().len(),
        1,
        "the relay does not create it again"
    );
    assert_eq!(clean_up(&t, &clock).await, 3);
    assert_eq!(t.count("hare_delivery").await, 0);

    assert!(admin.create_subscription(name.as_str()).await.unwrap());
    let [after] = write_keys(&t, ["k"]).await;
    flush(&relay).await;
    assert_eq!(taken(&delivery), [after]);
    assert_eq!(taken_by_key(&search), [dead, blocked, between, after]);
}

#[on_every_backend]
async fn max_unavailable_counts_from_when_the_subscription_got_the_event(t: TestDb) {
    let two_days_ago = at(&t, -2.0 * 86_400.0);
    for (start, is_throttled) in [
        (Start::Retained, true),
        (Start::Retained, false),
        (Start::Now, true),
    ] {
        t.execute("DELETE FROM hare_outbox").await;
        write(&t, "mail", None).await;
        admin(&t)
            .create_subscription("mail")
            .start_at(start)
            .await
            .unwrap();
        for table in ["hare_outbox", "hare_subscription"] {
            t.execute(&format!("UPDATE {table} SET created_at = {two_days_ago}"))
                .await;
        }
        if start == Start::Retained {
            t.execute("UPDATE hare_outbox SET published_at = created_at")
                .await;
        }
        let (relay, [mail]) = relay_for(&t.db, ["mail"]);
        mail.fail_when(move |_| {
            Some(if is_throttled {
                DeliveryError::throttled("429", MINUTE)
            } else {
                DeliveryError::unavailable("503")
            })
        });
        let clock = TestClock::new();
        let relay = relay
            .max_unavailable(60 * MINUTE)
            .max_delivery_attempts(1)
            .clock(clock.clone());
        for dead_letters in [0, 0, 1] {
            assert_eq!(flush(&relay).await.dead_lettered, dead_letters, "{start:?}");
            clock.advance(40 * MINUTE);
        }
        admin(&t).remove_subscription("mail").await.unwrap();
    }
}

#[on_backends(sqlite, matrix(postgres, mariadb, mysql))]
async fn a_backfill_does_not_shorten_max_unavailable(t: TestDb) {
    write(&t, "mail", None).await;
    let admin = admin(&t);
    let create = admin.create_subscription("mail").start_at(Start::Retained);
    create.await.unwrap();
    let two_days_ago = at(&t, -2.0 * 86_400.0);
    for table in ["hare_outbox", "hare_subscription"] {
        t.execute(&format!("UPDATE {table} SET created_at = {two_days_ago}"))
            .await;
    }
    t.execute("UPDATE hare_outbox SET published_at = created_at")
        .await;
    let (relay, [mail]) = relay_for(&t.db, ["mail"]);
    mail.fail_when(|_| Some(DeliveryError::unavailable("503")));
    let clock = TestClock::new();
    let relay = relay
        .max_unavailable(60 * MINUTE)
        .max_delivery_attempts(1)
        .clock(clock.clone());
    flush(&relay).await;
    admin.backfill_subscription("mail").await.unwrap();
    // Another relay runs the backfill.
    let lease = format!(
        "lease_token = {}, lease_until = {}",
        foreign_token(&t),
        at(&t, 86_400.0)
    );
    t.execute(&format!(
        "UPDATE hare_subscription SET {lease} WHERE name = 'mail'"
    ))
    .await;
    clock.advance(40 * MINUTE);
    mail.fail_when(|_| Some(DeliveryError::unavailable("504")));
    flush(&relay).await;
    let waiting = "hare_delivery WHERE dead_lettered_at IS NULL AND last_error LIKE '%504%'";
    assert_eq!(t.count(waiting).await, 1);
}
