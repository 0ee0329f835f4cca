//! Helpers for entities whose tables the tests create with raw SQL.

/// Declares the same entity once per strategy, in the modules `auto` and `portable`.
macro_rules! both_strategies {
    ($table:literal, [$($capture:tt)*], { $($fields:tt)* }) => {
        $crate::entities::entity!(auto, $table, [$($capture)*], { $($fields)* });
        $crate::entities::entity!(
            portable, $table, [strategy = "portable", $($capture)*], { $($fields)* }
        );
    };
}

macro_rules! entity {
    ($module:ident, $table:literal, [$($capture:tt)*], { $($fields:tt)* }) => {
        pub mod $module {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "shop", $($capture)*))]
            pub struct Model { $($fields)* }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

/// Runs `body` with both strategies, each on the pool, in a plain transaction and in a capturing
/// transaction. The items of the entity's module are in scope in `body`.
macro_rules! on_every_write_path {
    ($t:ident, $module:ident, |$db:ident| $body:block) => {
        $crate::entities::on_every_write_path!(@strategy $t, $module::auto, |$db| $body);
        $crate::entities::on_every_write_path!(@strategy $t, $module::portable, |$db| $body);
    };
    (@strategy $t:ident, $module:path, |$db:ident| $body:block) => {{
        use $module::*;
        let $db = &$t.db;
        $body
        let txn = sea_orm::TransactionTrait::begin(&$t.db).await.unwrap();
        {
            let $db = &txn;
            $body
        }
        txn.commit().await.unwrap();
        let txn = hare_seaorm::begin(&$t.db).await.unwrap();
        {
            let $db = &txn;
            $body
        }
        txn.commit().await.unwrap();
    }};
}

pub(crate) use {both_strategies, entity, on_every_write_path};

use hare_seaorm_tests::Event;
use serde_json::{Value as Json, json};

/// The number of times that [`on_every_write_path`] runs its body.
pub const WRITE_PATHS: usize = 6;

/// Repeats `expected` once per write path.
pub fn repeat_per_write_path<T: Clone>(expected: &[T]) -> Vec<T> {
    let all = expected.iter().cycle();
    all.take(expected.len() * WRITE_PATHS).cloned().collect()
}

/// Returns `[operation, before, after]` for each event.
pub fn event_summaries(events: &[Event]) -> Vec<Json> {
    let summary = |event: &Event| {
        json!([
            event.operation(),
            event.payload["before"],
            event.payload["after"]
        ])
    };
    events.iter().map(summary).collect()
}
