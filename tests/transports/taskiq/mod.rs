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
use hare_seaorm_tests::{Backend, TestDb, on_every_broker, within};
use lapin::message::BasicGetMessage;
use lapin::options::{BasicAckOptions, BasicGetOptions};
use redis::streams::StreamRangeReply;
use sea_orm::{EntityTrait, QueryOrder};
use serde_json::{Value, json};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use crate::headers::{FORWARDED, assert_rejects_pattern, with_mixed_headers};
use crate::rabbitmq;
use crate::redis::url as redis_url;
use crate::redis_server::connect;
use worker::{Broker, Kind, Worker};

const HOUR: Duration = Duration::from_secs(60 * 60);

fn relay(t: &TestDb, broker: &Broker) -> OutboxRelay {
    OutboxRelay::new(t.db.clone(), broker.delivery())
        .topics([TOPIC])
        .poll_interval(HOUR)
}

/// Tells the sequences of events with what became of them: delivered, or given back because nobody
/// could be reached.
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
    let relay = relay(&t, &broker).start().unwrap();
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
        .label("other", [1, 2]);
    let task_id = enqueue_task(&txn, task).await.unwrap().event.id;
    txn.commit().await.unwrap();
    let told = worker.next().await;
    assert!(told.contains("[1180591620717411303424, "), "{told}");
    let mut told: Value = serde_json::from_str(&told).unwrap();
    told["args"][0].take();
    let expected = json!({
        "id": task_id,
        "args": [null, ["é", "\"\n"]],
        "kwargs": {"to": {"a": [null, 1.5]}, "yes": true},
        "labels": {
            "text": ["str", "é 5"], "whole": ["int", -5], "part": ["float", 1.5], "yes": ["bool", true], "no": ["bool", false],
            "raw": ["bytes", [0, 255]], "other": ["str", "[1,2]"],
        },
    });
    assert_eq!(told, expected);

    // Outside of a transaction at once, and by the same key no second time.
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
        [worker.told().await, worker.told().await].map(|task| task["args"].to_string());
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
    assert_eq!(worker.told().await["labels"], json!({"user": ["int", 7]}));
    let forwarding = broker
        .delivery()
        .forward_headers(FORWARDED.into_iter().chain(["user"]));
    forwarding.deliver(&task).await.unwrap();
    let labels = json!({
        "user": ["int", 7], "traceparent": ["str", "00-1"], "hare-outbox-replay": ["str", "true"],
        "hare-outbox-event-id": ["str", task.id], "hare-outbox-topic": ["str", TOPIC],
    });
    assert_eq!(worker.told().await["labels"], labels);
    assert_rejects_pattern(&forwarding.forward_headers(["trace*"]));
}

#[on_every_broker]
async fn tasks_wait_for_a_broker_that_is_away_and_keep_their_order(broker: Broker, t: TestDb) {
    let mut worker = Worker::start(&broker).await;
    let (behind_line, mut line) = broker.behind_line();
    let (outcomes, mut told) = unbounded_channel();
    let relay = relay(&t, &behind_line)
        .observer(Outcomes(outcomes))
        .start()
        .unwrap();
    let mut until =
        async |outcome| within(async { while told.recv().await.unwrap() != outcome {} }).await;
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
        line.open().await;
        for number in numbers {
            assert_eq!(worker.told().await["args"], json!([number]));
        }
        // Else the last one, whose confirmation would be lost, came again.
        until((events[9].event.sequence, true)).await;
        line.cut().await;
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
    same_twice(&waiting(&broker, &broker.queue).await);

    if broker.kind == Kind::RabbitMq {
        let event = enqueue_task(&t.db, task().label("delay", 600.5))
            .await
            .unwrap()
            .event;
        broker.kick(&[&event.id.to_string(), "delayed"]).await;
        delivery.deliver(&event).await.unwrap();
        let delayed = waiting(&broker, &format!("{}.delay", broker.queue)).await;
        same_twice(&delayed);
        assert!(delayed[0].contains("600500"), "{delayed:?}");
    }
}

#[track_caller]
fn same_twice(messages: &[String]) {
    assert_eq!(messages.len(), 2, "{messages:?}");
    assert_eq!(messages[0], messages[1]);
}

/// Takes what waits in a queue, as text that tells all that a worker or a broker sees of it.
async fn waiting(broker: &Broker, queue: &str) -> Vec<String> {
    let text = |body: &[u8], about: String| {
        let body: Value = serde_json::from_slice(body).unwrap();
        format!("{body} {about}")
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
            let about = &delivery.properties;
            messages.push(text(
                &delivery.data,
                format!(
                    "{} {} {:?} {:?} {:?} {:?} {:?}",
                    delivery.exchange,
                    delivery.routing_key,
                    about.headers(),
                    about.delivery_mode(),
                    about.priority(),
                    about.expiration(),
                    about.content_type(),
                ),
            ));
        }
        return messages;
    }
    let mut connection = connect(&broker.url).await.unwrap();
    let mut taken = redis::pipe();
    if broker.kind == Kind::List {
        taken.lrange(queue, 0, -1).del(queue).ignore();
        let (bodies,): (Vec<Vec<u8>>,) = taken.query_async(&mut connection).await.unwrap();
        return bodies
            .iter()
            .map(|body| text(body, String::new()))
            .collect();
    }
    taken.xrange_all(queue).del(queue).ignore();
    let (entries,): (StreamRangeReply,) = taken.query_async(&mut connection).await.unwrap();
    let fields = entries.ids.iter().map(|entry| {
        let names: Vec<_> = entry.map.keys().collect();
        let data: Vec<u8> = entry.get("data").unwrap();
        text(&data, format!("{names:?}"))
    });
    fields.collect()
}

/// The label counts where taskiq's broker reads it.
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
            assert_eq!(waiting(broker, &broker.queue).await.len(), 1);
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
        assert_eq!(waiting(broker, &broker.queue).await.len(), 2);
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
    assert_eq!(worker.told().await["args"], json!(["late"]));
}

#[tokio::test]
async fn what_is_no_task_is_refused_before_anything_is_written() {
    let t = TestDb::new(Backend::Sqlite).await;
    let long = "x".repeat(256);
    for (task, told) in [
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
            matches!(error, Error::Validation { .. }) && error.to_string().contains(told),
            "{error}"
        );
    }
    assert_eq!(t.count("hare_outbox").await, 0);
    // An own outbox takes tasks too.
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
async fn an_event_that_cannot_be_a_task_fails_and_says_why() {
    let broker = Broker::new(Kind::RabbitMq);
    let task = |labels: Value| json!({"name": "tell", "labels": labels});
    for (payload, told) in [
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
            !error.is_unavailable() && text.contains(told) && !text.contains("s3cret"),
            "{text}"
        );
    }
}

#[test]
fn options_that_cannot_work_are_refused() {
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
    for (delivery, told) in [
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
        assert!(error.contains(told), "{error}");
        assert!(
            !format!("{error} {delivery:?}").contains("s3cret"),
            "{error}"
        );
    }
}
