//! The conditions that select the changes for a handler.
//!
//! Invariant: a change is skipped or matched only if the event proves it. Otherwise the attempt
//! fails. Tested in `tests/subscriptions/handlers/conditions.rs`.

use std::any::TypeId;

use sea_orm::{ColumnTrait, ColumnType, Value};

use super::compare::{Similarity, compare};
use super::decode::{AsField, DEPLOY_WRITER, Envelope, Field, Image, erased, misfit, omission};
use crate::capture::{AnyEntity, Column, Operation, Payload};

/// The arguments of a subscription's conditions.
///
/// A change must match one of the operations and one of the transitions. An empty list allows all.
/// `when_changed` counts as an operation: the updates that change one of its columns.
#[derive(Clone, Default)]
pub(super) struct Conditions {
    pub(super) operations: Vec<Operation>,
    pub(super) transitions: Vec<Transition>,
    /// The columns of each `when_changed` call.
    pub(super) column_lists: Vec<Vec<Operand>>,
}

const WHEN_BECOMES: &str = "when_becomes";
const WHEN_CHANGED: &str = "when_changed";

const NEAR: &str = "the stored value differs only in padding or rounding; declare the field's real \
    `column_type`, such as `Char(Some(8))`, `Text` or `Decimal(Some((10, 2)))`, or pass the value \
    as it is stored; if it is really another value, convert it in `upcast`, or discard the event";

/// A column that a condition compares.
#[derive(Clone)]
pub(super) struct Operand {
    /// The name of the condition, for error messages.
    condition: &'static str,
    name: &'static str,
    column_type: TypeId,
    /// The column's SQL type, as the entity declares it.
    declared: ColumnType,
}

impl Operand {
    fn new<C: ColumnTrait>(condition: &'static str, column: C) -> Self {
        Self {
            condition,
            name: column.as_str(),
            column_type: TypeId::of::<C>(),
            declared: column.def().get_column_type().clone(),
        }
    }

    pub(super) fn of_when_changed(column: impl ColumnTrait) -> Self {
        Self::new(WHEN_CHANGED, column)
    }

    fn problem(&self, reason: &str) -> String {
        let (condition, name) = (self.condition, self.name);
        format!("`{condition}` cannot compare `{name}`: {reason}")
    }
}

/// Matches if a column has a value after the change, and did not have it before.
#[derive(Clone)]
pub(super) struct Transition {
    operand: Operand,
    value: Value,
}

impl Transition {
    pub(super) fn new(column: impl ColumnTrait, value: Value) -> Self {
        Self {
            operand: Operand::new(WHEN_BECOMES, column),
            value,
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
    /// Returns the column of `operand`, if the entity's events have its value.
    fn column(&self, operand: &Operand) -> Result<&'static Column, String> {
        let mut columns = self.entity.model_columns();
        let column = columns
            .find(|column| column.name == operand.name && operand.column_type == self.column_type)
            .ok_or_else(|| {
                operand.problem("it is not a field of this entity; pass one of its columns")
            })?;
        match omission(self.entity, column) {
            Some(reason) => Err(operand.problem(&format!("it {reason}; compare another column"))),
            None => Ok(column),
        }
    }

    /// Returns the value of `transition`, as the field holds it.
    fn resolve(&self, transition: &Transition) -> Result<Value, String> {
        let operand = &transition.operand;
        self.column(operand)?;
        (self.as_field)(operand.name, transition.value.clone()).ok_or_else(|| {
            operand
                .problem("the value does not fit the field; pass exactly its type, such as `0_i64`")
        })
    }

    /// Returns the value of `operand` in `image`, as the field holds it.
    fn read(&self, image: &Image<'_>, operand: &Operand) -> Result<Value, String> {
        let column = self.column(operand)?;
        match image.field(column)? {
            Field::Present(value) | Field::Missing(Some(value)) => {
                (self.as_field)(column.name, value).ok_or_else(|| misfit(column))
            }
            Field::Erased => Err(erased(column)),
            Field::Missing(None) => Err(format!(
                "it lacks the field `{}`, which `{}` compares; add a `default_value` for it; \
                 {DEPLOY_WRITER}",
                column.field, operand.condition
            )),
        }
    }

    /// Returns whether `operand` has another value than `value` in `image`.
    fn differs(&self, image: &Image<'_>, operand: &Operand, value: &Value) -> Result<bool, String> {
        let similarity = compare(&self.read(image, operand)?, value, Some(&operand.declared));
        Ok(similarity != Similarity::Equal)
    }
}

impl Conditions {
    pub(super) fn is_empty(&self) -> bool {
        self.operations.is_empty() && self.comparisons().next().is_none()
    }

    /// Returns the names of the conditions that compare values.
    fn comparisons(&self) -> impl Iterator<Item = &'static str> {
        let becomes = self.transitions.first().map(|_| WHEN_BECOMES);
        let changed = self.column_lists.first().map(|_| WHEN_CHANGED);
        becomes.into_iter().chain(changed)
    }

