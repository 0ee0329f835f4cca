//! Plain data that the rest of `capture` works on: options, entities, columns, rows and changes.
//!
//! These types have no entity type parameter, so the code that uses them is compiled only once.

pub(crate) mod additions;
pub(crate) mod any_entity;
pub(crate) mod any_model;
pub(crate) mod any_outbox;
pub(crate) mod column;
pub(crate) mod coverage;
pub(crate) mod key;
pub(crate) mod operation;
pub(crate) mod operation_format;
pub(crate) mod options;
pub(crate) mod outbox_column;
pub(crate) mod row;
pub(crate) mod row_change;
pub(crate) mod stored_form;
pub(crate) mod table_name;
pub(crate) mod typed_entity;
pub(crate) mod value_kind;

pub(crate) use any_entity::AnyEntity;
pub(crate) use any_outbox::AnyOutbox;
pub(crate) use column::Column;
pub(crate) use key::Key;
pub(crate) use operation::{Operation, Operations};
pub(crate) use options::{Code, EnvelopeForm, OnPool, Payload, Piece, Strategy};
pub(crate) use row::{Row, json_columns, key_from_json, select_rows, value_from_json};
pub(crate) use row_change::{RowChange, Snapshot};
pub(crate) use stored_form::StoredForm;
pub(crate) use table_name::{TableName, same_name, table_ref, with_alias};
pub(crate) use typed_entity::AnyChange;
pub(crate) use value_kind::ValueKind;
