//! The dashboard reports outages, retries and failed starts, using only the database.

use std::panic::AssertUnwindSafe;
use std::time::Duration;

use futures_util::FutureExt;
use hare_seaorm::capture::{CapturedChange, Extension};
use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::delivery::{DeliveryError, TopicRouter};
use hare_seaorm::testing::TestClock;
use hare_seaorm::{MemoryDelivery, OutboxRelay, Start, Subscription, outbox};
use hare_seaorm_tests::{TestDb, numbers, on_backends, on_every_backend};
use metrics_util::debugging::{DebugValue, DebuggingRecorder};
use sea_orm::{ConnectionTrait, DbErr};

use crate::site::{Site, assert_contains, between, deliver, write};

const LONG_AGO: &str = "'2020-01-01 00:00:00'";
const MINUTE: Duration = Duration::from_secs(60);
const CREATE_MEMO: &str = "CREATE TABLE desk_memo (id INTEGER PRIMARY KEY)";

mod memo {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "desk_memo")]
    #[hare(capture(app = "desk", extend = super::always_panic))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

async fn always_panic<C: ConnectionTrait>(
    _: &C,
    _: CapturedChange<memo::Entity>,
) -> Result<Option<Extension>, DbErr> {
    panic!("the callback has a bug")
}

/// Returns a page of a new dashboard, which shares neither a pool nor a cache with anything else.
async fn page(t: &TestDb, link: &str) -> String {
    let site = Site::of(Dashboard::new(t.another_pool(1).await)).await;
    site.page(link).await
}

/// Returns the labels in the status column of the subscription `name`.
fn status<'p>(page: &'p str, name: &str) -> Vec<&'p str> {
    let cell = between(page, &format!(">{name}</a></td><td>"), "</td>");
    let chips = cell.split("<span").skip(1);
    chips.map(|chip| between(chip, ">", "<")).collect()
}

fn failing(error: fn() -> DeliveryError) -> MemoryDelivery {
    let delivery = MemoryDelivery::new();
    delivery.fail_when(move |_: &outbox::Model| Some(error()));
    delivery
}

fn outage() -> DeliveryError {
    DeliveryError::unavailable("<no route> to amqp://me:s3cret@partner/x")
}

fn throttled() -> DeliveryError {
    DeliveryError::throttled("slow down", MINUTE)
}

/// Returns a relay whose subscription `search` accepts every event of `memo`.
async fn search_relay(t: &TestDb, start: Start) -> OutboxRelay {
    let search = Subscription::new("search", MemoryDelivery::new())
        .topics(["desk.memo.*"])
        .start_at(start);
    OutboxRelay::with_subscriptions(t.db.clone()).subscribe(search)
}

