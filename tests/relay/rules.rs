//! A relay refuses a policy or route that an earlier one overrides.

use std::sync::Arc;

use hare_seaorm::relay::DeadLetterPolicy::{Block, Skip};
use hare_seaorm::{MemoryDelivery, Receiver, TopicRouter};
use hare_seaorm_tests::bench::relay;
use hare_seaorm_tests::{TestDb, config_problems, on_backends};

fn router(patterns: &[&str]) -> TopicRouter {
    let add = |router: TopicRouter, pattern: &&str| router.route(*pattern, MemoryDelivery::new());
    patterns.iter().fold(TopicRouter::new(), add)
}

#[on_backends(sqlite)]
async fn shadowed_policies_and_routes_are_refused(t: TestDb) {
    let inner = Receiver::new("shop", router(&["shop.*", "shop.*.paid"]));
    let shadowed = relay(&t.db, TopicRouter::new().default_route(inner))
        .dead_letter_policy("mail.*", Skip)
        .dead_letter_policy("mail.bill.*", Block);
    let problems = config_problems(shadowed.start().await.unwrap_err()).join("\n");
    for part in [
        "`dead_letter_policy` for `mail.bill.*` never applies, because `mail.*` precedes it",
        "the route `shop.*.paid` gets no events, because `shop.*` precedes it",
    ] {
        assert!(problems.contains(part), "{problems}");
    }
}

#[on_backends(sqlite)]
async fn reachable_and_redundant_rules_are_accepted(t: TestDb) {
    let shared = Arc::new(MemoryDelivery::new());
    let routes = router(&["mail.a.*", "*.paid", "mail.*", "mail.paid"])
        .route("shop.*", shared.clone())
        .route("shop.eu.*", shared);
    let relay = relay(&t.db, routes)
        .dead_letter_policy("mail.bill.*", Block)
        .dead_letter_policy("mail.*", Skip)
        .dead_letter_policy("mail.news.*", Skip)
        .dead_letter_policy("mail.exact", Block);
    relay.start().await.unwrap().stop().await;
}
