//! Erases the type of a captured entity, so that the engine is compiled only once.
//!
//! The generic code here is compiled for every captured entity, in the user's crate. It therefore
//! uses plain loops, and leaves the rest to functions that are not generic. A closure in a generic
//! function has a new type per entity, and so does every iterator adapter that takes it.

use std::any::TypeId;
use std::marker::PhantomData;

use itertools::Itertools;
use sea_orm::sea_query::{DynIden, Expr, IntoValueTuple};
use sea_orm::{
    ColumnDef, ColumnTrait, ColumnType, DbBackend, DbErr, EntityTrait, FromQueryResult, IdenStatic,
    Iterable, ModelTrait, PrimaryKeyToColumn, PrimaryKeyTrait, QueryResult, TryFromU64,
    TryGetableMany, Value,
};

use super::captured_change::CapturedChange;
use super::extension::Extension;
use super::restrictions::restrict;
use super::undo_write::UndoWrite;
use super::{CapturedEntity, JsonForm, UndoFunction};
use crate::capture::data::any_model::{AnyModel, EntityModel, expect_downcast};
use crate::capture::data::column::{Column, JsonWith, TypedColumn};
use crate::capture::data::outbox_column::OutboxColumn;
use crate::capture::data::typed_entity::{
    AdditionsPerChange, BeforeUndo, CallbackFuture, ChangeCallback, ChangeFacts, RowParts,
    TypedEntity,
};
use crate::capture::data::{
    AnyChange, AnyEntity, AnyOutbox, Code, Key, Piece, Row, TableName, ValueKind,
};
use crate::connection::CallbackConn;
use crate::error::Error;
use crate::outbox::OutboxEntity;

impl AnyEntity {
    /// Erases the type of the entity `E`.
    ///
    /// `H` is the entity of the `hare_history` table. The derive passes it in, because importing it
    /// here would create a cycle: `H` is defined in the `history` module, which depends on
    /// `capture`.
    pub fn of<E: CapturedEntity, H: OutboxEntity>() -> Self {
        let declaration = E::declaration();
        let outbox = AnyOutbox::of::<E::Outbox>();
        let has_sink = declaration.code == Code::Sink;
        let is_history_only = !has_sink && outbox.table == TableName::of::<H>();
        let has_history_copies = declaration.history && !has_sink && !is_history_only;

        let mut columns = Columns::default();
        for column in E::Column::iter() {
            columns.push(Column::of::<E>(column));
        }
        let stored = field_names(declaration.stored);
        columns.assign_fields(&stored, declaration.kinds, declaration.former_fields);
        columns.mark_ignored(declaration.ignored);
        for (field, function) in declaration.json_with {
            columns.assign_json_with(field, erase_json_with::<E>(*function));
        }
        let mut key_indexes = Vec::new();
        for key in E::PrimaryKey::iter() {
            key_indexes.extend(columns.index_of(key.into_column().as_str()));
        }
        let compared = match declaration.compared {
            // `hare_history` records a change of any column, even if it is the entity's outbox.
            Some(_) if is_history_only => Some(stored.clone()),
            Some(compared) => Some(field_names(compared)),
            None => None,
        };
        let tenant_index =
            columns.tenant_index(declaration.tenant.or(declaration.coverage.profile.tenant));
        let label = declaration.label();
        let mut outbox_columns = declaration.outbox_columns;
        if let Some(index) = tenant_index {
            add_tenant_column::<E::Outbox>(&mut outbox_columns, columns.0[index].name);
        }
        let module = std::any::type_name::<E>();
        restrict(Self {
            id: TypeId::of::<E>(),
            module: module.strip_suffix("::Entity").unwrap_or(module),
            table: TableName::of::<E>(),
            table_ref: E::default().table_ref(),
            outbox,
            history: has_history_copies.then(AnyOutbox::of::<H>),
            model_indexes: columns.indexes_of(&stored),
            image_indexes: columns.indexes_of(&field_names(declaration.held)),
            sensitive_indexes: columns.indexes_of(&field_names(declaration.sensitive)),
            compared_indexes: columns.compared_indexes(&key_indexes, compared.as_deref()),
            key_indexes,
            tenant_index,
            ordering_indexes: columns.named_by(&stored, declaration.ordering_key.as_deref()),
            copied_columns: columns.with_sources(outbox_columns),
            generates_keys: E::PrimaryKey::auto_increment(),
            former_labels: former_labels(declaration.app, &label, declaration.renamed_from),
            label,
            removed_fields: declaration.removed_fields,
            implied_fields: declaration.implied_fields,
            app: declaration.app,
            has_default_app: declaration.has_default_app,
            name: declaration.name,
            payload: declaration.payload,
            operations: declaration.operations,
            coverage: declaration.coverage,
            // `restrict` sets the next two.
            is_library_table: false,
            config_error: None,
            topic: declaration.topic,
            topic_with: erase_callback::<E, _>(declaration.topic_with),
            ordering_key: declaration.ordering_key,
            ordering_key_with: erase_callback::<E, _>(declaration.ordering_key_with),
            ordering_key_may_change: declaration.ordering_key_may_change,
            before_undo: declaration.before_undo.map(erase_before_undo),
            code: declaration.code,
            envelope: declaration.envelope,
            operation_format: declaration.operation_format,
            on_pool: declaration.on_pool,
            strategy: declaration.strategy,
            has_triggers: declaration.triggers && declaration.operations.any(),

            typed: const { &EntityAdapter::<E>(PhantomData) },
            columns: columns.0,
        })
    }
}

