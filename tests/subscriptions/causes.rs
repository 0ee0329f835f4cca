//! The causes of the events that handlers write, and loops.

use std::collections::BTreeMap;

use hare_seaorm::capture::{ContextHeaders, with_context};
use hare_seaorm::delivery::{BatchLimits, DeliveryError, Receipt};
use hare_seaorm::outbox::{self, Model};
use hare_seaorm::relay::{CAUSE_DEPTH_HEADER, CAUSE_ID_HEADER, DeadLetterFilter};
use hare_seaorm::testing::TestClock;
use hare_seaorm::{CallableDelivery, MemoryDelivery, OutboxDelivery, OutboxMessage, Subscription};
use hare_seaorm_tests::bench::{MINUTE, message, relay, set, write_messages};
use hare_seaorm_tests::shop::widget::{after, portable};
use hare_seaorm_tests::subscriptions::{
    HOUR, admin, assert_error, dead_letters_of, empty_relay, flush, taken,
};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{TestDb, logs, on_backends, within};
use sea_orm::{DatabaseConnection, Set};
use serde_json::{Value as Json, json};

use super::backfill::{Notebook, backfilling, insert_uncaptured};

/// Returns a function that enqueues `reply(event)` for each event.
fn replying(t: &TestDb, reply: fn(&Model) -> OutboxMessage) -> impl OutboxDelivery + use<> {
    let db = t.db.clone();
    CallableDelivery::new(move |event: Model| {
        let db = db.clone();
        async move { outbox::enqueue(&db, reply(&event)).await }
    })
}

/// Returns a subscription to `ping` whose handler triggers itself.
fn looping(t: &TestDb) -> Subscription {
    let handler = replying(t, |_| message("ping").ordering_key("k"));
    Subscription::new("echo", handler).topics(["ping"])
}

/// Returns an `effect` whose payload is the id of the event that its handler got.
fn effect_of(event: &Model) -> OutboxMessage {
    OutboxMessage::new("effect", &event.id).unwrap()
}

fn headers(event: &Model) -> Json {
    event.headers.parse().unwrap()
}

fn caused_by(cause: &Model, depth: u32) -> Json {
    json!({CAUSE_ID_HEADER: cause.id, CAUSE_DEPTH_HEADER: depth})
}

async fn events_of(t: &TestDb, topic: &str) -> Vec<Model> {
    let mut events = t.outbox().await;
    events.retain(|event| event.topic == topic);
    events
}

