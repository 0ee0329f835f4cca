use hare_seaorm::ChangeCapture;
use sea_orm::entity::prelude::*;

pub mod billing {
    #[hare_seaorm::outbox_event(table_name = "billing_outbox")]
    pub struct Model {
        pub tenant_id: i32,
        pub origin: String,
        pub iban: String,
    }
}

#[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
#[sea_orm(table_name = "invoice")]
#[hare(capture(
    outbox = billing::Entity,
    outbox_columns(topic = status, origin = brunch, iban, tenant_id, status)
))]
pub struct Model {
    #[sea_orm(primary_key)]
    pub id: i32,
    pub tenant_id: Option<i32>,
    pub status: String,
    pub branch: String,
    #[hare(sensitive)]
    pub iban: String,
}

#[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
pub enum Relation {}

fn main() {}
