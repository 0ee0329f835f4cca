//! `skip_unchanged`: an update that changes no captured column has no event.

use hare_seaorm::capture::{CaptureProfile, CapturedChange, Extension, update_each};
use hare_seaorm::{Connection, Error};
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{Backend, Shop, TestDb, on_backends, on_every_backend};
use sea_orm::sea_query::{Expr, ExprTrait, OnConflict, Query};
use sea_orm::{
    ActiveModelTrait, ConnectionTrait, EntityTrait, Set, TransactionTrait, Unchanged, Value,
};
use serde_json::json;

macro_rules! item {
    ($module:ident, $table:literal, $($capture:tt)*) => {
        mod $module {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "unchanged", exclude(views), $($capture)*))]
            #[hare(capture(ordering_key_may_change))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: i32,
                pub rack_id: Option<i32>,
                pub name: String,
                pub score: Option<f64>,
                pub doc: Option<Json>,
                #[hare(sensitive)]
                pub secret: Option<String>,
                pub views: i32,
                pub touched: i32,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

item!(item, "quiet_item", skip_unchanged(ignore(touched)));
item!(
    keyed_item,
    "keyed_item",
    payload = "keys",
    strategy = "portable",
    skip_unchanged(ignore(touched, rack_id))
);
item!(
    extended_item,
    "extended_item",
    payload = "before_and_after",
    extend_many = super::count_changes,
    skip_unchanged(ignore(touched))
);

/// An entity whose JSON column is a struct.
mod tagged_item {
    use std::collections::HashSet;

    use hare_seaorm::ChangeCapture;
    use sea_orm::FromJsonQueryResult;
    use sea_orm::entity::prelude::*;
    use serde::{Deserialize, Serialize};

    #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, FromJsonQueryResult)]
    pub struct Labels {
        pub tags: HashSet<i32>,
    }

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "tagged_item")]
    #[hare(capture(app = "unchanged", skip_unchanged))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub name: String,
        pub labels: Option<Labels>,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

const TABLES: [&str; 3] = ["quiet_item", "keyed_item", "extended_item"];

/// Adds the number of changes in the call to each event.
async fn count_changes<C: ConnectionTrait>(
    _: &C,
    changes: Vec<CapturedChange<extended_item::Entity>>,
) -> Result<Vec<Option<Extension>>, Error> {
    let extension = |_| Extension::new().envelope("of", &changes.len()).map(Some);
    (0..changes.len()).map(extension).collect()
}

#[derive(Debug)]
pub struct Quiet;

impl CaptureProfile for Quiet {
    type Outbox = hare_seaorm::outbox::Entity;
    type Functions = ();
    const SKIP_UNCHANGED: bool = true;
}

widget!(
    quiet,
    app = "shop",
    name = "Widget",
    profile = super::Quiet,
    sink = crate::sink::Trail
);

/// Each table has the rows 1 ("nut") and 2 ("bolt"). Names are compared without regard to case.
struct Items;

impl Items {
    async fn make(backend: Backend) -> TestDb {
        let t = TestDb::new(backend).await;
        let (collation, json) = match backend {
            Backend::Postgres => {
                t.execute(
                    "CREATE COLLATION without_case \
                     (provider = icu, locale = 'und-u-ks-level2', deterministic = false)",
                )
                .await;
                ("COLLATE without_case", "json")
            }
            Backend::Sqlite => ("COLLATE NOCASE", "TEXT"),
            Backend::MariaDb | Backend::MySql => ("", "JSON"),
        };
        t.execute("CREATE TABLE item_rack (id INT PRIMARY KEY)")
            .await;
        t.execute("INSERT INTO item_rack VALUES (1)").await;
        for table in TABLES {
            t.execute(&format!(
                "CREATE TABLE {table} (id INT PRIMARY KEY, rack_id INT, \
                 name VARCHAR(40) {collation} NOT NULL, score DOUBLE PRECISION, doc {json}, \
                 secret VARCHAR(40), views INT NOT NULL DEFAULT 0, touched INT NOT NULL DEFAULT 0, \
                 FOREIGN KEY (rack_id) REFERENCES item_rack (id) ON DELETE SET NULL)"
            ))
            .await;
            t.execute(&format!(
                "INSERT INTO {table} (id, rack_id, name) VALUES (1, 1, 'nut'), (2, NULL, 'bolt')"
            ))
            .await;
        }
        t
    }
}

