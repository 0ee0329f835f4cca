//! A relay with subscriptions warns about each rule that can never match.

use hare_seaorm::relay::DeadLetterPolicy::{Block, Skip};
use hare_seaorm::relay::Retention;
use hare_seaorm::{MemoryDelivery, Subscription};
use hare_seaorm_tests::bench::write;
use hare_seaorm_tests::rules::{assert_warnings, router};
use hare_seaorm_tests::subscriptions::{admin, empty_relay};
use hare_seaorm_tests::{TestDb, on_backends};

#[on_backends(sqlite)]
async fn rules_that_no_declared_subscription_uses_are_reported(t: TestDb) {
    let shop = Subscription::new("shop", router(&["shop.*", "bank.*"])).topics(["shop.*"]);
    let mail = Subscription::new("mail", MemoryDelivery::new()).topics(["mail.*"]);
    let relay = empty_relay(&t.db)
        .subscribe(shop)
        .subscribe(mail.dead_letter_policy(Skip))
        .dead_letter_policy("shop.*", Skip)
        .dead_letter_policy("mail.bill.*", Block)
        .topic_retention("other.*", Retention::new());
    assert_warnings(relay, &["`mail.bill.*`", "`shop`: `route` for `bank.*`"]).await;
}

#[on_backends(sqlite)]
async fn shadowed_rules_of_run_time_subscriptions_are_reported_once(t: TestDb) {
    for name in ["customer-1", "customer-2"] {
        admin(&t).create_subscription(name).await.unwrap();
    }
    write(&t, "shop.paid", None).await;
    let define = |name: &str| Subscription::new(name, router(&["shop.*", "shop.eu.*"]));
    let relay = empty_relay(&t.db)
        .serve_subscriptions("customer-*", define)
        .serve_subscriptions("customer-vip", define)
        .dead_letter_policy("any.*", Skip);
    assert_warnings(
        relay,
        &["`customer-vip` is shadowed", "`shop.eu.*` is shadowed"],
    )
    .await;
}
