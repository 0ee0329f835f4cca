//! A captured entity whose type is erased.
//!
//! The engine accesses entities only through [`AnyEntity`], so it is compiled once instead of once
//! per entity.

use std::any::TypeId;
use std::borrow::Cow;
use std::fmt;

use sea_orm::sea_query::{BinOper, Expr, ExprTrait, Query, ReturningClause, TableRef};
use sea_orm::{DbBackend, DbErr, QueryResult};

use super::any_outbox::AnyOutbox;
use super::column::Column;
use super::coverage::Coverage;
use super::key::Key;
use super::operation::{Operation, Operations};
use super::operation_format::OperationFormat;
use super::options::{Code, EnvelopeForm, OnPool, Payload, Piece, Strategy};
use super::outbox_column::OutboxColumn;
use super::table_name::TableName;
use super::typed_entity::{BeforeUndo, ChangeCallback, TypedEntity};
use crate::error::ConfigError;
use crate::sql::Fragment;

/// The table, columns and capture options of an entity, without its Rust type.
pub struct AnyEntity {
    pub(crate) id: TypeId,
    /// The module that declares the entity, such as `library::entity::loan`.
    pub(crate) module: &'static str,
    pub(crate) table: TableName,
    pub(crate) table_ref: TableRef,
    /// The outbox that stores the entity's events.
    pub(crate) outbox: AnyOutbox,
    /// The `hare_history` table, if it gets a copy of each event. `None` if events are not copied,
    /// or if `hare_history` is itself the entity's outbox.
    pub(crate) history: Option<AnyOutbox>,
    /// All columns, including any that the model has no field for.
    pub(crate) columns: Vec<Column>,
    /// The indexes in `columns` of the [primary key columns](Self::key).
    pub(crate) key_indexes: Vec<usize>,
    /// The indexes in `columns` of the [model columns](Self::model_columns).
    pub(crate) model_indexes: Vec<usize>,
    /// The indexes in `columns` of the [image columns](Self::image_columns).
    pub(crate) image_indexes: Vec<usize>,
    /// The indexes in `columns` of the columns that are marked `sensitive`.
    pub(crate) sensitive_indexes: Vec<usize>,
    /// The indexes in `columns` of the [compared columns](Self::compared_columns). `None` unless
    /// the entity sets `skip_unchanged`.
    pub(crate) compared_indexes: Option<Vec<usize>>,
    /// The indexes in `columns` of the [ordering columns](Self::ordering_columns).
    pub(crate) ordering_indexes: Vec<usize>,
    /// The index in `columns` of the [tenant](Self::tenant).
    pub(crate) tenant_index: Option<usize>,
    /// The outbox's custom columns that are copied from the row, sorted by name. Each has the index
    /// of its source in `columns`.
    pub(crate) copied_columns: Vec<(OutboxColumn, usize)>,
    /// Whether the primary key is declared as auto-increment.
    pub(crate) generates_keys: bool,

    /// The first part of the label, such as `library`.
    pub(crate) app: &'static str,
    /// Whether `app` is the name of the Cargo package, and changes if the entity moves.
    pub(crate) has_default_app: bool,
    /// The second part of the label, such as `Loan`.
    pub(crate) name: String,
    /// The name that identifies the entity in events, such as `library.Loan`.
    pub(crate) label: String,
    /// The labels that older events may have, such as `library.Lending`.
    pub(crate) former_labels: Vec<String>,
    /// The fields that older events may have and the entity no longer has.
    pub(crate) removed_fields: &'static [&'static str],
    /// The columns' former field names that only SeaORM's `renamed_from` implies.
    pub(crate) implied_fields: &'static [&'static str],
    pub(crate) payload: Payload,
    pub(crate) operations: Operations,
    pub(crate) coverage: Coverage,
    /// Whether the table is a built-in table or an outbox. The registry omits such an entity.
    pub(crate) is_library_table: bool,
    /// An error in the capture options that the derive could not detect at compile time.
    pub(crate) config_error: Option<ConfigError>,
    /// The topic template. It has no `{tenant}` unless the entity has a tenant.
    pub(crate) topic: Cow<'static, [Piece]>,
    /// The function that computes the topic. It takes precedence over the template.
    pub(crate) topic_with: Option<ChangeCallback<String>>,
    /// The ordering key template, or `None` for unordered events.
    pub(crate) ordering_key: Option<Cow<'static, [Piece]>>,
    /// The function that computes the ordering key. It takes precedence over the template.
    pub(crate) ordering_key_with: Option<ChangeCallback<Option<String>>>,
    /// Whether an update may change a row's primary key or ordering key.
    pub(crate) ordering_key_may_change: bool,
    pub(crate) before_undo: Option<BeforeUndo>,
    pub(crate) code: Code,
    pub(crate) envelope: EnvelopeForm,
    pub(crate) operation_format: OperationFormat,
    pub(crate) on_pool: OnPool,
    pub(crate) strategy: Strategy,
    /// Whether the entity sets `triggers` and captures an operation. They may not be installed.
    pub(crate) has_triggers: bool,

    /// The operations that need the entity's Rust type.
    pub(crate) typed: &'static dyn TypedEntity,
}

