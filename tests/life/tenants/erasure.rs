//! An erasure reaches what belongs to the tenant, and reports what else may.

use std::time::Duration;

use hare_seaorm::history::{self, EraseTenant, TenantErasureReport};
use hare_seaorm::testing::TestClock;
use hare_seaorm::{
    DeliveryError, MemoryDelivery, OutboxMessage, OutboxRelay, Subscription, outbox,
};
use hare_seaorm_tests::cli::run;
use hare_seaorm_tests::subscriptions::{
    HOUR, assert_error, empty_relay, flush, permanent, relay_for,
};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};
use sea_orm::{Set, TransactionTrait};

use super::{Mart, charge, columns_with, cover, doc, enqueue, line, new_doc, org, paid, writer};

fn erase<'t>(t: &'t TestDb, tenant: &str) -> EraseTenant<'t> {
    history::erase_tenant(tenant, &["public"], &t.db)
}

fn skipped(report: &TenantErasureReport) -> Vec<&str> {
    report.skipped_topics.iter().map(String::as_str).collect()
}

async fn add_line(t: &TestDb, id: i32, doc_id: i32, tenant: &str) {
    let line = line::ActiveModel {
        id: Set(id),
        body: Set(format!("secret of {tenant}")),
        doc_id: Set(doc_id),
    };
    line.insert(&writer(t)).await.unwrap();
}

/// Inserts a document with one line.
async fn add_doc(t: &TestDb, id: i32, tenant: &str) {
    new_doc(id, tenant).insert(&writer(t)).await.unwrap();
    add_line(t, id, id, tenant).await;
}

async fn delete_doc(t: &TestDb, id: i32) {
    let db = writer(t);
    doc::Entity::delete_by_id(id).exec(&db).await.unwrap();
}

async fn deliver(t: &TestDb) {
    flush(&relay_for(&t.db, ["all"]).0).await;
}

async fn assert_erased(t: &TestDb, tenant: &str) {
    let left = columns_with(t, &format!("secret of {tenant}")).await;
    assert_eq!(left, [""; 0]);
}

