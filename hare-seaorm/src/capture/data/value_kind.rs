//! The type of a column's values, without the Rust type itself.

use std::any::TypeId;

use sea_orm::prelude::Json;
use sea_orm::sea_query::{ArrayType, ColumnType, ValueType};

/// Describes the type of a model's field.
///
/// The library uses this description where it needs the field's type but has no `Value` to inspect:
/// to build SQL that encodes a column as JSON, to decode that JSON, and to generate the schemas of
/// an event contract.
#[derive(Debug, Clone)]
pub struct ValueKind {
    /// SeaORM's type tag for the value, or for its elements if the value is an array.
    pub element: ArrayType,
    /// Whether the column is an SQL array.
    pub is_list: bool,
    /// Whether the field is a `Json` or `Vec<Json>`, optional or not. This is false for a custom
    /// type that is stored as JSON.
    pub is_document: bool,
    /// Whether the field is an `Option`.
    pub may_be_null: bool,
    /// The column type that SeaORM infers from the field's type.
    pub column: ColumnType,
    field_type: TypeId,
}

impl ValueKind {
    /// Returns true if the field is a `T` or an SQL array of `T`, optional or not. This is false
    /// for a custom type that wraps a `T`.
    pub(crate) fn holds<T: 'static>(&self) -> bool {
        let types = if self.is_list {
            [TypeId::of::<Vec<T>>(), TypeId::of::<Option<Vec<T>>>()]
        } else {
            [TypeId::of::<T>(), TypeId::of::<Option<T>>()]
        };
        types.contains(&self.field_type)
    }

    /// Returns true if the field's value is one integer.
    pub(crate) fn is_integer(&self) -> bool {
        use ArrayType::{
            BigInt, BigUnsigned, Int, SmallInt, SmallUnsigned, TinyInt, TinyUnsigned, Unsigned,
        };
        let is_signed = matches!(self.element, TinyInt | SmallInt | Int | BigInt);
        let is_unsigned = matches!(
            self.element,
            TinyUnsigned | SmallUnsigned | Unsigned | BigUnsigned
        );
        (is_signed || is_unsigned) && !self.is_list
    }

    /// Returns true if the field is an `Option` that is stored as a single JSON document. For such
    /// a field, `null` in an event can mean either SQL NULL or the JSON document `null`.
    ///
    /// Vectors are excluded, because their `element` is `Json` only as a stand-in.
    pub(crate) fn is_nullable_json(&self) -> bool {
        let is_vector = matches!(self.column, ColumnType::Vector(_));
        self.may_be_null && self.element == ArrayType::Json && !self.is_list && !is_vector
    }
}

/// Returns the description of the field type `T`.
pub fn value_kind<T: ValueType + 'static>() -> ValueKind {
    let document_types = [
        TypeId::of::<Json>(),
        TypeId::of::<Option<Json>>(),
        TypeId::of::<Vec<Json>>(),
        TypeId::of::<Option<Vec<Json>>>(),
    ];
    let column = T::column_type();
    ValueKind {
        // Use `Json` as a stand-in for a pgvector column. SeaORM has no `ArrayType` for vectors,
        // and `array_type` panics for them.
        element: match column {
            ColumnType::Vector(_) => ArrayType::Json,
            _ => T::array_type(),
        },
        is_list: matches!(column, ColumnType::Array(_)),
        is_document: document_types.contains(&TypeId::of::<T>()),
        may_be_null: T::is_option(),
        column,
        field_type: TypeId::of::<T>(),
    }
}

#[cfg(all(test, feature = "postgres-vector"))]
mod tests {
    use sea_orm::prelude::PgVector;

    use super::*;

    #[test]
    fn a_column_of_vectors_has_a_kind() {
        let kind = value_kind::<Option<PgVector>>();
        assert!(matches!(kind.column, ColumnType::Vector(_)));
        assert!(!kind.is_list && !kind.is_document && kind.may_be_null);
    }
}
