//! What a relay relies on in a delivery, as tests: see [`delivery_contract!`](crate::delivery_contract).

use std::collections::BTreeSet;
use std::time::Duration;

use itertools::Itertools;

use super::{event, json, soon};
use crate::delivery::{BatchLimits, DeliveryError, HeaderNames, OutboxDelivery, Receipt};
use crate::json::JsonText;
use crate::outbox;

/// One event as a receiver got it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Arrived {
    /// What the transport keeps an order by, if it has that.
    pub key: Option<String>,
    /// Names with their values; more of them than the event's own do no harm.
    pub headers: Vec<(String, String)>,
    /// The payload.
    pub body: String,
}

impl Arrived {
    /// The value of a header, whatever the case of its name.
    ///
    /// # Panics
    /// If it is there more than once.
    pub fn header(&self, name: &str) -> Option<&str> {
        let is_named = |(known, _): &&(String, String)| known.eq_ignore_ascii_case(name);
        match self.headers.iter().filter(is_named).at_most_one() {
            Ok(found) => found.map(|(_, value)| value.as_str()),
            Err(_) => panic!("the header `{name}` arrived more than once"),
        }
    }
}

/// A delivery and the receiver behind it.
#[async_trait::async_trait]
pub trait TestedDelivery: Send + Sync {
    /// The delivery.
    type Delivery: OutboxDelivery;

    /// Whether ordering keys reach the receiver.
    const HAS_KEYS: bool = true;

    /// The delivery, always to the same receiver, which has nothing yet when the test begins.
    fn delivery(&self) -> &Self::Delivery;

    /// Waits for the next event that arrives, in the order in which the receiver has them.
    async fn next(&self) -> Arrived;

    /// An event that the receiver refuses, while it takes others; `None` if there is none.
    fn refused(&self) -> Option<outbox::Model> {
        None
    }
}

/// Makes tests of a delivery: `delivery_contract!(name, make)`, where `make` is an async function without arguments that gives a
/// [`TestedDelivery`] with a receiver of its own. Needs tokio with `macros` and `rt-multi-thread`.
///
/// ```
/// use hare_seaorm::testing::deliveries::{Arrived, TestedDelivery};
/// use hare_seaorm::{CallableDelivery, OutboxDelivery, outbox};
/// use tokio::sync::{Mutex, mpsc};
///
/// struct Tested<D> {
///     delivery: D,
///     arrived: Mutex<mpsc::UnboundedReceiver<Arrived>>,
/// }
///
/// #[async_trait::async_trait]
/// impl<D: OutboxDelivery> TestedDelivery for Tested<D> {
///     type Delivery = D;
///     fn delivery(&self) -> &D {
///         &self.delivery
///     }
///     async fn next(&self) -> Arrived {
///         self.arrived.lock().await.recv().await.expect("the delivery is there")
///     }
/// }
///
/// async fn make() -> impl TestedDelivery {
///     let (sender, arrived) = mpsc::unbounded_channel();
///     let names = hare_seaorm::delivery::HeaderNames::default();
///     let delivery = CallableDelivery::new(move |event: outbox::Model| {
///         let sent = names.headers_of(&event).map(|headers| {
///             let key = event.ordering_key.clone();
///             sender.send(Arrived { key, headers, body: event.payload.as_str().to_owned() })
///         });
///         async move { sent?.map_err(hare_seaorm::delivery::DeliveryError::failed) }
///     });
///     Tested { delivery, arrived: Mutex::new(arrived) }
/// }
///
/// hare_seaorm::delivery_contract!(a_function, make);
/// # fn main() {}
/// ```
#[macro_export]
macro_rules! delivery_contract {
    ($name:ident, $make:expr) => {
        $crate::__contract! { $name, $make, deliveries:
            a_payload_arrives_to_the_letter
            headers_arrive_as_texts_and_the_librarys_win
            an_ordering_key_arrives
            events_sent_one_after_the_other_arrive_in_order
            a_batch_arrives_whole_and_is_answered_in_place
            a_refused_event_fails_alone
            closed_it_is_opened_by_its_next_use
        }
    };
}

type Answer = Result<Receipt, DeliveryError>;

async fn send(tested: &impl TestedDelivery, event: &outbox::Model) {
    let sent = soon("a delivery", tested.delivery().deliver(event)).await;
    sent.unwrap_or_else(|error| panic!("the event was not delivered: {error}"));
}

async fn send_all(tested: &impl TestedDelivery, events: &[outbox::Model]) -> Vec<Answer> {
    let limits = BatchLimits::new(10, Duration::from_secs(30));
    let answers = soon("a batch", tested.delivery().deliver_batch(events, limits)).await;
    assert_eq!(answers.len(), events.len(), "there is one answer for each event");
    answers
}

