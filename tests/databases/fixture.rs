//! Guarantees of `TestDb` that keep other tests from failing intermittently.

use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::ConnectionTrait;

#[on_backends(sqlite)]
async fn execute_sees_the_schema_changes_of_another_connection(t: TestDb) {
    let mut t = t;
    t.db = t.another_pool(1).await;
    t.execute("CREATE TABLE note (id integer)").await;
    t.another_pool(1)
        .await
        .execute_unprepared("ALTER TABLE note ADD COLUMN body text")
        .await
        .unwrap();
    t.execute("INSERT INTO note VALUES (1, 'a')").await;
    assert_eq!(t.count("note WHERE body = 'a'").await, 1);
}