#[track_caller]
fn assert_shows_outage(page: &str) {
    assert_contains(page, &[" is unavailable", "&lt;no route&gt;"]);
    assert!(!page.contains("s3cret"), "{page}");
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_subscription_is_unavailable_until_its_receiver_recovers(t: TestDb) {
    let partner = failing(outage);
    let clock = TestClock::new();
    let relay = search_relay(&t, Start::Now)
        .await
        .subscribe(Subscription::new("partner", partner.clone()))
        .clock(clock.clone());
    let event = write(&t, "desk.memo.sent", "", "fine").await;
    relay.flush(10).await.unwrap();

    let overview = page(&t, "").await;
    assert_eq!(status(&overview, "partner"), ["unavailable"]);
    assert_eq!(status(&overview, "search"), ["ok"]);
    assert_contains(&overview, &[">partner</a> is unavailable"]);
    assert_shows_outage(&overview);
    assert_shows_outage(&page(&t, "?subscription=partner").await);
    assert_shows_outage(&page(&t, &format!("?subscription=partner&event={}", event.id)).await);
    assert_contains(&page(&t, "?subscription=search").await, &["No alerts"]);

    partner.recover();
    clock.advance(MINUTE);
    assert_eq!(relay.flush(10).await.unwrap().delivered, 1);
    assert_contains(&page(&t, "").await, &["No alerts"]);
}

#[on_backends(sqlite)]
async fn a_retry_of_an_event_that_is_already_due_reports_the_probe(t: TestDb) {
    let id = write(&t, "order", "", "busy").await.id;
    deliver(&t).await;
    let dashboard = Dashboard::new(t.db.clone()).operator(|_| Some("ada".to_owned()));
    let site = Site::of(dashboard).await;
    let form = format!("act=retry&state=retrying&select=rows&row={id}");
    for notice in ["Queued 1 event for retry", "Asked the relays to probe"] {
        let done = site.perform(&form).await;
        assert_contains(&site.page(&done).await, &[notice]);
    }
}

#[on_every_backend]
async fn an_outage_of_a_direct_relay_or_a_route_raises_an_alert(t: TestDb) {
    for is_routed in [false, true] {
        let partner = failing(outage);
        let relay = if is_routed {
            let router = TopicRouter::new()
                .route("order", partner.clone())
                .default_route(MemoryDelivery::new());
            OutboxRelay::new(t.db.clone(), router)
        } else {
            OutboxRelay::new(t.db.clone(), partner.clone())
        };
        let clock = TestClock::new();
        let relay = relay.clock(clock.clone());
        let event = write(&t, "order", "", "fine").await;
        relay.flush(10).await.unwrap();

        let overview = page(&t, "").await;
        assert_shows_outage(&overview);
        let link = between(&overview, "</time>.</p><a class=\"button\" href=\"", "\"");
        let events = page(&t, &link.replace("&amp;", "&")).await;
        assert_eq!(events.matches("<article>").count(), 1, "{events}");
        assert_shows_outage(&page(&t, &format!("?event={}", event.id)).await);

        partner.recover();
        clock.advance(MINUTE);
        assert_eq!(relay.flush(10).await.unwrap().delivered, 1);
        assert_contains(&page(&t, "").await, &["No alerts"]);
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_outage_after_throttling_is_reported_and_does_not_restart_max_unavailable(t: TestDb) {
    let partner = failing(outage);
    partner.fail_next_with(throttled());
    let clock = TestClock::new();
    let relay = OutboxRelay::new(t.db.clone(), partner)
        .max_unavailable(5 * MINUTE / 2)
        .clock(clock.clone());
    write(&t, "order", "", "fine").await;
    assert_eq!(relay.poll_once().await.unwrap().released, 1);
    clock.advance(2 * MINUTE);
    assert_eq!(relay.poll_once().await.unwrap().released, 1);
    assert_shows_outage(&page(&t, "").await);
    clock.advance(MINUTE);
    assert_eq!(relay.poll_once().await.unwrap().failed, 1);
}

#[on_every_backend]
async fn a_subscription_with_failed_or_throttled_events_is_retrying(t: TestDb) {
    let rejecting = failing(|| DeliveryError::failed("answered 500"));
    let relay = search_relay(&t, Start::Now)
        .await
        .subscribe(Subscription::new("mail", rejecting))
        .subscribe(Subscription::new("sms", failing(throttled)));
    write(&t, "desk.memo.sent", "", "fine").await;
    relay.poll_once().await.unwrap();
    let overview = page(&t, "").await;
    assert_eq!(
        ["mail", "sms", "search"].map(|name| status(&overview, name)),
        [["retrying"], ["retrying"], ["ok"]]
    );
    assert_contains(&overview, &["2 subscriptions are retrying events"]);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_subscription_lags_while_dispatching_does(t: TestDb) {
    search_relay(&t, Start::Now).await.flush(10).await.unwrap();
    write(&t, "desk.memo.sent", "", "fine").await;
    t.execute(&format!("UPDATE hare_outbox SET created_at = {LONG_AGO}"))
        .await;
    assert_eq!(status(&page(&t, "").await, "search"), ["lagging"]);
}

#[on_every_backend]
async fn a_delayed_first_event_does_not_hide_the_lag_of_a_subscription(t: TestDb) {
    let relay = search_relay(&t, Start::Now).await;
    relay.flush(10).await.unwrap();
    for key in ["first", "second"] {
        write(&t, "desk.memo.sent", key, "fine").await;
    }
    relay.flush(10).await.unwrap();
    t.execute(&format!(
        "UPDATE hare_delivery SET published_at = NULL, created_at = {LONG_AGO}"
    ))
    .await;
    for (key, expected) in [("first", "lagging"), ("second", "ok")] {
        t.execute(&format!(
            "UPDATE hare_delivery SET next_attempt_at = '2999-01-01 00:00:00' \
             WHERE ordering_key = '{key}'"
        ))
        .await;
        assert_eq!(status(&page(&t, "").await, "search"), [expected]);
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn no_chart_contradicts_the_pending_tile(t: TestDb) {
    let relay = search_relay(&t, Start::Now)
        .await
        .subscribe(Subscription::new("partner", failing(outage)));
    write(&t, "order", "", "fine").await;
    relay.flush(10).await.unwrap();
    // The charts reach back as far as the oldest published event.
    t.execute(&format!("UPDATE hare_outbox SET published_at = {LONG_AGO}"))
        .await;
    let tile = "<span>Pending</span><strong>1</strong>";
    assert_contains(
        &page(&t, "?subscription=partner").await,
        &[tile, "now 1 pending"],
    );
    assert_contains(&page(&t, "").await, &[tile, "now 1 pending"]);
    write(&t, "order", "", "undispatched").await;
    let tile = "<span>Pending</span><strong>2</strong>";
    assert_contains(&page(&t, "").await, &[tile, "now 2 pending"]);
}

#[on_backends(sqlite)]
async fn a_partly_inspected_backlog_raises_an_alert(t: TestDb) {
    t.execute(&format!(
        "INSERT INTO hare_outbox (id, topic, payload, headers) \
         SELECT randomblob(16), 'order', '1', '{{}}' FROM {}",
        numbers(20_001)
    ))
    .await;
    assert_contains(&page(&t, "").await, &["Alerts cover only 20,000"]);
}

/// Asserts that the start of `search` fails and is reported everywhere, until `fix` is executed.
async fn assert_start_fails_until(t: &TestDb, relay: &OutboxRelay, fix: &str) {
    let recorder = DebuggingRecorder::new();
    let _guard = metrics::set_default_local_recorder(&recorder);
    for _ in 0..2 {
        let result = AssertUnwindSafe(relay.poll_once()).catch_unwind().await;
        assert!(!matches!(result, Ok(Ok(_))), "the start did not fail");
        let overview = page(t, "").await;
        assert_eq!(status(&overview, "search"), ["start failed"]);
        assert_contains(&overview, &["1 subscription failed to start"]);
    }
    assert_contains(
        &page(t, "?subscription=search").await,
        &["This subscription failed to start"],
    );
    assert_eq!(relay.health().receivers[0].state.as_str(), "start_failed");
    let mut series = recorder.snapshotter().snapshot().into_vec().into_iter();
    let name = "hare_outbox_subscription_starts_failed_total";
    let (.., failures) = series.find(|(key, ..)| key.key().name() == name).unwrap();
    assert_eq!(failures, DebugValue::Counter(2));

    t.execute(fix).await;
    relay.flush(10).await.unwrap();
    assert_contains(&page(t, "").await, &["No alerts"]);
    assert_eq!(relay.health().receivers[0].state.as_str(), "idle");
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_failing_backfill_is_reported(t: TestDb) {
    let relay = search_relay(&t, Start::Backfill).await;
    assert_start_fails_until(&t, &relay, CREATE_MEMO).await;
}

#[on_every_backend]
async fn a_panicking_backfill_is_reported(t: TestDb) {
    t.execute(CREATE_MEMO).await;
    t.execute("INSERT INTO desk_memo VALUES (1)").await;
    let relay = search_relay(&t, Start::Backfill).await;
    assert_start_fails_until(&t, &relay, "DELETE FROM desk_memo").await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_failing_copy_of_retained_events_is_reported(t: TestDb) {
    write(&t, "desk.memo.sent", "", "fine").await;
    deliver(&t).await;
    let relay = search_relay(&t, Start::Retained).await;
    t.execute("ALTER TABLE hare_delivery ADD COLUMN required int NOT NULL")
        .await;
    let fix = "ALTER TABLE hare_delivery DROP COLUMN required";
    assert_start_fails_until(&t, &relay, fix).await;
}
