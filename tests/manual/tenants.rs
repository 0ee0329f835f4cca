pub(crate) mod invoice {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "invoice")]
    #[hare(capture(app = "shop"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        #[hare(tenant)]
        pub tenant_id: i32,
        pub status: String,
    }
}

use std::sync::{Arc, Mutex};

use axum::extract::{Path, State};
use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::capture::{ContextHeaders, all_tenant_topics, with_context};
use hare_seaorm::delivery::webhook::{PublicUrlPolicy, Target};
use hare_seaorm::{
    Connection, CustomEvent, EntityChange, OutboxRelay, Subscription, Transaction, WebhookDelivery,
    outbox,
};
use hare_seaorm::{history, testing};
use sea_orm::{
    ActiveModelTrait, ConnectionTrait, DatabaseConnection, DbErr, IntoActiveModel, Schema, Set,
    TransactionTrait,
};

type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// The path and body of each request to the test's endpoint.
type Requests = Arc<Mutex<Vec<(String, serde_json::Value)>>>;

/// Starts an endpoint on a loopback port, and stores its URL in the table `endpoint`.
async fn start_endpoint(db: &Connection) -> Result<Requests, BoxError> {
    let requests = Requests::default();
    let record = async |State(requests): State<Requests>, Path(name), body: String| {
        let request = (name, serde_json::from_str(&body).unwrap());
        requests.lock().unwrap().push(request);
    };
    let app = axum::Router::new()
        .route("/{name}", axum::routing::post(record))
        .with_state(requests.clone());
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    let store = format!("CREATE TABLE endpoint AS SELECT 'http://{address}' AS url");
    db.execute_unprepared(&store).await?;
    tokio::spawn(axum::serve(listener, app).into_future());
    Ok(requests)
}

async fn find_target(db: DatabaseConnection, name: String) -> Result<Target, DbErr> {
    let select = sea_orm::sea_query::Query::select()
        .column("url")
        .from("endpoint")
        .take();
    let url: String = db.query_one(&select).await?.unwrap().try_get("", "url")?;
    Ok(Target::new(format!("{url}/{name}")))
}

fn webhook(db: &DatabaseConnection, name: &str, policy: PublicUrlPolicy) -> Subscription {
    let (db, key) = (db.clone(), name.to_owned());
    let target = move |_: outbox::Model| find_target(db.clone(), key.clone());
    let webhook = WebhookDelivery::with_target(target).url_policy(policy);
    Subscription::new(name, webhook.forward_headers(["traceparent"]))
}

#[derive(serde::Serialize)]
struct Paid {
    cents: i64,
}

impl CustomEvent for Paid {
    const TOPIC: &'static str = "public.{tenant}.invoice.paid";
}

async fn pay(db: &Connection, tenant_id: i32) -> Result<(), BoxError> {
    let paid = Paid { cents: 995 };
    outbox::enqueue(db, paid.to_message()?.tenant(tenant_id)).await?;

    let request = ContextHeaders::new().tenant(tenant_id)?;
    with_context(request, outbox::enqueue(db, paid.to_message()?)).await?;
    Ok(())
}

async fn subscribe(admin: &OutboxAdmin, txn: &Transaction, tenant_id: i32) -> Result<(), BoxError> {
    let mut topics = all_tenant_topics(tenant_id)?;
    topics.push(Paid::tenant_topic(tenant_id)?);
    admin
        .in_transaction(txn)
        .create_subscription(format!("tenant-{tenant_id}"))
        .topics(topics)
        .await?;
    Ok(())
}

async fn move_to(db: &Connection, invoice: invoice::Model, tenant_id: i32) -> Result<(), DbErr> {
    let txn = db.begin().await?;
    invoice.clone().delete(&txn).await?;
    let moved = invoice::Model {
        tenant_id,
        ..invoice
    };
    moved.into_active_model().reset_all().insert(&txn).await?;
    txn.commit().await?;
    Ok(())
}

async fn index(change: EntityChange<invoice::Entity>) -> Result<(), BoxError> {
    println!("index {} for {:?}", change.key(), change.tenant::<i32>()?);
    Ok(())
}

#[tokio::test]
async fn a_customers_webhook_gets_only_its_own_rows() -> Result<(), BoxError> {
    let db = Connection::new(super::database().await);
    let table = Schema::new(db.get_database_backend()).create_table_from_entity(invoice::Entity);
    db.execute(&table).await?;
    let requests = start_endpoint(&db).await?;
    let policy = PublicUrlPolicy::new().except(|address| address.is_loopback());

    let pool = db.plain().clone();
    let relay = OutboxRelay::with_subscriptions(pool.clone())
        .serve_subscriptions("tenant-*", move |name| webhook(&pool, name, policy.clone()))
        .subscribe(Subscription::typed("search", index));

    relay.register_subscriptions().await?;
    let (admin, txn) = (OutboxAdmin::new(db.clone()), db.begin().await?);
    for tenant_id in [1, 10] {
        subscribe(&admin, &txn, tenant_id).await?;
    }
    txn.commit().await?;
    let invoice = invoice::ActiveModel {
        tenant_id: Set(10),
        status: Set("open".to_owned()),
        ..Default::default()
    };
    let invoice = invoice.insert(&db).await?;
    let mut update = invoice.clone().into_active_model();
    update.tenant_id = Set(1);
    let error = update.update(&db).await.unwrap_err().to_string();
    assert!(error.contains("delete it and insert it again"), "{error}");
    move_to(&db, invoice, 1).await?;
    outbox::enqueue(&db, hare_seaorm::OutboxMessage::new("report.nightly", &1)?).await?;
    relay.flush(100).await?;

    let search = testing::subscription(db.plain(), "search").await;
    let topics = ["10.inserted", "10.deleted", "1.inserted"];
    assert_eq!(
        search.delivered.topics(),
        topics.map(|end| format!("shop.invoice.{end}"))
    );
    let describe = |(name, change): &(String, serde_json::Value)| {
        let [before, after] = ["before", "after"].map(|row| &change[row]["tenant_id"]);
        format!("{name}: {before} to {after}")
    };
    let mut received = Vec::from_iter(requests.lock().unwrap().iter().map(describe));
    received.sort();
    let expected = [
        "tenant-10: 10 to null",
        "tenant-10: null to 10",
        "tenant-1: null to 1",
    ];
    assert_eq!(received, expected);

    let tenant_id = 10;
    pay(&db, tenant_id).await?;
    relay.flush(100).await?;
    let paid = ("tenant-10".to_owned(), serde_json::json!({"cents": 995}));
    assert_eq!(requests.lock().unwrap()[3..], [paid.clone(), paid]);

    let report = history::erase_tenant(tenant_id, &["public"], &db)
        .shared_topics(["shop.plan.*", "report.nightly"])
        .cancel_scheduled()
        .delete_dead_letters()
        .await?;
    assert_eq!((report.outbox_events, report.is_complete()), (4, true));
    Ok(())
}
