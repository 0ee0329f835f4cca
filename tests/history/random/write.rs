//! One captured write, as a value that can be generated, printed and run.

use hare_seaorm::Transaction;
use hare_seaorm::capture::Operation;
use sea_orm::sea_query::{Expr, ExprTrait, OnConflict};
use sea_orm::{
    ActiveModelTrait, ColumnTrait, Condition, DbErr, EntityTrait, IdenStatic, Iterable, QueryFilter,
};

use super::entities::{Row, Table, with_table};

#[derive(Debug)]
pub struct Write {
    pub table: Table,
    pub call: Call,
}

#[derive(Debug)]
pub enum Call {
    Insert(Row),
    InsertMany(Vec<Row>),
    /// Overwrites all other columns of a row that has the same primary key.
    Upsert(Vec<Row>),
    /// Overwrites only `views`.
    UpsertViews(Row),
    /// Holds the primary key and the columns to set.
    Update(Row),
    UpdateMany {
        set: Row,
        pos: Option<Shift>,
        filter: Filter,
    },
    ChangeKey {
        from: Row,
        to: Row,
    },
    Delete(Row),
    DeleteMany(Filter),
}

/// An expression for the column `pos`, which is often unique.
#[derive(Debug, Clone, Copy)]
pub enum Shift {
    Add(i32),
    /// Swaps the values of pairs of rows, which a deferrable constraint allows.
    SubtractFrom(i32),
}

#[derive(Debug)]
pub enum Filter {
    All,
    PosAtLeast(i32),
    PosBelow(i32),
}

fn column<E: EntityTrait>(name: &str) -> E::Column {
    E::Column::iter()
        .find(|column| column.as_str() == name)
        .expect("a column of the table")
}

fn model<A: ActiveModelTrait>(row: &Row) -> A {
    let mut model = <A as ActiveModelTrait>::default();
    for (name, value) in row {
        model.set(column::<A::Entity>(name), value.clone());
    }
    model
}

impl Filter {
    fn condition(&self) -> Condition {
        match *self {
            Self::All => Condition::all(),
            Self::PosAtLeast(pos) => Condition::all().add(Expr::col("pos").gte(pos)),
            Self::PosBelow(pos) => Condition::all().add(Expr::col("pos").lt(pos)),
        }
    }
}

fn is_same_ignoring_case(one: &Row, other: &Row) -> bool {
    one["code"]
        .to_string()
        .eq_ignore_ascii_case(&other["code"].to_string())
}

impl Write {
    /// Returns true if the write itself, rather than a cascade, can make such a change.
    pub fn can_make(&self, table: Table, operation: Operation) -> bool {
        self.table == table
            && match self.call {
                Call::Insert(_) | Call::InsertMany(_) => operation == Operation::Insert,
                Call::Upsert(_) | Call::UpsertViews(_) => operation != Operation::Delete,
                Call::Update(_) | Call::UpdateMany { .. } | Call::ChangeKey { .. } => {
                    operation == Operation::Update
                }
                Call::Delete(_) | Call::DeleteMany(_) => operation == Operation::Delete,
            }
    }

    pub async fn run(&self, db: &Transaction) -> Result<(), DbErr> {
        let table = self.table;
        match &self.call {
            Call::Insert(row) => with_table!(
                table,
                model::<entity::ActiveModel>(row).insert(db).await.map(drop)
            ),
            Call::InsertMany(rows) => insert_many(table, rows, None, db).await,
            Call::Upsert(rows) => {
                let key = table.key_columns();
                let others = rows[0].keys().copied().filter(|name| !key.contains(name));
                let mut on_conflict = OnConflict::columns(key.iter().copied());
                on_conflict.update_columns(others);
                insert_many(table, rows, Some(on_conflict), db).await
            }
            Call::UpsertViews(row) => {
                let mut on_conflict = OnConflict::columns(table.key_columns().iter().copied());
                on_conflict.update_column("views");
                insert_many(table, std::slice::from_ref(row), Some(on_conflict), db).await
            }
            Call::Update(row) => with_table!(
                table,
                model::<entity::ActiveModel>(row).update(db).await.map(drop)
            ),
            Call::UpdateMany { set, pos, filter } => {
                update_many(table, set, *pos, filter.condition(), db).await
            }
            // A known limit: no event holds the spelling of a reference that such a change leaves
            // alone, and the undo's cascade respells it.
            Call::ChangeKey { from, to }
                if table == Table::Tag && is_same_ignoring_case(from, to) =>
            {
                Ok(())
            }
            Call::ChangeKey { from, to } => {
                let mut has_key = Condition::all();
                for (name, value) in from {
                    has_key =
                        has_key.add(ExprTrait::eq(Expr::col(*name), Expr::val(value.clone())));
                }
                update_many(table, to, None, has_key, db).await
            }
            Call::Delete(key) => with_table!(
                table,
                model::<entity::ActiveModel>(key).delete(db).await.map(drop)
            ),
            Call::DeleteMany(filter) => with_table!(table, {
                let delete = entity::Entity::delete_many().filter(filter.condition());
                delete.exec(db).await.map(drop)
            }),
        }
    }
}

async fn insert_many(
    table: Table,
    rows: &[Row],
    on_conflict: Option<OnConflict>,
    db: &Transaction,
) -> Result<(), DbErr> {
    with_table!(table, {
        let mut insert = entity::Entity::insert_many(rows.iter().map(model::<entity::ActiveModel>));
        if let Some(on_conflict) = on_conflict {
            insert = insert.on_conflict(on_conflict);
        }
        insert.exec_without_returning(db).await.map(drop)
    })
}

async fn update_many(
    table: Table,
    set: &Row,
    pos: Option<Shift>,
    condition: Condition,
    db: &Transaction,
) -> Result<(), DbErr> {
    let pos = pos.map(|shift| match shift {
        Shift::Add(amount) => Expr::col("pos").add(amount),
        Shift::SubtractFrom(sum) => Expr::val(sum).sub(Expr::col("pos")),
    });
    with_table!(table, {
        let mut update = entity::Entity::update_many().filter(condition);
        for (name, value) in set {
            let target = column::<entity::Entity>(name);
            update = update.col_expr(target, target.save_as(Expr::val(value.clone())));
        }
        if let Some(pos) = pos {
            update = update.col_expr(entity::Column::Pos, pos);
        }
        update.exec(db).await.map(drop)
    })
}
