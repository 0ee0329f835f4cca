//! The tenant of a custom event, and the consumers that see it.

use std::sync::{Arc, Mutex};

use hare_seaorm::capture::{ContextHeaders, with_context};
use hare_seaorm::feed::Pulled;
use hare_seaorm::outbox::{self, OutboxEvent, TENANT_HEADER};
use hare_seaorm::{
    Connection, CustomEvent, DeliveryError, EntityChange, Error, FailedEvent, LiveFeed,
    OutboxMessage, ReceivedEvent, Subscription, TenantTopics, testing,
};
use hare_seaorm_tests::subscriptions::{
    HOUR, assert_error, dead_letters_of, empty_relay, flush, permanent, relay_of,
};
use hare_seaorm_tests::{TestDb, logs, on_backends, on_every_backend};
use serde_json::json;

use super::{Charge, Mart, Paid, charge, doc, enqueue, new_doc, org, paid, writer};

/// Returns the topic and the tenant of each event.
async fn described(t: &TestDb) -> Vec<String> {
    let describe = |event: outbox::Model| {
        let tenant = event.tenant::<String>().unwrap();
        format!("{} {}", event.topic, tenant.as_deref().unwrap_or("-"))
    };
    t.outbox().await.into_iter().map(describe).collect()
}

#[on_every_backend]
async fn a_message_has_its_own_tenant_or_that_of_its_request(t: Mart) {
    let request = ContextHeaders::new().tenant("a.b").unwrap();
    let writes = async {
        for message in [
            charge(""),
            paid(""),
            paid("").tenant(7),
            paid("").tenant(None::<i32>),
            charge("").tenant(None::<i32>),
            charge("").header(TENANT_HEADER, "copied").unwrap(),
        ] {
            enqueue(&t, message).await;
        }
        new_doc(1, "own").insert(&writer(&t)).await.unwrap();
        let (id, body) = (sea_orm::Set(1), sea_orm::Set(String::new()));
        let shared = org::ActiveModel { id, body };
        shared.insert(&writer(&t)).await.unwrap();
    };
    let request = request.header("user", "ada").unwrap();
    with_context(request, Box::pin(writes)).await;
    let expected = [
        "payment.charge a.b",
        "public.a%2Eb.paid a.b",
        "public.7.paid 7",
        "public.~none.paid -",
        "payment.charge -",
        "payment.charge a.b",
        "mart.doc.own.inserted own",
        "mart.org.inserted -",
    ];
    assert_eq!(described(&t).await, expected);
    let headers = t.outbox().await.remove(6).headers;
    let expected = r#"{"hare-outbox-tenant":"own","user":"ada"}"#;
    assert_eq!(headers.as_str(), expected);

    let refused = async |message| outbox::enqueue(&t.db, message).await;
    assert_error(refused(paid("")).await, &["call `tenant`"]);
    assert_error(refused(paid("").tenant("a ")).await, &["`a `", "trim it"]);
    assert_error(Charge::tenant_topic(7), &["add `{tenant}`"]);
}

#[on_backends(postgres, sqlite)]
async fn a_handlers_events_get_the_tenant_of_their_cause(t: Mart) {
    async fn bill(db: Connection, _: EntityChange<doc::Entity>) -> Result<(), Error> {
        outbox::enqueue(&db, charge("")).await.map(drop)
    }
    async fn pay(db: Connection, _: ReceivedEvent<Charge>) -> Result<(), Error> {
        outbox::enqueue(&db, paid("").delay(HOUR)).await.map(drop)
    }
    let relay = empty_relay(&t.db)
        .subscribe(Subscription::with_state("bill", writer(&t), bill))
        .subscribe(Subscription::with_state("pay", writer(&t), pay).forward_headers(["user"]));
    let other = ContextHeaders::new().tenant("flusher").unwrap();
    new_doc(1, "a").insert(&writer(&t)).await.unwrap();
    with_context(other, testing::flush(&relay)).await;
    // A change of 0.2.0 has no header.
    new_doc(2, "b").insert(&writer(&t)).await.unwrap();
    t.execute("UPDATE hare_outbox SET headers = '{}' WHERE topic = 'mart.doc.b.inserted'")
        .await;
    testing::flush(&relay).await;
    let expected = [
        "mart.doc.a.inserted a",
        "payment.charge a",
        "public.a.paid a",
        "mart.doc.b.inserted -",
        "payment.charge b",
        "public.b.paid b",
    ];
    assert_eq!(described(&t).await, expected);
}

#[on_backends(sqlite)]
async fn an_event_inherits_no_tenant_that_may_be_another_than_its_own(t: TestDb) {
    async fn pay_out(db: Connection, _: Vec<ReceivedEvent<Charge>>) -> Result<(), Error> {
        let payout = TenantTopics::new("seller", 9)?.topic("payout")?;
        let messages = [&payout, "sum"].map(|topic| OutboxMessage::new(topic, &1).unwrap());
        outbox::enqueue_many(&db, messages).await.map(drop)
    }
    let relay = empty_relay(&t.db).subscribe(Subscription::with_state("pay", writer(&t), pay_out));
    for (tenants, expected) in [
        ([9, 9], ["seller.9.payout 9", "sum 9"]),
        ([7, 7], ["seller.9.payout -", "sum 7"]),
        ([7, 9], ["seller.9.payout -", "sum -"]),
    ] {
        let charges = tenants.map(|tenant| charge("").tenant(tenant));
        outbox::enqueue_many(&t.db, charges).await.unwrap();
        testing::flush(&relay).await;
        let events = described(&t).await;
        assert_eq!(events[events.len() - 2..], expected);
    }
}

