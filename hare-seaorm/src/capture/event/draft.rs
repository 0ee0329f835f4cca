//! Builds the event for a change.

use sea_orm::prelude::DateTimeUtc;
use uuid::Uuid;

use super::cloud_events::CloudEvent;
use super::routing::tenant_position;
use crate::capture::data::{AnyChange, EnvelopeForm, RowChange};
use crate::error::Error;
use crate::event::tenant;
use crate::store::write::insert::NewEvent;

/// An event that the entity's `extend` function can still modify.
///
/// The payload is still the plain envelope, the JSON object that describes the change. If the
/// entity uses CloudEvents, [`finish`](Self::finish) adds the wrapper after `extend` has run. The
/// wrapper contains the envelope and the event id, and `extend` can change both.
#[derive(Debug)]
pub(crate) struct Draft {
    pub(crate) event: NewEvent,
    /// The wrapper's attributes, if the entity's payloads are CloudEvents.
    cloud_event: Option<CloudEvent>,
    /// The values of the tenant's headers. They are added last, because `extend` replaces the rest.
    tenant: Option<String>,
    tenant_position: Option<usize>,
}

impl Draft {
    /// Returns the final event, with its payload wrapped in a CloudEvent if the entity uses them.
    ///
    /// # Errors
    /// Returns [`Error::Validation`] if the CloudEvent exceeds the maximum JSON nesting depth.
    pub(crate) fn finish(mut self) -> Result<NewEvent, Error> {
        let (tenant, position) = (self.tenant.as_deref(), self.tenant_position);
        tenant::stamp(&mut self.event.headers, tenant, position);
        if let Some(cloud_event) = &self.cloud_event {
            cloud_event.wrap(&mut self.event)?;
        }
        Ok(self.event)
    }
}

impl RowChange<'_> {
    /// Builds the draft of this change's event. `headers` is the text of a JSON object.
    ///
    /// `captured_change` is the argument for the entity's topic and ordering key functions. If it
    /// is `None`, those functions are not called, and the entity's templates are rendered instead.
    ///
    /// # Errors
    /// Returns any error from the entity's functions. Returns [`Error::Validation`] if a function
    /// returns a topic or key that is empty or too long.
    ///
    /// A value that cannot be encoded as JSON also causes [`Error::Validation`]. That error names
    /// the column and never contains the value.
    pub(crate) fn draft(
        &self,
        occurred_at: DateTimeUtc,
        headers: &str,
        captured_change: Option<&AnyChange>,
    ) -> Result<Draft, Error> {
        let event = NewEvent {
            id: Uuid::now_v7(),
            topic: self.topic(captured_change)?,
            payload: self.envelope(occurred_at)?,
            headers: headers.to_owned(),
            ordering_key: self.ordering_key(captured_change)?,
            extra_values: self.outbox_values()?,
            ..NewEvent::default()
        };
        let cloud_event = match self.entity.envelope {
            EnvelopeForm::Plain => None,
            EnvelopeForm::CloudEvents => Some(CloudEvent {
                app: self.entity.app,
                name: &self.entity.name,
                subject: self.key_text()?,
                occurred_at,
            }),
        };
        let tenant = self.tenant().as_ref().map(tenant::of_column).transpose()?;
        let has_own_topic = self.snapshot.is_none_or(|it| it.topic.is_none());
        let tenant_position = (self.entity.has_tenant_topics() && has_own_topic)
            .then(|| tenant_position(self.entity, self.operation_text()));
        Ok(Draft {
            event,
            cloud_event,
            tenant: tenant.flatten(),
            tenant_position: tenant_position.flatten(),
        })
    }
}
