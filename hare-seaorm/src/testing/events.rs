//! Reads the events that the code under test has written, and provides assertions on them.

use std::fmt;
use std::ops::Deref;

use sea_orm::ConnectionTrait;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::event::tenant::has_template;
use crate::outbox::topics::TopicPattern;
use crate::outbox::{self, CustomEvent, OutboxEntity, OutboxEvent};

/// Returns the events in the built-in outbox, in sequence order.
///
/// To include uncommitted events, pass the transaction that wrote them as `db`.
///
/// If the outbox has subscriptions, `published_at` means only that an event has been dispatched to
/// them. Use [`subscription`](super::subscription) to check its delivery.
///
/// ```
/// # mod loan {
/// #     use hare_seaorm::ChangeCapture;
/// #     use sea_orm::entity::prelude::*;
/// #     #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
/// #     #[sea_orm(table_name = "loan")]
/// #     #[hare(capture(app = "library"))]
/// #     pub struct Model {
/// #         #[sea_orm(primary_key)]
/// #         pub id: i32,
/// #         pub status: String,
/// #     }
/// #     #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
/// #     pub enum Relation {}
/// # }
/// # use sea_orm::{ConnectOptions, ConnectionTrait, Database, DatabaseConnection, DbErr, Schema, Set};
/// # use sea_orm_migration::{MigrationTrait, MigratorTrait};
/// # struct Migrator;
/// # impl MigratorTrait for Migrator {
/// #     fn migrations() -> Vec<Box<dyn MigrationTrait>> {
/// #         hare_seaorm_migration::recommended_migrations()
/// #     }
/// # }
/// # async fn lend(db: &DatabaseConnection) -> Result<loan::Model, DbErr> {
/// #     loan::ActiveModel { status: Set("open".to_owned()), ..Default::default() }.insert(db).await
/// # }
/// use hare_seaorm::testing;
/// use serde_json::json;
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let db = Database::connect(ConnectOptions::new("sqlite::memory:").max_connections(1).to_owned()).await?;
/// # Migrator::up(&db, None).await?;
/// # db.execute(&Schema::new(db.get_database_backend()).create_table_from_entity(loan::Entity)).await?;
/// let loan = lend(&db).await?;
///
/// let events = testing::written(&db).await;
/// events.assert_one("library.loan.inserted", json!({"pk": loan.id, "after": {"status": "open"}}));
/// events.assert_none("mail.*");
/// # Ok(())
/// # }
/// ```
///
/// # Panics
///
/// Panics if the query fails.
#[doc(alias = "assert_enqueued", alias = "enqueued")]
pub async fn written<C: ConnectionTrait>(db: &C) -> Events {
    written_to::<outbox::Entity, C>(db).await
}

/// Like [`written`], but for a custom outbox.
///
/// # Panics
///
/// Panics if the query fails.
pub async fn written_to<E: OutboxEntity, C: ConnectionTrait>(db: &C) -> Events<E::Model> {
    let result = E::find().all(db).await;
    let table = E::default().table_name();
    let mut events =
        result.unwrap_or_else(|error| panic!("cannot read the events in `{table}`: {error}"));
    events.sort_unstable_by_key(OutboxEvent::sequence);
    Events(events)
}

/// A list of events with assertion methods.
///
/// Get one from [`written`], or from a `MemoryDelivery` with `Events::from(delivery.events())`. It
/// dereferences to a slice, so `events.len()` and `events[0].payload` work. A failed assertion
/// prints all of the events.
#[derive(Clone)]
#[must_use]
pub struct Events<M = outbox::Model>(Vec<M>);

impl<M: OutboxEvent> Events<M> {
    /// Asserts that exactly one event matches `topic` and `part`, and returns that event.
    ///
    /// `topic` is an exact topic or a prefix pattern such as `library.*`. `part` is matched against
    /// the payload. At every depth, an object in the payload may have more keys than `part`
    /// specifies. Arrays and other values must be equal. Pass `()` to match any payload.
    ///
    /// # Panics
    ///
    /// Panics if no event matches, or if more than one does.
    #[track_caller]
    pub fn assert_one(&self, topic: &str, part: impl Serialize) -> &M {
        let part = serde_json::to_value(part)
            .unwrap_or_else(|error| panic!("cannot serialise the expected payload: {error}"));
        let mut found = self
            .with_topic(topic)
            .filter(|event| payload_matches(*event, &part));
        let expected = match &part {
            Value::Null => format!("`{topic}`"),
            part => format!("`{topic}` with {part}"),
        };
        match (found.next(), found.count()) {
            (Some(event), 0) => event,
            (None, _) => panic!("expected one event {expected}, found 0 among {self:?}"),
            (Some(_), more) => panic!(
                "expected one event {expected}, found {} among {self:?}",
                more + 1
            ),
        }
    }