impl AnyEntity {
    /// Returns the tables that store the entity's events: the outbox, and then `hare_history` if it
    /// gets copies.
    pub(crate) fn outboxes(&self) -> impl Iterator<Item = &AnyOutbox> {
        std::iter::once(&self.outbox).chain(&self.history)
    }

    /// Returns false if the `ENTITIES` of its profile leaves the entity out.
    pub(crate) fn is_selected(&self) -> bool {
        self.coverage.profile.entities.contains(self.id)
    }

    /// Returns the current label, and then the former ones.
    pub(crate) fn labels(&self) -> impl Iterator<Item = &String> {
        std::iter::once(&self.label).chain(&self.former_labels)
    }

    /// Returns the primary key columns, in key order.
    pub(crate) fn key(&self) -> impl ExactSizeIterator<Item = &Column> + Clone {
        self.key_indexes.iter().map(|index| &self.columns[*index])
    }

    /// Returns the columns that the model has a field for, in field order.
    pub(crate) fn model_columns(&self) -> impl Iterator<Item = &Column> + Clone {
        self.model_indexes.iter().map(|index| &self.columns[*index])
    }

    /// Returns the columns of an event's *images*, the JSON of the row before and after the change.
    /// The columns are in output order.
    pub(crate) fn image_columns(&self) -> impl Iterator<Item = &Column> + Clone {
        self.image_indexes.iter().map(|index| &self.columns[*index])
    }

    /// Returns true if events contain rows, and not only their primary keys.
    pub(crate) fn has_images(&self) -> bool {
        self.payload != Payload::Keys
    }

    /// Returns true if the entity sets `triggers`, and the option has an effect on `backend`.
    pub(crate) fn uses_triggers(&self, backend: DbBackend) -> bool {
        self.has_triggers && backend == DbBackend::Postgres
    }

    /// Returns true if the entity sets `skip_unchanged`, or `ignore`, which implies it.
    pub(crate) fn skips_unchanged(&self) -> bool {
        self.compared_indexes.is_some()
    }

    /// Returns the columns of which an update must change one to get an event in the outbox. They
    /// include the primary key. Empty unless the entity sets `skip_unchanged`.
    pub(crate) fn compared_columns(&self) -> impl Iterator<Item = &Column> + Clone {
        let indexes = self.compared_indexes.as_deref().unwrap_or_default();
        indexes.iter().map(|index| &self.columns[*index])
    }

    /// Returns the columns of which an update must change one to get an event in any table. Empty
    /// unless the entity sets `skip_unchanged`.
    ///
    /// `hare_history` records a change of any model column that is not
    /// [ignored](Column::is_ignored), even one that events omit. An undo relies on that to detect a
    /// later write.
    pub(crate) fn tracked_columns(&self) -> impl Iterator<Item = &Column> + Clone {
        let indexes: &[usize] = match &self.compared_indexes {
            None => &[],
            Some(_) if self.history.is_some() => &self.model_indexes,
            Some(compared) => compared,
        };
        let columns = indexes.iter().map(|index| &self.columns[*index]);
        columns.filter(|column| !column.is_ignored)
    }

