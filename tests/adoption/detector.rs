//! The procedure of `docs/reference/check.md` finds uncaptured writes.

use hare_seaorm::Connection;
use hare_seaorm::capture::BypassDetector;
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::{
    ConnectionTrait, DatabaseConnection, DbErr, EntityTrait, Statement, TransactionTrait,
};

use crate::fixture::{Club, new_team, team};

fn watched(t: &TestDb, detector: &BypassDetector) -> DatabaseConnection {
    let mut db = t.db.clone();
    detector.install(&mut db);
    db
}

async fn import<E: EntityTrait>(
    db: &impl ConnectionTrait,
    row: E::ActiveModel,
) -> Result<u64, DbErr>
where
    E::Model: sea_orm::IntoActiveModel<E::ActiveModel>,
{
    E::insert_many([row]).exec_without_returning(db).await
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_panicking_detector_fails_a_generic_write_until_its_fix_is_applied(t: Club) {
    let db = watched(&t, &BypassDetector::new().panic_on_bypass());
    for id in [2, 3] {
        let db = db.clone();
        let test = tokio::spawn(async move { import::<team::Entity>(&db, new_team(id, 0)).await });
        let message = test
            .await
            .unwrap_err()
            .into_panic()
            .downcast::<String>()
            .unwrap();
        assert!(
            message.contains("team: INSERT") && message.contains("hare_seaorm::Connection"),
            "{message}"
        );
    }
    let db = Connection::new(db);
    import::<team::Entity>(&db, new_team(4, 0)).await.unwrap();
    assert_eq!(t.event().await.payload["pk"], 4);

    let test = tokio::spawn(async move {
        let transaction = db.begin().await?;
        let delete = Statement::from_string(db.get_database_backend(), "DELETE FROM tag");
        transaction.plain().execute_raw(delete).await
    });
    assert!(test.await.unwrap_err().is_panic());
    // The transaction has ended, and the pool is still usable.
    new_team(1, 1).update(&t.db).await.unwrap();
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn the_report_groups_statements_by_table_and_kind(t: Club) {
    let detector = BypassDetector::new();
    let db = watched(&t, &detector);
    assert_eq!(detector.report(), "no uncaptured writes found");
    for sql in [
        "UPDATE team SET score = 1",
        "DELETE FROM tag WHERE name = 'secret'",
        "UPDATE team SET score = score",
        "UPDATE team SET score = 2",
    ] {
        let statement = Statement::from_string(db.get_database_backend(), sql);
        db.execute_raw(statement).await.unwrap();
    }
    let expected = "\
captured tables were changed without an event:

tag: DELETE
  DELETE on `tag` (club.Tag), 1 times: DELETE FROM tag WHERE name = ?
  fix: use the entity's `delete_by_id` or `delete_many`
  or, if generic code or sea-query built the statement: run it on a `hare_seaorm::Connection`

team: UPDATE
  UPDATE on `team` (club.Team), 2 times: UPDATE team SET score = ?
  UPDATE on `team` (club.Team), 1 times: UPDATE team SET score = score
  fix: use the entity's `update` or `update_many`, or `capture::update_each`
  or, if generic code or sea-query built the statement: run it on a `hare_seaorm::Connection`";
    assert_eq!(detector.report(), expected);
}
