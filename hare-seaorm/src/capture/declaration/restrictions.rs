//! Applies the rules that the derive cannot, because it sees neither a profile's lists, nor the
//! types behind aliases, nor the table and its primary key in SeaORM's expanded format.
//!
//! Invariants:
//! - A column in a profile's `SENSITIVE` is treated like a field with `#[hare(sensitive)]`. Tested
//!   in `tests/databases/captured_columns.rs`.
//! - The library's tables are never captured. Tested in `tests/triggers/library_tables.rs`.
//!
//! Capturing one of those tables would make events emit more events. The derive rejects an outbox
//! entity at compile time (`Probe` in `__private.rs`), and any other entity on such a table
//! captures nothing.

use sea_orm::sea_query::ArrayType;

use super::tenant;
use crate::capture::data::coverage::{fields_of, is_library_table};
use crate::capture::data::{AnyEntity, Column, Operations};
use crate::error::ConfigError;

/// Removes the operations and columns that `entity` must not capture.
pub(super) fn restrict(mut entity: AnyEntity) -> AnyEntity {
    add_sensitive_columns(&mut entity);
    if entity.tenant_index.is_none() {
        entity.topic = tenant::without_tenant(&entity.topic).into();
    }
    let has_column = |name: &str| entity.columns.iter().any(|column| column.name == name);
    entity.is_library_table =
        entity.table == entity.outbox.table || is_library_table(&entity.table.table, &has_column);
    if entity.is_library_table || !entity.is_selected() {
        entity.operations = Operations {
            insert: false,
            update: false,
            delete: false,
        };
        entity.has_triggers = false;
    }
    entity.config_error =
        (refusal(&entity).or_else(|| tenant::problem(&entity))).map(ConfigError::new);
    entity
}

fn add_sensitive_columns(entity: &mut AnyEntity) {
    let listed = fields_of(entity.id, entity.coverage.profile.sensitive);
    let sensitive = &mut entity.sensitive_indexes;
    for (index, column) in entity.columns.iter().enumerate() {
        if listed.contains(&column.field) && !sensitive.contains(&index) {
            sensitive.push(index);
        }
    }
    if !entity.coverage.lists_fields {
        entity
            .image_indexes
            .retain(|index| !sensitive.contains(index));
    }
}

/// Returns the reason why `entity` must not emit events, even in a backfill.
fn refusal(entity: &AnyEntity) -> Option<String> {
    let table = &entity.table.table;
    if entity.is_library_table {
        return Some(format!(
            "`{table}` is one of the library's tables, which are never captured"
        ));
    }
    if let Some(column) = entity
        .routing_columns()
        .find(|column| has_unstable_text(column))
    {
        return Some(format!(
            "cannot use `{}` of the table `{table}` in an ordering key or as the tenant: equal \
             floats, JSON documents and arrays can have different texts; use a column with an id",
            column.field
        ));
    }
    if let Some(column) = entity.key().find(|column| column.is_ignored) {
        return Some(format!(
            "cannot ignore `{}` of the table `{table}`: it is part of the primary key; remove it \
             from `ignore`",
            column.field
        ));
    }
    entity.sensitive_indexes.iter().find_map(|index| {
        let column = &entity.columns[*index];
        let reason = if column.is_key {
            "it is part of the primary key, which every event includes as `pk`"
        } else if entity.tenant_index == Some(*index) {
            "it is the tenant, which topics contain"
        } else if entity
            .copied_columns
            .iter()
            .any(|(_, source)| source == index)
        {
            "`outbox_columns` copies it to every event"
        } else if entity.ordering_indexes.contains(index) {
            "it is part of the ordering key, which every event includes"
        } else {
            return None;
        };
        Some(format!(
            "cannot mark `{}` of the table `{table}` as `sensitive`: {reason}",
            column.field
        ))
    })
}

fn has_unstable_text(column: &Column) -> bool {
    column.kind.as_ref().is_some_and(|kind| {
        kind.is_list
            || matches!(
                kind.element,
                ArrayType::Float | ArrayType::Double | ArrayType::Json
            )
    })
}