#[on_every_backend]
async fn children_and_custom_events_are_erased_and_the_rest_is_reported(t: Mart) {
    for (id, tenant) in [(1, "a"), (2, "b"), (3, "b")] {
        add_doc(&t, id, tenant).await;
        let secret = format!("secret of {tenant}");
        enqueue(&t, charge(&secret).tenant(tenant)).await;
        enqueue(&t, charge(&secret).ordering_key(format!("mart.Doc:{id}"))).await;
        enqueue(&t, paid(&secret).tenant(tenant)).await;
    }
    // Only its row still shows whose document 3 is.
    t.execute("DELETE FROM hare_outbox WHERE ordering_key = 'mart.Doc:3' AND topic LIKE '%.doc.%'")
        .await;
    let (id, body) = (Set(1), Set("the name of a".to_owned()));
    let org = org::ActiveModel { id, body };
    org.insert(&writer(&t)).await.unwrap();
    delete_doc(&t, 1).await;
    deliver(&t).await;
    let of_b = async || {
        let events = t.outbox().await.into_iter();
        events
            .filter(|it| it.payload.as_str().contains("secret of b"))
            .count()
    };
    let before = of_b().await;

    let report = erase(&t, "a").await.unwrap();
    assert_eq!((report.outbox_events, report.history_events), (7, 2));
    assert_eq!(skipped(&report), ["mart.org.inserted"]);
    assert!(!report.is_complete());
    assert_erased(&t, "a").await;
    assert_eq!(of_b().await, before);
    assert_eq!(
        columns_with(&t, "secret of b").await,
        ["history.payload", "outbox.payload"]
    );

    let report = erase(&t, "a").shared_topics(["mart.org.*"]).await.unwrap();
    assert!(report.is_complete(), "{report:?}");
    let changes = history::of_id::<org::Entity>(1, &t.db).await.unwrap();
    history::erase(&changes.changes, &t.db).await.unwrap();
    assert!(erase(&t, "a").await.unwrap().is_complete());

    enqueue(&t, charge("whose?")).await;
    enqueue(&t, paid("").tenant("A")).await;
    let report = erase(&t, "a").await.unwrap();
    assert_eq!(skipped(&report), ["payment.charge", "public.A.paid"]);
    let invalid = erase(&t, "a").shared_topics(["a, b"]).await;
    assert_error(invalid, &["`shared_topics`", "comma"]);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_row_that_has_moved_leaves_each_tenant_its_own_lines(t: Mart) {
    add_doc(&t, 1, "a").await;
    delete_doc(&t, 1).await;
    add_doc(&t, 1, "b").await;
    deliver(&t).await;
    let report = erase(&t, "a").await.unwrap();
    assert!(report.is_complete(), "{report:?}");
    assert_eq!((report.outbox_events, report.history_events), (4, 2));
    assert_erased(&t, "a").await;

    // The history keeps a line for longer than the outbox keeps its deleted document.
    delete_doc(&t, 1).await;
    t.execute("DELETE FROM hare_outbox").await;
    add_doc(&t, 1, "c").await;
    let report = erase(&t, "b").await.unwrap();
    assert_eq!(
        skipped(&report),
        ["mart.line.deleted", "mart.line.inserted"]
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_parent_remains_until_its_children_are_erased(t: Mart) {
    let lines = MemoryDelivery::new();
    lines.fail_when(|_| Some(permanent()));
    let relay = empty_relay(&t.db);
    let relay = relay.subscribe(Subscription::new("lines", lines.clone()).topics(["mart.line.*"]));
    add_doc(&t, 1, "a").await;
    delete_doc(&t, 1).await;
    flush(&relay).await;
    let report = erase(&t, "a").await.unwrap();
    let left = (report.dead_letters, report.undelivered);
    assert_eq!((report.outbox_events, left), (0, (1, 1)));

    lines.recover();
    let report = erase(&t, "a").delete_dead_letters().await.unwrap();
    assert_eq!((report.discarded, report.undelivered), (1, 1));
    flush(&relay).await;
    assert_eq!(lines.topics(), ["mart.line.deleted"]);
    let report = erase(&t, "a").await.unwrap();
    assert!(report.is_complete(), "{report:?}");
    assert_erased(&t, "a").await;
}

#[on_backends(sqlite, matrix(postgres, mariadb, mysql))]
async fn a_parents_dead_letter_is_deleted_although_its_children_wait_for_it(t: Mart) {
    let (relay, [delivery]) = relay_for(&t.db, ["all"]);
    delivery.fail_when(|event| (event.topic == "mart.doc.a.inserted").then(permanent));
    add_doc(&t, 1, "a").await;
    delete_doc(&t, 1).await;
    flush(&relay).await;
    let report = erase(&t, "a").delete_dead_letters().await.unwrap();
    assert_eq!((report.discarded, report.undelivered), (1, 3));
    flush(&relay).await;
    assert!(erase(&t, "a").await.unwrap().is_complete());
    assert_erased(&t, "a").await;
}

#[on_backends(sqlite)]
async fn a_child_between_two_owners_of_its_key_is_reported_every_time(t: Mart) {
    add_doc(&t, 1, "b").await;
    delete_doc(&t, 1).await;
    enqueue(&t, charge("whose?").ordering_key("mart.Doc:1")).await;
    add_doc(&t, 1, "a").await;
    delete_doc(&t, 1).await;
    deliver(&t).await;
    for _ in 0..2 {
        assert_eq!(skipped(&erase(&t, "a").await.unwrap()), ["payment.charge"]);
    }
    let report = erase(&t, "a").shared_topics(["payment.*"]).await.unwrap();
    assert!(report.is_complete(), "{report:?}");
    assert_erased(&t, "a").await;
}

#[on_backends(sqlite)]
async fn a_child_with_the_primary_key_of_its_parent_is_erased(t: Mart) {
    t.create_table(cover::Entity).await;
    for (id, tenant) in [(1, "a"), (2, "b")] {
        add_doc(&t, id, tenant).await;
        let (id, body) = (Set(id), Set(format!("secret of {tenant}")));
        let cover = cover::ActiveModel { id, body };
        cover.insert(&writer(&t)).await.unwrap();
    }
    deliver(&t).await;
    assert!(erase(&t, "a").await.unwrap().is_complete());
    assert_erased(&t, "a").await;
    t.execute("DELETE FROM hare_outbox").await;
    assert!(erase(&t, "b").await.unwrap().is_complete());
    assert_erased(&t, "b").await;
}

#[on_backends(sqlite, matrix(postgres, mariadb, mysql))]
async fn a_namespace_hides_no_event_that_may_be_the_tenants(t: Mart) {
    let message =
        |topic: &str, tenant| OutboxMessage::new(topic, &format!("secret of {tenant}")).unwrap();
    add_doc(&t, 1, "a").await;
    for message in [
        message("public.invoice.paid", "a").tenant("a"),
        message("public.é.paid", "é"),
        message("public.invoice.sent", "7"),
        message("public.8.paid", "8"),
    ] {
        enqueue(&t, message).await;
    }
    deliver(&t).await;
    for tenant in ["a", "é"] {
        let report = history::erase_tenant(tenant, &["public", "mart"], &t.db);
        assert!(report.await.unwrap().is_complete());
        assert_erased(&t, tenant).await;
    }
    let report = history::erase_tenant(7, &["public"], &t.db).await.unwrap();
    assert_eq!(skipped(&report), ["public.invoice.sent"]);
}

#[on_backends(sqlite, matrix(postgres, mariadb, mysql))]
async fn the_schedule_key_of_a_deleted_event_is_removed(t: Mart) {
    let reminder = charge("").tenant("a").delay(HOUR);
    enqueue(&t, reminder.schedule_key("secret of a")).await;
    t.execute("DELETE FROM hare_outbox").await;
    assert!(erase(&t, "a").await.unwrap().is_complete());
    assert_erased(&t, "a").await;
}

#[on_backends(sqlite, matrix(postgres, mariadb, mysql))]
async fn more_children_than_one_lookup_takes_are_erased(t: Mart) {
    add_doc(&t, 1, "a").await;
    add_doc(&t, 2, "b").await;
    let child = |n: i32| match n % 1_000 {
        0 => charge("secret of a").ordering_key("mart.Doc:1"),
        1 => charge("secret of b").ordering_key("mart.Doc:2"),
        _ => charge("").ordering_key(format!("mart.Doc:-{n}")),
    };
    outbox::enqueue_many(&t.db, (0..9_002).map(child))
        .await
        .unwrap();
    t.execute("UPDATE hare_outbox SET published_at = created_at")
        .await;
    let report = erase(&t, "a").shared_topics(["payment.*"]).await.unwrap();
    assert_eq!((report.outbox_events, report.is_complete()), (12, true));
}

/// Gives each tenant a dead letter, a delivered reminder and two that are not due.
async fn leave_undelivered(t: &TestDb, relay: &OutboxRelay, delivery: &MemoryDelivery) {
    delivery.fail_when(|event| {
        let error = DeliveryError::failed(event.payload.as_str().to_owned());
        (event.topic == "payment.charge").then(|| error.permanent())
    });
    for tenant in ["a", "b"] {
        let secret = format!("secret of {tenant}");
        let reminder = |delay| paid(&secret).tenant(tenant).delay(delay);
        for message in [
            charge(&secret).tenant(tenant).ordering_key(&secret),
            reminder(Duration::ZERO).schedule_key(format!("{secret} now")),
            reminder(HOUR).schedule_key(&secret),
            reminder(HOUR),
        ] {
            enqueue(t, message).await;
        }
    }
    flush(relay).await;
}

#[on_every_backend]
async fn reminders_and_dead_letters_are_discarded_on_request(t: TestDb) {
    let (clock, delivery) = (TestClock::new(), MemoryDelivery::new());
    let direct = OutboxRelay::new(t.db.clone(), delivery.clone());
    let subscribed = empty_relay(&t.db).subscribe(Subscription::new("all", delivery.clone()));
    for relay in [direct, subscribed] {
        leave_undelivered(&t, &relay, &delivery).await;
        let report = erase(&t, "a").await.unwrap();
        assert_eq!((report.undelivered, report.dead_letters), (2, 1));
        let report = erase(&t, "a").cancel_scheduled().await.unwrap();
        assert_eq!((report.discarded, report.dead_letters), (2, 1));
        let report = erase(&t, "a").delete_dead_letters().await.unwrap();
        assert!(report.is_complete() && report.discarded == 1, "{report:?}");
        assert_erased(&t, "a").await;
        assert_eq!(t.count("hare_schedule").await, 2);

        delivery.take();
        clock.advance(2 * HOUR);
        flush(&relay.clock(clock.clone())).await;
        assert_eq!(delivery.topics(), ["public.b.paid"; 2]);
        t.execute("DELETE FROM hare_outbox; DELETE FROM hare_schedule; DELETE FROM hare_attempt")
            .await;
    }
    let txn = t.db.begin().await.unwrap();
    let refused = history::erase_tenant("a", &[], &txn).cancel_scheduled();
    assert_error(refused.await, &["pass the pool"]);
}

#[on_backends(postgres, sqlite)]
async fn the_librarys_events_follow_their_cause(t: TestDb) {
    let (clock, refusing) = (TestClock::new(), MemoryDelivery::new());
    refusing.fail_when(|_| Some(permanent()));
    let watcher = Subscription::new("watcher", MemoryDelivery::new()).failures_of(["*"]);
    let mut relay = empty_relay(&t.db).clock(clock.clone()).subscribe(watcher);
    for tenant in ["a", "b", "c"] {
        let endpoint = Subscription::new(tenant, refusing.clone()).disable_after(HOUR);
        let endpoint = endpoint.topics([format!("public.{tenant}.*")]);
        relay = relay.subscribe(endpoint);
    }
    for _ in 0..11 {
        enqueue(&t, paid("").tenant("a")).await;
        // These have their tenant only in their topics, as in 0.2.0.
        for topic in ["public.b.paid", "public.c.paid"] {
            enqueue(&t, OutboxMessage::new(topic, &1).unwrap()).await;
        }
        flush(&relay).await;
        clock.advance(HOUR);
    }
    flush(&relay).await;
    let disabled = async || {
        let events = t.outbox().await.into_iter();
        let notices = events.filter(|it| it.payload.as_str().contains(r#""subscription""#));
        notices.filter(|it| it.topic == "hare.disabled").count()
    };
    assert_eq!(disabled().await, 3);
    for (tenant, left) in [("a", 2), ("b", 1)] {
        let report = erase(&t, tenant).delete_dead_letters().await.unwrap();
        assert!(report.is_complete(), "{report:?}");
        assert!(report.topics.contains(&format!("hare.failed.{tenant}")));
        assert_eq!(disabled().await, left);
    }
}

#[on_backends(sqlite_with_services)]
async fn the_command_erases_children_and_discards_on_request(t: Mart) {
    let (relay, [delivery]) = relay_for(&t.db, ["all"]);
    add_doc(&t, 1, "a").await;
    delete_doc(&t, 1).await;
    enqueue(&t, OutboxMessage::new("news", &1).unwrap()).await;
    leave_undelivered(&t, &relay, &delivery).await;
    let command = "erase-tenant a --cancel-scheduled --delete-dead-letters --yes --shared news";
    let command = Vec::from_iter(command.split(' '));
    let (code, _, errors) = run(&t.url, &command[..5]).await;
    assert!(
        code == 1 && errors.contains("or --shared: news\n"),
        "{errors}"
    );
    assert_erased(&t, "a").await;
    assert_eq!(run(&t.url, &command).await.0, 0);
}
