//! Warnings about histories that may be incomplete.
//!
//! Each is logged once per process and entity, so these tests use entities for which no other test
//! causes the same warning.

use hare_seaorm::history::{self, PageOptions};
use hare_seaorm_tests::on_backends;
use sea_orm::Set;
use sea_orm::sea_query::Expr;

use crate::entities::warnings;
use crate::library::{Library, bale, cloud};
use crate::logs;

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
