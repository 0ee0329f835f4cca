//! `Start::Backfill` sends parents before their children, although their names sort later.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::outbox::Model;
use hare_seaorm::{
    CallableDelivery, MemoryDelivery, OutboxDelivery, OutboxRelay, Start, Subscription,
};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};
use sea_orm::{EntityTrait, Set};

macro_rules! entities {
    ($($module:ident, $table:literal $(, $key:literal)?;)*) => {$(
        mod $module {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "depot" $(, ordering_key = $key)?))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: i32,
                pub order_id: i32,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    )*};
}

entities! {
    order, "depot_orders";
    line, "depot_order_lines", "depot.Order:{order_id}";
    extra, "depot_extras", "depot.Order:{order_id}";
    detail, "depot_details", "depot.Order:{id}";
}

/// Creates an order with details, and a line with an extra. Only the extra has a foreign key.
async fn backfilling(t: &TestDb, search: impl OutboxDelivery<Model>) -> OutboxRelay {
    t.execute(
        "CREATE TABLE depot_orders (id integer PRIMARY KEY, order_id integer NOT NULL); \
         CREATE TABLE depot_order_lines (id integer PRIMARY KEY, order_id integer NOT NULL); \
         CREATE TABLE depot_extras (id integer PRIMARY KEY, order_id integer NOT NULL, \
             FOREIGN KEY (id) REFERENCES depot_order_lines (id)); \
         INSERT INTO depot_orders VALUES (7, 7); INSERT INTO depot_order_lines VALUES (1, 7); \
         INSERT INTO depot_extras VALUES (1, 7); \
         CREATE TABLE depot_details (id integer PRIMARY KEY, order_id integer NOT NULL); \
         INSERT INTO depot_details VALUES (7, 7)",
    )
    .await;
    let subscription = Subscription::new("search", search)
        .topics(["depot.*"])
        .start_at(Start::Backfill);
    OutboxRelay::with_subscriptions(t.db.clone()).subscribe(subscription)
}

fn describe(event: &Model) -> String {
    let payload: serde_json::Value = event.payload.parse().unwrap();
    assert_eq!(event.ordering_key.as_deref(), Some("depot.Order:7"));
    format!("{} {}", event.topic, payload["pk"])
}

#[on_every_backend]
async fn parents_come_first_by_their_keys_and_foreign_keys(t: TestDb) {
    let search = MemoryDelivery::new();
    let relay = backfilling(&t, search.clone()).await;
    relay.flush(100).await.unwrap();
    assert_eq!(
        Vec::from_iter(search.take().iter().map(describe)),
        [
            "depot.order.snapshot 7",
            "depot.detail.snapshot 7",
            "depot.line.snapshot 1",
            "depot.extra.snapshot 1"
        ]
    );
}

#[on_backends(sqlite)]
async fn a_consumer_that_loads_a_missing_order_gets_all_its_lines(t: TestDb) {
    let orders = Arc::new(Mutex::new(BTreeMap::<i32, BTreeSet<i64>>::new()));
    let (db, index) = (t.db.clone(), Arc::clone(&orders));
    let consumer = CallableDelivery::new(move |event: Model| {
        let (db, index) = (db.clone(), Arc::clone(&index));
        async move {
            let payload: serde_json::Value = event.payload.parse().unwrap();
            if index.lock().unwrap().is_empty() {
                assert_eq!(describe(&event), "depot.line.inserted 2");
                let order = order::Entity::find_by_id(7).one(&db).await.unwrap();
                (index.lock().unwrap()).insert(order.unwrap().id, BTreeSet::new());
            }
            if event.topic.starts_with("depot.line.") {
                let mut index = index.lock().unwrap();
                index.get_mut(&7).unwrap().extend(payload["pk"].as_i64());
            }
            Ok::<_, DeliveryError>(())
        }
    });
    let relay = backfilling(&t, consumer).await;
    relay.register_subscriptions().await.unwrap();
    let line = line::ActiveModel {
        id: Set(2),
        order_id: Set(7),
    };
    line.insert(&t.db).await.unwrap();
    assert_eq!(relay.flush(100).await.unwrap().delivered, 6);
    assert_eq!(orders.lock().unwrap()[&7], BTreeSet::from([1, 2]));
}
