//! Enqueues tasks for Python [taskiq](https://taskiq-python.github.io) workers.
//!
//! [`enqueue_task`] stores a task as an event in your transaction. A relay with a
//! [`TaskiqDelivery`] then sends it to the workers' broker.
//!
//! ```no_run
//! use hare_seaorm::taskiq::{Task, enqueue_task};
//! use hare_seaorm::{OutboxRelay, TaskiqDelivery, taskiq};
//!
//! # async fn start(db: sea_orm::DatabaseConnection) -> Result<(), Box<dyn std::error::Error>> {
//! let delivery = TaskiqDelivery::redis_stream("redis://localhost");
//! let relay = OutboxRelay::new(db.clone(), delivery).topics([taskiq::TOPIC]).start().await?;
//!
//! let txn = hare_seaorm::begin(&db).await?;
//! // Write the rows that the task refers to, then enqueue it.
//! let task = Task::new("mail.tasks:welcome").arg(7).kwarg("language", "en").label("max_retries", 3);
//! let task_id = enqueue_task(&txn, task).await?.event.id;
//! txn.commit().await?; // the task is sent only if this commits
//! # let _ = task_id;
//! # relay.stop().await;
//! # Ok(())
//! # }
//! ```
//!
//! The Python side needs no special setup:
//!
//! ```python
//! broker = RedisStreamBroker("redis://localhost", consumer_id="0")
//!
//! @broker.task
//! async def welcome(user_id: int, language: str) -> None: ...
//! ```
//!
//! If the relay also sends other events, use a [`TopicRouter`](crate::TopicRouter) with a route for
//! [`TOPIC`].
//!
//! # Event format
//!
//! The payload is an object with the members `name`, `args` (an array), `kwargs` and `labels`
//! (objects). Only `name` is required, so any program can write a task. The event id becomes the
//! task id. Arguments are sent as JSON, byte for byte. If the Python function has type hints,
//! pydantic converts the arguments to those types.
//!
//! Labels keep their types:
//!
//! | Value in the payload | Python type |
//! |---|---|
//! | String, number or boolean | `str`, `int` or `float`, `bool` |
//! | `{"base64": "AP8="}`, from [`Task::label_bytes`] | `bytes` |
//! | Any other object, an array or `null` | `str` that contains the JSON |
//!
//! A task's [ordering key](crate::delivery::HeaderNames::ordering_key) is sent as the label
//! `hare-outbox-ordering-key`. By default, the event's headers are not sent. To send some of them
//! as labels, use [`TaskiqDelivery::forward_headers`].
//!
//! # Guarantees
//!
//! A task reaches the broker at least once. A duplicate has the same task id. Tasks with the same
//! ordering key reach the broker in order. To also execute them in order, use a single worker that
//! runs one task at a time (`taskiq worker --workers 1 --max-async-tasks 1`).
//!
//! Once the broker has a task, the guarantees are taskiq's. They depend on the broker:
//!
//! | Broker | If a worker crashes, its running tasks are |
//! |---|---|
//! | `ListQueueBroker` | Lost |
//! | `AioPikaBroker` | Redelivered to another worker immediately |
//! | `RedisStreamBroker` | Redelivered after ten minutes (`idle_timeout`), once another task arrives |

mod delivery;
mod message;
mod task;

pub use delivery::TaskiqDelivery;
pub use task::{TOPIC, Task, enqueue_task};
