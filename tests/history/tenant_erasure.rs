//! `erase_tenant` and `hare-outbox erase-tenant`.

use std::collections::BTreeSet;

use hare_seaorm::capture::{ContextHeaders, backfill, tenant_topics, with_context};
use hare_seaorm::feed::Pulled;
use hare_seaorm::history::{self, Family, TenantErasureReport};
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm::{
    Connection, DeliveryError, LiveFeed, MemoryDelivery, OutboxMessage, OutboxRelay, Start,
    Subscription, TenantTopics, outbox,
};
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::cli::{objects, program, run, run_at_a_terminal};
use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::subscriptions::{
    admin, assert_error, empty_relay, flush, permanent, relay_for,
};
use hare_seaorm_tests::{Backend, TestDb, logs, on_backends, on_every_backend};
use sea_orm::sea_query::Expr;
use sea_orm::{ColumnTrait, DbBackend, EntityTrait, QueryOrder, Set, TransactionTrait};
use sea_orm_migration::prelude::{ColumnDef, SchemaManager};
use serde_json::json;
use uuid::Uuid;

macro_rules! entity {
    ($module:ident, $table:literal, [$($capture:tt)*], { $($fields:tt)* }) => {
        mod $module {
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "crm", $($capture)*))]
            pub struct Model { $($fields)* }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

entity!(firm, "crm_firm", [history, topic = "firms", payload = "keys"], {
    #[sea_orm(primary_key, auto_increment = false)]
    #[hare(tenant)]
    pub name: String,
});
entity!(deal, "crm_deal", [history, payload = "before_and_after", renamed_from("Lead")], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    #[hare(tenant, renamed_from("company"))]
    pub firm: Option<String>,
    pub text: String,
});
entity!(call, "crm_call", [payload = "keys", envelope = "cloudevents", topic = "{tenant}/calls"], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    #[hare(tenant)]
    pub firm: String,
});

entity!(letter, "crm_letter", [history, payload = "keys", outbox = super::mail_outbox::Entity, outbox_columns(firm)], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    pub firm: Uuid,
});

mod mail_outbox {
    #[hare_seaorm::outbox_event(table_name = "crm_mail")]
    pub struct Model {
        #[hare(tenant)]
        pub firm: uuid::Uuid,
        pub address: Option<String>,
    }
}

const TENANTS: [&str; 6] = ["1", "10", "a.b", "a*", "a", "Zoë \"Z\""];

struct Crm;

impl Crm {
    async fn make(backend: Backend) -> TestDb {
        let t = TestDb::new(backend).await;
        t.create_table(firm::Entity).await;
        t.create_table(deal::Entity).await;
        t.create_table(call::Entity).await;
        if backend.is_mysql_family() {
            for table in ["crm_firm", "crm_deal", "crm_call"] {
                let binary = "CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_bin";
                t.execute(&format!("ALTER TABLE {table} {binary}")).await;
            }
        }
        t
    }
}

fn new_deal(id: i32, firm: Option<&str>) -> deal::ActiveModel {
    deal::ActiveModel {
        id: Set(id),
        firm: Set(firm.map(str::to_owned)),
        text: Set("secret".to_owned()),
    }
}

fn public(tenant: &str, event_type: &str) -> OutboxMessage {
    let topics = TenantTopics::new("public", tenant).unwrap();
    OutboxMessage::new(topics.topic(event_type).unwrap(), &"secret").unwrap()
}

async fn publish_all(t: &TestDb) {
    t.execute("UPDATE hare_outbox SET published_at = created_at")
        .await;
}

async fn erase(t: &TestDb, tenant: &str) -> TenantErasureReport {
    let erasure = history::erase_tenant(tenant, &["public"], &t.db);
    erasure.await.unwrap()
}

/// Returns the outbox and then the history, as `(owner header, contents)`.
async fn stored(t: &TestDb) -> Vec<(Option<i32>, String)> {
    let history = history::Entity::find().order_by_asc(history::Column::Sequence);
    let history = history.all(&t.db).await.unwrap().into_iter();
    let events = t.outbox().await.into_iter();
    let events = events.map(|it| (it.headers, it.payload, it.ordering_key, it.idempotency_key));
    let history = history.map(|it| (it.headers, it.payload, it.ordering_key, it.idempotency_key));
    (events.chain(history))
        .map(|(headers, payload, key, idempotency_key)| {
            let owner = headers.parse::<serde_json::Value>().unwrap()["owner"].as_i64();
            let (headers, payload) = (headers.as_str(), payload.as_str());
            (
                owner.map(|it| it as i32),
                format!("{headers} {key:?} {idempotency_key:?} {payload}"),
            )
        })
        .collect()
}

