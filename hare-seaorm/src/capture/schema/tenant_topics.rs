//! The topics of one tenant's changes and custom events.
//!
//! Invariant: no topic or pattern of one tenant matches a topic of another in the same namespace.
//! Tested below, and in `tests/capture/tenants.rs`.

use std::ops::Range;
use std::sync::LazyLock;

use itertools::Itertools;
use sea_orm::Value;

use super::registration;
use crate::capture::data::{AnyEntity, Code};
use crate::capture::declaration::CapturedEntity;
use crate::capture::event::routing::{OPERATION_TEXTS, topic_parts, topics_for_label};
use crate::error::Error;
use crate::event::tenant::{self, segment, segment_between};
use crate::event::topics::{TopicPattern, quote};

/// Returns the topics of one tenant's changes of the entity `E`: those of inserts, updates, deletes
/// and snapshots, also under its former labels.
///
/// Pass them to a subscription, a listener or a pull. They contain no wildcard, whatever `tenant`
/// contains.
///
/// ```
/// mod invoice {
///     use hare_seaorm::ChangeCapture;
///     use sea_orm::entity::prelude::*;
///
///     #[sea_orm::model]
///     #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
///     #[sea_orm(table_name = "invoice")]
///     #[hare(capture(app = "shop"))]
///     pub struct Model {
///         #[sea_orm(primary_key)]
///         pub id: i32,
///         #[hare(tenant)]
///         pub tenant_id: i32,
///     }
/// }
///
/// let topics = hare_seaorm::capture::tenant_topics::<invoice::Entity>(7)?;
/// assert_eq!(topics[0], "shop.invoice.7.inserted");
/// # Ok::<_, hare_seaorm::Error>(())
/// ```
///
/// # Errors
///
/// Returns [`Error::Validation`] if `tenant` is NULL or ends with a space, or if the entity's
/// topics have no `{tenant}`. Returns [`Error::Config`] if its capture options are invalid.
#[doc(alias = "multi-tenant", alias = "multi-tenancy")]
pub fn tenant_topics<E: CapturedEntity>(tenant: impl Into<Value>) -> Result<Vec<String>, Error> {
    let entity = E::captured();
    if let Some(error) = &entity.config_error {
        return Err(error.clone().into());
    }
    required_topics(&[entity], &tenant.into(), &format!("`{entity}`"))
}

/// Returns the [`tenant_topics`] of every entity of this program whose topics have `{tenant}`.
///
/// A subscription stores its topics, so set them again after you add or rename an entity.
///
/// # Errors
///
/// Returns [`Error::Validation`] if `tenant` is NULL or ends with a space, or if there is no such
/// entity.
pub fn all_tenant_topics(tenant: impl Into<Value>) -> Result<Vec<String>, Error> {
    let entities = registration::all().filter(|it| it.is_selected() && it.code != Code::Sink);
    let entities = entities.sorted_by_key(|entity| &entity.label).collect_vec();
    required_topics(&entities, &tenant.into(), "this program")
}

/// Fails if `entities` have no tenant topics, because a consumer without topics gets all events.
fn required_topics(
    entities: &[&AnyEntity],
    tenant: &Value,
    owner: &str,
) -> Result<Vec<String>, Error> {
    let topics = topics_of_tenant(entities, &tenant::required(tenant)?);
    if topics.is_empty() {
        return Err(Error::validation(
            format!("the tenant topics of {owner}"),
            "no topic contains a tenant; mark its field with `#[hare(tenant)]` or in the profile's \
             `TENANT`, and use no `topic_with` and no template without `{tenant}`",
        ));
    }
    Ok(topics)
}

/// Returns the topics that `entities` give the tenant with this text.
fn topics_of_tenant(entities: &[&AnyEntity], tenant: &str) -> Vec<String> {
    let (segment, mut topics) = (segment(Some(tenant)), Vec::new());
    // An invalid entity has no events, and its template may give it another tenant's topics.
    for entity in (entities.iter()).filter(|it| it.has_tenant_topics() && it.config_error.is_none())
    {
        let labels = entity.labels();
        topics.extend(labels.filter_map(|label| topics_for_label(entity, label, &segment)));
    }
    topics.into_iter().flatten().unique().collect()
}

