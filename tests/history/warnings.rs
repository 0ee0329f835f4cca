//! A history that may be incomplete fails instead of giving a wrong answer.

use chrono::Utc;
use hare_seaorm::history;
use hare_seaorm_tests::on_backends;
use sea_orm::Set;
use sea_orm::sea_query::Expr;

use crate::entities::{assert_unsupported, edit_envelopes, warnings};
use crate::library::{Library, cloud};

fn new_loan(id: i32) -> cloud::ActiveModel {
    cloud::ActiveModel {
        id: Set(id),
        status: Set("open".to_owned()),
        reader: Set(None),
    }
}

#[on_backends(sqlite)]
async fn a_former_template_does_not_hide_that_a_row_has_existed(t: Library) {
    hare_seaorm_tests::logs::listen();
    let loan = new_loan(1).insert(&t.db).await.unwrap();
    new_loan(2).insert(&t.db).await.unwrap();
    cloud::Entity::delete_by_id(2).exec(&t.db).await.unwrap();
    history::of_id::<cloud::Entity>(3, &t.db).await.unwrap();
    t.execute("UPDATE hare_outbox SET ordering_key = 'loans'")
        .await;
    let existing = history::of(&loan, &t.db).await.unwrap();
    assert!(existing.known_since().is_some());
    assert_eq!(warnings("archive.CloudLoan", "`ordering_key` template"), 1);
    let deleted = history::of_id::<cloud::Entity>(2, &t.db).await;
    assert_unsupported(&deleted.unwrap_err(), "with_key");
}

#[on_backends(sqlite)]
async fn an_unreadable_row_is_not_assumed_to_be_unchanged(t: Library) {
    let loan = new_loan(1).insert(&t.db).await.unwrap();
    t.execute("DROP TABLE archive_loan").await;
    let history = history::of(&loan, &t.db).await.unwrap();
    let inserted = history.at(history.changes[0].occurred_at).unwrap();
    assert_eq!(inserted.unwrap().id, Set(1));
    assert_unsupported(&history.at(Utc::now()).unwrap_err(), "could not be read");
}

#[on_backends(sqlite)]
async fn a_key_change_is_followed_without_the_old_row(t: Library) {
    new_loan(1).insert(&t.db).await.unwrap();
    let renumber = cloud::Entity::update_many().col_expr(cloud::Column::Id, Expr::val(7));
    renumber.exec(&t.db).await.unwrap();
    // The default payload has no old row.
    edit_envelopes(&t, "hare_outbox", |envelope| {
        envelope["data"]["before"] = serde_json::Value::Null;
    })
    .await;
    let found = history::with_key::<cloud::Entity>(7, &t.db).await.unwrap();
    let history = history::of_id::<cloud::Entity>(7, &t.db).await.unwrap();
    assert_eq!((found.len(), history.changes.len()), (2, 2));
}
