//! `previous_key` of both kinds of change.

use hare_seaorm::{EntityChange, PartialChange};
use hare_seaorm_tests::shop::{line, widget};
use hare_seaorm_tests::subscriptions::{assert_error, flush};
use hare_seaorm_tests::{Shop, on_backends};
use sea_orm::sea_query::Expr;
use sea_orm::{ColumnTrait, QueryFilter, Set};
use serde_json::json;

use super::fixtures::{Change, Club, members, relay, write_update};

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn only_an_update_that_changes_the_key_has_a_previous_key(t: Shop) {
    let new = line::ActiveModel {
        order_id: Set(7),
        number: Set(1),
        product: Set("nut".to_owned()),
        quantity: Set(3),
    };
    new.insert(&t.db).await.unwrap();
    // The second update sets the key to the value that it has.
    for _ in 0..2 {
        let renumber = line::Entity::update_many()
            .col_expr(line::Column::Number, Expr::val(2))
            .filter(line::Column::OrderId.eq(7));
        renumber.exec(&t.db).await.unwrap();
    }
    line::Entity::delete_many().exec(&t.db).await.unwrap();

    let mut keys = Vec::new();
    for event in t.outbox().await {
        let whole = EntityChange::<line::Entity>::from_event(event.clone()).unwrap();
        let partial = PartialChange::<line::Entity>::from_event(event).unwrap();
        let previous = whole.previous_key().unwrap();
        assert_eq!(partial.previous_key().unwrap(), previous);
        keys.push((previous.copied(), *whole.key()));
    }
    let (old, new) = ((7, 1), (7, 2));
    assert_eq!(
        keys,
        [(None, old), (Some(old), new), (None, new), (None, new)]
    );
}

#[on_backends(postgres)]
async fn a_key_that_a_cascade_changes_has_a_previous_key(t: Shop) {
    for sql in [
        "ALTER TABLE order_line ADD FOREIGN KEY (order_id) REFERENCES widget ON UPDATE CASCADE",
        "INSERT INTO widget (id, name) VALUES (7, 'kit')",
        "INSERT INTO order_line (order_id, number, product, quantity) VALUES (7, 1, 'nut', 3)",
    ] {
        t.execute(sql).await;
    }
    let id = widget::both::Column::Id;
    let renumber = widget::both::Entity::update_many().col_expr(id, Expr::val(8));
    renumber.exec(&t.db).await.unwrap();

    // The event of a dependent row comes first.
    let event = t.outbox().await.remove(0);
    let change = EntityChange::<line::Entity>::from_event(event).unwrap();
    assert_eq!(
        (change.previous_key().unwrap(), change.key()),
        (Some(&(7, 1)), &(8, 1))
    );
}

#[on_backends(postgres, sqlite)]
async fn the_previous_key_needs_no_old_row(t: Shop) {
    use widget::after::{Column, Entity};

    t.execute("INSERT INTO widget (id, name) VALUES (1, 'nut')")
        .await;
    for column in [Column::Id, Column::Id, Column::Size] {
        let update = Entity::update_many().col_expr(column, Expr::val(7));
        update.exec(&t.db).await.unwrap();
    }
    let events = t.outbox().await;
    assert_eq!(events.len(), 3);
    for (event, previous) in events.into_iter().zip([Some(&1), None, None]) {
        let change = EntityChange::<Entity>::from_event(event.clone()).unwrap();
        assert_eq!(change.previous_key().unwrap(), previous);
        let keys = PartialChange::<widget::keys::Entity>::from_event(event).unwrap();
        assert_eq!(keys.previous_key().unwrap(), previous);
    }
}

#[on_backends(sqlite)]
async fn a_previous_key_of_another_type_is_an_error(t: Club) {
    let rows = json!({"after": {"plan": "paid"}, "hare_previous_pk": "a"});
    let change = Change::from_event(write_update(&t, rows).await).unwrap();
    assert_error(change.previous_key(), &["`club.Member`", "`upcast`"]);
}

#[on_backends(sqlite)]
async fn an_upcast_converts_the_previous_key(t: Club) {
    let rows = json!({"changed": ["code"], "before": {"code": "1"}, "after": {"code": "2"}});
    write_update(&t, rows).await;
    let (subscription, calls) = members("crm");
    let subscription = subscription.upcast(|row| {
        let code = row.as_object_mut().unwrap().remove("code").unwrap();
        row["id"] = code.as_str().unwrap().parse::<i32>().unwrap().into();
    });
    flush(&relay(&t, subscription)).await;
    let changes = calls.take();
    assert_eq!(
        (changes[0].previous_key().unwrap(), changes[0].key()),
        (Some(&1), &2)
    );
}
