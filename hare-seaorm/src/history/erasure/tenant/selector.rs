//! Decides by a stored event alone whether it belongs to a tenant.
//!
//! The header decides. Without one, the row in a change does, because the change may predate the
//! tenant's declaration or have a backfill's topic. The topic decides last.

use serde_json::value::RawValue;

use crate::capture::event::routing::tenant_in;
use crate::capture::{AnyEntity, Column, OPERATION_TEXTS, TenantTopics};
use crate::error::Error;
use crate::event::tenant::{self, from_segment, segment_between, unpadded};
use crate::event::topics::{TopicFilter, TopicPattern};
use crate::history::change::Change;
use crate::history::change::image::{Image, parse_object};
use crate::store::history::{StoredEvent, TenantSearch};

/// The owner of an event. If its parts disagree, the greatest applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Owner {
    /// Another tenant, or the NULL of a row.
    Other,
    /// It may be the tenant, and nothing else can settle that.
    Doubtful,
    Tenant,
}

/// Selects the events of one tenant, by the entities of this program or by the names of fields.
pub(super) struct TenantSelector {
    pub(super) search: TenantSearch,
    /// Each ends with a dot.
    namespaces: Vec<String>,
    /// The names of the tenant's field in any row, if the entities are unknown.
    pub(super) fields: Option<Vec<String>>,
}

impl TenantSelector {
    pub(super) fn new(
        tenant: String,
        namespaces: &[String],
        fields: Option<Vec<String>>,
    ) -> Result<Self, Error> {
        let mut patterns = Vec::new();
        for namespace in namespaces {
            let prefix = TenantTopics::new(namespace, tenant.as_str())?.prefix;
            let padded = format!("{}%20", prefix.trim_end_matches('.'));
            patterns.extend([prefix, padded].map(TopicPattern::Prefix));
        }
        let topics = TopicFilter::including(patterns);
        Ok(Self {
            search: TenantSearch { tenant, topics },
            namespaces: namespaces.iter().map(|it| format!("{it}.")).collect(),
            fields,
        })
    }

    /// Returns `None` if `event`, which is `change` if it is one, names no tenant.
    pub(super) fn owner(&self, event: &StoredEvent, change: Option<&Change>) -> Option<Owner> {
        let topic = event.topic.as_deref().unwrap_or_default();
        let in_header = tenant::read(event.headers.as_str()).map(|it| self.compare(Some(&it)));
        let own = in_header.or_else(|| self.of_change(change?, topic));
        let in_namespace = self.namespaces.iter().filter_map(|namespace| {
            let (segment, _) = topic.strip_prefix(namespace)?.split_once('.')?;
            Some(self.of_segment(segment))
        });
        match (in_namespace.max(), own) {
            // One tenant's handler has written it for another.
            (Some(Owner::Other), Some(Owner::Tenant)) if change.is_none() => Some(Owner::Doubtful),
            (in_namespace, own) => in_namespace.max(own),
        }
    }

    /// Compares `other` with the tenant. `None` is NULL.
    pub(super) fn compare(&self, other: Option<&str>) -> Owner {
        let tenant = &self.search.tenant;
        match other.map(unpadded) {
            Some(other) if other == tenant => Owner::Tenant,
            Some(other) if other.to_lowercase() == tenant.to_lowercase() => Owner::Doubtful,
            _ => Owner::Other,
        }
    }

    pub(super) fn of_segment(&self, segment: &str) -> Owner {
        self.compare(from_segment(segment).as_deref())
    }

    fn of_change(&self, change: &Change, topic: &str) -> Option<Owner> {
        let members = members_of(change);
        let of_field = |name: &str| Some(self.compare(plain_text(members.get(name)?).as_deref()));
        // The entity may have had the default template when it wrote the event.
        let by_default = || {
            let start = format!("{}.", change.model.to_lowercase());
            let segment = |end| segment_between(topic, &start, &format!(".{end}"));
            Some(self.of_segment(OPERATION_TEXTS.into_iter().find_map(segment)?))
        };
        if let Some(fields) = &self.fields {
            // Without the entity, such a topic can also have a version in that place.
            let in_topic = || by_default().filter(|it| *it != Owner::Other);
            let in_row = fields.iter().filter_map(|name| of_field(name)).max();
            return in_row.or_else(in_topic);
        }
        let entity = change.entity()?;
        let column = tenant_of(entity)?;
        let in_row = match column.is_key && entity.key().len() == 1 {
            true => change.pk.parse::<Box<RawValue>>().ok(),
            false => members.get(column.field).cloned(),
        };
        (in_row.filter(|_| column.json_with.is_none()))
            .map(|value| self.compare(plain_text(&value).as_deref()))
            .or_else(|| Some(self.of_segment(tenant_in(entity, topic)?)))
            .or_else(by_default)
    }
}

/// Returns the fields of the row of `change`, including those of a composite key.
pub(super) fn members_of(change: &Change) -> Image {
    let objects = [
        change.before.as_ref(),
        change.after.as_ref(),
        Some(&change.pk),
    ];
    objects.into_iter().flat_map(parse_object).collect()
}

/// Returns the text that a JSON value has in a topic or an ordering key, or `None` for `null`.
pub(super) fn plain_text(value: &RawValue) -> Option<String> {
    serde_json::from_str(value.get()).unwrap_or_else(|_| Some(value.get().to_owned()))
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
