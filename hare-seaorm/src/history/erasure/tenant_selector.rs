//! Decides which stored events belong to a tenant.
//!
//! The row in a change decides, because the change may predate the tenant's declaration or have a
//! backfill's topic. If the row lacks the tenant, and for a custom event, the topic decides.

use itertools::Itertools;
use serde_json::value::RawValue;

use crate::capture::event::tenant::segment;
use crate::capture::schema::tenant_topics::topics_of_tenant;
use crate::capture::{self, AnyEntity, Column, OPERATION_TEXTS, TableName, TenantTopics};
use crate::error::Error;
use crate::event::topics::{TopicFilter, TopicPattern};
use crate::handler::label::label_of;
use crate::history::change::Change;
use crate::history::change::image::parse_object;
use crate::store::history::{StoredEvent, TenantSearch};

/// The member of a change that has the primary key.
const PK: &str = "pk";

/// The result of [`TenantSelector::owner`].
pub(super) enum Owner {
    Tenant,
    /// The event mentions the tenant's id, but no namespace or entity assigns it to the tenant.
    Doubtful,
    Other,
}

/// Selects the events of one tenant, by the entities of this program or by the names of fields.
pub(crate) struct TenantSelector {
    pub(super) search: TenantSearch,
    /// Whether `search.fields` applies to every change, because the entities are unknown.
    pub(super) is_for_any_entity: bool,
}

impl TenantSelector {
    /// Selects the custom events in `namespaces`, and the changes of this program's entities.
    pub(super) fn of_entities(tenant: String, namespaces: &[&str]) -> Result<Self, Error> {
        let entities = capture::all_captured().collect_vec();
        let mut fields = Vec::new();
        for entity in &entities {
            if let Some(column) = tenant_of(entity) {
                fields.push(member_name(entity, column));
                fields.extend(column.former_fields);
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

    pub(super) fn owner(&self, table: &TableName, topic: &str, event: StoredEvent) -> Owner {
        let patterns = self.search.topics.included.iter().flatten();
        let matching = patterns.filter(|it| it.matches(topic)).collect_vec();
        if (matching.iter()).any(|it| matches!(it, TopicPattern::Prefix(_))) {
            return Owner::Tenant;
        }
        let mut is_own = !matching.is_empty();
        let mut is_mentioned = topic.contains(&self.search.infix);
        // The entity may have had the default template when it wrote the event.
        let label = label_of(event.payload.as_str()).unwrap_or_default();
        let operation = topic.strip_prefix(&(label.to_lowercase() + &self.search.infix));
        if let Some(change) = Change::from_stored(table, event) {
            let declared = change
                .entity()
                .and_then(|entity| Some((entity, tenant_of(entity)?)));
            let fields = match declared.filter(|_| !self.is_for_any_entity) {
                Some((entity, column)) => vec![member_name(entity, column)],
                None => {
                    let all = self.search.fields.iter().map(String::as_str);
                    all.filter(|it| *it != PK).collect()
                }
            };
            let in_row = self.is_in_row(&change, &fields);
            is_mentioned |= in_row == Some(true);
            if declared.is_some() || self.is_for_any_entity {
                let is_masked = declared.is_some_and(|(_, column)| column.json_with.is_some());
                let by_topic = is_own || operation.is_some_and(|it| OPERATION_TEXTS.contains(&it));
                is_own = in_row.filter(|_| !is_masked).unwrap_or(by_topic);
            }
        }
        match (is_own, is_mentioned) {
            (true, _) => Owner::Tenant,
            (false, true) => Owner::Doubtful,
            (false, false) => Owner::Other,
        }
    }

    /// Returns whether one of `fields` has the tenant, or `None` if the change lacks them all.
    fn is_in_row(&self, change: &Change, fields: &[&str]) -> Option<bool> {
        let objects = change
            .before
            .iter()
            .chain(&change.after)
            .chain([&change.pk]);
        let members = objects.flat_map(|object| parse_object(Some(object)));
        let key = change.pk.parse::<Option<Box<RawValue>>>().ok().flatten();
        (members.chain(key.map(|key| (PK.to_owned(), key))))
            .filter(|(name, _)| fields.contains(&name.as_str()))
            .map(|(_, value)| self.is_tenant(&value))
            .max()
    }

    fn is_tenant(&self, value: &RawValue) -> bool {
        match serde_json::from_str::<Option<String>>(value.get()) {
            Ok(text) => text.as_ref() == Some(&self.search.tenant),
            Err(_) => value.get() == self.search.tenant,
        }
    }
}

/// Returns the entity's tenant, or else the column that it copies to its outbox's tenant.
pub(super) fn tenant_of(entity: &AnyEntity) -> Option<&Column> {
    entity.tenant().or_else(|| {
        let (name, _) = entity.outbox.tenant.as_ref()?;
        let copy = entity
            .outbox_columns()
            .find(|(target, _)| target.name == *name);
        Some(copy?.1)
    })
}

/// Returns the member of a change in which `column` is most certain to be.
fn member_name(entity: &AnyEntity, column: &Column) -> &'static str {
    if column.is_key && entity.key().len() == 1 {
        PK
    } else {
        column.field
    }
}
