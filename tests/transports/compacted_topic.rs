//! The example in `docs/reference/deliveries.md` that keeps a compacted Kafka topic equal to a
//! table.
//!
//! A broker compacts at a time of its choosing, so the test keeps each key's last value itself.

use std::collections::BTreeMap;

use hare_seaorm::inbox::ReceivedChange;
use hare_seaorm::{KafkaDelivery, OutboxRelay, outbox};
use hare_seaorm_tests::shop::widget::both::{ActiveModel, Column, Entity};
use hare_seaorm_tests::{Backend, TestDb, unique_name, within};
use rdkafka::Message;
use sea_orm::sea_query::Expr;
use sea_orm::{ColumnTrait, EntityTrait, QueryFilter, QueryOrder, Set};
use serde_json::Value;

use crate::kafka::{brokers, create, next, reader};

#[tokio::test]
async fn the_topic_equals_the_table() {
    let t = TestDb::new(Backend::Sqlite).await;
    t.create_table(Entity).await;
    let (brokers, topic) = (brokers(), unique_name());
    create(&brokers, &topic, 3).await;
    let reader = reader(&brokers, &topic);

    let delivery = KafkaDelivery::new(brokers).encode_with(|event: &outbox::Model, record| {
        let change: ReceivedChange<Value> = event.payload.parse()?;
        record.key = Some(change.pk::<Value>()?.to_string().into_bytes());
        // A delete has no `after`, so it becomes a tombstone.
        record.value = change.after.map(|row| row.to_string().into_bytes());
        Ok(())
    });

    // Test runs share the broker, so each needs its own topic.
    let relay = OutboxRelay::new(t.db.clone(), delivery.topic(&topic));
    let insert = async |id: i32| {
        let widget = ActiveModel {
            id: Set(id),
            name: Set(unique_name()),
            ..Default::default()
        };
        widget.insert(&t.db).await.unwrap();
    };
    let update = async |id: i32, column: Column, value: i32| {
        let update = Entity::update_many().col_expr(column, Expr::value(value));
        update.filter(Column::Id.eq(id)).exec(&t.db).await.unwrap();
    };
    for id in 1..=4 {
        insert(id).await;
    }
    update(1, Column::Size, 20).await;
    for id in [2, 3] {
        Entity::delete_by_id(id).exec(&t.db).await.unwrap();
    }
    insert(3).await;
    while relay.poll_once().await.unwrap().claimed > 0 {}
    assert_eq!(
        t.count("hare_outbox WHERE published_at IS NOT NULL").await,
        8
    );

    let mut compacted: BTreeMap<Vec<u8>, Value> = BTreeMap::new();
    for _ in 0..8 {
        let message = within(next(&reader)).await;
        let key = message.key().unwrap().to_vec();
        match message.payload() {
            Some(row) => compacted.insert(key, serde_json::from_slice(row).unwrap()),
            None => compacted.remove(&key),
        };
    }
    let rows = Entity::find().order_by_asc(Column::Id).into_json();
    let table = rows.all(&t.db).await.unwrap();
    assert_eq!(Vec::from_iter(compacted.into_values()), table);
}
