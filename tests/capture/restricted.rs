//! Writes by users who are restricted by SeaORM's role-based access control.

use hare_seaorm::Connection;
use hare_seaorm::outbox::OutboxEvent;
use hare_seaorm_tests::shop::widget::portable;
use hare_seaorm_tests::shop::{plain, widget};
use hare_seaorm_tests::{Shop, on_backends, on_every_backend};
use sea_orm::rbac::{RbacContext, RbacUserId};
use sea_orm::sea_query::Expr;
use sea_orm::{
    ActiveModelTrait, ConnectionTrait, DbErr, EntityTrait, Insert, IntoActiveModel, Set,
    TransactionTrait, Update,
};

const CLERK: RbacUserId = RbacUserId(1);
const GUEST: RbacUserId = RbacUserId(2);

type Widget = widget::both::ActiveModel;

fn new() -> Widget {
    Widget {
        name: Set("nut".to_owned()),
        ..Default::default()
    }
}

/// Clerks may read, insert and update widgets, guests only read them.
async fn restrict(db: &sea_orm::DatabaseConnection) -> Result<(), DbErr> {
    sea_orm::rbac::schema::create_tables(db, Default::default()).await?;
    let mut rules = RbacContext::load(db).await?;
    rules.add_tables(db, &["widget", "plain"]).await?;
    rules.add_crud_permissions(db).await?;
    rules.add_roles(db, &["clerk", "guest"]).await?;
    rules
        .assign_user_role(db, &[(CLERK.0, "clerk"), (GUEST.0, "guest")])
        .await?;
    rules
        .add_role_permissions(db, "clerk", &["select", "insert", "update"], &["widget"])
        .await?;
    rules
        .add_role_permissions(db, "guest", &["select"], &["widget"])
        .await?;
    db.load_rbac().await
}

fn assert_denied<T: std::fmt::Debug>(outcome: Result<T, DbErr>) {
    assert!(
        matches!(outcome, Err(DbErr::AccessDenied { .. })),
        "{outcome:?}"
    );
}

#[on_backends(postgres, sqlite)]
async fn a_restricted_transaction_has_one_transaction_id(t: Shop) {
    hare_seaorm::enable_transaction_ids();
    restrict(&t.db).await.unwrap();
    let db = Connection::new(t.db.clone());
    let clerk = db.restricted_for(CLERK).unwrap();
    let txn = clerk.begin().await.unwrap();
    new().insert(&txn).await.unwrap();
    new_widget!(portable).insert(&txn).await.unwrap();
    txn.commit().await.unwrap();
    let events = t.outbox().await;
    let ids: Vec<_> = events.iter().map(OutboxEvent::transaction_id).collect();
    assert_eq!(ids, [Some(ids[0].unwrap()); 2]);
}

#[on_every_backend]
async fn permitted_writes_are_captured_and_the_others_are_denied(t: Shop) {
    restrict(&t.db).await.unwrap();
    let db = Connection::new(t.db.clone());
    let (clerk, guest) = (
        db.restricted_for(CLERK).unwrap(),
        db.restricted_for(GUEST).unwrap(),
    );
    // The clerk needs no permission on the outbox table.
    let row = new().insert(&clerk).await.unwrap();
    let txn = clerk.begin().await.unwrap();
    let mut change = row.clone().into_active_model();
    change.size = Set(8);
    ActiveModelTrait::update(change, &txn).await.unwrap();
    assert_denied(row.clone().delete(&txn).await);
    assert_denied(plain::Entity::find().all(&txn).await);
    txn.execute_unprepared("DELETE FROM widget")
        .await
        .unwrap_err();
    txn.commit().await.unwrap();
    let operations: Vec<_> = t
        .take_events()
        .await
        .iter()
        .map(|event| event.operation().to_owned())
        .collect();
    assert_eq!(operations, ["insert", "update"]);

    assert_eq!(
        widget::both::Entity::find()
            .all(&guest)
            .await
            .unwrap()
            .len(),
        1
    );
    assert_denied(new().insert(&guest).await);
    assert_denied(ActiveModelTrait::insert(new(), &guest).await);
    assert_denied(Insert::one(new()).exec(&guest).await);
    assert_denied(
        Update::many(widget::both::Entity)
            .col_expr(widget::both::Column::Size, Expr::val(1))
            .exec(&guest)
            .await,
    );
    assert_denied(widget::both::Entity::delete_many().exec(&guest).await);
    let in_closure = guest.transaction_async::<_, _, DbErr>(async |txn| {
        assert_denied(Insert::one(new()).exec(txn).await);
        Ok(())
    });
    in_closure.await.unwrap();
    assert_eq!(
        widget::both::Entity::find().all(&t.db).await.unwrap()[0].size,
        8
    );
    assert_eq!(t.events().await, []);
}
