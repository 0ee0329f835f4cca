//! Tenants, disabled subscriptions, a pull's position, header indexes and a dashboard form, as
//! `tests/released/src/tenants.rs` left them.

use std::sync::{Arc, Mutex};

use hare_seaorm::admin::{DisableReason, MissedEvents, OutboxAdmin};
use hare_seaorm::feed::Pulled;
use hare_seaorm::{LiveFeed, MemoryDelivery, OutboxRelay, Start, Subscription, history};
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::{ConnectionTrait, EntityTrait, Statement};
use sea_orm_migration::SchemaManager;

use crate::baseline::DumpsSince54dcd03;
use crate::tables::{PAUSE_FORM, bookings_outbox, branch_topics, export};

type Event = bookings_outbox::Model;

fn admin(t: &TestDb) -> OutboxAdmin {
    OutboxAdmin::new(t.db.clone()).table("bookings_outbox")
}

/// Serves a subscription, and returns the delivered topics. They are sorted by key, and in the
/// order of their delivery within a key.
async fn flush(t: &TestDb, name: &str, topics: Vec<String>, start: Start) -> Vec<String> {
    let delivery = MemoryDelivery::<Event>::default();
    let subscription = Subscription::new(name, delivery.clone());
    OutboxRelay::with_subscriptions_for_outbox::<bookings_outbox::Entity>(t.db.clone())
        .subscribe(subscription.topics(topics).start_at(start))
        .flush(100)
        .await
        .unwrap();
    let mut events = delivery.take();
    events.sort_by(|a, b| a.ordering_key.cmp(&b.ordering_key));
    events.into_iter().map(|event| event.topic).collect()
}

#[on_every_backend]
async fn each_stored_tenant_gets_its_own_events(dumps: DumpsSince54dcd03) {
    for t in dumps {
        for id in [1, 3] {
            let (name, topics) = (format!("branch-{id}"), branch_topics(id).unwrap());
            let expected = [
                format!("public.{id}.moved"),
                format!("library.booking.{id}.updated"),
            ];
            assert_eq!(flush(&t, &name, topics, Start::Now).await, expected);
        }
    }
}

#[on_every_backend]
async fn an_erased_tenant_stays_erased_and_another_can_be_erased(dumps: DumpsSince54dcd03) {
    for t in dumps {
        let topics = branch_topics(2).unwrap();
        assert_eq!(flush(&t, "new", topics, Start::Retained).await, [""; 0]);
        // Two events of tenant 3 are undelivered, and all its changes are in the history.
        for (tenant, expected) in [(2, (0, 0, 0)), (3, (2, 2, 2))] {
            let report = history::erase_tenant(tenant, &["public"], &t.db).await;
            let report = report.unwrap();
            let counts = (report.outbox_events, report.history_events);
            assert_eq!((counts.0, counts.1, report.undelivered), expected);
        }
    }
}

#[on_every_backend]
async fn a_disabled_subscription_gets_its_missed_events_once_enabled(dumps: DumpsSince54dcd03) {
    for t in dumps {
        let all = admin(&t).subscriptions().await.unwrap();
        let hook = all.iter().find(|it| it.name == "hook").unwrap();
        assert_eq!(hook.disabled.unwrap().reason, DisableReason::Failing);
        assert_eq!(hook.last_errors[0].error, "status 500");

        let serve = async |name| flush(&t, name, vec!["public.1.*".to_owned()], Start::Now).await;
        let missed = ["public.1.paid", "public.1.moved"];
        assert_eq!(serve("revived").await, missed);
        assert_eq!(serve("hook").await, [""; 0]);
        let admin = admin(&t);
        let enabled = admin.enable_subscription("hook", MissedEvents::Send);
        assert!(enabled.await.unwrap());
        assert_eq!(serve("hook").await, missed);
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_requested_backfill_runs(dumps: DumpsSince54dcd03) {
    for t in dumps {
        let topics = vec!["library.booking.*".to_owned()];
        let expected = ["1.updated", "1.snapshot", "3.updated", "3.snapshot"];
        assert_eq!(
            flush(&t, "search", topics, Start::Now).await,
            expected.map(|end| format!("library.booking.{end}"))
        );
    }
}

#[on_every_backend]
async fn a_pull_continues_from_a_stored_position(dumps: DumpsSince54dcd03) {
    for t in dumps {
        let export = export::Entity::find().one(&t.db).await.unwrap().unwrap();
        let feed = LiveFeed::for_outbox::<bookings_outbox::Entity>(t.db.clone());
        let pulled = feed.pull(&export.position, branch_topics(1).unwrap(), 10);
        let pulled = pulled.await.unwrap();
        let Pulled::Events { events, .. } = pulled else {
            panic!("{pulled:?}");
        };
        assert_eq!(
            Vec::from_iter(events.iter().map(|event| &*event.topic)),
            [
                "public.1.paid",
                "library.booking.1.updated",
                "public.1.moved"
            ]
        );
    }
}

#[on_every_backend]
async fn a_stored_header_index_is_accepted_and_used(dumps: DumpsSince54dcd03) {
    const INDEX: &str = "hare_history_header_7d6780e4032b48f2";
    for t in dumps {
        let report = admin(&t).check().await.unwrap();
        assert!(report.problems().is_empty(), "{report}");

        let mut db = t.another_pool(1).await;
        if t.backend == Backend::Postgres {
            // The table is so small that a scan would be cheaper.
            let setting = "SET enable_seqscan = off";
            db.execute_unprepared(setting).await.unwrap();
        }
        let statements = Arc::new(Mutex::new(Vec::<Statement>::new()));
        let recorded = statements.clone();
        db.set_metric_callback(move |info| recorded.lock().unwrap().push(info.statement.clone()));
        let changes = history::with_header("user", "clerk 3", &db).await.unwrap();
        assert_eq!(
            Vec::from_iter(changes.iter().map(|it| it.pk.as_str())),
            ["3"]
        );

        let is_search = |statement: &&Statement| {
            let (select, condition) = statement.sql.split_once("WHERE").unwrap_or_default();
            select.contains("hare_history") && condition.contains("headers")
        };
        let search = statements.lock().unwrap().iter().find(is_search).cloned();
        let mut search = search.unwrap();
        let (explain, column) = match t.backend {
            Backend::Postgres => ("EXPLAIN", "QUERY PLAN"),
            Backend::Sqlite => ("EXPLAIN QUERY PLAN", "detail"),
            _ => ("EXPLAIN FORMAT=TRADITIONAL", "possible_keys"),
        };
        search.sql = format!("{explain} {}", search.sql);
        let rows = db.query_all_raw(search).await.unwrap();
        let steps = rows.iter().filter_map(|row| row.try_get("", column).ok());
        let plan = steps.collect::<Vec<String>>().join("\n");
        assert!(plan.contains(INDEX), "{plan}");

        let (manager, table) = (SchemaManager::new(&t.db), OutboxTable::new("hare_history"));
        table.drop_header_index(&manager, "user").await.unwrap();
        assert!(!manager.has_index("hare_history", INDEX).await.unwrap());
    }
}

#[on_backends(sqlite)]
async fn a_stored_form_does_not_act_again(dumps: DumpsSince54dcd03) {
    for t in dumps {
        assert!(admin(&t).resume("reports").await.unwrap());
        let (url, client) = crate::dashboard::serve(&t, ["bookings_outbox"]).await;
        let response = client.post(url).body(PAUSE_FORM).send().await.unwrap();
        response.error_for_status().unwrap();
        assert!(admin(&t).pauses().await.unwrap().is_empty());
    }
}
