use hare_seaorm::capture::{
    CaptureBehavior, CaptureProfile, Entities, ProfileColumn, ProfileEntity,
};
use hare_seaorm::outbox;
use sea_orm::{ActiveModelBehavior, ConnectionTrait, DbErr, Set};

use crate::entity::{account, article, visit};

pub struct Shop;

impl CaptureProfile for Shop {
    type Outbox = outbox::Entity;
    type Functions = ();
    const APP: Option<&'static str> = Some("shop");
    const ENTITIES: Entities =
        Entities::Only(&[account::Entity.listed(), article::Entity.listed()]);
    const SENSITIVE: &[ProfileColumn] = &[account::Column::PasswordHash.listed()];
    const NOT_SENSITIVE: &[ProfileColumn] = &[account::Column::PublicApiKey.listed()];
    const UNCAPTURED_COLUMNS: &[(ProfileEntity, &str)] = &[(article::Entity.listed(), "keywords")];
}

#[hare_seaorm::behavior]
impl ActiveModelBehavior for account::ActiveModel {
    async fn before_save<C: ConnectionTrait>(mut self, _: &C, _: bool) -> Result<Self, DbErr> {
        if let Set(email) = &mut self.email {
            *email = email.to_lowercase();
        }
        Ok(self)
    }
}

// These entities have no hooks.
impl CaptureBehavior for article::ActiveModel {}
impl CaptureBehavior for visit::ActiveModel {}
