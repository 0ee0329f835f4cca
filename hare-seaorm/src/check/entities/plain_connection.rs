//! Notes on the writes that a plain SeaORM connection can run without an event.
//!
//! They are only notes, because the check cannot determine whether the application has such writes.

use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::options::OnPool;
use crate::capture::schema::foreign_keys::{ForeignKeys, ParentChange};
use crate::check::checker::Checker;
use crate::check::report::Level;
use crate::text::join_first;

const MAX_LISTED_LABELS: usize = 5;

impl Checker<'_> {
    /// Adds the notes that apply to `entities`, unless the check runs on a capturing connection.
    pub(in crate::check) fn note_plain_connection(
        &mut self,
        entities: &[&AnyEntity],
        keys: &ForeignKeys,
    ) {
        if entities.is_empty() || !self.is_plain_writer() {
            return;
        }
        let is_non_atomic = |entity: &AnyEntity| {
            (entity.operations.insert || entity.operations.delete)
                && entity.on_pool == OnPool::NonAtomic
        };
        if let Some(labels) = labels_where(entities, is_non_atomic) {
            self.add(Level::Note, format!(
                "with `on_pool = \"non_atomic\"`, a generic insert or delete of {labels} on a pool \
                 commits before its event, which a crash or an error can lose: write through a \
                 `hare_seaorm::Connection`"
            ));
        }
        let may_race = |entity: &AnyEntity| {
            (entity.on_pool == OnPool::NonAtomic || !entity.operations.delete)
                && keys.may_cascade_to_captured(&entity.table, &ParentChange::Delete)
        };
        if let Some(labels) = labels_where(entities, may_race) {
            self.add(
                Level::Note,
                format!(
                    "a generic delete of {labels} on a pool cascades without an event if another \
                 session commits a new child row at that moment: write through a \
                 `hare_seaorm::Connection`"
                ),
            );
        }
        self.add(
            Level::Note,
            "on a plain connection, generic bulk writes, SeaORM's own builders and sea-query \
             statements produce no events, which includes Loco's seeding and Seaography's updates \
             and deletes: write through a `hare_seaorm::Connection`, or find them with a \
             `BypassDetector`",
        );
    }

    /// Adds a note for `entities`, which have working triggers. If SeaORM never calls the
    /// after-hook of a generic write, the triggers can skip a later row in its place.
    pub(in crate::check) fn note_unfinished_writes(&mut self, entities: &[&AnyEntity]) {
        let is_announced =
            |entity: &AnyEntity| entity.operations.insert || entity.operations.delete;
        if self.is_plain_writer()
            && let Some(labels) = labels_where(entities, is_announced)
        {
            self.add(Level::Note, format!(
                "in a plain transaction, the triggers of {labels} can miss one ORM write after a \
                 generic write was cancelled, or after another trigger skipped a link's delete: \
                 roll back in these cases, or write through a `hare_seaorm::Connection`"
            ));
        }
    }
}

/// Formats the labels of the entities that match, or returns `None` if there are none.
fn labels_where(entities: &[&AnyEntity], matches: impl Fn(&AnyEntity) -> bool) -> Option<String> {
    let matching = entities.iter().filter(|entity| matches(entity));
    let labels = matching.map(|entity| format!("`{}`", entity.label));
    Some(join_first(labels, MAX_LISTED_LABELS)).filter(|list| !list.is_empty())
}
