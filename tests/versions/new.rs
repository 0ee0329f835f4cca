//! An application after each common change to an entity.

mod program;

use sea_orm::entity::prelude::*;

#[derive(Clone, Debug, PartialEq, Eq, EnumIter, DeriveActiveEnum)]
#[sea_orm(rs_type = "String", db_type = "Text", rename_all = "lowercase")]
pub(crate) enum Status {
    Open,
    Cancelled,
}

program::cases! {
    add_option::order in "orders" (app = "add_option") {
        note: [Option<String>] = Some("gift".into())
    };
    add_column::order in "orders" (app = "add_column") {
        #[sea_orm(default_value = "plain")] note: [String] = "gift".into()
    };
    add_with_default::order in "orders" (app = "add_with_default") {
        #[sea_orm(default_value = "plain")] note: [String] = "gift".into()
    }.default_value(Column::Note, "none");
    remove_column::order in "orders" (app = "remove_column") {};
    rename_column::order in "orders" (app = "rename_column") {
        #[sea_orm(column_name = "note")] remark: [Option<String>] = None
    };
    rename_declared::order in "orders" (app = "rename_declared") {
        #[sea_orm(column_name = "note")] #[hare(renamed_from("note"))]
        remark: [String] = "new".into()
    }.default_value(Column::Remark, "unused");
    rename_sea_orm::order in "orders" (app = "rename_sea_orm") {
        #[sea_orm(column_name = "note", renamed_from = "label")] remark: [String] = "new".into()
    };
    convert_sea_orm::order in "orders" (app = "convert_sea_orm") {
        #[sea_orm(column_name = "amount", renamed_from = "cents")] euros: [i32] = 9,
        #[sea_orm(column_name = "note", renamed_from = "label")] remark: [String] = "new".into()
    }.upcast(crate::cents_as_euros);
    null_sea_orm::order in "orders" (app = "null_sea_orm") {
        #[sea_orm(column_name = "note", renamed_from = "label")] remark: [String] = "new".into()
    }.upcast(crate::label_as_null);
    retype_column::order in "orders" (app = "retype_column") {
        #[sea_orm(column_name = "note")] amount: [String] = "a few".into()
    };
    retype_with_upcast::order in "orders" (app = "retype_with_upcast") {
        #[sea_orm(column_name = "note")] amount: [String] = "a few".into()
    }.upcast(crate::amount_as_text);
    add_variant::order in "orders" (app = "add_variant") {
        status: [crate::Status] = crate::Status::Cancelled
    };
    remove_variant::order in "orders" (app = "remove_variant") {
        status: [crate::Status] = crate::Status::Open
    };
    variant_with_upcast::order in "orders" (app = "variant_with_upcast") {
        status: [crate::Status] = crate::Status::Open
    }.upcast(crate::void_as_cancelled);
    module_with_name::purchase in "orders" (app = "module_with_name", name = "Order") {};
    module_and_topics::purchase in "orders" (app = "module_and_topics") {};
    module_declared::purchase in "orders" (
        app = "module_declared",
        renamed_from("Order")
    ) {};
    module_strict::purchase in "orders" (
        app = "module_strict",
        topic = "module_strict.order.{operation}"
    ) {};
    label_declared::purchase in "orders" (
        app = "label_declared",
        topic = "label_declared.order.{operation}",
        renamed_from("Order")
    ) {};
    rename_table::order in "purchases" (app = "rename_table") {};
    table_in_topic::order in "purchases" (
        app = "table_in_topic",
        topic = "table_in_topic.{table}"
    ) {};
    rename_app::order in "orders" (app = "store") {};
    app_declared::order in "orders" (
        app = "market",
        topic = "app_declared.order.{operation}",
        ordering_key = "{pk}/{label}",
        renamed_from("app_declared.Order")
    ) {};
}

fn amount_as_text(row: &mut Json) {
    if let Some(amount) = row["amount"].as_i64() {
        row["amount"] = format!("{amount} pieces").into();
    }
}

/// Leaves `cents` in the row, where it must not replace `euros`.
fn cents_as_euros(row: &mut Json) {
    if let Some(cents) = row["cents"].as_i64() {
        row["euros"] = (cents / 100).into();
    }
}

/// Leaves `label` in the row, where it must not replace the `null`.
fn label_as_null(row: &mut Json) {
    if row.get("label").is_some() {
        row["remark"] = Json::Null;
    }
}

fn void_as_cancelled(row: &mut Json) {
    if row["status"] == "void" {
        row["status"] = "cancelled".into();
    }
}

#[tokio::main]
async fn main() {
    program::run(CASES).await;
}
