//! Checks the entities' [capture triggers](crate::capture::triggers).
//!
//! Tested in `tests/triggers/`.

use sea_orm::{DbBackend, DbErr};

use super::checker::Checker;
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::triggers::status::Status;
use crate::capture::triggers::{duplicates, unwanted};

impl Checker<'_> {
    /// Reports missing, disabled and stale triggers, and duplicate events. Returns the entities
    /// whose triggers work, followed by all others.
    pub(super) async fn check_triggers(
        &mut self,
        entities: &[&'static AnyEntity],
    ) -> Result<(Vec<&'static AnyEntity>, Vec<&'static AnyEntity>), DbErr> {
        let (mut covered, mut uncovered) = (Vec::new(), Vec::new());
        for &entity in entities {
            if entity.has_triggers && self.has_working_triggers(entity).await? {
                covered.push(entity);
            } else {
                uncovered.push(entity);
            }
        }
        if self.conn.backend() == DbBackend::Postgres {
            for warning in unwanted::warnings(self.conn, entities).await? {
                self.report.add_warning(warning);
            }
            for problem in duplicates::unmarked_writers(self.conn, entities).await? {
                self.report.add_problem(problem);
            }
        }
        Ok((covered, uncovered))
    }

    async fn has_working_triggers(&mut self, entity: &AnyEntity) -> Result<bool, DbErr> {
        match Status::read(self.conn, entity).await? {
            Status::Absent(warning) => self.report.add_warning(warning),
            Status::Stale(problem) | Status::Broken(problem) => self.report.add_problem(problem),
            Status::Working { warnings } => {
                let duplicates = duplicates::in_recent_events(self.conn, entity).await?;
                for warning in warnings.into_iter().chain(duplicates) {
                    self.report.add_warning(warning);
                }
                return Ok(true);
            }
        }
        Ok(false)
    }
}