/// Returns the operation and primary key of each event, and empties the outbox.
async fn take_changes(t: &TestDb) -> Vec<String> {
    let events = t.take_events().await;
    events
        .iter()
        .map(|event| format!("{} {}", event.operation(), event.payload["pk"]))
        .collect()
}

/// Sets a column of row 1 with an update, or with an upsert. Returns the number of events.
async fn write(t: &TestDb, table: &'static str, change: &Change, is_upsert: bool) -> usize {
    let db = Connection::new(t.db.clone());
    let (column, value) = (change.0, change.1.clone());
    if is_upsert {
        let conflict = OnConflict::column("id").value(column, value).to_owned();
        let upsert = Query::insert()
            .into_table(table)
            .columns(["id", "name"])
            .values_panic([Expr::val(1), Expr::val("proposed")])
            .on_conflict(conflict)
            .to_owned();
        db.execute(&upsert).await.unwrap();
    } else {
        let update = Query::update()
            .table(table)
            .value(column, value)
            .and_where(Expr::col("id").eq(1))
            .to_owned();
        assert_eq!(db.execute(&update).await.unwrap().rows_affected(), 1);
    }
    t.take_events().await.len()
}

/// A column and its new value.
type Change = (&'static str, Value);

/// Returns changes of captured columns. Each value differs from the previous one in its column, and
/// the last one restores the original.
fn captured_changes(backend: Backend) -> Vec<Change> {
    let mut changes: Vec<Change> = vec![
        ("name", "Nut".into()),
        ("name", "Nut ".into()),
        ("name", "nut".into()),
        ("doc", json!(null).into()),
        ("doc", json!({"a": [1, "b"]}).into()),
        ("doc", Value::Json(None)),
        ("secret", "".into()),
        ("secret", Value::String(None)),
        ("score", 0.1_f64.into()),
        ("score", (-0.0_f64).into()),
    ];
    // MariaDB and SQLite store -0.0 as 0.0.
    if matches!(backend, Backend::Postgres | Backend::MySql) {
        changes.push(("score", 0.0_f64.into()));
    }
    if backend == Backend::Postgres {
        changes.push(("score", f64::NAN.into()));
    }
    changes.push(("score", Value::Double(None)));
    changes
}

fn named(id: i32, name: &str) -> item::ActiveModel {
    item::ActiveModel {
        id: Unchanged(id),
        name: Set(name.to_owned()),
        ..Default::default()
    }
}

#[on_every_backend]
async fn only_a_new_value_in_a_captured_column_has_an_event(t: Items) {
    for table in TABLES {
        for (is_upsert, count) in [(false, 1), (true, 2)] {
            for change in captured_changes(t.backend) {
                let case = format!("{table} {change:?} upsert: {is_upsert}");
                assert_eq!(write(&t, table, &change, is_upsert).await, 1, "{case}");
                assert_eq!(write(&t, table, &change, is_upsert).await, 0, "{case}");
            }
            for column in ["views", "touched"] {
                let change = (column, Value::Int(Some(count)));
                assert_eq!(
                    write(&t, table, &change, is_upsert).await,
                    0,
                    "{table} {column}"
                );
                assert_eq!(
                    t.count(&format!("{table} WHERE {column} = {count}")).await,
                    1
                );
            }
        }
        assert_eq!(
            write(&t, table, &("id", Value::Int(Some(7))), false).await,
            1,
            "{table}"
        );
    }
}

#[on_every_backend]
async fn a_json_struct_is_compared_by_its_stored_text(t: Shop) {
    t.create_table(tagged_item::Entity).await;
    t.execute("INSERT INTO tagged_item (id, name) VALUES (1, 'nut')")
        .await;
    let tags: Vec<i32> = (0..20).collect();
    let documents = [1, 2].map(|unknown| Value::from(json!({"tags": tags, "unknown": unknown})));
    for is_upsert in [false, true] {
        for value in documents.iter().cloned().chain([Value::Json(None)]) {
            let change = ("labels", value);
            let case = format!("{change:?} upsert: {is_upsert}");
            assert_eq!(
                write(&t, "tagged_item", &change, is_upsert).await,
                1,
                "{case}"
            );
            assert_eq!(
                write(&t, "tagged_item", &change, is_upsert).await,
                0,
                "{case}"
            );
        }
    }

    // The event contains the model's value, without the unknown key.
    let document = Expr::val(json!({"tags": [7], "unknown": 3}));
    let update = tagged_item::Entity::update_many().col_expr(tagged_item::Column::Labels, document);
    update.exec(&t.db).await.unwrap();
    assert_eq!(
        t.event().await.payload["after"]["labels"],
        json!({"tags": [7]})
    );
}

#[on_every_backend]
async fn typed_writes_return_their_rows_without_events(t: Items) {
    assert_eq!(named(1, "nut").update(&t.db).await.unwrap().name, "nut");
    let txn = t.db.begin().await.unwrap();
    assert_eq!(
        ActiveModelTrait::update(named(1, "nut"), &txn)
            .await
            .unwrap()
            .rack_id,
        Some(1)
    );
    txn.commit().await.unwrap();
    assert_eq!(t.events().await, []);

    let rows = update_each(&t.db, [named(1, "nut"), named(2, "screw")])
        .await
        .unwrap();
    assert_eq!(rows.len(), 2);
    let event = t.event().await;
    assert_eq!(
        (&event.payload["pk"], &event.payload["before"]),
        (&json!(2), &json!(null))
    );

    let rename = item::Entity::update_many().col_expr(item::Column::Name, Expr::val("nut"));
    assert_eq!(rename.exec(&t.db).await.unwrap().rows_affected, 2);
    assert_eq!(take_changes(&t).await, ["update 2"]);

    let import = || {
        let rows = [(1, "nut"), (2, "bolt"), (3, "washer")];
        let rows = rows.map(|(id, name)| item::ActiveModel {
            id: Set(id),
            ..named(id, name)
        });
        let conflict = OnConflict::column(item::Column::Id)
            .update_column(item::Column::Name)
            .to_owned();
        item::Entity::insert_many(rows)
            .on_conflict(conflict)
            .exec_without_returning(&t.db)
    };
    import().await.unwrap();
    assert_eq!(take_changes(&t).await, ["insert 3", "update 2"]);
    import().await.unwrap();
    assert_eq!(t.events().await, []);
}

#[on_every_backend]
async fn extend_receives_only_the_changed_rows(t: Items) {
    let rename = extended_item::Entity::update_many()
        .col_expr(extended_item::Column::Name, Expr::val("nut"));
    assert_eq!(rename.exec(&t.db).await.unwrap().rows_affected, 2);
    let event = t.event().await;
    assert_eq!(
        (&event.payload["of"], &event.payload["before"]["name"]),
        (&json!(1), &json!("bolt"))
    );
}

#[on_every_backend]
async fn a_cascade_to_an_ignored_column_has_no_event(t: Items) {
    let delete = Query::delete().from_table("item_rack").to_owned();
    Connection::new(t.db.clone())
        .execute(&delete)
        .await
        .unwrap();
    let mut topics: Vec<String> = t
        .events()
        .await
        .into_iter()
        .map(|event| event.topic)
        .collect();
    topics.sort();
    assert_eq!(
        topics,
        ["unchanged.extendeditem.updated", "unchanged.item.updated"]
    );
    assert_eq!(t.count("keyed_item WHERE rack_id IS NULL").await, 2);
}

#[on_every_backend]
async fn a_profile_keeps_unchanged_rows_from_a_sink(t: Shop) {
    let row = new_widget!(quiet).insert(&t.db).await.unwrap();
    for (size, changes) in [(row.size, 1), (row.size + 1, 2)] {
        let update = quiet::ActiveModel {
            id: Unchanged(row.id),
            size: Set(size),
            ..Default::default()
        };
        update.update(&t.db).await.unwrap();
        let trail = hare_seaorm_tests::shop::plain::Entity::find()
            .all(&t.db)
            .await
            .unwrap();
        assert_eq!(trail.len(), changes);
    }
}

#[on_backends(postgres, postgres18)]
async fn an_update_or_upsert_is_still_one_statement(t: Items) {
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    named(1, "screw").update(&db).await.unwrap();
    let conflict = OnConflict::column(item::Column::Id)
        .update_column(item::Column::Name)
        .to_owned();
    let upsert = item::Entity::insert(item::ActiveModel {
        id: Set(1),
        ..named(1, "screw")
    });
    assert_eq!(
        upsert
            .on_conflict(conflict)
            .exec_without_returning(&db)
            .await
            .unwrap(),
        1
    );
    let writes: Vec<String> = statements
        .take()
        .into_iter()
        .filter(|sql| sql.contains("hare_outbox"))
        .collect();
    assert_eq!(writes.len(), 2, "{writes:#?}");
    assert!(
        writes.iter().all(|sql| sql.contains("\"hare_written\"")),
        "{writes:#?}"
    );
    assert_eq!(take_changes(&t).await, ["update 1"]);
}
