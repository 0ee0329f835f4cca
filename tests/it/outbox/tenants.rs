//! A custom outbox that marks its tenant's column.

use std::time::Duration;

use hare_seaorm::capture::{ContextHeaders, with_context};
use hare_seaorm::outbox::OutboxEvent;
use hare_seaorm::{Error, OutboxMessage, outbox};
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::{EntityTrait, QueryOrder, Set, TransactionTrait};
use sea_orm_migration::prelude::{ColumnDef, SchemaManager};

mod org_outbox {
    #[hare_seaorm::outbox_event(table_name = "org_outbox")]
    pub struct Model {
        #[hare(tenant)]
        pub org: Option<i32>,
    }
}

macro_rules! entity {
    ($module:ident, $table:literal, $tenant:ty) => {
        mod $module {
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "orgs", payload = "keys", outbox = super::org_outbox::Entity))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: i32,
                #[hare(tenant)]
                pub company_id: $tenant,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

entity!(desk, "orgs_desk", i32);
entity!(wide, "orgs_wide", i64);

struct Orgs;

impl Orgs {
    async fn make(backend: Backend) -> TestDb {
        let t = TestDb::new(backend).await;
        let table = OutboxTable::new("org_outbox").column(ColumnDef::new("org").integer());
        table.create(&SchemaManager::new(&t.db)).await.unwrap();
        t
    }
}

fn message(org: Option<i32>) -> OutboxMessage<org_outbox::Entity> {
    let message = OutboxMessage::for_outbox::<org_outbox::Entity>("welcome", &[org]).unwrap();
    match org {
        Some(org) => message.set(org_outbox::Column::Org, org),
        None => message,
    }
}

async fn orgs(t: &TestDb) -> Vec<Option<i32>> {
    let events = org_outbox::Entity::find().order_by_asc(org_outbox::Column::Sequence);
    let events = events.all(&t.db).await.unwrap();
    events.iter().map(|event| event.org).collect()
}

#[track_caller]
fn assert_conflict<T: std::fmt::Debug>(result: Result<T, Error>, kind: &str) {
    let expected = format!("the {kind} key belongs to an event with another `org`");
    let error = result.unwrap_err();
    assert!(
        matches!(&error, Error::Integrity { reason, .. } if reason.contains(&expected)),
        "{error:?}"
    );
    assert!(!error.is_retryable());
}

#[on_every_backend]
async fn a_change_fills_the_column_from_its_row(t: Orgs) {
    t.create_table(desk::Entity).await;
    for (id, company_id) in [(1, 1), (2, 10)] {
        let (id, company_id) = (Set(id), Set(company_id));
        let desk = desk::ActiveModel { id, company_id };
        desk.insert(&t.db).await.unwrap();
    }
    desk::Entity::delete_by_id(2).exec(&t.db).await.unwrap();
    assert_eq!(orgs(&t).await, [Some(1), Some(10), Some(10)]);
}

#[on_every_backend]
async fn a_messages_tenant_and_the_column_set_each_other(t: Orgs) {
    for message in [message(None).tenant("7"), message(Some(7))] {
        let event = outbox::enqueue(&t.db, message).await.unwrap().event;
        assert_eq!((event.org, event.tenant().unwrap()), (Some(7), Some(7)));
    }
    for refused in [message(Some(7)).tenant(8), message(None).tenant("acme")] {
        let result = outbox::enqueue(&t.db, refused).await;
        assert!(matches!(result, Err(Error::Validation { .. })));
    }
}

#[on_backends(sqlite)]
async fn the_events_of_an_older_version_keep_their_tenants_and_keys(t: Orgs) {
    let old = [message(Some(7)), message(None).idempotency_key("a")];
    outbox::enqueue_many(&t.db, old).await.unwrap();
    t.execute("UPDATE org_outbox SET headers = '{}'").await;
    let first = org_outbox::Entity::find_by_id(1).one(&t.db).await.unwrap();
    assert_eq!(first.unwrap().tenant().unwrap(), Some(7));

    let again = outbox::enqueue(&t.db, message(None).idempotency_key("a"));
    let again = with_context(ContextHeaders::new().tenant(7).unwrap(), again);
    assert!(!again.await.unwrap().is_new);
}

#[on_backends(sqlite)]
async fn a_tenant_of_another_type_fails_the_write(t: Orgs) {
    t.create_table(wide::Entity).await;
    let (id, company_id) = (Set(1), Set(1));
    let error = wide::ActiveModel { id, company_id }.insert(&t.db).await;
    let error = error.unwrap_err().to_string();
    assert!(error.contains("give both fields the same one"), "{error}");
}

#[on_every_backend]
async fn an_idempotency_key_of_another_tenant_is_an_error(t: Orgs) {
    let keyed = |org, key: &str| message(org).idempotency_key(key);
    for (org, key) in [(Some(1), "a"), (None, "b")] {
        for is_new in [true, false] {
            let enqueued = outbox::enqueue(&t.db, keyed(org, key)).await.unwrap();
            assert_eq!(enqueued.is_new, is_new);
        }
    }
    let txn = t.db.begin().await.unwrap();
    for (org, key) in [(Some(10), "a"), (None, "a"), (Some(1), "b")] {
        assert_conflict(outbox::enqueue(&txn, keyed(org, key)).await, "idempotency");
    }
    let batch = [keyed(Some(1), "c"), keyed(Some(10), "c")];
    assert_conflict(outbox::enqueue_many(&txn, batch).await, "idempotency");
    outbox::enqueue(&txn, keyed(Some(10), "c")).await.unwrap();
    txn.commit().await.unwrap();
    assert_eq!(orgs(&t).await, [Some(1), None, Some(10)]);
}

#[on_every_backend]
async fn a_schedule_key_does_not_replace_the_event_of_another_tenant(t: Orgs) {
    let reminder = |org, key: &str| {
        let message = message(Some(org)).schedule_key(key);
        message.not_before(chrono::Utc::now() + Duration::from_hours(1))
    };
    for _ in 0..2 {
        outbox::enqueue(&t.db, reminder(1, "a")).await.unwrap();
    }
    assert_conflict(outbox::enqueue(&t.db, reminder(10, "a")).await, "schedule");
    let batch = [reminder(10, "b"), reminder(1, "b")];
    assert_conflict(outbox::enqueue_many(&t.db, batch).await, "schedule");
    assert_eq!(orgs(&t).await, [Some(1)]);

    let cancelled = outbox::cancel_for_outbox::<org_outbox::Entity>(&t.db, "a").await;
    assert_eq!(cancelled.unwrap(), outbox::Cancellation::Cancelled);
    outbox::enqueue(&t.db, reminder(10, "a")).await.unwrap();
    assert_eq!(orgs(&t).await, [Some(10)]);
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_schedule_key_that_was_taken_after_the_snapshot_is_not_replaced(t: Orgs) {
    let reminder = |org| {
        let message = message(Some(org)).schedule_key("a");
        message.not_before(chrono::Utc::now() + Duration::from_hours(1))
    };
    let txn = t.another_pool(1).await.begin().await.unwrap();
    assert!(
        org_outbox::Entity::find()
            .all(&txn)
            .await
            .unwrap()
            .is_empty()
    );
    outbox::enqueue(&t.db, reminder(1)).await.unwrap();
    match outbox::enqueue(&txn, reminder(10)).await {
        Err(error) if error.is_retryable() => txn.rollback().await.unwrap(),
        result => {
            assert_conflict(result, "schedule");
            txn.commit().await.unwrap();
        }
    }
    assert_eq!(orgs(&t).await, [Some(1)]);
}
