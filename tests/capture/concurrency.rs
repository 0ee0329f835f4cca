//! Concurrent captured writes to the same row.

use std::pin::Pin;

use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::shop::{customer, line, order, widget};
use hare_seaorm_tests::{Shop, TestDb, on_backends, on_every_backend};
use sea_orm::prelude::Decimal;
use sea_orm::{
    ActiveModelTrait, ConnectionTrait, DatabaseConnection, DbErr, EntityTrait, Set,
    TransactionTrait, Unchanged,
};
use serde_json::json;

/// Runs an update and commits it, with or without an explicit transaction.
type UpdatePath = fn(
    DatabaseConnection,
    widget::both::ActiveModel,
) -> Pin<Box<dyn Future<Output = Result<(), DbErr>> + Send>>;

const ON_THE_POOL: UpdatePath =
    |db, change| Box::pin(async move { change.update(&db).await.map(drop) });

const ON_THE_POOL_WITHOUT_RETURNING: UpdatePath =
    |db, change| Box::pin(async move { change.update_without_returning(&db).await.map(drop) });

const IN_A_PLAIN_TRANSACTION: UpdatePath = |db, change| {
    Box::pin(async move {
        let txn = db.begin().await?;
        change.update(&txn).await?;
        txn.commit().await
    })
};

const IN_A_CAPTURING_TRANSACTION: UpdatePath = |db, change| {
    Box::pin(async move {
        let txn = hare_seaorm::begin(&db).await?;
        change.update(&txn).await?;
        txn.commit().await
    })
};

const BY_GENERIC_CODE: UpdatePath = |db, change| {
    Box::pin(async move {
        let txn = db.begin().await?;
        ActiveModelTrait::update(change, &txn).await?;
        txn.commit().await
    })
};

async fn insert_row(t: &TestDb) -> i32 {
    let new = widget::both::ActiveModel {
        name: Set("nut".to_owned()),
        size: Set(0),
        ..Default::default()
    };
    let row = new.insert(&t.db).await.unwrap();
    t.take_events().await;
    row.id
}

/// Spawns tasks that each set the row's size to a different number.
async fn update_concurrently(t: &TestDb, paths: &[UpdatePath]) {
    const TASKS: usize = 40;
    let id = insert_row(t).await;
    let tasks: Vec<_> = (1..=TASKS)
        .map(|task| {
            let change = widget::both::ActiveModel {
                id: Unchanged(id),
                size: Set(i32::try_from(task).unwrap()),
                ..Default::default()
            };
            tokio::spawn(paths[task % paths.len()](t.db.clone(), change))
        })
        .collect();
    let mut failed = Vec::new();
    for task in tasks {
        failed.extend(task.await.unwrap().err());
    }
    assert!(
        failed.is_empty(),
        "{} of {TASKS} failed: {}",
        failed.len(),
        failed[0]
    );

    let mut size = json!(0);
    let events = t.take_events().await;
    assert_eq!(events.len(), TASKS);
    for event in events {
        assert_eq!(
            event.payload["before"]["size"], size,
            "each before image equals the previous after image"
        );
        size = event.payload["after"]["size"].clone();
    }
    let stored = widget::both::Entity::find_by_id(id)
        .one(&t.db)
        .await
        .unwrap();
    assert_eq!(
        json!(stored.unwrap().size),
        size,
        "the last after image equals the stored row"
    );
}

#[on_backends(postgres, mariadb, mysql)]
async fn the_before_image_includes_a_change_committed_while_the_update_waited(t: Shop) {
    for path in [
        ON_THE_POOL,
        ON_THE_POOL_WITHOUT_RETURNING,
        IN_A_PLAIN_TRANSACTION,
        IN_A_CAPTURING_TRANSACTION,
        BY_GENERIC_CODE,
    ] {
        let id = insert_row(&t).await;
        let other = t.db.begin().await.unwrap();
        other
            .execute_unprepared(&format!("UPDATE widget SET size = 500 WHERE id = {id}"))
            .await
            .unwrap();
        let change = widget::both::ActiveModel {
            id: Unchanged(id),
            size: Set(501),
            ..Default::default()
        };
        let updating = tokio::spawn(path(t.db.clone(), change));
        until_someone_waits_for_a_lock(&t).await;
        other.commit().await.unwrap();
        updating.await.unwrap().unwrap();
        let event = t.event().await;
        assert_eq!(
            (
                &event.payload["before"]["size"],
                &event.payload["after"]["size"]
            ),
            (&json!(500), &json!(501))
        );
    }
}

