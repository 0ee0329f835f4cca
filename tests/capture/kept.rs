//! If a trigger skips the delete or update of a row, neither that row nor its dependent rows emit
//! an event.

use hare_seaorm::Connection;
use hare_seaorm_tests::{Backend, TestDb, on_backends};
use sea_orm::sea_query::Query;
use sea_orm::{
    ActiveModelBehavior, ActiveModelTrait, ColumnTrait, ConnectionTrait, DbErr, EntityTrait,
    QueryFilter, Set, TransactionTrait,
};
use serde_json::json;

use super::cascade::event_summaries;

// Its parent table, `region`, is not captured.
mod estate {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "estate")]
    #[hare(capture(app = "shop", payload = "after"))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub region_id: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

mod house {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "house")]
    #[hare(capture(app = "shop", payload = "before_and_after"))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub estate_id: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

// Its rows are read before they are updated, even on PostgreSQL.
mod tent {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "tent")]
    #[hare(capture(app = "shop", payload = "before_and_after", strategy = "portable"))]
    #[hare(capture(ordering_key_may_change))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub beds: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

struct Estates;

impl Estates {
    async fn make(backend: Backend) -> TestDb {
        let t = TestDb::new(backend).await;
        for sql in [
            "CREATE TABLE region (id INT PRIMARY KEY)",
            "CREATE TABLE estate (id INT PRIMARY KEY, region_id INT NOT NULL, \
             FOREIGN KEY (region_id) REFERENCES region (id) ON DELETE CASCADE)",
            "CREATE TABLE house (id INT PRIMARY KEY, estate_id INT NOT NULL, \
             FOREIGN KEY (estate_id) REFERENCES estate (id) ON DELETE CASCADE)",
            "CREATE TABLE tent (id INT PRIMARY KEY, beds INT NOT NULL)",
            "INSERT INTO region VALUES (1), (2)",
            "INSERT INTO estate VALUES (1, 1), (2, 2)",
            "INSERT INTO house VALUES (11, 1), (12, 1), (21, 2)",
            "INSERT INTO tent VALUES (1, 2), (2, 2), (3, 4)",
        ] {
            t.execute(sql).await;
        }
        t
    }
}

/// Creates a trigger that skips the delete of one row.
async fn skip_delete(t: &TestDb, table: &str, id: i32) {
    skip_operation(t, "DELETE", table, id).await;
}

async fn skip_operation(t: &TestDb, operation: &str, table: &str, id: i32) {
    let body = if t.backend == Backend::Sqlite {
        "BEGIN SELECT RAISE(IGNORE); END"
    } else {
        t.execute(
            "CREATE OR REPLACE FUNCTION keep() RETURNS trigger \
             LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'",
        )
        .await;
        "EXECUTE FUNCTION keep()"
    };
    t.execute(&format!(
        "CREATE TRIGGER keeps_{table} BEFORE {operation} ON {table} \
         FOR EACH ROW WHEN (OLD.id = {id}) {body}"
    ))
    .await;
}

/// Deletes a row from generic code.
async fn remove<A>(db: &impl ConnectionTrait, row: A) -> Result<u64, DbErr>
where
    A: ActiveModelTrait + ActiveModelBehavior + Send,
{
    Ok(row.delete(db).await?.rows_affected)
}

/// Sets a column in every row with SeaORM's builder. Returns the number of affected rows.
async fn set_all<E: EntityTrait>(db: &Connection, column: E::Column, value: i32) -> u64 {
    let update = E::update_many().col_expr(column, value.into());
    update.exec(db).await.unwrap().rows_affected
}

fn house(id: i32) -> house::ActiveModel {
    house::ActiveModel {
        id: Set(id),
        ..Default::default()
    }
}

#[on_backends(postgres, postgres18, sqlite)]
async fn a_skipped_delete_emits_no_events_for_dependent_rows(t: Estates) {
    skip_delete(&t, "estate", 1).await;
    assert_eq!(
        estate::Entity::delete_by_id(1)
            .exec(&t.db)
            .await
            .unwrap()
            .rows_affected,
        0
    );
    assert_eq!(t.take_events().await, []);
    assert_eq!(
        estate::Entity::delete_many()
            .exec(&t.db)
            .await
            .unwrap()
            .rows_affected,
        1
    );
    assert_eq!(
        event_summaries(&t.take_events().await),
        ["delete House 21", "delete Estate 2"]
    );
    let db = Connection::new(t.db.clone());
    assert_eq!(
        sea_orm::Delete::many(estate::Entity)
            .exec(&db)
            .await
            .unwrap()
            .rows_affected,
        0
    );
    assert_eq!((t.events().await, t.count("house").await), (vec![], 2));
}

#[on_backends(postgres, postgres18, sqlite)]
async fn a_skipped_delete_of_an_uncaptured_parent_emits_no_cascade_events(t: Estates) {
    skip_delete(&t, "region", 1).await;
    let delete = Query::delete().from_table("region").take();
    let deleted = Connection::new(t.db.clone())
        .execute(&delete)
        .await
        .unwrap();
    assert_eq!(deleted.rows_affected(), 1);
    assert_eq!(
        event_summaries(&t.take_events().await),
        ["delete House 21", "delete Estate 2"]
    );
}

