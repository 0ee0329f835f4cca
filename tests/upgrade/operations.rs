//! History, pauses and failed attempts as `tests/released/src/operations.rs` left them.

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::capture::backfill;
use hare_seaorm::{MemoryDelivery, OutboxMessage, OutboxRelay, history, outbox};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend, within};
use sea_orm::{EntityTrait, QueryOrder};
use sea_orm_migration::SchemaManager;
use serde_json::Value as Json;

use crate::baseline::{DumpsSince31edf3e, DumpsSince543e947};
use crate::tables::reader;

async fn changes(t: &TestDb, reader: i32) -> Vec<history::Change> {
    let history = history::of_id::<reader::Entity>(reader, &t.db).await;
    history.unwrap().changes
}

/// Returns the topic, key and payload of each event in `hare_history`, without the time.
async fn history_events(t: &TestDb) -> Vec<(String, Option<String>, Json)> {
    let events = history::Entity::find().order_by_asc(history::Column::Sequence);
    let events = events.all(&t.db).await.unwrap().into_iter();
    let timeless = |event: history::Model| {
        let mut payload: Json = serde_json::from_str(event.payload.as_str()).unwrap();
        payload["occurred_at"].take();
        (event.topic, event.ordering_key, payload)
    };
    events.map(timeless).collect()
}

#[on_every_backend]
async fn stored_history_is_read_and_undone(dumps: DumpsSince31edf3e) {
    for t in dumps {
        let [snapshot, update] = changes(&t, 1).await.try_into().unwrap();
        assert!(snapshot.is_snapshot);
        assert_eq!(
            update.header::<String>("user").unwrap().as_deref(),
            Some("ada")
        );
        let differences = serde_json::to_string(&update.differences()).unwrap();
        assert_eq!(
            differences,
            r#"[{"column":"name","before":"Zoe","after":"Zoë"}]"#
        );
        let erased = changes(&t, 3).await;
        assert_eq!(erased.len(), 2);
        assert!(
            erased
                .iter()
                .all(|change| change.before.is_none() && change.after.is_none())
        );

        let [_, delete] = changes(&t, 2).await.try_into().unwrap();
        history::undo(&[update, delete], &t.db).await.unwrap();
        let readers = reader::Entity::find()
            .order_by_asc(reader::Column::Id)
            .all(&t.db)
            .await
            .unwrap();
        let names: Vec<_> = readers.iter().map(|reader| &*reader.name).collect();
        assert_eq!(names, ["Zoe", "Max"]);
    }
}

#[on_backends(postgres, sqlite)]
async fn stored_history_works_without_its_lane_index(dumps: DumpsSince31edf3e) {
    for t in dumps {
        let manager = SchemaManager::new(&t.db);
        for (index, is_kept) in [
            ("hare_history_lane", false),
            ("hare_history_previous", true),
        ] {
            let exists = manager.has_index("hare_history", index).await.unwrap();
            assert_eq!(exists, is_kept, "{index}");
        }
        assert_eq!(changes(&t, 1).await.len(), 2);
        let admin = OutboxAdmin::new(t.db.clone()).table("hare_history");
        let report = admin.check().await.unwrap();
        assert!(
            report.problems().is_empty() && report.warnings().is_empty(),
            "{report}"
        );
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_backfill_writes_the_released_event(dumps: DumpsSince31edf3e) {
    for t in dumps {
        t.execute("UPDATE reader SET name = 'Zoe'").await;
        assert_eq!(backfill::<reader::Entity>(&t.db).await.unwrap(), 1);
        let events = history_events(&t).await;
        assert_eq!(events.last(), events.first());
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn stored_events_are_replayed(dumps: DumpsSince543e947) {
    for t in dumps {
        let delivery = MemoryDelivery::new();
        let relay = OutboxRelay::new(t.db.clone(), delivery.clone()).topics(["paid"]);
        assert_eq!(
            within(relay.replay().to_another_receiver().into_future())
                .await
                .unwrap(),
            1
        );
        let [event] = delivery.take().try_into().unwrap();
        assert_eq!(event.idempotency_key.as_deref(), Some("invoice:1"));
        assert!(t.outbox().await.iter().any(|stored| stored.id == event.id));
        let headers: Json = serde_json::from_str(event.headers.as_str()).unwrap();
        assert!(headers.get("hare-outbox-replay").is_some(), "{headers}");
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn stored_pauses_are_listed_obeyed_and_resumed(dumps: DumpsSince31edf3e) {
    for t in dumps {
        let admin = OutboxAdmin::new(t.db.clone());
        // The resumed pause and the finished replay are not listed.
        let [mail, sms] = admin.pauses().await.unwrap().try_into().unwrap();
        assert_eq!(
            (&*mail.topic, mail.until, mail.is_replay),
            ("mail.*", None, false)
        );
        assert_eq!(
            (mail.operator.as_deref(), mail.reason.as_deref()),
            (Some("ada"), Some("the provider is down"))
        );
        assert_eq!((&*sms.topic, sms.until.is_some()), ("sms", true));

        for topic in ["mail.sent", "sms"] {
            outbox::enqueue(&t.db, OutboxMessage::new(topic, &1).unwrap())
                .await
                .unwrap();
        }
        let relay = OutboxRelay::new(t.db.clone(), MemoryDelivery::new()).topics(["mail.*", "sms"]);
        assert_eq!(relay.flush(10).await.unwrap().delivered, 0);
        assert!(admin.resume("mail.*").await.unwrap());
        assert_eq!(relay.flush(10).await.unwrap().delivered, 1);
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn stored_attempts_are_shown(dumps: DumpsSince31edf3e) {
    for t in dumps {
        let dead = t
            .outbox()
            .await
            .into_iter()
            .find(|event| event.topic == "blocking")
            .unwrap();
        let shown = OutboxAdmin::new(t.db.clone())
            .show(dead.id)
            .await
            .unwrap()
            .unwrap();
        let [attempt] = &shown.failed_attempts[..] else {
            panic!("{:?}", shown.failed_attempts);
        };
        assert_eq!(
            (attempt.number, &*attempt.error),
            (1, "the receiver's answer: 422")
        );
    }
}
