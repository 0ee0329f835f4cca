//! Decides which stored events belong to a tenant.
//!
//! The topic identifies most of them. The row in the payload identifies the changes from before the
//! tenant was declared, and the snapshots of a backfill with its own topic.

use itertools::Itertools;
use serde_json::value::RawValue;

use crate::capture::event::tenant::segment;
use crate::capture::schema::tenant_topics::topics_of_tenant;
use crate::capture::{self, OPERATION_TEXTS, TableName, TenantTopics};
use crate::error::Error;
use crate::event::topics::{TopicFilter, TopicPattern};
use crate::handler::label::label_of;
use crate::history::change::Change;
use crate::history::change::image::parse_object;
use crate::store::history::{EventFilter, StoredEvent, TenantSearch};
use crate::store::sql::table::TableNames;

/// Selects the events of one tenant, by the entities of this program or by the names of fields.
pub(crate) struct TenantSelector {
    search: TenantSearch,
    /// Whether `search.fields` applies to every change, because the entities are unknown.
    is_for_any_entity: bool,
}

impl TenantSelector {
    /// Selects the custom events in `namespaces`, and the changes of this program's entities.
    pub(super) fn of_entities(tenant: String, namespaces: &[&str]) -> Result<Self, Error> {
        let entities = capture::all_captured().collect_vec();
        let mut fields = Vec::new();
        for entity in &entities {
            if let Some(column) = entity.tenant() {
                fields.extend(column.former_fields.iter().chain([&column.field]).copied());
                fields.extend((column.is_key && entity.key().len() == 1).then_some("pk"));
            }
        }
        if fields.is_empty() && namespaces.is_empty() {
            let reason = "no entity of this program has a tenant; mark its field with \
                          `#[hare(tenant)]`, or correct the profile's `TENANT`";
            return Err(Error::cannot("erase a tenant", reason));
        }
        let topics = topics_of_tenant(&entities, &tenant);
        Self::new(tenant, namespaces, &fields, topics, false)
    }

    /// Selects the custom events in `namespaces`, the changes with default tenant topics, and those
    /// that have the tenant in one of `fields`.
    #[cfg(feature = "dashboard")]
    pub(crate) fn of_fields(
        tenant: &str,
        namespaces: &[&str],
        fields: &[&str],
    ) -> Result<Self, Error> {
        Self::new(tenant.to_owned(), namespaces, fields, Vec::new(), true)
    }

    fn new(
        tenant: String,
        namespaces: &[&str],
        fields: &[&str],
        topics: Vec<String>,
        is_for_any_entity: bool,
    ) -> Result<Self, Error> {
        let mut patterns = Vec::from_iter(topics.into_iter().map(TopicPattern::Name));
        for namespace in namespaces {
            let prefix = TenantTopics::new(namespace, tenant.as_str())?.prefix;
            patterns.push(TopicPattern::Prefix(prefix));
        }
        let search = TenantSearch {
            topics: TopicFilter::including(patterns),
            infix: format!(".{}.", segment(Some(&tenant))),
            fields: fields.iter().unique().map(|it| (*it).to_owned()).collect(),
            tenant,
        };
        Ok(Self {
            search,
            is_for_any_entity,
        })
    }

    /// Returns searches that find each possible event of the tenant once. All events of the second
    /// one are the tenant's, because they have it in `column`.
    pub(super) fn searches(
        &self,
        names: &TableNames,
        column: Option<&str>,
    ) -> (EventFilter, Option<EventFilter>) {
        self.search.filters(names, column)
    }

    /// Returns true if the tenant is one of the dotted parts of `topic`.
    pub(super) fn is_mentioned_in(&self, topic: &str) -> bool {
        topic.contains(&self.search.infix)
    }

    pub(super) fn includes(&self, table: &TableName, topic: &str, event: StoredEvent) -> bool {
        if self.search.topics.includes(topic) {
            return true;
        }
        let label = label_of(event.payload.as_str()).unwrap_or_default();
        let Some(change) = Change::from_stored(table, event) else {
            return false;
        };
        let entity = change.entity().filter(|_| !self.is_for_any_entity);
        let column = entity.and_then(|entity| entity.tenant());
        if column.is_none() && !self.is_for_any_entity {
            return false;
        }
        // The entity may have had the default template when it wrote the event.
        let default_start = label.to_lowercase() + &self.search.infix;
        let operation = topic.strip_prefix(&default_start);
        if operation.is_some_and(|it| OPERATION_TEXTS.contains(&it)) {
            return true;
        }
        let fields = match entity.zip(column) {
            Some((entity, column)) if column.is_key && entity.key().len() == 1 => {
                return (change.pk.parse::<Box<RawValue>>()).is_ok_and(|pk| self.is_tenant(&pk));
            }
            Some((_, column)) if column.json_with.is_some() => return false,
            Some((_, column)) => vec![column.field],
            None => self.search.fields.iter().map(String::as_str).collect(),
        };
        let objects = [
            change.before.as_ref(),
            change.after.as_ref(),
            Some(&change.pk),
        ];
        objects.map(parse_object).iter().any(|object| {
            let mut values = fields.iter().filter_map(|field| object.get(*field));
            values.any(|value| self.is_tenant(value))
        })
    }

    fn is_tenant(&self, value: &RawValue) -> bool {
        match serde_json::from_str::<Option<String>>(value.get()) {
            Ok(text) => text.as_ref() == Some(&self.search.tenant),
            Err(_) => value.get() == self.search.tenant,
        }
    }
}