/// Copies the column `source` to the tenant's column of the outbox `O`, unless `copied` fills that.
fn add_tenant_column<O: OutboxEntity>(copied: &mut Vec<OutboxColumn>, source: &'static str) {
    if let Some((target, _)) = O::tenant_column()
        && copied.iter().all(|other| other.name != target.as_str())
    {
        copied.push(OutboxColumn {
            name: target.as_str(),
            source,
            save_as: Box::new(move |value| target.save_as(value)),
        });
    }
}

/// The name of a model's field, and the name of its column.
#[derive(Clone, Copy)]
struct FieldName {
    field: &'static str,
    column: &'static str,
}

/// Replaces each field's typed column with its name.
fn field_names<C: IdenStatic>(fields: &[(&'static str, C)]) -> Vec<FieldName> {
    let mut names = Vec::with_capacity(fields.len());
    for (field, column) in fields {
        let column = column.as_str();
        names.push(FieldName { field, column });
    }
    names
}

/// Returns the labels that older events may have. A name in `renamed_from` that has no dot belongs
/// to `app`.
fn former_labels(app: &str, label: &str, renamed_from: &[&str]) -> Vec<String> {
    let labels = renamed_from.iter().map(|former| {
        if former.contains('.') {
            (*former).to_owned()
        } else {
            format!("{app}.{former}")
        }
    });
    labels.filter(|former| former != label).unique().collect()
}

/// The columns of an entity, while its [`AnyEntity`] is being built.
#[derive(Default)]
struct Columns(Vec<Column>);

impl Columns {
    fn push(&mut self, column: Column) {
        let index = self.0.len();
        self.0.push(Column { index, ..column });
    }

    /// Records the field of each column that has one. `kinds` is parallel to `fields`.
    fn assign_fields(
        &mut self,
        fields: &[FieldName],
        kinds: &[fn() -> ValueKind],
        former_fields: &[(&str, &'static [&'static str])],
    ) {
        for (names, kind) in fields.iter().zip(kinds) {
            let Some(index) = self.index_of(names.column) else {
                continue;
            };
            let column = &mut self.0[index];
            column.field = names.field;
            column.kind = Some(kind());
            if let Some((_, former)) = former_fields.iter().find(|(of, _)| *of == names.field) {
                column.former_fields = former;
            }
        }
    }

    fn mark_ignored(&mut self, fields: &[&str]) {
        for column in &mut self.0 {
            column.is_ignored = column.kind.is_some() && fields.contains(&column.field);
        }
    }

    /// Records the `json_with` function of `field`.
    fn assign_json_with(&mut self, field: &str, function: JsonWith) {
        let has_field = |column: &&mut Column| column.kind.is_some() && column.field == field;
        if let Some(column) = self.0.iter_mut().find(has_field) {
            column.json_with = Some(function);
        }
    }

    fn index_of(&self, name: &str) -> Option<usize> {
        self.0.iter().position(|column| column.name == name)
    }

    /// Returns the index of the field `name`, or else of the field whose column has that name.
    fn tenant_index(&self, name: Option<&str>) -> Option<usize> {
        let fields = || self.0.iter().filter(|column| column.kind.is_some());
        let by_field = fields().find(|column| Some(column.field) == name);
        let column = by_field.or_else(|| fields().find(|column| Some(column.name) == name));
        Some(column?.index)
    }

    fn indexes_of(&self, fields: &[FieldName]) -> Vec<usize> {
        fields
            .iter()
            .filter_map(|names| self.index_of(names.column))
            .collect()
    }

    /// Returns the indexes of those `fields` for which `template` has a placeholder.
    fn named_by(&self, fields: &[FieldName], template: Option<&[Piece]>) -> Vec<usize> {
        let template = template.unwrap_or_default();
        fields
            .iter()
            .filter(|names| template.contains(&Piece::Column(names.field)))
            .filter_map(|names| self.index_of(names.column))
            .collect()
    }

    /// Returns the indexes of the key's columns, followed by those of the other `compared` fields
    /// that are not ignored.
    fn compared_indexes(
        &self,
        key: &[usize],
        compared: Option<&[FieldName]>,
    ) -> Option<Vec<usize>> {
        let mut compared = self.indexes_of(compared?);
        compared.retain(|index| !self.0[*index].is_ignored);
        Some(key.iter().copied().chain(compared).unique().collect())
    }

    /// Pairs each outbox column with the index of its source, and sorts the pairs by name.
    fn with_sources(&self, outbox_columns: Vec<OutboxColumn>) -> Vec<(OutboxColumn, usize)> {
        outbox_columns
            .into_iter()
            .filter_map(|column| self.index_of(column.source).map(|source| (column, source)))
            .sorted_by_key(|(column, _)| column.name)
            .collect()
    }
}

impl Column {
    /// Erases the type of `column`. The result has no field until [`Columns::assign_fields`].
    fn of<E: EntityTrait>(column: E::Column) -> Self {
        Self::without_field(
            column.as_str(),
            &column.def(),
            E::PrimaryKey::from_column(column).is_some(),
            column.as_column_ref(),
            Box::new(ColumnAdapter::<E>(column)),
        )
    }

    fn without_field(
        name: &'static str,
        def: &ColumnDef,
        is_key: bool,
        reference: (DynIden, DynIden),
        typed: Box<dyn TypedColumn>,
    ) -> Self {
        let sample = || Expr::col(name);
        Self {
            name,
            index: 0,
            has_cast: typed.select_as(sample()) != typed.select_enum_as(sample())
                || typed.save_as(sample()) != typed.save_enum_as(sample()),
            field: name,
            former_fields: &[],
            kind: None,
            is_key,
            is_ignored: false,
            is_unique: def.is_unique(),
            may_be_null: def.is_null(),
            is_date: matches!(
                def.get_column_type(),
                ColumnType::Date
                    | ColumnType::DateTime
                    | ColumnType::Timestamp
                    | ColumnType::TimestampWithTimeZone
            ),
            json_with: None,
            reference,
            typed,
        }
    }
}

impl Row {
    /// Creates a row from a model of the entity `E`.
    ///
    /// The database's original text of JSON columns is not available, so an event for this row
    /// encodes the model's parsed values.
    pub(crate) fn of<E: CapturedEntity>(model: E::Model) -> Self {
        Self::new(E::captured(), Box::new(EntityModel::<E>(model)), Vec::new())
    }
}

/// A `topic_with` or `ordering_key_with` function of the entity `E`.
type TypedCallback<E, T> = fn(&CapturedChange<E>) -> Result<T, Error>;

/// Wraps a topic or ordering key function of the entity `E`, so that it takes an [`AnyChange`].
fn erase_callback<E: CapturedEntity, T: 'static>(
    function: Option<TypedCallback<E, T>>,
) -> Option<ChangeCallback<T>> {
    let function = function?;
    Some(Box::new(move |change| {
        function(expect_downcast((**change).downcast_ref()))
    }))
}