    /// Returns true if `column` is one of the [tracked columns](Self::tracked_columns).
    pub(crate) fn is_tracked(&self, column: &Column) -> bool {
        self.tracked_columns()
            .any(|tracked| tracked.name == column.name)
    }

    /// Returns the columns that the entity's `ignore(...)` lists.
    pub(crate) fn ignored_columns(&self) -> impl Iterator<Item = &Column> {
        self.model_columns().filter(|column| column.is_ignored)
    }

    /// Returns true if `skip_unchanged` or `ignore` lets `column` change without any event.
    pub(crate) fn may_change_unrecorded(&self, column: &Column) -> bool {
        self.skips_unchanged() && !self.is_tracked(column)
    }

    /// Returns each outbox column that is copied from the row, together with its source.
    pub(crate) fn outbox_columns(&self) -> impl Iterator<Item = (&OutboxColumn, &Column)> {
        self.copied_columns
            .iter()
            .map(|(column, source)| (column, &self.columns[*source]))
    }

    /// Returns the columns that the ordering key template names, in field order.
    pub(crate) fn ordering_columns(&self) -> impl Iterator<Item = &Column> + Clone {
        let indexes = self.ordering_indexes.iter();
        indexes.map(|index| &self.columns[*index])
    }

    /// Returns the column that holds a row's tenant.
    pub(crate) fn tenant(&self) -> Option<&Column> {
        self.tenant_index.map(|index| &self.columns[index])
    }

    /// Returns true if the topics contain the tenant.
    pub(crate) fn has_tenant_topics(&self) -> bool {
        self.topic.contains(&Piece::Tenant)
    }

    /// Returns true if a function chooses the topics. It must not change those of a tenant.
    pub(crate) fn computes_topics(&self) -> bool {
        self.topic_with.is_some() && !self.has_tenant_topics()
    }

    /// Returns the tenant and the other [ordering columns](Self::ordering_columns).
    pub(crate) fn routing_columns(&self) -> impl Iterator<Item = &Column> + Clone {
        let others = (self.ordering_columns()).filter(|it| Some(it.index) != self.tenant_index);
        self.tenant().into_iter().chain(others)
    }

    /// Returns true if the entity has [fixed columns](Self::fixed_columns).
    pub(crate) fn has_fixed_columns(&self) -> bool {
        self.fixed_columns().next().is_some()
    }

    /// Returns the columns that an update must not change, because the row would get another
    /// tenant or ordering key.
    pub(crate) fn fixed_columns(&self) -> impl Iterator<Item = &Column> + Clone {
        self.routing_columns().filter(|column| {
            let is_tenant = Some(column.index) == self.tenant_index;
            self.operations.any() && (is_tenant || !self.ordering_key_may_change)
        })
    }

    /// Returns true if an update must not change the primary key, whatever the ordering key is. A
    /// consumer's copy would keep the row under its old key. Only a write that assigns the key is
    /// checked, so that other updates need no old rows.
    pub(crate) fn has_fixed_key(&self) -> bool {
        !self.ordering_key_may_change && (self.operations.update || self.operations.delete)
    }

    /// Returns the primary key's columns if [they are fixed](Self::has_fixed_key), or else none.
    pub(crate) fn fixed_key(&self) -> impl Iterator<Item = &Column> + Clone {
        self.key().filter(|_| self.has_fixed_key())
    }

    /// Returns true if a row's ordering key may be that of another row, such as its parent.
    pub(crate) fn may_share_key(&self) -> bool {
        let named_keys = self.ordering_columns().filter(|it| it.is_key).count();
        let names_own_key = named_keys == self.key().len()
            || (self.ordering_key.as_deref()).is_none_or(|key| key.contains(&Piece::PrimaryKey));
        self.ordering_key_with.is_some() || !names_own_key
    }

    /// Returns true if the ordering key template has a column outside the primary key.
    pub(crate) fn template_needs_row(&self) -> bool {
        self.ordering_columns().any(|column| !column.is_key)
    }

