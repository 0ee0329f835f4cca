//! Runs the delivery contract with its events converted to tasks. The payload becomes the
//! positional argument, the ordering key a keyword argument, and the headers become labels.

use std::collections::BTreeMap;

use hare_seaorm::delivery::{BatchLimits, DeliveryError, HeaderNames, Receipt};
use hare_seaorm::json::JsonText;
use hare_seaorm::testing::deliveries::{Arrived, TestedDelivery};
use hare_seaorm::testing::event;
use hare_seaorm::{OutboxDelivery, TaskiqDelivery, delivery_contract, outbox};
use hare_seaorm_tests::unique_name;
use redis::aio::MultiplexedConnection;
use redis::streams::StreamReadReply;
use redis::{AsyncCommands, FromRedisValue};
use serde::Deserialize;
use serde_json::value::RawValue;
use tokio::sync::Mutex;

use super::worker::{Broker, Kind};
use crate::rabbitmq::Queue;
use crate::redis::url;
use crate::redis_server::connect;

struct AsTasks(TaskiqDelivery);

fn task(event: &outbox::Model) -> outbox::Model {
    let json = |value: JsonText| value.into_string();
    let headers: BTreeMap<_, _> = HeaderNames::default()
        .headers_of(event)
        .unwrap()
        .into_iter()
        .collect();
    let payload = format!(
        r#"{{"name":"contract","args":[{}],"kwargs":{{"key":{}}},"labels":{}}}"#,
        event.payload.as_str(),
        json(JsonText::of(&event.ordering_key).unwrap()),
        json(JsonText::of(&headers).unwrap()),
    );
    let mut task = event.clone();
    task.payload = JsonText::from_text(payload).unwrap();
    task
}

#[async_trait::async_trait]
impl OutboxDelivery for AsTasks {
    async fn deliver(&self, event: &outbox::Model) -> Result<Receipt, DeliveryError> {
        self.0.deliver(&task(event)).await
    }

    async fn deliver_batch(
        &self,
        events: &[outbox::Model],
        limits: BatchLimits,
    ) -> Vec<Result<Receipt, DeliveryError>> {
        let tasks: Vec<_> = events.iter().map(task).collect();
        self.0.deliver_batch(&tasks, limits).await
    }

    async fn close(&self) -> Result<(), DeliveryError> {
        OutboxDelivery::<outbox::Model>::close(&self.0).await
    }
}

/// The fields of a taskiq message that the tests read.
#[derive(Deserialize)]
struct Message {
    args: [Box<RawValue>; 1],
    kwargs: BTreeMap<String, Option<String>>,
    labels: BTreeMap<String, String>,
}

/// The consumer of the queue.
enum Receiver {
    List(MultiplexedConnection),
    /// The string is the id of the last entry that was read.
    Stream(MultiplexedConnection, String),
    RabbitMq(Box<Queue>),
}

struct Tested {
    delivery: AsTasks,
    queue: String,
    receiver: Mutex<Receiver>,
    refused: outbox::Model,
}

#[async_trait::async_trait]
impl TestedDelivery for Tested {
    type Delivery = AsTasks;

    fn delivery(&self) -> &AsTasks {
        &self.delivery
    }

    async fn next(&self) -> Arrived {
        let body = match &mut *self.receiver.lock().await {
            Receiver::List(connection) => {
                let taken: Option<(String, Vec<u8>)> =
                    connection.brpop(&self.queue, 30.0).await.unwrap();
                taken.expect("a task").1
            }
            Receiver::Stream(connection, last) => {
                let mut read = redis::cmd("XREAD");
                read.arg("COUNT").arg(1).arg("BLOCK").arg(30_000);
                read.arg("STREAMS").arg(&self.queue).arg(&*last);
                let reply: Option<StreamReadReply> = read.query_async(connection).await.unwrap();
                let entry = reply.expect("a task").keys.remove(0).ids.remove(0);
                last.clone_from(&entry.id);
                let _: bool = connection.expire(&self.queue, 600).await.unwrap();
                Vec::from_redis_value_ref(&entry.map["data"]).unwrap()
            }
            Receiver::RabbitMq(queue) => queue.next().await.data,
        };
        let Message {
            args: [payload],
            mut kwargs,
            labels,
        } = serde_json::from_slice(&body).unwrap();
        Arrived {
            key: kwargs.remove("key").unwrap(),
            headers: labels.into_iter().collect(),
            body: payload.get().to_owned(),
        }
    }

    fn refused(&self) -> Option<outbox::Model> {
        Some(self.refused.clone())
    }
}

/// Returns an event with one header.
fn labelled(name: &str, value: &str) -> outbox::Model {
    let mut event = event("contract.refused", &2);
    event.headers = JsonText::of(&BTreeMap::from([(name, value)])).unwrap();
    event
}

async fn on_redis(kind: Kind) -> Tested {
    let broker = Broker::new(kind);
    let mut connection = connect(&url()).await.unwrap();
    // A string key, to which Redis can add neither list items nor stream entries.
    let text = unique_name();
    let _: () = connection.set_ex(&text, 1, 600).await.unwrap();
    Tested {
        delivery: AsTasks(broker.delivery()),
        queue: broker.queue,
        receiver: Mutex::new(if kind == Kind::List {
            Receiver::List(connection)
        } else {
            Receiver::Stream(connection, "0".to_owned())
        }),
        refused: labelled("queue_name", &text),
    }
}

async fn redis_list() -> impl TestedDelivery {
    on_redis(Kind::List).await
}

async fn redis_stream() -> impl TestedDelivery {
    on_redis(Kind::Stream).await
}

async fn rabbitmq() -> impl TestedDelivery {
    let (broker, queue) = (Broker::new(Kind::RabbitMq), Queue::new().await);
    queue.bind(&broker.queue).await;
    Tested {
        delivery: AsTasks(broker.delivery()),
        queue: broker.queue,
        receiver: Mutex::new(Receiver::RabbitMq(Box::new(queue))),
        refused: labelled("x-long", &"x".repeat(200_000)),
    }
}

delivery_contract!(through_a_list, redis_list);
delivery_contract!(through_a_stream, redis_stream);
delivery_contract!(through_rabbitmq, rabbitmq);