/// Wraps the `before_undo` function of the entity `E`.
fn erase_before_undo<E: CapturedEntity>(function: UndoFunction<E>) -> BeforeUndo {
    Box::new(move |parts| {
        let mut write = UndoWrite(parts, PhantomData);
        function(&mut write)?;
        Ok(write.0)
    })
}

/// Wraps a `json_with` function of the entity `E`, so that it takes an [`AnyModel`].
fn erase_json_with<E: EntityTrait>(function: JsonForm<E>) -> JsonWith {
    Box::new(move |model: &dyn AnyModel| function(EntityModel::<E>::downcast_ref(model)))
}

/// Restores the type of `changes`. Panics if a change belongs to an entity other than `E`.
fn downcast_changes<E: CapturedEntity>(changes: Vec<AnyChange>) -> Vec<CapturedChange<E>> {
    let mut typed = Vec::with_capacity(changes.len());
    for change in changes {
        typed.push(*expect_downcast(change.downcast().ok()));
    }
    typed
}

/// Erases the outbox type `O` from the results of an `extend` function.
fn into_additions<O: OutboxEntity>(
    extensions: CallbackFuture<'_, Vec<Option<Extension<O>>>>,
) -> CallbackFuture<'_, AdditionsPerChange> {
    Box::pin(async move {
        let extensions = extensions.await?.into_iter();
        Ok(extensions
            .map(|extension| extension.map(|it| it.additions))
            .collect())
    })
}

