//! Decides by a stored event alone whether it belongs to a tenant.
//!
//! The header decides. Without one, the row in a change does, because the change may predate the
//! tenant's declaration or have a backfill's topic. The topic decides last.

use sea_orm::Value;
use serde_json::value::RawValue;
use uuid::Uuid;

use crate::capture::event::routing::tenant_in;
use crate::capture::{AnyEntity, Column, OPERATION_TEXTS, TenantTopics};
use crate::error::Error;
use crate::event::tenant::{
    self, NO_TENANT, from_segment, segment_after, segment_between, unpadded,
};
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
    namespaces: Vec<String>,
    /// The names of the tenant's field in any row, if the entities are unknown.
    pub(super) fields: Option<Vec<String>>,
    /// The form of all tenants, unless they are texts.
    form: Option<Form>,
}

#[derive(PartialEq)]
enum Form {
    Integer,
    Uuid,
}

fn form_of(text: &str) -> Option<Form> {
    let integer = text.parse::<i128>().map(|_| Form::Integer);
    (integer.ok()).or_else(|| Uuid::try_parse(text).ok().map(|_| Form::Uuid))
}

impl TenantSelector {
    pub(super) fn new(
        value: &Value,
        namespaces: &[String],
        fields: Option<Vec<String>>,
    ) -> Result<Self, Error> {
        let tenant = tenant::required(value)?;
        // The command line passes every tenant as a string.
        let is_text = matches!(value, Value::String(_)) && fields.is_none();
        let form = form_of(&tenant).filter(|_| !is_text);
        let mut patterns = Vec::new();
        for namespace in namespaces {
            let prefix = TenantTopics::new(namespace, tenant.as_str())?.prefix;
            let padded = format!("{}%20", prefix.trim_end_matches('.'));
            patterns.extend([prefix, padded].map(TopicPattern::Prefix));
        }
        let topics = TopicFilter::including(patterns);
        Ok(Self {
            search: TenantSearch { tenant, topics },
            namespaces: namespaces.to_vec(),
            fields,
            form,
        })
    }

    /// Returns `None` if `event`, which is `change` if it is one, names no tenant.
    pub(super) fn owner(&self, event: &StoredEvent, change: Option<&Change>) -> Option<Owner> {
        let topic = event.topic.as_deref().unwrap_or_default();
        let in_header = tenant::read(event.headers.as_str()).map(|it| self.compare(Some(&it)));
        let own = in_header.or_else(|| self.of_change(change?, topic));
        let segments = (self.namespaces.iter()).filter_map(|it| segment_after(topic, it));
        // A namespace can also have topics without a tenant, such as `public.invoice.paid`.
        let may_be_tenant =
            |it: &&str| self.form.is_none() || self.form == form_of(it) || *it == NO_TENANT;
        let owners = segments.filter(may_be_tenant).map(|it| self.of_segment(it));
        let owners = owners.filter(|it| *it != Owner::Other || change.is_none());
        owners.max().max(own)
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
        let of_value = |value: &RawValue| self.compare(plain_text(value).as_deref());
        // A row could change its tenant before that was declared.
        let images = images_of(change);
        let of_field = |name: &str| {
            let values = images.iter().filter_map(|image| image.get(name));
            values.map(|it| of_value(it)).max()
        };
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
            true => (change.pk.parse::<Box<RawValue>>().ok()).map(|it| of_value(&it)),
            false => of_field(column.field),
        };
        (in_row.filter(|_| column.json_with.is_none()))
            .or_else(|| Some(self.of_segment(tenant_in(entity, topic)?)))
            .or_else(by_default)
    }
}

/// Returns the row of `change` after and before it, and the fields of a composite key.
pub(super) fn images_of(change: &Change) -> [Image; 3] {
    let (after, before) = (change.after.as_ref(), change.before.as_ref());
    [after, before, Some(&change.pk)].map(parse_object)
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
