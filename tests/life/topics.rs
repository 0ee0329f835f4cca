//! A relay does not start with a subscription that would miss an entity's events by mistake.

use hare_seaorm::capture::Finding;
use hare_seaorm::inbox::ReceivedChange;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{EntityChange, Error, MemoryDelivery, OutboxMessage, Subscription};
use hare_seaorm_tests::bench::{write, write_messages};
use hare_seaorm_tests::subscriptions::{
    admin, assert_error, clean_up, empty_relay, flush, relay_of, taken, write_bulk,
};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};
use serde_json::{Value as Json, json};

/// It has no `app`, so its label has the name of this package.
mod loan {
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
    #[sea_orm(table_name = "loan")]
    #[hare(capture(renamed_from("archive.Loan")))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub book: String,
    }
}

const MOVED: [&str; 3] = [
    "`lending.Loan`",
    r#"app = "lending""#,
    r#"renamed_from("lending.Loan")"#,
];

/// Writes an insert of the entity `lending.Loan`.
async fn lend(t: &TestDb, row: Json) {
    let change = json!({"model": "lending.Loan", "operation": "insert", "pk": 1, "after": row, "occurred_at": "2026-01-01T00:00:00Z"});
    let message = OutboxMessage::new("lending.loan.inserted", &change).unwrap();
    write_messages(t, [message]).await;
}

async fn start(t: &TestDb, topics: &[&str]) -> Result<(), Error> {
    relay_of(t, "search", topics)
        .0
        .register_subscriptions()
        .await
}

#[on_every_backend]
async fn a_near_miss_is_refused_unless_the_outbox_has_had_its_topic(t: TestDb) {
    let pattern = ["firm.invoice_line.*"];
    let parts = [
        "`search`",
        "did you mean `firm.invoiceline.*`?",
        "MisspelledTopic",
    ];
    assert_error(start(&t, &pattern).await, &parts);
    assert_eq!(t.count("hare_subscription").await, 0);

    // Another service writes the topic, but rarely.
    let event = write(&t, "firm.invoice_line.added", None).await;
    write_bulk(&t, 10_001, 1).await;
    let (relay, search) = relay_of(&t, "search", &pattern);
    let clock = TestClock::new();
    flush(&relay.clock(clock.clone())).await;
    assert_eq!(taken(&search), [event]);
    assert_eq!(clean_up(&t, &clock).await, 10_002);
    start(&t, &pattern).await.unwrap();
}

#[on_backends(sqlite)]
async fn other_topics_and_accepted_near_misses_start(t: TestDb) {
    let topics = [
        "billing.invoice.*",
        "firm.invoice.a.*",
        "firm.account.closed",
    ];
    start(&t, &topics).await.unwrap();
    let (relay, _) = relay_of(&t, "mail", &["firm.account.created"]);
    assert_error(relay.flush(1).await, &["`firm.account.inserted`"]);
    flush(&relay.accept(Finding::MisspelledTopic)).await;
}

#[on_backends(sqlite)]
async fn only_the_topics_of_a_former_label_are_refused(t: TestDb) {
    let current = "hare-seaorm-tests.loan.*";
    assert_error(start(&t, &["archive.loan.*"]).await, &["former label"]);
    start(&t, &["archive.loan.*", current]).await.unwrap();
}

#[on_every_backend]
async fn an_entity_that_has_moved_to_another_package_is_refused(t: TestDb) {
    async fn index(_: EntityChange<loan::Entity>) -> Result<(), Error> {
        Ok(())
    }
    assert_error(start(&t, &["lending.loan.*"]).await, &MOVED);

    start(&t, &["lending.*"]).await.unwrap();
    lend(&t, json!({"id": 1, "book": "Dune"})).await;
    assert_error(start(&t, &["lending.*"]).await, &MOVED);
    let typed = empty_relay(&t.db).subscribe(Subscription::typed("search", index));
    assert_error(typed.flush(1).await, &MOVED);
    let serve = |name: &str| Subscription::new(name, MemoryDelivery::new());
    let run_time = empty_relay(&t.db).serve_subscriptions("search", serve);
    assert_error(run_time.flush(1).await, &MOVED);
    flush(&run_time.accept(Finding::ChangedApp)).await;

    // A rollback follows a deploy that has declared a new label.
    let (admin, both) = (admin(&t), ["lending.*", "hare-seaorm-tests.*"]);
    admin.set_subscription_topics("search", both).await.unwrap();
    flush(&typed).await;
}

#[on_backends(sqlite)]
async fn another_service_can_have_an_entity_of_the_same_name(t: TestDb) {
    async fn import(_: ReceivedChange<Json>) -> Result<(), Error> {
        Ok(())
    }
    let import = Subscription::typed("import", import).topics(["lending.loan.*"]);
    flush(&empty_relay(&t.db).subscribe(import)).await;
    lend(&t, json!({"id": 1, "cents": 500})).await;
    start(&t, &["lending.loan.*", "lending.*"]).await.unwrap();

    // Its events expire, after this service has had a loan of its own.
    write(&t, "hare-seaorm-tests.loan.inserted", None).await;
    let clock = TestClock::new();
    let (relay, _) = relay_of(&t, "search", &["lending.loan.*", "lending.*"]);
    admin(&t).remove_subscription("import").await.unwrap();
    flush(&relay.clock(clock.clone())).await;
    assert_eq!(clean_up(&t, &clock).await, 2);
    start(&t, &["lending.loan.*"]).await.unwrap();
}

#[on_backends(sqlite)]
async fn a_mistake_of_a_customer_keeps_no_relay_from_starting(t: TestDb) {
    let admin = admin(&t);
    let topics = ["acme.loan.created", "firm.invoice_line.*"];
    admin
        .create_subscription("hook")
        .topics(topics)
        .await
        .unwrap();
    let serve = |name: &str| Subscription::new(name, MemoryDelivery::new());
    flush(&empty_relay(&t.db).serve_subscriptions("hook", serve)).await;
}

#[on_backends(sqlite)]
async fn a_move_that_also_adds_a_field_is_refused(t: TestDb) {
    lend(&t, json!({"id": 1})).await;
    assert_error(start(&t, &["lending.loan.*"]).await, &MOVED);
}
