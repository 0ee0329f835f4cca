//! Partitions, views, rules, and foreign keys that change one column of several.

use hare_seaorm_tests::{Backend, TestDb, on_backends};
use sea_orm::sea_query::OnConflict;
use sea_orm::{ColumnTrait, EntityTrait, IntoActiveModel, QueryFilter, Set};
use serde_json::{Value as Json, json};

use crate::entities::{
    WRITE_PATHS, both_strategies, entity, event_summaries, on_every_write_path,
    repeat_per_write_path,
};

mod reading {
    super::both_strategies!("reading", [name = "Reading", payload = "before_and_after"], {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i64,
        #[sea_orm(primary_key, auto_increment = false)]
        pub region: String,
        pub value: i32,
    });
}

async fn create_partitions(t: &TestDb) {
    let columns = "CREATE TABLE reading (id bigint, region varchar(20), value int, \
        PRIMARY KEY (id, region)) PARTITION BY LIST";
    if t.backend.is_mysql_family() {
        let partitions = "(PARTITION eu VALUES IN ('eu'), PARTITION us VALUES IN ('us'))";
        t.execute(&format!("{columns} COLUMNS (region) {partitions}"))
            .await;
        return;
    }
    t.execute(&format!("{columns} (region)")).await;
    for region in ["eu", "us"] {
        t.execute(&format!(
            "CREATE TABLE reading_{region} PARTITION OF reading FOR VALUES IN ('{region}')"
        ))
        .await;
    }
}

mod widget {
    super::both_strategies!("widget", [name = "Widget", payload = "before_and_after"], {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub name: String,
        pub deleted_at: Option<DateTimeUtc>,
    });
}

mod symbol {
    super::both_strategies!("symbol", [name = "Symbol", payload = "before_and_after"], {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub name: String,
    });
}

entity!(sign, "sign", [], {
    #[sea_orm(primary_key)]
    pub id: i32,
    pub name: String,
});

mod author {
    super::both_strategies!("author", [name = "Author"], {
        #[sea_orm(primary_key, auto_increment = false)]
        pub tenant_id: i32,
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
    });
}

mod post {
    super::entity!(captured, "post", [name = "Post", payload = "before_and_after"], {
        #[sea_orm(primary_key, auto_increment = false)]
        pub tenant_id: i32,
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub author_id: Option<i32>,
        pub title: String,
    });
}

#[on_backends(postgres, postgres18, mariadb, mysql)]
async fn writes_to_a_partitioned_table_are_captured(t: TestDb) {
    create_partitions(&t).await;
    on_every_write_path!(t, reading, |db| {
        let row = |id, region: &str, value| ActiveModel {
            id: Set(id),
            region: Set(region.to_owned()),
            value: Set(value),
        };
        let replaced = || {
            OnConflict::columns([Column::Id, Column::Region])
                .update_column(Column::Value)
                .to_owned()
        };
        row(1, "eu", 1).insert(db).await.unwrap();
        Entity::insert(row(1, "eu", 77))
            .on_conflict(replaced())
            .exec(db)
            .await
            .unwrap();
        let many = Entity::insert_many([row(2, "us", 2), row(1, "eu", 78)]).on_conflict(replaced());
        many.exec_without_returning(db).await.unwrap();
        Entity::update_many()
            .col_expr(Column::Value, 5.into())
            .filter(Column::Id.eq(2))
            .exec(db)
            .await
            .unwrap();
        Entity::delete_by_id((1, "eu".to_owned()))
            .exec(db)
            .await
            .unwrap();
        Entity::delete_many().exec(db).await.unwrap();
    });
    let image = |id, region: &str, value| json!({"id": id, "region": region, "value": value});
    let expected = [
        json!(["insert", null, image(1, "eu", 1)]),
        json!(["update", image(1, "eu", 1), image(1, "eu", 77)]),
        json!(["insert", null, image(2, "us", 2)]),
        json!(["update", image(1, "eu", 77), image(1, "eu", 78)]),
        json!(["update", image(2, "us", 2), image(2, "us", 5)]),
        json!(["delete", image(1, "eu", 78), null]),
        json!(["delete", image(2, "us", 5), null]),
    ];
    assert_eq!(
        event_summaries(&t.take_events().await),
        repeat_per_write_path(&expected)
    );
}

