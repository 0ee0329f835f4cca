//! Warnings about histories that may be incomplete.
//!
//! Each is logged once per process and entity, so these tests use entities for which no other test
//! causes the same warning.

use hare_seaorm::history::{self, PageOptions};
use hare_seaorm_tests::{Backend, TestDb, logs, on_backends};
use sea_orm::Set;
use sea_orm::sea_query::Expr;

use crate::entities::{replace_in_payloads, warnings};
use crate::library::{Library, bale, cloud};

fn new_loan(id: i32) -> cloud::ActiveModel {
    cloud::ActiveModel {
        id: Set(id),
        status: Set("open".to_owned()),
        reader: Set(None),
    }
}

#[on_backends(sqlite)]
async fn a_former_template_is_reported_once(t: Library) {
    logs::listen();
    let loan = new_loan(1).insert(&t.db).await.unwrap();
    history::of_id::<cloud::Entity>(2, &t.db).await.unwrap();
    assert_eq!(warnings("archive.CloudLoan", "template"), 0);
    t.execute("UPDATE hare_outbox SET ordering_key = 'loan-1'")
        .await;
    for _ in 0..2 {
        history::of(&loan, &t.db).await.unwrap();
        assert_eq!(warnings("archive.CloudLoan", "template"), 1);
    }
}

#[on_backends(sqlite)]
async fn an_unreadable_row_is_reported(t: Library) {
    logs::listen();
    let loan = new_loan(1).insert(&t.db).await.unwrap();
    t.execute("DROP TABLE archive_loan").await;
    assert_eq!(history::of(&loan, &t.db).await.unwrap().changes.len(), 1);
    assert_eq!(warnings("archive.CloudLoan", "could not be read"), 1);
}

#[on_backends(sqlite)]
async fn an_earlier_owner_of_a_key_is_reported(t: Library) {
    logs::listen();
    // The first row returns to its own key. The second takes the key of the first.
    for (id, keys, expected) in [(1, [2, 1], 0), (3, [4, 1], 1)] {
        new_loan(id).insert(&t.db).await.unwrap();
        let bale = bale::ActiveModel {
            id: Set(id),
            weight: Set(1),
            ..Default::default()
        };
        bale.insert(&t.db).await.unwrap();
        for key in keys {
            let loans = cloud::Entity::update_many().col_expr(cloud::Column::Id, Expr::val(key));
            loans.exec(&t.db).await.unwrap();
            let bales = bale::Entity::update_many().col_expr(bale::Column::Id, Expr::val(key));
            bales.exec(&t.db).await.unwrap();
        }
        cloud::Entity::delete_many().exec(&t.db).await.unwrap();
        bale::Entity::delete_many().exec(&t.db).await.unwrap();

        history::of_id::<cloud::Entity>(1, &t.db).await.unwrap();
        history::of_id_paged::<bale::Entity>(1, PageOptions::new(1), &t.db)
            .await
            .unwrap();
        for model in ["archive.CloudLoan", "archive.Bale"] {
            assert_eq!(warnings(model, "earlier row"), expected, "{model}");
        }
    }
}

mod gauge {
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
    #[sea_orm(table_name = "cases_gauge")]
    #[hare(capture(app = "cases", payload = "before_and_after"))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        #[sea_orm(select_as = "text")]
        pub low: Option<String>,
        #[sea_orm(select_as = "text")]
        pub high: Option<String>,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

#[on_backends(sqlite, postgres)]
async fn select_as_fields_that_an_earlier_version_may_have_lost_are_reported(t: TestDb) {
    logs::listen();
    t.create_table(gauge::Entity).await;
    for is_lost in [false, true] {
        t.execute("DELETE FROM cases_gauge; INSERT INTO cases_gauge VALUES (1, NULL, 'seven')")
            .await;
        gauge::Entity::delete_many().exec(&t.db).await.unwrap();
        if is_lost {
            replace_in_payloads(&t, "hare_outbox", r#""seven""#, "null").await;
        }
        let delete = history::Change::from_event(t.outbox().await.last().unwrap()).unwrap();
        let id = delete.event_id;
        history::undo(&[delete], &t.db).await.unwrap();
        let is_reported = is_lost && t.backend == Backend::Sqlite;
        assert_eq!(warnings(id, "`high`"), usize::from(is_reported));
    }
}
