//! Invalid options and missing tables are reported with their fix.

use std::fmt::{Debug, Display};
use std::time::Duration;

use hare_seaorm::{Error, MemoryDelivery, Subscription};
use hare_seaorm_tests::bench::{relay, write_keys};
use hare_seaorm_tests::subscriptions::{admin, empty_relay, relay_for, taken};
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::{ConnectionTrait, TransactionTrait};

fn named(name: &str) -> Subscription {
    Subscription::new(name, MemoryDelivery::new())
}

#[track_caller]
fn assert_contains(error: &dyn Display, expected: &str) {
    let text = error.to_string();
    assert!(text.contains(expected), "no {expected:?} in: {text}");
}

#[track_caller]
fn assert_config_error(result: Result<impl Debug, Error>, expected: &str) {
    let error = result.unwrap_err();
    assert!(matches!(error, Error::Config(_)), "{error:?}");
    assert_contains(&error, expected);
}

#[on_backends(sqlite)]
async fn starting_reports_all_invalid_subscriptions_at_once(t: TestDb) {
    let invalid = empty_relay(&t.db)
        .subscribe(named("twice"))
        .subscribe(named("twice"))
        .subscribe(named(""))
        .subscribe(named(&"n".repeat(201)))
        .subscribe(named("a*"))
        .subscribe(named(" padded"))
        .subscribe(named("pattern").topics(["a*b"]))
        .subscribe(named("attempts").max_delivery_attempts(0))
        .subscribe(named("burst").burst(5))
        .serve_subscriptions("*-customer", named)
        .topics(["shop.*"]);
    let error = invalid.start().await.unwrap_err();
    for expected in [
        "`twice`: the name is used twice",
        "the name has 0 characters",
        "the name has 201 characters",
        "`a*`: the name contains `*`",
        "` padded`: the name starts or ends with whitespace",
        "the subscription `pattern`: ",
        "`attempts`: `max_delivery_attempts` is 0",
        "`burst` is 5 without a rate limit",
        "invalid pattern `*-customer`",
        "use `Subscription::topics`",
    ] {
        assert_contains(&error, expected);
    }
    assert_config_error(invalid.poll_once().await, "the name is used twice");
    assert_config_error(
        invalid.register_subscriptions().await,
        "the name is used twice",
    );
    assert_config_error(
        admin(&t).create_subscription("a*").await,
        "the name contains `*`",
    );
    assert_config_error(
        admin(&t)
            .create_subscription("pattern")
            .topics(["a*b"])
            .await,
        "a*b",
    );
    assert_eq!(t.count("hare_subscription").await, 0);

    assert_contains(
        &empty_relay(&t.db).start().await.unwrap_err(),
        "the relay has no subscription",
    );
    let direct = relay(&t.db, MemoryDelivery::new());
    assert_config_error(
        direct.register_subscriptions().await,
        "`OutboxRelay::with_subscriptions`",
    );
    assert_contains(
        &direct.subscribe(named("mail")).start().await.unwrap_err(),
        "`OutboxRelay::with_subscriptions`",
    );
}

#[on_backends(sqlite)]
async fn an_operation_on_the_wrong_handle_or_name_is_refused(t: TestDb) {
    let (relay, _) = relay_for(&t.db, ["mail"]);
    assert_config_error(relay.subscription("mail").await, "it does not exist");
    relay.register_subscriptions().await.unwrap();
    let select_one = "`relay.subscription(name)`";
    assert_config_error(relay.replay().to_another_receiver().await, select_one);
    assert_config_error(
        relay.subscription("other").await,
        "this relay does not serve it",
    );

    let handle = relay.subscription("mail").await.unwrap();
    assert_contains(&handle.start().await.unwrap_err(), "cannot deliver events");
    assert_config_error(handle.poll_once().await, "cannot deliver events");
    let mail = admin(&t).subscription("mail").await.unwrap();
    assert_config_error(
        mail.cleanup_published(Duration::ZERO).await,
        "clean up the whole outbox",
    );

    let admin = admin(&t);
    assert_config_error(
        admin.subscription("Mail").await,
        "`Mail`: it does not exist",
    );
    assert_config_error(
        admin.remove_subscription("other").await,
        "`other`: it does not exist",
    );
    assert_config_error(
        admin.set_subscription_topics("other", ["a"]).await,
        "`other`: it does not exist",
    );
    assert_config_error(admin.set_subscription_topics("mail", ["a*b"]).await, "a*b");
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn without_the_tables_every_call_names_the_migration(t: TestDb) {
    let written = write_keys(&t, ["k"]).await;
    t.execute("ALTER TABLE hare_subscription RENAME TO hidden")
        .await;
    let (relay, [mail]) = relay_for(&t.db, ["mail"]);
    let admin = admin(&t);
    let fix = "recommended_migrations()";
    assert_config_error(relay.register_subscriptions().await, fix);
    assert_config_error(relay.poll_once().await, fix);
    assert_config_error(admin.create_subscription("mail").await, fix);
    assert_config_error(admin.subscription("mail").await, fix);
    assert_config_error(admin.subscriptions().await, fix);
    assert_config_error(admin.cleanup_published(Duration::ZERO).await, fix);
    assert_config_error(admin.check().await.unwrap().into_result(), fix);

    t.execute("ALTER TABLE hidden RENAME TO hare_subscription")
        .await;
    relay.flush(10).await.unwrap();
    assert_eq!(taken(&mail), written);
}

#[on_backends(sqlite)]
async fn connections_that_read_the_schema_during_the_migration_can_register(t: TestDb) {
    t.execute("DROP INDEX hare_subscription_name").await;
    // The pool uses its connections in turn, so the `INSERT` gets one that is still stale.
    let stale = t.another_pool(4).await;
    let mut readers = Vec::new();
    for _ in 0..4 {
        let reader = stale.begin().await.unwrap();
        reader
            .execute_unprepared("SELECT * FROM hare_subscription")
            .await
            .unwrap();
        readers.push(reader);
    }
    for reader in readers {
        reader.commit().await.unwrap();
    }
    let create = "CREATE UNIQUE INDEX hare_subscription_name ON hare_subscription (outbox, name)";
    t.another_pool(1)
        .await
        .execute_unprepared(create)
        .await
        .unwrap();
    relay_for(&stale, ["mail"])
        .0
        .register_subscriptions()
        .await
        .unwrap();
    assert_eq!(t.count("hare_subscription").await, 1);
}
