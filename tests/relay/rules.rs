//! A policy or route that an earlier one overrides keeps the relay from starting.

use std::sync::Arc;

use hare_seaorm::relay::DeadLetterPolicy::{Block, Skip};
use hare_seaorm::{MemoryDelivery, TopicRouter};
use hare_seaorm_tests::bench::relay;
use hare_seaorm_tests::{TestDb, on_backends};

#[on_backends(sqlite)]
async fn only_shadowed_policies_and_routes_are_refused(t: TestDb) {
    let shared = Arc::new(MemoryDelivery::new());
    let router = ["mail.a.*", "*.paid", "mail.*", "mail.paid", "mail.*.sent"]
        .into_iter()
        .fold(TopicRouter::new(), |router, pattern| {
            router.route(pattern, MemoryDelivery::new())
        })
        .route("shop.*", shared.clone())
        .route("shop.eu.*", shared);
    let relay = relay(&t.db, router)
        .dead_letter_policy("mail.a.*", Block)
        .dead_letter_policy("mail.*", Skip)
        .dead_letter_policy("mail.news.*", Skip)
        .dead_letter_policy("mail.bill.*", Block)
        .dead_letter_policy("mail.exact", Block);
    let error = relay.poll_once().await.unwrap_err().to_string();
    for problem in [
        "`route` for `mail.*.sent` is shadowed by `mail.*`",
        "`dead_letter_policy` for `mail.bill.*` is shadowed by `mail.*`",
    ] {
        assert!(error.contains(problem), "{error}");
    }
    assert_eq!(error.matches("is shadowed").count(), 2, "{error}");
}
