//! Warnings about histories that may be incomplete.
//!
//! Each is logged once per process and entity, so these tests use entities for which no other test
//! causes the same warning.

use hare_seaorm::history;
use hare_seaorm_tests::{logs, on_backends};
use sea_orm::Set;

use crate::entities::warnings;
use crate::library::{Library, cloud};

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
