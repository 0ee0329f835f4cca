//! Misspelled topics, and topics that reach no subscription.

use hare_seaorm::{MemoryDelivery, Subscription, TenantTopics, TopicRouter, capture};
use hare_seaorm_tests::bench::{relay, write};
use hare_seaorm_tests::cli::{objects, run};
use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::subscriptions::{
    admin, assert_error, empty_relay, flush, relay_of, status_of, taken,
};
use hare_seaorm_tests::{TestDb, logs, on_backends};
use sea_orm::{ConnectionTrait, TransactionTrait};
use serde_json::json;
use tracing::Level;

use super::backfill::Notebook;
use super::failures::watcher_of;

const SUGGESTION: &str = "`notebook.note.created`; did you mean `notebook.note.inserted`?";

async fn check(db: &impl ConnectionTrait) -> capture::Report {
    capture::check_only(db, |label| label == "notebook.Note")
        .await
        .unwrap()
}

/// Returns how often a new relay and the startup check each make a suggestion.
async fn suggestions(t: &TestDb) -> (usize, usize) {
    let (relay, _) = relay_of(
        t,
        "mail",
        &["notebook.note.created", "notebook.note.shared"],
    );
    let relay = relay.accept(capture::Finding::MisspelledTopic);
    flush(&relay).await;
    flush(&relay).await;
    let lines = logs::take_own("hare.topic_mismatch");
    assert!(
        lines.iter().all(|line| line.text.contains(SUGGESTION)),
        "{lines:?}"
    );
    (
        lines.len(),
        check(&t.db)
            .await
            .warnings()
            .concat()
            .matches(SUGGESTION)
            .count(),
    )
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_misspelled_topic_gets_a_suggestion_unless_events_have_it(t: Notebook) {
    logs::listen();
    assert_eq!(suggestions(&t).await, (1, 1));
    write(&t, "notebook.note.created", None).await;
    assert_eq!(suggestions(&t).await, (0, 0));
}

#[on_backends(sqlite)]
async fn a_direct_relay_gets_the_suggestion_too(t: Notebook) {
    logs::listen();
    let relay = relay(&t.db, MemoryDelivery::new()).topics(["notebook.notes.*"]);
    let running = relay.start().await.unwrap();
    logs::named("hare.topic_mismatch", &"did you mean `notebook.note.*`?").await;
    running.stop().await;
}

/// An entity with tenant topics. The tests below need only its registration.
mod bill {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "saas_bill")]
    #[hare(capture(app = "saas", renamed_from("Invoice")))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        #[hare(tenant)]
        pub tenant: Option<String>,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

#[on_backends(sqlite)]
async fn a_declared_topic_without_its_tenant_is_refused(t: TestDb) {
    let (relay, _) = relay_of(&t, "search", &["saas.bill.updated"]);
    let parts = [
        "`search`",
        "`saas.bill.updated`",
        "use `saas.bill.*` for all tenants",
    ];
    assert_error(relay.start().await, &parts);

    // These also select the events from before the tenant was declared.
    for other in ["saas.bill.*", "saas.bill.7.updated"] {
        let (relay, _) = relay_of(&t, "search", &["saas.bill.updated", other]);
        flush(&relay).await;
    }
}

