//! Checks for tables and columns that are captured, or left out, by mistake.
//!
//! Tested in `tests/databases/captured_columns.rs`.

use sea_orm::sea_query::ArrayType;

use super::secret_names::{is_coordination_token, suggests_secret};
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::coverage::{Entities, columns_of};
use crate::capture::data::options::Code;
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
                indexes.any(|index| other.columns[*index].name == name)
            };
            let is_excepted =
                matches!(lists.entities, Entities::Except(_)) && !lists.entities.contains(other.id);
            if is_excepted
                || !columns_of(other.id, lists.sensitive)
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

    /// Warns about each value in the events of `entity` whose name suggests a secret.
    pub(super) fn check_likely_secrets(&mut self, entity: &AnyEntity) {
        if !entity.operations.any() || entity.code == Code::Sink {
            return;
        }
        let accepted = columns_of(entity.id, entity.coverage.profile.not_sensitive);
        for (index, column) in entity.columns.iter().enumerate() {
            let is_in_images = entity.has_images()
                && entity.image_indexes.contains(&index)
                && column.json_with.is_none();
            let is_copied = entity
                .copied_columns
                .iter()
                .any(|(_, source)| *source == index);
            let is_in_ordering_key = entity.ordering_indexes.contains(&index);
            let is_published = is_in_images || is_copied || is_in_ordering_key || column.is_key;
            // Other checks report a sensitive column that is in events.
            let is_reviewed = entity.sensitive_indexes.contains(&index)
                || accepted.contains(&column.name)
                || entity.coverage.not_sensitive.contains(&column.field);
            let is_harmless = |name: &str| match column.kind.as_ref().map(|kind| &kind.element) {
                Some(ArrayType::Bool) => true,
                Some(ArrayType::Uuid) => is_coordination_token(name),
                _ => false,
            };
            let is_suspect = [column.field, column.name]
                .into_iter()
                .any(|name| suggests_secret(name) && !is_harmless(name));
            if is_suspect && !is_reviewed && is_published {
                let fix = if column.is_key {
                    "give the table another primary key, or stop capturing it"
                } else if is_in_ordering_key {
                    "remove it from `ordering_key`"
                } else if is_copied {
                    "remove it from `outbox_columns`"
                } else if entity.coverage.lists_fields {
                    "remove it from `fields(...)`, or mask it with `json_with`"
                } else {
                    "mark it `#[hare(sensitive)]`, or list it in the profile's `SENSITIVE`"
                };
                let message = format!(
                    "the events of `{}` contain `{}`, which looks like a secret: {fix}; to publish \
                     it, list it in `not_sensitive(...)` or the profile's `NOT_SENSITIVE`",
                    entity.label, column.field
                );
                let case = Case::of(&entity.label).part(column.field);
                self.add_case(Level::Warning, &format!("secret: {fix}"), case, message);
            }
        }
    }

    /// Warns about the `existing` columns of the table that `entity` has no field for. They are
    /// normal between a migration and its deploy.
    pub(super) fn check_uncaptured_columns(&mut self, entity: &AnyEntity, existing: &[String]) {
        let AnyEntity {
            label,
            table,
            coverage,
            ..
        } = entity;
        let mut accepted = coverage.uncaptured_columns.to_vec();
        for &(owner, name) in coverage.profile.uncaptured_columns {
            if owner.entity_id() == entity.id {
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
