//! Checks the entities' [capture triggers](crate::capture::triggers).
//!
//! Tested in `tests/triggers/`.

use sea_orm::{DbBackend, DbErr};

use crate::capture::data::any_entity::AnyEntity;
use crate::capture::triggers::status::Status;
use crate::capture::triggers::{duplicates, emitted, unwanted};
use crate::check::causes::Case;
use crate::check::checker::Checker;
use crate::check::finding::Finding;
use crate::check::report::Level;

impl Checker<'_> {
    /// Reports missing, disabled and stale triggers, exposed fields and duplicate events. Returns
    /// the entities whose triggers work, followed by all others.
    pub(in crate::check) async fn check_triggers(
        &mut self,
        entities: &[&'static AnyEntity],
    ) -> Result<(Vec<&'static AnyEntity>, Vec<&'static AnyEntity>), DbErr> {
        let (mut covered, mut uncovered) = (Vec::new(), Vec::new());
        for &entity in entities {
            // Triggers cannot be compared with an entity of another version of the table.
            if entity.has_triggers
                && self.columns_missing_for(entity).await?.is_empty()
                && self.has_working_triggers(entity).await?
            {
                covered.push(entity);
            } else {
                uncovered.push(entity);
            }
        }
        if self.conn.backend() == DbBackend::Postgres {
            // Working triggers are current, so they emit the entity's own fields.
            for entity in uncovered.iter().filter(|entity| entity.has_triggers) {
                if let Some(problem) = emitted::problem(self.conn, entity).await? {
                    self.add_trigger_finding(Finding::ExposedField.into(), entity, problem);
                }
            }
            for (subject, warning) in unwanted::warnings(self.conn, entities).await? {
                let cause = warning.replace(&format!("`{subject}`"), "``");
                self.add_case(Level::Warning, &cause, Case::of(subject), warning);
            }
            for (entity, problem) in duplicates::unmarked_writers(self.conn, entities).await? {
                self.add_trigger_finding(Level::Silent(Finding::DuplicateEvents), entity, problem);
            }
        }
        Ok((covered, uncovered))
    }

    async fn has_working_triggers(&mut self, entity: &AnyEntity) -> Result<bool, DbErr> {
        match Status::read(self.conn, entity).await? {
            // Both are normal during a rolling deploy.
            Status::Absent(warning) | Status::Stale(warning) => {
                self.add_trigger_finding(Level::Warning, entity, warning);
            }
            Status::Broken(problem) => {
                self.add_trigger_finding(Level::Silent(Finding::BrokenTriggers), entity, problem);
            }
            Status::Working { warnings } => {
                for warning in warnings {
                    self.add_trigger_finding(Level::Warning, entity, warning);
                }
                if !self.is_relay
                    && let Some(warning) = duplicates::in_recent_events(self.conn, entity).await?
                {
                    // Each warning names its own events, so it is not merged.
                    self.add(Level::Warning, warning);
                }
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Adds a message about `entity`.
    ///
    /// Errors use the same messages, so they arrive as text. Two of them have the same
    /// cause if they differ only in the entity's label and table.
    fn add_trigger_finding(&mut self, level: Level, entity: &AnyEntity, message: String) {
        let cause = message
            .replace(&format!("`{}`", entity.label), "``")
            .replace(&format!("`{}`", entity.table), "``");
        self.add_case(level, &cause, Case::of(&entity.label), message);
    }
}
