//! Converts rows to bytes and back, so that a large write need not hold them in memory.
//!
//! The format is private to one [`RowPacker`]. A packed row is a sequence of fields, each with a
//! tag and a length: the index of its prototype, and then five fields for each column.
//!
//! Invariant: an unpacked row has exactly the values of the original. Each value is decoded once
//! while it is packed, and stays in memory if the result differs.

use sea_orm::Value;

use super::{Row, value_from_json, zero_dates};
use crate::capture::data::column::Column;
use crate::capture::data::key::Key;
use crate::capture::data::stored_form::{Conversion, StoredForm};
use crate::json::{JsonText, write_value};

/// A column's value, stored form, the form's conversion, document and compared document.
const FIELDS_PER_COLUMN: usize = 5;

const ABSENT: u8 = 0;
const TEXT: u8 = 1;
const BYTES: u8 = 2;
const INTEGER: u8 = 3;
const FLOAT: u8 = 4;
const NULL: u8 = 5;
/// The value in the JSON form of its column.
const JSON: u8 = 6;
/// An index into one of the packer's lists.
const INDEX: u8 = 7;

/// Packs and unpacks rows of any entities.
#[derive(Default)]
pub(crate) struct RowPacker {
    /// One row of each entity. A type-erased model can only be created by overwriting a clone.
    prototypes: Vec<Row>,
    /// The values that have no exact encoding.
    kept: Vec<Value>,
    /// The distinct conversions of the stored forms.
    conversions: Vec<Conversion>,
}

impl RowPacker {
    /// Packs `row`. Returns `None` if a field has a custom type that cannot be restored from its
    /// value.
    pub(crate) fn pack(&mut self, row: &Row) -> Option<Vec<u8>> {
        let is_same_entity = |other: &Row| other.entity.id == row.entity.id;
        let prototype = intern(&mut self.prototypes, row, is_same_entity);
        let mut out = Vec::new();
        write_field(&mut out, INDEX, &prototype.to_le_bytes())?;
        for column in row.entity.model_columns() {
            let value = row.get(column);
            let scratch = &mut self.prototypes[prototype];
            column.typed.set(&mut *scratch.model, value.clone()).ok()?;
            // A type such as `HashSet` serialises one value in several ways.
            if !matches!(value, Value::Json(_)) && scratch.get(column) != value {
                return None;
            }
            self.pack_value(&mut out, column, Some(value))?;
            self.pack_form(&mut out, column, row.stored_form(column))?;
            for text in [
                row.document(column.field),
                row.compared_document(column.field),
            ] {
                self.pack_value(&mut out, column, text.map(|text| text.as_str().into()))?;
            }
        }
        Some(out)
    }

    /// Restores a row. Returns `None` unless `bytes` came from this packer.
    pub(crate) fn unpack(&self, bytes: &[u8]) -> Option<Row> {
        self.unpack_columns(bytes, |_| true)
    }

    /// Like [`unpack`](Self::unpack), but decodes only the primary key.
    pub(crate) fn unpack_key(&self, bytes: &[u8]) -> Option<Key> {
        Some(self.unpack_columns(bytes, |column| column.is_key)?.key())
    }

    /// Restores the columns that are `wanted`. The others have the values of the prototype.
    fn unpack_columns(&self, mut bytes: &[u8], wanted: fn(&Column) -> bool) -> Option<Row> {
        let (_, prototype) = read_field(&mut bytes)?;
        let prototype = self.prototypes.get(read_index(prototype)?)?;
        let mut row = Row::new(prototype.entity, prototype.model.clone_box(), Vec::new());
        for column in prototype.entity.model_columns() {
            if !wanted(column) {
                (0..FIELDS_PER_COLUMN).try_for_each(|_| read_field(&mut bytes).map(drop))?;
                continue;
            }
            let next = |bytes: &mut &[u8]| match read_field(bytes)? {
                (ABSENT, _) => Some(None),
                (tag, content) => self.unpack_value(column, tag, content).map(Some),
            };
            column.typed.set(&mut *row.model, next(&mut bytes)??).ok()?;
            let (value, (_, index)) = (next(&mut bytes)?, read_field(&mut bytes)?);
            if let Some(value) = value {
                let conversion = read_index(index).and_then(|at| self.conversions.get(at).cloned());
                let form = StoredForm { value, conversion };
                row.stored_forms.push((column.name, form));
            }
            for documents in [&mut row.documents, &mut row.compared_documents] {
                if let Some(Value::String(Some(text))) = next(&mut bytes)? {
                    documents.push((column.field, JsonText::from_trusted(text)));
                }
            }
            if zero_dates::placeholder(column).is_some() && row.document(column.field).is_some() {
                row.zero_date_field.get_or_insert(column.field);
            }
        }
        Some(row)
    }

