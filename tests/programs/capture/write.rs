//! One captured write, as a value that can be generated, shown and run.

use std::fmt;

use hare_seaorm::capture::{insert_select, update_each};
use sea_orm::sea_query::{Expr, ExprTrait, OnConflict, Query};
use sea_orm::{
    ActiveModelBehavior, ActiveModelTrait, ColumnTrait, Condition, ConnectionTrait, DbErr,
    EntityTrait, IdenStatic, IntoActiveModel, Iterable, QueryFilter, Value,
};
use serde_json::Value as Json;

use super::schema::{Table, with_table};

/// Some columns of a row and what they are set to.
#[derive(Clone, PartialEq)]
pub struct Row(pub Vec<(&'static str, Json)>);

#[derive(Debug, Clone, PartialEq)]
pub struct Write {
    pub table: Table,
    pub call: Call,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Call {
    /// A method of `ActiveModel`.
    Model {
        method: Method,
        row: Row,
        /// Called from code that is generic over the entity.
        generic: bool,
        /// Reads the row first, as an application would before changing it.
        fetched: bool,
    },
    /// `Entity::update`, or `Entity::delete` if the row has only its key.
    One(Row),
    InsertMany {
        rows: Vec<Row>,
        conflict: Conflict,
        /// Requests the inserted rows, if the database supports `RETURNING`.
        returns: bool,
    },
    /// An `insert_select` that copies rows within the table, adding `key_offset` to their keys.
    Copy {
        key_offset: i32,
        filter: Filter,
    },
    UpdateMany {
        set: Row,
        /// Increments `size`.
        grow: bool,
        filter: Filter,
        returns: bool,
    },
    DeleteMany {
        filter: Filter,
        returns: bool,
    },
    UpdateEach(Vec<Row>),
    /// `sea_orm::{Update, Delete}::many`, which only a capturing connection captures.
    Statement {
        set: Option<Row>,
        filter: Filter,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Method {
    Insert,
    Save,
    Update,
    UpdateWithoutReturning,
    Delete,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Conflict {
    Fails,
    /// Updates the existing row with the new values.
    Replaces,
    Skips,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Filter {
    All,
    Equal(&'static str, Json),
    AtLeast(&'static str, i32),
}

impl fmt::Debug for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fields: Vec<_> = self
            .0
            .iter()
            .map(|(column, value)| format!("{column}: {value}"))
            .collect();
        write!(f, "{{{}}}", fields.join(", "))
    }
}

fn value(json: &Json) -> Value {
    match json {
        Json::Bool(value) => (*value).into(),
        Json::String(value) => value.as_str().into(),
        number => number
            .as_i64()
            .map(|number| i32::try_from(number).expect("a small number"))
            .into(),
    }
}

fn column<E: EntityTrait>(name: &str) -> E::Column {
    name.parse().ok().expect("a column of the table")
}

fn set<A: ActiveModelTrait>(model: &mut A, row: &Row) {
    for (name, json) in &row.0 {
        model.set(column::<A::Entity>(name), value(json));
    }
}

impl Row {
    pub fn get(&self, column: &str) -> Option<&Json> {
        self.0
            .iter()
            .find(|(name, _)| *name == column)
            .map(|(_, value)| value)
    }

    fn model<A: ActiveModelTrait + ActiveModelBehavior>(&self) -> A {
        let mut model = <A as ActiveModelBehavior>::new();
        set(&mut model, self);
        model
    }

    /// Loads the row and applies these values. If it does not exist, returns only these values.
    async fn fetched<A, C>(&self, table: Table, db: &C) -> Result<A, DbErr>
    where
        A: ActiveModelTrait + ActiveModelBehavior,
        <A::Entity as EntityTrait>::Model: IntoActiveModel<A>,
        C: ConnectionTrait,
    {
        let key = table
            .key()
            .iter()
            .filter_map(|name| Some((*name, self.get(name)?)));
        let is_key = key.fold(Condition::all(), |all, (name, json)| {
            all.add(column::<A::Entity>(name).eq(value(json)))
        });
        let Some(found) = A::Entity::find().filter(is_key).one(db).await? else {
            return Ok(self.model());
        };
        let mut model = found.into_active_model();
        let others = self
            .0
            .iter()
            .filter(|(name, _)| !table.key().contains(name));
        set(&mut model, &Row(others.cloned().collect()));
        Ok(model)
    }
}

impl Filter {
    fn condition<E: EntityTrait>(&self) -> Condition {
        match self {
            Self::All => Condition::all(),
            Self::Equal(name, json) if json.is_null() => {
                Condition::all().add(column::<E>(name).is_null())
            }
            Self::Equal(name, json) => Condition::all().add(column::<E>(name).eq(value(json))),
            Self::AtLeast(name, minimum) => Condition::all().add(column::<E>(name).gte(*minimum)),
        }
    }
}

async fn by_generic_code<A, C>(method: Method, model: A, db: &C) -> Result<(), DbErr>
where
    A: ActiveModelTrait + ActiveModelBehavior + Send,
    <A::Entity as EntityTrait>::Model: IntoActiveModel<A>,
    C: ConnectionTrait,
{
    match method {
        Method::Insert => model.insert(db).await.map(drop),
        Method::Save => model.save(db).await.map(drop),
        Method::Update => model.update(db).await.map(drop),
        Method::UpdateWithoutReturning => model.update_without_returning(db).await.map(drop),
        Method::Delete => model.delete(db).await.map(drop),
    }
}

async fn by_statement<E: EntityTrait, C: ConnectionTrait>(
    set: Option<&Row>,
    filter: &Filter,
    db: &C,
) -> Result<(), DbErr> {
    let condition = filter.condition::<E>();
    let Some(set) = set else {
        return sea_orm::Delete::many(E::default())
            .filter(condition)
            .exec(db)
            .await
            .map(drop);
    };
    let mut update = sea_orm::Update::many(E::default()).filter(condition);
    for (name, json) in &set.0 {
        update = update.col_expr(column::<E>(name), Expr::val(value(json)));
    }
    update.exec(db).await.map(drop)
}

impl Write {
    pub fn is_generic(&self) -> bool {
        matches!(self.call, Call::Model { generic: true, .. })
    }

    /// Returns whether the application runs its own SELECT before the write.
    pub fn reads(&self) -> bool {
        matches!(self.call, Call::Model { fetched: true, .. })
    }

    /// Returns the equivalent write through `Entity`'s methods, for plain connections, which do not
    /// capture a [`Call::Statement`].
    pub fn by_entity(&self) -> Self {
        let mut write = self.clone();
        if let Call::Statement { set, filter } = &self.call {
            let (filter, returns) = (filter.clone(), false);
            write.call = match set.clone() {
                Some(set) => Call::UpdateMany {
                    set,
                    grow: false,
                    filter,
                    returns,
                },
                None => Call::DeleteMany { filter, returns },
            };
        }
        write
    }

    /// Returns the columns of the conflict target.
    fn conflicts_on(&self) -> &'static [&'static str] {
        match self.table {
            Table::Label => &["code"],
            _ => self.table.key(),
        }
    }

    /// Returns whether one statement writes a row more than once. The event then has the final
    /// result.
    pub fn writes_a_row_twice(&self) -> bool {
        if let (Table::Folder, Call::UpdateMany { set, .. }) = (self.table, &self.call) {
            // Changing the key of a folder that is its own parent cascades to the same row.
            return set.get("id").is_some();
        }
        let Call::InsertMany {
            rows,
            conflict: Conflict::Replaces,
            ..
        } = &self.call
        else {
            return false;
        };
        let key = |row: &Row| {
            self.conflicts_on()
                .iter()
                .map(|name| row.get(name).cloned())
                .collect::<Vec<_>>()
        };
        rows.iter()
            .enumerate()
            .any(|(index, row)| rows[..index].iter().any(|other| key(other) == key(row)))
    }

    /// Returns whether a new row may conflict with different rows on different unique keys.
    pub fn may_conflict_with_several_rows(&self) -> bool {
        self.table == Table::Label
            && matches!(
                &self.call,
                Call::InsertMany {
                    conflict: Conflict::Replaces,
                    ..
                }
            )
    }

    /// Returns whether the write may change a label's folder or key, which the library refuses.
    pub fn may_move_a_label(&self) -> bool {
        let moves = |row: &Row| row.get("folder_id").is_some();
        match (self.table, &self.call) {
            (Table::Label, Call::UpdateMany { set, .. }) if set.get("id").is_some() => true,
            (Table::Label, Call::Model { method, row, .. }) => {
                *method != Method::Insert && moves(row)
            }
            (
                Table::Label,
                Call::One(row)
                | Call::UpdateMany { set: row, .. }
                | Call::Statement { set: Some(row), .. },
            ) => moves(row),
            (Table::Label, Call::UpdateEach(rows)) => rows.iter().any(moves),
            (Table::Label, Call::InsertMany { conflict, .. }) => *conflict == Conflict::Replaces,
            // Deleting a folder or changing its key cascades to its labels.
            (Table::Folder, Call::Model { method, .. }) => *method == Method::Delete,
            (Table::Folder, Call::One(key)) => key.0.len() == 1,
            (Table::Folder, Call::UpdateMany { set, .. }) => set.get("id").is_some(),
            (Table::Folder, Call::DeleteMany { .. } | Call::Statement { set: None, .. }) => true,
            _ => false,
        }
    }

    pub fn skips(&self) -> bool {
        matches!(
            self.call,
            Call::InsertMany {
                conflict: Conflict::Skips,
                ..
            }
        )
    }

    pub async fn run<C: ConnectionTrait>(&self, db: &C) -> Result<(), DbErr> {
        let table = self.table;
        let supports_returning = db.support_returning();
        match &self.call {
            Call::Model {
                method,
                row,
                generic,
                fetched,
            } => self.model(*method, row, *generic, *fetched, db).await,
            Call::One(row) if row.0.len() > table.key().len() => {
                with_table!(
                    table,
                    entity::Entity::update(row.model::<entity::ActiveModel>())
                        .exec(db)
                        .await
                        .map(drop)
                )
            }
            Call::One(row) => {
                with_table!(
                    table,
                    entity::Entity::delete(row.model::<entity::ActiveModel>())
                        .exec(db)
                        .await
                        .map(drop)
                )
            }
            Call::InsertMany {
                rows,
                conflict,
                returns,
            } => {
                self.insert_many(rows, *conflict, *returns && supports_returning, db)
                    .await
            }
            Call::Copy { key_offset, filter } => copy(table, *key_offset, filter, db).await,
            Call::UpdateMany {
                set,
                grow,
                filter,
                returns,
            } => {
                update_many(
                    table,
                    set,
                    *grow,
                    filter,
                    *returns && supports_returning,
                    db,
                )
                .await
            }
            Call::DeleteMany { filter, returns } => with_table!(table, {
                let delete =
                    entity::Entity::delete_many().filter(filter.condition::<entity::Entity>());
                if *returns && supports_returning {
                    delete.exec_with_returning(db).await.map(drop)
                } else {
                    delete.exec(db).await.map(drop)
                }
            }),
            Call::UpdateEach(rows) => with_table!(table, {
                let models: Vec<entity::ActiveModel> = rows.iter().map(Row::model).collect();
                update_each(db, models).await.map(drop)
            }),
            Call::Statement { set, filter } => {
                with_table!(
                    table,
                    by_statement::<entity::Entity, _>(set.as_ref(), filter, db).await
                )
            }
        }
    }

    async fn model<C: ConnectionTrait>(
        &self,
        method: Method,
        row: &Row,
        generic: bool,
        fetched: bool,
        db: &C,
    ) -> Result<(), DbErr> {
        with_table!(self.table, {
            let model: entity::ActiveModel = if fetched {
                row.fetched(self.table, db).await?
            } else {
                row.model()
            };
            match method {
                method if generic => by_generic_code(method, model, db).await,
                Method::Insert => model.insert(db).await.map(drop),
                Method::Save => model.save(db).await.map(drop),
                Method::Update => model.update(db).await.map(drop),
                Method::UpdateWithoutReturning => {
                    model.update_without_returning(db).await.map(drop)
                }
                Method::Delete => model.delete(db).await.map(drop),
            }
        })
    }

    async fn insert_many<C: ConnectionTrait>(
        &self,
        rows: &[Row],
        conflict: Conflict,
        returns: bool,
        db: &C,
    ) -> Result<(), DbErr> {
        with_table!(self.table, {
            let insert =
                entity::Entity::insert_many(rows.iter().map(Row::model::<entity::ActiveModel>));
            let key = self
                .conflicts_on()
                .iter()
                .map(|name| column::<entity::Entity>(name));
            let mut replaced = Vec::from_iter(entity::Column::iter());
            replaced.retain(|column| ["title", "size", "folder_id"].contains(&column.as_str()));
            match (conflict, returns) {
                (Conflict::Skips, false) => insert
                    .on_conflict_do_nothing_on(key)
                    .exec_without_returning(db)
                    .await
                    .map(drop),
                (Conflict::Skips, true) => insert
                    .on_conflict_do_nothing_on(key)
                    .exec_with_returning_many(db)
                    .await
                    .map(drop),
                (Conflict::Fails, false) => insert.exec_without_returning(db).await.map(drop),
                (Conflict::Fails, true) => insert.exec_with_returning(db).await.map(drop),
                (Conflict::Replaces, _) => {
                    let insert = insert
                        .on_conflict(OnConflict::columns(key).update_columns(replaced).to_owned());
                    if returns {
                        insert.exec_with_returning(db).await.map(drop)
                    } else {
                        insert.exec_without_returning(db).await.map(drop)
                    }
                }
            }
        })
    }
}

async fn copy<C: ConnectionTrait>(
    table: Table,
    key_offset: i32,
    filter: &Filter,
    db: &C,
) -> Result<(), DbErr> {
    with_table!(table, {
        let key = *table.key().last().expect("a key");
        let value = |column: entity::Column| match Expr::col(column) {
            value if column.as_str() == key => value.add(key_offset),
            value => value,
        };
        let select = Query::select()
            .exprs(entity::Column::iter().map(value))
            .from(entity::Entity)
            .cond_where(filter.condition::<entity::Entity>())
            .take();
        insert_select::<entity::Entity, _>(db, entity::Column::iter(), select)
            .await
            .map(drop)
    })
}

async fn update_many<C: ConnectionTrait>(
    table: Table,
    set: &Row,
    grow: bool,
    filter: &Filter,
    returns: bool,
    db: &C,
) -> Result<(), DbErr> {
    with_table!(table, {
        let mut update = entity::Entity::update_many().filter(filter.condition::<entity::Entity>());
        for (name, json) in &set.0 {
            update = update.col_expr(column::<entity::Entity>(name), Expr::val(value(json)));
        }
        if grow {
            let size = entity::Column::Size;
            update = update.col_expr(size, Expr::col(size).add(1));
        }
        if returns {
            update.exec_with_returning(db).await.map(drop)
        } else {
            update.exec(db).await.map(drop)
        }
    })
}
