//! A row of a captured entity: its model, plus the values that a model cannot represent exactly.
//!
//! A model parses a JSON column, which limits the document's numbers to 64 bits. An event must
//! contain every digit that the database stores, so a [`Row`] also keeps the original text of such
//! columns. It also keeps the text of MySQL's [zero dates](zero_dates), such as `0000-00-00`. No
//! Rust date type can hold a zero date, so the model gets a placeholder date.

mod from_json;
mod packed;
mod zero_dates;

use derive_where::derive_where;
use itertools::Itertools;
use sea_orm::sea_query::{ArrayType, ColumnType, Expr, Query, SelectStatement};
use sea_orm::{DbBackend, DbErr, EntityTrait, QueryResult, Value};

pub(crate) use self::from_json::{key_from_json, value_from_json};
pub(crate) use self::packed::RowPacker;
use super::any_entity::AnyEntity;
use super::any_model::{AnyModel, EntityModel};
use super::column::Column;
use super::key::Key;
use super::stored_form::StoredForm;
use super::table_name::with_alias;
use super::typed_entity::RowParts;
use crate::error::Error;
use crate::json::{JsonText, read_json_array, write_value};

/// A row of a captured entity. Its `Debug` output omits the values, to keep them out of logs.
#[derive(Clone)]
#[derive_where(Debug)]
#[derive_where(skip_inner)]
pub(crate) struct Row {
    pub(crate) entity: &'static AnyEntity,
    model: Box<dyn AnyModel>,
    /// Pairs of a field name and the JSON that events contain instead of the model's value. There
    /// is a pair for the stored text of each non-NULL column in [`json_columns`], and for each zero
    /// date.
    documents: Vec<(&'static str, JsonText)>,
    /// Pairs of a field name and its stored text, for the [`compared_json_columns`]. Events do not
    /// contain this text.
    compared_documents: Vec<(&'static str, JsonText)>,
    /// The first field for which the database has a zero date and the model has a placeholder.
    zero_date_field: Option<&'static str>,
    /// The stored forms, by column name. For a column without an entry, bind the model's value.
    stored_forms: Vec<(&'static str, StoredForm)>,
}

impl Row {
    /// Creates a row from a model and the stored text of its JSON columns.
    pub(crate) fn new(
        entity: &'static AnyEntity,
        model: Box<dyn AnyModel>,
        documents: Vec<(&'static str, JsonText)>,
    ) -> Self {
        Self {
            entity,
            model,
            documents,
            compared_documents: Vec::new(),
            zero_date_field: None,
            stored_forms: Vec::new(),
        }
    }

    /// Decodes a whole row from the result of [`select_rows`] or of a `RETURNING` clause.
    ///
    /// # Errors
    /// Fails if a column cannot be decoded, or if the primary key contains a zero date.
    pub(crate) fn read(entity: &'static AnyEntity, row: &QueryResult) -> Result<Self, DbErr> {
        let mut documents = read_documents(entity, row)?;
        let zero_dates = zero_dates::read(entity, row);
        zero_dates::reject_in_key(entity, &zero_dates)?;
        let zero_date_field = zero_dates.first().map(|(field, _)| *field);
        documents.extend(zero_dates);
        let model = entity.typed.read_model(row)?;
        let stored_forms = read_stored_forms(entity, row, &*model)?;
        Ok(Self {
            entity,
            model,
            documents,
            compared_documents: read_compared_documents(entity, row),
            zero_date_field,
            stored_forms,
        })
    }

    /// Borrows the model and the stored text of the JSON columns.
    pub(crate) fn parts(&self) -> RowParts<'_> {
        RowParts {
            model: &*self.model,
            documents: &self.documents,
        }
    }

    /// Returns a clone of the model's value for `column`.
    pub(crate) fn get(&self, column: &Column) -> Value {
        column.typed.get(&*self.model)
    }

    /// Like [`get`](Self::get), but fails if the column has a zero date, for which the model holds
    /// only a placeholder.
    pub(crate) fn checked_value(&self, column: &Column) -> Result<Value, Error> {
        if column.is_date && self.document(column.field).is_some() {
            self.reject_zero_date()?;
        }
        Ok(self.get(column))
    }

    /// Returns the primary key, including the stored forms of its values.
    pub(crate) fn key(&self) -> Key {
        let key: Key = self.entity.key().map(|column| self.get(column)).collect();
        let stored_forms = self.entity.key().map(|column| self.stored_form(column));
        key.with_stored_forms(stored_forms.collect())
    }

    /// Returns true if a column of the primary key has a stored form.
    pub(crate) fn has_stored_key(&self) -> bool {
        let mut names = self.stored_forms.iter().map(|(name, _)| *name);
        names.any(|name| self.entity.key().any(|column| column.name == name))
    }

    /// Returns the expression to compare `column` with in order to match this row, or `None` for
    /// NULL. It is only exact if the column is in the key, or
    /// [needs no selected form](Column::needs_selected_form).
    pub(crate) fn operand(&self, column: &Column) -> Option<Expr> {
        if let Some(form) = self.stored_form(column) {
            return Some(form.to_expr());
        }
        let value = self.get(column);
        (value != value.as_null()).then(|| column.value_expr(value))
    }

    fn stored_form(&self, column: &Column) -> Option<StoredForm> {
        named(&self.stored_forms, column.name).cloned()
    }

    /// Returns the stored text of a JSON column or a zero date, as JSON.
    ///
    /// Returns `None` if events should use the model's value for `field`.
    pub(crate) fn document(&self, field: &str) -> Option<&JsonText> {
        named(&self.documents, field)
    }

    /// Returns the stored text of one of the [`compared_json_columns`]. Returns `None` for SQL
    /// NULL, and can return it for the document `null`.
    pub(crate) fn compared_document(&self, field: &str) -> Option<&JsonText> {
        named(&self.compared_documents, field)
    }

    /// Returns true if a number in a JSON column has other digits in the model than in the
    /// database.
    pub(crate) fn model_has_other_digits(&self) -> bool {
        // The runs of digits are sorted, because a model can reorder the keys of an object.
        fn digits(json: &str) -> impl Iterator<Item = &str> {
            let runs = json.split(|character: char| !character.is_ascii_digit());
            runs.filter(|run| !run.is_empty()).sorted_unstable()
        }
        json_columns(self.entity).any(|column| {
            self.document(column.field).is_some_and(|stored| {
                let mut parsed = String::new();
                write_value(&mut parsed, &self.get(column)).is_ok()
                    && digits(&parsed).ne(digits(stored.as_str()))
            })
        })
    }

    /// Returns the typed model. `E` must be the row's entity.
    ///
    /// # Errors
    /// Returns [`Error::Unsupported`] if the row has a zero date.
    pub(crate) fn into_model<E: EntityTrait>(self) -> Result<E::Model, Error> {
        self.reject_zero_date()?;
        Ok(EntityModel::<E>::downcast(self.model))
    }

    /// Returns the row unchanged, or fails if it has a zero date. See
    /// [`reject_zero_date`](Self::reject_zero_date).
    pub(crate) fn checked(self) -> Result<Self, DbErr> {
        self.reject_zero_date()?;
        Ok(self)
    }

    /// Returns [`Error::Unsupported`] if the row has a zero date.
    ///
    /// The model of such a row contains a placeholder date, so it must not reach user code.
    pub(crate) fn reject_zero_date(&self) -> Result<(), Error> {
        let Some(field) = self.zero_date_field else {
            return Ok(());
        };
        let stored = self.document(field).map_or("", JsonText::as_str);
        let table = &self.entity.table.table;
        Err(Error::cannot(
            format!("load a row of the table `{table}` into a model"),
            format!(
                "the field `{field}` contains {stored}, which no Rust date type can hold; store a \
                 valid date or NULL, or write the row with `update_many` or `delete_many`"
            ),
        ))
    }
}

fn named<'a, T>(entries: &'a [(&str, T)], name: &str) -> Option<&'a T> {
    Some(&entries.iter().find(|entry| entry.0 == name)?.1)
}

/// Builds a `SELECT` on the entity's table, without a `WHERE` clause.
///
/// If `whole_row` is true, it selects everything that [`Row::read`] needs. Otherwise, it selects
/// only the primary key.
pub(crate) fn select_rows(
    entity: &AnyEntity,
    backend: DbBackend,
    whole_row: bool,
) -> SelectStatement {
    select_rows_as(entity, None, backend, whole_row)
}

/// Like [`select_rows`], with an optional alias for the table.
pub(crate) fn select_rows_as(
    entity: &AnyEntity,
    alias: Option<&str>,
    backend: DbBackend,
    whole_row: bool,
) -> SelectStatement {
    let mut select = Query::select()
        .from(with_alias(entity.table_ref.clone(), alias))
        .take();
    let replaces_zero_dates = whole_row && backend == DbBackend::MySql;
    for column in entity.columns_to_read(whole_row) {
        if replaces_zero_dates && let Some(placeholder) = zero_dates::placeholder(column) {
            let table = alias.unwrap_or(&entity.table.table);
            zero_dates::select_column(&mut select, table, column, placeholder);
        } else {
            select.expr_as(column.aliased_select_expr(alias), column.name);
        }
    }
    for (sql, name) in entity.key_forms(backend, |column| column.aliased_expr(alias)) {
        select.expr_as(Expr::cust(sql), name);
    }
    select
}

/// Returns the columns whose stored JSON text is copied into events or compared.
///
/// These are the `Json` and `Vec<Json>` fields, optional or not, that appear in an event's `before`
/// and `after` and have no `json_with` function, and those that `skip_unchanged` compares.
pub(crate) fn json_columns(entity: &AnyEntity) -> impl Iterator<Item = &Column> {
    let is_copied = move |column: &Column| {
        let mut image = entity.image_columns();
        column.json_with.is_none() && image.any(|other| other.name == column.name)
    };
    entity.model_columns().filter(move |column| {
        let is_document = column.kind.as_ref().is_some_and(|kind| kind.is_document);
        is_document && (is_copied(column) || entity.is_tracked(column))
    })
}

/// Returns the columns whose stored JSON text is only compared, by `skip_unchanged`.
///
/// Their fields have a custom type, such as a `FromJsonQueryResult` struct or a `Vec` of them. Such
/// a type can drop unknown keys, and can serialise one value in several ways, as a `HashSet` does.
fn compared_json_columns(entity: &AnyEntity) -> impl Iterator<Item = &Column> {
    entity.tracked_columns().filter(|column| {
        column.kind.as_ref().is_some_and(|kind| {
            let is_vector = matches!(kind.column, ColumnType::Vector(_));
            kind.element == ArrayType::Json && !kind.is_document && !is_vector
        })
    })
}

/// Returns the field name and stored text of each of the [`compared_json_columns`] that has one.
///
/// A custom type decodes its own column, which need not be readable as one JSON document. Such a
/// column is omitted, so it is compared by the model's value.
fn read_compared_documents(entity: &AnyEntity, row: &QueryResult) -> Vec<(&'static str, JsonText)> {
    compared_json_columns(entity)
        .filter_map(|column| {
            let text: Option<JsonText> = row.try_get("", column.name).ok()?;
            Some((column.field, text?))
        })
        .collect()
}

/// Returns the field name and stored text of each of the [`json_columns`] that is not NULL.
fn read_documents(
    entity: &AnyEntity,
    row: &QueryResult,
) -> Result<Vec<(&'static str, JsonText)>, DbErr> {
    let mut documents = Vec::new();
    for column in json_columns(entity) {
        let text = if column.kind.as_ref().is_some_and(|kind| kind.is_list) {
            read_json_array(row, column.name)
        } else {
            row.try_get::<Option<JsonText>>("", column.name)?
        };
        if let Some(text) = text {
            documents.push((column.field, text));
        }
    }
    Ok(documents)
}

/// Returns the name and stored form of each column that has one.
///
/// Columns outside the primary key are included, because a cascade finds child rows by the columns
/// that a foreign key references. JSON columns outside the primary key are skipped, because foreign
/// keys do not reference them.
fn read_stored_forms(
    entity: &AnyEntity,
    row: &QueryResult,
    model: &dyn AnyModel,
) -> Result<Vec<(&'static str, StoredForm)>, DbErr> {
    let is_document = |column: &Column| column.kind.as_ref().is_some_and(|kind| kind.is_document);
    entity
        .model_columns()
        .filter(|column| column.is_key || !is_document(column))
        .filter_map(|column| {
            let form = column.stored_form(row, || column.typed.get(model));
            Some(form.transpose()?.map(|form| (column.name, form)))
        })
        .collect()
}
