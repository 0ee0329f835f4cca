//! The topics of one tenant's custom events.
//!
//! Invariant: no topic or pattern of one tenant matches a topic of another in the same namespace.
//! Tested below.

use sea_orm::Value;

use super::tenant::{NO_TENANT, segment};
use crate::error::Error;
use crate::event::topics::{TopicPattern, quote};

/// The topics `{namespace}.{tenant}.{event type}` of one tenant's custom events.
///
/// Use it for the writer's topic and for the subscription's patterns, so that no customer can
/// select the events of another.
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
/// For captured changes, use [`tenant_topics`](crate::capture::tenant_topics).
#[doc(alias = "multi-tenant", alias = "event type")]
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TenantTopics {
    /// Ends with a dot.
    prefix: String,
}

impl TenantTopics {
    /// Creates the topics of `tenant`, which can be an integer, a UUID or a string.
    ///
    /// No other topic of the outbox should start with `namespace`. In the tenant, every character
    /// except ASCII letters, digits, `-` and `_` is percent-encoded.
    ///
    /// # Errors
    /// Returns [`Error::Validation`] if `tenant` is NULL, or if `namespace` is empty or contains
    /// `*` or `?`.
    pub fn new(namespace: &str, tenant: impl Into<Value>) -> Result<Self, Error> {
        require_name("namespace", namespace)?;
        match segment(&tenant.into())? {
            tenant if tenant == NO_TENANT => {
                Err(Error::validation("the tenant", "it is NULL; pass its id"))
            }
            tenant => Ok(Self {
                prefix: format!("{namespace}.{tenant}."),
            }),
        }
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
