//! The cost of a write does not depend on unrelated tables.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use hare_seaorm::Connection;
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};
use sea_orm::sea_query::{Expr, OnConflict, Query};
use sea_orm::{
    ColumnTrait, ConnectionTrait, DatabaseConnection, QueryFilter, Set, TransactionTrait,
};

use crate::fixture::{Club, member, new_team, team};

async fn add_tables(t: &TestDb, numbers: std::ops::Range<usize>) {
    let tables = numbers.map(|number| {
        format!(
            "CREATE TABLE other_{number} (id varchar(20) PRIMARY KEY, a varchar(20), b varchar(20),
                FOREIGN KEY (a) REFERENCES other_0 (id) ON DELETE CASCADE,
                FOREIGN KEY (b) REFERENCES other_0 (id) ON DELETE SET NULL);"
        )
    });
    t.execute(&tables.collect::<String>()).await;
}

/// Runs every kind of write, and leaves the rows as they were.
async fn write(db: &impl ConnectionTrait) {
    new_team(2, 0).insert(db).await.unwrap();
    new_team(2, 1).update(db).await.unwrap();
    let on_conflict = OnConflict::column("id").update_column("score").to_owned();
    let upsert = team::Entity::insert(new_team(2, 2)).on_conflict(on_conflict);
    upsert.exec(db).await.unwrap();
    let members = [2, 3].map(|id| member::ActiveModel {
        id: Set(id),
        team_id: Set(2),
        tag: Set(None),
        score: Set(0),
    });
    member::Entity::insert_many(members).exec(db).await.unwrap();
    member::Entity::delete_by_id(2).exec(db).await.unwrap();
    let change_key = team::Entity::update_many()
        .col_expr(team::Column::Id, Expr::val(3))
        .filter(team::Column::Id.eq(2));
    change_key.exec(db).await.unwrap();
    team::Entity::delete_by_id(3).exec(db).await.unwrap();
    let uncaptured = Query::delete().from_table("other_1").take();
    db.execute(&uncaptured).await.unwrap();
}

async fn write_on_every_connection(db: &DatabaseConnection) {
    write(db).await;
    write(&Connection::new(db.clone())).await;
    let transaction = db.begin().await.unwrap();
    write(&transaction).await;
    transaction.commit().await.unwrap();
    let transaction = hare_seaorm::begin(db).await.unwrap();
    write(&transaction).await;
    transaction.rollback().await.unwrap();
}

#[on_backends(sqlite)]
async fn the_first_write_is_linear_and_later_writes_are_flat(t: Club) {
    let db = t.another_pool(1).await;
    // SQLite calls the progress handler for each instruction of its virtual machine.
    let steps = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&steps);
    let mut connection = db.get_sqlite_connection_pool().acquire().await.unwrap();
    let mut handle = connection.lock_handle().await.unwrap();
    handle.set_progress_handler(1, move || {
        counter.fetch_add(1, Ordering::Relaxed);
        true
    });
    drop(handle);
    drop(connection);
    let measure = async || {
        write_on_every_connection(&db).await;
        steps.swap(0, Ordering::Relaxed)
    };

    add_tables(&t, 0..20).await;
    let (first_small, small) = (measure().await, measure().await);
    add_tables(&t, 20..200).await;
    let (first_large, large) = (measure().await, measure().await);
    assert!(large <= small + small / 20, "{small} steps, then {large}");
    let (small, large) = (first_small - small, first_large - large);
    assert!(large <= small * 10, "{small} extra steps, then {large}");
}

#[on_every_backend]
async fn the_number_of_statements_does_not_grow_with_the_schema(t: Club) {
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    add_tables(&t, 0..65).await;
    t.execute("INSERT INTO club_member (id, team_id, score) VALUES (2, 1, 0)")
        .await;
    member::Entity::delete_by_id(2).exec(&db).await.unwrap();
    statements.take_all();
    member::Entity::delete_by_id(1).exec(&db).await.unwrap();
    let statements = statements.take_all();
    // On MariaDB, DDL in any database invalidates the cache, which adds five statements.
    let max = match t.backend {
        hare_seaorm_tests::Backend::MariaDb => 9,
        _ => 4,
    };
    assert!(statements.len() <= max, "{statements:#?}");
    assert!(!statements.concat().contains("pragma_foreign_key_list"));
}
