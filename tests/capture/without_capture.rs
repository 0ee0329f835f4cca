//! `without_capture` stops capture for one future, and for nothing else.

use hare_seaorm::capture::{BypassDetector, backfill, update_each};
use hare_seaorm::{
    CallableDelivery, Connection, OutboxMessage, OutboxRelay, outbox, without_capture,
};
use hare_seaorm_tests::shop::widget::both as widget;
use hare_seaorm_tests::shop::{customer, order};
use hare_seaorm_tests::{Shop, logs, on_backends, on_every_backend};
use sea_orm::sea_query::{Expr, OnConflict, Query};
use sea_orm::{ActiveModelTrait, ConnectionTrait, DbErr, IntoActiveModel, Set};

use super::sink::audited;

fn new(name: &str) -> widget::ActiveModel {
    widget::ActiveModel {
        name: Set(name.to_owned()),
        ..Default::default()
    }
}

/// Writes as a migration did before the entity had `note`.
async fn old_migration(db: &impl ConnectionTrait) -> Result<(), DbErr> {
    let insert = widget::Entity::insert(new("nut"));
    assert_eq!(insert.exec_without_returning(db).await?, 1);
    let update = widget::Entity::update_many().col_expr(widget::Column::Size, Expr::val(8));
    assert_ne!(update.exec(db).await?.rows_affected, 0);
    Ok(())
}

#[on_every_backend]
async fn an_old_data_migration_passes_without_a_newer_column(t: Shop) {
    logs::listen();
    t.execute("ALTER TABLE widget DROP COLUMN note").await;
    old_migration(&t.db).await.unwrap_err();
    let lines = logs::take_own("hare.column_missing");
    assert!(lines[0].text.contains("hare_seaorm::without_capture"));
    // On SQLite, only the update fails: SeaORM decodes a missing optional column as `None`.
    t.execute("DELETE FROM widget").await;
    t.execute("DELETE FROM hare_outbox").await;

    without_capture(old_migration(&t.db)).await.unwrap();
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    without_capture(old_migration(&txn)).await.unwrap();
    txn.commit().await.unwrap();
    assert_eq!(t.count("widget").await, 2);
    assert_eq!(t.count("hare_outbox").await, 0);
}

#[on_backends(sqlite, mariadb)]
async fn no_entry_point_writes_an_event_or_alerts_the_detector(t: Shop) {
    let mut db = t.another_pool(2).await;
    let detector = BypassDetector::new();
    detector.install(&mut db);
    let capturing = Connection::new(db.clone());
    let writes = async {
        let mut row = new("nut").insert(&db).await?.into_active_model();
        row.size = Set(8);
        row.clone().update(&db).await?;
        row.size = Set(9);
        ActiveModelTrait::update(row.clone(), &db).await?;
        ActiveModelTrait::delete(row, &db).await?;
        // Outside the scope, this insert and the delete of a shared table would be rejected.
        ActiveModelTrait::insert(new("bolt"), &db).await?;
        let delete = Query::delete().from_table("widget").take();
        let txn = hare_seaorm::begin(&db).await?;
        assert_eq!(txn.execute(&delete).await?.rows_affected(), 1);
        txn.commit().await?;
        widget::Entity::insert(new("washer"))
            .exec(&capturing)
            .await?;
        capturing.execute_unprepared("DELETE FROM widget").await
    };
    without_capture(writes).await.unwrap();
    assert_eq!(t.count("hare_outbox").await, 0);
    detector.assert_none();
}

#[on_backends(sqlite)]
async fn custom_events_backfills_handlers_and_siblings_still_write_events(t: Shop) {
    let db = t.db.clone();
    let handler = CallableDelivery::new(move |_: outbox::Model| {
        let db = db.clone();
        async move { new("handled").insert(&db).await }
    });
    let relay = OutboxRelay::new(t.db.clone(), handler).topics(["imported"]);
    let (imported, sibling) = tokio::join!(
        without_capture(new("imported").insert(&t.db)),
        new("sibling").insert(&t.db)
    );
    imported.and(sibling).unwrap();
    assert_eq!(t.count("hare_outbox").await, 1);

    without_capture(async {
        let message = OutboxMessage::new("imported", &1).unwrap();
        outbox::enqueue(&t.db, message).await.unwrap();
        assert_eq!(t.count("hare_outbox").await, 2);
        assert_eq!(relay.flush(10).await.unwrap().delivered, 1);
        assert_eq!(t.count("hare_outbox").await, 3);
        backfill::<widget::Entity>(&t.db).await.unwrap();
    })
    .await;
    assert_eq!(t.count("hare_outbox").await, 6);
}

#[on_backends(sqlite)]
async fn upserts_bulk_and_nested_writes_sinks_and_cascades_emit_nothing(t: Shop) {
    t.execute(
        "DROP TABLE order_line;
         CREATE TABLE order_line (order_id INT REFERENCES widget (id) ON DELETE CASCADE,
           number INT, product TEXT, quantity INT, PRIMARY KEY (order_id, number));
         INSERT INTO widget (id, name) VALUES (1, 'nut');
         INSERT INTO order_line VALUES (1, 1, 'nut', 1)",
    )
    .await;
    let resized = |size: i32| widget::ActiveModel {
        id: Set(1),
        size: Set(size),
        ..new("nut")
    };
    let writes = async {
        let on_conflict = OnConflict::column(widget::Column::Id)
            .update_column(widget::Column::Size)
            .to_owned();
        let upsert = widget::Entity::insert(resized(8)).on_conflict(on_conflict);
        assert_eq!(upsert.exec_with_returning(&t.db).await?.size, 8);
        assert_eq!(update_each(&t.db, [resized(9)]).await?[0].size, 9);
        let order = order::ActiveModel::builder()
            .set_status(order::Status::Open)
            .set_total(1);
        let customer = customer::ActiveModel::builder()
            .set_name("Ann")
            .set_password("x");
        customer.add_order(order).save(&t.db).await?;
        new_widget!(audited).insert(&t.db).await?;
        resized(9).delete(&t.db).await
    };
    without_capture(writes).await.unwrap();
    assert_eq!(t.count("\"order\"").await, 1);
    assert_eq!(t.count("widget").await, 1);
    assert_eq!(t.count("order_line").await, 0);
    // The sink of `audited` writes to `plain`.
    assert_eq!(t.count("plain").await, 0);
    assert_eq!(t.count("hare_outbox").await, 0);
}
