//! MariaDB and MySQL can replace a key of 0 with a generated key. The event must describe the row
//! that was inserted, even if another row has the key 0.

use hare_seaorm::Error;
use hare_seaorm::capture::insert_select;
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::sea_query::{Expr, OnConflict, Query};
use sea_orm::{
    ActiveModelTrait, ConnectionTrait, DbErr, EntityTrait, NotSet, QueryTrait, Set,
    TransactionTrait,
};

use crate::entities::entity;
use part::{ActiveModel, Column, Entity, Model};

entity!(part, "zero_part", [name = "ZeroPart"], {
    #[sea_orm(primary_key)]
    pub id: i32,
    #[sea_orm(unique)]
    pub sku: String,
    pub title: String,
});

// SeaORM treats no part of a composite key as generated.
entity!(ticket, "zero_ticket", [name = "ZeroTicket"], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    #[sea_orm(primary_key, auto_increment = false)]
    pub desk: i32,
    pub title: String,
});

fn row(id: Option<i32>, sku: &str) -> ActiveModel {
    ActiveModel {
        id: id.map_or(NotSet, Set),
        sku: Set(sku.to_owned()),
        title: Set("new".to_owned()),
    }
}

fn update_title() -> OnConflict {
    OnConflict::new().update_column(Column::Title).to_owned()
}

/// Creates the table with one row, whose key is 0.
async fn create_row_zero(t: &TestDb) {
    t.create_table(Entity).await;
    t.execute("INSERT INTO zero_part VALUES (1, 'zero', 'old')")
        .await;
    t.execute("UPDATE zero_part SET id = 0").await;
}

/// Asserts that there are `count` new rows with one insert event each, and deletes them.
async fn assert_inserted(t: &TestDb, count: usize) {
    let mut rows = Entity::find().all(&t.db).await.unwrap();
    rows.retain(|row| row.title == "new");
    let describe = |row: &Model| format!("insert {} {:?}", row.id, row.sku);
    let mut expected: Vec<String> = rows.iter().map(describe).collect();
    let mut events = Vec::new();
    for event in t.take_events().await {
        let after = &event.payload["after"];
        events.push(format!(
            "{} {} {}",
            event.operation(),
            after["id"],
            after["sku"]
        ));
    }
    expected.sort();
    events.sort();
    assert_eq!(events, expected);
    assert_eq!(events.len(), count);
    t.execute("DELETE FROM zero_part WHERE title = 'new'").await;
}

fn assert_refused(error: &DbErr) {
    assert!(
        matches!(Error::find(error), Some(Error::Unsupported { .. })),
        "{error}"
    );
    assert!(
        error
            .to_string()
            .contains("0 in the AUTO_INCREMENT column `id`"),
        "{error}"
    );
}

#[on_backends(mariadb, mysql)]
async fn an_upsert_with_key_0_emits_the_row_that_it_inserted(t: TestDb) {
    create_row_zero(&t).await;
    for keys in [
        [Some(0), Some(50)],
        [Some(90), Some(0)],
        [Some(0), None],
        [Some(0); 2],
    ] {
        let upsert = Entity::insert_many([row(keys[0], "a"), row(keys[1], "b")]);
        upsert
            .on_conflict(update_title())
            .exec_without_returning(&t.db)
            .await
            .unwrap();
        assert_inserted(&t, 2).await;
    }
}

#[on_backends(mariadb, mysql)]
async fn key_0_is_an_ordinary_key_where_the_server_stores_it(t: TestDb) {
    t.create_table(Entity).await;
    let db = hare_seaorm::Connection::new(t.another_pool(1).await);
    for (setup, other_key) in [
        ("SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO'", None),
        (
            "SET sql_mode = ''; ALTER TABLE zero_part MODIFY id INT NOT NULL",
            Some(50),
        ),
    ] {
        db.execute_unprepared(setup).await.unwrap();
        let insert = Entity::insert_many([row(Some(0), "a"), row(other_key, "b")]);
        insert.exec_without_returning(&db).await.unwrap();
        assert_eq!(t.count("zero_part WHERE id = 0").await, 1);
        assert_inserted(&t, 2).await;

        let upsert = sea_orm::Insert::many([row(Some(0), "a"), row(Some(50), "b")]);
        db.execute(&upsert.on_conflict(update_title()).into_query())
            .await
            .unwrap();
        assert_inserted(&t, 2).await;
    }
}

#[on_backends(mariadb)]
async fn key_0_is_generated_although_the_sql_mode_hides_auto_increment(t: TestDb) {
    create_row_zero(&t).await;
    let db = t.another_pool(1).await;
    db.execute_unprepared("SET sql_mode = 'NO_FIELD_OPTIONS'")
        .await
        .unwrap();
    let insert = Entity::insert_many([row(Some(0), "a"), row(Some(50), "b")]);
    insert.exec_without_returning(&db).await.unwrap();
    assert_inserted(&t, 2).await;
}

#[on_backends(mariadb, mysql)]
async fn an_insert_that_selects_key_0_is_refused(t: TestDb) {
    create_row_zero(&t).await;
    let select = Query::select()
        .column(Column::Id)
        .exprs([Expr::val("copy"), Expr::val("new")])
        .from(Entity)
        .take();
    let columns = [Column::Id, Column::Sku, Column::Title];
    assert_refused(
        &insert_select::<Entity, _>(&t.db, columns, select)
            .await
            .unwrap_err(),
    );
    assert_inserted(&t, 0).await;
}

#[on_backends(mariadb, mysql)]
async fn key_0_is_refused_if_only_the_table_declares_it_as_generated(t: TestDb) {
    t.execute(
        "CREATE TABLE zero_ticket (desk INT COMMENT 'no AUTO_INCREMENT here', \
         id INT AUTO_INCREMENT, title TEXT NOT NULL, PRIMARY KEY (id, desk))",
    )
    .await;
    let new = |id| ticket::ActiveModel {
        id: Set(id),
        desk: Set(0),
        title: Set("new".to_owned()),
    };
    new(1).insert(&t.db).await.unwrap();
    assert_eq!(t.take_events().await.len(), 1);
    t.execute("UPDATE zero_ticket SET id = 0, title = 'old'")
        .await;

    assert_refused(&new(0).insert(&t.db).await.unwrap_err());
    let upsert = ticket::Entity::insert(new(0)).on_conflict(update_title());
    assert_refused(&upsert.exec_without_returning(&t.db).await.unwrap_err());
    let txn = t.db.begin().await.unwrap();
    assert_refused(&ActiveModelTrait::insert(new(0), &txn).await.unwrap_err());
    txn.commit().await.unwrap();
    assert_eq!(
        (t.count("zero_ticket").await, t.events().await),
        (1, vec![])
    );
}
