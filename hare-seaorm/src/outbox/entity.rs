//! The built-in outbox entity, table `hare_outbox`.

use std::sync::{Arc, OnceLock};

use sea_orm::entity::prelude::*;

use crate::error::ConfigError;
use crate::event::{OutboxEntity, OutboxEvent, library_column_getters, model_with_library_columns};
use crate::json::JsonText;
use crate::wakeup::{InProcessWakeup, OutboxWakeup};

model_with_library_columns! {
    /// One event. Written by captured writes and by [`enqueue`](super::enqueue()), read by anyone, changed by the relay only.
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel)]
    #[sea_orm(table_name = "hare_outbox")]
}

/// The outbox has no relations.
#[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
pub enum Relation {}

impl ActiveModelBehavior for ActiveModel {}

static WAKEUP: OnceLock<Arc<dyn OutboxWakeup>> = OnceLock::new();

/// Sets what the built-in outbox wakes its relays with, in place of the [`InProcessWakeup`] it has by default. Once, at start.
///
/// # Errors
/// If one was set before, or the default was already in use because an event was written or a relay started.
pub fn set_wakeup(wakeup: impl OutboxWakeup) -> Result<(), ConfigError> {
    WAKEUP.set(Arc::new(wakeup)).map_err(|_| {
        ConfigError::new(
            "the wakeup of `hare_seaorm::outbox` is in use already: call `outbox::set_wakeup` once, at start, before the first \
             event is written or a relay is started",
        )
    })
}

impl OutboxEntity for Entity {
    fn wakeup() -> Option<Arc<dyn OutboxWakeup>> {
        Some(Arc::clone(
            WAKEUP.get_or_init(|| Arc::new(InProcessWakeup::new())),
        ))
    }
}

impl OutboxEvent for Model {
    library_column_getters!();
}
