//! Rejects the options that cannot be combined with `triggers`. The library checks profiles and
//! field types at run time, because a macro cannot see them.

use darling::error::Accumulator;

use super::columns::Column;
use crate::attributes::{ChangeHandler, OrderingKeySource, StructAttributes, TopicSource};
use crate::diagnostics::Report;

/// Reports each conflict at the `triggers` key. `selected` are the columns that events contain.
pub(super) fn check_conflicts(
    attributes: &StructAttributes,
    selected: &[Column],
    errors: &mut Accumulator,
) {
    let Some((true, span)) = attributes.triggers else {
        return;
    };
    let mut reject = |option: &str, reason: &str| {
        let message = format!("`triggers` cannot be combined with `{option}`, because {reason}");
        errors.report(span, message);
    };
    let has_json_with = selected.iter().any(|column| column.json_with.is_some());
    let functions = [
        attributes.handler.as_ref().map(|handler| match handler {
            ChangeHandler::Extend(_) => "extend",
            ChangeHandler::ExtendMany(_) => "extend_many",
            ChangeHandler::Sink(_) => "sink",
        }),
        matches!(attributes.topic, Some(TopicSource::Function(_))).then_some("topic_with"),
        matches!(
            attributes.ordering_key,
            Some(OrderingKeySource::Function(_))
        )
        .then_some("ordering_key_with"),
        has_json_with.then_some("json_with"),
    ];
    for option in functions.into_iter().flatten() {
        reject(
            option,
            "a trigger cannot call Rust code; remove one of them",
        );
    }
    if attributes.on_pool == Some("NonAtomic") {
        reject(
            "on_pool = \"non_atomic\"",
            "such writes would get two events; remove `on_pool`, and the triggers capture them",
        );
    }
}
