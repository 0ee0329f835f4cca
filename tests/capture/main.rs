//! Change capture: the events of writes, and the startup check.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::print_stdout,
    reason = "tests may panic and print measurements"
)]

/// Declares an entity on the `widget` table, with capture options that are specific to a test.
macro_rules! widget {
    ($module:ident, $($capture:tt)*) => {
        pub(super) mod $module {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = "widget")]
            #[hare(capture($($capture)*))]
            pub struct Model {
                #[sea_orm(primary_key)]
                pub id: i32,
                pub name: String,
                #[sea_orm(default_value = 7)]
                pub size: i32,
                pub note: Option<String>,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

/// Returns a new row for an entity declared with `widget!`.
macro_rules! new_widget {
    ($module:ident) => {
        $module::ActiveModel {
            name: sea_orm::Set("nut".to_owned()),
            ..Default::default()
        }
    };
}

mod abort;
mod atomicity;
mod blind_spots;
mod bulk;
mod bypass;
mod cascade;
mod check;
mod cloud_events;
mod computed;
mod concurrency;
mod context;
mod declaration;
mod extension;
mod generic;
mod hooks;
mod kept;
mod key_round_trips;
mod keys;
mod nested;
mod one_statement;
mod outbox_columns;
mod parent_key_checks;
mod parent_keys;
mod profile;
mod raw_sql;
mod restricted;
mod schema_caches;
mod schema_changes;
mod schema_lookups;
mod shared;
mod single;
mod sink;
mod statements;
mod stored_keys;
mod tenants;
mod transaction_ids;
mod types;
mod unchanged;
mod with;
mod without_capture;
mod write_paths;
