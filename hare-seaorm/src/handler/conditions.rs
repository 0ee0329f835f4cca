//! The conditions that select the changes for a handler.
//!
//! Invariant: a change is skipped or matched only if the event proves it. Otherwise the attempt
//! fails. Tested in `tests/it/subscriptions/handlers/conditions.rs`.
//!
//! A value that is only [near](Similarity::Near) does not match. It causes a warning instead of a
//! failure, because the row may really have another value.

use std::any::TypeId;
use std::sync::Arc;

use sea_orm::{ColumnTrait, ColumnType, Value};

use super::compare::{Similarity, compare};
use super::decode::{AsField, DEPLOY_WRITER, Envelope, Field, Image, erased, misfit, omission};
use crate::capture::{AnyEntity, Column, Operation, Payload};
use crate::logs::WarningLatch;

/// The arguments of a subscription's `on_insert`, `on_update`, `on_delete` and `when_becomes`.
///
/// A change must match one of the operations and one of the transitions. An empty list allows all.
#[derive(Clone, Default)]
pub(super) struct Conditions {
    pub(super) operations: Vec<Operation>,
    pub(super) transitions: Vec<Transition>,
}

/// Matches if a column has a value after the change, and did not have it before.
#[derive(Clone)]
pub(super) struct Transition {
    column: &'static str,
    column_type: TypeId,
    /// The column's SQL type, as the entity declares it.
    declared: ColumnType,
    value: Value,
    near_value_warning: Arc<WarningLatch>,
}

impl Transition {
    pub(super) fn new<C: ColumnTrait>(column: C, value: Value) -> Self {
        Self {
            column: column.as_str(),
            column_type: TypeId::of::<C>(),
            declared: column.def().get_column_type().clone(),
            value,
            near_value_warning: Arc::default(),
        }
    }
}

/// The entity whose changes a handler takes, without its Rust type.
#[derive(Debug, Clone, Copy)]
pub(super) struct Subject {
    pub(super) entity: &'static AnyEntity,
    /// The type of its `Column` enum.
    pub(super) column_type: TypeId,
    pub(super) as_field: AsField,
}

impl Subject {
    /// Returns the column of `transition`, and its value as the field holds it.
    fn resolve(&self, transition: &Transition) -> Result<(&'static Column, Value), String> {
        let name = transition.column;
        let problem = |reason: &str| format!("`when_becomes` cannot compare `{name}`: {reason}");
        let mut columns = self.entity.model_columns();
        let column = columns
            .find(|column| column.name == name && transition.column_type == self.column_type)
            .ok_or_else(|| problem("it is not a field of this entity; pass one of its columns"))?;
        if let Some(reason) = omission(self.entity, column) {
            return Err(problem(&format!("it {reason}; compare another column")));
        }
        let value = (self.as_field)(name, transition.value.clone()).ok_or_else(|| {
            problem("the value does not fit the field; pass exactly its type, such as `0_i64`")
        })?;
        Ok((column, value))
    }

    /// Returns the value of `column` in `image`, as the field holds it.
    fn read(&self, image: &Image<'_>, column: &Column) -> Result<Value, String> {
        match image.field(column)? {
            Field::Present(value) | Field::Missing(Some(value)) => {
                (self.as_field)(column.name, value).ok_or_else(|| misfit(column))
            }
            Field::Erased => Err(erased(column)),
            Field::Missing(None) => Err(format!(
                "it lacks the field `{}`, which `when_becomes` compares; add a `default_value` \
                 for it; {DEPLOY_WRITER}",
                column.field
            )),
        }
    }
}

impl Conditions {
    pub(super) fn is_empty(&self) -> bool {
        self.operations.is_empty() && self.transitions.is_empty()
    }

    fn allows(&self, operation: Operation) -> bool {
        self.operations.is_empty() || self.operations.contains(&operation)
    }

