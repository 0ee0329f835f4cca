//! A foreign key that is dropped right after it made a single-statement write skip its rows.

use hare_seaorm_tests::statements::pool_interrupted_by;
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::Set;

mod quay {
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
    #[sea_orm(table_name = "quay")]
    #[hare(capture(app = "shop"))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

#[on_backends(postgres)]
async fn the_write_still_happens(t: TestDb) {
    t.execute("CREATE TABLE quay (id INT PRIMARY KEY)").await;
    // The first write caches that no foreign key refers to the table.
    quay::ActiveModel { id: Set(1) }
        .insert(&t.db)
        .await
        .unwrap();
    t.execute("CREATE TABLE crane (quay INT REFERENCES quay ON DELETE CASCADE)")
        .await;
    let db = pool_interrupted_by(&t, "DELETE FROM", "DROP TABLE crane").await;
    assert_eq!(
        quay::Entity::delete_many()
            .exec(&db)
            .await
            .unwrap()
            .rows_affected,
        1
    );
    assert_eq!(
        (t.count("quay").await, t.count("hare_outbox").await),
        (0, 2)
    );
}
