use std::time::Duration;

use hare_seaorm::capture::triggers;
use hare_seaorm_tests::{Backend, Migrator, TestDb};
use sea_orm::{ConnectionTrait, DatabaseConnection, DbErr, Set, TransactionTrait};
use sea_orm_migration::MigratorTrait;

mod fine {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "fine")]
    #[hare(capture(app = "library", payload = "before_and_after", triggers))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub cents: i32,
    }
}

async fn install(db: DatabaseConnection) -> Result<(), DbErr> {
    use hare_seaorm::capture::triggers;

    triggers::install().run(&db).await?;
    Ok(())
}

#[tokio::test]
async fn raw_sql_is_captured_unless_the_triggers_are_switched_off() -> Result<(), DbErr> {
    let t = TestDb::empty(Backend::Postgres).await;
    let db = t.db.clone();
    t.execute("CREATE TABLE fine (id int PRIMARY KEY, cents int); INSERT INTO fine VALUES (7, 2)")
        .await;
    let txn = db.begin().await?;
    Migrator::up(&txn, None).await?;
    triggers::refresh().run(&txn).await?;
    txn.commit().await?;

    Migrator::up(&db, None).await?;
    triggers::refresh().run(&db).await?;

    let setup = triggers::install()
        .only(|label| label == "library.Fine")
        .lock_timeout(Duration::from_millis(500));
    println!("{}", setup.sql(&db).await?);
    install(db.clone()).await?;

    let txn = db.begin().await?;
    triggers::disable_for(&txn).await?;
    txn.execute_unprepared("UPDATE fine SET cents = cents * 100")
        .await?;
    txn.commit().await?;

    let page = include_str!("../../docs/reference/writes.md");
    let (_, sql) = page.split_once("```sql").unwrap();
    t.execute(sql.split_once("```").unwrap().0).await;
    assert_eq!(
        t.outbox().await[0].headers.as_str(),
        r#"{"actor":"support","ticket":4711,"hare-outbox-origin":"trigger"}"#
    );
    assert_eq!(t.event().await.payload["before"]["cents"], 200);

    let (_, sql) = page.rsplit_once("```sql").unwrap();
    t.execute(sql.split_once("```").unwrap().0).await;
    let fine = fine::ActiveModel {
        id: Set(8),
        cents: Set(50),
    };
    fine.insert(&db).await?;
    assert_eq!(t.event().await.payload["after"]["cents"], 50);
    Ok(())
}
