//! The first subscriptions must take over everything that direct relays have delivered.

use std::time::Duration;

use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::relay::Retention;
use hare_seaorm::{MemoryDelivery, Subscription};
use hare_seaorm_tests::bench::{at, relay, write, write_keys};
use hare_seaorm_tests::subscriptions::{
    HOUR, admin, assert_error, empty_relay, flush, permanent, relay_for, relay_of, status_of,
    taken, write_bulk,
};
use hare_seaorm_tests::{TestDb, on_backends};

/// Has a cleanup delete the only event, which must be published.
async fn expire_the_event(t: &TestDb) {
    let long_ago = at(t, -60.0);
    t.execute(&format!("UPDATE hare_outbox SET published_at = {long_ago}"))
        .await;
    assert_eq!(admin(t).cleanup_published(Duration::ZERO).await.unwrap(), 1);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_switch_that_leaves_out_the_topics_of_a_direct_relay_is_refused(t: TestDb) {
    let throttled = DeliveryError::throttled("429", HOUR);
    for failure in [
        None,
        Some(permanent()),
        Some(DeliveryError::failed("500")),
        Some(throttled),
    ] {
        let mail = MemoryDelivery::new();
        if let Some(failure) = failure {
            mail.fail_next_with(failure);
        }
        let direct = relay(&t.db, mail.clone())
            .topics(["mail.*"])
            .retry_base(HOUR)
            .retry_max(HOUR);
        write(&t, "mail.welcome", None).await;
        flush(&direct).await;
        mail.take();
        let pending = write(&t, "mail.reset", None).await;

        let parts = ["`mail.welcome`", "abandon_topics"];
        let (billing, _) = relay_of(&t, "billing", &["billing.*"]);
        assert_error(billing.register_subscriptions().await, &parts);
        assert_error(billing.poll_once().await, &parts);
        assert_error(
            admin(&t)
                .create_subscription("billing")
                .topics(["billing.*"])
                .await,
            &parts,
        );
        let customers = empty_relay(&t.db)
            .serve_subscriptions("*", |name| Subscription::new(name, MemoryDelivery::new()));
        assert_error(customers.poll_once().await, &parts);

        flush(&direct).await;
        assert_eq!(taken(&mail), [pending]);
        // The refusal holds after retention has deleted the evidence.
        t.execute("DELETE FROM hare_outbox").await;
        assert_error(billing.poll_once().await, &parts);
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn topics_that_never_had_a_direct_relay_need_no_subscriber(t: TestDb) {
    for name in ["first", "second"] {
        write(&t, "unwanted", None).await;
        let wanted = write(&t, "wanted", None).await;
        let (relay, delivery) = relay_of(&t, name, &["wanted"]);
        flush(&relay).await;
        assert_eq!(taken(&delivery), [wanted]);
        admin(&t).remove_subscription(name).await.unwrap();
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_direct_relay_that_deletes_on_delivery_prevents_the_switch(t: TestDb) {
    let direct = relay(&t.db, MemoryDelivery::new())
        .topics(["mail.*"])
        .retention(Retention::new().published(Duration::ZERO));
    write(&t, "mail.welcome", None).await;
    flush(&direct).await;
    assert_eq!(t.count("hare_outbox").await, 0);

    let (billing, _) = relay_of(&t, "billing", &["billing.*"]);
    assert_error(billing.register_subscriptions().await, &["`mail.welcome`"]);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_idle_direct_relay_that_deletes_on_delivery_prevents_the_switch(t: TestDb) {
    let retention = Retention::new().published(Duration::ZERO);
    write(&t, "mail.welcome", None).await;
    flush(&relay(&t.db, MemoryDelivery::new()).retention(retention)).await;
    let long_ago = at(&t, -3600.0);
    t.execute(&format!(
        "UPDATE hare_horizon SET deleted_until = {long_ago}"
    ))
    .await;

    let parts = ["`mail.welcome`", "abandon_topics"];
    let (billing, _) = relay_of(&t, "billing", &["billing.*"]);
    assert_error(billing.register_subscriptions().await, &parts);
    let billing = billing.abandon_topics(["mail.*"]);
    billing.register_subscriptions().await.unwrap();
    // The second switch is not concerned with events from before the first.
    admin(&t).remove_subscription("billing").await.unwrap();
    let (second, _) = relay_of(&t, "second", &["order"]);
    second.register_subscriptions().await.unwrap();
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_relay_without_any_subscription_yields_to_a_later_direct_relay(t: TestDb) {
    for retention in [Retention::new(), Retention::new().published(Duration::ZERO)] {
        let customers = empty_relay(&t.db)
            .serve_subscriptions("*", |name| Subscription::new(name, MemoryDelivery::new()));
        write(&t, "unwanted", None).await;
        flush(&customers).await;

        let mail = MemoryDelivery::new();
        let direct = relay(&t.db, mail.clone()).retention(retention);
        let first = write(&t, "mail.welcome", None).await;
        flush(&direct).await;
        let second = write(&t, "mail.reset", None).await;
        for _ in 0..2 {
            assert_error(customers.poll_once().await, &["`mail.welcome`"]);
        }
        flush(&direct).await;
        assert_eq!(taken(&mail), [first, second]);
        t.execute("DELETE FROM hare_outbox").await;
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_rare_topic_whose_events_have_expired_prevents_the_switch(t: TestDb) {
    let direct = relay(&t.db, MemoryDelivery::new());
    write(&t, "mail.monthly", None).await;
    flush(&direct).await;
    expire_the_event(&t).await;
    write(&t, "billing.paid", None).await;
    flush(&direct).await;

    let (billing, _) = relay_of(&t, "billing", &["billing.*"]);
    assert_error(billing.register_subscriptions().await, &["`mail.monthly`"]);
    let billing = billing.abandon_topics(["mail.*"]);
    billing.register_subscriptions().await.unwrap();
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn expired_events_that_were_dispatched_to_nobody_do_not_prevent_a_switch(t: TestDb) {
    let customers = || {
        empty_relay(&t.db)
            .serve_subscriptions("*", |name| Subscription::new(name, MemoryDelivery::new()))
    };
    write(&t, "unwanted", None).await;
    flush(&customers()).await;
    expire_the_event(&t).await;
    // The relay restarts, and has stored nothing that the previous release would lack.
    flush(&customers()).await;
    assert_eq!(t.count("hare_subscription").await, 0);

    let admin = admin(&t);
    let created = admin.create_subscription("first").topics(["order"]).await;
    assert!(created.unwrap());
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_backoff_of_a_direct_relay_ends_with_the_switch(t: TestDb) {
    for failure in [
        DeliveryError::failed("500"),
        DeliveryError::throttled("429", HOUR),
    ] {
        let written = write_keys(&t, ["k", "k"]).await;
        let failing = MemoryDelivery::new();
        failing.fail_next_with(failure);
        flush(&relay(&t.db, failing).retry_base(HOUR).retry_max(HOUR)).await;
        let (subscribed, [mail]) = relay_for(&t.db, ["mail"]);
        flush(&subscribed).await;
        assert_eq!(taken(&mail), written);
        admin(&t).remove_subscription("mail").await.unwrap();
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn two_services_switch_one_at_a_time_once_both_have_a_subscription(t: TestDb) {
    let failing = MemoryDelivery::new();
    failing.fail_next_with(permanent());
    let direct = relay(&t.db, failing);
    for topic in ["mail.dead", "billing.paid", "obsolete"] {
        write(&t, topic, None).await;
        flush(&direct).await;
    }
    let pending = write(&t, "mail.reset", None).await;
    let admin = admin(&t);
    let both = || {
        admin
            .create_subscription("billing")
            .topics(["billing.*"])
            .together_with("mail", ["mail.*"])
    };
    assert_error(both().await, &["topics `obsolete`, whose"]);
    assert!(both().abandon_topics(["obsolete"]).await.unwrap());
    assert!(!both().await.unwrap());

    flush(&relay_of(&t, "billing", &["billing.*"]).0).await;
    let (relay, mail) = relay_of(&t, "mail", &["mail.*"]);
    flush(&relay).await;
    assert_eq!(taken(&mail), [pending]);
    assert_eq!(status_of(&t, "mail").await.dead_lettered, 1);

    // The topics of the former direct relays no longer matter.
    for name in ["billing", "mail"] {
        admin.remove_subscription(name).await.unwrap();
    }
    assert!(
        admin
            .create_subscription("customer")
            .topics(["order"])
            .await
            .unwrap()
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_evidence_of_a_direct_relay_is_found_behind_a_large_backlog(t: TestDb) {
    write(&t, "mail", None).await;
    flush(&relay(&t.db, MemoryDelivery::new())).await;
    write_bulk(&t, 50_000, 1).await;
    let (relay, _) = relay_of(&t, "bulk", &["bulk"]);
    assert_error(relay.register_subscriptions().await, &["`mail`"]);
    relay
        .abandon_topics(["mail"])
        .register_subscriptions()
        .await
        .unwrap();
}