    fn pack_form(
        &mut self,
        out: &mut Vec<u8>,
        column: &Column,
        form: Option<StoredForm>,
    ) -> Option<()> {
        let (value, conversion) = form.map(|form| (form.value, form.conversion)).unzip();
        self.pack_value(out, column, value)?;
        let Some(conversion) = conversion.flatten() else {
            return write_field(out, ABSENT, &[]);
        };
        let index = intern(&mut self.conversions, &conversion, |it| *it == conversion);
        write_field(out, INDEX, &index.to_le_bytes())
    }

    fn pack_value(
        &mut self,
        out: &mut Vec<u8>,
        column: &Column,
        value: Option<Value>,
    ) -> Option<()> {
        match value {
            None => write_field(out, ABSENT, &[]),
            Some(Value::String(Some(text))) => write_field(out, TEXT, text.as_bytes()),
            Some(Value::Bytes(Some(bytes))) => write_field(out, BYTES, &bytes),
            Some(Value::BigInt(Some(number))) => write_field(out, INTEGER, &number.to_le_bytes()),
            Some(Value::Double(Some(number))) => write_field(out, FLOAT, &number.to_le_bytes()),
            Some(value) => {
                let tag = if value.is_some() { JSON } else { NULL };
                let mut json = String::new();
                let is_exact = write_value(&mut json, &value).is_ok()
                    && self
                        .unpack_value(column, tag, json.as_bytes())
                        .is_some_and(|decoded| is_identical(&decoded, &value));
                if is_exact {
                    return write_field(out, tag, json.as_bytes());
                }
                self.kept.push(value);
                write_field(out, INDEX, &(self.kept.len() - 1).to_le_bytes())
            }
        }
    }

    fn unpack_value(&self, column: &Column, tag: u8, content: &[u8]) -> Option<Value> {
        match tag {
            TEXT => Some(str::from_utf8(content).ok()?.into()),
            BYTES => Some(content.into()),
            INTEGER => Some(i64::from_le_bytes(content.try_into().ok()?).into()),
            FLOAT => Some(f64::from_le_bytes(content.try_into().ok()?).into()),
            NULL | JSON => value_from_json(column, str::from_utf8(content).ok()?, tag == NULL),
            _ => self.kept.get(read_index(content)?).cloned(),
        }
    }
}

/// Returns the index of the entry of `list` that `is_same` accepts. Adds `item` if there is none.
fn intern<T: Clone>(list: &mut Vec<T>, item: &T, is_same: impl Fn(&T) -> bool) -> usize {
    list.iter().position(is_same).unwrap_or_else(|| {
        list.push(item.clone());
        list.len() - 1
    })
}

/// Like `==`, which would ignore a decimal's scale and a timestamp's offset.
fn is_identical(left: &Value, right: &Value) -> bool {
    match left {
        Value::Bool(_)
        | Value::Int(_)
        | Value::Uuid(_)
        | Value::ChronoDateTime(_)
        | Value::ChronoDateTimeUtc(_) => left == right,
        _ => format!("{left:?}") == format!("{right:?}"),
    }
}

fn write_field(out: &mut Vec<u8>, tag: u8, content: &[u8]) -> Option<()> {
    out.push(tag);
    if tag != ABSENT {
        out.extend_from_slice(&u32::try_from(content.len()).ok()?.to_le_bytes());
        out.extend_from_slice(content);
    }
    Some(())
}

/// Removes the first field from `bytes`, and returns its tag and content.
fn read_field<'b>(bytes: &mut &'b [u8]) -> Option<(u8, &'b [u8])> {
    let tag = *bytes.split_off_first()?;
    if tag == ABSENT {
        return Some((tag, &[]));
    }
    let length = u32::from_le_bytes(bytes.split_off(..4)?.try_into().ok()?);
    Some((tag, bytes.split_off(..length as usize)?))
}

fn read_index(content: &[u8]) -> Option<usize> {
    content.try_into().ok().map(usize::from_le_bytes)
}
