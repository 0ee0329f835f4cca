//! Writes a row's tenant into a topic, and reads it back.
//!
//! Invariant: an event with a tenant's topic contains only rows of that tenant. Different tenants
//! have different topics, and the tenant is a [fixed column](AnyEntity::fixed_columns).
//! `engine/single_statement/key_text.rs` builds the same topics in SQL. Tested in
//! `tests/capture/tenants.rs` and `tests/triggers/tenant_topics.rs`.

use std::any::type_name;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use sea_orm::Value;
use sea_orm::sea_query::ValueType;

use crate::capture::data::{AnyEntity, Column, RowChange, value_from_json};
use crate::error::Error;
use crate::json::write_string;

/// The *segment* of a row whose tenant is NULL. No tenant has it, because `~` is encoded.
pub(crate) const NO_TENANT: &str = "~none";

/// Returns the text of `{tenant}`, which contains no separator and no wildcard. `tenant` is the
/// value's text, or `None` for NULL.
pub(crate) fn segment(tenant: Option<&str>) -> String {
    const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');
    tenant.map_or_else(
        || NO_TENANT.to_owned(),
        |text| utf8_percent_encode(text, ENCODED).to_string(),
    )
}

/// Returns true if no segment contains `character`.
pub(crate) fn is_separator(character: char) -> bool {
    !character.is_ascii_alphanumeric() && !"-_%~".contains(character)
}

/// Returns the value of the tenant's `column` that `segment` stands for, if it fits the field.
pub(crate) fn parse_segment(column: &Column, segment: &str) -> Option<Value> {
    if segment == NO_TENANT {
        return value_from_json(column, "null", true);
    }
    let text = percent_decode_str(segment).decode_utf8().ok()?;
    let mut string = String::new();
    write_string(&mut string, &text);
    value_from_json(column, &string, false).or_else(|| value_from_json(column, &text, false))
}

/// Converts the tenant of a change of `entity` to the caller's type. `value` is `None` if the
/// change does not show its tenant.
pub(crate) fn typed_tenant<T: ValueType>(
    entity: &AnyEntity,
    value: Option<&Value>,
) -> Result<Option<T>, Error> {
    let what = || format!("read the tenant of a change of `{entity}`");
    match (entity.tenant(), value) {
        (None, _) => Ok(None),
        (_, Some(value)) if *value == value.as_null() => Ok(None),
        (Some(column), Some(value)) => T::try_from(value.clone()).map(Some).map_err(|_| {
            let (field, requested) = (column.field, type_name::<T>());
            Error::cannot(
                what(),
                format!("`{field}` is not a `{requested}`; use its type"),
            )
        }),
        (Some(_), None) => Err(Error::cannot(
            what(),
            "neither its topic nor its row has one; load the row by its key",
        )),
    }
}

impl RowChange<'_> {
    /// Returns the row's tenant, or `None` if the entity has none or the row was not read.
    pub(crate) fn tenant(&self) -> Option<Value> {
        Some(self.after.or(self.before)?.get(self.entity.tenant()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tenant_is_one_segment_that_no_other_tenant_has() {
        for (tenant, expected) in [
            ("-7", "-7"),
            ("Acme_1", "Acme_1"),
            ("a.b", "a%2Eb"),
            ("a%2Eb", "a%252Eb"),
            ("*?", "%2A%3F"),
            ("é ", "%C3%A9%20"),
            ("", ""),
            ("null", "null"),
            ("~none", "%7Enone"),
        ] {
            assert_eq!(segment(Some(tenant)), expected);
            assert!(!expected.contains(is_separator));
        }
        assert_eq!(segment(None), "~none");
    }
}
