//! Captures writes to the junction table of a many-to-many relation.
//!
//! SeaORM adds or removes several links with one statement, but the generated hooks can only
//! capture a statement that writes one row. The link methods that the derive generates therefore
//! call these functions, which run SeaORM's code on a connection that captures the whole statement.

use futures_util::future::BoxFuture;
use sea_orm::{
    ActiveModelBehavior, ActiveModelTrait, ConnectionTrait, DbErr, DeleteResult, EntityTrait,
    IntoActiveModel, Related, RelatedSelfVia,
};

use crate::capture::schema::registry;
use crate::connection::{CallbackConn, Conn};

/// Calls a link method of `ActiveModelTrait`, on a capturing connection if `J` is captured.
macro_rules! call_seaorm {
    ($method:ident($($argument:ident),+; $db:ident)) => {
        match capturing::<J>(Conn::new($db)) {
            Some(db) => Box::pin(async move { A::$method($($argument,)+ &db).await }),
            None => A::$method($($argument,)+ $db),
        }
    };
}

/// Implements `ActiveModel::delete_links`.
pub fn delete_links<'a, A, J, C>(
    model: &'a A,
    junction: J,
    db: &'a C,
) -> BoxFuture<'a, Result<DeleteResult, DbErr>>
where
    A: ActiveModelTrait + Sync,
    J: EntityTrait + Related<A::Entity>,
    C: ConnectionTrait,
{
    call_seaorm!(delete_links(model, junction; db))
}

/// Implements `ActiveModel::delete_links_self`.
pub fn delete_links_self<'a, A, J, C>(
    model: &'a A,
    junction: J,
    db: &'a C,
) -> BoxFuture<'a, Result<DeleteResult, DbErr>>
where
    A: ActiveModelTrait + Sync,
    A::Entity: RelatedSelfVia<J>,
    J: EntityTrait,
    C: ConnectionTrait,
{
    call_seaorm!(delete_links_self(model, junction; db))
}

/// Implements `ActiveModel::establish_links`.
pub fn establish_links<'a, A, J, R, M, C>(
    model: &'a A,
    junction: J,
    related: &'a [M],
    delete_leftover: bool,
    db: &'a C,
) -> BoxFuture<'a, Result<(), DbErr>>
where
    A: ActiveModelTrait + Sync,
    J: EntityTrait + Related<A::Entity> + Related<R>,
    J::Model: IntoActiveModel<J::ActiveModel>,
    J::ActiveModel: ActiveModelBehavior + Send,
    R: EntityTrait,
    M: ActiveModelTrait<Entity = R> + Sync,
    C: ConnectionTrait,
{
    call_seaorm!(establish_links(model, junction, related, delete_leftover; db))
}

/// Implements `ActiveModel::establish_links_self`.
pub fn establish_links_self<'a, A, J, M, C>(
    model: &'a A,
    junction: J,
    related: &'a [M],
    delete_leftover: bool,
    db: &'a C,
) -> BoxFuture<'a, Result<(), DbErr>>
where
    A: ActiveModelTrait + Sync,
    A::Entity: RelatedSelfVia<J>,
    J: EntityTrait,
    J::Model: IntoActiveModel<J::ActiveModel>,
    J::ActiveModel: ActiveModelBehavior + Send,
    M: ActiveModelTrait<Entity = A::Entity> + Sync,
    C: ConnectionTrait,
{
    call_seaorm!(establish_links_self(model, junction, related, delete_leftover; db))
}

/// Implements `ActiveModel::establish_links_self_rev`.
pub fn establish_links_self_rev<'a, A, J, M, C>(
    model: &'a A,
    junction: J,
    related: &'a [M],
    delete_leftover: bool,
    db: &'a C,
) -> BoxFuture<'a, Result<(), DbErr>>
where
    A: ActiveModelTrait + Sync,
    A::Entity: RelatedSelfVia<J>,
    J: EntityTrait,
    J::Model: IntoActiveModel<J::ActiveModel>,
    J::ActiveModel: ActiveModelBehavior + Send,
    M: ActiveModelTrait<Entity = A::Entity> + Sync,
    C: ConnectionTrait,
{
    call_seaorm!(establish_links_self_rev(model, junction, related, delete_leftover; db))
}

/// Wraps `conn` in a connection that captures SeaORM's statements on the junction entity `J`.
/// Returns `None` if `J` is not captured.
fn capturing<J: EntityTrait>(conn: Conn<'_>) -> Option<CallbackConn<'_>> {
    let junction = registry::of_entity::<J>()?;
    let conn = conn.with_statement_capture(true);
    Some(CallbackConn::new(conn.with_preferred_entity(junction.id)))
}
