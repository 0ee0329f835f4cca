//! A relay verifies its setup before it delivers, and refuses one that loses events.

mod cost;
mod rollouts;

use std::future::pending;

use hare_seaorm::capture::{Finding, check_only};
use hare_seaorm::{Connection, MemoryDelivery, OutboxRelay, Subscription};
use hare_seaorm_tests::bench::{relay, write};
use hare_seaorm_tests::subscriptions::{assert_error, flush, relay_for, relay_of, taken};
use hare_seaorm_tests::{TestDb, logs, on_backends, on_every_backend, within};
use sea_orm::ConnectionTrait;
use sea_orm::sea_query::Query;

macro_rules! entities {
    ($($module:ident, $table:literal $(, $option:ident)?;)*) => {$(
        mod $module {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "zoo" $(, $option)?))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: i32,
                pub cage_id: i32,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    )*};
}

entities! {
    lion, "lion";
    tiger, "tiger";
    wolf, "wolf";
    owl, "owl", triggers;
}

/// Creates a captured table with one row, whose parent is the uncaptured table `cage`.
async fn create_child(t: &TestDb, table: &str) {
    t.execute(&format!(
        "CREATE TABLE IF NOT EXISTS cage (id int PRIMARY KEY); \
         CREATE TABLE {table} (id int PRIMARY KEY, cage_id int NOT NULL, \
           FOREIGN KEY (cage_id) REFERENCES cage (id) ON DELETE CASCADE); \
         INSERT INTO cage SELECT 1 WHERE NOT EXISTS (SELECT 1 FROM cage); \
         INSERT INTO {table} VALUES (1, 1)"
    ))
    .await;
}

/// Asserts that every way of running `relay` fails with an error that has all `parts`.
async fn assert_refused(relay: &OutboxRelay, parts: &[&str]) {
    assert_error(relay.start().await, parts);
    assert_error(within(relay.run_until(pending())).await, parts);
    assert_error(relay.poll_once().await, parts);
    assert_error(relay.flush(10).await, parts);
}

#[on_every_backend]
async fn an_uncaptured_parent_is_refused_on_a_plain_pool_and_captured_on_a_connection(t: TestDb) {
    create_child(&t, "lion").await;
    let receiver = MemoryDelivery::new();
    let parts = [
        "[Finding::UncapturedParent]",
        "`cage` (ON DELETE CASCADE to `zoo.Lion`)",
        "pass that to the relay",
        "`OutboxRelay::accept`",
    ];
    assert_refused(&OutboxRelay::new(&t.db, receiver.clone()), &parts).await;

    let db = Connection::new(t.db.clone());
    let running = OutboxRelay::new(&db, receiver.clone()).start().await;
    let running = running.unwrap();
    db.execute(Query::delete().from_table("cage"))
        .await
        .unwrap();
    within(receiver.wait_for(1)).await;
    assert_eq!(receiver.events()[0].topic, "zoo.lion.deleted");
    running.stop().await;
}

#[on_backends(sqlite)]
async fn only_the_named_finding_is_accepted(t: TestDb) {
    logs::listen();
    create_child(&t, "lion").await;
    t.execute("CREATE TABLE tiger (id int, cage_id int, PRIMARY KEY (id, cage_id))")
        .await;
    write(&t, "mail", None).await;
    let relay = relay(&t.db, MemoryDelivery::new()).accept(Finding::UncapturedParent);
    let error = relay.start().await.unwrap_err().to_string();
    assert!(error.contains("[Finding::PartialKey]"), "{error}");
    assert!(!error.contains("`cage`"), "{error}");
    assert_eq!(flush(&relay.accept(Finding::PartialKey)).await.delivered, 1);
    logs::named("hare.check_note", &"accepted: [Finding::PartialKey]").await;

    let report = check_only(&t.db, |label| ["zoo.Lion", "zoo.Tiger"].contains(&label));
    let report = report.await.unwrap().accept(Finding::PartialKey);
    assert_error(report.clone().into_result(), &["UncapturedParent"]);
    let accepted = report.accept(Finding::UncapturedParent);
    accepted.into_result().unwrap();
}

#[on_backends(postgres)]
async fn a_cached_sequence_is_refused_before_anything_is_stored_or_claimed(t: TestDb) {
    t.execute("ALTER TABLE hare_outbox ALTER sequence SET CACHE 100")
        .await;
    let written = write(&t, "mail", None).await;
    let (relay, [mail]) = relay_for(&t.db, ["mail"]);
    let fix = "ALTER SEQUENCE public.hare_outbox_sequence_seq CACHE 1";
    assert_refused(&relay, &["[Finding::UnorderedSequence]", fix]).await;
    assert_error(relay.register_subscriptions().await, &[fix]);
    assert_eq!(t.count("hare_subscription").await, 0);
    assert_eq!(t.count("hare_outbox WHERE claims = 0").await, 1);

    t.execute(fix).await;
    flush(&relay).await;
    assert_eq!(taken(&mail), [written]);
}

#[on_every_backend]
async fn a_new_subscription_gets_every_event_that_is_written_after_the_start(t: TestDb) {
    let (old, _) = relay_for(&t.db, ["search"]);
    flush(&old).await;
    let (new, [_, mail]) = relay_for(&t.another_pool(4).await, ["search", "mail"]);
    // On this runtime, the new relay's task cannot have run before it is aborted.
    drop(new.start().await.unwrap());
    let mut written = Vec::new();
    for _ in 0..20 {
        written.push(write(&t, "order", Some("k")).await);
    }
    assert_eq!(flush(&old).await.delivered, 20);
    flush(&new).await;
    assert_eq!(taken(&mail), written);
}

#[on_every_backend]
async fn a_switch_from_a_direct_relay_that_forgets_a_topic_is_refused(t: TestDb) {
    let direct = relay(&t.db, MemoryDelivery::new());
    write(&t, "mail.welcome", None).await;
    flush(&direct).await;

    let (billing, _) = relay_of(&t, "billing", &["billing.*"]);
    assert_refused(&billing, &["`mail.welcome`", "abandon_topics"]).await;
    write(&t, "mail.reset", None).await;
    assert_eq!(flush(&direct).await.delivered, 1);

    let mail = Subscription::new("mail", MemoryDelivery::new()).topics(["mail.*"]);
    billing.subscribe(mail).start().await.unwrap().stop().await;
}
