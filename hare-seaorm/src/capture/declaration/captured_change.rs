//! The typed change that user code receives. It owns its rows, so it can be held across an await.

use sea_orm::prelude::DateTimeUtc;
use sea_orm::sea_query::{FromValueTuple, ValueType};
use sea_orm::{EntityTrait, PrimaryKeyTrait};

use super::CapturedEntity;
use crate::capture::data::any_model::EntityModel;
use crate::capture::data::key::value_tuple;
use crate::capture::data::typed_entity::{ChangeFacts, RowParts};
use crate::capture::data::{Operation, Row, RowChange, Snapshot};
use crate::capture::event::tenant::typed_tenant;
use crate::error::Error;
use crate::json::JsonText;

/// A change that a captured write made to one row.
///
/// The library passes it to the `topic_with`, `ordering_key_with`, `extend` and `extend_many`
/// functions, to a [`ChangeSink`](crate::capture::ChangeSink), and to
/// [`ProfileFunctions`](crate::capture::ProfileFunctions).
///
/// # Sensitive columns
///
/// [`before`](Self::before), [`after`](Self::after) and [`row`](Self::row) return complete models.
/// The `fields`, `exclude` and `sensitive` options apply only to the [`envelope`](Self::envelope),
/// so take care not to leak those columns from your own code.
pub struct CapturedChange<E: EntityTrait> {
    facts: ChangeFacts,
    before: Option<TypedRow<E>>,
    after: Option<TypedRow<E>>,
}

