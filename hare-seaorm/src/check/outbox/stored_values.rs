//! Warns if stored events contain a field that their entity now omits.
//!
//! Invariant: the number of events that the check reads does not grow with the table, and no
//! finding contains a value. Tested in `tests/history/column_erasure.rs`.

use std::collections::BTreeMap;

use sea_orm::DbErr;
use serde_json::value::RawValue;

use super::required_columns;
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::column::Column;
use crate::capture::data::table_name::TableName;
use crate::check::causes::Case;
use crate::check::checker::Checker;
use crate::check::report::Level;
use crate::error::is_undecodable;
use crate::store::catalog::would_be_denied;
use crate::store::check::sample;
use crate::store::history::Direction;

impl Checker<'_> {
    /// Samples each table that stores the events of an entity with omitted fields.
    pub(in crate::check) async fn check_stored_values(
        &mut self,
        entities: &[&'static AnyEntity],
    ) -> Result<(), DbErr> {
        if self.conn.is_mock() {
            return Ok(());
        }
        let mut writers: BTreeMap<&TableName, Vec<&AnyEntity>> = BTreeMap::new();
        for &entity in entities {
            if omitted_columns(entity).next().is_some() {
                for outbox in entity.outboxes() {
                    writers.entry(&outbox.table).or_default().push(entity);
                }
            }
        }
        for (table, entities) in writers {
            let existing = self.table(table).await?.columns;
            let missing = self.missing_columns(&existing, &required_columns());
            // An incomplete table is already reported as a problem.
            if missing.is_empty()
                && let Err(error) = self.sample_table(table, &entities).await
            {
                // A writer needs no read access, so this must not fail its startup. A decoding
                // error could quote a payload.
                if is_undecodable(&error) {
                    self.note_not_sampled(table, "an event cannot be decoded");
                } else {
                    self.note_not_sampled(table, &error.to_string());
                }
            }
        }
        Ok(())
    }

    async fn sample_table(
        &mut self,
        table: &TableName,
        entities: &[&AnyEntity],
    ) -> Result<(), DbErr> {
        let names = self.names_of(table);
        if would_be_denied(self.conn, &names, &table.table).await? {
            self.note_not_sampled(table, "the role lacks SELECT on it");
            return Ok(());
        }
        let labels = Vec::from_iter(entities.iter().flat_map(|entity| entity.labels()).cloned());
        for direction in [Direction::OldestFirst, Direction::NewestFirst] {
            for event in sample::events(self.conn, &names, &labels, direction).await? {
                let Some((label, fields)) = recorded_fields(event.payload.as_str()) else {
                    continue;
                };
                for entity in entities {
                    if entity.labels().any(|known| *known == label) {
                        self.warn_if_omitted(table, entity, &fields);
                    }
                }
            }
        }
        Ok(())
    }

    fn warn_if_omitted(&mut self, table: &TableName, entity: &AnyEntity, fields: &Members<'_>) {
        for column in omitted_columns(entity) {
            let mut names = column.former_fields.iter().chain([&column.field]);
            if names.any(|name| fields.contains_key(*name)) {
                let (label, module, field) = (&entity.label, &entity.module, column.field);
                let call = format!("`history::erase_column::<{module}::Entity>(\"{field}\", &db)`");
                let message = format!(
                    "events of `{label}` in `{table}` still contain `{field}`, which the entity \
                     now omits: remove it with {call}"
                );
                let case = Case::of(label).detail(call);
                self.add_case(Level::Warning, &format!("stored in {table}"), case, message);
            }
        }
    }

    fn note_not_sampled(&mut self, table: &TableName, reason: &str) {
        let message =
            format!("`{table}` was not checked for old values of omitted fields: {reason}");
        let cause = format!("not sampled: {reason}");
        self.add_case(Level::Note, &cause, Case::of(table), message);
    }
}

/// Returns the non-key columns that `sensitive`, `exclude`, `fields` or `payload` omits.
fn omitted_columns(entity: &AnyEntity) -> impl Iterator<Item = &Column> {
    entity
        .model_indexes
        .iter()
        .filter(move |index| !entity.has_images() || !entity.image_indexes.contains(index))
        .map(move |index| &entity.columns[*index])
        .filter(|column| !column.is_key)
}

type Members<'a> = BTreeMap<String, &'a RawValue>;

/// Returns a change's label and the fields of its images, or `None` for a custom event.
fn recorded_fields(payload: &str) -> Option<(String, Members<'_>)> {
    let mut envelope = members(payload);
    if envelope.contains_key("specversion") && !envelope.contains_key("model") {
        envelope = members(envelope.remove("data")?.get());
    }
    envelope.get("operation").and(envelope.get("pk"))?;
    let label = serde_json::from_str(envelope.get("model")?.get()).ok()?;
    let images = [envelope.remove("before"), envelope.remove("after")];
    let fields = images
        .into_iter()
        .flatten()
        .flat_map(|image| members(image.get()));
    Some((label, fields.collect()))
}

/// Parses a JSON object. The result is empty for any other value.
fn members(json: &str) -> Members<'_> {
    serde_json::from_str(json).unwrap_or_default()
}
