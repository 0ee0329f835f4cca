//! The example of `docs/reference/guarantees.md`.

use hare_seaorm::{MemoryDelivery, OutboxRelay};
use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::{TestDb, on_backends, within};
use sea_orm::{DatabaseConnection, EntityTrait, QuerySelect, Set};
use serde_json::Value;

type BoxError = Box<dyn std::error::Error + Send + Sync>;

mod order {
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel)]
    #[sea_orm(table_name = "market_order")]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}

    impl ActiveModelBehavior for ActiveModel {}
}

mod line {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "market_line")]
    #[hare(capture(app = "market", ordering_key = "shop.Order:{order_id}"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub order_id: i32,
        pub product: String,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

async fn add_lines(
    db: &DatabaseConnection,
    order_id: i32,
    lines: Vec<line::ActiveModel>,
) -> Result<(), BoxError> {
    let txn = hare_seaorm::begin(db).await?;
    let order = order::Entity::find_by_id(order_id).lock_exclusive();
    order.one(&txn).await?.ok_or("the order does not exist")?;
    for line in lines {
        line.insert(&txn).await?;
    }
    txn.commit().await?;
    Ok(())
}

fn new_line(product: &str) -> line::ActiveModel {
    line::ActiveModel {
        order_id: Set(1),
        product: Set(product.to_owned()),
        ..Default::default()
    }
}

/// Delivers the committed events, and returns the products of their lines.
async fn deliver(t: &TestDb) -> Vec<Value> {
    let delivery: MemoryDelivery = MemoryDelivery::new();
    let relay = OutboxRelay::new(t.db.clone(), delivery.clone());
    within(Box::pin(relay.flush(10))).await.unwrap();
    let mut products = Vec::new();
    for event in delivery.take() {
        assert_eq!(event.ordering_key.as_deref(), Some("shop.Order:1"));
        let payload: Value = event.payload.parse().unwrap();
        products.push(payload["after"]["product"].clone());
    }
    products
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_shared_key_has_commit_order_only_if_the_parent_is_locked(t: TestDb) {
    t.create_table(order::Entity).await;
    t.create_table(line::Entity).await;
    t.execute("ALTER TABLE market_line ADD FOREIGN KEY (order_id) REFERENCES market_order (id)")
        .await;
    t.execute("INSERT INTO market_order VALUES (1)").await;

    for is_backlog in [false, true] {
        let first = hare_seaorm::begin(&t.db).await.unwrap();
        new_line("A").insert(&first).await.unwrap();
        within(new_line("B").insert(&t.db)).await.unwrap();
        if !is_backlog {
            assert_eq!(deliver(&t).await, ["B"]);
        }
        new_line("C").insert(&first).await.unwrap();
        first.commit().await.unwrap();
        let rest: &[&str] = if is_backlog {
            &["A", "B", "C"]
        } else {
            &["A", "C"]
        };
        assert_eq!(deliver(&t).await, rest);
    }

    let first = hare_seaorm::begin(&t.db).await.unwrap();
    let order = order::Entity::find_by_id(1).lock_exclusive();
    order.one(&first).await.unwrap();
    new_line("A").insert(&first).await.unwrap();
    let db = t.db.clone();
    let second = tokio::spawn(async move { add_lines(&db, 1, vec![new_line("B")]).await });
    until_someone_waits_for_a_lock(&t).await;
    new_line("C").insert(&first).await.unwrap();
    first.commit().await.unwrap();
    within(second).await.unwrap().unwrap();
    assert_eq!(deliver(&t).await, ["A", "C", "B"]);
}
