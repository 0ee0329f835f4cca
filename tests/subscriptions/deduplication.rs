//! The ids by which a broker deduplicates the messages of subscriptions.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use hare_seaorm::delivery::{DeliveryError, OutboxDelivery, deduplication_id};
use hare_seaorm::outbox::Model;
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm::{CallableDelivery, MemoryDelivery, OutboxRelay, Subscription, TopicRouter};
use hare_seaorm_tests::bench::{message, write, write_messages};
use hare_seaorm_tests::subscriptions::{admin, empty_relay, flush, permanent};
use hare_seaorm_tests::{TestDb, on_backends, within};
use uuid::Uuid;

/// The deduplication ids of the events that some deliveries have got, in order.
#[derive(Clone, Default)]
struct Ids(Arc<Mutex<Vec<String>>>);

impl Ids {
    fn delivery(&self, result: fn() -> Result<(), DeliveryError>) -> impl OutboxDelivery + use<> {
        let ids = self.clone();
        CallableDelivery::new(move |event: Model| {
            ids.0.lock().unwrap().push(deduplication_id(&event));
            async move { result() }
        })
    }

    fn take(&self) -> Vec<String> {
        std::mem::take(&mut self.0.lock().unwrap())
    }
}

#[on_backends(sqlite)]
async fn ids_differ_behind_a_router_and_an_allow_list_whatever_the_name(t: TestDb) {
    let ids = Ids::default();
    let router = TopicRouter::new()
        .route("a", ids.delivery(|| Ok(())))
        .default_route(MemoryDelivery::new());
    let filtered = Subscription::new("partner", ids.delivery(|| Ok(()))).forward_headers(["user"]);
    let relay = empty_relay(&t.db)
        .subscribe(Subscription::new("é ".repeat(99) + "é", router))
        .subscribe(filtered);
    // An application can copy this header from a replayed event.
    let copied = message("a").header("hare-outbox-replay-id", &Uuid::now_v7());
    for event in [message("a"), copied.unwrap()] {
        write_messages(&t, [event]).await;
        flush(&relay).await;
        let [first, second] = ids.take().try_into().unwrap();
        assert_ne!(first, second);
        let is_valid = |id: &str| id.len() <= 73 && id.chars().all(|c| c.is_ascii_graphic());
        assert!(is_valid(&first) && is_valid(&second), "{first} {second}");
    }
}

#[on_backends(sqlite)]
async fn ids_differ_if_a_delivery_computes_them_in_a_spawned_task(t: TestDb) {
    let ids = Ids::default();
    let spawning = |name: &str| {
        let ids = ids.clone();
        let send = move |event: Model| {
            let ids = ids.clone();
            tokio::spawn(async move { ids.0.lock().unwrap().push(deduplication_id(&event)) })
        };
        Subscription::new(name, CallableDelivery::new(send))
    };
    let relay = empty_relay(&t.db).subscribe(spawning("billing"));
    write(&t, "a", None).await;
    flush(&relay.subscribe(spawning("search"))).await;
    let [first, second] = ids.take().try_into().unwrap();
    assert_ne!(first, second);
}

#[on_backends(sqlite)]
async fn a_direct_relay_uses_the_event_id_and_a_replay_keeps_its_own(t: TestDb) {
    let ids = Ids::default();
    write(&t, "a", None).await;
    let relay = OutboxRelay::new(t.db.clone(), ids.delivery(|| Ok(())));
    flush(&relay).await;
    let event_id = t.outbox().await[0].id.to_string();
    assert_eq!(ids.take(), [event_id.as_str()]);

    let failing = ids.delivery(|| Err(DeliveryError::failed("no")));
    let relay = OutboxRelay::new(t.db.clone(), failing).retry_base(Duration::ZERO);
    let relay = relay.max_delivery_attempts(2);
    relay.replay().to_another_receiver().await.unwrap_err();
    let [first, retried] = ids.take().try_into().unwrap();
    assert!(first.starts_with(&format!("{event_id}:")), "{first}");
    assert_eq!(first, retried);
}

#[on_backends(sqlite)]
async fn a_retried_dead_letter_keeps_its_id_in_another_relay(t: TestDb) {
    let ids = Ids::default();
    let refusing = || {
        let delivery = ids.delivery(|| Err(permanent()));
        empty_relay(&t.db).subscribe(Subscription::new("mail", delivery))
    };
    write(&t, "a", None).await;
    flush(&refusing()).await;
    let mail = admin(&t).subscription("mail").await.unwrap();
    let all = DeadLetterFilter::all();
    assert_eq!(mail.dead_letters().retry(&all).await.unwrap(), 1);
    flush(&refusing()).await;
    let [first, second] = ids.take().try_into().unwrap();
    assert_eq!(first, second);
}

// A broker would otherwise drop the repeat, and the key would end on the outdated event.
#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_event_that_a_catch_up_repeats_gets_a_new_id(t: TestDb) {
    let ids = Ids::default();
    let relay_of = |topic: &str| {
        let mail = Subscription::new("mail", ids.delivery(|| Ok(())));
        empty_relay(&t.db).subscribe(mail.topics([topic]))
    };
    write(&t, "missed", Some("k")).await;
    flush(&relay_of("had")).await;
    let relay = relay_of("*");
    relay.register_subscriptions().await.unwrap();
    write(&t, "had", Some("k")).await;
    flush(&relay).await;

    let admin = admin(&t);
    let catch_up = admin.catch_up_subscription("mail", ["missed"]);
    within(catch_up.include_outdated().into_future())
        .await
        .unwrap();
    flush(&relay).await;
    let [first, _missed, repeated] = ids.take().try_into().unwrap();
    assert_eq!(first[..36], repeated[..36], "the event ids differ");
    assert_ne!(first, repeated);
}
