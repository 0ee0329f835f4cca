//! Captured writes of the rows of junctions: SeaORM's nested writes add and remove them with statements over many rows, and call the hooks of
//! each around them.

use std::any::TypeId;

use futures_util::future::BoxFuture;
use sea_orm::{
    ActiveModelBehavior, ActiveModelTrait, ConnectionTrait, DbErr, DeleteResult, EntityTrait,
    IntoActiveModel, Related, RelatedSelfVia,
};

use super::registry;
use crate::connection::{Conn, ConnForCode};

/// Defines a function that calls the method of `ActiveModelTrait` of its name, for a model `A` and a junction `J`: on a connection that
/// captures its statements, if the junction is captured.
macro_rules! on_junction {
    (fn $method:ident<$($generic:ident),*>($($argument:ident: $type:ty),*) -> $answer:ty where $($bounds:tt)*) => {
        #[doc = concat!("`ActiveModelTrait::", stringify!($method), "`.")]
        pub fn $method<'a, $($generic,)* C>(
            active_model: &'a A,
            junction: J,
            $($argument: $type,)*
            db: &'a C,
        ) -> BoxFuture<'a, Result<$answer, DbErr>>
        where
            A: ActiveModelTrait + Sync,
            J: EntityTrait,
            C: ConnectionTrait,
            $($bounds)*
        {
            Box::pin(async move {
                if registry::of_entity::<J>().is_none() {
                    return ActiveModelTrait::$method(active_model, junction, $($argument,)* db).await;
                }
                let conn = Conn::new(db).capturing_statements(true);
                let capturing = ConnForCode::new(conn.preferring(TypeId::of::<J>()));
                ActiveModelTrait::$method(active_model, junction, $($argument,)* &capturing).await
            })
        }
    };
}

on_junction! {
    fn delete_links<A, J>() -> DeleteResult
    where
        J: Related<A::Entity>,
}

on_junction! {
    fn delete_links_self<A, J>() -> DeleteResult
    where
        A::Entity: RelatedSelfVia<J>,
}

on_junction! {
    fn establish_links<A, J, R, M>(related: &'a [M], delete_leftover: bool) -> ()
    where
        R: EntityTrait,
        M: ActiveModelTrait<Entity = R> + Sync,
        J: Related<R> + Related<A::Entity>,
        J::Model: IntoActiveModel<J::ActiveModel>,
        J::ActiveModel: ActiveModelBehavior + Send,
}

on_junction! {
    fn establish_links_self<A, J, M>(related: &'a [M], delete_leftover: bool) -> ()
    where
        A::Entity: RelatedSelfVia<J>,
        M: ActiveModelTrait<Entity = A::Entity> + Sync,
        J::Model: IntoActiveModel<J::ActiveModel>,
        J::ActiveModel: ActiveModelBehavior + Send,
}

on_junction! {
    fn establish_links_self_rev<A, J, M>(related: &'a [M], delete_leftover: bool) -> ()
    where
        A::Entity: RelatedSelfVia<J>,
        M: ActiveModelTrait<Entity = A::Entity> + Sync,
        J::Model: IntoActiveModel<J::ActiveModel>,
        J::ActiveModel: ActiveModelBehavior + Send,
}
