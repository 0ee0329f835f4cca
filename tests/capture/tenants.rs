//! `#[hare(tenant)]`: a tenant's subscription gets its own rows, and no others.

use std::sync::{Arc, Mutex};

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::capture::{
    BoxError, CaptureProfile, CapturedChange, CapturedEntity, Extension, Operation,
    ProfileFunctions, all_tenant_topics, backfill, tenant_topics,
};
use hare_seaorm::contract::Contract;
use hare_seaorm::{
    Connection, EntityChange, Error, MemoryDelivery, OutboxMessage, OutboxRelay, PartialChange,
    Start, Subscription, history, outbox,
};
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::sea_query::{Expr, OnConflict, Query};
use sea_orm::{
    ActiveModelTrait, ColumnTrait, ConnectionTrait, DbErr, EntityTrait, QueryFilter, QueryOrder,
    Set, TransactionTrait, Unchanged,
};
use serde_json::json;
use uuid::Uuid;

/// Declares an entity with the column `tenant`.
macro_rules! tenant_entity {
    ($module:ident, $table:tt, [$($capture:tt)*], $(#[$mark:meta])? $tenant:ty) => {
        mod $module {
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "saas", $($capture)*))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: i32,
                $(#[$mark])?
                pub tenant: $tenant,
                pub total: i32,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

tenant_entity!(
    bill,
    "saas_bill",
    [payload = "before_and_after", ordering_key_may_change],
    #[hare(tenant)]
    Option<String>
);
tenant_entity!(note, "saas_note", [], #[hare(tenant)] Option<String>);
tenant_entity!(
    ping,
    "saas_ping",
    [payload = "keys", envelope = "cloudevents", skip_unchanged, topic = "{app}/t-{tenant}/{model}/{operation}"],
    #[hare(tenant)]
    Option<String>
);
tenant_entity!(
    file,
    "saas_file",
    [],
    #[hare(tenant)]
    Uuid
);
tenant_entity!(
    seat,
    "saas_seat",
    [profile = super::Tagged, payload = "keys"],
    i64
);
tenant_entity!(
    vague,
    "saas_misfit",
    [topic = "{model}_{tenant}"],
    #[hare(tenant)]
    i32
);
tenant_entity!(
    blind,
    "saas_misfit",
    [topic = "blind", exclude(tenant)],
    #[hare(tenant)]
    i32
);
tenant_entity!(
    rounded,
    "saas_misfit",
    [],
    #[hare(tenant)]
    f32
);
tenant_entity!(renamed, "saas_misfit", [profile = super::Renaming], i32);

tenant_entity!(typo, "saas_typo", [profile = super::Misspelled], i32);

/// An entity of the profile [`Tagged`] that all tenants share.
mod plan {
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
    #[sea_orm(table_name = "saas_plan")]
    #[hare(capture(app = "saas", profile = super::Tagged))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

/// A profile that copies the tenant to a header.
pub struct Tagged;

impl CaptureProfile for Tagged {
    type Outbox = outbox::Entity;
    type Functions = Self;
    const TENANT: Option<&'static str> = Some("tenant");
}

impl ProfileFunctions<outbox::Entity> for Tagged {
    async fn extend<E: CapturedEntity, C: ConnectionTrait>(
        _: &C,
        change: CapturedChange<E>,
    ) -> Result<Option<Extension>, BoxError> {
        let tenant = change.tenant::<i64>()?;
        assert_eq!(change.tenant::<String>().is_err(), tenant.is_some());
        Ok(Some(Extension::new().header("tenant", &tenant)?))
    }
}

/// A profile whose `TENANT` is misspelled.
pub struct Misspelled;

impl CaptureProfile for Misspelled {
    type Outbox = outbox::Entity;
    type Functions = ();
    const TENANT: Option<&'static str> = Some("tenantId");
}

/// A profile whose function drops the tenant from the topic.
pub struct Renaming;

impl CaptureProfile for Renaming {
    type Outbox = outbox::Entity;
    type Functions = Self;
    const TENANT: Option<&'static str> = Some("tenant");
}

impl ProfileFunctions<outbox::Entity> for Renaming {
    fn topic<E: CapturedEntity>(_: &CapturedChange<E>) -> Result<String, Error> {
        Ok("changes".to_owned())
    }
}

const TENANTS: [&str; 10] = [
    "1",
    "10",
    "1.inserted",
    "1%2Einserted",
    "*",
    "a*",
    "a.b",
    "a",
    "~none",
    "Zoë 🙂",
];

/// A database with an account for each of [`TENANTS`], whose changes cascade to their bills.
struct Saas;

impl Saas {
    async fn make(backend: Backend) -> TestDb {
        let t = TestDb::new(backend).await;
        let text = format!("varchar(20) {}", backend.case_sensitive());
        t.execute(&format!(
            "CREATE TABLE saas_account (name {text} PRIMARY KEY)"
        ))
        .await;
        t.execute(&format!(
            "CREATE TABLE saas_bill (id integer PRIMARY KEY, tenant {text}, \
             total integer NOT NULL, FOREIGN KEY (tenant) REFERENCES saas_account (name) \
             ON DELETE CASCADE ON UPDATE CASCADE)",
        ))
        .await;
        let names = TENANTS.join("'), ('");
        t.execute(&format!("INSERT INTO saas_account VALUES ('{names}')"))
            .await;
        t
    }
}

fn new_bill(id: i32, tenant: &str) -> bill::ActiveModel {
    bill::ActiveModel {
        id: Set(id),
        tenant: Set(Some(tenant.to_owned())),
        total: Set(0),
    }
}

/// Returns the conflict clause of an upsert that assigns the tenant.
fn overwrite() -> OnConflict {
    OnConflict::column(bill::Column::Id)
        .update_columns([bill::Column::Tenant, bill::Column::Total])
        .to_owned()
}

/// Removes the events, and returns their topics without `saas.bill.`.
async fn take_topics(t: &TestDb) -> Vec<String> {
    let events = t.take_events().await.into_iter();
    events
        .map(|event| event.topic.replace("saas.bill.", ""))
        .collect()
}

async fn take_sorted_topics(t: &TestDb) -> Vec<String> {
    let mut topics = take_topics(t).await;
    topics.sort();
    topics
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(result: Result<T, DbErr>, expected: &str) {
    let error = result.unwrap_err();
    assert!(
        matches!(Error::find(&error), Some(Error::Validation { reason, .. }) if reason.contains(expected)),
        "{error:?}"
    );
}

#[on_every_backend]
async fn every_kind_of_write_has_the_topic_of_its_rows_tenant(t: Saas) {
    let db = Connection::new(t.db.clone());
    let first = new_bill(1, "1").insert(&db).await.unwrap();
    ActiveModelTrait::insert(new_bill(2, "10"), &db)
        .await
        .unwrap();
    assert_eq!(take_topics(&t).await, ["1.inserted", "10.inserted"]);

    // These writes assign the tenant without changing it.
    new_bill(1, "1").update(&db).await.unwrap();
    ActiveModelTrait::update(new_bill(2, "10"), &db)
        .await
        .unwrap();
    assert_eq!(take_topics(&t).await, ["1.updated", "10.updated"]);
    let upsert = bill::Entity::insert_many([new_bill(1, "1"), new_bill(3, "10")]);
    let upsert = upsert.on_conflict(overwrite());
    upsert.exec_without_returning(&db).await.unwrap();
    assert_eq!(take_sorted_topics(&t).await, ["1.updated", "10.inserted"]);

    let update = bill::Entity::update_many().col_expr(bill::Column::Total, Expr::value(5));
    update.exec(&db).await.unwrap();
    let updated = ["1.updated", "10.updated", "10.updated"];
    assert_eq!(take_sorted_topics(&t).await, updated);

    backfill::<bill::Entity>(&t.db).await.unwrap();
    let snapshots = ["1.snapshot", "10.snapshot", "10.snapshot"];
    assert_eq!(take_topics(&t).await, snapshots);

    // The topic comes from the stored row, and not from the caller's outdated model.
    let outdated = bill::Model {
        tenant: Some("10".to_owned()),
        ..first
    };
    outdated.delete(&db).await.unwrap();
    let close_accounts = Query::delete().from_table("saas_account").take();
    db.execute(&close_accounts).await.unwrap();
    let deleted = ["1.deleted", "10.deleted", "10.deleted"];
    assert_eq!(take_topics(&t).await, deleted);
}

#[on_every_backend]
async fn no_write_moves_a_row_to_another_tenant(t: Saas) {
    let db = Connection::new(t.db.clone());
    t.execute("INSERT INTO saas_bill VALUES (1, '1', 0), (2, '10', 0)")
        .await;
    let rows = || bill::Entity::find().order_by_asc(bill::Column::Id);
    let original = rows().all(&db).await.unwrap();
    let moved = "it changes `tenant`";

    assert_refused(new_bill(2, "1").update(&db).await, moved);
    assert_refused(new_bill(2, "1").update(&t.db).await, moved);
    assert_refused(ActiveModelTrait::update(new_bill(2, "1"), &db).await, moved);
    let orphan = bill::ActiveModel {
        id: Unchanged(2),
        tenant: Set(None),
        ..Default::default()
    };
    assert_refused(orphan.update(&db).await, moved);
    let move_all = || bill::Entity::update_many().col_expr(bill::Column::Tenant, Expr::value("1"));
    assert_refused(move_all().exec(&db).await, moved);
    let with_new_key = move_all()
        .col_expr(bill::Column::Id, Expr::value(9))
        .filter(bill::Column::Id.eq(2));
    assert_refused(with_new_key.exec(&db).await, moved);
    let upsert = bill::Entity::insert_many([new_bill(3, "1"), new_bill(2, "1")]);
    let upsert = upsert.on_conflict(overwrite());
    assert_refused(upsert.exec_without_returning(&db).await, moved);
    let rename_account = Query::update()
        .table("saas_account")
        .value("name", "2")
        .and_where(sea_orm::ExprTrait::eq(Expr::col("name"), "10"))
        .take();
    assert_refused(db.execute(&rename_account).await, moved);

    // A caller that ignores the error cannot commit the move either.
    let txn = t.db.begin().await.unwrap();
    assert_refused(
        ActiveModelTrait::update(new_bill(2, "1"), &txn).await,
        moved,
    );
    txn.commit().await.unwrap();
    assert_eq!(rows().all(&db).await.unwrap(), original);
    assert_eq!(take_topics(&t).await, [""; 0]);

    let txn = db.begin().await.unwrap();
    bill::Entity::delete_by_id(2).exec(&txn).await.unwrap();
    new_bill(2, "1").insert(&txn).await.unwrap();
    txn.commit().await.unwrap();
    assert_eq!(take_topics(&t).await, ["10.deleted", "1.inserted"]);
}

#[on_every_backend]
async fn a_subscription_gets_only_the_rows_of_its_tenant(t: Saas) {
    let mut relay = OutboxRelay::with_subscriptions(hare_seaorm::Connection::new(t.db.clone()));
    let mut deliveries = Vec::new();
    for (id, tenant) in (0..).zip(TENANTS) {
        t.execute(&format!(
            "INSERT INTO saas_bill VALUES ({id}, '{tenant}', 0)"
        ))
        .await;
        let delivery = MemoryDelivery::new();
        let subscription = Subscription::new(format!("tenant-{id}"), delivery.clone())
            .topics(tenant_topics::<bill::Entity>(tenant).unwrap());
        // One backfill is enough to show that it leaves out the other tenants.
        let start = if id == 0 { Start::Backfill } else { Start::Now };
        relay = relay.subscribe(subscription.start_at(start));
        deliveries.push(delivery);
    }
    t.execute("INSERT INTO saas_bill VALUES (99, NULL, 0)")
        .await;
    relay.flush(100).await.unwrap();
    assert_eq!(deliveries[0].topics(), ["saas.bill.1.snapshot"]);

    let update = bill::Entity::update_many().col_expr(bill::Column::Total, Expr::value(5));
    update.exec(&t.db).await.unwrap();
    bill::Entity::delete_many().exec(&t.db).await.unwrap();
    relay.flush(100).await.unwrap();
    for (id, delivery) in deliveries.iter().enumerate() {
        let events = delivery.events();
        assert_eq!(events.len(), if id == 0 { 3 } else { 2 }, "{id}");
        for event in events {
            assert_eq!(event.ordering_key, Some(format!("saas.Bill:{id}")));
        }
    }
    let topics = take_topics(&t).await;
    assert!(topics.contains(&"~none.deleted".to_owned()), "{topics:?}");
}

/// Runs each kind of write on an entity whose events have no old row, and checks their topics.
macro_rules! check_without_old_rows {
    ($t:ident, $module:ident) => {{
        $t.create_table($module::Entity).await;
        let db = Connection::new($t.db.clone());
        let row = |id, tenant: Option<&str>, total| $module::ActiveModel {
            id: Set(id),
            tenant: Set(tenant.map(str::to_owned)),
            total: Set(total),
        };
        let tenants = TENANTS
            .into_iter()
            .chain(["", "a\\'\"% /", "/09:@AOPZ[_`aopz{-,<"])
            .map(Some);
        for (id, tenant) in (0..).zip(tenants.chain([None])) {
            let with_total = |total| $module::ActiveModel {
                tenant: Unchanged(None),
                ..row(id, tenant, total)
            };
            let upsert = |tenant, total, columns: &[$module::Column]| {
                let mut conflict = OnConflict::column($module::Column::Id);
                conflict.update_columns(columns.to_vec());
                let insert = $module::Entity::insert(row(id, tenant, total));
                insert.on_conflict(conflict).exec_without_returning(&db)
            };
            let (total, all) = (
                [$module::Column::Total],
                [$module::Column::Total, $module::Column::Tenant],
            );
            let model = row(id, tenant, 0).insert(&db).await.unwrap();
            with_total(1).update(&db).await.unwrap();
            ActiveModelTrait::update(with_total(2), &db).await.unwrap();
            row(id, tenant, 3).update(&db).await.unwrap();
            // The topic has the tenant of the stored row, and not that of the proposed one.
            upsert(Some("other"), 4, &total).await.unwrap();
            upsert(tenant, 5, &all).await.unwrap();
            assert_refused(upsert(Some("other"), 6, &all).await, "it changes `tenant`");
            assert_refused(
                row(id, Some("other"), 6).update(&db).await,
                "it changes `tenant`",
            );
            $module::Entity::delete_by_id(id).exec(&db).await.unwrap();
            let txn = $t.db.begin().await.unwrap();
            ActiveModelTrait::insert(row(id, tenant, 0), &txn)
                .await
                .unwrap();
            ActiveModelTrait::delete(with_total(0), &txn).await.unwrap();
            txn.commit().await.unwrap();

            let topics = [Operation::Insert, Operation::Update, Operation::Delete]
                .map(|operation| $module::Entity::topic(operation, &model).unwrap());
            match tenant {
                Some(tenant) => {
                    assert_eq!(
                        topics,
                        tenant_topics::<$module::Entity>(tenant).unwrap()[..3]
                    );
                }
                None => assert!(topics[0].contains("~none"), "{topics:?}"),
            }
            let events = $t.outbox().await;
            $t.execute("DELETE FROM hare_outbox").await;
            let expected = [0, 1, 1, 1, 1, 1, 2, 0, 2].map(|index| &topics[index]);
            assert_eq!(Vec::from_iter(events.iter().map(|it| &it.topic)), expected);
            for event in events {
                let payload: serde_json::Value = event.payload.parse().unwrap();
                assert!(payload.get("type").is_none_or(|it| *it == event.topic));
                let mut headers = json!({});
                if let Some(tenant) = tenant {
                    headers["hare-outbox-tenant"] = tenant.into();
                }
                if event.topic.starts_with("saas/t-") {
                    headers["hare-outbox-tenant-at"] = "7".into();
                }
                assert_eq!(event.headers.as_str(), headers.to_string());
            }
        }
    }};
}

#[on_every_backend]
async fn the_default_payload_has_tenant_topics_and_refuses_a_move(t: TestDb) {
    check_without_old_rows!(t, note);
}

#[on_every_backend]
async fn a_payload_of_keys_has_tenant_topics_and_refuses_a_move(t: TestDb) {
    check_without_old_rows!(t, ping);
}

#[on_backends(postgres, matrix(postgres18))]
async fn a_write_with_a_tenant_is_one_statement(t: TestDb) {
    t.create_table(file::Entity).await;
    let mut pool = t.another_pool(1).await;
    let statements = Statements::watch(&mut pool);
    let db = Connection::new(pool);
    let tenant = Uuid::from_u128(0xAB);
    let row = |id| file::ActiveModel {
        id: Set(id),
        tenant: Set(tenant),
        total: Set(0),
    };
    // The first round also inspects the table.
    for id in [1, 2] {
        statements.take();
        row(id).insert(&db).await.unwrap();
        let update = file::ActiveModel {
            tenant: Unchanged(tenant),
            ..row(id)
        };
        update.update(&db).await.unwrap();
        file::Entity::delete_by_id(id).exec(&db).await.unwrap();
    }
    let statements = statements.take();
    assert_eq!(statements.len(), 3, "{statements:#?}");
    let topics = Vec::from_iter(t.take_events().await.into_iter().map(|it| it.topic));
    assert_eq!(
        topics[3..],
        tenant_topics::<file::Entity>(tenant).unwrap()[..3]
    );
    assert_eq!(
        topics[0],
        "saas.file.00000000-0000-0000-0000-0000000000ab.inserted"
    );
}

#[on_backends(postgres, matrix(postgres18))]
async fn a_table_trigger_cannot_move_a_row_even_if_the_collation_ignores_case(t: TestDb) {
    t.execute(
        "CREATE COLLATION nocase (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
         CREATE TABLE saas_note (id int PRIMARY KEY, tenant text COLLATE nocase, total int NOT NULL);
         INSERT INTO saas_note VALUES (1, 'a.b', 0);
         CREATE FUNCTION shout() RETURNS trigger LANGUAGE plpgsql AS
           $$ BEGIN new.tenant := upper(new.tenant); RETURN new; END $$;
         CREATE TRIGGER shout BEFORE UPDATE ON saas_note FOR EACH ROW WHEN (new.total = 9)
           EXECUTE FUNCTION shout()",
    )
    .await;
    let update =
        |total: i32| note::Entity::update_many().col_expr(note::Column::Total, total.into());
    update(1).exec(&t.db).await.unwrap();
    assert_refused(update(9).exec(&t.db).await, "it changes `tenant`");
    assert_eq!(take_topics(&t).await, ["saas.note.a%2Eb.updated"]);
}

#[on_every_backend]
async fn an_undo_has_the_topics_of_the_tenants_whose_rows_it_restores(t: Saas) {
    let db = Connection::new(t.db.clone());
    new_bill(1, "1").insert(&db).await.unwrap();
    // Moves the row to the tenant 10.
    bill::Entity::delete_by_id(1).exec(&db).await.unwrap();
    new_bill(1, "10").insert(&db).await.unwrap();
    let update = bill::Entity::update_many().col_expr(bill::Column::Total, Expr::value(5));
    update.exec(&db).await.unwrap();
    let changes = history::of_id::<bill::Entity>(1, &db)
        .await
        .unwrap()
        .changes;
    history::undo(&changes[1..], &db).await.unwrap();

    let restored = bill::Entity::find().one(&db).await.unwrap().unwrap();
    assert_eq!((restored.tenant.as_deref(), restored.total), (Some("1"), 0));
    assert_eq!(
        take_topics(&t).await[4..],
        ["10.updated", "10.deleted", "1.inserted"]
    );
}

#[on_backends(sqlite)]
async fn a_backfill_cannot_give_a_row_the_topic_of_another_tenant(t: Saas) {
    t.execute("INSERT INTO saas_bill VALUES (1, '1', 0), (2, '10', 0)")
        .await;
    let mixed = backfill::<bill::Entity>(&t.db).topic("saas.bill.1.snapshot");
    let error = mixed.await.unwrap_err().to_string();
    assert!(error.contains("belongs to another tenant"), "{error}");
    assert_eq!(take_topics(&t).await, [""; 0]);
}

#[on_backends(postgres, sqlite)]
async fn a_profile_names_the_tenant_once_for_the_entities_that_have_it(t: TestDb) {
    t.create_table(seat::Entity).await;
    t.create_table(plan::Entity).await;
    let seat = |tenant| seat::ActiveModel {
        id: Set(1),
        tenant: Set(tenant),
        total: Set(0),
    };
    seat(-7).insert(&t.db).await.unwrap();
    assert_refused(seat(8).update(&t.db).await, "it changes `tenant`");
    seat::Entity::delete_many().exec(&t.db).await.unwrap();
    plan::ActiveModel { id: Set(1) }
        .insert(&t.db)
        .await
        .unwrap();
    let describe = |it: &outbox::Model| format!("{} {}", it.topic, it.headers.as_str());
    assert_eq!(
        Vec::from_iter(t.outbox().await.iter().map(describe)),
        [
            r#"saas.seat.-7.inserted {"hare-outbox-tenant":"-7","tenant":-7}"#,
            r#"saas.seat.-7.deleted {"hare-outbox-tenant":"-7","tenant":-7}"#,
            r#"saas.plan.inserted {"tenant":null}"#,
        ]
    );

    let topics = all_tenant_topics(-7).unwrap();
    for topic in [
        "saas.seat.-7.deleted",
        "saas.bill.-7.snapshot",
        "saas/t--7/ping/updated",
    ] {
        assert!(topics.iter().any(|it| it == topic), "{topics:?}");
    }
    assert!(topics.iter().all(|it| it.contains("-7")), "{topics:?}");
}

#[on_backends(postgres, sqlite)]
async fn a_handler_gets_the_changes_of_all_tenants_and_no_other_events(t: TestDb) {
    t.create_table(note::Entity).await;
    t.create_table(ping::Entity).await;
    let seen = Arc::new(Mutex::new(Vec::new()));
    let (of_notes, of_pings) = (seen.clone(), seen.clone());
    let notes = Subscription::typed("notes", move |change: EntityChange<note::Entity>| {
        let seen = of_notes.clone();
        async move {
            change
                .tenant::<String>()
                .map(|it| seen.lock().unwrap().push(("note", it)))
        }
    });
    let pings = Subscription::typed("pings", move |change: PartialChange<ping::Entity>| {
        let seen = of_pings.clone();
        async move {
            change
                .tenant::<String>()
                .map(|it| seen.lock().unwrap().push(("ping", it)))
        }
    });
    let db = Connection::new(t.db.clone());
    let relay = OutboxRelay::with_subscriptions(db.clone());
    let relay = relay.subscribe(notes).subscribe(pings);
    relay.register_subscriptions().await.unwrap();

    // This event was written before the tenant was declared.
    let old = json!({"model": "saas.Note", "operation": "insert", "pk": 9, "changed": null,
        "before": null, "after": {"id": 9, "tenant": "old", "total": 0},
        "occurred_at": "2026-12-01T12:00:00+00:00"});
    for (topic, payload) in [("saas.note.inserted", old), ("mail.sent", json!(1))] {
        let message = OutboxMessage::new(topic, &payload).unwrap();
        outbox::enqueue(&db, message).await.unwrap();
    }
    let mut expected = vec![("note", Some("old".to_owned()))];
    for (id, tenant) in (0..).zip([Some("7"), Some("a.b é"), Some("null"), None]) {
        let (id, tenant, total) = (Set(id), tenant.map(str::to_owned), Set(0));
        expected.extend([("note", tenant.clone()), ("ping", tenant.clone())]);
        let note = note::ActiveModel {
            id,
            tenant: Set(tenant),
            total,
        };
        let note::ActiveModel { id, tenant, total } = note.clone();
        note.insert(&db).await.unwrap();
        ping::ActiveModel { id, tenant, total }
            .insert(&db)
            .await
            .unwrap();
    }
    relay.flush(100).await.unwrap();
    let mut seen = seen.lock().unwrap().clone();
    seen.sort();
    expected.sort();
    assert_eq!(seen, expected);
    assert_eq!(t.count("hare_delivery").await, 9);
}

#[on_backends(sqlite)]
async fn a_handler_that_stored_all_topics_still_skips_the_other_events(t: TestDb) {
    t.create_table(note::Entity).await;
    // The subscription was created while a function computed the entity's topics.
    let admin = OutboxAdmin::new(t.db.clone());
    admin
        .create_subscription("notes")
        .topics(["*"])
        .await
        .unwrap();
    let other = OutboxMessage::new("mail.sent", &1).unwrap();
    outbox::enqueue(&t.db, other.ordering_key("saas.Note:1"))
        .await
        .unwrap();
    let (id, tenant, total) = (Set(1), Set(Some("7".to_owned())), Set(0));
    note::ActiveModel { id, tenant, total }
        .insert(&t.db)
        .await
        .unwrap();

    let seen = Arc::new(Mutex::new(Vec::new()));
    let shared = seen.clone();
    let notes = Subscription::typed("notes", move |change: EntityChange<note::Entity>| {
        shared.lock().unwrap().push(*change.key());
        async { Ok::<_, Error>(()) }
    });
    let relay = OutboxRelay::with_subscriptions(Connection::new(t.db.clone()));
    relay.subscribe(notes).flush(10).await.unwrap();
    assert_eq!(*seen.lock().unwrap(), [1]);
    assert_eq!(t.count("hare_delivery WHERE published_at IS NULL").await, 0);
}

#[on_backends(sqlite)]
async fn the_check_reports_a_tenant_that_no_entity_of_its_profile_has(t: TestDb) {
    t.create_table(typo::Entity).await;
    t.create_table(plan::Entity).await;
    let selected = |label: &str| ["saas.Typo", "saas.Plan"].contains(&label);
    let report = hare_seaorm::capture::check_only(&t.db, selected)
        .await
        .unwrap();
    let ([problem], []) = (report.problems(), report.warnings()) else {
        panic!("{report}");
    };
    assert!(
        problem.contains("`saas.Typo` has the `TENANT` `tenantId`"),
        "{problem}"
    );
}

#[on_backends(postgres)]
async fn a_write_wakes_the_relay_of_its_tenant_beside_another_topic(t: TestDb) {
    t.create_table(note::Entity).await;
    let (db, delivery) = (Connection::new(t.db.clone()), MemoryDelivery::new());
    let relay = OutboxRelay::new(db.clone(), delivery.clone())
        .topics(tenant_topics::<note::Entity>("7").unwrap())
        .poll_interval(std::time::Duration::from_hours(24));
    let relay = relay.start().await.unwrap();
    for id in 1..=3 {
        let txn = db.begin().await.unwrap();
        let note = note::ActiveModel {
            id: Set(id),
            tenant: Set(Some("7".to_owned())),
            total: Set(0),
        };
        note.insert(&txn).await.unwrap();
        let other = OutboxMessage::new("mail.sent", &id).unwrap();
        outbox::enqueue(&txn, other).await.unwrap();
        txn.commit().await.unwrap();
        delivery.wait_for(id as usize).await;
    }
    relay.stop().await;
}

#[on_backends(sqlite)]
async fn an_entity_that_could_leak_fails_its_first_write(t: TestDb) {
    t.create_table(vague::Entity).await;
    macro_rules! assert_fails {
        ($module:ident, $tenant:expr, $fix:literal) => {
            let row = $module::ActiveModel {
                id: Set(1),
                tenant: Set($tenant),
                total: Set(0),
            };
            let error = row.insert(&t.db).await.unwrap_err().to_string();
            assert!(error.contains($fix), "{error}");
        };
    }
    assert_fails!(vague, 1, "separate it from the other placeholders");
    assert_fails!(blind, 1, "add `{tenant}` to the topic");
    assert_fails!(rounded, 1.0, "use a column with an id");
    assert_fails!(renamed, 1, "return `templated_topic()`");
    assert_eq!(t.count("saas_misfit").await, 0);
}

#[test]
fn the_contract_has_the_tenant_as_a_parameter() {
    let document = Contract::new("saas", "1")
        .entity::<note::Entity>()
        .async_api();
    let mut channels = document["channels"].as_object().unwrap().values();
    let updated = channels.find(|it| it["address"] == "saas.note.{tenant}.updated");
    let updated = updated.unwrap();
    assert!(updated["parameters"]["tenant"].is_object());
    assert_eq!(updated["bindings"]["kafka"]["topic"], "saas.note");
}

#[on_backends(sqlite)]
async fn tenant_topics_need_a_tenant_and_an_entity_with_one(t: Saas) {
    let null = tenant_topics::<bill::Entity>(None::<String>);
    assert_refused(null.map_err(DbErr::from), "it is NULL");
    let untenanted = tenant_topics::<hare_seaorm_tests::shop::customer::Entity>(1);
    assert_refused(untenanted.map_err(DbErr::from), "`#[hare(tenant)]`");

    let topics = tenant_topics::<bill::Entity>("*").unwrap();
    let admin = OutboxAdmin::new(t.db.clone());
    let created = admin.create_subscription("tenant").topics(topics).await;
    assert!(created.unwrap());
}
