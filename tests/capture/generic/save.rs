//! `save` in generic code, which runs either an insert or an update.

use hare_seaorm::Error;
use hare_seaorm_tests::shop::widget;
use hare_seaorm_tests::{Shop, on_backends};
use sea_orm::{
    ActiveModelBehavior, ActiveModelTrait, ConnectionTrait, DbErr, EntityTrait, IntoActiveModel,
    Set, TransactionTrait,
};
use serde_json::json;

async fn save<A, C>(db: &C, model: A) -> Result<A, DbErr>
where
    A: ActiveModelTrait + ActiveModelBehavior + Send,
    <A::Entity as EntityTrait>::Model: IntoActiveModel<A>,
    C: ConnectionTrait,
{
    model.save(db).await
}

/// Saves a row twice, first as an insert and then as an update.
async fn save_twice<A, C>(db: &C, new: A, change: impl FnOnce(&mut A)) -> Result<A, DbErr>
where
    A: ActiveModelTrait + ActiveModelBehavior + Send,
    <A::Entity as EntityTrait>::Model: IntoActiveModel<A>,
    C: ConnectionTrait,
{
    let mut saved = save(db, new).await?;
    change(&mut saved);
    save(db, saved).await
}

fn new() -> widget::both::ActiveModel {
    widget::both::ActiveModel {
        name: Set("nut".to_owned()),
        ..Default::default()
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_save_is_captured_as_an_insert_or_an_update(t: Shop) {
    let plain = t.db.begin().await.unwrap();
    let saved = save_twice(&plain, new(), |saved| saved.size = Set(8))
        .await
        .unwrap();
    // There is nothing to save.
    save(&plain, saved).await.unwrap();
    plain.commit().await.unwrap();
    let capturing = hare_seaorm::begin(&t.db).await.unwrap();
    save_twice(&capturing, new(), |saved| saved.size = Set(9))
        .await
        .unwrap();
    capturing.commit().await.unwrap();

    let changes: Vec<_> = t
        .take_events()
        .await
        .into_iter()
        .map(|event| {
            (
                event.operation().to_owned(),
                event.payload["after"]["size"].clone(),
            )
        })
        .collect();
    let changes: Vec<_> = changes
        .iter()
        .map(|(operation, size)| (operation.as_str(), size))
        .collect();
    assert_eq!(
        changes,
        [
            ("insert", &json!(7)),
            ("update", &json!(8)),
            ("insert", &json!(7)),
            ("update", &json!(9))
        ]
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_save_on_a_pool_follows_the_rules_of_its_insert_or_update(t: Shop) {
    let error = save(&t.db, new()).await.unwrap_err();
    let hare_error = Error::find(&error);
    assert!(
        matches!(
            hare_error,
            Some(Error::Unsupported { what, .. })
                if what == "a generic insert of `shop.Widget` on a pool"
        ),
        "{error}"
    );
    assert!(
        error.to_string().contains("run it in a transaction"),
        "{error}"
    );
    assert_eq!(
        (t.count("widget").await, t.count("hare_outbox").await),
        (0, 0)
    );

    // An update runs in its own transaction.
    let mut saved = new().insert(&t.db).await.unwrap().into_active_model();
    saved.size = Set(8);
    save(&t.db, saved).await.unwrap();
    let operations: Vec<_> = t
        .take_events()
        .await
        .iter()
        .map(|event| event.operation().to_owned())
        .collect();
    assert_eq!(operations, ["insert", "update"]);

    let accepted = widget::non_atomic::ActiveModel {
        name: Set("nut".to_owned()),
        ..Default::default()
    };
    save_twice(&t.db, accepted, |saved| saved.size = Set(8))
        .await
        .unwrap();
    let events = t.take_events().await;
    assert_eq!(
        events
            .iter()
            .map(|event| event.operation())
            .collect::<Vec<_>>(),
        ["insert", "update"]
    );
    assert_eq!(events[1].payload["before"]["size"], json!(7));
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_rollback_discards_the_row_and_its_events(t: Shop) {
    let plain = t.db.begin().await.unwrap();
    save_twice(&plain, new(), |saved| saved.size = Set(8))
        .await
        .unwrap();
    plain.rollback().await.unwrap();
    assert_eq!(
        (t.count("widget").await, t.count("hare_outbox").await),
        (0, 0)
    );
}
