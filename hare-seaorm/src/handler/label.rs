//! Finds the entity and the tenant that an event belongs to, without decoding its rows.

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;

use crate::capture::schema::tenant_topics::find_segment;
use crate::event::{stored_tenant, tenant};
use crate::outbox::OutboxEvent;

/// The members that identify an envelope, or a CloudEvent that contains one.
#[derive(Deserialize)]
struct Members<'a> {
    model: Option<String>,
    operation: Option<IgnoredAny>,
    specversion: Option<IgnoredAny>,
    #[serde(borrow)]
    data: Option<&'a RawValue>,
}

/// Returns the entity label in a captured event's payload, or `None` for any other payload.
pub(crate) fn label_of(payload: &str) -> Option<String> {
    let mut members: Members<'_> = serde_json::from_str(payload).ok()?;
    if members.model.is_none() && members.specversion.is_some() {
        members = serde_json::from_str(members.data?.get()).ok()?;
    }
    members.operation.and(members.model)
}

/// Returns the tenant of `event`. A change of 0.2.0 has it only in its topic.
pub(crate) fn tenant_of(event: &impl OutboxEvent) -> Option<String> {
    stored_tenant(event).or_else(|| {
        let is_own = |label| label_of(event.payload().as_str()).as_deref() == Some(label);
        let (_, range) = find_segment(event.topic()).find(|(label, _)| is_own(*label))?;
        tenant::from_segment(&event.topic()[range])
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_envelope_has_a_label() {
        let envelope = r#"{"model":"a.Loan","operation":"insert","pk":7,"data":[1]}"#;
        let cloud_event = format!(r#"{{"specversion":"1.0","data":{envelope}}}"#);
        assert_eq!(label_of(envelope).as_deref(), Some("a.Loan"));
        assert_eq!(label_of(&cloud_event).as_deref(), Some("a.Loan"));
        for other in [r#"{"model":"a.Loan"}"#, r#"{"specversion":"1.0"}"#, "7"] {
            assert_eq!(label_of(other), None, "{other}");
        }
    }
}