/// Returns the label of each entity of this program that has `topic` for some tenant, and the place
/// of that tenant's segment.
pub(crate) fn find_segment(topic: &str) -> impl Iterator<Item = (&'static str, Range<usize>)> {
    static FORMS: LazyLock<Vec<(&str, String, String)>> = LazyLock::new(|| {
        let labels = registration::all().flat_map(|it| it.labels().map(move |label| (it, label)));
        let form = |((entity, label), operation): ((_, &'static String), _)| {
            let (start, end) = topic_parts(entity, label, operation);
            Some((label.as_str(), start, end?))
        };
        let all = labels.cartesian_product(OPERATION_TEXTS);
        all.filter_map(form).collect()
    });
    FORMS.iter().filter_map(move |(label, start, end)| {
        let segment = segment_between(topic, start, end)?;
        Some((*label, start.len()..start.len() + segment.len()))
    })
}

/// The topics `{namespace}.{tenant}.{event type}` of one tenant's custom events.
///
/// Use it for a subscription's patterns, so that no customer can select the events of another. A
/// writer gets the same topics from [`{tenant}`](crate::OutboxMessage::tenant), as in
/// `public.{tenant}.invoice.paid`, which also sets the event's tenant.
///
/// ```
/// use hare_seaorm::TenantTopics;
///
/// let customer = TenantTopics::new("public", 7)?;
/// assert_eq!(customer.topic("invoice.paid")?, "public.7.invoice.paid");
/// assert_eq!(customer.patterns(["invoice.*"])?, ["public.7.invoice.*"]);
/// assert_eq!(customer.event_type("public.7.invoice.paid"), Some("invoice.paid"));
/// assert_eq!(customer.event_type("public.70.invoice.paid"), None);
/// # Ok::<_, hare_seaorm::Error>(())
/// ```
///
/// For captured changes, use [`tenant_topics`].
#[doc(alias = "multi-tenant", alias = "event type")]
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TenantTopics {
    /// Ends with a dot.
    pub(crate) prefix: String,
}

impl TenantTopics {
    /// Creates the topics of `tenant`, which can be an integer, a UUID or a string.
    ///
    /// No other topic of the outbox should start with `namespace`. In the tenant, every character
    /// except ASCII letters, digits, `-` and `_` is percent-encoded. An event with such a topic
    /// does not inherit another tenant from its request or its cause.
    ///
    /// # Errors
    /// Returns [`Error::Validation`] if `tenant` is NULL or ends with a space, or if `namespace` is
    /// empty or contains `*` or `?`.
    pub fn new(namespace: &str, tenant: impl Into<Value>) -> Result<Self, Error> {
        require_name("namespace", namespace)?;
        let tenant = segment(Some(&tenant::required(&tenant.into())?));
        tenant::NAMESPACES.lock().insert(namespace.to_owned());
        let prefix = format!("{namespace}.{tenant}.");
        Ok(Self { prefix })
    }

    /// Returns the topic of the tenant's events of one type, such as `invoice.paid`.
    ///
    /// # Errors
    /// Returns [`Error::Validation`] if `event_type` is empty or contains `*` or `?`.
    pub fn topic(&self, event_type: &str) -> Result<String, Error> {
        require_name("event type", event_type)?;
        Ok(format!("{}{event_type}", self.prefix))
    }

    /// Returns the patterns for a subscription to the tenant's events of some types. Each entry is
    /// a type, or a prefix followed by `*`. It can safely come from the customer.
    ///
    /// # Errors
    /// Returns [`Error::Validation`] if the list is empty, or if an entry is invalid, for example
    /// because it has a comma or surrounding whitespace.
    pub fn patterns<T: AsRef<str>>(
        &self,
        event_types: impl IntoIterator<Item = T>,
    ) -> Result<Vec<String>, Error> {
        let invalid = |reason: String| Error::validation("the list of event types", reason);
        let mut patterns = Vec::new();
        for text in event_types {
            let pattern = TopicPattern::parse(text.as_ref());
            let pattern = pattern.map_err(|problem| invalid(format!("it {problem}")))?;
            patterns.push(format!("{}{pattern}", self.prefix));
        }
        if patterns.is_empty() {
            return Err(invalid(
                "it is empty; select a type, or `*` for all".to_owned(),
            ));
        }
        Ok(patterns)
    }

    /// Returns the event type in `topic`, or `None` if that is not a topic of this tenant.
    pub fn event_type<'t>(&self, topic: &'t str) -> Option<&'t str> {
        topic.strip_prefix(&self.prefix)
    }
}

fn require_name(what: &str, text: &str) -> Result<(), Error> {
    match TopicPattern::parse_stored(text) {
        Ok(TopicPattern::Name(_)) => Ok(()),
        _ => Err(Error::validation(
            format!("the {what} {}", quote(text)),
            "it is empty or contains `*` or `?`; use a plain name",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_pattern_selects_the_topic_of_another_tenant() {
        let tenants = ["1", "10", "1.invoice", "1*", "*", "", "%31", "?"]
            .map(|tenant| TenantTopics::new("public", tenant).unwrap());
        for own in &tenants {
            let pattern = TopicPattern::parse(&own.patterns(["*"]).unwrap()[0]).unwrap();
            for other in &tenants {
                let topic = other.topic("invoice.paid").unwrap();
                assert_eq!(pattern.matches(&topic), own == other, "{pattern}: {topic}");
                assert_eq!(own.event_type(&topic).is_some(), own == other);
            }
        }
    }

    #[test]
    fn invalid_parts_are_refused() {
        assert!(TenantTopics::new("public", None::<i32>).is_err());
        let tenant = TenantTopics::new("public", 7).unwrap();
        assert!(tenant.patterns([""; 0]).is_err());
        for text in ["", "*.paid", "paid?"] {
            assert!(tenant.patterns([text]).is_err(), "{text}");
        }
        for text in ["", "invoice.*"] {
            assert!(TenantTopics::new(text, 7).is_err(), "{text}");
            let error = tenant.topic(text).unwrap_err().to_string();
            assert!(error.contains("use a plain name"), "{error}");
        }
    }
}
