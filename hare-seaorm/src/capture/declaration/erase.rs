//! Erases the type of a captured entity, so that the engine is compiled only once.

use std::any::TypeId;
use std::marker::PhantomData;
use std::mem::take;

use itertools::Itertools;
use sea_orm::sea_query::{Expr, IntoValueTuple};
use sea_orm::{
    ColumnTrait, ColumnType, DbBackend, DbErr, EntityTrait, FromQueryResult, IdenStatic, Iterable,
    ModelTrait, PrimaryKeyToColumn, PrimaryKeyTrait, QueryResult, TryFromU64, TryGetableMany,
    Value,
};

use super::captured_change::CapturedChange;
use super::{CapturedEntity, Declaration, JsonForm};
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::any_model::{AnyModel, EntityModel, expect_downcast};
use crate::capture::data::any_outbox::AnyOutbox;
use crate::capture::data::column::{Column, JsonWith, TypedColumn};
use crate::capture::data::key::Key;
use crate::capture::data::options::Code;
use crate::capture::data::row::Row;
use crate::capture::data::table_name::TableName;
use crate::capture::data::typed_entity::{
    AdditionsPerChange, AnyChange, CallbackFuture, ChangeCallback, ChangeParts, TypedEntity,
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
        let mut declaration = E::declaration();
        let outbox = AnyOutbox::of::<E::Outbox>();
        let has_sink = declaration.code == Code::Sink;
        let is_history_only = !has_sink && outbox.table == TableName::of::<H>();
        let has_history_copies = declaration.history && !has_sink && !is_history_only;
        let columns: Vec<Column> = E::Column::iter()
            .map(|column| Column::of(column, &declaration))
            .collect();
        let index_of = |name: &str| columns.iter().position(|column| column.name == name);
        let indexes_of = |fields: &[(&str, E::Column)]| -> Vec<usize> {
            fields
                .iter()
                .filter_map(|(_, column)| index_of(column.as_str()))
                .collect()
        };
        let key_indexes: Vec<usize> = E::PrimaryKey::iter()
            .filter_map(|key| index_of(key.into_column().as_str()))
            .collect();
        let compared_indexes: Option<Vec<usize>> = declaration.compared.map(|compared| {
            // `hare_history` records a change of any column, even if it is the entity's outbox.
            let fields = if is_history_only {
                declaration.stored
            } else {
                compared
            };
            let key = key_indexes.iter().copied();
            key.chain(indexes_of(fields)).unique().collect()
        });
        let copied_columns = take(&mut declaration.outbox_columns)
            .into_iter()
            .filter_map(|column| index_of(column.source).map(|source| (column, source)))
            .sorted_by_key(|(column, _)| column.name)
            .collect();
        let module = std::any::type_name::<E>();
        Self {
            id: TypeId::of::<E>(),
            module: module.strip_suffix("::Entity").unwrap_or(module),
            table: TableName::of::<E>(),
            table_ref: E::default().table_ref(),
            outbox,
            history: has_history_copies.then(AnyOutbox::of::<H>),
            key_indexes,
            model_indexes: indexes_of(declaration.stored),
            image_indexes: indexes_of(declaration.held),
            compared_indexes,
            copied_columns,
            generates_keys: E::PrimaryKey::auto_increment(),
            label: declaration.label(),
            former_labels: declaration.former_labels(),
            removed_fields: declaration.removed_fields,
            app: declaration.app,
            name: declaration.name,
            payload: declaration.payload,
            operations: declaration.operations,
            config_error: declaration.refusal,
            topic: declaration.topic,
            topic_with: declaration.topic_with.map(erase_callback::<E, _>),
            ordering_key: declaration.ordering_key,
            ordering_key_with: declaration.ordering_key_with.map(erase_callback::<E, _>),
            code: declaration.code,
            envelope: declaration.envelope,
            operation_format: declaration.operation_format,
            on_pool: declaration.on_pool,
            strategy: declaration.strategy,

            typed: const { &EntityAdapter::<E>(PhantomData) },
            columns,
        }
    }
}

