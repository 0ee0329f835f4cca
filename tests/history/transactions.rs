//! History shows and undoes one database transaction.

use std::time::Duration;

use hare_seaorm::{enable_transaction_ids, history};
use hare_seaorm_tests::shop::{customer, line, order};
use hare_seaorm_tests::subscriptions::admin;
use hare_seaorm_tests::{Shop, on_backends, on_every_backend};
use sea_orm::prelude::Decimal;
use sea_orm::{DatabaseConnection, EntityTrait, Set};

use crate::entities::assert_unsupported;
use crate::library::{Library, add_book, add_shelf, book, loan, rows, shelf};

/// Inserts an order and its two lines in one transaction.
async fn place_order(db: &DatabaseConnection, customer_id: i32) -> order::Model {
    let txn = hare_seaorm::begin(db).await.unwrap();
    let order = order::ActiveModel {
        customer_id: Set(customer_id),
        status: Set(order::Status::Open),
        total: Set(Decimal::from(12)),
        note: Set(None),
        ..Default::default()
    };
    let order = order.insert(&txn).await.unwrap();
    let lines = [1, 2].map(|number| line::ActiveModel {
        order_id: Set(order.id),
        number: Set(number),
        product: Set("nut".to_owned()),
        quantity: Set(3),
    });
    line::Entity::insert_many(lines).exec(&txn).await.unwrap();
    txn.commit().await.unwrap();
    order
}

#[on_every_backend]
async fn an_order_is_undone_with_its_lines(t: Shop) {
    enable_transaction_ids();
    let customer = customer::ActiveModel {
        name: Set("Ada".to_owned()),
        password: Set("secret".to_owned()),
        ..Default::default()
    };
    let customer = customer.insert(&t.db).await.unwrap();
    let undone = place_order(&t.db, customer.id).await;
    let kept = place_order(&t.db, customer.id).await;

    let of_order = history::of(&undone, &t.db).await.unwrap();
    let id = of_order.changes[0].transaction_id().unwrap();
    let changes = history::with_transaction_id(id, &t.db).await.unwrap();
    let models: Vec<_> = changes.iter().map(|change| change.model.as_str()).collect();
    assert_eq!(models, ["shop.Order", "shop.Line", "shop.Line"]);

    history::undo(&changes, &t.db).await.unwrap();
    let lines = line::Entity::find().all(&t.db).await.unwrap();
    let of_lines: Vec<_> = lines.iter().map(|line| line.order_id).collect();
    assert_eq!(of_lines, [kept.id; 2]);
    assert_eq!(order::Entity::find().all(&t.db).await.unwrap(), [kept]);

    // The undo is a transaction of its own.
    let of_order = history::of(&undone, &t.db).await.unwrap();
    let undo_id = of_order.changes[1].transaction_id().unwrap();
    assert_ne!(undo_id, id);
    let deletes = history::with_transaction_id(undo_id, &t.db).await.unwrap();
    assert_eq!(deletes.len(), 3);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_delete_on_a_pool_is_undone_with_its_cascade(t: Library) {
    enable_transaction_ids();
    let cellar = add_shelf(&t.db, "cellar").await;
    let book = add_book(&t.db, cellar.id, "One").await;
    let before = rows(&t).await.unwrap();
    let delete = shelf::Entity::delete_by_id(cellar.id);
    delete.exec(&t.db).await.unwrap();

    let of_book = history::of_id::<book::Entity>(book.id, &t.db).await;
    let id = of_book.unwrap().changes[1].transaction_id().unwrap();
    let changes = history::with_transaction_id(id, &t.db).await.unwrap();
    assert_eq!(changes.len(), 2);
    history::undo(&changes, &t.db).await.unwrap();
    assert_eq!(rows(&t).await.unwrap(), before);
}

#[on_backends(sqlite)]
async fn loading_a_partly_deleted_transaction_fails(t: Library) {
    enable_transaction_ids();
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    let loan = loan::ActiveModel {
        status: Set("open".to_owned()),
        ..Default::default()
    };
    loan.insert(&txn).await.unwrap();
    let cellar = add_shelf(&txn, "cellar").await;
    txn.commit().await.unwrap();
    let of_shelf = history::of(&cellar, &t.db).await.unwrap();
    let id = of_shelf.changes[0].transaction_id().unwrap();
    let changes = history::with_transaction_id(id, &t.db).await.unwrap();
    assert_eq!(changes.len(), 2);

    t.execute("UPDATE hare_outbox SET published_at = '2020-01-01 00:00:00.000000'")
        .await;
    let admin = admin(&t);
    let retention = Duration::from_hours(1);
    admin.cleanup_published(retention).await.unwrap();
    let error = history::with_transaction_id(id, &t.db).await.unwrap_err();
    assert_unsupported(&error, "with_header");
    let remaining = history::with_header("hare-outbox-transaction-id", &id, &t.db).await;
    assert_eq!(remaining.unwrap().len(), 1);
}