async fn next(tested: &impl TestedDelivery) -> Arrived {
    soon("the next event at the receiver", tested.next()).await
}

fn with_key(number: usize, key: &str) -> outbox::Model {
    let mut event = event("contract.numbered", &number);
    event.ordering_key = Some(key.to_owned());
    event
}

/// The body is the payload as it was written: no digit, space or order of names is lost.
pub async fn a_payload_arrives_to_the_letter(tested: impl TestedDelivery) {
    const ODD: &str = r#"{"b": 0.1000, "a":1180591620717411303424,"é😀":"\"\\\n","b":[]}"#;
    let mut event = event("contract.odd", "");
    event.payload = JsonText::from_text(ODD).unwrap_or_else(|error| panic!("{error}"));
    send(&tested, &event).await;
    assert_eq!(next(&tested).await.body, ODD);
}

/// Texts as they are, other values as JSON; the event's id and topic cannot be forged by a header of its own.
pub async fn headers_arrive_as_texts_and_the_librarys_win(tested: impl TestedDelivery) {
    let mut event = event("contract.with.headers", &1);
    event.idempotency_key = Some("once".to_owned());
    event.headers = json(&serde_json::json!({
        "x-text": "as it is", "x-number": 2, "x-yes": true, "x-nothing": null, "x-list": [1, 2], "x-other": "é",
        "hare-outbox-event-id": "forged", "Hare-Outbox-Topic": "forged",
    }));
    send(&tested, &event).await;
    let arrived = next(&tested).await;
    let names = HeaderNames::default();
    for (name, value) in [
        ("x-text", "as it is"),
        ("x-number", "2"),
        ("x-yes", "true"),
        ("x-nothing", "null"),
        ("x-list", "[1, 2]"),
        ("x-other", "é"),
        (&names.event_id(), &event.id.to_string()),
        (&names.topic(), &event.topic),
        (&names.idempotency_key(), "once"),
    ] {
        assert_eq!(arrived.header(name), Some(value), "the header `{name}`");
    }
}

/// With the event if it has one, and only then.
pub async fn an_ordering_key_arrives(tested: impl TestedDelivery) {
    send(&tested, &with_key(1, "order:é")).await;
    send(&tested, &event("contract.without.key", &2)).await;
    let keys = [next(&tested).await.key, next(&tested).await.key];
    let wanted = has_keys(&tested).then(|| "order:é".to_owned());
    assert_eq!(keys, [wanted, None]);
}

fn has_keys<T: TestedDelivery>(_: &T) -> bool {
    T::HAS_KEYS
}

/// An event is at the receiver when its delivery has answered.
pub async fn events_sent_one_after_the_other_arrive_in_order(tested: impl TestedDelivery) {
    for number in 0..20 {
        send(&tested, &with_key(number, "one")).await;
    }
    for number in 0..20 {
        assert_eq!(next(&tested).await.body, number.to_string());
    }
}

/// Each event once.
pub async fn a_batch_arrives_whole_and_is_answered_in_place(tested: impl TestedDelivery) {
    assert!(send_all(&tested, &[]).await.is_empty());
    let events: Vec<_> = (0..50)
        .map(|number| with_key(number, &number.to_string()))
        .collect();
    for (event, answer) in events.iter().zip(send_all(&tested, &events).await) {
        assert!(
            answer.is_ok(),
            "the event {:?}: {answer:?}",
            event.payload.as_str()
        );
    }
    let mut bodies = BTreeSet::new();
    for _ in &events {
        bodies.insert(next(&tested).await.body);
    }
    assert_eq!(bodies, (0..50).map(|number: usize| number.to_string()).collect());
}

/// The others of its batch arrive, and it counts as a failure of its own, not of the receiver.
pub async fn a_refused_event_fails_alone(tested: impl TestedDelivery) {
    let Some(refused) = tested.refused() else { return };
    let events = [with_key(1, "a"), refused, with_key(3, "c")];
    let answers = send_all(&tested, &events).await;
    assert!(answers[0].is_ok() && answers[2].is_ok(), "{answers:?}");
    assert!(
        answers[1].as_ref().is_err_and(|error| !error.is_unavailable()),
        "{answers:?}"
    );
    let arrived = BTreeSet::from([next(&tested).await.body, next(&tested).await.body]);
    assert_eq!(arrived, BTreeSet::from(["1", "3"].map(str::to_owned)));
}

/// A relay that stops closes its delivery; one that starts again uses it.
pub async fn closed_it_is_opened_by_its_next_use(tested: impl TestedDelivery) {
    for number in 0..2 {
        send(&tested, &with_key(number, "one")).await;
        assert_eq!(next(&tested).await.body, number.to_string());
        for _ in 0..2 {
            let closed = soon("the end of a delivery", tested.delivery().close()).await;
            assert!(closed.is_ok(), "{closed:?}");
        }
    }
}
