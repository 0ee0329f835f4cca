//! The hooks of a note. Loco creates this file once and does not overwrite it.

use sea_orm::entity::prelude::*;

pub use super::_entities::notes::{ActiveModel, Entity, Model};

#[hare_seaorm::behavior]
#[async_trait::async_trait]
impl ActiveModelBehavior for ActiveModel {
    async fn before_save<C>(self, _db: &C, insert: bool) -> std::result::Result<Self, DbErr>
    where
        C: ConnectionTrait,
    {
        if !insert && self.updated_at.is_unchanged() {
            let mut this = self;
            this.updated_at = sea_orm::ActiveValue::Set(ChronoUtc::now().into());
            Ok(this)
        } else {
            Ok(self)
        }
    }
}