#[on_backends(postgres, postgres18, mariadb, mysql)]
async fn writes_to_an_updatable_view_are_captured(t: TestDb) {
    t.execute(
        "CREATE TABLE widget_data (id int PRIMARY KEY, name varchar(20) NOT NULL, \
         deleted_at timestamp NULL)",
    )
    .await;
    t.execute(
        "CREATE VIEW widget AS SELECT id, name, deleted_at FROM widget_data \
         WHERE deleted_at IS NULL",
    )
    .await;
    if t.backend == Backend::Postgres {
        t.execute(
            "DROP VIEW widget; ALTER TABLE widget_data ALTER deleted_at TYPE timestamptz; \
             CREATE VIEW widget AS SELECT id, name, deleted_at FROM widget_data \
             WHERE deleted_at IS NULL",
        )
        .await;
    }
    on_every_write_path!(t, widget, |db| {
        let row = |id, name: &str| ActiveModel {
            id: Set(id),
            name: Set(name.to_owned()),
            deleted_at: Set(None),
        };
        let replaced = || {
            OnConflict::column(Column::Id)
                .update_column(Column::Name)
                .to_owned()
        };
        let mut first = row(1, "a").insert(db).await.unwrap().into_active_model();
        first.name = Set("b".to_owned());
        first.update(db).await.unwrap();
        Entity::insert(row(1, "c"))
            .on_conflict(replaced())
            .exec(db)
            .await
            .unwrap();
        let many = Entity::insert_many([row(2, "x"), row(1, "d")]).on_conflict(replaced());
        many.exec_without_returning(db).await.unwrap();
        Entity::update_many()
            .col_expr(Column::Name, "e".into())
            .filter(Column::Id.eq(1))
            .exec(db)
            .await
            .unwrap();
        Entity::find_by_id(1)
            .one(db)
            .await
            .unwrap()
            .unwrap()
            .delete(db)
            .await
            .unwrap();
        Entity::delete_many().exec(db).await.unwrap();
    });
    let image = |id, name: &str| json!({"id": id, "name": name, "deleted_at": null});
    let expected = [
        json!(["insert", null, image(1, "a")]),
        json!(["update", image(1, "a"), image(1, "b")]),
        json!(["update", image(1, "b"), image(1, "c")]),
        json!(["insert", null, image(2, "x")]),
        json!(["update", image(1, "c"), image(1, "d")]),
        json!(["update", image(1, "d"), image(1, "e")]),
        json!(["delete", image(1, "e"), null]),
        json!(["delete", image(2, "x"), null]),
    ];
    assert_eq!(
        event_summaries(&t.take_events().await),
        repeat_per_write_path(&expected)
    );
}