    /// Asserts that exactly one event has the topic of `T`, and returns its payload.
    ///
    /// ```
    /// use hare_seaorm::CustomEvent;
    /// use hare_seaorm::testing::{self, Events};
    ///
    /// #[derive(serde::Serialize, serde::Deserialize)]
    /// struct Receipt {
    ///     order_id: i32,
    /// }
    ///
    /// impl CustomEvent for Receipt {
    ///     const TOPIC: &'static str = "mail.receipt";
    /// }
    ///
    /// let events = Events::from(vec![testing::event(Receipt::TOPIC, &Receipt { order_id: 7 })]);
    /// assert_eq!(events.assert_one_of::<Receipt>().order_id, 7);
    /// ```
    ///
    /// # Panics
    ///
    /// Panics if no event has the topic, if more than one does, or if the payload is not a `T`.
    #[track_caller]
    pub fn assert_one_of<T: CustomEvent + DeserializeOwned>(&self) -> T {
        let mut payloads = self.all_of::<T>();
        assert!(
            payloads.len() == 1,
            "expected one event `{}`, found {} among {self:?}",
            T::TOPIC,
            payloads.len()
        );
        payloads.remove(0)
    }

    /// Returns the payloads of the events that have the topic of `T`, in order.
    ///
    /// # Panics
    ///
    /// Panics if one of these payloads is not a `T`.
    #[track_caller]
    pub fn all_of<T: CustomEvent + DeserializeOwned>(&self) -> Vec<T> {
        let mut payloads = Vec::new();
        // A closure would hide the caller's location from the panic.
        for event in self
            .0
            .iter()
            .filter(|event| has_template(event.topic(), T::TOPIC))
        {
            let json = event.payload().as_str();
            match serde_json::from_str(json) {
                Ok(payload) => payloads.push(payload),
                Err(error) => panic!(
                    "the event `{}` with {json} is not a `{}`: {error}",
                    T::TOPIC,
                    std::any::type_name::<T>()
                ),
            }
        }
        payloads
    }

    /// Asserts that no event matches `topic`, an exact topic or a prefix pattern such as `mail.*`.
    ///
    /// # Panics
    ///
    /// Panics if an event matches.
    #[track_caller]
    pub fn assert_none(&self, topic: &str) {
        let found = self.with_topic(topic).count();
        assert!(
            found == 0,
            "expected no event `{topic}`, found {found} among {self:?}"
        );
    }

    /// Returns the topics of the events, in order.
    pub fn topics(&self) -> Vec<&str> {
        self.0.iter().map(OutboxEvent::topic).collect()
    }

    /// Returns the events that match `topic`, an exact topic or a prefix pattern.
    ///
    /// Panics if `topic` is not a valid pattern.
    #[track_caller]
    fn with_topic(&self, topic: &str) -> impl Iterator<Item = &M> {
        let pattern =
            TopicPattern::parse(topic).unwrap_or_else(|problem| panic!("the topic {problem}"));
        self.0
            .iter()
            .filter(move |event| pattern.matches(event.topic()))
    }
}

/// Returns true if the event's payload includes `part`. If `part` is `null`, every payload matches.
fn payload_matches<M: OutboxEvent>(event: &M, part: &Value) -> bool {
    if part.is_null() {
        return true;
    }
    event
        .payload()
        .parse::<Value>()
        .is_ok_and(|payload| includes(&payload, part))
}

/// Returns true if `whole` equals `part`, except that objects in `whole` may have additional keys.
///
/// Arrays must be exactly equal, including any objects inside them.
fn includes(whole: &Value, part: &Value) -> bool {
    match (whole, part) {
        (Value::Object(whole), Value::Object(part)) => part
            .iter()
            .all(|(key, part)| whole.get(key).is_some_and(|whole| includes(whole, part))),
        _ => whole == part,
    }
}

impl<M> From<Vec<M>> for Events<M> {
    fn from(events: Vec<M>) -> Self {
        Self(events)
    }
}

impl<M> Deref for Events<M> {
    type Target = [M];

    fn deref(&self) -> &[M] {
        &self.0
    }
}