impl<E: CapturedEntity> CapturedChange<E> {
    /// Creates a change with clones of the before and the after image, which must be rows of `E`.
    pub(super) fn from_parts(
        facts: ChangeFacts,
        [before, after]: [Option<RowParts<'_>>; 2],
    ) -> Self {
        Self {
            facts,
            before: before.map(TypedRow::from_parts),
            after: after.map(TypedRow::from_parts),
        }
    }

    /// Converts this change back to a type-erased [`RowChange`].
    ///
    /// `before` and `after` are this change's rows, converted with [`TypedRow::to_row`]. The caller
    /// must own the converted rows, because a `RowChange` only borrows them. Pass `None` to render
    /// a template without columns.
    fn to_row_change<'r>(&self, before: Option<&'r Row>, after: Option<&'r Row>) -> RowChange<'r> {
        RowChange {
            entity: E::captured(),
            operation: self.facts.operation,
            key: self.facts.key.clone(),
            previous_key: self.facts.previous_key.clone(),
            changed: self.facts.changed.clone(),
            before,
            after,
            old_row: None,
            snapshot: self.facts.is_snapshot.then_some(&Snapshot {
                topic: None,
                recipient: None,
                skips_history: false,
            }),
        }
    }

    /// Returns the operation. A [snapshot](Self::is_snapshot) is reported as an insert.
    pub fn operation(&self) -> Operation {
        self.facts.operation
    }

    /// Returns `true` if a [`backfill`](crate::capture::backfill()) emitted this change for an
    /// existing row.
    pub fn is_snapshot(&self) -> bool {
        self.facts.is_snapshot
    }

    /// Returns the entity's label, such as `library.Loan`.
    pub fn label(&self) -> String {
        E::captured().label.clone()
    }

    /// Returns the row's primary key, as stored in the database.
    pub fn pk(&self) -> <E::PrimaryKey as PrimaryKeyTrait>::ValueType {
        // The values came from this entity's key columns, so the conversion does not panic.
        FromValueTuple::from_value_tuple(value_tuple(self.facts.key.to_vec()))
    }

    /// Returns the row's tenant, as in `change.tenant::<i32>()?`, with every `payload` option.
    ///
    /// Returns `None` if the entity has no tenant, or if the row's is NULL.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Unsupported`] if `T` is not the type of the field, without its `Option`.
    pub fn tenant<T: ValueType>(&self) -> Result<Option<T>, Error> {
        typed_tenant(E::captured(), self.facts.tenant.as_ref())
    }

    /// Returns the field names of the columns that an update set, including sensitive columns.
    ///
    /// Returns `None` for an insert, a delete or a snapshot.
    pub fn changed(&self) -> Option<&[&'static str]> {
        self.facts.changed.as_deref()
    }

    /// Returns the row before the change.
    ///
    /// The row is available for an update with `payload = "before_and_after"`. It is also available
    /// for a delete, unless the payload is `"keys"`.
    pub fn before(&self) -> Option<&E::Model> {
        self.before.as_ref().map(|row| &row.model)
    }

    /// Returns the row after an insert or update.
    ///
    /// Returns `None` for a delete, or if the payload is `"keys"`.
    pub fn after(&self) -> Option<&E::Model> {
        self.after.as_ref().map(|row| &row.model)
    }

    /// Returns the row after an insert or update, or before a delete.
    ///
    /// Returns `None` if the payload is `"keys"`.
    pub fn row(&self) -> Option<&E::Model> {
        self.after().or(self.before())
    }

    /// Returns the time of the write, according to the application's clock.
    ///
    /// The rows of one statement normally share a timestamp. The events of a large write are built
    /// in chunks, each of which has its own.
    pub fn occurred_at(&self) -> DateTimeUtc {
        self.facts.occurred_at
    }

    /// Returns the envelope, which is the JSON object that describes this change in an event.
    ///
    /// The result does not include the keys that `extend` adds, or the CloudEvent wrapper.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Validation`], naming the column, if a value cannot be serialised as JSON.
    pub fn envelope(&self) -> Result<JsonText, Error> {
        let before = self.before.as_ref().map(TypedRow::to_row);
        let after = self.after.as_ref().map(TypedRow::to_row);
        let change = self.to_row_change(before.as_ref(), after.as_ref());
        let text = change.envelope(self.facts.occurred_at)?;
        Ok(JsonText::from_trusted(text))
    }

    /// Returns the topic that the entity's template produces.
    ///
    /// Its `{operation}` is `inserted`, `updated`, `deleted` or `snapshot`, whereas
    /// [`operation`](Self::operation) reports a snapshot as an insert. A topic longer than 255
    /// characters is shortened, unless it has a tenant.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Validation`] if a tenant's topic is too long.
    pub fn templated_topic(&self) -> Result<String, Error> {
        let change = self.to_row_change(None, None);
        change.templated_topic(self.facts.tenant.as_ref())
    }

    /// Returns the ordering key that the entity's template produces.
    ///
    /// A key longer than 255 characters is shortened. Returns `None` if the entity is unordered.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Validation`] if the primary key cannot be formatted as text.
    pub fn templated_ordering_key(&self) -> Result<Option<String>, Error> {
        match &self.facts.column_key {
            Some(key) => Ok(Some(key.clone())),
            None => self.to_row_change(None, None).templated_ordering_key(),
        }
    }
}

/// Omits the primary key and the rows, so that column values do not end up in logs.
impl<E: EntityTrait> std::fmt::Debug for CapturedChange<E> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CapturedChange")
            .field("operation", &self.facts.operation)
            .field("changed", &self.facts.changed)
            .field("occurred_at", &self.facts.occurred_at)
            .finish_non_exhaustive()
    }
}

/// A model and the stored text of its JSON columns, by field name.
///
/// Unlike the type-erased [`Row`], this is `Sync` if the model is.
struct TypedRow<E: EntityTrait> {
    model: E::Model,
    documents: Vec<(&'static str, JsonText)>,
}

impl<E: CapturedEntity> TypedRow<E> {
    /// Clones the model and the JSON texts of `row`, which must belong to the entity `E`.
    fn from_parts(row: RowParts<'_>) -> Self {
        Self {
            model: EntityModel::<E>::downcast_ref(row.model).clone(),
            documents: row.documents.to_vec(),
        }
    }

    /// Clones the contents into a type-erased [`Row`].
    fn to_row(&self) -> Row {
        let model = Box::new(EntityModel::<E>(self.model.clone()));
        Row::new(E::captured(), model, self.documents.clone())
    }
}
