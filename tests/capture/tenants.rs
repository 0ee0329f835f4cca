//! `tenant_topic` and `tenant_topics`: a tenant's subscription gets its own rows, and no others.

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::capture::{backfill, tenant_topics};
use hare_seaorm::{Connection, Error, MemoryDelivery, OutboxRelay, Start, Subscription};
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::sea_query::{Expr, OnConflict, Query};
use sea_orm::{
    ActiveModelTrait, ColumnTrait, ConnectionTrait, DbErr, EntityTrait, QueryFilter, QueryOrder,
    Set, TransactionTrait, Unchanged,
};

/// Declares an entity whose topics contain the column `tenant`.
macro_rules! tenant_entity {
    ($module:ident, $table:tt, $payload:tt, $(#[$attribute:meta])?) => {
        mod $module {
            use hare_seaorm::capture::CapturedChange;
            use hare_seaorm::{ChangeCapture, Error};
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "saas", payload = $payload, topic_with = topic))]
            #[hare(capture(ordering_key_may_change))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: i32,
                $(#[$attribute])?
                pub tenant: Option<String>,
                pub total: i32,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}

            fn topic(change: &CapturedChange<Entity>) -> Result<String, Error> {
                change.tenant_topic(Column::Tenant)
            }
        }
    };
}

tenant_entity!(bill, "saas_bill", "before_and_after",);
tenant_entity!(after_only, "saas_misfit", "after",);
tenant_entity!(keys_only, "saas_misfit", "keys",);
tenant_entity!(secret, "saas_misfit", "before_and_after", #[hare(sensitive)]);

const TENANTS: [&str; 6] = ["1", "10", "1.inserted", "1%2Einserted", "*", "1*"];

/// A database with an account for each of [`TENANTS`], whose changes cascade to their bills.
struct Saas;

impl Saas {
    async fn make(backend: Backend) -> TestDb {
        let t = TestDb::new(backend).await;
        t.execute("CREATE TABLE saas_account (name varchar(20) PRIMARY KEY)")
            .await;
        t.execute(
            "CREATE TABLE saas_bill (id integer PRIMARY KEY, tenant varchar(20), \
             total integer NOT NULL, FOREIGN KEY (tenant) REFERENCES saas_account (name) \
             ON DELETE CASCADE ON UPDATE CASCADE)",
        )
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

#[on_backends(sqlite)]
async fn an_entity_that_could_leak_fails_its_first_write(t: Saas) {
    t.create_table(secret::Entity).await;
    macro_rules! insert {
        ($module:ident) => {
            $module::ActiveModel {
                id: Set(1),
                tenant: Set(Some("1".to_owned())),
                total: Set(0),
            }
            .insert(&t.db)
            .await
        };
    }
    let fix = "add `payload = \"before_and_after\"`";
    assert_refused(insert!(after_only), fix);
    assert_refused(insert!(keys_only), fix);
    assert_refused(insert!(secret), "`tenant` is `sensitive`");
    assert_eq!(t.count("saas_misfit").await, 0);
}

#[on_backends(sqlite)]
async fn tenant_topics_need_a_tenant_and_a_topic_function(t: Saas) {
    let null = tenant_topics::<bill::Entity>(None::<String>);
    assert_refused(null.map_err(DbErr::from), "the tenant is NULL");
    let untenanted = tenant_topics::<hare_seaorm_tests::shop::customer::Entity>(1);
    assert_refused(untenanted.map_err(DbErr::from), "`topic_with`");

    let topics = tenant_topics::<bill::Entity>("*").unwrap();
    let admin = OutboxAdmin::new(t.db.clone());
    let created = admin.create_subscription("tenant").topics(topics).await;
    assert!(created.unwrap());
}
