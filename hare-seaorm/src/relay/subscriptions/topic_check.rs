//! Passes the subscriptions of a starting relay to the [check](crate::check::missed_topics) of
//! their topics.

use std::collections::BTreeSet;

use super::declarations::Declarations;
use crate::capture::{Report, TableName};
use crate::check::deploys::Writers;
use crate::check::missed_topics::Served;
use crate::error::Error;
use crate::event::topics::stored_patterns;
use crate::inbox::change::{Members, ReceivedChange};
use crate::outbox::OutboxEvent;
use crate::store::Store;

impl<M: OutboxEvent> Declarations<M> {
    /// Reports the subscriptions that would miss an entity's events by mistake.
    pub(in crate::relay) async fn check_topics(&self, store: &Store) -> Result<Report, Error> {
        let set = store.subscriptions().await?;
        let declared = self.fixed.iter().map(|definition| {
            let declared = stored_patterns(&definition.to_new().topics);
            let stored = self.stored_for(&set, &definition.name);
            Served {
                name: definition.name.clone(),
                listed: Vec::from_iter(
                    declared
                        .iter()
                        .filter(|_| definition.has_listed_topics)
                        .cloned(),
                ),
                stored: stored.map_or(declared, |stored| stored.topics.clone()),
                is_declared: true,
                is_foreign: definition.takes_foreign_changes,
            }
        });
        let run_time =
            (set.list.iter()).filter(|it| self.declared(it).is_none() && self.serves(it));
        let run_time = run_time.map(|stored| Served {
            name: stored.name.to_string(),
            listed: Vec::new(),
            stored: stored.topics.clone(),
            is_declared: false,
            is_foreign: false,
        });
        let served = Vec::from_iter(declared.chain(run_time));
        let (writers, mut report) = (
            Writers::of(&TableName::of::<M::Entity>()),
            Report::default(),
        );
        writers
            .find_misspellings(&served, store, &mut report)
            .await?;
        writers
            .find_moves(&served, store, fields_of, &mut report)
            .await?;
        Ok(report)
    }
}

fn fields_of(payload: &str) -> Option<BTreeSet<String>> {
    let change: ReceivedChange<Members> = serde_json::from_str(payload).ok()?;
    Some(change.row()?.keys().cloned().collect())
}