/// Inserts a row from another session, right after the pool first reads `widget`.
fn insert_after_the_read(db: &mut DatabaseConnection, t: &TestDb, id: i32) {
    let url = t.url.clone();
    let once = std::sync::Once::new();
    db.set_metric_callback(move |info| {
        let sql = &info.statement.sql;
        if !(sql.starts_with("SELECT") && sql.contains("FROM \"widget\"")) {
            return;
        }
        once.call_once(|| {
            let url = url.clone();
            // This needs a separate runtime, because the callback blocks the test's runtime.
            let inserting = std::thread::spawn(move || {
                let runtime = tokio::runtime::Builder::new_current_thread()
                    .enable_all()
                    .build()
                    .unwrap();
                runtime.block_on(async {
                    let other = sea_orm::Database::connect(&url).await.unwrap();
                    let insert =
                        format!("INSERT INTO widget (id, name, size) VALUES ({id}, 'nut', 1)");
                    other.execute_unprepared(&insert).await.unwrap();
                });
            });
            inserting.join().unwrap();
        });
    });
}

#[on_backends(postgres)]
async fn a_row_inserted_after_the_read_is_updated_with_its_before_image(t: Shop) {
    // The multi-statement strategy reads the row before it updates it.
    let change = |id| widget::portable::ActiveModel {
        id: Unchanged(id),
        size: Set(2),
        ..Default::default()
    };
    for id in 1..=4 {
        let mut db = t.another_pool(1).await;
        insert_after_the_read(&mut db, &t, id);
        let updated = match id {
            1 => change(id).update(&db).await.map(drop),
            2 => change(id).update_without_returning(&db).await.map(drop),
            3 => {
                let txn = db.begin().await.unwrap();
                let updated = change(id).update(&txn).await.map(drop);
                txn.commit().await.unwrap();
                updated
            }
            _ => ActiveModelTrait::update(change(id), &db).await.map(drop),
        };
        assert_eq!(updated, Ok::<_, DbErr>(()));
        let payload = t.event().await.payload;
        assert_eq!(payload["pk"], id);
        assert_eq!(
            [&payload["before"]["size"], &payload["after"]["size"]],
            [1, 2]
        );
    }
    assert_eq!(t.count("widget WHERE size = 2").await, 4);
}

#[on_backends(postgres)]
async fn an_update_does_not_block_inserting_a_row_that_refers_to_it(t: Shop) {
    t.execute("ALTER TABLE order_line ADD FOREIGN KEY (order_id) REFERENCES \"order\" (id)")
        .await;
    let customer = customer::ActiveModel {
        name: Set("Ada".to_owned()),
        email: Set(None),
        password: Set("secret".to_owned()),
        ..Default::default()
    };
    let customer = customer.insert(&t.db).await.unwrap();
    let order = order::ActiveModel {
        customer_id: Set(customer.id),
        status: Set(order::Status::Open),
        total: Set(Decimal::ONE),
        ..Default::default()
    };
    let order = order.insert(&t.db).await.unwrap();

    // `order` is locked before it is updated. `customer` is locked only by the update itself.
    let updating = t.db.begin().await.unwrap();
    let paid = order::ActiveModel {
        id: Unchanged(order.id),
        status: Set(order::Status::Paid),
        ..Default::default()
    };
    paid.update(&updating).await.unwrap();

    let inserting = t.db.begin().await.unwrap();
    inserting
        .execute_unprepared("SET LOCAL lock_timeout = '1s'")
        .await
        .unwrap();
    let line = line::ActiveModel {
        order_id: Set(order.id),
        number: Set(1),
        product: Set("nut".to_owned()),
        quantity: Set(3),
    };
    line.insert(&inserting)
        .await
        .expect("the check of the foreign key does not wait");
    inserting.commit().await.unwrap();
    updating.commit().await.unwrap();
    let models: Vec<_> = t
        .take_events()
        .await
        .iter()
        .map(|event| event.payload["model"].clone())
        .collect();
    assert_eq!(models.len(), 4);
}

// A deferred transaction that reads first cannot write after another transaction has written.
#[on_backends(sqlite)]
async fn concurrent_updates_in_plain_transactions_all_succeed(t: Shop) {
    update_concurrently(&t, &[IN_A_PLAIN_TRANSACTION]).await;
    update_concurrently(&t, &[BY_GENERIC_CODE]).await;
}

#[on_backends(sqlite)]
async fn concurrent_updates_in_capturing_transactions_all_succeed(t: Shop) {
    update_concurrently(&t, &[ON_THE_POOL]).await;
    update_concurrently(&t, &[ON_THE_POOL_WITHOUT_RETURNING]).await;
    update_concurrently(&t, &[IN_A_CAPTURING_TRANSACTION]).await;
}

#[on_every_backend]
async fn concurrent_updates_emit_a_consistent_chain_of_images(t: Shop) {
    let paths = [
        ON_THE_POOL,
        IN_A_PLAIN_TRANSACTION,
        IN_A_CAPTURING_TRANSACTION,
        BY_GENERIC_CODE,
    ];
    update_concurrently(&t, &paths).await;
}