fn is_tombstone(contents: &str) -> bool {
    contents.starts_with(r#"{} None None {"changed":null,"model":"hare.Erased","#)
}

/// Writes every kind of event for one tenant, with its number in the header `owner`.
async fn fill(t: &TestDb, id: i32, tenant: &str) {
    let db = Connection::new(t.db.clone());
    let writes = async {
        let name = Set(tenant.to_owned());
        firm::ActiveModel { name: name.clone() }
            .insert(&db)
            .await
            .unwrap();
        call::ActiveModel {
            id: Set(id),
            firm: name,
        }
        .insert(&db)
        .await
        .unwrap();
        let deal = new_deal(id, Some(tenant)).insert(&db).await.unwrap();
        let own = || backfill::<deal::Entity>(&t.db).filter(deal::Column::Id.eq(id));
        own().await.unwrap();
        own().topic("reindex").await.unwrap();
        deal.delete(&db).await.unwrap();
        // An earlier version had other names, and no tenant.
        let old = json!({"model": "crm.Lead", "operation": "insert", "pk": 900, "changed": null,
            "before": null, "after": {"id": 900, "company": tenant, "text": "secret"},
            "occurred_at": "2026-12-01T12:00:00+00:00"});
        let paid = public(tenant, "deal.won").idempotency_key(format!("won-{id}"));
        let messages = [
            OutboxMessage::new("crm.lead.inserted", &old).unwrap(),
            paid.ordering_key("k"),
        ];
        outbox::enqueue_many(&db, messages).await.unwrap();
    };
    let owner = ContextHeaders::new().header("owner", &id).unwrap();
    with_context(owner, Box::pin(writes)).await;
}

#[on_every_backend]
async fn it_erases_all_events_of_one_tenant_and_no_others(t: Crm) {
    for (id, tenant) in (0..).zip(TENANTS) {
        fill(&t, id, tenant).await;
    }
    new_deal(99, None).insert(&t.db).await.unwrap();
    let order = OutboxMessage::new("order.1.paid", &json!({"firm": "1"})).unwrap();
    outbox::enqueue(&t.db, order).await.unwrap();
    publish_all(&t).await;

    for (id, tenant) in (0..).zip(TENANTS) {
        let before = stored(&t).await;
        let report = erase(&t, tenant).await;
        assert_eq!(
            (report.outbox_events, report.history_events),
            (8, 5),
            "{tenant}"
        );
        assert!(report.undelivered_topics.is_empty() && report.topics.contains("reindex"));
        assert_eq!(Vec::from_iter(&report.skipped_topics), ["order.1.paid"]);
        for ((owner, old), (_, new)) in before.iter().zip(stored(&t).await) {
            assert!(
                if *owner == Some(id) {
                    is_tombstone(&new)
                } else {
                    *old == new
                },
                "{new}"
            );
        }
        let again = erase(&t, tenant).await;
        assert_eq!((again.outbox_events, again.history_events), (0, 0));
    }
    for text in ["null", "~none"] {
        assert!(erase(&t, text).await.topics.is_empty());
    }
    let null = history::erase_tenant(None::<i32>, &[], &t.db).await;
    assert_error(null, &["it is NULL"]);
    assert_error(
        history::erase_tenant(1, &["*"], &t.db).await,
        &["use a plain name"],
    );
}

#[on_every_backend]
async fn undelivered_events_stay_whole_until_they_are_delivered_or_removed(t: Crm) {
    let (relay, [hook]) = relay_for(&t.db, ["hook"]);
    relay.register_subscriptions().await.unwrap();
    hook.fail_when(|event| match event.topic.rsplit('.').next() {
        Some("dead") => Some(permanent()),
        _ => Some(DeliveryError::failed("cannot send secret")),
    });
    let later = public("1", "later").schedule_key("later");
    let later = later.not_before(chrono::Utc::now() + chrono::TimeDelta::hours(1));
    let messages = [
        public("1", "retried").ordering_key("secret"),
        public("1", "dead"),
        later,
    ];
    outbox::enqueue_many(&t.db, messages).await.unwrap();
    flush(&relay).await;
    outbox::enqueue(&t.db, public("1", "new")).await.unwrap();

    let before = stored(&t).await;
    let report = erase(&t, "1").await;
    assert_eq!(
        (
            report.outbox_events,
            report.undelivered,
            report.dead_letters
        ),
        (0, 3, 1)
    );
    assert_eq!(report.undelivered_topics.len(), 4);
    assert!(!report.is_complete());
    assert_eq!(stored(&t).await, before);

    hook.recover();
    let all = admin(&t);
    all.retry_waiting().await.unwrap();
    all.retry_dead_letters(&DeadLetterFilter::all())
        .await
        .unwrap();
    flush(&relay).await;
    assert_eq!(t.count("hare_attempt").await, 2);
    // A subscription that is added later would still get the reminder.
    admin(&t)
        .set_subscription_topics("hook", ["none"])
        .await
        .unwrap();
    let report = erase(&t, "1").await;
    assert_eq!(
        (
            report.outbox_events,
            report.undelivered,
            report.dead_letters
        ),
        (3, 1, 0)
    );
    assert_eq!(
        report.undelivered_topics,
        BTreeSet::from(["public.1.later".to_owned()])
    );
    assert_eq!(t.count("hare_attempt").await, 0);
    let remains = "hare_delivery WHERE last_error IS NOT NULL OR ordering_key IS NOT NULL";
    assert_eq!(t.count(remains).await, 0);

    outbox::cancel(&t.db, "later").await.unwrap();
    assert!(erase(&t, "1").await.is_complete());
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn no_consumer_receives_a_tombstone(t: Crm) {
    let (relay, [hook]) = relay_for(&t.db, ["hook"]);
    relay.register_subscriptions().await.unwrap();
    let messages = [public("1", "paid"), public("10", "paid")];
    let erased = outbox::enqueue_many(&t.db, messages).await.unwrap()[0]
        .event
        .id;
    new_deal(1, Some("1")).insert(&t.db).await.unwrap();
    flush(&relay).await;
    hook.take();
    assert_eq!(erase(&t, "1").await.outbox_events, 2);

    let subscription = relay.subscription("hook").await.unwrap();
    subscription.replay().await.unwrap();
    drop(
        admin(&t)
            .subscription("hook")
            .await
            .unwrap()
            .resend(erased)
            .await,
    );
    let late = MemoryDelivery::new();
    let retained = Subscription::new("late", late.clone()).start_at(Start::Retained);
    flush(&empty_relay(&t.db).subscribe(retained)).await;
    flush(&relay).await;
    assert_eq!([hook.topics(), late.topics()], [["public.10.paid"]; 2]);
}

#[on_every_backend]
async fn the_positions_and_histories_of_other_tenants_stay_valid(t: Crm) {
    logs::listen();
    let feed = LiveFeed::new(t.db.clone());
    // Returns the new position, and the number of events or `None` for a reload.
    let pull = async |tenant: &str, position: &str| {
        let topics = tenant_topics::<deal::Entity>(tenant).unwrap();
        match feed.pull(position, topics, 100).await.unwrap() {
            Pulled::Events {
                events, position, ..
            } => (position, Some(events.len())),
            Pulled::Reload { position, .. } => (position, None),
        }
    };
    firm::ActiveModel {
        name: Set("10".to_owned()),
    }
    .insert(&t.db)
    .await
    .unwrap();
    let (behind, _) = pull("10", "").await;
    let (own, _) = pull("1", "").await;
    new_deal(10, Some("10")).insert(&t.db).await.unwrap();
    let edit = deal::Entity::update_many().col_expr(deal::Column::Text, Expr::value("new"));
    edit.exec(&t.db).await.unwrap();
    // The last event, which anchors the next position, is erased.
    new_deal(1, Some("1")).insert(&t.db).await.unwrap();
    let (current, _) = pull("10", &behind).await;
    publish_all(&t).await;
    let known_since = async || {
        history::of_id::<deal::Entity>(10, &t.db)
            .await
            .unwrap()
            .known_since()
    };
    let since = known_since().await;

    assert_eq!(erase(&t, "1").await.history_events, 1);
    assert_eq!(pull("10", &behind).await.1, Some(2));
    assert_eq!(pull("10", &current).await.1, Some(0));
    assert_eq!(pull("1", &own).await.1, None);
    assert_eq!(known_since().await, since);
    let family = Family::of::<firm::Entity>("10").children([deal::Column::Firm]);
    let changes = history::of_family(&family, &t.db).await.unwrap();
    assert_eq!(changes.len(), 3);
    history::undo(&changes[2..], &t.db).await.unwrap();
    assert!(logs::take_own("hare.history_incomplete").is_empty());
}

#[on_every_backend]
async fn a_custom_outbox_is_searched_by_its_tenants_column(t: Crm) {
    let firm = match t.db.get_database_backend() {
        DbBackend::MySql => ColumnDef::new("firm").binary_len(16).not_null().take(),
        _ => ColumnDef::new("firm").uuid().not_null().take(),
    };
    let table = OutboxTable::new("crm_mail").column(firm);
    let table = table.column(ColumnDef::new("address").string());
    table.create(&SchemaManager::new(&t.db)).await.unwrap();
    let [own, other] = [0xA1, 0xA10].map(Uuid::from_u128);
    for (topic, firm) in [
        ("mail", own),
        (&format!("public.{own}.mail"), own),
        ("mail", other),
    ] {
        let message = OutboxMessage::for_outbox::<mail_outbox::Entity>(topic, &"secret").unwrap();
        let message = message.set(mail_outbox::Column::Firm, firm);
        outbox::enqueue(&t.db, message).await.unwrap();
    }
    // Only the outbox's column shows the tenant of these changes.
    t.create_table(letter::Entity).await;
    for (id, firm) in [(1, own), (2, other)] {
        letter::ActiveModel {
            id: Set(id),
            firm: Set(firm),
        }
        .insert(&t.db)
        .await
        .unwrap();
    }
    let erase = async || {
        history::erase_tenant(own, &["public"], &t.db)
            .await
            .unwrap()
    };
    let report = erase().await;
    assert_eq!((report.undelivered, report.history_events), (3, 1));
    let tombstones = stored(&t)
        .await
        .into_iter()
        .map(|(_, it)| is_tombstone(&it));
    assert_eq!(Vec::from_iter(tombstones), [true, false]);
    let relay =
        OutboxRelay::for_outbox::<mail_outbox::Entity>(t.db.clone(), MemoryDelivery::default());
    relay.flush(10).await.unwrap();

    let report = erase().await;
    assert_eq!(report.outbox_events, 3);
    assert_eq!(Vec::from_iter(&report.remaining_columns), ["address"]);
    let erasure = || history::erase_tenant(own, &[], &t.db).shared_topics(["crm.letter.*"]);
    assert!(!erasure().await.unwrap().is_complete());
    let report = erasure().keep_columns(["address"]).await.unwrap();
    assert!(report.is_complete(), "{report:?}");
    for event in mail_outbox::Entity::find().all(&t.db).await.unwrap() {
        assert_eq!(
            event.payload.as_str().contains("hare.Erased"),
            event.firm == own
        );
    }
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn the_manuals_grants_suffice_and_a_hidden_table_is_an_error(t: Crm) {
    let table = OutboxTable::new("crm_mail").column(ColumnDef::new("firm").uuid());
    table.create(&SchemaManager::new(&t.db)).await.unwrap();
    new_deal(1, Some("1")).insert(&t.db).await.unwrap();
    publish_all(&t).await;
    let role = Role::new(&t).await;
    let grants = [
        "SELECT, UPDATE ON hare_history",
        "SELECT, UPDATE ON hare_outbox",
        "SELECT, UPDATE, DELETE ON hare_schedule",
        "SELECT, UPDATE ON hare_delivery",
        "SELECT ON hare_subscription",
        "SELECT, DELETE ON hare_attempt",
        "SELECT, UPDATE ON crm_mail",
    ];
    for too_few in [&grants[1..], &grants[..grants.len() - 1]] {
        role.grant_only(too_few).await;
        assert!(history::erase_tenant("1", &[], &role.db).await.is_err());
    }
    role.grant_only(&grants).await;
    if t.backend.is_mysql_family() {
        // The role cannot tell that this program's other outboxes do not exist.
        let denied = history::erase_tenant("1", &[], &role.db).await.unwrap_err();
        assert!(format!("{denied:?}").contains("audit_outbox"), "{denied:?}");
        role.grant_only(&[&grants[..], &["SELECT ON *.*"]].concat())
            .await;
    }
    // A global privilege applies only to new sessions.
    let db = sea_orm::Database::connect(&role.url).await.unwrap();
    let report = history::erase_tenant("1", &[], &db).await.unwrap();
    assert!(report.is_complete(), "{report:?}");
    assert!(stored(&t).await.iter().all(|(_, it)| is_tombstone(it)));
    role.drop().await;
}

#[on_backends(postgres, sqlite)]
async fn a_rolled_back_erasure_changes_nothing(t: Crm) {
    fill(&t, 1, "1").await;
    publish_all(&t).await;
    let before = stored(&t).await;
    let txn = t.db.begin().await.unwrap();
    let report = history::erase_tenant(1, &["public"], &txn).await.unwrap();
    assert_eq!(report.outbox_events, 8);
    txn.rollback().await.unwrap();
    assert_eq!(stored(&t).await, before);
}

const COMMAND: [&str; 6] = [
    "erase-tenant",
    "1",
    "--field",
    "firm,company",
    "--namespace",
    "public",
];

#[on_backends(postgres, sqlite_with_services, matrix(mariadb, mysql))]
async fn the_command_asks_first_and_reports_what_remains(t: Crm) {
    for (id, tenant) in [(1, "1"), (10, "10")] {
        fill(&t, id, tenant).await;
    }
    publish_all(&t).await;
    let before = stored(&t).await;
    let with = |option| [&COMMAND[..], &[option]].concat();

    let counted = &objects(&t.url, &with("--dry-run")).await[0];
    assert_eq!(
        [&counted["outbox_events"], &counted["history_events"]],
        [8, 5]
    );
    let (code, _, errors) = run(&t.url, &COMMAND).await;
    assert!(code == 2 && errors.contains("add --yes"), "{errors}");
    let (code, screen) = run_at_a_terminal(&t.url, &COMMAND, "n\n").await;
    assert!(
        code == 1 && screen.contains("public.1.deal.won"),
        "{screen}"
    );
    assert!(
        screen.contains("8 events in the outbox and 5 in the history? [y/N]"),
        "{screen}"
    );
    assert_eq!(stored(&t).await, before);

    outbox::enqueue(&t.db, public("1", "late")).await.unwrap();
    let (code, screen) = run_at_a_terminal(&t.url, &COMMAND, "y\n").await;
    assert!(code == 1 && screen.contains("Erased 8 events"), "{screen}");
    assert!(
        screen.contains("1 undelivered event and 0 dead letters"),
        "{screen}"
    );
    publish_all(&t).await;
    let (code, output, _) = run(&t.url, &with("--yes")).await;
    assert_eq!(
        (code, &*output),
        (0, "Erased 1 event in the outbox and 0 in the history\n")
    );
    assert_eq!(t.count("hare_operation WHERE action = 'delete'").await, 2);
    let others = |events: Vec<(Option<i32>, String)>| {
        Vec::from_iter(events.into_iter().filter(|it| it.0 == Some(10)))
    };
    assert_eq!(others(stored(&t).await), others(before));

    let (code, _, errors) = run(&t.url, &with("--yes")).await;
    assert!(
        code == 0 && errors.contains("has no events to erase"),
        "{errors}"
    );
    for tenant in ["", "10 "] {
        let (code, _, errors) =
            run(&t.url, &["erase-tenant", tenant, "--field", "firm", "-y"]).await;
        assert!(
            code == 2 && errors.contains("pass the value alone"),
            "{errors}"
        );
    }
}

#[on_backends(postgres, matrix(mariadb, mysql))]
async fn a_killed_command_keeps_its_batches_and_a_second_one_finishes(t: Crm) {
    let deals = (0..600).map(|id| new_deal(id, Some("1")));
    deal::Entity::insert_many(deals).exec(&t.db).await.unwrap();
    publish_all(&t).await;
    let last = t.outbox().await.pop().unwrap().sequence;
    let holder = t.db.begin().await.unwrap();
    let lock = format!("SELECT 1 FROM hare_outbox WHERE sequence = {last} FOR UPDATE");
    sea_orm::ConnectionTrait::execute_unprepared(&holder, &lock)
        .await
        .unwrap();

    let arguments = [&COMMAND[..], &["--yes"]].concat();
    let mut child = program(&t.url, &arguments).spawn().unwrap();
    hare_seaorm_tests::database::until_someone_waits_for_a_lock(&t).await;
    child.kill().await.unwrap();
    holder.rollback().await.unwrap();
    let erased = stored(&t)
        .await
        .iter()
        .filter(|(_, it)| is_tombstone(it))
        .count();
    assert!((1..1_200).contains(&erased), "{erased}");
    assert_eq!(t.count("hare_operation WHERE action = 'delete'").await, 1);

    let report = &objects(&t.url, &arguments).await[0];
    let count = |name| report[name].as_u64().unwrap() as usize;
    assert_eq!(
        count("outbox_events") + count("history_events"),
        1_200 - erased
    );
    assert!(stored(&t).await.iter().all(|(_, it)| is_tombstone(it)));
}

#[on_backends(postgres, sqlite)]
async fn the_row_decides_over_a_topic_and_undeclared_entities_are_reported(t: Crm) {
    let change = |model, firm| {
        json!({"model": model, "operation": "insert", "pk": 9, "changed": null, "before": null,
            "after": {"id": 9, "firm": firm}, "occurred_at": "2026-12-01T12:00:00+00:00"})
    };
    // A former function put another id into the first topic.
    let messages = [
        ("crm.deal.1.inserted", "crm.Deal", "10"),
        ("crm.gone.inserted", "crm.Gone", "1"),
    ]
    .map(|(topic, model, firm)| OutboxMessage::new(topic, &change(model, firm)).unwrap());
    outbox::enqueue_many(&t.db, messages).await.unwrap();
    publish_all(&t).await;
    let report = erase(&t, "1").await;
    assert_eq!(report.outbox_events, 0);
    assert_eq!(Vec::from_iter(report.skipped_topics), ["crm.gone.inserted"]);
    assert!(report.skipped_tables.contains("crm_mail"));

    // This row changed its tenant before the field was marked.
    let mut moved = change("crm.Deal", "10");
    (moved["operation"], moved["before"]) = (json!("update"), json!({"id": 9, "firm": "1"}));
    let moved = OutboxMessage::new("crm.deal.updated", &moved).unwrap();
    outbox::enqueue(&t.db, moved).await.unwrap();
    publish_all(&t).await;
    assert_eq!(erase(&t, "1").await.outbox_events, 1);
}

#[on_every_backend]
async fn another_spelling_in_the_tenants_column_is_reported(t: TestDb) {
    let table = OutboxTable::new("crm_mail").column(ColumnDef::new("firm").string());
    table.create(&SchemaManager::new(&t.db)).await.unwrap();
    for firm in ["acme", "Acme", "acme ", "acmes"] {
        let message = OutboxMessage::new(format!("<{firm}>"), &1).unwrap();
        outbox::enqueue(&t.db, message).await.unwrap();
        let columns = "id, topic, payload, headers, created_at, attempts";
        t.execute(&format!(
            "INSERT INTO crm_mail ({columns}, published_at, firm) \
             SELECT {columns}, created_at, '{firm}' FROM hare_outbox; DELETE FROM hare_outbox"
        ))
        .await;
    }
    let report = erase(&t, "acme").await;
    assert_eq!(Vec::from_iter(report.topics), ["<acme>"]);
    assert_eq!(Vec::from_iter(report.skipped_topics), ["<Acme>", "<acme >"]);
}

#[on_backends(postgres)]
async fn schemas_that_share_an_outbox_or_have_their_own_history_are_refused(t: Crm) {
    new_deal(1, Some("1")).insert(&t.db).await.unwrap();
    publish_all(&t).await;
    let before = stored(&t).await;
    t.execute("CREATE SCHEMA us; CREATE TABLE us.crm_deal (LIKE crm_deal)")
        .await;
    let shared = history::erase_tenant("1", &[], &t.db).await;
    assert_error(shared, &["exists in several schemas"]);

    for table in ["outbox", "history", "subscription", "delivery"] {
        let copy = format!("CREATE TABLE us.hare_{table} (LIKE hare_{table} INCLUDING ALL)");
        t.execute(&copy).await;
    }
    let arguments = [&COMMAND[..], &["--yes", "--table", "us.hare_outbox"]].concat();
    let (code, _, errors) = run(&t.url, &arguments).await;
    assert!(
        code == 2 && errors.contains("select the schema in the URL"),
        "{errors}"
    );
    assert_eq!(stored(&t).await, before);
}