#[on_backends(postgres, postgres18)]
async fn a_table_with_do_also_rules_is_captured(t: TestDb) {
    t.execute(
        "CREATE TABLE symbol (id serial PRIMARY KEY, name text NOT NULL); \
         CREATE TABLE log (name text)",
    )
    .await;
    for (event, row) in [("INSERT", "NEW"), ("UPDATE", "NEW"), ("DELETE", "OLD")] {
        t.execute(&format!(
            "CREATE RULE r_{event} AS ON {event} TO symbol DO ALSO INSERT INTO log \
             VALUES ({row}.name)"
        ))
        .await;
    }
    on_every_write_path!(t, symbol, |db| {
        let mut row = ActiveModel {
            name: Set("a".to_owned()),
            ..Default::default()
        }
        .insert(db)
        .await
        .unwrap()
        .into_active_model();
        row.name = Set("b".to_owned());
        row.update(db).await.unwrap();
        Entity::update_many()
            .col_expr(Column::Name, "c".into())
            .exec(db)
            .await
            .unwrap();
        Entity::delete_many().exec(db).await.unwrap();
    });
    let names = |event: &Json| {
        [
            event[0].clone(),
            event[1]["name"].clone(),
            event[2]["name"].clone(),
        ]
    };
    let expected = [
        ["insert", "", "a"],
        ["update", "a", "b"],
        ["update", "b", "c"],
        ["delete", "c", ""],
    ];
    let expected = expected.map(|summary| {
        summary.map(|text| {
            if text.is_empty() {
                json!(null)
            } else {
                json!(text)
            }
        })
    });
    let events = event_summaries(&t.take_events().await);
    assert_eq!(
        events.iter().map(names).collect::<Vec<_>>(),
        repeat_per_write_path(&expected)
    );
    assert_eq!(t.count("log").await, 4 * WRITE_PATHS as i64);
}

#[on_backends(postgres, postgres18)]
async fn a_foreign_key_that_sets_one_column_null_changes_no_other(t: TestDb) {
    t.execute("CREATE TABLE author (tenant_id int, id int, PRIMARY KEY (tenant_id, id))")
        .await;
    t.execute(
        "CREATE TABLE post (tenant_id int, id int, author_id int, title text NOT NULL, \
         PRIMARY KEY (tenant_id, id), \
         FOREIGN KEY (tenant_id, author_id) REFERENCES author (tenant_id, id) \
         ON DELETE SET NULL (author_id))",
    )
    .await;
    on_every_write_path!(t, author, |db| {
        ActiveModel {
            tenant_id: Set(1),
            id: Set(5),
        }
        .insert(db)
        .await
        .unwrap();
        let post = post::captured::ActiveModel {
            tenant_id: Set(1),
            id: Set(7),
            author_id: Set(Some(5)),
            title: Set("t".to_owned()),
        };
        let post = post.insert(db).await.unwrap();
        Entity::delete_by_id((1, 5)).exec(db).await.unwrap();
        post.delete(db).await.unwrap();
    });
    let image =
        |author: Option<i32>| json!({"tenant_id": 1, "id": 7, "author_id": author, "title": "t"});
    let author = json!({"tenant_id": 1, "id": 5});
    let expected = [
        json!(["insert", null, author]),
        json!(["insert", null, image(Some(5))]),
        json!(["update", image(Some(5)), image(None)]),
        json!(["delete", author, null]),
        json!(["delete", image(None), null]),
    ];
    assert_eq!(
        event_summaries(&t.take_events().await),
        repeat_per_write_path(&expected)
    );
}

// Table metadata is cached for the whole process, so this test runs on one database only.
#[on_backends(postgres)]
async fn a_write_after_a_rule_is_added_is_captured_on_retry(t: TestDb) {
    use sign::{ActiveModel, Column, Entity};
    t.execute(
        "CREATE TABLE sign (id serial PRIMARY KEY, name text NOT NULL); \
         CREATE TABLE log (name text)",
    )
    .await;
    let row = ActiveModel {
        name: Set("a".to_owned()),
        ..Default::default()
    };
    row.insert(&t.db).await.unwrap();
    t.execute("CREATE RULE r AS ON UPDATE TO sign DO ALSO INSERT INTO log VALUES (NEW.name)")
        .await;
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    let update = || Entity::update_many().col_expr(Column::Name, "b".into());
    let error = update().exec(&txn).await.unwrap_err();
    assert!(
        hare_seaorm::Error::find(&error).unwrap().is_retryable(),
        "{error:?}"
    );
    txn.rollback().await.unwrap();
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    update().exec(&txn).await.unwrap();
    txn.commit().await.unwrap();
    assert_eq!(t.take_events().await.len(), 2);
}
