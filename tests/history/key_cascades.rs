//! Undo of a key change that cascades to the keys of other rows.

use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::EntityTrait;
use sea_orm::sea_query::Expr;

use crate::entities::undo_request;
use crate::library::in_request;

macro_rules! entity {
    ($name:ident, $table:literal) => {
        mod $name {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "key_cascades", payload = "before_and_after"))]
            #[hare(capture(ordering_key_may_change))]
            #[hare(capture(outbox = hare_seaorm::history::Entity))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub code: String,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

entity!(country, "country");
entity!(tariff, "tariff");

/// Restoring the parent's key gives the child `de`, which is neither its old key nor its new one.
#[on_backends(sqlite)]
async fn a_child_gets_back_its_own_spelling_of_the_parents_key(t: TestDb) {
    t.execute(
        "CREATE TABLE country (code TEXT COLLATE NOCASE NOT NULL PRIMARY KEY);
         CREATE TABLE tariff (code TEXT NOT NULL PRIMARY KEY REFERENCES country ON UPDATE CASCADE);
         INSERT INTO country VALUES ('de');
         INSERT INTO tariff VALUES ('DE')",
    )
    .await;
    let codes = async || {
        let country = country::Entity::find().one(&t.db).await.unwrap().unwrap();
        let tariff = tariff::Entity::find().one(&t.db).await.unwrap().unwrap();
        [country.code, tariff.code]
    };

    let rename = country::Entity::update_many().col_expr(country::Column::Code, Expr::value("at"));
    in_request("rename", rename.exec(&t.db)).await.unwrap();
    assert_eq!(codes().await, ["at", "at"]);

    undo_request(&t.db, "rename").await;
    assert_eq!(codes().await, ["de", "DE"]);
}
