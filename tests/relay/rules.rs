//! A policy or route that an earlier one overrides causes a warning.

use std::sync::Arc;

use hare_seaorm::relay::DeadLetterPolicy::{Block, Skip};
use hare_seaorm::{MemoryDelivery, TopicRouter};
use hare_seaorm_tests::bench::relay;
use hare_seaorm_tests::{TestDb, logs, on_backends};

#[on_backends(sqlite)]
async fn only_shadowed_policies_and_routes_are_reported(t: TestDb) {
    logs::listen();
    let shared = Arc::new(MemoryDelivery::new());
    let router = ["mail.a.*", "*.paid", "mail.*", "mail.paid", "mail.*.sent"]
        .into_iter()
        .fold(TopicRouter::new(), |router, pattern| {
            router.route(pattern, MemoryDelivery::new())
        })
        .route("shop.*", shared.clone())
        .route("shop.eu.*", shared);
    let _relay = relay(&t.db, router)
        .dead_letter_policy("mail.a.*", Block)
        .dead_letter_policy("mail.*", Skip)
        .dead_letter_policy("mail.news.*", Skip)
        .dead_letter_policy("mail.bill.*", Block)
        .dead_letter_policy("mail.exact", Block);
    let lines = logs::take_own("hare.rule_never_matches");
    assert_eq!(
        Vec::from_iter(lines.iter().map(|line| &line.fields["problem"])),
        [
            "`route` for `mail.*.sent` is shadowed by `mail.*`",
            "`dead_letter_policy` for `mail.bill.*` is shadowed by `mail.*`",
        ]
    );
}
