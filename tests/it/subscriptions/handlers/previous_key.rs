//! `previous_key` of both kinds of change.

use hare_seaorm::{EntityChange, PartialChange};
use hare_seaorm_tests::shop::{line, widget};
use hare_seaorm_tests::{Shop, on_backends};
use sea_orm::sea_query::{Expr, OnConflict};
use sea_orm::{ColumnTrait, QueryFilter, Set};
use serde_json::json;

use super::fixtures::{Change, Club, members, relay, write_update};
use crate::subscriptions::fixtures::{assert_error, flush};

/// Has only one of its two key fields in its rows.
mod seat {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "club_seat")]
    #[hare(capture(app = "club", payload = "before_and_after", exclude(room)))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub room: i32,
        #[sea_orm(primary_key, auto_increment = false)]
        #[hare(renamed_from("place"))]
        pub number: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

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

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn without_the_old_row_only_an_update_that_sets_the_key_is_an_error(t: Shop) {
    use widget::after::{ActiveModel, Column, Entity};

    let row = |name: &str| ActiveModel {
        id: Set(1),
        name: Set(name.to_owned()),
        ..Default::default()
    };
    row("nut").insert(&t.db).await.unwrap();
    row("bolt").update(&t.db).await.unwrap();
    let on_conflict = OnConflict::column(Column::Id)
        .update_column(Column::Name)
        .to_owned();
    let upsert = Entity::insert(row("screw")).on_conflict(on_conflict);
    upsert.exec(&t.db).await.unwrap();
    let events = t.outbox().await;
    assert_eq!(events.len(), 3);
    for event in events {
        let change = EntityChange::<Entity>::from_event(event).unwrap();
        assert_eq!(change.previous_key().unwrap(), None);
    }

    let renumber = Entity::update_many().col_expr(Column::Id, Expr::val(2));
    renumber.exec(&t.db).await.unwrap();
    let event = t.outbox().await.pop().unwrap();
    let parts = ["key field `id`", "`payload = \"before_and_after\"`"];
    let change = EntityChange::<Entity>::from_event(event.clone()).unwrap();
    assert_error(change.previous_key(), &parts);
    let keys = PartialChange::<widget::keys::Entity>::from_event(event).unwrap();
    assert_error(keys.previous_key(), &parts);
}

#[on_backends(sqlite)]
async fn a_key_field_can_be_renamed_or_omitted(t: Club) {
    let update = async |changed: &str| {
        let envelope = json!({
            "model": "club.Seat", "pk": {"room": 7, "place": 2}, "changed": [changed],
            "before": {"place": 1}, "after": {"place": 2},
        });
        PartialChange::<seat::Entity>::from_event(write_update(&t, envelope).await).unwrap()
    };
    assert_eq!(update("place").await.previous_key().unwrap(), Some(&(7, 1)));
    assert_error(update("room").await.previous_key(), &["key field `room`"]);
}

#[on_backends(sqlite)]
async fn an_upcast_converts_the_previous_key(t: Club) {
    let (old, new) = (json!({"code": "1"}), json!({"code": "2"}));
    for envelope in [
        json!({"changed": ["code"], "before": old, "after": new}),
        json!({"changed": ["code"], "after": new}),
        json!({"changed": ["plan"], "after": new}),
    ] {
        write_update(&t, envelope).await;
    }
    let (subscription, calls) = members("crm");
    let subscription = subscription.upcast(|row| {
        let code = row.as_object_mut().unwrap().remove("code").unwrap();
        row["id"] = code.as_str().unwrap().parse::<i32>().unwrap().into();
    });
    flush(&relay(&t, subscription)).await;
    let mut changes: Vec<Change> = calls.take();
    // The events have no ordering key.
    changes.sort_by_key(|change| change.event().sequence);
    assert_eq!(
        (changes[0].previous_key().unwrap(), changes[0].key()),
        (Some(&1), &2)
    );
    assert_error(changes[1].previous_key(), &["key field `id`"]);
    assert_eq!(changes[2].previous_key().unwrap(), None);
}