/// Prints one line per event. It includes the payloads, because it is meant for tests.
impl<M: OutboxEvent> fmt::Debug for Events<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.len() {
            0 => f.write_str("0 events")?,
            1 => f.write_str("1 event:")?,
            count => write!(f, "{count} events:")?,
        }
        for event in &self.0 {
            write!(f, "\n  {}", event.topic())?;
            if let Some(key) = event.ordering_key() {
                write!(f, " [{key}]")?;
            }
            write!(f, " {}", event.payload().as_str())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::panic::{AssertUnwindSafe, catch_unwind};

    use serde_json::json;

    use super::*;
    use crate::testing::event;

    /// Runs `assertion`, which must panic, and returns the panic message.
    fn panic_message(assertion: impl FnOnce()) -> String {
        let panic = catch_unwind(AssertUnwindSafe(assertion)).unwrap_err();
        *panic.downcast::<String>().unwrap()
    }

    #[test]
    fn an_event_is_found_by_a_part_of_its_payload() {
        let paid = |id: i32| {
            event(
                "shop.paid",
                &json!({"id": id, "by": {"card": [1, 2], "name": "Zoë"}}),
            )
        };
        let events = Events::from(vec![paid(1), paid(2), event("shop.sent", &5)]);
        assert_eq!(events.topics(), ["shop.paid", "shop.paid", "shop.sent"]);
        let found = events.assert_one("shop.paid", json!({"id": 2, "by": {"card": [1, 2]}}));
        assert_eq!(found.id, events[1].id);
        events.assert_one("shop.s*", ());
        events.assert_one("shop.sent", 5);
        events.assert_none("shop");
        for part in [
            json!({"id": 3}),
            json!({"by": {"card": [1]}}),
            json!({"more": null}),
            json!(5),
        ] {
            let message = panic_message(|| _ = events.assert_one("shop.paid", &part));
            assert!(message.starts_with(&format!(
                "expected one event `shop.paid` with {part}, found 0 "
            )));
        }
    }

    #[derive(Debug, PartialEq, serde::Deserialize)]
    struct Paid {
        id: i32,
    }

    impl CustomEvent for Paid {
        const TOPIC: &'static str = "shop.paid";
    }

    #[test]
    fn a_custom_event_is_found_by_its_type() {
        let paid = |id: i32| event("shop.paid", &json!({"id": id}));
        let other = event("shop.paid.late", &5);
        let one = Events::from(vec![other.clone(), paid(1)]);
        assert_eq!(one.assert_one_of::<Paid>(), Paid { id: 1 });

        let two = Events::from(vec![paid(2), paid(1)]);
        assert_eq!(two.all_of::<Paid>(), [Paid { id: 2 }, Paid { id: 1 }]);
        for (events, count) in [(two, 2), (Events::from(vec![other]), 0)] {
            assert_eq!(
                panic_message(|| _ = events.assert_one_of::<Paid>()),
                format!("expected one event `shop.paid`, found {count} among {events:?}")
            );
        }
    }

    #[test]
    fn a_payload_of_another_type_fails_the_assertion() {
        let events = Events::from(vec![event("shop.paid", &json!({"order": 1}))]);
        let message = panic_message(|| _ = events.all_of::<Paid>());
        assert!(
            message.starts_with("the event `shop.paid` with {\"order\":1} is not a `")
                && message.contains("Paid`: missing field `id`"),
            "{message}"
        );
    }

    #[test]
    fn a_failed_assertion_lists_all_events() {
        let mut keyed = event("a.b", &json!({"id": 1}));
        keyed.ordering_key = Some("k".to_owned());
        let events = Events::from(vec![keyed, event("c", &"x")]);
        let listing = "among 2 events:\n  a.b [k] {\"id\":1}\n  c \"x\"";
        let missing = panic_message(|| _ = events.assert_one("c", json!({"id": 2})));
        assert_eq!(
            missing,
            format!("expected one event `c` with {{\"id\":2}}, found 0 {listing}")
        );
        let several = panic_message(|| _ = events.assert_one("*", ()));
        assert_eq!(
            several,
            format!("expected one event `*`, found 2 {listing}")
        );
        let unwanted = panic_message(|| events.assert_none("a*"));
        assert_eq!(
            unwanted,
            format!("expected no event `a*`, found 1 {listing}")
        );
        let none = Events::<outbox::Model>::from(Vec::new());
        assert!(panic_message(|| _ = none.assert_one("a", ())).ends_with("found 0 among 0 events"));
    }
}
