//! Finds the subscriptions of a starting relay that would miss an entity's events by mistake. A
//! cleanup would delete those events, so each is a problem.
//!
//! Invariant: a topic that the outbox has ever had is no misspelling, so retention cannot keep a
//! relay from starting again. Tested in `tests/life/topics.rs`.

use std::collections::BTreeSet;

use itertools::Itertools;

use super::deploys::Writers;
use super::finding::Finding;
use super::report::{Level, Report};
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::event::routing::{topic_parts, topic_patterns};
use crate::error::Error;
use crate::event::subscription::about_subscription;
use crate::event::topics::{TopicFilter, TopicPattern, coverage};
use crate::store::Store;
use crate::store::check::survey::Survey;

/// A subscription that the relay serves.
pub(crate) struct Served {
    pub(crate) name: String,
    /// The patterns that the relay's code lists.
    pub(crate) listed: Vec<TopicPattern>,
    /// The patterns in the database, or those to store if the subscription is new.
    pub(crate) stored: Vec<TopicPattern>,
    /// False if it was created at run time, for example by a customer.
    pub(crate) is_declared: bool,
    /// Whether its handler is for the changes of another service.
    pub(crate) is_foreign: bool,
}

/// Returns the field names of the row in a payload, if that is a change with a row.
pub(crate) type FieldsOf = fn(&str) -> Option<BTreeSet<String>>;

impl Writers {
    /// Adds a problem for each listed pattern that is probably meant for one of these entities.
    pub(crate) async fn find_misspellings(
        &self,
        served: &[Served],
        store: &Store,
        report: &mut Report,
    ) -> Result<(), Error> {
        let known = self.topics_with([]);
        let with_tenants = self.0.iter().filter(|entity| entity.has_tenant_topics());
        let tenant_topics = with_tenants.flat_map(|it| topic_patterns(it)).collect_vec();
        for Served { name, listed, .. } in served {
            let mut problems = self.former_topics(listed);
            let may_name_tenant = coverage(&tenant_topics);
            let unknown = listed.iter().filter(|it| !may_name_tenant(it));
            let suspects = unknown.filter_map(|it| Some((it, known.misspelling(it, listed)?)));
            for (pattern, problem) in suspects.collect_vec() {
                let topics = TopicFilter::including(vec![pattern.clone()]);
                if !has_had(store, &topics).await? {
                    problems.push(problem);
                    break;
                }
            }
            for problem in problems {
                let problem = about_subscription(name, &problem);
                report.add(Level::Silent(Finding::MisspelledTopic), problem);
            }
        }
        Ok(())
    }

    /// Adds a problem for each entity whose topics a subscription has only under another app.
    ///
    /// Another service can have an entity of the same name, which the fields of its events show. If
    /// they leave that open, a declared subscription must name the entity, and the outbox must
    /// never have had its current topics.
    pub(crate) async fn find_moves(
        &self,
        served: &[Served],
        store: &Store,
        fields_of: FieldsOf,
        report: &mut Report,
    ) -> Result<(), Error> {
        let movable = self
            .0
            .iter()
            .filter(|it| it.has_default_app && !it.computes_topics());
        let movable = movable.collect_vec();
        if movable.is_empty() {
            return Ok(());
        }
        let patterns = served.iter().flat_map(|it| &it.stored);
        let mut seen = BTreeSet::from_iter(patterns.map(ToString::to_string));
        seen.extend(Survey::Store(store).recent_topics().await?.into_keys());
        let apps = seen.iter().filter_map(|it| Some(it.split_once('.')?.0));
        for (app, entity) in BTreeSet::from_iter(apps)
            .into_iter()
            .cartesian_product(movable)
        {
            let label = format!("{app}.{}", entity.name);
            let [(start, _), (own, _)] =
                [&label, &entity.label].map(|it| topic_parts(entity, it, ""));
            let is_declared =
                |it: &&AnyEntity| it.labels().any(|it| it.eq_ignore_ascii_case(&label));
            let next = seen.range::<String, _>(&start..).next();
            let is_seen =
                start.len() > app.len() + 1 && next.is_some_and(|it| it.starts_with(&start));
            if !is_seen || start == own || self.0.iter().any(is_declared) {
                continue;
            }
            let names_it = |it: &Served| {
                it.is_declared
                    && it
                        .stored
                        .iter()
                        .any(|it| it.to_string().starts_with(&start))
            };
            let is_named = served.iter().any(names_it);
            let [topics, own] =
                [start, own].map(|it| TopicFilter::including(vec![TopicPattern::Prefix(it)]));
            let is_affected = |it: &&Served| {
                !it.is_foreign && topics.overlaps(&it.stored) && !own.overlaps(&it.stored)
            };
            let Some(Served { name, .. }) = served.iter().find(is_affected) else {
                continue;
            };
            let payloads = store.newest_payloads(&topics).await?;
            let fields = payloads.iter().find_map(|it| fields_of(it.as_str()));
            let own_fields =
                BTreeSet::from_iter(entity.image_columns().map(|it| it.field.to_owned()));
            let has_moved = match fields {
                Some(fields) if fields == own_fields => true,
                Some(fields) if !fields.is_subset(&own_fields) => false,
                _ => is_named && !has_had(store, &own).await?,
            };
            if has_moved {
                let problem = about_subscription(name, &moved(entity, app, &label));
                report.add(Level::Silent(Finding::ChangedApp), problem);
            }
        }
        Ok(())
    }
}

/// Returns whether the outbox has an event of `topics`, or has deleted one.
async fn has_had(store: &Store, topics: &TopicFilter) -> Result<bool, Error> {
    Ok(store.horizon_of_topics(topics).await?.is_some()
        || !store.newest_payloads(topics).await?.is_empty())
}

fn moved(entity: &AnyEntity, app: &str, label: &str) -> String {
    format!(
        "it has the topics of `{label}`, but the entity of `{}` is now `{}`, after its Cargo \
         package; in `#[hare(capture(...))]`, keep the label with `app = \"{app}\"`, or change it \
         with `renamed_from(\"{label}\")`; if `{label}` is another service's, set `app = \"{}\"`",
        entity.table, entity.label, entity.app
    )
}
