//! The entity of `hare_history`, an outbox table whose events no relay delivers.

use std::sync::Arc;

use sea_orm::entity::prelude::*;

use crate::event::{
    OutboxEntity, OutboxEvent, library_column_getters, model_with_library_columns,
    unregistered_entity,
};
use crate::json::JsonText;
use crate::wakeup::OutboxWakeup;

model_with_library_columns! {
    /// An event in `hare_history`. Captured writes store it, and no relay delivers it.
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel)]
}

/// The table `hare_history`.
#[derive(Copy, Clone, Default, Debug)]
pub struct Entity;

unregistered_entity!("hare_history", Model, ActiveModel);

/// The relations of `hare_history`. There are none.
#[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
pub enum Relation {}

impl ActiveModelBehavior for ActiveModel {}

impl OutboxEntity for Entity {
    fn wakeup() -> Option<Arc<dyn OutboxWakeup>> {
        None
    }
}

impl OutboxEvent for Model {
    library_column_getters!();
}