    fn allows(&self, operation: Operation) -> bool {
        self.operations.contains(&operation)
            || if self.column_lists.is_empty() {
                self.operations.is_empty()
            } else {
                operation == Operation::Update
            }
    }

    /// Returns whether the change matches. There must be a condition. Decodes only the compared
    /// fields, and those of `before` only if `after` can match.
    pub(super) fn matches(
        &self,
        subject: &Subject,
        mut envelope: Envelope<'_>,
    ) -> Result<bool, String> {
        let operation = envelope.change.operation;
        if envelope.change.is_snapshot || !self.allows(operation) {
            return Ok(false);
        }
        let applies = |name: &&str| *name == WHEN_BECOMES || operation == Operation::Update;
        let Some(condition) = self.comparisons().find(applies) else {
            return Ok(true);
        };
        if operation == Operation::Delete {
            return Ok(false);
        }
        let lacks = |side| lacks_side(condition, side);
        let after = envelope.take_after()?.ok_or_else(|| lacks("after"))?;
        let mut reached = Vec::new();
        for transition in &self.transitions {
            let (operand, value) = (&transition.operand, subject.resolve(transition)?);
            let stored = subject.read(&after, operand)?;
            match compare(&stored, &value, Some(&operand.declared)) {
                Similarity::Equal => reached.push((operand, stored, Ok(true))),
                Similarity::Near => reached.push((operand, stored, Err(operand.problem(NEAR)))),
                Similarity::Different => {}
            }
        }
        if !self.transitions.is_empty() && (reached.is_empty() || operation == Operation::Insert) {
            return any_true(reached.into_iter().map(|(.., outcome)| outcome));
        }
        let before = envelope.take_before()?.ok_or_else(|| lacks("before"))?;
        let transitions = reached.into_iter().map(|(operand, stored, outcome)| {
            Ok(subject.differs(&before, operand, &stored)? && outcome?)
        });
        // Both values are stored ones, so a near value is a change.
        let changes = self.column_lists.iter().flatten().map(|operand| {
            let new = subject.read(&after, operand)?;
            subject.differs(&before, operand, &new)
        });
        Ok((self.transitions.is_empty() || any_true(transitions)?)
            && (self.column_lists.is_empty() || any_true(changes)?))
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
        if self.column_lists.iter().any(Vec::is_empty) {
            problems.push(
                "`when_changed` has no column: pass at least one, or call `on_update` instead"
                    .to_owned(),
            );
        }
        let gets = |operation| self.allows(operation) && entity.operations.contains(operation);
        if !self.transitions.is_empty()
            && (self.operations.contains(&Operation::Delete)
                || !gets(Operation::Insert) && !gets(Operation::Update))
        {
            problems.push(
                "`when_becomes` matches only inserts and updates, so the handler gets no delete: \
                 use another subscription for deletes"
                    .to_owned(),
            );
        }
        let watched = self.column_lists.iter().flatten();
        if !entity.has_images()
            || gets(Operation::Update) && entity.payload != Payload::BeforeAndAfter
        {
            problems.extend(self.comparisons().map(|condition| {
                format!(
                    "`{condition}` needs the row before and after an update: add \
                     `payload = \"before_and_after\"` to the entity's capture options"
                )
            }));
        } else {
            let resolved = self.transitions.iter().map(|own| subject.resolve(own));
            problems.extend(resolved.filter_map(Result::err));
            problems.extend(watched.clone().filter_map(|own| subject.column(own).err()));
        }
        if self.allows(Operation::Update) {
            let operands = self.transitions.iter().map(|own| &own.operand);
            let missed = |own| missed_updates(entity, own);
            problems.extend(operands.chain(watched).filter_map(missed));
        }
        problems
    }
}

/// Returns true if one of the comparisons is true, even if another has failed.
fn any_true(comparisons: impl Iterator<Item = Result<bool, String>>) -> Result<bool, String> {
    let mut outcome = Ok(false);
    for comparison in comparisons {
        if comparison == Ok(true) {
            return comparison;
        }
        outcome = outcome.and(comparison);
    }
    outcome
}

/// Returns a message if an update can change `operand` without writing an event.
fn missed_updates(entity: &AnyEntity, operand: &Operand) -> Option<String> {
    let (condition, name) = (operand.condition, operand.name);
    let is_compared = entity.compared_columns().any(|column| column.name == name);
    let fix = if !entity.operations.contains(Operation::Update) {
        "the entity does not capture updates: add `update` to `operations`, or select only \
         inserts with `on_insert`, and without `when_changed`"
    } else if entity.ignored_columns().any(|column| column.name == name) {
        "the entity ignores the column: remove it from `ignore`, or compare another column"
    } else if entity.skips_unchanged() && !is_compared {
        "`skip_unchanged` ignores the column: remove it from `ignore`"
    } else {
        return None;
    };
    Some(format!(
        "`{condition}` would miss updates of `{name}`, because {fix}"
    ))
}

fn lacks_side(condition: &str, side: &str) -> String {
    format!(
        "`{condition}` needs its `{side}` row, but it was erased or written without \
         `payload = \"before_and_after\"`; handle it with a version that lacks the condition, or \
         dead-letter it"
    )
}
