//! Enums with `rs_type = "Enum"`, as `sea-orm-cli` generates them, are encoded in SQL.

use hare_seaorm::Connection;
use hare_seaorm::history::{self, Change};
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::entity::prelude::*;
use sea_orm::sea_query::{OnConflict, Query};
use sea_orm::{Set, TransactionTrait};

use crate::comparison::assert_same;
use crate::fixture::{entity, install, take};

#[derive(Debug, Clone, PartialEq, Eq, EnumIter, DeriveActiveEnum)]
#[sea_orm(rs_type = "Enum", db_type = "Enum", enum_name = "rating")]
pub enum Rating {
    #[sea_orm(string_value = "G")]
    General,
    #[sea_orm(string_value = "PG \"13\"")]
    Teen,
}

macro_rules! film {
    ($module:ident, $table:literal, $($capture:tt)*) => {
        entity!($module, $table, [
            payload = "before_and_after", topic = "film.{operation}", ordering_key = "{pk}",
            $($capture)*
        ], {
            #[sea_orm(primary_key, auto_increment = false)]
            pub id: super::Rating,
            pub former: Option<super::Rating>,
            pub abroad: Option<Vec<super::Rating>>,
        });
    };
}

film!(film, "film", triggers);
film!(film_twin, "film_twin", strategy = "portable");

const CREATE: &str = r#"CREATE TYPE rating AS ENUM ('G', 'PG "13"');
    CREATE TABLE film (id rating PRIMARY KEY, former rating, abroad rating[]);
    CREATE TABLE film_twin (LIKE film INCLUDING ALL)"#;

/// Runs an insert, an update, an upsert and a delete.
async fn write(db: &impl ConnectionTrait, table: &'static str) {
    let mut insert = Query::insert();
    insert.into_table(table).columns(["id", "former"]);
    insert.values_panic([Expr::val(Rating::Teen), Expr::val(None::<Rating>)]);
    db.execute(&insert).await.unwrap();
    let values = [
        ("former", Expr::val(Rating::General)),
        ("abroad", Expr::val(vec![Rating::Teen, Rating::General])),
    ];
    db.execute(Query::update().table(table).values(values))
        .await
        .unwrap();
    insert.on_conflict(OnConflict::column("id").update_column("former").to_owned());
    db.execute(&insert).await.unwrap();
    db.execute(Query::delete().from_table(table)).await.unwrap();
}

fn row() -> film::ActiveModel {
    film::ActiveModel {
        id: Set(Rating::Teen),
        former: Set(None),
        abroad: Set(Some(vec![])),
    }
}

#[on_backends(postgres, postgres18)]
async fn trigger_events_equal_those_of_both_strategies(t: TestDb) {
    install(&t, CREATE, &["Film"]).await;
    write(&t.db, "film").await;
    let raw = take(&t).await;
    assert_eq!(raw.len(), 4);
    for table in ["film", "film_twin"] {
        write(&Connection::new(t.db.clone()), table).await;
        assert_same(&raw, &take(&t).await);
    }

    let txn = t.db.begin().await.unwrap();
    ActiveModelTrait::insert(row(), &txn).await.unwrap();
    ActiveModelTrait::delete(row(), &txn).await.unwrap();
    txn.commit().await.unwrap();
    assert_eq!(take(&t).await.len(), 2);

    history::undo(&[Change::from_event(&raw[3]).unwrap()], &t.db)
        .await
        .unwrap();
    assert_eq!(t.count("film WHERE abroad[2] = 'G'").await, 1);
}

#[on_backends(postgres, postgres18)]
async fn an_update_is_one_statement(t: TestDb) {
    t.execute(CREATE).await;
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    let model = row().insert(&db).await.unwrap();
    statements.take();
    assert_eq!(row().update(&db).await.unwrap(), model);
    let sent = statements.take();
    assert_eq!(sent.len(), 1, "{sent:#?}");
}
