//! Tasks that Python's taskiq executes, through each of its brokers.

mod contract;
mod worker;

use std::time::Duration;

use hare_seaorm::relay::{Delivered, RelayObserver, Released};
use hare_seaorm::taskiq::{TOPIC, Task, enqueue_task};
use hare_seaorm::testing::event;
use hare_seaorm::{
    Error, OutboxDelivery, OutboxMessage, OutboxRelay, TaskiqDelivery, begin, outbox,
};
use hare_seaorm_tests::{Backend, TestDb, on_every_broker, unique_name, within};
use lapin::message::BasicGetMessage;
use lapin::options::{BasicAckOptions, BasicGetOptions};
use redis::streams::StreamRangeReply;
use sea_orm::{EntityTrait, QueryOrder};
use serde_json::{Value, json};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use crate::headers::{FORWARDED, assert_rejects_pattern, with_mixed_headers};
use crate::ordering::{assert_no_warning, assert_one_warning};
use crate::rabbitmq;
use crate::redis::url as redis_url;
use crate::redis_server::connect;
use worker::{Broker, Kind, Worker};

const HOUR: Duration = Duration::from_hours(1);

fn relay(t: &TestDb, broker: &Broker) -> OutboxRelay {
    OutboxRelay::new(t.db.clone(), broker.delivery())
        .topics([TOPIC])
        .poll_interval(HOUR)
}

/// Reports the sequence of each event with its outcome: `true` if it was delivered, and `false` if
/// it was released because the broker was unavailable.
struct Outcomes(UnboundedSender<(i64, bool)>);

#[async_trait::async_trait]
impl RelayObserver for Outcomes {
    async fn delivered(&self, report: &Delivered) {
        self.0.send((report.sequence, true)).unwrap();
    }

    async fn released(&self, report: &Released) {
        for sequence in &report.sequences {
            self.0.send((*sequence, false)).unwrap();
        }
    }
}

