//! Topics that contain a row's tenant, so that a subscription can select one tenant's events.
//!
//! Invariant: an event with a tenant's topic contains only rows of that tenant. Different tenants
//! have different topics, and an update is refused unless its old and new rows have the same
//! tenant. Tested in `tests/capture/tenants.rs`.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use sea_orm::{IdenStatic, ModelTrait, Value};

use super::CapturedEntity;
use super::captured_change::CapturedChange;
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::operation::Operation;
use crate::capture::data::options::Payload;
use crate::capture::event::envelope::SNAPSHOT;
use crate::capture::event::routing::{OPERATION_TEXTS, value_text};
use crate::error::Error;

/// The topic segment of a row whose tenant is NULL. No tenant has it, because `~` is escaped.
pub(super) const NO_TENANT: &str = "~none";

impl<E: CapturedEntity> CapturedChange<E> {
    /// Returns the topic `{app}.{model}.{tenant}.{operation}`, such as `shop.invoice.7.inserted`,
    /// where the tenant is the row's value in `column`. Return it from a `topic_with` function.
    ///
    /// ```
    /// mod invoice {
    ///     use hare_seaorm::capture::CapturedChange;
    ///     use hare_seaorm::{ChangeCapture, Error};
    ///     use sea_orm::entity::prelude::*;
    ///
    ///     #[sea_orm::model]
    ///     #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    ///     #[sea_orm(table_name = "invoice")]
    ///     #[hare(capture(app = "shop", payload = "before_and_after", topic_with = topic))]
    ///     pub struct Model {
    ///         #[sea_orm(primary_key)]
    ///         pub id: i32,
    ///         pub tenant_id: i32,
    ///     }
    ///
    ///     fn topic(change: &CapturedChange<Entity>) -> Result<String, Error> {
    ///         change.tenant_topic(Column::TenantId)
    ///     }
    /// }
    ///
    /// let topics = hare_seaorm::capture::tenant_topics::<invoice::Entity>(7)?;
    /// assert_eq!(topics[0], "shop.invoice.7.inserted");
    /// # Ok::<_, hare_seaorm::Error>(())
    /// ```
    ///
    /// [`tenant_topics`] returns the topics of one tenant, and `shop.invoice.*` matches those of
    /// all. In the tenant, every character except ASCII letters, digits, `-` and `_` is
    /// percent-encoded. A NULL becomes `~none`.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Validation`], which fails the write, in these cases:
    ///
    /// - An update changes the tenant. Its event would show one tenant the row of another.
    /// - The entity lacks `payload = "before_and_after"`, which is needed to detect that.
    /// - The column is `sensitive`.
    #[doc(alias = "multi-tenant", alias = "multi-tenancy")]
    pub fn tenant_topic(&self, column: E::Column) -> Result<String, Error> {
        let entity = E::captured();
        let field = tenant_field(entity, column.as_str())?;
        let change = TenantChange {
            operation: self.operation(),
            is_snapshot: self.is_snapshot(),
            before: self.before().map(|row| row.get(column)),
            after: self.after().map(|row| row.get(column)),
        };
        change.topic(entity, field)
    }
}

/// Returns the topics that [`CapturedChange::tenant_topic`] gives one tenant's rows of the entity
/// `E`: those of inserts, updates, deletes and snapshots.
///
/// Pass them to the tenant's subscription. They contain no wildcard, whatever `tenant` contains.
///
/// # Errors
///
/// Returns [`Error::Validation`] if `tenant` is NULL, or if the entity has no `topic_with`.
pub fn tenant_topics<E: CapturedEntity>(tenant: impl Into<Value>) -> Result<Vec<String>, Error> {
    topics_of_tenant(E::captured(), &tenant.into())
}

fn topics_of_tenant(entity: &AnyEntity, tenant: &Value) -> Result<Vec<String>, Error> {
    let invalid = |reason: &str| {
        Error::validation(format!("the tenant topics of `{}`", entity.label), reason)
    };
    if entity.topic_with.is_none() {
        return Err(invalid(
            "its topics contain no tenant; give it a `topic_with` function that returns \
             `change.tenant_topic(column)`",
        ));
    }
    let tenant = segment(tenant)?;
    if tenant == NO_TENANT {
        return Err(invalid("the tenant is NULL; pass a tenant's id"));
    }
    Ok(Vec::from(
        OPERATION_TEXTS.map(|operation| topic(entity, &tenant, operation)),
    ))
}

