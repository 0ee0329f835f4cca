//! The built-in outbox entity, table `hare_outbox`.

use std::sync::{Arc, OnceLock};

use sea_orm::entity::prelude::*;

use crate::error::ConfigError;
use crate::event::{
    OutboxEntity, OutboxEvent, library_column_getters, model_with_library_columns,
    unregistered_entity,
};
use crate::json::JsonText;
use crate::wakeup::{InProcessWakeup, OutboxWakeup};

model_with_library_columns! {
    /// An event in the built-in outbox. You can read the row, but only relays should update it.
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel)]
}

/// The built-in outbox, table `hare_outbox`.
#[derive(Copy, Clone, Default, Debug)]
pub struct Entity;

unregistered_entity!("hare_outbox", Model, ActiveModel);

/// The outbox has no relations.
#[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
pub enum Relation {}

impl ActiveModelBehavior for ActiveModel {}

static WAKEUP: OnceLock<Arc<dyn OutboxWakeup>> = OnceLock::new();

/// Sets the wakeup of the built-in outbox, replacing the default [`InProcessWakeup`].
///
/// Call this function once at startup, before you write an event or start a relay.
///
/// # Errors
///
/// Returns an error if a wakeup has already been set. Also returns an error if the default is
/// already in use, because an event was written or a relay was started.
pub fn set_wakeup(wakeup: impl OutboxWakeup) -> Result<(), ConfigError> {
    WAKEUP.set(Arc::new(wakeup)).map_err(|_| {
        ConfigError::new(
            "cannot set the wakeup of the built-in outbox because one is already in use: call \
             `outbox::set_wakeup` once at startup, before writing an event, starting a relay or \
             setting up capture triggers",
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
