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
