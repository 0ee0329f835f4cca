//! The inbox of a `once` handler, causes and an erased column, as `tests/released/src/handlers.rs`
//! left them.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use hare_seaorm::relay::{CAUSE_DEPTH_HEADER, CAUSE_ID_HEADER};
use hare_seaorm::{
    EntityChange, MemoryDelivery, OutboxRelay, Start, Subscription, Transaction, history,
};
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::{ColumnTrait, DbErr, EntityTrait, QueryFilter, QueryOrder};
use serde_json::Value as Json;
use uuid::Uuid;

use crate::baseline::DumpsSince6ae9f33;
use crate::tables::{hold, holds_outbox, patron};

pub(crate) type Event = holds_outbox::Model;

pub(crate) fn relay(
    t: &TestDb,
    subscription: Subscription<Event>,
) -> OutboxRelay<holds_outbox::Entity> {
    OutboxRelay::with_subscriptions_for_outbox::<holds_outbox::Entity>(t.db.clone())
        .subscribe(subscription)
}

/// Returns the stored events of `topic`, oldest first.
pub(crate) async fn events(t: &TestDb, topic: &str) -> Vec<Event> {
    let events = holds_outbox::Entity::find()
        .filter(holds_outbox::Column::Topic.eq(topic))
        .order_by_asc(holds_outbox::Column::Sequence);
    events.all(&t.db).await.unwrap()
}

async fn last_change(t: &TestDb, patron: i32) -> history::Change {
    let history = history::of_id::<patron::Entity>(patron, &t.db).await;
    history.unwrap().changes.pop().unwrap()
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_once_handler_skips_the_events_in_its_stored_inbox(dumps: DumpsSince6ae9f33) {
    async fn count(
        calls: Arc<AtomicUsize>,
        _: &Transaction,
        _: EntityChange<hold::Entity>,
    ) -> Result<(), DbErr> {
        calls.fetch_add(1, Ordering::SeqCst);
        Ok(())
    }
    for t in dumps {
        let calls = Arc::new(AtomicUsize::new(0));
        let prepare =
            Subscription::<Event>::once_with_state("prepare", t.db.clone(), calls.clone(), count);
        let relay = relay(&t, prepare.on_insert());
        let prepare = relay.subscription("prepare").await.unwrap();
        prepare.replay().to_another_receiver().await.unwrap();
        assert_eq!(calls.load(Ordering::SeqCst), 0);

        // Without the stored id, the same replay calls the handler.
        t.execute("DELETE FROM hare_inbox").await;
        prepare.replay().to_another_receiver().await.unwrap();
        assert_eq!(calls.load(Ordering::SeqCst), 1);
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn stored_causes_are_read_and_count_towards_max_depth(dumps: DumpsSince6ae9f33) {
    for t in dumps {
        let history = history::of_id::<hold::Entity>(1, &t.db).await.unwrap();
        let [insert, update] = history.changes.try_into().unwrap();
        let cause = |change: &history::Change| {
            let id = change.header::<Uuid>(CAUSE_ID_HEADER).unwrap();
            id.zip(change.header::<u32>(CAUSE_DEPTH_HEADER).unwrap())
        };
        assert_eq!(cause(&insert), None);
        assert_eq!(cause(&update), Some((insert.event_id, 1)));
        let user = update.header::<String>("user").unwrap();
        assert_eq!(user.as_deref(), Some("ada"));

        let [notice] = events(&t, "notice").await.try_into().unwrap();
        let [receipt] = events(&t, "receipt").await.try_into().unwrap();
        for (event, cause, depth) in [(&notice, insert.event_id, 1), (&receipt, notice.id, 2)] {
            let headers: Json = serde_json::from_str(event.headers.as_str()).unwrap();
            assert_eq!(headers[CAUSE_ID_HEADER], cause.to_string());
            assert_eq!(headers[CAUSE_DEPTH_HEADER], depth);
        }

        let delivery = MemoryDelivery::<Event>::default();
        let shallow = Subscription::new("shallow", delivery.clone())
            .topics(["notice", "receipt"])
            .start_at(Start::Retained)
            .max_depth(1);
        let outcome = relay(&t, shallow).flush(100).await.unwrap();
        assert_eq!(delivery.topics(), ["notice"]);
        assert_eq!(outcome.dead_lettered, 1);
    }
}

#[on_backends(postgres, mysql, sqlite, matrix(mariadb))]
async fn an_erased_column_stays_erased(dumps: DumpsSince6ae9f33) {
    for t in dumps {
        let history = history::of_id::<patron::Entity>(1, &t.db).await.unwrap();
        assert_eq!(history.changes.len(), 2);
        for change in &history.changes {
            assert_eq!(change.erased_fields, ["email"]);
        }
        let renamed = history.at(history.changes[1].occurred_at).unwrap().unwrap();
        assert!(renamed.email.is_not_set());
        assert_eq!(renamed.name.unwrap(), "Maxine");

        let delivery = MemoryDelivery::<Event>::default();
        let search = Subscription::new("search", delivery.clone())
            .topics(["library.patron.*"])
            .start_at(Start::Retained);
        assert_eq!(relay(&t, search).flush(100).await.unwrap().delivered, 6);
        for event in delivery.take() {
            let payload = event.payload.as_str();
            assert!(!payload.contains("example.com"), "{payload}");
            let payload: Json = serde_json::from_str(payload).unwrap();
            assert_eq!(payload["hare_erased"], serde_json::json!(["email"]));
        }

        let again = history::erase_column::<patron::Entity>("email", &t.db).await;
        let again = again.unwrap();
        assert_eq!((again.outbox_events, again.history_events), (0, 0));
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_undo_fails_only_if_it_needs_the_erased_column(dumps: DumpsSince6ae9f33) {
    for t in dumps {
        // The update of the email address, and the delete.
        for patron in [2, 3] {
            let change = last_change(&t, patron).await;
            let error = history::undo(&[change], &t.db).await.unwrap_err();
            assert!(error.to_string().contains("`email` was erased"), "{error}");
        }
        let rename = last_change(&t, 1).await;
        history::undo(&[rename], &t.db).await.unwrap();

        let patrons = patron::Entity::find().order_by_asc(patron::Column::Id);
        let patrons = patrons.all(&t.db).await.unwrap();
        let rows = Vec::from_iter(patrons.iter().map(|row| (&*row.name, row.email.as_deref())));
        let expected = [
            ("Max", Some("max@example.com")),
            ("Max", Some("other@example.com")),
        ];
        assert_eq!(rows, expected);
    }
}