    /// Returns whether the change matches. There must be a condition. Decodes only the compared
    /// fields, and those of `before` only if `after` has the value.
    ///
    /// Passes the field to `report_near_value` when a transition first meets a near value.
    pub(super) fn matches(
        &self,
        subject: &Subject,
        mut envelope: Envelope<'_>,
        report_near_value: impl Fn(&str),
    ) -> Result<bool, String> {
        let operation = envelope.change.operation;
        if envelope.change.is_snapshot || !self.allows(operation) {
            return Ok(false);
        }
        if self.transitions.is_empty() {
            return Ok(true);
        }
        if operation == Operation::Delete {
            return Ok(false);
        }
        let after = envelope.take_after()?.ok_or_else(|| lacks_side("after"))?;
        let mut reached = Vec::new();
        for transition in &self.transitions {
            let (column, value) = subject.resolve(transition)?;
            let declared = Some(&transition.declared);
            match compare(&subject.read(&after, column)?, &value, declared) {
                Similarity::Equal => reached.push((column, value, declared)),
                Similarity::Near if transition.near_value_warning.allows() => {
                    report_near_value(column.field);
                }
                Similarity::Near | Similarity::Different => {}
            }
        }
        if reached.is_empty() || operation == Operation::Insert {
            return Ok(!reached.is_empty());
        }
        let before = envelope
            .take_before()?
            .ok_or_else(|| lacks_side("before"))?;
        for (column, value, declared) in reached {
            if compare(&subject.read(&before, column)?, &value, declared) != Similarity::Equal {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns a message for each condition that the entity's events cannot answer, or never match.
    pub(super) fn problems(&self, subject: &Subject) -> Vec<String> {
        let entity = subject.entity;
        let mut problems = Vec::new();
        for &operation in &self.operations {
            if !entity.operations.contains(operation) {
                problems.push(format!(
                    "`on_{operation}` never matches, because the entity does not capture this \
                     operation: add it to `operations`, or remove the condition"
                ));
            }
        }
        if self.transitions.is_empty() {
            return problems;
        }
        let gets = |operation| self.allows(operation) && entity.operations.contains(operation);
        if self.operations.contains(&Operation::Delete)
            || !gets(Operation::Insert) && !gets(Operation::Update)
        {
            problems.push(
                "`when_becomes` matches only inserts and updates, so the handler gets no delete: \
                 use another subscription for deletes"
                    .to_owned(),
            );
        }
        if !entity.has_images()
            || gets(Operation::Update) && entity.payload != Payload::BeforeAndAfter
        {
            problems.push(
                "`when_becomes` needs the row before and after an update: add \
                 `payload = \"before_and_after\"` to the entity's capture options"
                    .to_owned(),
            );
        } else {
            let resolved = self.transitions.iter().map(|own| subject.resolve(own));
            problems.extend(resolved.filter_map(Result::err));
        }
        if self.allows(Operation::Update) {
            let missed = |own| missed_updates(entity, own);
            problems.extend(self.transitions.iter().filter_map(missed));
        }
        problems
    }
}

/// Returns a message if an update can make `transition` without writing an event.
fn missed_updates(entity: &AnyEntity, transition: &Transition) -> Option<String> {
    let name = transition.column;
    let is_compared = entity.compared_columns().any(|column| column.name == name);
    let fix = if !entity.operations.contains(Operation::Update) {
        "the entity does not capture updates: add `update` to `operations`, or call `on_insert`"
    } else if entity.skips_unchanged() && !is_compared {
        "`skip_unchanged` ignores the column: remove it from `ignore`"
    } else {
        return None;
    };
    Some(format!(
        "`when_becomes` would miss updates of `{name}`, because {fix}"
    ))
}

fn lacks_side(side: &str) -> String {
    format!(
        "`when_becomes` needs its `{side}` row, but it was erased or written without \
         `payload = \"before_and_after\"`; handle it with a version that lacks the condition, or \
         dead-letter it"
    )
}
