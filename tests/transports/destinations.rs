//! The default destination of a captured change, on a broker where it decides the order.

use hare_seaorm::json::JsonText;
use hare_seaorm::testing::event;
use hare_seaorm::{
    KafkaDelivery, OutboxDelivery, OutboxMessage, OutboxRelay, RedisStreamsDelivery, outbox,
};
use hare_seaorm_tests::{Backend, TestDb, unique_name, within};
use rdkafka::Message;
use rdkafka::message::Headers;
use redis::streams::StreamRangeReply;
use sea_orm::{IntoActiveModel, Set};
use serde_json::{Value, json};

use crate::kafka::{brokers, create, next, reader};
use crate::redis_server::RedisServer;

mod order {
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
    #[sea_orm(table_name = "store_order")]
    #[hare(capture(app = "store"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub status: String,
    }
}

mod order_line {
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
    #[sea_orm(table_name = "store_order_line")]
    #[hare(capture(app = "store", envelope = "cloudevents"))]
    #[hare(capture(ordering_key = "store.Order:{order_id}"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub order_id: i32,
    }
}

macro_rules! entity {
    ($module:ident, $table:literal, [$($capture:tt)*], $(#[$mark:meta])? $field:ident: $type:ty) => {
        mod $module {
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "mall", $($capture)*))]
            pub struct Model {
                #[sea_orm(primary_key)]
                pub id: i32,
                $(#[$mark])?
                pub $field: $type,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

entity!(bill, "mall_bill", [], #[hare(tenant)] shop: Option<String>);
entity!(part, "mall_part", [ordering_key = "mall.Bill:{bill_id}"], bill_id: i32);
entity!(page, "mall_page", [topic = "{tenant}.{model}.{operation}"], #[hare(tenant)] shop: Option<String>);

/// Writes a bill, a page and three custom events of `tenant`. Returns them with a part's insert.
async fn events_of(tenant: Option<&str>) -> Vec<outbox::Model> {
    let t = TestDb::new(Backend::Sqlite).await;
    t.create_table(bill::Entity).await;
    t.create_table(part::Entity).await;
    t.create_table(page::Entity).await;
    let (id, shop) = (|| Set(1), || Set(tenant.map(str::to_owned)));
    bill::ActiveModel {
        id: id(),
        shop: shop(),
    }
    .insert(&t.db)
    .await
    .unwrap();
    part::ActiveModel {
        id: id(),
        bill_id: id(),
    }
    .insert(&t.db)
    .await
    .unwrap();
    page::ActiveModel {
        id: id(),
        shop: shop(),
    }
    .insert(&t.db)
    .await
    .unwrap();
    for topic in ["mall.bill.paid", "public.{tenant}.paid", "mail.sent"] {
        let message = OutboxMessage::new(topic, &1).unwrap().tenant(tenant);
        let message = message.ordering_key("mall.Bill:1");
        outbox::enqueue(&t.db, message).await.unwrap();
    }
    t.outbox().await
}

/// Delivers `event` to an empty server, and returns the name of its stream.
async fn stream_of(server: &RedisServer, to: &dyn OutboxDelivery, event: &outbox::Model) -> String {
    let () = server.query("FLUSHALL").await;
    within(to.deliver(event)).await.unwrap();
    let mut names: Vec<String> = server.query("KEYS *").await;
    names.remove(0)
}

#[tokio::test]
async fn a_destination_has_a_tenant_only_on_request() {
    let server = RedisServer::start(&[]).await;
    let by_default = RedisStreamsDelivery::new(server.url());
    let per_tenant = RedisStreamsDelivery::new(server.url()).destination_per_tenant();
    let shared = "mall.bill mall.bill page mall.bill public.paid mail.sent";
    let own = "mall.bill.T mall.bill T.page mall.bill.T public.T.paid mail.sent";
    for (tenant, expected) in [
        (Some("7"), own.replace('T', "7")),
        (Some("page"), own.replace('T', "page")),
        (Some("shop.example"), own.replace('T', "shop.2Eexample")),
        (None, shared.to_owned()),
    ] {
        let events = events_of(tenant).await;
        for (delivery, expected) in [(&by_default, shared), (&per_tenant, &expected)] {
            let mut streams = Vec::new();
            for event in &events {
                streams.push(stream_of(&server, delivery, event).await);
            }
            assert_eq!(streams.join(" "), expected);
        }
        // A change of 0.2.0 has no header.
        let mut old = events[0].clone();
        old.headers = event("any", &1).headers;
        assert_eq!(stream_of(&server, &by_default, &old).await, "mall.bill");
    }

    // A topic from `TenantTopics` stays, even if the event has inherited its tenant.
    let mut sent = events_of(Some("7")).await.remove(5);
    sent.topic = "public.7.paid".to_owned();
    assert_eq!(stream_of(&server, &by_default, &sent).await, sent.topic);
    let long = json!({"hare-outbox-tenant": "é".repeat(50)}).to_string();
    (sent.topic, sent.headers) = (
        "mall.bill.paid".to_owned(),
        JsonText::from_text(long).unwrap(),
    );
    let stream = stream_of(&server, &per_tenant, &sent).await;
    assert!(
        stream.starts_with("mall.bill.x.") && stream.len() == 76,
        "{stream}"
    );
}

#[tokio::test]
async fn a_change_keeps_the_destination_of_its_own_topic() {
    let server = RedisServer::start(&[]).await;
    let by_default = RedisStreamsDelivery::new(server.url());
    let per_tenant = RedisStreamsDelivery::new(server.url()).destination_per_tenant();
    let mut bill = events_of(Some("7")).await.remove(0);
    let at = |offset: &str| json!({"hare-outbox-tenant": "7", "hare-outbox-tenant-at": offset});
    for (topic, headers, delivery, expected) in [
        (
            "mall.bill.events",
            json!({}),
            &by_default,
            "mall.bill.events",
        ),
        ("7.inserted", at("0"), &by_default, "mall.bill"),
        ("7", at("0"), &by_default, "mall.bill"),
        ("bill.inserted.7", at("14"), &by_default, "bill"),
        (
            "mall.bill.7%20.inserted",
            json!({}),
            &per_tenant,
            "mall.bill.7",
        ),
    ] {
        bill.topic = topic.to_owned();
        bill.headers = JsonText::from_text(headers.to_string()).unwrap();
        assert_eq!(stream_of(&server, delivery, &bill).await, expected);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kafka_accepts_the_destination_of_any_tenant() {
    let (t, name, brokers) = (TestDb::new(Backend::Sqlite).await, unique_name(), brokers());
    let by_default = KafkaDelivery::new(&brokers);
    let per_tenant = KafkaDelivery::new(&brokers).destination_per_tenant();
    for (delivery, tenant, end) in [
        (&by_default, Some("shop.example"), "paid"),
        (&per_tenant, Some("shop.example"), "shop.2Eexample.paid"),
        (&per_tenant, None, "paid"),
    ] {
        let message = OutboxMessage::new(format!("{name}.{{tenant}}.paid"), &1).unwrap();
        let enqueued = outbox::enqueue(&t.db, message.tenant(tenant)).await;
        create(&brokers, &format!("{name}.{end}"), 1).await;
        within(delivery.deliver(&enqueued.unwrap().event))
            .await
            .unwrap();
        let first = within(next(&reader(&brokers, &format!("{name}.{end}")))).await;
        let mut headers = first.headers().unwrap().iter();
        let header = headers.find(|it| it.key == outbox::TENANT_HEADER).unwrap();
        assert_eq!(header.value, Some(&b"shop.example"[..]));
    }
}

/// Returns the topics of the events in a stream.
async fn topics(server: &RedisServer, stream: &str) -> Vec<String> {
    let reply: StreamRangeReply = server.query(&format!("XRANGE {stream} - +")).await;
    let topics = reply.ids.iter().map(|entry| {
        let event: Value = serde_json::from_str(&entry.get::<String>("event").unwrap()).unwrap();
        event["topic"].as_str().unwrap().to_owned()
    });
    topics.collect()
}

#[tokio::test]
async fn an_order_and_its_lines_share_a_stream_and_another_custom_event_has_its_own() {
    let t = TestDb::new(Backend::Sqlite).await;
    t.create_table(order::Entity).await;
    t.create_table(order_line::Entity).await;
    let order = order::ActiveModel {
        status: Set("open".to_owned()),
        ..Default::default()
    };
    let order = order.insert(&t.db).await.unwrap();
    let line = order_line::ActiveModel {
        order_id: Set(order.id),
        ..Default::default()
    };
    let line = line.insert(&t.db).await.unwrap();
    let mut paid = order.into_active_model();
    paid.status = Set("paid".to_owned());
    let order = paid.update(&t.db).await.unwrap();
    let custom = OutboxMessage::new("store.stock.updated", &1).unwrap();
    let custom = custom.ordering_key("store.Order:1");
    outbox::enqueue(&t.db, custom).await.unwrap();
    line.delete(&t.db).await.unwrap();
    order.delete(&t.db).await.unwrap();

    let server = RedisServer::start(&[]).await;
    let relay = OutboxRelay::new(t.db.clone(), RedisStreamsDelivery::new(server.url()));
    assert_eq!(relay.flush(10).await.unwrap().delivered, 6);
    let changes = [
        "store.order.inserted",
        "store.orderline.inserted",
        "store.order.updated",
        "store.orderline.deleted",
        "store.order.deleted",
    ];
    assert_eq!(topics(&server, "store.order").await, changes);
    let custom = "store.stock.updated";
    assert_eq!(topics(&server, custom).await, [custom]);
}

#[tokio::test]
async fn only_a_parents_label_moves_a_change_and_a_custom_topic_keeps_its_prefix() {
    let server = RedisServer::start(&[]).await;
    let by_default: &dyn OutboxDelivery = &RedisStreamsDelivery::new(server.url());
    let per_topic = RedisStreamsDelivery::new(server.url()).unordered_destination_per_topic();
    let per_topic: &dyn OutboxDelivery = &per_topic;
    let change = json!({"model": "a.Line", "operation": "update", "pk": 1});
    for (delivery, topic, key, stream) in [
        (by_default, "eu.a.line.updated", "a.Order:1", "eu.a.order"),
        (by_default, "a.line.7.updated", "a.Order:1", "a.order.7"),
        (by_default, "a.line.8.updated", "eu.a.Order:1", "a.line.8"),
        (by_default, "a.line.updated", "jane.Doe:1", "a.line"),
        (by_default, "a.lines.snapshot", "a.Order:1", "a.lines"),
        (by_default, "lines", "a.Order:1", "lines"),
        (per_topic, "a.line.deleted", "a.Order:1", "a.line.deleted"),
    ] {
        let mut sent = event(topic, &change);
        sent.ordering_key = Some(key.to_owned());
        within(delivery.deliver(&sent)).await.unwrap();
        assert_eq!(topics(&server, stream).await, [topic]);
    }
    let tuple = event("stock.updated", &json!(["bolt", 1, 2]));
    within(by_default.deliver(&tuple)).await.unwrap();
    assert_eq!(topics(&server, "stock.updated").await, ["stock.updated"]);
}
