//! Checks for tables and columns that are captured, or left out, by mistake.
//!
//! Tested in `tests/databases/captured_columns.rs`.

use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::coverage::{Entities, fields_of};
use crate::check::causes::Case;
use crate::check::checker::{Checker, format_names};
use crate::check::report::Level;

impl Checker<'_> {
    /// Reports the entries of the profile of `entity` that fail to keep data of `entities` out of
    /// events, because the listed entity has another profile or none.
    pub(in crate::check) fn check_profile_lists(
        &mut self,
        entity: &AnyEntity,
        entities: &[&'static AnyEntity],
    ) {
        let lists = entity.coverage.profile;
        for other in entities.iter().filter(|other| other.operations.any()) {
            let is_sensitive = |name: &str| {
                let mut indexes = other.sensitive_indexes.iter();
                indexes.any(|index| other.columns[*index].field == name)
            };
            let is_excepted =
                matches!(lists.entities, Entities::Except(_)) && !lists.entities.contains(other.id);
            if is_excepted
                || !fields_of(other.id, lists.sensitive)
                    .into_iter()
                    .all(is_sensitive)
            {
                let message = format!(
                    "`{}` does not use the profile that lists it in `ENTITIES` or `SENSITIVE`, so \
                     the entry has no effect: set its `profile`, or move the entry",
                    other.label
                );
                let case = Case::of(&other.label);
                self.add_case(Level::Problem, "other profile", case, message);
            }
        }
    }

    /// Warns about the `existing` columns of the table that `entity` has no field for. They are
    /// normal between a migration and its deploy.
    pub(super) fn check_uncaptured_columns(&mut self, entity: &AnyEntity, existing: &[String]) {
        let (label, table, coverage) = (&entity.label, &entity.table, &entity.coverage);
        let mut accepted = coverage.uncaptured_columns.to_vec();
        for &(owner, name) in coverage.profile.uncaptured_columns {
            if owner.id == entity.id {
                accepted.push(name);
            }
        }
        // These entities do not promise whole rows.
        if !entity.operations.any() || !entity.has_images() || coverage.lists_fields {
            return;
        }
        let fields = entity.model_columns().map(|column| column.name);
        let known: Vec<String> = fields.chain(accepted).map(str::to_owned).collect();
        let existing: Vec<&str> = existing.iter().map(String::as_str).collect();
        let uncaptured = self.missing_columns(&known, &existing);
        if !uncaptured.is_empty() {
            let message = format!(
                "`{label}` does not capture {} of the table `{table}`, so events omit these values \
                 and an undo cannot restore them: give each a field without `#[sea_orm(ignore)]`, \
                 or list it in `uncaptured_columns(...)` or the profile's `UNCAPTURED_COLUMNS` \
                 (see docs/reference/adopting.md)",
                format_names(&uncaptured)
            );
            let case = Case::of(label).detail(format_names(uncaptured));
            self.add_case(Level::Warning, "column without a field", case, message);
        }
    }
}
