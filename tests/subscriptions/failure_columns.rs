//! Failure events in an outbox with custom columns.

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::history::{self, EraseOptions};
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm::{
    CallableDelivery, DeliveryError, MemoryDelivery, OutboxMessage, OutboxRelay, Subscription,
    outbox,
};
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::subscriptions::{HOUR, permanent};
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::{EntityTrait, QueryOrder, Set};
use sea_orm_migration::prelude::{ColumnDef, SchemaManager};

mod billing {
    #[hare_seaorm::outbox_event(table_name = "charges_outbox")]
    pub struct Model {
        pub tenant_id: i32,
        pub email: Option<String>,
    }
}

mod payer {
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
    #[sea_orm(table_name = "failing_payer")]
    #[hare(capture(app = "charges", outbox = super::billing::Entity))]
    #[hare(capture(outbox_columns(tenant_id, email)))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub tenant_id: i32,
        pub email: String,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

/// Creates the outbox, and a relay whose subscription `payments` fails with `error`.
async fn relay(
    t: &TestDb,
    [tenant_id, email]: [&mut ColumnDef; 2],
    error: fn() -> DeliveryError,
) -> OutboxRelay<billing::Entity> {
    let table = OutboxTable::new("charges_outbox")
        .column(tenant_id.integer().not_null())
        .column(email.string());
    table.create(&SchemaManager::new(&t.db)).await.unwrap();
    let refuse =
        CallableDelivery::new(move |_: billing::Model| async move { Err::<(), _>(error()) });
    let watcher = Subscription::new("watcher", MemoryDelivery::<billing::Model>::default());
    OutboxRelay::with_subscriptions_for_outbox::<billing::Entity>(t.db.clone())
        .subscribe(Subscription::new("payments", refuse).topics(["charges.*"]))
        .subscribe(watcher.failures_of(["payments"]))
}

fn columns() -> [ColumnDef; 2] {
    ["tenant_id", "email"].map(ColumnDef::new)
}

async fn charge(t: &TestDb, tenant: i32) {
    let message = OutboxMessage::for_outbox::<billing::Entity>("charges.card", &1).unwrap();
    let message = message
        .set(billing::Column::TenantId, tenant)
        .set(billing::Column::Email, format!("{tenant}@example.com"));
    outbox::enqueue(&t.db, message).await.unwrap();
}

/// Returns the custom columns of the failure events, by tenant.
async fn reported(t: &TestDb) -> Vec<(i32, Option<String>)> {
    let events = billing::Entity::find().order_by_asc(billing::Column::TenantId);
    let mut events = events.all(&t.db).await.unwrap();
    events.retain(|event| event.topic == "hare.failed.payments");
    Vec::from_iter(events.into_iter().map(|it| (it.tenant_id, it.email)))
}

fn of_tenant(tenant: i32) -> (i32, Option<String>) {
    (tenant, Some(format!("{tenant}@example.com")))
}

async fn payments(t: &TestDb) -> OutboxAdmin {
    let admin = OutboxAdmin::new(t.db.clone()).table("charges_outbox");
    admin.subscription("payments").await.unwrap()
}

#[on_every_backend]
async fn a_failure_event_has_the_custom_columns_of_its_dead_letter(t: TestDb) {
    let relay = relay(&t, columns().each_mut(), permanent).await;
    let kind = match t.backend {
        Backend::Postgres => "STORED",
        _ => "VIRTUAL",
    };
    let generated = format!("twice INT GENERATED ALWAYS AS (tenant_id * 2) {kind}");
    t.execute(&format!("ALTER TABLE charges_outbox ADD {generated}"))
        .await;
    charge(&t, 7).await;
    charge(&t, 8).await;
    let outcome = relay.flush(100).await.unwrap();
    assert_eq!((outcome.dead_lettered, outcome.delivered), (2, 2));
    assert_eq!(reported(&t).await, [7, 8].map(of_tenant));
}

#[on_every_backend]
async fn the_event_of_a_disabled_subscription_has_those_of_its_last_failure(t: TestDb) {
    let refuse = CallableDelivery::new(|_: billing::Model| async { Err::<(), _>("no") });
    let hook = Subscription::new("hook", refuse)
        .retry_delays([HOUR])
        .disable_after(std::time::Duration::from_nanos(1));
    let relay = relay(&t, columns().each_mut(), permanent).await;
    let relay = relay.subscribe(hook.topics(["charges.*"]));
    t.create_table(payer::Entity).await;
    for id in [7, 8] {
        let (id, tenant_id, email) = (Set(id), Set(id), Set(format!("{id}@example.com")));
        let payer = payer::ActiveModel {
            id,
            tenant_id,
            email,
        };
        payer.insert(&t.db).await.unwrap();
        relay.flush(100).await.unwrap();
    }
    let columns = async || {
        let mut events = billing::Entity::find().all(&t.db).await.unwrap();
        events.retain(|event| event.topic == "hare.disabled");
        Vec::from_iter(events.into_iter().map(|it| (it.tenant_id, it.email)))
    };
    assert_eq!(columns().await, [of_tenant(8)]);

    let (payments, all) = (payments(&t).await, DeadLetterFilter::all());
    payments.dead_letters().remove(&all).await.unwrap();
    let changes = history::with_key::<payer::Entity>(8, &t.db).await.unwrap();
    let options = EraseOptions::new().column::<billing::Entity>(billing::Column::Email, "");
    history::erase_with(&changes, options, &t.db).await.unwrap();
    assert_eq!(columns().await, [(8, Some(String::new()))]);
}

#[on_backends(sqlite)]
async fn an_operators_failure_event_has_them_too(t: TestDb) {
    let relay = relay(&t, columns().each_mut(), || DeliveryError::failed("no")).await;
    charge(&t, 7).await;
    assert_eq!(relay.poll_once().await.unwrap().failed, 1);
    let (payments, all) = (payments(&t).await, DeadLetterFilter::all());
    assert_eq!(payments.retrying().dead_letter(&all).await.unwrap(), 1);
    assert_eq!(reported(&t).await, [of_tenant(7)]);
}

#[on_every_backend]
async fn columns_that_cannot_be_copied_get_their_defaults(t: TestDb) {
    let [mut tenant_id, mut email] = columns();
    let relay = relay(&t, [tenant_id.default(0), email.unique_key()], permanent).await;
    charge(&t, 7).await;
    assert_eq!(relay.flush(100).await.unwrap().delivered, 1);
    assert_eq!(reported(&t).await, [(0, None)]);
}

#[on_every_backend]
async fn a_dead_letter_without_its_event_is_recorded_although_a_column_is_required(t: TestDb) {
    let relay = relay(&t, columns().each_mut(), || DeliveryError::failed("no")).await;
    charge(&t, 7).await;
    assert_eq!(relay.poll_once().await.unwrap().failed, 1);
    t.execute("DELETE FROM charges_outbox WHERE sequence > 0")
        .await;
    payments(&t).await.retry_waiting().await.unwrap();
    assert_eq!(relay.flush(100).await.unwrap().dead_lettered, 1);
}

#[on_every_backend]
async fn an_erasure_overwrites_the_copied_column(t: TestDb) {
    // This database does not have the outbox yet.
    let options = EraseOptions::new().column::<billing::Entity>(billing::Column::Email, "");
    let erased = history::erase_with(&[], options.clone(), &t.db);
    erased.await.unwrap();

    let relay = relay(&t, columns().each_mut(), permanent).await;
    t.create_table(payer::Entity).await;
    for id in [7, 8] {
        let (id, tenant_id, email) = (Set(id), Set(id), Set(format!("{id}@example.com")));
        let payer = payer::ActiveModel {
            id,
            tenant_id,
            email,
        };
        payer.insert(&t.db).await.unwrap();
    }
    relay.flush(100).await.unwrap();
    let (payments, all) = (payments(&t).await, DeadLetterFilter::all());
    payments.dead_letters().remove(&all).await.unwrap();

    let changes = history::with_key::<payer::Entity>(7, &t.db).await.unwrap();
    let erased = history::erase_with(&changes, options.clone(), &t.db);
    assert!(!erased.await.unwrap().remaining_columns.contains("email"));
    let blank = |tenant| (tenant, Some(String::new()));
    assert_eq!(reported(&t).await, [blank(7), of_tenant(8)]);

    // A failure event is newer than its event, so a cleanup can delete that first.
    let changes = history::with_key::<payer::Entity>(8, &t.db).await.unwrap();
    t.execute("DELETE FROM charges_outbox WHERE topic LIKE 'charges.%'")
        .await;
    let erased = history::erase_with(&[], options.clone(), &t.db);
    assert!(erased.await.unwrap().remaining_columns.contains("email"));
    history::erase_with(&changes, options, &t.db).await.unwrap();
    assert_eq!(reported(&t).await, [7, 8].map(blank));
}
