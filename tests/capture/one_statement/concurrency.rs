//! With two concurrent sessions, before images are accurate and no row is missed.

use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::shop::widget::both::{ActiveModel, Column, Entity};
use hare_seaorm_tests::{Shop, TestDb, on_backends};
use sea_orm::prelude::*;
use sea_orm::sea_query::{Expr, ExprTrait};
use sea_orm::{Set, TransactionTrait, Unchanged};

/// Runs `write` while another session has changed the row and not yet committed.
async fn blocked_by<T: Send + 'static>(
    t: &TestDb,
    change: &str,
    write: impl Future<Output = T> + Send + 'static,
) -> T {
    let other = t.db.begin().await.unwrap();
    other.execute_unprepared(change).await.unwrap();
    let writing = tokio::spawn(write);
    until_someone_waits_for_a_lock(t).await;
    other.commit().await.unwrap();
    writing.await.unwrap()
}

fn grow() -> hare_seaorm::capture::builders::UpdateMany<Entity> {
    Entity::update_many()
        .col_expr(Column::Size, Expr::col(Column::Size).add(1))
        .filter(Column::Name.eq("nut"))
}

#[on_backends(postgres, postgres18)]
async fn the_before_image_includes_another_sessions_committed_change(t: Shop) {
    t.execute("INSERT INTO widget (id, name, size) VALUES (1, 'nut', 100), (2, 'nut', 100)")
        .await;
    let db = t.db.clone();
    let change = ActiveModel {
        id: Unchanged(1),
        note: Set(Some("x".to_owned())),
        ..Default::default()
    };
    blocked_by(
        &t,
        "UPDATE widget SET size = 500 WHERE id = 1",
        async move { change.update(&db).await.unwrap() },
    )
    .await;
    let event = t.event().await;
    assert_eq!(
        (
            &event.payload["before"]["size"],
            &event.payload["after"]["size"]
        ),
        (&500.into(), &500.into())
    );

    let db = t.db.clone();
    let grown = blocked_by(
        &t,
        "UPDATE widget SET size = 700 WHERE id = 1",
        async move { grow().exec(&db).await.unwrap() },
    )
    .await;
    assert_eq!(grown.rows_affected, 2);
    let events = t.take_events().await;
    let row_1_event = events
        .iter()
        .find(|event| event.payload["pk"] == 1)
        .unwrap();
    assert_eq!(
        (
            &row_1_event.payload["before"]["size"],
            &row_1_event.payload["after"]["size"]
        ),
        (&700.into(), &701.into())
    );
}

#[on_backends(postgres, postgres18)]
async fn a_row_whose_key_changes_concurrently_is_not_missed(t: Shop) {
    t.execute("INSERT INTO widget (id, name, size) VALUES (1, 'nut', 1), (2, 'nut', 1)")
        .await;
    let db = t.db.clone();
    let grown = blocked_by(&t, "UPDATE widget SET id = 9 WHERE id = 1", async move {
        grow().exec(&db).await.unwrap()
    })
    .await;
    assert_eq!(grown.rows_affected, 2);
    let mut keys: Vec<_> = t
        .take_events()
        .await
        .iter()
        .map(|event| event.payload["pk"].as_i64())
        .collect();
    keys.sort();
    assert_eq!(keys, [Some(2), Some(9)]);
    assert_eq!(
        t.rows("SELECT id FROM widget WHERE size = 2").await.len(),
        2
    );
}

#[on_backends(postgres, postgres18)]
async fn a_row_that_stops_matching_meanwhile_is_left_alone(t: Shop) {
    t.execute("INSERT INTO widget (id, name, size) VALUES (1, 'nut', 1)")
        .await;
    let db = t.db.clone();
    let grown = blocked_by(&t, "UPDATE widget SET name = 'bolt'", async move {
        grow().exec(&db).await.unwrap()
    })
    .await;
    assert_eq!(grown.rows_affected, 0);
    assert_eq!(t.events().await, []);
}

#[on_backends(postgres, postgres18)]
async fn a_concurrent_key_change_is_followed_in_a_plain_transaction(t: Shop) {
    t.execute("INSERT INTO widget (id, name, size) VALUES (1, 'nut', 1)")
        .await;
    let db = t.db.clone();
    let grown = blocked_by(&t, "UPDATE widget SET id = 9", async move {
        let txn = db.begin().await.unwrap();
        let grown = grow().exec(&txn).await;
        txn.commit().await.unwrap();
        grown
    });
    assert_eq!(grown.await.unwrap().rows_affected, 1);
    let payload = t.event().await.payload;
    assert_eq!([&payload["before"]["id"], &payload["after"]["id"]], [9, 9]);
}