#[on_every_broker]
async fn a_worker_executes_a_task_after_its_commit_and_never_after_a_rollback(
    broker: Broker,
    t: TestDb,
) {
    let mut worker = Worker::start(&broker).await;
    let relay = relay(&t, &broker).start().await.unwrap();
    outbox::enqueue(&t.db, OutboxMessage::new("shop.order", &1).unwrap())
        .await
        .unwrap();

    let txn = begin(&t.db).await.unwrap();
    enqueue_task(&txn, Task::new("tell").arg("never"))
        .await
        .unwrap();
    txn.rollback().await.unwrap();

    let txn = begin(&t.db).await.unwrap();
    let task = Task::new("tell")
        .arg(1_u128 << 70)
        .arg(["é", "\"\n"])
        .kwarg("to", json!({"a": [null, 1.5]}))
        .kwarg("yes", true)
        .label("text", "é 5")
        .label("whole", -5)
        .label("part", 1.5)
        .label("yes", true)
        .label("no", false)
        .label_bytes("raw", [0, 255])
        .label("tags", ["mail"])
        .label("other", [1, 2]);
    let task_id = enqueue_task(&txn, task).await.unwrap().event.id;
    txn.commit().await.unwrap();
    let call = worker.next().await;
    assert!(call.contains("[1180591620717411303424, "), "{call}");
    let mut call: Value = serde_json::from_str(&call).unwrap();
    call["args"][0].take();
    let expected = json!({
        "id": task_id,
        "args": [null, ["é", "\"\n"]],
        "kwargs": {"to": {"a": [null, 1.5]}, "yes": true},
        "labels": {
            "text": ["str", "é 5"], "whole": ["int", -5], "part": ["float", 1.5],
            "yes": ["bool", true], "no": ["bool", false],
            "raw": ["bytes", [0, 255]], "other": ["str", "[1,2]"],
            "tags": ["str", r#"["mail"]"#],
        },
    });
    assert_eq!(call, expected);

    // Outside a transaction, a task is sent immediately. The same idempotency key does not enqueue
    // it again.
    for _ in 0..2 {
        let message = Task::new("tell").arg("once").into_message().unwrap();
        outbox::enqueue(&t.db, message.idempotency_key("once"))
            .await
            .unwrap();
    }
    enqueue_task(&t.db, Task::new("tell").arg("last"))
        .await
        .unwrap();
    // They have no ordering key, so either can arrive first.
    let mut executed =
        [worker.next_call().await, worker.next_call().await].map(|task| task["args"].to_string());
    executed.sort();
    assert_eq!(executed, [r#"["last"]"#, r#"["once"]"#]);
    relay.stop().await;
    assert_eq!(
        t.count("hare_outbox WHERE topic = 'taskiq' AND published_at IS NOT NULL")
            .await,
        3
    );
    assert_eq!(
        t.count("hare_outbox WHERE topic <> 'taskiq' AND attempts = 0 AND published_at IS NULL")
            .await,
        1
    );

    // Headers become labels only with `forward_headers`, and never replace the task's own.
    let task = with_mixed_headers(event(
        TOPIC,
        &json!({"name": "tell", "labels": {"user": 7}}),
    ));
    broker.delivery().deliver(&task).await.unwrap();
    assert_eq!(
        worker.next_call().await["labels"],
        json!({"user": ["int", 7]})
    );
    let forwarding = broker
        .delivery()
        .forward_headers(FORWARDED.into_iter().chain(["user"]));
    forwarding.deliver(&task).await.unwrap();
    let labels = json!({
        "user": ["int", 7], "traceparent": ["str", "00-1"], "hare-outbox-replay": ["str", "true"],
        "hare-outbox-event-id": ["str", task.id], "hare-outbox-topic": ["str", TOPIC],
    });
    assert_eq!(worker.next_call().await["labels"], labels);
    assert_rejects_pattern(&forwarding.forward_headers(["trace*"]));
}

#[on_every_broker]
async fn tasks_wait_for_an_unavailable_broker_and_keep_their_order(broker: Broker, t: TestDb) {
    let mut worker = Worker::start(&broker).await;
    let (behind_forwarder, mut forwarder) = broker.behind_forwarder();
    let (outcomes, mut reported) = unbounded_channel();
    let relay = relay(&t, &behind_forwarder)
        .observer(Outcomes(outcomes))
        .start()
        .await
        .unwrap();
    let mut until =
        async |outcome| within(async { while reported.recv().await.unwrap() != outcome {} }).await;
    for round in 0..2 {
        let numbers = round * 10..round * 10 + 10;
        let message = |number| {
            Task::new("tell")
                .arg(number)
                .into_message()
                .unwrap()
                .ordering_key("one")
        };
        let events = outbox::enqueue_many(&t.db, numbers.clone().map(message))
            .await
            .unwrap();
        until((events[0].event.sequence, false)).await;
        assert_eq!(
            t.count("hare_outbox WHERE attempts > 0 AND published_at IS NULL")
                .await,
            0
        );
        forwarder.open().await;
        for number in numbers {
            let call = worker.next_call().await;
            assert_eq!(call["args"], json!([number]));
            let labels = json!({"hare-outbox-ordering-key": ["str", "one"]});
            assert_eq!(call["labels"], labels);
        }
        // Wait for the last acknowledgement. If it were lost, the task would be sent again.
        until((events[9].event.sequence, true)).await;
        forwarder.cut().await;
    }
    relay.stop().await;
}

#[on_every_broker]
async fn a_message_is_the_one_that_taskiq_sends(broker: Broker, t: TestDb) {
    let task = || {
        Task::new("tell")
            .arg(7)
            .arg("é")
            .kwarg("to", json!({"a": [null]}))
            .label("text", "é")
            .label("whole", 5)
            .label("part", 1.5)
            .label("yes", true)
            .label("no", false)
            .label_bytes("raw", [0, 255])
            .label("priority", 7)
    };
    let delivery = broker.delivery();
    let event = enqueue_task(&t.db, task()).await.unwrap().event;
    broker.kick(&[&event.id.to_string()]).await;
    delivery.deliver(&event).await.unwrap();
    assert_two_equal(&drain(&broker, &broker.queue).await);

    if broker.kind == Kind::RabbitMq {
        let event = enqueue_task(&t.db, task().label("delay", 600.5))
            .await
            .unwrap()
            .event;
        broker.kick(&[&event.id.to_string(), "delayed"]).await;
        delivery.deliver(&event).await.unwrap();
        let delayed = drain(&broker, &format!("{}.delay", broker.queue)).await;
        assert_two_equal(&delayed);
        assert!(delayed[0].contains("600500"), "{delayed:?}");
    }
}

#[track_caller]
fn assert_two_equal(messages: &[String]) {
    assert_eq!(messages.len(), 2, "{messages:?}");
    assert_eq!(messages[0], messages[1]);
}

/// Removes all messages from a queue. Returns each as text with everything that a worker or a
/// broker can see of it.
async fn drain(broker: &Broker, queue: &str) -> Vec<String> {
    let text = |body: &[u8], metadata: String| {
        let body: Value = serde_json::from_slice(body).unwrap();
        format!("{body} {metadata}")
    };
    if broker.kind == Kind::RabbitMq {
        let connection = rabbitmq::connect(&broker.url).await;
        let channel = connection.create_channel().await.unwrap();
        let mut messages = Vec::new();
        while let Some(BasicGetMessage { delivery, .. }) = channel
            .basic_get(queue.into(), BasicGetOptions::default())
            .await
            .unwrap()
        {
            delivery.ack(BasicAckOptions::default()).await.unwrap();
            let properties = &delivery.properties;
            messages.push(text(
                &delivery.data,
                format!(
                    "{} {} {:?} {:?} {:?} {:?} {:?}",
                    delivery.exchange,
                    delivery.routing_key,
                    properties.headers(),
                    properties.delivery_mode(),
                    properties.priority(),
                    properties.expiration(),
                    properties.content_type(),
                ),
            ));
        }
        return messages;
    }
    let mut connection = connect(&broker.url).await.unwrap();
    let mut pipeline = redis::pipe();
    if broker.kind == Kind::List {
        pipeline.lrange(queue, 0, -1).del(queue).ignore();
        let (bodies,): (Vec<Vec<u8>>,) = pipeline.query_async(&mut connection).await.unwrap();
        return bodies
            .iter()
            .map(|body| text(body, String::new()))
            .collect();
    }
    pipeline.xrange_all(queue).del(queue).ignore();
    let (entries,): (StreamRangeReply,) = pipeline.query_async(&mut connection).await.unwrap();
    let fields = entries.ids.iter().map(|entry| {
        let names: Vec<_> = entry.map.keys().collect();
        let data: Vec<u8> = entry.get("data").unwrap();
        text(&data, format!("{names:?}"))
    });
    fields.collect()
}

/// The `queue_name` label applies wherever taskiq's own broker honours it.
#[tokio::test]
async fn a_label_chooses_the_queue() {
    let event = |queue: &str| {
        event(
            TOPIC,
            &json!({"name": "tell", "labels": {"queue_name": queue}}),
        )
    };
    for kind in [Kind::List, Kind::Stream] {
        let (broker, other) = (Broker::new(kind), Broker::new(kind));
        for queue in [&other.queue, ""] {
            broker.delivery().deliver(&event(queue)).await.unwrap();
        }
        for broker in [&broker, &other] {
            assert_eq!(drain(broker, &broker.queue).await.len(), 1);
        }
    }

    let (one, other) = (rabbitmq::Queue::new().await, rabbitmq::Queue::new().await);
    let delivery = || {
        TaskiqDelivery::rabbitmq(&rabbitmq::url())
            .exchange("amq.direct")
            .queue(&one.name)
    };
    for queue in [&one, &other] {
        queue.bind_to("amq.direct", &queue.name).await;
    }
    let event = event(&other.name);
    delivery().deliver(&event).await.unwrap();
    delivery().queue_by_label().deliver(&event).await.unwrap();
    for queue in [&one, &other] {
        let message = queue.next().await;
        assert_eq!(
            message.properties.message_id(),
            &Some(event.id.to_string().into())
        );
    }
}

#[tokio::test]
async fn the_applications_own_connection_is_left_open() {
    let redis = connect(&redis_url()).await.unwrap();
    let (list, stream) = (Broker::new(Kind::List), Broker::new(Kind::Stream));
    let (rabbitmq, queue) = (
        rabbitmq::connect(&rabbitmq::url()).await,
        rabbitmq::Queue::new().await,
    );
    queue.bind_to("amq.direct", &queue.name).await;
    for delivery in [
        TaskiqDelivery::redis_list_with(redis.clone()).queue(&list.queue),
        TaskiqDelivery::redis_stream_with(redis).queue(&stream.queue),
        TaskiqDelivery::rabbitmq_with(rabbitmq.clone())
            .exchange("amq.direct")
            .queue(&queue.name),
    ] {
        for _ in 0..2 {
            let task = event(TOPIC, &json!({"name": "tell"}));
            delivery.deliver(&task).await.unwrap();
            OutboxDelivery::<outbox::Model>::close(&delivery)
                .await
                .unwrap();
        }
    }
    for broker in [&list, &stream] {
        assert_eq!(drain(broker, &broker.queue).await.len(), 2);
    }
    for _ in 0..2 {
        queue.next().await;
    }
    assert!(rabbitmq.status().connected());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_delayed_task_is_executed_too() {
    let broker = Broker::new(Kind::RabbitMq);
    let mut worker = Worker::start(&broker).await;
    let payload = json!({"name": "tell", "args": ["late"], "labels": {"delay": 0.2}});
    broker
        .delivery()
        .deliver(&event(TOPIC, &payload))
        .await
        .unwrap();
    assert_eq!(worker.next_call().await["args"], json!(["late"]));
}

#[tokio::test]
async fn an_invalid_task_is_rejected_before_anything_is_written() {
    let t = TestDb::new(Backend::Sqlite).await;
    let long = "x".repeat(256);
    for (task, reason) in [
        (Task::new(""), "the task's name"),
        (
            Task::new("a").arg(1).arg(f64::NAN).kwarg("", 1),
            "the argument 2 is not valid: it contains NaN",
        ),
        (
            Task::new("a").kwarg("b", f32::INFINITY),
            "the argument `b` is not valid",
        ),
        (
            Task::new("a").kwarg("", 1),
            "the name of a keyword argument",
        ),
        (Task::new("a").label("", 1), "the name of a label"),
        (Task::new("a").label(&long, 1), "256 bytes"),
        (Task::new("a").label("a\0b", 1), "NUL"),
        (
            Task::new("a").label("b", f64::NAN),
            "the label `b` is not valid",
        ),
    ] {
        let error = enqueue_task(&t.db, task).await.unwrap_err();
        assert!(
            matches!(error, Error::Validation { .. }) && error.to_string().contains(reason),
            "{error}"
        );
    }
    assert_eq!(t.count("hare_outbox").await, 0);
    // `into_message_for` builds the task for a given outbox entity.
    let message = Task::new("a")
        .arg(1)
        .into_message_for::<outbox::Entity>()
        .unwrap();
    outbox::enqueue(&t.db, message).await.unwrap();
    let written = outbox::Entity::find().order_by_asc(outbox::Column::Sequence);
    let written = written.one(&t.db).await.unwrap().unwrap();
    assert_eq!(
        (&*written.topic, written.payload.as_str()),
        (
            "taskiq",
            r#"{"name":"a","args":[1],"kwargs":{},"labels":{}}"#
        )
    );
}

#[tokio::test]
async fn an_event_that_is_not_a_valid_task_fails_with_the_reason() {
    let broker = Broker::new(Kind::RabbitMq);
    let task = |labels: Value| json!({"name": "tell", "labels": labels});
    for (payload, reason) in [
        (json!({"id": 7}), "the payload is not a task"),
        (
            json!({"name": "tell", "args": {"s3cret": 1}}),
            "the payload is not a task",
        ),
        (
            json!({"name": "tell", "kwargs": ["s3cret"]}),
            "the payload is not a task",
        ),
        (task(json!({"priority": 256})), "from 0 to 255"),
        (task(json!({"delay": -1})), "a number of seconds"),
        (task(json!({"delay": "nan"})), "a number of seconds"),
        (task(json!({"delay": 1})), "`not_before`"),
    ] {
        // Without a delay queue.
        let delivery = TaskiqDelivery::rabbitmq(&broker.url);
        let error = delivery.deliver(&event(TOPIC, &payload)).await.unwrap_err();
        let text = error.to_string();
        assert!(
            !error.is_unavailable() && text.contains(reason) && !text.contains("s3cret"),
            "{text}"
        );
    }
}

#[test]
fn invalid_options_are_rejected() {
    let check = |delivery: &TaskiqDelivery| OutboxDelivery::<outbox::Model>::check(delivery);
    let list = || TaskiqDelivery::redis_list("redis://127.0.0.1:1");
    let stream = || TaskiqDelivery::redis_stream("redis://127.0.0.1:1");
    let rabbitmq = || TaskiqDelivery::rabbitmq("amqp://127.0.0.1:1");
    for good in [
        list().queue("a"),
        stream().max_length(1),
        rabbitmq().exchange("a").delay_queue("b").queue_by_label(),
    ] {
        assert_eq!(check(&good), Ok(()));
    }
    for (delivery, reason) in [
        (list().queue(""), "the `queue`"),
        (list().max_length(1), "`max_length`"),
        (stream().max_length(0), "`max_length`"),
        (rabbitmq().max_length(1), "`max_length`"),
        (list().exchange("a"), "for RabbitMQ"),
        (stream().queue_by_label(), "for RabbitMQ"),
        (stream().delay_queue("a"), "for RabbitMQ"),
        (rabbitmq().exchange(""), "the `exchange`"),
        (rabbitmq().queue("x".repeat(256)), "255 bytes"),
        (rabbitmq().delay_queue("a\0b"), "the `delay_queue`"),
        (
            TaskiqDelivery::redis_list("http://u:s3cret@127.0.0.1:1"),
            "`rediss://`",
        ),
        (
            TaskiqDelivery::rabbitmq("http://u:s3cret@127.0.0.1:1"),
            "`amqp://",
        ),
    ] {
        let error = check(&delivery).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
        assert!(
            !format!("{error} {delivery:?}").contains("s3cret"),
            "{error}"
        );
    }
}

#[tokio::test]
async fn a_label_that_reorders_a_key_is_reported_once() {
    let tasks = |labels: Value| {
        [labels, json!({})].map(|labels| event(TOPIC, &json!({"name": "a", "labels": labels})))
    };
    let (name, queue) = (unique_name(), rabbitmq::Queue::new().await);
    let rerouted = tasks(json!({"queue_name": queue.name}));
    let prioritized = tasks(json!({"priority": 5}));
    let delayed = tasks(json!({"delay": 60}));

    let list = TaskiqDelivery::redis_list(redis_url()).queue(&name);
    assert_no_warning(&list, &prioritized).await;
    assert_one_warning(&list, &rerouted, &[&name, &queue.name]).await;
    let mut connection = connect(&redis_url()).await.unwrap();
    let delete = redis::Cmd::del(&[&name, &queue.name]);
    delete.exec_async(&mut connection).await.unwrap();

    queue.bind(&name).await;
    let amqp = || TaskiqDelivery::rabbitmq(&rabbitmq::url()).exchange(&name);
    assert_no_warning(&amqp(), &rerouted).await;
    assert_one_warning(&amqp().queue_by_label(), &rerouted, &[&queue.name]).await;
    assert_one_warning(&amqp(), &prioritized, &["priority 5"]).await;
    assert_one_warning(&amqp().delay_queue(&queue.name), &delayed, &[&queue.name]).await;
}