/// Returns the field of the tenant's column, or an error if the entity cannot have tenant topics.
fn tenant_field(entity: &AnyEntity, column: &str) -> Result<&'static str, Error> {
    let index = entity
        .model_indexes
        .iter()
        .find(|index| entity.columns[**index].name == column);
    let reason = match index {
        _ if entity.payload != Payload::BeforeAndAfter => {
            "`tenant_topic` needs the old row to detect a change of the tenant; add \
             `payload = \"before_and_after\"` to `#[hare(capture(...))]`"
                .to_owned()
        }
        None => format!("the tenant's column `{column}` has no field; add one to the model"),
        Some(index) if entity.sensitive_indexes.contains(index) => format!(
            "the tenant's column `{column}` is `sensitive`, and topics are logged; identify the \
             tenant by another column"
        ),
        Some(index) => return Ok(entity.columns[*index].field),
    };
    Err(refused(entity, reason))
}

/// A change, with only the tenant of each row.
struct TenantChange {
    operation: Operation,
    is_snapshot: bool,
    before: Option<Value>,
    after: Option<Value>,
}

impl TenantChange {
    fn topic(&self, entity: &AnyEntity, field: &str) -> Result<String, Error> {
        let before = self.before.as_ref().map(segment).transpose()?;
        let after = self.after.as_ref().map(segment).transpose()?;
        let tenant = match (self.operation, before, after) {
            (Operation::Insert, None, Some(tenant)) | (Operation::Delete, Some(tenant), None) => {
                tenant
            }
            (Operation::Update, Some(before), Some(after)) if before == after => after,
            (Operation::Update, Some(_), Some(_)) => {
                let reason = format!(
                    "it changes `{field}`, so its event would show one tenant the row of another; \
                     to move a row, delete it and insert it again in one transaction"
                );
                return Err(refused(entity, reason));
            }
            _ => {
                let reason = format!(
                    "the row could not be read, so its `{field}` is unknown; retry the write"
                );
                return Err(refused(entity, reason));
            }
        };
        let operation = if self.is_snapshot {
            SNAPSHOT
        } else {
            self.operation.past_tense()
        };
        Ok(topic(entity, &tenant, operation))
    }
}

fn refused(entity: &AnyEntity, reason: String) -> Error {
    Error::validation(format!("a write of `{}`", entity.label), reason)
}

fn topic(entity: &AnyEntity, tenant: &str, operation: &str) -> String {
    let (app, model) = (entity.app.to_lowercase(), entity.name.to_lowercase());
    format!("{app}.{model}.{tenant}.{operation}")
}

/// Formats a tenant as one segment of a topic, which contains no dot and no wildcard.
pub(super) fn segment(tenant: &Value) -> Result<String, Error> {
    if *tenant == tenant.as_null() {
        return Ok(NO_TENANT.to_owned());
    }
    const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');
    Ok(utf8_percent_encode(&value_text(tenant, "the tenant")?, ENCODED).to_string())
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[test]
    fn a_tenant_is_one_segment_that_no_other_tenant_has() {
        for (tenant, expected) in [
            (Value::from(7), "7"),
            (Value::from(-7_i64), "-7"),
            (Value::from("Acme_1"), "Acme_1"),
            (Value::from("a.b"), "a%2Eb"),
            (Value::from("a%2Eb"), "a%252Eb"),
            (Value::from("*?"), "%2A%3F"),
            (Value::from("é "), "%C3%A9%20"),
            (Value::from(""), ""),
            (Value::from("null"), "null"),
            (Value::from("~none"), "%7Enone"),
            (Value::from(None::<i32>), "~none"),
            (Value::from(None::<String>), "~none"),
            (
                Value::from(Uuid::from_u128(10)),
                "00000000-0000-0000-0000-00000000000a",
            ),
        ] {
            assert_eq!(segment(&tenant).unwrap(), expected);
        }
    }
}
