//! The header that marks the events of an undo, and backfills that leave the history alone.

use hare_seaorm::Error;
use hare_seaorm::capture::backfill;
use hare_seaorm::history::{self, Change};
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::sea_query::Expr;
use sea_orm::{ColumnTrait, QueryFilter, TransactionTrait};

use crate::entities::{changes_of, post};
use crate::library::in_request;

mod folder {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "folder")]
    #[hare(capture(app = "marks", payload = "before_and_after", history))]
    #[hare(capture(ordering_key_may_change))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub parent_id: Option<i32>,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

const CREATE_FOLDERS: &str =
    "CREATE TABLE folder (id int PRIMARY KEY, parent_id int REFERENCES folder ON UPDATE CASCADE);
     INSERT INTO folder VALUES (1, NULL), (2, NULL)";

#[on_backends(postgres, sqlite)]
async fn every_event_of_an_undo_is_marked(t: TestDb) {
    t.execute(CREATE_FOLDERS).await;
    let renumber = folder::Entity::update_many()
        .col_expr(folder::Column::Id, Expr::val(11))
        .filter(folder::Column::Id.eq(1));
    in_request("edit", renumber.exec(&t.db)).await.unwrap();
    let edit = changes_of(&t.db, "edit").await;
    // The undo cascades to this row.
    t.execute("INSERT INTO folder VALUES (3, 11)").await;

    let transaction = t.db.begin().await.unwrap();
    let undo = history::undo(&edit, &transaction);
    in_request("undo", undo).await.unwrap();
    let delete = folder::Entity::delete_by_id(2).exec(&transaction);
    in_request("delete", delete).await.unwrap();
    transaction.commit().await.unwrap();
    let delete = changes_of(&t.db, "delete").await;
    in_request("undo", history::undo(&delete, &t.db))
        .await
        .unwrap();

    assert!(!edit.iter().chain(&delete).any(Change::is_undo));
    let undone = changes_of(&t.db, "undo").await;
    assert_eq!(
        Vec::from_iter(undone.iter().map(Change::is_undo)),
        [true; 3]
    );
    let marked = r#"WHERE CAST(headers AS text) LIKE '%"hare-undo":true%'"#;
    for table in ["hare_outbox", "hare_history"] {
        assert_eq!(t.count(&format!("{table} {marked}")).await, 3, "{table}");
    }
}

#[on_backends(sqlite)]
async fn a_backfill_can_leave_the_history_alone(t: TestDb) {
    t.execute(CREATE_FOLDERS).await;
    let counts = async || [t.count("hare_outbox").await, t.count("hare_history").await];
    let folders = || backfill::<folder::Entity>(&t.db).topic("search.folder");
    assert_eq!(folders().without_history().await.unwrap(), 2);
    assert_eq!(counts().await, [2, 0]);
    folders().await.unwrap();
    assert_eq!(counts().await, [4, 2]);

    let only_history = backfill::<post::Entity>(&t.db).without_history();
    let error = only_history.await.unwrap_err();
    assert!(matches!(
        Error::find(&error),
        Some(Error::Unsupported { .. })
    ));
    assert!(error.to_string().contains("remove `without_history()`"));
}