#[on_backends(postgres, postgres18, sqlite)]
async fn a_skipped_delete_of_an_unreferenced_row_emits_no_event(t: Estates) {
    skip_delete(&t, "house", 11).await;
    let delete = || sea_orm::Delete::many(house::Entity).filter(house::Column::Id.lte(12));
    assert_eq!(
        delete()
            .exec(&Connection::new(t.db.clone()))
            .await
            .unwrap()
            .rows_affected,
        1
    );
    assert_eq!(event_summaries(&t.take_events().await), ["delete House 12"]);
    assert_eq!(
        house::Entity::delete_by_id(11)
            .exec(&t.db)
            .await
            .unwrap()
            .rows_affected,
        0
    );
    assert_eq!(t.events().await, []);
}

#[on_backends(postgres, postgres18, sqlite)]
async fn a_skipped_generic_delete_emits_no_event(t: Estates) {
    skip_delete(&t, "house", 11).await;
    let txn = t.db.begin().await.unwrap();
    assert_eq!(remove(&txn, house(11)).await.unwrap(), 0);
    assert_eq!(remove(&txn, house(12)).await.unwrap(), 1);
    txn.commit().await.unwrap();
    assert_eq!(event_summaries(&t.take_events().await), ["delete House 12"]);
}

#[on_backends(postgres, postgres18, sqlite)]
async fn a_skipped_update_emits_no_event(t: Estates) {
    for (table, id) in [("estate", 1), ("house", 11), ("tent", 1)] {
        skip_operation(&t, "UPDATE", table, id).await;
    }
    let db = Connection::new(t.db.clone());
    // The last row of each table already has the value, but still emits an event.
    assert_eq!(
        set_all::<estate::Entity>(&db, estate::Column::RegionId, 2).await,
        1
    );
    assert_eq!(event_summaries(&t.take_events().await), ["update Estate 2"]);
    assert_eq!(
        set_all::<house::Entity>(&db, house::Column::EstateId, 2).await,
        2
    );
    assert_eq!(
        event_summaries(&t.take_events().await),
        ["update House 12", "update House 21"]
    );
    assert_eq!(set_all::<tent::Entity>(&db, tent::Column::Beds, 4).await, 2);
    assert_eq!(
        event_summaries(&t.take_events().await),
        ["update Tent 2", "update Tent 3"]
    );
    let inherent = tent::Entity::update_many().col_expr(tent::Column::Beds, 5.into());
    assert_eq!(inherent.exec(&t.db).await.unwrap().rows_affected, 2);
    assert_eq!(
        event_summaries(&t.take_events().await),
        ["update Tent 2", "update Tent 3"]
    );

    let skipped = sea_orm::Update::many(house::Entity)
        .col_expr(house::Column::EstateId, 2.into())
        .filter(house::Column::Id.eq(11));
    assert_eq!(skipped.exec(&db).await.unwrap().rows_affected, 0);
    let skipped = tent::ActiveModel {
        id: Set(1),
        beds: Set(5),
    }
    .update(&t.db)
    .await;
    assert_eq!(skipped, Err(DbErr::RecordNotUpdated));
    assert_eq!(t.events().await, []);
}

#[on_backends(postgres, postgres18, sqlite)]
async fn a_skipped_update_emits_no_event_in_a_write_larger_than_a_chunk(t: Estates) {
    let more: Vec<String> = (1_001..=7_000).map(|id| format!("({id}, 2)")).collect();
    t.execute(&format!("INSERT INTO tent VALUES {}", more.join(", ")))
        .await;
    skip_operation(&t, "UPDATE", "tent", 1).await;
    assert_eq!(
        set_all::<tent::Entity>(&Connection::new(t.db.clone()), tent::Column::Beds, 4).await,
        6_002
    );
    assert_eq!(
        (
            t.count("hare_outbox").await,
            t.count("tent WHERE beds = 4").await
        ),
        (6_002, 6_002)
    );
}

#[on_backends(postgres, postgres18, sqlite)]
async fn another_row_may_take_the_new_key_of_a_skipped_row(t: Estates) {
    skip_operation(&t, "UPDATE", "tent", 2).await;
    let moved = tent::Entity::update_many()
        .col_expr(tent::Column::Id, 70.into())
        .filter(tent::Column::Id.lte(2));
    assert_eq!(moved.exec(&t.db).await.unwrap().rows_affected, 1);
    let event = t.event().await;
    assert_eq!(
        (
            &event.payload["before"]["id"],
            &event.payload["after"]["id"]
        ),
        (&json!(1), &json!(70))
    );
}

// This leaves an orphaned row in PostgreSQL. SQLite refuses the delete.
#[on_backends(postgres, postgres18)]
async fn a_skipped_cascaded_delete_emits_no_event(t: Estates) {
    skip_delete(&t, "house", 11).await;
    assert_eq!(
        estate::Entity::delete_by_id(1)
            .exec(&t.db)
            .await
            .unwrap()
            .rows_affected,
        1
    );
    assert_eq!(
        event_summaries(&t.take_events().await),
        ["delete House 12", "delete Estate 1"]
    );
}

#[on_backends(mariadb, mysql)]
async fn a_delete_may_bind_nearly_the_maximum_number_of_parameters(t: Estates) {
    let more: Vec<String> = (1_001..=2_000).map(|id| format!("({id}, 1)")).collect();
    t.execute(&format!("INSERT INTO house VALUES {}", more.join(", ")))
        .await;
    let delete = house::Entity::delete_many().filter(house::Column::Id.is_in(1..=65_000));
    assert_eq!(delete.exec(&t.db).await.unwrap().rows_affected, 1_003);
    assert_eq!(
        (t.count("house").await, t.count("hare_outbox").await),
        (0, 1_003)
    );
}