    /// Returns true if a row's primary key is not enough to compute its ordering key.
    pub(crate) fn ordering_key_needs_row(&self) -> bool {
        self.ordering_key_with.is_some() || self.template_needs_row()
    }

    /// Returns true if the library must see the rows of `operation`: to emit their events, or to
    /// check their [fixed columns](Self::fixed_columns). After an unchecked update, a row's delete
    /// could overtake its insert.
    pub(crate) fn observes(&self, operation: Operation) -> bool {
        self.operations.contains(operation)
            || (operation == Operation::Update && self.has_fixed_columns())
    }

    /// Returns true if building events needs more of a row than its primary key.
    pub(crate) fn needs_row_values(&self) -> bool {
        self.payload != Payload::Keys
            || self.skips_unchanged()
            || !self.copied_columns.is_empty()
            || self.routing_columns().next().is_some()
    }

    /// Returns true if an update compares each row with its old version.
    pub(crate) fn compares_rows(&self) -> bool {
        self.skips_unchanged() || self.has_fixed_columns()
    }

    /// Returns true if an update needs each row's old values, for its event or for a comparison.
    pub(crate) fn needs_old_rows(&self) -> bool {
        self.payload == Payload::BeforeAndAfter || self.compares_rows()
    }

    /// Returns the field names of the model columns that satisfy `predicate`.
    pub(crate) fn fields_where(&self, predicate: impl Fn(&Column) -> bool) -> Vec<&'static str> {
        self.model_columns()
            .filter(|column| predicate(column))
            .map(|column| column.field)
            .collect()
    }

    /// Returns true if the entity passes its changes to user code: an `extend` function, a sink, or
    /// a topic or ordering key function.
    pub(crate) fn has_callbacks(&self) -> bool {
        self.code != Code::None || self.topic_with.is_some() || self.ordering_key_with.is_some()
    }

    /// Returns all columns if `whole_row` is true, and otherwise only the primary key columns.
    pub(crate) fn columns_to_read(&self, whole_row: bool) -> impl Iterator<Item = &Column> {
        self.columns
            .iter()
            .filter(move |column| whole_row || column.is_key)
    }

    /// Builds a `RETURNING` clause for all columns if `whole_row` is true, and otherwise for the
    /// primary key. The columns have the casts that the model needs to decode them.
    pub(crate) fn returning(&self, backend: DbBackend, whole_row: bool) -> ReturningClause {
        let columns = self.columns_to_read(whole_row);
        let columns = columns.map(|column| column.returning_expr(backend));
        let forms = self.key_forms(backend, |column| Expr::col(column.name));
        let forms = forms.map(|(sql, alias)| Expr::cust(sql).binary(BinOper::As, Expr::col(alias)));
        Query::returning().exprs(columns.chain(forms))
    }

    /// Returns the SQL and the alias of each further column that a query must select, so that the
    /// key gets its [stored forms](super::stored_form). `name` returns a column of the key.
    pub(crate) fn key_forms(
        &self,
        backend: DbBackend,
        name: impl Fn(&Column) -> Expr,
    ) -> impl Iterator<Item = (String, String)> {
        let columns = self.key();
        let columns = columns.filter(move |column| column.needs_selected_form(backend));
        columns.map(move |column| {
            let name = Fragment::of_expr(name(column), backend);
            let form = column.select_form(name.as_str(), backend);
            (form, column.form_alias())
        })
    }

    /// Decodes the primary key from `row`, with its [stored forms](super::stored_form).
    pub(crate) fn read_key(&self, row: &QueryResult) -> Result<Key, DbErr> {
        let key = self.typed.read_key(row)?;
        let stored_forms = self
            .key()
            .zip(key.iter())
            .map(|(column, value)| column.stored_form(row, || value.clone()))
            .collect::<Result<_, _>>()?;
        Ok(key.with_stored_forms(stored_forms))
    }
}

/// Writes the label.
impl fmt::Display for AnyEntity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.label)
    }
}

impl fmt::Debug for AnyEntity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("AnyEntity").field(&self.label).finish()
    }
}
