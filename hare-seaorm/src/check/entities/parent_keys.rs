//! Checks the ordering keys that rows share with their parents.
//!
//! Tested in `tests/capture/parent_key_checks.rs`.

use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::table_name::same_name;
use crate::capture::event::routing::piece_text;
use crate::capture::schema::foreign_keys::{ForeignKeys, ParentChange};
use crate::capture::schema::registry;
use crate::check::causes::Case;
use crate::check::checker::Checker;
use crate::check::report::Level;
use crate::event::topics::spelling::{normalize, resembles};

impl Checker<'_> {
    pub(in crate::check) fn check_parent_key(&mut self, entity: &AnyEntity, keys: &ForeignKeys) {
        self.check_key_spelling(entity);
        self.check_parent_deletes(entity, keys);
    }

    /// Warns if the entity's key almost starts like that of a likely parent, but not exactly.
    fn check_key_spelling(&mut self, entity: &AnyEntity) {
        let Some(own) = key_prefix(entity).filter(|_| entity.ordering_columns().next().is_some())
        else {
            return;
        };
        let parents = registry::all()
            .filter(|other| other.table != entity.table && !other.may_share_key())
            .filter_map(|other| Some((key_prefix(other)?, &other.label)));
        let parents = Vec::from_iter(parents);
        if own == format!("{}:", entity.label) || parents.iter().any(|(prefix, _)| *prefix == own) {
            return;
        }
        let spelling = normalize(&own);
        let similar = parents.iter().filter(|(prefix, _)| {
            let other = normalize(prefix);
            resembles(&spelling, &other) || resembles(&other, &spelling)
        });
        if let Some((prefix, parent)) = similar.min() {
            let message = format!(
                "the ordering key of `{}` starts with `{own}`, but that of `{parent}` starts with \
                 `{prefix}`, so their events are not delivered in order: if `{parent}` is the \
                 parent, correct `ordering_key`",
                entity.label
            );
            let case = Case::of(&entity.label).detail(format!("`{own}` for `{prefix}`"));
            self.add_case(Level::Warning, "misspelled parent key", case, message);
        }
    }

    /// Warns if deleting a parent would change a column that no update may change.
    fn check_parent_deletes(&mut self, entity: &AnyEntity, keys: &ForeignKeys) {
        let backend = keys.backend;
        for key in (keys.all.iter()).filter(|key| key.child.is(&entity.table, backend)) {
            let effect = ParentChange::Delete.effect_on_children(key, backend);
            let is_changed = |name| {
                let mut assigned = effect.iter().flat_map(ParentChange::assigned);
                assigned.any(|(column, _)| same_name(column, name, backend))
            };
            for column in entity.fixed_columns().filter(|it| is_changed(it.name)) {
                let message = format!(
                    "`ON DELETE {}` would change `{}`, which is in the ordering key of `{}`, so a \
                     row of `{}` that has children cannot be deleted: use `ON DELETE CASCADE`, or \
                     add `ordering_key_may_change`",
                    key.on_delete.as_str(),
                    column.field,
                    entity.label,
                    key.parent.name.table
                );
                let case = Case::of(&entity.label).part(column.field);
                self.add_case(Level::Warning, "undeletable parent", case, message);
            }
        }
    }
}

/// Returns the text before the first value in the entity's ordering key, if it has any.
fn key_prefix(entity: &AnyEntity) -> Option<String> {
    let template = entity.ordering_key.as_deref()?.iter();
    let prefix: String = template
        .map_while(|piece| piece_text(entity, &entity.label, "", piece))
        .collect();
    (entity.ordering_key_with.is_none() && !prefix.is_empty()).then_some(prefix)
}
