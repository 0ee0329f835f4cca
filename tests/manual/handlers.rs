//! The examples of `docs/reference/handlers.md`.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use hare_seaorm::{
    CustomEvent, EntityChange, OutboxRelay, PartialChange, ReceivedEvent, Retention, Subscription,
    Transaction, outbox,
};
use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::{TestDb, on_backends, within};
use sea_orm::{ConnectionTrait, DatabaseConnection, EntityTrait, QuerySelect, Schema, Set};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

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

mod summary {
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel)]
    #[sea_orm(table_name = "store_summary")]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub changes: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}

    impl ActiveModelBehavior for ActiveModel {}

    pub fn empty(id: i32) -> ActiveModel {
        Model { id, changes: 0 }.into()
    }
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
    db.execute(&schema.create_table_from_entity(invoice::Entity))
        .await?;
    add_user_and_order(&db).await?;
    Ok(db)
}

async fn add_user_and_order(db: &DatabaseConnection) -> Result<(), BoxError> {
    let schema = Schema::new(db.get_database_backend());
    db.execute(&schema.create_table_from_entity(order::Entity))
        .await?;
    db.execute(&schema.create_table_from_entity(user::Entity))
        .await?;
    let ada = user::ActiveModel {
        id: Set(1),
        email: Set("ada".to_owned()),
        password: Set("secret".to_owned()),
    };
    ada.insert(db).await?;
    let order = order::ActiveModel {
        id: Set(1),
        status: Set(Status::Paid),
        currency: Set("EUR".to_owned()),
    };
    order.insert(db).await?;
    Ok(())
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

async fn lock_summary(txn: &Transaction, id: i32) -> Result<summary::Model, BoxError> {
    summary::Entity::insert(summary::empty(id))
        .on_conflict_do_nothing()
        .exec_without_returning(txn)
        .await?;
    let locked = summary::Entity::find_by_id(id).lock_exclusive();
    Ok(locked.one(txn).await?.ok_or("deleted")?)
}

/// Counts a change in summary 1. Between its read and its write, it waits until `reads` is 2.
async fn count<T>(reads: watch::Sender<u32>, txn: &Transaction, _: T) -> Result<(), BoxError> {
    let row = lock_summary(txn, 1).await?;
    reads.send_modify(|reads| *reads += 1);
    reads.subscribe().wait_for(|reads| *reads >= 2).await?;
    let changed = summary::ActiveModel {
        id: Set(row.id),
        changes: Set(row.changes + 1),
    };
    summary::Entity::update(changed).exec(txn).await?;
    Ok(())
}

#[on_backends(postgres, matrix(mariadb, mysql))]
async fn a_row_lock_keeps_the_handlers_of_two_entities_from_losing_an_update(t: TestDb) {
    add_user_and_order(&t.db).await.unwrap();
    t.create_table(summary::Entity).await;
    let existing = summary::Entity::insert(summary::empty(1));
    existing.exec_without_returning(&t.db).await.unwrap();
    let (db, reads) = (t.another_pool(6).await, watch::Sender::new(0));
    let (of_order, of_user) = (
        count::<EntityChange<order::Entity>>,
        count::<PartialChange<user::Entity>>,
    );
    let [orders, users] = [
        Subscription::once_with_state("orders", db.clone(), reads.clone(), of_order),
        Subscription::once_with_state("users", db.clone(), reads.clone(), of_user),
    ]
    .map(|it| OutboxRelay::with_subscriptions(db.clone()).subscribe(it.concurrency(1)));
    orders.register_subscriptions().await.unwrap();
    users.register_subscriptions().await.unwrap();

    // Without the lock, both handlers read the row before either writes it.
    let release = async {
        let mut seen = reads.subscribe();
        seen.wait_for(|reads| *reads >= 1).await.unwrap();
        tokio::select! {
            _ = seen.wait_for(|reads| *reads >= 2) => {}
            () = until_someone_waits_for_a_lock(&t) => {}
        }
        reads.send_replace(2);
    };
    let both = async { tokio::join!(orders.flush(10), users.flush(10), release) };
    let (orders, users, ()) = within(Box::pin(both)).await;
    assert_eq!(orders.unwrap().delivered + users.unwrap().delivered, 2);
    let row = summary::Entity::find().one(&t.db).await.unwrap();
    assert_eq!(row.unwrap().changes, 2);
}
