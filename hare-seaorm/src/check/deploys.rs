//! Compares the entities with stored events and subscriptions, to find unfinished renames and
//! misspelled topics. Relays and `hare-outbox check` share the latter with the startup check.
//!
//! Both are warnings. Only a running relay can finish a rename, and a stored subscription may
//! belong to a customer or another service. [`super::missed_topics`] has the problems.

use std::iter::zip;

use itertools::Itertools;

use super::causes::Case;
use super::checker::Checker;
use super::report::Level;
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::options::{Code, Piece};
use crate::capture::data::table_name::TableName;
use crate::capture::declaration::tenant::without_tenant;
use crate::capture::event::routing::{
    OPERATION_TEXTS, ROW_KEY, piece_text, tenant_in, topic_patterns, topics_for_label,
};
use crate::capture::schema::registry;
use crate::error::Error;
use crate::event::former_keys::FormerKeys;
use crate::event::subscription::{StoredSubscription, about_subscription};
use crate::event::tenant::NO_TENANT;
use crate::event::topics::spelling::KnownTopics;
use crate::event::topics::{TopicPattern, quote, quote_list};
use crate::logs::Chain;
use crate::store::check::survey::Survey;

/// An entity and one of its former labels.
type Rename = (&'static AnyEntity, &'static str);

