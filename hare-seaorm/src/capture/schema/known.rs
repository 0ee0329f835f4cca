//! Remembers which changes cannot cascade while a transaction holds its locks, so that only the
//! first such write has to find that out.

use std::sync::Arc;

use sea_orm::DbErr;

use super::catalog::may_have_sqlite_triggers;
use super::foreign_keys::ParentChange;
use crate::capture::data::any_entity::AnyEntity;
use crate::connection::{Conn, Fact, LockedFacts};

/// What a [`crate::Transaction`] knows about an entity's table. Other connections know nothing.
///
/// Create it before the statement that proves a fact, as [`LockedFacts`] requires.
#[derive(Debug)]
pub(crate) struct KnownTable {
    entity: &'static AnyEntity,
    facts: Option<Arc<LockedFacts>>,
}

impl KnownTable {
    /// `is_written` is false if the write goes to another table, and so takes no lock on this one.
    pub(crate) fn new(conn: Conn<'_>, entity: &'static AnyEntity, is_written: bool) -> Self {
        // After a raw `COMMIT`, a statement's locks end with the statement.
        let facts = conn.locked_facts();
        let facts = facts.filter(|facts| is_written && facts.contains(Fact::IsOpen));
        Self { entity, facts }
    }

    pub(crate) fn never_cascades(&self, change: &ParentChange) -> bool {
        self.facts.as_ref().is_some_and(|facts| {
            self.facts_of(change)
                .all(|fact| fact.is_some_and(|fact| facts.contains(fact)))
        })
    }

    /// Records that `change` cannot cascade. The transaction's locks must keep that true.
    pub(crate) fn record_no_cascade(&self, change: &ParentChange) {
        if let Some(facts) = &self.facts {
            self.facts_of(change)
                .flatten()
                .for_each(|fact| facts.insert(fact));
        }
    }

    /// Like [`may_have_sqlite_triggers`], for a transaction that has just written the table.
    pub(crate) async fn may_have_triggers(&self, conn: Conn<'_>) -> Result<bool, DbErr> {
        let (fact, facts) = (Fact::HasNoTriggers(self.entity.id), self.facts.as_ref());
        let may_have = facts.is_none_or(|facts| !facts.contains(fact))
            && Box::pin(may_have_sqlite_triggers(conn, &self.entity.table)).await?;
        if let Some(facts) = facts.filter(|_| !may_have) {
            facts.insert(fact);
        }
        Ok(may_have)
    }

    /// Returns true if an earlier write holds the table's metadata lock on MySQL.
    pub(crate) fn is_locked(&self) -> bool {
        let fact = Fact::IsLocked(self.entity.id);
        self.facts
            .as_ref()
            .is_some_and(|facts| facts.contains(fact))
    }

    pub(crate) fn record_lock(&self) {
        if let Some(facts) = &self.facts {
            facts.insert(Fact::IsLocked(self.entity.id));
        }
    }

    /// Returns the facts that rule out a cascade, with `None` for a column that the entity lacks.
    fn facts_of(&self, change: &ParentChange) -> impl Iterator<Item = Option<Fact>> {
        let entity = self.entity;
        let updates = change.assigned().iter().map(|(name, _)| {
            let position = entity.columns.iter().position(|column| column.name == name);
            Some(Fact::UpdateNeverCascades(entity.id, position?))
        });
        let delete = Some(Fact::DeleteNeverCascades(entity.id));
        updates.chain((*change == ParentChange::Delete).then_some(delete))
    }
}