/// Asserts that there are `count` events of [`effect_of`], and that each has the right cause.
async fn assert_effects(t: &TestDb, count: usize) {
    let effects = events_of(t, "effect").await;
    assert_eq!(effects.len(), count);
    for effect in effects {
        let cause: Json = effect.payload.parse().unwrap();
        let expected = json!({CAUSE_ID_HEADER: cause, CAUSE_DEPTH_HEADER: 1});
        assert_eq!(headers(&effect), expected);
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn captured_writes_of_both_strategies_get_the_cause_and_inherited_headers(t: TestDb) {
    t.create_table(after::Entity).await;
    let db = t.db.clone();
    let handler = CallableDelivery::new(move |_: Model| {
        let db = db.clone();
        async move {
            let on_pool = after::ActiveModel {
                name: Set("a".to_owned()),
                ..Default::default()
            };
            on_pool.insert(&db).await?;
            let in_transaction = portable::ActiveModel {
                name: Set("b".to_owned()),
                ..Default::default()
            };
            let txn = hare_seaorm::begin(&db).await?;
            in_transaction.insert(&txn).await?;
            txn.commit().await
        }
    });
    let subscription = Subscription::new("stock", handler)
        .topics(["order"])
        .inherit_headers(["user"]);
    write_messages(&t, [message("order").header("user", "Zoë").unwrap()]).await;
    flush(&empty_relay(&t.db).subscribe(subscription)).await;

    let events = t.outbox().await;
    let mut expected = caused_by(&events[0], 1);
    expected["user"] = json!("Zoë");
    let written = Vec::from_iter(events[1..].iter().map(headers));
    assert_eq!(written, [expected.clone(), expected]);
}

#[on_backends(sqlite)]
async fn concurrent_calls_and_replays_each_have_their_own_cause(t: TestDb) {
    write_messages(&t, (0..8).map(|_| message("order"))).await;
    let direct = || relay(&t.db, replying(&t, effect_of)).topics(["order"]);
    let running = direct().start().await.unwrap();
    eventually(async || events_of(&t, "effect").await.len() == 8).await;
    running.stop().await;
    assert_eq!(
        within(direct().replay().to_another_receiver().into_future())
            .await
            .unwrap(),
        8
    );
    assert_effects(&t, 16).await;
}

/// A delivery that takes batches, and implements only `deliver`.
struct OneByOne(DatabaseConnection);

#[async_trait::async_trait]
impl OutboxDelivery for OneByOne {
    async fn deliver(&self, event: &Model) -> Result<Receipt, DeliveryError> {
        outbox::enqueue(&self.0, effect_of(event)).await.unwrap();
        Ok(Receipt::default())
    }
}

/// A delivery with its own `deliver_batch`.
struct WholeBatch(OneByOne);

#[async_trait::async_trait]
impl OutboxDelivery for WholeBatch {
    async fn deliver(&self, event: &Model) -> Result<Receipt, DeliveryError> {
        self.0.deliver(event).await
    }

    async fn deliver_batch(
        &self,
        events: &[Model],
        _: BatchLimits,
    ) -> Vec<Result<Receipt, DeliveryError>> {
        futures_util::future::join_all(events.iter().map(|event| self.deliver(event))).await
    }
}

#[on_backends(sqlite)]
async fn a_custom_delivery_has_a_cause_unless_it_handles_several_events_at_once(t: TestDb) {
    let whole_batches = relay(&t.db, WholeBatch(OneByOne(t.db.clone()))).topics(["order"]);
    write_messages(&t, [message("order"), message("order")]).await;
    flush(&relay(&t.db, OneByOne(t.db.clone())).topics(["order"])).await;
    write_messages(&t, [message("order")]).await;
    flush(&whole_batches).await;
    assert_effects(&t, 3).await;

    write_messages(&t, [message("order"), message("order")]).await;
    flush(&whole_batches).await;
    let effects = events_of(&t, "effect").await;
    let last = Vec::from_iter(effects[3..].iter().map(headers));
    assert_eq!(last, [json!({}), json!({})]);
}

#[on_backends(sqlite)]
async fn inherited_headers_come_from_the_stored_event_and_yield_to_the_handler(t: TestDb) {
    let db = t.db.clone();
    let handler = CallableDelivery::new(move |event: Model| {
        let db = db.clone();
        async move {
            assert_eq!(headers(&event), json!({}));
            let own = message("effect").header("a", "message")?;
            let context = ContextHeaders::new().header("b", "context")?;
            with_context(context, outbox::enqueue(&db, own)).await
        }
    });
    let subscription = Subscription::new("audit", handler)
        .topics(["order"])
        .forward_headers(Vec::<String>::new())
        .inherit_headers(["a", "b", "USER", "absent"]);
    let mut order = message("order").header(CAUSE_DEPTH_HEADER, &4).unwrap();
    for name in ["a", "b", "user", "unlisted"] {
        order = order.header(name, &["stored"]).unwrap();
    }
    write_messages(&t, [order]).await;
    let caller = ContextHeaders::new().header("user", "cron").unwrap();
    with_context(caller, flush(&empty_relay(&t.db).subscribe(subscription))).await;

    let events = t.outbox().await;
    let expected = json!({
        "a": "message", "b": "context", "user": ["stored"],
        CAUSE_ID_HEADER: events[0].id, CAUSE_DEPTH_HEADER: 5,
    });
    assert_eq!(headers(&events[1]), expected);
}

#[on_backends(sqlite)]
async fn an_allow_list_removes_the_cause_unless_it_lists_it(t: TestDb) {
    let [partner, tracer] = [MemoryDelivery::new(), MemoryDelivery::new()];
    let of_effects = |name, delivery: &MemoryDelivery, header| {
        Subscription::new(name, delivery.clone())
            .topics(["effect"])
            .forward_headers([header])
    };
    let relay = empty_relay(&t.db)
        .subscribe(Subscription::new("writer", replying(&t, effect_of)).topics(["order"]))
        .subscribe(of_effects("partner", &partner, "traceparent"))
        .subscribe(of_effects("tracer", &tracer, CAUSE_ID_HEADER));
    write_messages(&t, [message("order")]).await;
    flush(&relay).await;
    let order = &t.outbox().await[0];
    assert_eq!(headers(&partner.take()[0]), json!({}));
    assert_eq!(
        headers(&tracer.take()[0]),
        json!({CAUSE_ID_HEADER: order.id})
    );
}

#[on_backends(sqlite)]
async fn malformed_stored_headers_count_as_depth_zero(t: TestDb) {
    let stored = [
        r#"{"hare-cause-depth": -1, "hare-cause-id": 7}"#,
        r#"{"hare-cause-depth": 1e400}"#,
        r#"{"hare-cause-depth": {"deep": true}}"#,
        r#"["hare-cause-depth", "user"]"#,
    ];
    let sequences = write_messages(&t, stored.map(|_| message("order"))).await;
    for (sequence, text) in sequences.into_iter().zip(stored) {
        set(&t, sequence, &format!("headers = '{text}'")).await;
    }
    let subscription = Subscription::new("writer", replying(&t, effect_of))
        .topics(["order"])
        .inherit_headers(["user"])
        .max_depth(0);
    flush(&empty_relay(&t.db).subscribe(subscription)).await;
    assert_effects(&t, 4).await;
}

#[on_backends(sqlite)]
async fn invalid_and_reserved_names_cannot_be_inherited(t: TestDb) {
    let names = ["user", "trace*", "Hare-Cause-Depth", "hare-outbox-replay"];
    let relay = empty_relay(&t.db).subscribe(looping(&t).inherit_headers(names));
    let parts = [
        "`echo`",
        "`trace*` in `inherit_headers` contains `*`",
        "`Hare-Cause-Depth` in `inherit_headers` is reserved",
        "`hare-outbox-replay` in `inherit_headers` is reserved",
    ];
    assert_error(relay.poll_once().await, &parts);
}

#[on_backends(sqlite)]
async fn a_loop_is_reported_once_a_minute_for_the_subscription_that_writes(t: TestDb) {
    logs::listen();
    let clock = TestClock::new();
    let relay = empty_relay(&t.db)
        .clock(clock.clone())
        .subscribe(looping(&t))
        .subscribe(Subscription::new("bystander", MemoryDelivery::new()));
    let run_to_depth = async |depth| {
        while t.count("hare_outbox").await <= depth {
            within(relay.poll_once()).await.unwrap();
        }
        logs::take_own("hare.possible_loop")
    };
    write_messages(&t, [message("ping")]).await;
    assert!(run_to_depth(16).await.is_empty());

    let warnings = run_to_depth(20).await;
    assert_eq!(warnings.len(), 1);
    let text = &warnings[0].text;
    for part in ["echo", "ping", "max_depth"] {
        assert!(text.contains(part), "{text}");
    }
    assert_eq!(warnings[0].fields["depth"], "16");

    clock.advance(MINUTE);
    assert_eq!(run_to_depth(23).await.len(), 1);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn max_depth_ends_a_loop_and_a_retry_needs_a_higher_limit(t: TestDb) {
    let limited = |depth| empty_relay(&t.db).subscribe(looping(&t).max_depth(depth));
    let retry = async || {
        let echo = admin(&t).subscription("echo").await.unwrap();
        let dead_letters = echo.dead_letters();
        dead_letters.retry(&DeadLetterFilter::all()).await.unwrap();
    };
    write_messages(&t, [message("ping")]).await;
    assert_eq!(flush(&limited(2)).await.dead_lettered, 1);
    let events = t.outbox().await;
    assert_eq!(events.len(), 4);
    assert_eq!(headers(&events[3]), caused_by(&events[2], 3));
    let dead = format!("{:?}", dead_letters_of(&t, "echo").await);
    assert!(
        dead.contains("depth 3") && dead.contains("`max_depth` of 2"),
        "{dead}"
    );

    retry().await;
    assert_eq!(flush(&limited(2)).await.dead_lettered, 1);
    assert_eq!(t.count("hare_outbox").await, 4);
    retry().await;
    assert_eq!(flush(&limited(3)).await.dead_lettered, 1);
    assert_eq!(t.count("hare_outbox").await, 5);
}

#[on_backends(sqlite)]
async fn a_deep_event_waits_for_its_turn_and_then_blocks_its_key(t: TestDb) {
    let at_depth = |depth: u32| {
        let message = message("order").ordering_key("k");
        message.header(CAUSE_DEPTH_HEADER, &depth).unwrap()
    };
    let written = write_messages(&t, [1, u32::MAX, 0].map(at_depth)).await;
    let delivery = MemoryDelivery::new();
    let subscription = Subscription::new("mail", delivery.clone()).max_depth(1);
    flush(&empty_relay(&t.db).subscribe(subscription)).await;
    assert_eq!(taken(&delivery), written[..1]);
    assert_eq!(dead_letters_of(&t, "mail").await[0].sequence, written[1]);
}

#[on_backends(sqlite)]
async fn copied_headers_do_not_hide_a_loop(t: TestDb) {
    let handler = replying(&t, |event| {
        let received: BTreeMap<String, Json> = event.headers.parse().unwrap();
        let copy = |reply: OutboxMessage, (name, value)| reply.header(name, &value).unwrap();
        received.into_iter().fold(message("ping"), copy)
    });
    let relay = empty_relay(&t.db).subscribe(Subscription::new("echo", handler).max_depth(3));
    write_messages(&t, [message("ping")]).await;
    assert_eq!(within(relay.flush(20)).await.unwrap().dead_lettered, 1);
}

#[on_backends(sqlite)]
async fn a_reminder_that_schedules_its_successor_is_not_a_loop(t: TestDb) {
    let clock = TestClock::new();
    let handler = replying(&t, |event| {
        let hours = u32::try_from(event.sequence).unwrap();
        message("reminder").not_before(chrono::Utc::now() + hours * HOUR)
    });
    let relay = empty_relay(&t.db)
        .clock(clock.clone())
        .subscribe(Subscription::new("remind", handler).max_depth(1));
    write_messages(&t, [message("reminder")]).await;
    for _ in 0..4 {
        assert_eq!(flush(&relay).await.dead_lettered, 0);
        clock.advance(HOUR + MINUTE);
    }
    let events = t.outbox().await;
    assert_eq!(events.len(), 5);
    let mut expected = caused_by(&events[3], 0);
    let due = events[4].next_attempt_at.unwrap();
    expected["hare-not-before-ms"] = json!(due.timestamp_millis().to_string());
    assert_eq!(headers(&events[4]), expected);
}

#[on_backends(sqlite)]
async fn a_due_time_in_the_past_does_not_restart_the_depth(t: TestDb) {
    let handler = replying(&t, |_| {
        message("ping").not_before(chrono::Utc::now() - HOUR)
    });
    let relay = empty_relay(&t.db).subscribe(Subscription::new("echo", handler).max_depth(1));
    write_messages(&t, [message("ping")]).await;
    assert_eq!(within(relay.flush(20)).await.unwrap().dead_lettered, 1);
}

#[on_backends(sqlite)]
async fn the_cause_reaches_neither_the_relays_backfill_nor_the_caller_of_flush(t: Notebook) {
    insert_uncaptured(&t, 2).await;
    write_messages(&t, [message("order")]).await;
    let search = MemoryDelivery::new();
    let writer = Subscription::new("writer", replying(&t, effect_of)).topics(["order"]);
    flush(&backfilling(&t, &search).subscribe(writer)).await;
    write_messages(&t, [message("later")]).await;
    let mut events = t.outbox().await;
    assert_eq!((events.len(), search.take().len()), (5, 2));
    events.retain(|event| event.headers.as_str().contains(CAUSE_ID_HEADER));
    assert_eq!(events, events_of(&t, "effect").await);
}