/// Implements [`TypedEntity`] for the entity `E`.
struct EntityAdapter<E>(PhantomData<fn() -> E>);

impl<E: CapturedEntity> TypedEntity for EntityAdapter<E> {
    fn read_model(&self, row: &QueryResult) -> Result<Box<dyn AnyModel>, DbErr> {
        let model = E::Model::from_query_result(row, "")?;
        Ok(Box::new(EntityModel::<E>(model)))
    }

    fn read_key(&self, row: &QueryResult) -> Result<Key, DbErr> {
        let mut columns = Vec::new();
        for key in E::PrimaryKey::iter() {
            columns.push(key.as_str().to_owned());
        }
        let key = <E::PrimaryKey as PrimaryKeyTrait>::ValueType::try_get_many(row, "", &columns)?;
        Ok(key.into_value_tuple().into_iter().collect())
    }

    fn generated_key(&self, id: u64) -> Option<Value> {
        let key = <E::PrimaryKey as PrimaryKeyTrait>::ValueType::try_from_u64(id).ok()?;
        key.into_value_tuple().into_iter().exactly_one().ok()
    }

    fn captured_change(&self, facts: ChangeFacts, rows: [Option<RowParts<'_>>; 2]) -> AnyChange {
        Box::new(CapturedChange::<E>::from_parts(facts, rows))
    }

    fn extend<'c>(
        &self,
        db: &'c CallbackConn<'c>,
        changes: Vec<AnyChange>,
    ) -> CallbackFuture<'c, AdditionsPerChange> {
        into_additions(E::extend_changes(db, downcast_changes(changes)))
    }

    fn sink<'c>(
        &self,
        db: &'c CallbackConn<'c>,
        changes: Vec<AnyChange>,
    ) -> CallbackFuture<'c, ()> {
        E::sink_changes(db, downcast_changes(changes))
    }
}

/// Implements [`TypedColumn`] for a column of the entity `E`.
struct ColumnAdapter<E: EntityTrait>(E::Column);

impl<E: EntityTrait> TypedColumn for ColumnAdapter<E> {
    fn returning_expr(&self, backend: DbBackend) -> Expr {
        self.0.into_returning_expr(backend)
    }

    fn select_as(&self, expr: Expr) -> Expr {
        self.0.select_as(expr)
    }

    fn select_enum_as(&self, expr: Expr) -> Expr {
        self.0.select_enum_as(expr)
    }

    fn save_as(&self, value: Expr) -> Expr {
        self.0.save_as(value)
    }

    fn save_enum_as(&self, value: Expr) -> Expr {
        self.0.save_enum_as(value)
    }

    fn get(&self, model: &dyn AnyModel) -> Value {
        EntityModel::<E>::downcast_ref(model).get(self.0)
    }

    fn set(&self, model: &mut dyn AnyModel, value: Value) -> Result<(), DbErr> {
        EntityModel::<E>::downcast_mut(model).try_set(self.0, value)
    }
}
