use hare_seaorm::ChangeCapture;
use hare_seaorm::capture::{CapturedChange, Extension};
use sea_orm::entity::prelude::*;

fn topic(_: &CapturedChange<Entity>) -> String {
    String::new()
}

fn key(_: &CapturedChange<Entity>) -> Option<String> {
    None
}

async fn extend<C: ConnectionTrait>(_: &C, _: CapturedChange<Entity>) -> Result<Option<Extension>, DbErr> {
    Ok(None)
}

#[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
#[sea_orm(table_name = "loan")]
#[hare(capture(triggers))]
#[hare(capture(extend = extend, topic_with = topic, ordering_key_with = key, on_pool = "non_atomic"))]
pub struct Model {
    #[sea_orm(primary_key)]
    pub id: i32,
    #[hare(json_with = String::len)]
    pub note: String,
}

#[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
pub enum Relation {}

fn main() {}
