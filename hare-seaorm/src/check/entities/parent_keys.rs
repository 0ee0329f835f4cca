//! Checks the ordering keys that rows share with their parents.
//!
//! Tested in `tests/capture/parent_key_checks.rs`.

use crate::capture::data::any_entity::AnyEntity;
use crate::capture::event::routing::piece_text;
use crate::capture::schema::registry;
use crate::check::causes::Case;
use crate::check::checker::Checker;
use crate::check::report::Level;
use crate::event::topics::spelling::{normalize, resembles};

impl Checker<'_> {
    /// Warns if the entity's key almost starts like that of a likely parent, but not exactly.
    pub(in crate::check) fn check_key_spelling(&mut self, entity: &AnyEntity) {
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
}

/// Returns the text before the first value in the entity's ordering key, if it has any.
fn key_prefix(entity: &AnyEntity) -> Option<String> {
    let template = entity.ordering_key.as_deref()?.iter();
    let prefix: String = template
        .map_while(|piece| piece_text(entity, &entity.label, "", piece))
        .collect();
    (entity.ordering_key_with.is_none() && !prefix.is_empty()).then_some(prefix)
}
