//! Selects the events for a handler of changes, by their label and the handler's conditions.

use std::any::TypeId;

use derive_where::derive_where;
use sea_orm::{ColumnTrait, Value};
use serde::de::IgnoredAny;

use super::conditions::{Conditions, Operand, Subject, Transition};
use super::decode::{DEPLOY_WRITER, as_field, has_label, omission, read_change, sink_problem};
use super::decoded_change::Rows;
use super::label::label_of;
use super::upcast::Upcasts;
use crate::capture::{AnyEntity, CapturedEntity, Operation, all_captured};
use crate::delivery::DeliveryError;
use crate::error::ConfigError;
use crate::inbox::change::ReceivedChange;
use crate::outbox::OutboxEvent;
use crate::outbox::topics::quote;

/// Decides whether a handler of one entity's changes gets an event, skips it or fails it. It is
/// public only because a sealed trait names it.
#[derive(Clone)]
#[derive_where(Debug)]
pub struct ChangeFilter {
    subject: Subject,
    rows: Rows,
    pub(super) skips_other_events: bool,
    /// The labels of other services, whose changes are skipped.
    pub(crate) skipped_labels: Vec<String>,
    #[derive_where(skip)]
    conditions: Conditions,
}

impl ChangeFilter {
    pub(super) fn new<E: CapturedEntity>(rows: Rows) -> Self {
        Self {
            subject: Subject {
                entity: E::captured(),
                column_type: TypeId::of::<E::Column>(),
                as_field: as_field::<E>,
            },
            rows,
            skips_other_events: false,
            skipped_labels: Vec::new(),
            conditions: Conditions::default(),
        }
    }

    pub(crate) fn on(&mut self, operation: Operation) {
        self.conditions.operations.push(operation);
    }

    pub(crate) fn when_becomes(&mut self, column: impl ColumnTrait, value: Value) {
        let transition = Transition::new(column, value);
        self.conditions.transitions.push(transition);
    }

    pub(crate) fn when_changed(&mut self, columns: impl IntoIterator<Item = impl ColumnTrait>) {
        let operands = columns.into_iter().map(Operand::of_when_changed);
        self.conditions.column_lists.push(operands.collect());
    }

    pub(crate) fn has_conditions(&self) -> bool {
        !self.conditions.is_empty()
    }

    pub(crate) fn entity(&self) -> &'static AnyEntity {
        self.subject.entity
    }

    /// Returns true if the handler gets `event`, and false if it skips it.
    pub(super) fn accepts(
        &self,
        event: &impl OutboxEvent,
        upcasts: &Upcasts,
    ) -> Result<bool, DeliveryError> {
        let label = label_of(event.payload().as_str());
        if !label
            .as_ref()
            .is_some_and(|label| has_label(self.entity(), label))
        {
            self.skip(event, label).map_err(DeliveryError::failed)?;
            return Ok(false);
        }
        if self.conditions.is_empty() {
            return Ok(true);
        }
        read_change(self.entity(), event, upcasts, |envelope| {
            self.conditions.matches(&self.subject, envelope)
        })
        .map_err(DeliveryError::failed)
    }

    /// Skips or fails an event that is not a change of the entity.
    fn skip(&self, event: &impl OutboxEvent, label: Option<String>) -> Result<(), String> {
        let own = &self.entity().label;
        if (label.as_ref()).is_some_and(|label| self.skipped_labels.contains(label)) {
            return Ok(());
        }
        // A custom event can have the members that `label_of` looks for.
        let unknown = label.filter(|label| {
            !all_captured().any(|entity| has_label(entity, label))
                && event
                    .payload()
                    .parse::<ReceivedChange<IgnoredAny>>()
                    .is_ok()
        });
        match unknown {
            Some(label) => Err(format!(
                "the event is a change of {}, which no entity of this process declares: if it \
                 belongs to `{own}`, add the label to `renamed_from`; {DEPLOY_WRITER}; if another \
                 service wrote it, pass the label to `skip_labels`",
                quote(&label),
            )),
            None if !self.skips_other_events => Err(format!(
                "the event is not a change of `{own}`: route its topic to another delivery, or \
                 call `skip_other_events`"
            )),
            None => Ok(()),
        }
    }

    /// Returns the reason why a `default_value` cannot be used, if there is one.
    fn default_problem(&self, name: &str, value: &Value) -> Option<String> {
        if (self.subject.as_field)(name, value.clone()).is_none() {
            return Some(format!(
                "the `default_value` for `{name}` fits no field of that name: pass a column of \
                 this entity and a value of exactly its type, such as `0_i64`"
            ));
        }
        let entity = self.entity();
        let column = entity.model_columns().find(|column| column.name == name)?;
        let reason = omission(entity, column).filter(|_| self.rows == Rows::ActiveModels)?;
        Some(format!(
            "the field `{}` {reason}, so it is always `NotSet`: remove its `default_value`",
            column.field
        ))
    }

    pub(super) fn check(&self, upcasts: &Upcasts) -> Result<(), ConfigError> {
        let (entity, label) = (self.entity(), &self.entity().label);
        let defaults = upcasts.defaults.iter();
        let declaration = sink_problem(entity).or_else(|| self.rows.problem(entity));
        let decoding = defaults
            .filter_map(|(name, value)| self.default_problem(name, value))
            .chain(declaration)
            .map(|problem| format!("cannot decode the changes of `{label}`: {problem}"));
        let conditions = self.conditions.problems(&self.subject).into_iter();
        let conditions =
            conditions.map(|problem| format!("cannot select the changes of `{label}`: {problem}"));
        ConfigError::check(decoding.chain(conditions))
    }
}
