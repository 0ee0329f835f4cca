//! An application before each common change to an entity.

mod program;

use sea_orm::entity::prelude::*;

#[derive(Clone, Debug, PartialEq, Eq, EnumIter, DeriveActiveEnum)]
#[sea_orm(rs_type = "String", db_type = "Text", rename_all = "lowercase")]
pub(crate) enum Status {
    Open,
    Void,
}

program::cases! {
    add_option::order in "orders" (app = "add_option") {};
    add_column::order in "orders" (app = "add_column") {};
    add_with_default::order in "orders" (app = "add_with_default") {};
    remove_column::order in "orders" (app = "remove_column") {
        note: [String] = "gift".into()
    };
    rename_column::order in "orders" (app = "rename_column") {
        note: [String] = "gift".into()
    };
    rename_declared::order in "orders" (app = "rename_declared") {
        note: [String] = "gift".into()
    };
    rename_sea_orm::order in "orders" (app = "rename_sea_orm") {
        #[sea_orm(column_name = "note")] label: [String] = "gift".into()
    };
    convert_sea_orm::order in "orders" (app = "convert_sea_orm") {
        #[sea_orm(column_name = "amount")] cents: [i32] = 700,
        #[sea_orm(column_name = "note")] label: [String] = "gift".into()
    };
    null_sea_orm::order in "orders" (app = "null_sea_orm") {
        #[sea_orm(column_name = "note")] label: [String] = "gift".into()
    };
    retype_column::order in "orders" (app = "retype_column") {
        amount: [i32] = 7
    };
    retype_with_upcast::order in "orders" (app = "retype_with_upcast") {
        amount: [i32] = 7
    };
    add_variant::order in "orders" (app = "add_variant") {
        status: [crate::Status] = crate::Status::Open
    };
    remove_variant::order in "orders" (app = "remove_variant") {
        status: [crate::Status] = crate::Status::Void
    };
    variant_with_upcast::order in "orders" (app = "variant_with_upcast") {
        status: [crate::Status] = crate::Status::Void
    };
    module_with_name::order in "orders" (app = "module_with_name") {};
    module_and_topics::order in "orders" (app = "module_and_topics") {};
    module_declared::order in "orders" (app = "module_declared") {};
    module_strict::order in "orders" (
        app = "module_strict",
        topic = "module_strict.order.{operation}"
    ) {};
    label_declared::order in "orders" (
        app = "label_declared",
        topic = "label_declared.order.{operation}"
    ) {};
    rename_table::order in "orders" (app = "rename_table") {};
    table_in_topic::order in "orders" (
        app = "table_in_topic",
        topic = "table_in_topic.{table}"
    ) {};
    rename_app::order in "orders" (app = "rename_app") {};
    app_declared::order in "orders" (
        app = "app_declared",
        topic = "app_declared.order.{operation}",
        ordering_key = "{pk}/{label}"
    ) {};
}

#[tokio::main]
async fn main() {
    program::run(CASES).await;
}