#[on_backends(sqlite)]
async fn stored_topics_that_lack_the_tenant_or_the_new_label_are_reported(t: TestDb) {
    let admin = admin(&t);
    for (name, topic) in [
        ("old", "saas.bill.updated"),
        ("tenant-7", "saas.invoice.7.updated"),
        ("tenant-8", "saas.bill.8.updated"),
    ] {
        admin
            .create_subscription(name)
            .topics([topic])
            .await
            .unwrap();
    }
    let report = admin.check().await.unwrap();
    let [old, renamed] = report.warnings() else {
        panic!("{report}");
    };
    assert!(old.contains("use `saas.bill.*` for all tenants"), "{old}");
    assert!(
        renamed.contains("but not `saas.bill.7.updated`"),
        "{renamed}"
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn topics_without_a_subscription_are_information(t: TestDb) {
    logs::listen();
    let (relay, _) = relay_of(&t, "mail", &["mail.welcom", "mail.bill"]);
    for topic in ["mail.welcome", "mail.bill", "mail.welcome"] {
        write(&t, topic, None).await;
        flush(&relay).await;
    }
    let lines = logs::take_own("hare.topic_unsubscribed");
    let logged = Vec::from_iter(
        lines
            .iter()
            .map(|line| (line.level, &*line.fields["topic"])),
    );
    assert_eq!(logged, [(Level::INFO, "mail.welcome")]);

    let (code, output, _) = run(&t.url, &["status"]).await;
    assert!(
        code == 0 && output.contains("no subscription: mail.welcome (2)"),
        "{output}"
    );
    let status = objects(&t.url, &["status"]).await;
    assert_eq!(status[0]["unsubscribed_topics"], json!({"mail.welcome": 2}));
    let report = admin(&t).check().await.unwrap();
    assert!(
        report
            .warnings()
            .concat()
            .contains("did you mean `mail.welcome`?"),
        "{report}"
    );
    report.into_result().unwrap();
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_command_catches_up_on_a_corrected_topic(t: TestDb) {
    let missed = write(&t, "order.inserted", Some("1")).await;
    let outdated = write(&t, "order.inserted", Some("2")).await;
    let later = write(&t, "order.updated", Some("2")).await;
    flush(&relay_of(&t, "mail", &["order.created", "order.updated"]).0).await;
    let (relay, mail) = relay_of(&t, "mail", &["order.inserted", "order.updated"]);
    logs::listen();
    flush(&relay).await;
    assert_eq!(
        logs::take_own("hare.topics_added_late")[0].fields["topics"],
        "`order.inserted`"
    );

    let command = [
        "subscriptions",
        "catch-up",
        "mail",
        "--topic",
        "order.inserted",
    ];
    let (code, output, errors) = run(&t.url, &command).await;
    assert!(
        code == 0 && output.contains("Queued 1 missed event"),
        "{output}{errors}"
    );
    assert!(
        errors.contains("1 outdated event") && errors.contains("--include-outdated"),
        "{errors}"
    );
    flush(&relay).await;
    assert_eq!(taken(&mail), [missed]);

    let command = [
        &command[..],
        &["--include-outdated", "--since", "2020-01-31"],
    ]
    .concat();
    let counts = json!({"name": "mail", "queued": 1, "outdated": 1, "repeated": 1, "erased": 0});
    assert_eq!(objects(&t.url, &command).await, [counts]);
    flush(&relay).await;
    assert_eq!(taken(&mail), [outdated, later]);
}

#[on_backends(postgres, mariadb, mysql)]
async fn the_check_needs_no_access_to_subscriptions(t: Notebook) {
    admin(&t).create_subscription("mail").await.unwrap();
    let role = Role::new(&t).await;
    role.grant_only(&[
        "INSERT ON hare_outbox",
        "INSERT ON hare_history",
        "INSERT ON hare_subscription",
        "SELECT ON notebook_note",
    ])
    .await;
    let transaction = role.db.begin().await.unwrap();
    let report = check(&transaction).await;
    assert!(
        report
            .notes()
            .concat()
            .contains("not checked for misspelled topics"),
        "{report}"
    );
    transaction.execute_unprepared("SELECT 1").await.unwrap();
    transaction.commit().await.unwrap();
    role.drop().await;
}

#[on_backends(sqlite)]
async fn a_padded_pattern_and_a_list_in_one_pattern_are_rejected(t: TestDb) {
    let admin = admin(&t);
    admin.create_subscription("mail").await.unwrap();
    let customer = TenantTopics::new("public", 7).unwrap();
    for (text, cause, fix) in [
        (" refund.*", "whitespace", "trim"),
        ("refund.* ", "whitespace", "trim"),
        ("invoice.paid\n", "whitespace", "trim"),
        ("invoice.paid,refund.*", "comma", "separately"),
        ("invoice.*,refund.*", "comma", "separately"),
    ] {
        let value = format!("`{}`", text.escape_debug());
        let parts = [value.as_str(), cause, fix];
        assert_error(customer.patterns([text]), &parts);
        assert_error(admin.create_subscription("a").topics([text]).await, &parts);
        assert_error(admin.set_subscription_topics("mail", [text]).await, &parts);
        assert_error(relay_of(&t, "a", &[text]).0.flush(1).await, &parts);
        let router = TopicRouter::new().route(text, MemoryDelivery::new());
        let routed = empty_relay(&t.db).subscribe(Subscription::new("a", router));
        assert_error(routed.flush(1).await, &parts);
    }
    // Only patterns are restricted, so a writer loses no event.
    assert_eq!(customer.topic("a, b").unwrap(), "public.7.a, b");

    flush(&empty_relay(&t.db).subscribe(watcher_of("alerts", " mail").0)).await;
    assert_eq!(status_of(&t, "alerts").await.topics, ["hare.failed.mail"]);
}

#[on_backends(sqlite)]
async fn stored_patterns_with_whitespace_or_commas_keep_their_meaning(t: TestDb) {
    let admin = admin(&t);
    admin.create_subscription("mail").await.unwrap();
    admin.pause("d,e").await.unwrap();
    t.execute(r#"UPDATE hare_subscription SET topics = '[" a.*","b,c","d,e","hare.failed.f,g"]'"#)
        .await;
    let mut sequences = Vec::new();
    for topic in [" a.x", "b,c", "a.x", "b", "d,e"] {
        sequences.push(write(&t, topic, None).await);
    }
    let delivery = MemoryDelivery::new();
    let relay = empty_relay(&t.db).subscribe(Subscription::new("mail", delivery.clone()));
    let served = delivery.clone();
    let serving = empty_relay(&t.db)
        .serve_subscriptions("mail", move |name| Subscription::new(name, served.clone()));
    flush(&serving).await;
    assert_eq!(taken(&delivery), sequences[..2]);
    assert!(admin.pauses().await.unwrap()[0].includes("d,e"));
    // A declaration adds its topics to the stored ones.
    flush(&relay).await;
    assert_eq!(status_of(&t, "mail").await.topics.len(), 5);
    assert!(admin.resume("d,e").await.unwrap());
}
