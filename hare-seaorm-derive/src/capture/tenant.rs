//! Checks `#[hare(tenant)]`. The library checks a profile's `TENANT`, the field's type and the
//! topic template at run time, because a macro cannot see all of them.

use darling::error::Accumulator;

use super::columns::Column;
use crate::attributes::{StructAttributes, TopicSource};
use crate::diagnostics::Report;
use crate::template::Piece;

/// Reports a second or `sensitive` tenant among `columns`, and a `{tenant}` without one.
pub(super) fn check(attributes: &StructAttributes, columns: &[Column], errors: &mut Accumulator) {
    let marked = columns.iter().filter_map(|it| Some((it, it.tenant?)));
    for (index, (column, span)) in marked.clone().enumerate() {
        let problem = match index {
            0 if !column.is_sensitive => continue,
            0 => "the tenant cannot be `sensitive`, because topics contain it; mark an id instead",
            _ => "an entity has only one tenant; remove `tenant` from one of the fields",
        };
        errors.report(span, problem);
    }
    if let Some(TopicSource::Template(template, span)) = &attributes.topic
        && template.contains(&Piece::Placeholder("Tenant"))
        && marked.count() == 0
        && attributes.profile.is_none()
    {
        let problem = "`{tenant}` needs a tenant; mark its field with `#[hare(tenant)]`";
        errors.report(*span, problem);
    }
}