#[on_backends(postgres, sqlite)]
async fn subscriptions_pulls_and_typed_handlers_see_the_tenant(t: TestDb) {
    type Seen = Arc<Mutex<Vec<Option<String>>>>;
    async fn record(state: (Seen, Connection), event: ReceivedEvent<Paid>) -> Result<(), Error> {
        state.0.lock().unwrap().push(event.tenant()?);
        assert_eq!(event.tenant::<i32>().is_err(), event.email == "text");
        outbox::enqueue(&state.1, charge("")).await.map(drop)
    }
    let (seen, own) = (Seen::default(), Paid::tenant_topic("a.b").unwrap());
    let (relay, endpoint) = relay_of(&t, "endpoint", &[&own]);
    let typed = Subscription::with_state("all", (seen.clone(), writer(&t)), record);
    let relay = relay.subscribe(typed);
    let feed = LiveFeed::new(t.db.clone());
    let Pulled::Reload { position, .. } = feed.pull("", [&own], 10).await.unwrap() else {
        panic!("the empty position did not reload");
    };

    let untyped = |topic: &str| OutboxMessage::new(topic, &json!({"email": ""})).unwrap();
    let of_8 = TenantTopics::new("public", 8).unwrap();
    for message in [
        paid("text").tenant("a.b"),
        untyped(&of_8.topic("paid").unwrap()),
        untyped(&of_8.topic("refunded").unwrap()),
        untyped("public.paid"),
    ] {
        enqueue(&t, message.ordering_key("k")).await;
    }
    testing::flush(&relay).await;
    let tenants = [Some("a.b".to_owned()), Some("8".to_owned()), None];
    assert_eq!(*seen.lock().unwrap(), tenants);
    let effects = ["payment.charge a.b", "payment.charge 8", "payment.charge -"];
    assert_eq!(described(&t).await[4..], effects);
    assert_eq!(endpoint.topics(), [&*own]);
    let pulled = feed.pull(&position, [&own], 10).await.unwrap();
    assert!(matches!(pulled, Pulled::Events { events, .. } if events.len() == 1));
    assert_eq!(testing::written(&t.db).await.all_of::<Paid>().len(), 3);
}

#[on_every_backend]
async fn a_key_of_another_tenant_is_an_error(t: TestDb) {
    let once = |tenant: Option<i32>, key| charge("").tenant(tenant).idempotency_key(key);
    let later = |tenant: Option<i32>, key| charge("").tenant(tenant).delay(HOUR).schedule_key(key);
    let write = async |message| outbox::enqueue(&t.db, message).await;
    for (kind, message) in [
        ("idempotency", &once as &dyn Fn(_, _) -> _),
        ("schedule", &later),
    ] {
        let expected = [&format!("{kind} key belongs to an event of another tenant")[..]];
        write(message(Some(1), "a")).await.unwrap();
        assert_error(write(message(Some(10), "a")).await, &expected);
        let batch = [message(Some(1), "b"), message(Some(10), "b")];
        assert_error(outbox::enqueue_many(&t.db, batch).await, &expected);
        // An event without a tenant may be the same one, from an older version.
        for tenant in [Some(1), None, Some(1)] {
            write(message(tenant, "a")).await.unwrap();
        }
    }
    assert_eq!(described(&t).await, ["payment.charge 1"; 2]);
}

#[on_backends(postgres, sqlite)]
async fn a_failure_handler_gets_each_topic_of_its_type_with_the_tenant(t: TestDb) {
    async fn refuse(_: ReceivedEvent<Charge>) -> Result<(), DeliveryError> {
        Err(permanent())
    }
    async fn undo(db: Connection, failed: FailedEvent<ReceivedEvent<Charge>>) -> Result<(), Error> {
        let undone = OutboxMessage::new("undone", &failed.event().tenant::<i32>()?)?;
        outbox::enqueue(&db, undone).await.map(drop)
    }
    let topics = ["received.payment.charge", "refund.payment.charge"];
    let payments = || Subscription::typed("payments", refuse).topics(topics);
    let unpaid = || {
        let unpaid = Subscription::with_state("unpaid", writer(&t), undo);
        unpaid.failures_of(["payments"]).max_delivery_attempts(1)
    };
    let write = async || {
        for topic in topics {
            let message = OutboxMessage::new(topic, &json!({"email": ""})).unwrap();
            enqueue(&t, message.tenant(7)).await;
        }
    };
    let relay = empty_relay(&t.db).subscribe(payments()).subscribe(unpaid());
    write().await;
    flush(&relay).await;
    let failures = ["hare.failed.payments 7"; 2];
    assert_eq!(
        described(&t).await[2..],
        [failures, ["undone 7"; 2]].concat()
    );

    // Another process cannot know what `payments` takes, unless the topic shows it.
    write().await;
    flush(&empty_relay(&t.db).subscribe(payments())).await;
    flush(&empty_relay(&t.db).subscribe(unpaid())).await;
    assert_eq!(t.count("hare_outbox WHERE topic = 'undone'").await, 3);
    let error = dead_letters_of(&t, "unpaid").await.remove(0).last_error;
    assert!(
        error
            .unwrap()
            .contains("has the topic `refund.payment.charge`")
    );
}

#[on_backends(sqlite)]
async fn topics_without_a_subscription_are_logged_once_for_all_tenants(t: Mart) {
    logs::listen();
    let (relay, _) = relay_of(&t, "other", &["other"]);
    for (id, tenant) in [(1, "a"), (2, "b")] {
        let doc = new_doc(id, tenant).insert(&writer(&t)).await.unwrap();
        doc.delete(&writer(&t)).await.unwrap();
        enqueue(&t, paid("").tenant(id)).await;
    }
    flush(&relay).await;
    assert_eq!(logs::take_own("hare.topic_unsubscribed").len(), 2);
}
