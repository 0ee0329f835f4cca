//! Builds a [`Task`] and stores it in the outbox as an event.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine};
use sea_orm::ConnectionTrait;
use serde::Serialize;

use super::message::BytesLabel;
use crate::error::Error;
use crate::json::{JsonText, to_text};
use crate::outbox::{self, Enqueued, OutboxEntity, OutboxMessage};

/// The topic of task events.
pub const TOPIC: &str = "taskiq";

/// The maximum length of a label name. On RabbitMQ, each label is also sent as a header, and header
/// names have this limit.
const MAX_LABEL_NAME_BYTES: usize = 255;

/// A call to a Python task function, to pass to [`enqueue_task`].
///
/// The builder methods do not fail. An invalid name or value is reported when the task is enqueued,
/// before anything is written.
#[doc(alias = "job", alias = "background job")]
#[derive(Debug, Clone)]
#[must_use]
pub struct Task {
    payload: TaskPayload,
    /// The first validation error, which is returned when the task is converted into a message.
    error: Option<Error>,
}

/// The payload of a task event.
#[derive(Debug, Clone, Default, Serialize)]
struct TaskPayload {
    name: String,
    args: Vec<JsonText>,
    kwargs: BTreeMap<String, JsonText>,
    labels: BTreeMap<String, JsonText>,
}

impl Task {
    /// Creates a call to the named task.
    ///
    /// The name is the module and function, such as `mail.tasks:welcome`, or the task's explicit
    /// `task_name`.
    pub fn new(name: impl Into<String>) -> Self {
        let name = name.into();
        let error = name.is_empty().then(|| {
            Error::validation(
                "the task's name",
                "it is empty; use the task's module and function, such as `mail.tasks:welcome`, or its \
                 `task_name`",
            )
        });
        let payload = TaskPayload {
            name,
            ..TaskPayload::default()
        };
        Self { payload, error }
    }

    /// Adds a positional argument, serialised as JSON.
    pub fn arg(self, value: impl Serialize) -> Self {
        let subject = format!("the argument {}", self.payload.args.len() + 1);
        self.try_update(|payload| {
            payload.args.push(to_json_text(&value, &subject)?);
            Ok(())
        })
    }

    /// Adds a keyword argument. If a name is given twice, the last value is used.
    pub fn kwarg(self, name: impl Into<String>, value: impl Serialize) -> Self {
        let name = name.into();
        self.try_update(|payload| {
            if name.is_empty() {
                return Err(Error::validation(
                    "the name of a keyword argument",
                    "it is empty; use `arg` for a positional argument",
                ));
            }
            let value = to_json_text(&value, &format!("the argument `{name}`"))?;
            payload.kwargs.insert(name, value);
            Ok(())
        })
    }

    /// Adds a label, which brokers, middlewares and the task's `Context` can read.
    ///
    /// Strings, numbers and booleans keep their types. Any other value arrives as a string that
    /// contains its JSON, except for `{"base64": "..."}`, the stored form of
    /// [`label_bytes`](Self::label_bytes). If a name is given twice, the last value is used.
    ///
    /// The labels `queue_name`, `priority` and `delay` affect delivery. See
    /// [`TaskiqDelivery`](super::TaskiqDelivery).
    pub fn label(self, name: impl Into<String>, value: impl Serialize) -> Self {
        let name = name.into();
        self.try_update(|payload| {
            validate_label_name(&name)?;
            let value = to_json_text(&value, &format!("the label `{name}`"))?;
            payload.labels.insert(name, value);
            Ok(())
        })
    }

    /// Adds a label that arrives as `bytes` in Python.
    pub fn label_bytes(self, name: impl Into<String>, value: impl AsRef<[u8]>) -> Self {
        let base64 = BASE64_STANDARD.encode(value);
        self.label(name, BytesLabel { base64 })
    }

    /// Converts the task into an outbox message.
    ///
    /// Use it to set other options on the event, such as an idempotency key, an ordering key or a
    /// delay.
    ///
    /// ```
    /// use hare_seaorm::outbox;
    /// use hare_seaorm::taskiq::Task;
    ///
    /// # async fn write(txn: &impl sea_orm::ConnectionTrait) -> Result<(), hare_seaorm::Error> {
    /// let message = Task::new("mail.tasks:welcome").arg(7).into_message()?;
    /// outbox::enqueue(txn, message.idempotency_key("welcome:7")).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns [`Error::Validation`] if a name is empty, if a label's name has more than 255 bytes
    /// or contains NUL, or if a value cannot be serialised as JSON.
    pub fn into_message(self) -> Result<OutboxMessage, Error> {
        self.into_message_for()
    }

    /// Like [`into_message`](Self::into_message), but for a custom outbox.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`into_message`](Self::into_message).
    pub fn into_message_for<E: OutboxEntity>(self) -> Result<OutboxMessage<E>, Error> {
        match self.error {
            Some(error) => Err(error),
            None => OutboxMessage::for_outbox(TOPIC, &self.payload),
        }
    }

    /// Applies `update` to the payload. If `update` fails, stores the error in `self.error`. Only
    /// the first error is kept.
    fn try_update(mut self, update: impl FnOnce(&mut TaskPayload) -> Result<(), Error>) -> Self {
        if let Err(error) = update(&mut self.payload) {
            self.error.get_or_insert(error);
        }
        self
    }
}

/// Checks that `name` is not empty and is valid as the name of a RabbitMQ header.
fn validate_label_name(name: &str) -> Result<(), Error> {
    let reason = if name.is_empty() {
        "it is empty".to_owned()
    } else if name.len() > MAX_LABEL_NAME_BYTES {
        format!(
            "it has {} bytes; RabbitMQ allows at most {MAX_LABEL_NAME_BYTES}",
            name.len()
        )
    } else if name.contains('\0') {
        "it contains a NUL character, which RabbitMQ does not allow".to_owned()
    } else {
        return Ok(());
    };
    Err(Error::validation("the name of a label", reason))
}

/// Serialises `value` as JSON. `subject` names the value in the validation error.
fn to_json_text(value: &impl Serialize, subject: &str) -> Result<JsonText, Error> {
    let text = to_text(value).map_err(|error| error.into_validation(subject))?;
    Ok(JsonText::from_trusted(text))
}

/// Stores a task in the outbox, as an event with the topic [`TOPIC`].
///
/// In a transaction, the task commits or rolls back with that transaction. On a pool, it commits
/// immediately. The event id is also the task id, which you can use to fetch the task's result.
///
/// This is shorthand for `outbox::enqueue(db, task.into_message()?)`.
///
/// # Errors
///
/// Returns the errors of [`Task::into_message`] and [`outbox::enqueue()`].
///
/// # Cancel safety
///
/// The same as for [`outbox::enqueue()`].
#[doc(alias = "kiq")]
pub async fn enqueue_task<C: ConnectionTrait>(
    db: &C,
    task: Task,
) -> Result<Enqueued<outbox::Model>, Error> {
    outbox::enqueue(db, task.into_message()?).await
}
