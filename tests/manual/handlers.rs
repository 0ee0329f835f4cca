//! The examples of `docs/reference/handlers.md`.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use hare_seaorm::{
    CustomEvent, EntityChange, OutboxRelay, PartialChange, ReceivedEvent, Retention, Subscription,
    Transaction, outbox,
};
use sea_orm::{ConnectionTrait, DatabaseConnection, EntityTrait, Schema, Set};
use serde::{Deserialize, Serialize};

use self::order::Status;

type BoxError = Box<dyn std::error::Error + Send + Sync>;

const DAY: Duration = Duration::from_hours(24);

mod order {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, EnumIter, DeriveActiveEnum)]
    #[sea_orm(rs_type = "String", db_type = "Text")]
    pub enum Status {
        #[sea_orm(string_value = "paid")]
        Paid,
        #[sea_orm(string_value = "cancelled")]
        Cancelled,
    }

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "store_purchase")]
    #[hare(capture(app = "store", payload = "before_and_after"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub status: Status,
        pub currency: String,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

mod user {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "store_user")]
    #[hare(capture(app = "store"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub email: String,
        #[hare(sensitive)]
        pub password: String,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

mod invoice {
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel)]
    #[sea_orm(table_name = "store_invoice")]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub order_id: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}

    impl ActiveModelBehavior for ActiveModel {}
}

#[derive(Clone, Default)]
struct Mailer(Arc<Mutex<Vec<String>>>);

impl Mailer {
    async fn send(&self, to: &str, subject: &str) -> Result<(), BoxError> {
        self.0.lock().unwrap().push(format!("{to}: {subject}"));
        Ok(())
    }
}

async fn index(change: EntityChange<order::Entity>) -> Result<(), BoxError> {
    match change.after() {
        Some(order) => println!("index {}: {:?}", order.id, order.status),
        None => println!("remove {}", change.key()),
    }
    Ok(())
}

async fn welcome(mailer: Mailer, change: PartialChange<user::Entity>) -> Result<(), BoxError> {
    mailer
        .send(change.get(|user| &user.email)?, "Welcome")
        .await
}

async fn index_all(changes: Vec<EntityChange<order::Entity>>) -> Result<(), BoxError> {
    let ids: Vec<&i32> = changes.iter().map(|change| change.key()).collect();
    println!("one bulk request for {ids:?}");
    Ok(())
}

#[derive(Serialize, Deserialize)]
struct Reminder {
    email: String,
}

impl CustomEvent for Reminder {
    const TOPIC: &'static str = "mail.reminder";
}

async fn remind(mailer: Mailer, reminder: ReceivedEvent<Reminder>) -> Result<(), BoxError> {
    mailer.send(&reminder.email, "Your cart is waiting").await
}

async fn bill(txn: &Transaction, change: EntityChange<order::Entity>) -> Result<(), BoxError> {
    let invoice = invoice::ActiveModel {
        order_id: Set(*change.key()),
        ..Default::default()
    };
    invoice::Entity::insert(invoice).exec(txn).await?;
    Ok(())
}

/// Returns a database with a user and a paid order, whose events are pending.
async fn database() -> Result<DatabaseConnection, BoxError> {
    let db = crate::database().await;
    let schema = Schema::new(db.get_database_backend());
    db.execute(&schema.create_table_from_entity(order::Entity))
        .await?;
    db.execute(&schema.create_table_from_entity(user::Entity))
        .await?;
    db.execute(&schema.create_table_from_entity(invoice::Entity))
        .await?;
    let ada = user::ActiveModel {
        id: Set(1),
        email: Set("ada".to_owned()),
        password: Set("secret".to_owned()),
    };
    ada.insert(&db).await?;
    let order = order::ActiveModel {
        id: Set(1),
        status: Set(Status::Paid),
        currency: Set("EUR".to_owned()),
    };
    order.insert(&db).await?;
    Ok(db)
}

#[tokio::test]
async fn each_handler_gets_its_events() -> Result<(), BoxError> {
    let db = database().await?;
    let mailer = Mailer::default();
    let email = "bob".to_owned();
    outbox::enqueue(&db, Reminder { email }.to_message()?).await?;

    let relay = OutboxRelay::with_subscriptions(db.clone())
        .subscribe(Subscription::typed("search", index))
        .subscribe(Subscription::with_state("welcome", mailer.clone(), welcome).on_insert());
    let reminders = Subscription::with_state("remind", mailer.clone(), remind);
    let billing = Subscription::once("billing", db.clone(), bill)
        .when_becomes(order::Column::Status, Status::Paid);
    let relay = relay.retention(Retention::new().published(7 * DAY).inbox(30 * DAY));

    let relay = relay.subscribe(reminders).subscribe(billing);
    assert_eq!(relay.flush(10).await?.delivered, 4);
    let mut sent = mailer.0.lock().unwrap().clone();
    sent.sort();
    assert_eq!(sent, ["ada: Welcome", "bob: Your cart is waiting"]);
    assert_eq!(invoice::Entity::find().all(&db).await?.len(), 1);
    Ok(())
}

#[tokio::test]
async fn a_batch_handler_gets_its_events() -> Result<(), BoxError> {
    let search = Subscription::typed("search", index_all)
        .batch_size(500)
        .batch_wait(Duration::from_secs(1));
    let relay = OutboxRelay::with_subscriptions(database().await?).subscribe(search);
    assert_eq!(relay.flush(10).await?.delivered, 1);
    Ok(())
}

#[tokio::test]
async fn a_handler_reads_the_events_of_other_versions() -> Result<(), BoxError> {
    let search = Subscription::typed("search", index)
        .default_value(order::Column::Currency, "EUR")
        .upcast(|row| {
            if row["status"] == "void" {
                row["status"] = "cancelled".into();
            }
        });
    let relay = OutboxRelay::with_subscriptions(database().await?).subscribe(search);
    assert_eq!(relay.flush(10).await?.delivered, 1);
    Ok(())
}
