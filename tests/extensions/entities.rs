//! Entities with a tenant, an id, a parent and a text.

use hare_seaorm::capture::{CaptureProfile, Payload, Strategy};

pub struct Portable;

impl CaptureProfile for Portable {
    type Outbox = hare_seaorm::outbox::Entity;
    type Functions = ();

    const PAYLOAD: Payload = Payload::BeforeAndAfter;
    const STRATEGY: Strategy = Strategy::Portable;
}

/// The columns of every entity's table.
pub const COLUMNS: &str = "tenant bigint, id int, parent int, text text NOT NULL";

/// Declares an entity. Its topic is its table. Unless `tenant` gets an attribute, the entity's key
/// is only `id`.
macro_rules! entity {
    ($module:ident, $table:literal, ($($options:tt)*) $(, #[$tenant:meta])?) => {
        pub mod $module {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "store", topic = "{table}", $($options)*))]
            pub struct Model {
                $(#[$tenant])?
                pub tenant: i64,
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: i32,
                pub parent: Option<i32>,
                pub text: String,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

macro_rules! keyed_by_tenant {
    ($module:ident, $table:literal, $options:tt) => {
        entity!($module, $table, $options, #[sea_orm(primary_key, auto_increment = false)]);
    };
}

keyed_by_tenant!(sale, "sale", (profile = super::Portable, history));
keyed_by_tenant!(line, "line", (profile = super::Portable, history));
keyed_by_tenant!(label, "label", (profile = super::Portable));
keyed_by_tenant!(brief, "brief", (strategy = "portable", payload = "after"));
keyed_by_tenant!(visit, "visit", (payload = "before_and_after"));
keyed_by_tenant!(traced, "traced", (triggers));
entity!(note, "note", (profile = super::Portable));
entity!(region, "region", (profile = super::Portable));

/// Builds an active model of the entity in `$module`.
macro_rules! row {
    ($module:ident, $tenant:expr, $id:expr, $text:expr) => {
        row!($module, $tenant, $id, $text, None)
    };
    ($module:ident, $tenant:expr, $id:expr, $text:expr, $parent:expr) => {
        $module::ActiveModel {
            tenant: sea_orm::Set($tenant),
            id: sea_orm::Set($id),
            parent: sea_orm::Set($parent),
            text: sea_orm::Set($text.to_owned()),
        }
    };
}
pub(crate) use row;

/// Builds an upsert of the active models `$rows` that replaces `text`.
macro_rules! upsert {
    ($module:ident, $rows:expr) => {
        $module::Entity::insert_many($rows).on_conflict(
            sea_orm::sea_query::OnConflict::columns([$module::Column::Tenant, $module::Column::Id])
                .update_column($module::Column::Text)
                .to_owned(),
        )
    };
}
pub(crate) use upsert;

/// Builds an update of all rows that sets `text`.
macro_rules! set_text {
    ($module:ident, $text:expr) => {
        $module::Entity::update_many()
            .col_expr($module::Column::Text, sea_orm::sea_query::Expr::val($text))
    };
}
pub(crate) use set_text;
