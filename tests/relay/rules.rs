//! A relay warns about each policy, retention, filter or route that can never match.

use std::sync::Arc;

use hare_seaorm::relay::DeadLetterPolicy::{Block, Skip};
use hare_seaorm::relay::Retention;
use hare_seaorm::{MemoryDelivery, Receiver};
use hare_seaorm_tests::bench::relay;
use hare_seaorm_tests::rules::{WARNING, assert_warnings, router};
use hare_seaorm_tests::{TestDb, logs, on_backends, within};

#[on_backends(sqlite)]
async fn a_shadowed_policy_is_reported_by_start_and_by_flush(t: TestDb) {
    let shadowed = || {
        relay(&t.db, MemoryDelivery::new())
            .dead_letter_policy("mail.*", Skip)
            .dead_letter_policy("mail.bill.*", Block)
            .dead_letter_policy("mail.exact", Block)
    };
    let problem = "`dead_letter_policy` for `mail.bill.*` is shadowed by `mail.*`";
    assert_warnings(shadowed(), &[problem]).await;
    within(shadowed().start().await.unwrap().stop()).await;
    assert_eq!(logs::take_own(WARNING).len(), 1);
}

#[on_backends(sqlite)]
async fn rules_outside_the_topics_of_the_relay_are_reported(t: TestDb) {
    let relay = relay(&t.db, router(&["mail.*", "route.*"]))
        .topics(["mail.*", "old.a"])
        .exclude_topics(["old.*", "bill.*"])
        .dead_letter_policy("policy", Skip)
        .topic_retention("old.*", Retention::new());
    let expected = [
        "`topics` for `old.a`",
        "`exclude_topics` for `bill.*`",
        "`topic_retention` for `old.*`",
        "`dead_letter_policy` for `policy`",
        "`route` for `route.*`",
    ];
    assert_warnings(relay, &expected).await;
}

#[on_backends(sqlite)]
async fn unreachable_routes_are_reported_at_every_depth(t: TestDb) {
    let inner = Receiver::new("shop", router(&["shop.*.paid", "mail.*", "*.sent"]));
    let outer = router(&["*.paid", "bank.?.paid"])
        .route("shop.*", inner)
        .route("*", MemoryDelivery::new())
        .default_route(router(&["behind.an.unreachable.route"]));
    let expected = [
        "`bank.?.paid` is shadowed by `*.paid`:",
        "`default_route`",
        "`shop.*.paid`",
        "`mail.*`",
    ];
    assert_warnings(relay(&t.db, outer), &expected).await;
}

#[on_backends(sqlite)]
async fn reachable_rules_and_unused_fallbacks_are_not_reported(t: TestDb) {
    let shared = Arc::new(router(&["mail.a.*", "mail.b.*"]));
    let outer = router(&["*.paid", "mail.paid"])
        .route("mail.a*", shared.clone())
        .route("mail.*", shared)
        .default_route(MemoryDelivery::new());
    let relay = relay(&t.db, outer)
        .topics(["mail.*", "mail.redundant"])
        .exclude_topics(["mail.test.*"])
        .dead_letter_policy("mail.bill.*", Block)
        .dead_letter_policy("mail.*", Skip)
        .retention(Retention::new())
        .topic_retention("mail.*", Retention::new())
        .topic_retention("mail.bill.*", Retention::new());
    assert_warnings(relay, &[]).await;
}