/// The entities that write their events to one outbox.
pub(crate) struct Writers(pub(super) Vec<&'static AnyEntity>);

impl Writers {
    /// Selects them among all entities of this process.
    pub(crate) fn of(outbox: &TableName) -> Self {
        Self::among(registry::all(), outbox)
    }

    fn among(entities: impl Iterator<Item = &'static AnyEntity>, outbox: &TableName) -> Self {
        let writes =
            |entity: &&AnyEntity| entity.code != Code::Sink && entity.outbox.table == *outbox;
        Self(entities.filter(writes).collect())
    }

    /// Returns their topics, including those of former labels, together with `others`.
    pub(crate) fn topics_with(&self, others: impl IntoIterator<Item = String>) -> KnownTopics {
        let own = self.0.iter().flat_map(|entity| {
            let labels = entity.labels();
            labels.filter_map(|label| topics_for_label(entity, label, NO_TENANT))
        });
        KnownTopics::from_iter(own.flatten().chain(others))
    }

    /// Returns a message if one of a consumer's `patterns` is like `shop.invoice.updated`, although
    /// the entity's topics are like `shop.invoice.7.updated`, and it has none of those.
    pub(crate) fn missing_tenant(&self, patterns: &[TopicPattern]) -> Option<String> {
        let mut entities = self.0.iter().filter(|entity| entity.has_tenant_topics());
        entities.find_map(|entity| {
            let template = without_tenant(&entity.topic);
            let topics = OPERATION_TEXTS.map(|operation| {
                let text = |piece| piece_text(entity, &entity.label, operation, piece);
                TopicPattern::Name(template.iter().filter_map(text).collect())
            });
            let is_shared = |topic| {
                self.0
                    .iter()
                    .any(|it| !it.has_tenant_topics() && topic_patterns(it).contains(topic))
            };
            let named = (patterns.iter()).find(|it| topics.contains(it) && !is_shared(*it))?;
            let all = topic_patterns(entity).into_iter().next()?;
            let is_served = |pattern: &TopicPattern| match pattern {
                TopicPattern::Name(topic) => tenant_in(entity, topic).is_some(),
                TopicPattern::Prefix(_) => pattern.covers(&all) || all.covers(pattern),
            };
            (!patterns.iter().any(is_served)).then(|| {
                format!(
                    "no change of `{}` has the topic {}, because its topics contain a tenant; use \
                     {} for all tenants, or `tenant_topics` for one",
                    entity.label,
                    quote(&named.to_string()),
                    quote(&all.to_string())
                )
            })
        })
    }

    /// Returns a message if one of `patterns` has a tenant with padding, as topics of 0.2.0 do.
    fn padded_tenant(&self, patterns: &[TopicPattern]) -> Option<String> {
        let mut topics = patterns.iter().map(ToString::to_string);
        let padded = topics.find(|topic| {
            let mut tenants = self.0.iter().filter_map(|entity| tenant_in(entity, topic));
            topic.contains("%20") && tenants.any(|it| it.ends_with("%20"))
        })?;
        let padded = quote(&padded);
        Some(format!(
            "new changes lack the padding in {padded}; use the topics of the trimmed tenant"
        ))
    }

    /// Returns each former label whose undelivered events have other ordering keys than new events.
    /// It runs no query unless a rename has changed the keys.
    async fn pending_renames(&self, survey: Survey<'_>) -> Result<Vec<Rename>, Error> {
        let (renames, keys): (Vec<_>, Vec<_>) = self
            .renames()
            .filter_map(|(entity, label)| Some(((entity, label), keys_under(entity, label)?)))
            .unzip();
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        let found = survey.with_undelivered_events(&keys).await?;
        Ok(found.into_iter().map(|index| renames[index]).collect())
    }

    /// Returns a warning for each topic that a stored subscription probably misses by mistake.
    pub(crate) async fn topic_warnings(&self, survey: Survey<'_>) -> Result<Vec<String>, Error> {
        let set = survey.subscriptions().await?;
        if set.list.is_empty() {
            return Ok(Vec::new());
        }
        // A topic that a subscription names is no suggestion, because it may be another tenant's.
        let patterns = set.list.iter().flat_map(|stored| &stored.topics);
        let named = patterns
            .filter(|pattern| !pattern.is_every_topic())
            .collect_vec();
        let (taken, free): (Vec<_>, Vec<_>) = survey
            .recent_topics()
            .await?
            .into_keys()
            .partition(|topic| named.iter().any(|pattern| pattern.matches(topic)));
        let known = self.topics_with(free).accepting(taken);
        let warnings = set
            .list
            .iter()
            .flat_map(|stored| self.topic_mistakes(stored, &known));
        Ok(warnings.collect())
    }

    /// Like [`topic_warnings`](Self::topic_warnings), for one subscription.
    pub(crate) fn topic_mistakes(
        &self,
        stored: &StoredSubscription,
        known: &KnownTopics,
    ) -> Vec<String> {
        let mut mistakes = known.misspellings(&stored.topics);
        mistakes.extend(self.missing_tenant(&stored.topics));
        mistakes.extend(self.former_topics(&stored.topics));
        mistakes.extend(self.padded_tenant(&stored.topics));
        mistakes
            .iter()
            .map(|mistake| with_catch_up(stored, mistake))
            .collect()
    }

    /// Returns a message for each entity whose topics `patterns` have only under a former label.
    pub(super) fn former_topics(&self, patterns: &[TopicPattern]) -> Vec<String> {
        let has = |topic: &str| patterns.iter().any(|pattern| pattern.matches(topic));
        let (texts, mut mistakes) = (
            patterns.iter().map(ToString::to_string).collect_vec(),
            Vec::new(),
        );
        for (entity, label) in self.renames() {
            let topics = |label, tenant| {
                topics_for_label(entity, label, tenant)
                    .into_iter()
                    .flatten()
            };
            let tenants = texts.iter().filter_map(|it| tenant_in(entity, it));
            let missed = (tenants.chain([NO_TENANT]).unique())
                .flat_map(|tenant| zip(topics(label, tenant), topics(&entity.label, tenant)))
                .filter(|(former, current)| has(former) && !has(current))
                .map(|(_, current)| current)
                .dedup()
                .collect_vec();
            if !missed.is_empty() {
                let missed = quote_list(&missed);
                mistakes.push(format!(
                    "it has topics of the former label `{label}`, but not {missed}"
                ));
            }
        }
        mistakes
    }

    /// Returns the ordering keys that renames have changed.
    pub(crate) fn former_keys(&self) -> Vec<FormerKeys> {
        self.renames()
            .filter_map(|(entity, label)| keys_under(entity, label))
            .collect()
    }

    /// Returns each former label with its entity.
    fn renames(&self) -> impl Iterator<Item = Rename> {
        self.0.iter().flat_map(|&entity| {
            entity
                .former_labels
                .iter()
                .map(move |label| (entity, label.as_str()))
        })
    }
}

fn with_catch_up(stored: &StoredSubscription, mistake: &str) -> String {
    let fix =
        "after you add a topic, `hare-outbox subscriptions catch-up` queues its retained events";
    about_subscription(&stored.name, &format!("{mistake} ({fix})"))
}

fn rename_warning((entity, label): Rename) -> String {
    format!(
        "`{}` has undelivered events under its former label `{label}`, which new events of \
         the same rows can overtake because their ordering keys differ: keep the former \
         label with `name` and `app` in `#[hare(capture(...))]`, or deliver these events \
         before the new version writes; a backfill repairs a consumer's existing rows",
        entity.label
    )
}

/// Describes the entity's ordering keys under `label`, if they differ from its current ones.
fn keys_under(entity: &AnyEntity, label: &str) -> Option<FormerKeys> {
    let template = entity
        .ordering_key
        .as_deref()
        .filter(|_| entity.ordering_key_with.is_none())?;
    // An event has the row's own key if a column of the template is NULL.
    let may_be_null = entity.ordering_columns().any(|column| column.may_be_null);
    keys_of_template(entity, label, template)
        .or_else(|| keys_of_template(entity, label, &ROW_KEY).filter(|_| may_be_null))
}

fn keys_of_template(entity: &AnyEntity, label: &str, template: &[Piece]) -> Option<FormerKeys> {
    let parts = template.split(|piece| matches!(piece, Piece::PrimaryKey | Piece::Column(_)));
    parts.enumerate().find_map(|(index, part)| {
        let render = |label| -> String {
            part.iter()
                .filter_map(|piece| piece_text(entity, label, "", piece))
                .collect()
        };
        let (text, current) = (render(label), render(&entity.label));
        (text != current).then_some(FormerKeys {
            text,
            is_prefix: index == 0,
            current,
        })
    })
}

impl Checker<'_> {
    /// Adds the warnings for the outbox `table`, which must exist. A query that fails only causes a
    /// note, because an application that only writes events needs no access to subscriptions.
    pub(super) async fn check_deploys(
        &mut self,
        table: &TableName,
        entities: &[&'static AnyEntity],
    ) {
        let writers = Writers::among(entities.iter().copied(), table);
        if writers.0.is_empty() {
            return;
        }
        let names = self.names_of(table);
        let survey = Survey::Caller(self.conn, &names);
        let renames = writers.pending_renames(survey).await;
        let mistakes = if self.is_relay {
            Ok(Vec::new())
        } else {
            Writers::of(table).topic_warnings(survey).await
        };
        match renames {
            Ok(renames) => {
                for rename @ (entity, label) in renames {
                    let case = Case::of(&entity.label).part(label);
                    self.add_case(Level::Warning, "former label", case, rename_warning(rename));
                }
            }
            Err(error) => self.note_unchecked(table, "events under former labels", &error),
        }
        match mistakes {
            Ok(warnings) => {
                for warning in warnings {
                    self.add(Level::Warning, warning);
                }
            }
            Err(error) => self.note_unchecked(table, "misspelled topics", &error),
        }
    }

    fn note_unchecked(&mut self, table: &TableName, subject: &str, error: &Error) {
        let message = format!("`{table}` was not checked for {subject}: {}", Chain(error));
        self.add(Level::Note, message);
    }
}