impl Column {
    /// Erases the type of `column`, and looks up its field and options in `declaration`.
    fn of<E: EntityTrait>(column: E::Column, declaration: &Declaration<E>) -> Self {
        let name = column.as_str();
        let model_field = declaration
            .stored
            .iter()
            .zip(declaration.kinds)
            .find(|((_, candidate), _)| candidate.as_str() == name);
        let (field, kind) = match model_field {
            Some(((field, _), value_kind)) => (*field, Some(value_kind())),
            None => (name, None),
        };
        let former_fields = declaration
            .former_fields
            .iter()
            .find(|(candidate, _)| *candidate == field)
            .map(|(_, former_fields)| *former_fields)
            .unwrap_or_default();
        let json_with = declaration
            .json_with
            .iter()
            .find(|(candidate, _)| *candidate == field)
            .map(|(_, function)| erase_json_with::<E>(*function));
        let def = column.def();
        Self {
            name,
            field,
            former_fields,
            kind,
            is_key: E::PrimaryKey::from_column(column).is_some(),
            is_unique: def.is_unique(),
            may_be_null: def.is_null(),
            is_date: matches!(
                def.get_column_type(),
                ColumnType::Date
                    | ColumnType::DateTime
                    | ColumnType::Timestamp
                    | ColumnType::TimestampWithTimeZone
            ),
            json_with,
            reference: column.as_column_ref(),
            typed: Box::new(ColumnAdapter::<E>(column)),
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

/// Wraps a topic or ordering key function of the entity `E`, so that it takes an [`AnyChange`].
fn erase_callback<E: CapturedEntity, T: 'static>(
    function: fn(&CapturedChange<E>) -> Result<T, Error>,
) -> ChangeCallback<T> {
    Box::new(move |change| function(expect_downcast((**change).downcast_ref())))
}

/// Wraps a `json_with` function of the entity `E`, so that it takes an [`AnyModel`].
fn erase_json_with<E: EntityTrait>(function: JsonForm<E>) -> JsonWith {
    Box::new(move |model: &dyn AnyModel| function(EntityModel::<E>::downcast_ref(model)))
}

/// Restores the type of `changes`. Panics if a change belongs to an entity other than `E`.
fn downcast_changes<E: CapturedEntity>(changes: Vec<AnyChange>) -> Vec<CapturedChange<E>> {
    changes
        .into_iter()
        .map(|change| *expect_downcast(change.downcast().ok()))
        .collect()
}

/// Implements [`TypedEntity`] for the entity `E`.
struct EntityAdapter<E>(PhantomData<fn() -> E>);

impl<E: CapturedEntity> TypedEntity for EntityAdapter<E> {
    fn read_model(&self, row: &QueryResult) -> Result<Box<dyn AnyModel>, DbErr> {
        let model = E::Model::from_query_result(row, "")?;
        Ok(Box::new(EntityModel::<E>(model)))
    }

    fn read_key(&self, row: &QueryResult) -> Result<Key, DbErr> {
        let columns: Vec<String> = E::PrimaryKey::iter()
            .map(|key| key.as_str().to_owned())
            .collect();
        let key = <E::PrimaryKey as PrimaryKeyTrait>::ValueType::try_get_many(row, "", &columns)?;
        Ok(key.into_value_tuple().into_iter().collect())
    }

    fn generated_key(&self, id: u64) -> Option<Value> {
        let key = <E::PrimaryKey as PrimaryKeyTrait>::ValueType::try_from_u64(id).ok()?;
        key.into_value_tuple().into_iter().exactly_one().ok()
    }

    fn captured_change(&self, change: ChangeParts<'_>) -> AnyChange {
        Box::new(CapturedChange::<E>::from_parts(change))
    }

    fn extend<'c>(
        &self,
        db: &'c CallbackConn<'c>,
        changes: Vec<AnyChange>,
    ) -> CallbackFuture<'c, AdditionsPerChange> {
        let extensions = E::extend_changes(db, downcast_changes(changes));
        Box::pin(async move {
            let additions: AdditionsPerChange = extensions
                .await?
                .into_iter()
                .map(|extension| extension.map(Into::into))
                .collect();
            Ok(additions)
        })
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

    fn get(&self, model: &dyn AnyModel) -> Value {
        EntityModel::<E>::downcast_ref(model).get(self.0)
    }

    fn set(&self, model: &mut dyn AnyModel, value: Value) -> Result<(), DbErr> {
        EntityModel::<E>::downcast_mut(model).try_set(self.0, value)
    }
}
