//! Runs a write through one of the APIs, on a pool or in a transaction.

use hare_seaorm::capture::insert_select;
use hare_seaorm::{Connection, Error, Transaction};
use sea_orm::{
    ActiveModelTrait, ConnectionTrait, DatabaseConnection, DatabaseExecutor, DatabaseTransaction,
    DbErr, EntityTrait, IsolationLevel, Iterable, ModelTrait, QueryResult, QueryTrait, Set,
    TransactionTrait, Unchanged,
};

use super::program::{Api, Caller, Method, Statement, Write};
use super::tables::{self, Row};
use crate::together::Fault;

/// The result of a call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    Count(u64),
    /// The returned rows, sorted because the database returns them in scan order.
    Rows(Vec<Row>),
    /// The label of the row whose id was reported, if it exists.
    Id(Option<i32>),
    /// The `what` of an [`Error::Unsupported`].
    Unsupported(String),
    /// The name of the `DbErr`'s variant, and its content.
    Failed(String, Fault),
}

impl Reply {
    pub fn of_error(error: DbErr) -> Self {
        match Error::find(&error) {
            Some(Error::Unsupported { what, .. }) => Self::Unsupported(what.clone()),
            _ => {
                let mut variant = format!("{error:?}");
                variant.truncate(variant.find([' ', '(']).unwrap_or(variant.len()));
                let fault = match Fault::of(&error) {
                    // MariaDB's error 1020 is the serialisation failure of snapshot isolation.
                    Fault::Refused { text, .. } if text.starts_with("Record has changed") => {
                        Fault::Aborted(text)
                    }
                    fault => fault,
                };
                Self::Failed(variant, fault)
            }
        }
    }

    fn of_models<M: ModelTrait>(models: &[M]) -> Self {
        let mut rows = Vec::from_iter(models.iter().map(|model| -> Row {
            let mut columns = <M::Entity as EntityTrait>::Column::iter();
            std::array::from_fn(|_| model.get(columns.next().unwrap()).unwrap())
        }));
        rows.sort_unstable();
        Self::Rows(rows)
    }

    /// Returns the number of written rows, or `None` after an error.
    pub fn count(&self) -> Option<u64> {
        match self {
            Self::Count(count) => Some(*count),
            Self::Rows(rows) => Some(rows.len() as u64),
            Self::Id(_) | Self::Unsupported(_) | Self::Failed(..) => None,
        }
    }

    pub fn is_retryable(&self) -> bool {
        matches!(self, Self::Failed(_, Fault::Aborted(_)))
    }

    /// Returns whether the replies are equal. Errors must have the same variant and SQLSTATE.
    pub fn is_like(&self, other: &Self) -> bool {
        let (Self::Failed(variant, fault), Self::Failed(other_variant, other_fault)) =
            (self, other)
        else {
            return self == other;
        };
        let code = |fault: &Fault| match fault {
            Fault::Aborted(_) => None,
            Fault::Refused { code, .. } => Some(code.clone()),
        };
        variant == other_variant && code(fault) == code(other_fault)
    }
}

pub struct Session {
    api: Api,
    handle: Handle,
}

enum Handle {
    Pool(DatabaseConnection),
    Transaction(DatabaseTransaction),
    CapturingPool(Connection),
    CapturingTransaction(Transaction),
}

impl Session {
    pub async fn begin(
        pool: &DatabaseConnection,
        caller: Caller,
        isolation: Option<IsolationLevel>,
    ) -> Self {
        let capturing = || Connection::new(pool.clone());
        let handle = match (caller.api, caller.in_transaction) {
            (Api::Plain | Api::Entity, false) => Handle::Pool(pool.clone()),
            (Api::Plain | Api::Entity, true) => {
                Handle::Transaction(pool.begin_with_config(isolation, None).await.unwrap())
            }
            (_, false) => Handle::CapturingPool(capturing()),
            (_, true) => Handle::CapturingTransaction(
                capturing()
                    .begin_with_config(isolation, None)
                    .await
                    .unwrap(),
            ),
        };
        Self {
            api: caller.api,
            handle,
        }
    }

    /// Runs a query. Calling `Transaction::plain` instead would turn off some of its shortcuts.
    pub async fn query(&self, query: sea_orm::Statement) -> Vec<QueryResult> {
        let rows = match &self.handle {
            Handle::CapturingTransaction(txn) => txn.query_all_raw(query).await,
            _ => self.plain().query_all_raw(query).await,
        };
        rows.expect("the rows")
    }

    fn plain(&self) -> DatabaseExecutor<'_> {
        match &self.handle {
            Handle::Pool(pool) => pool.into(),
            Handle::Transaction(txn) => txn.into(),
            Handle::CapturingPool(pool) => pool.plain().into(),
            Handle::CapturingTransaction(txn) => txn.plain().into(),
        }
    }

    pub async fn write(&self, write: &Write) -> Reply {
        let result = match &self.handle {
            Handle::CapturingPool(pool) => Box::pin(call(pool, self.api, write)).await,
            Handle::CapturingTransaction(txn) => Box::pin(call(txn, self.api, write)).await,
            _ => Box::pin(call(&self.plain(), self.api, write)).await,
        };
        result.unwrap_or_else(Reply::of_error)
    }

    pub async fn end(self, commits: bool) -> Result<(), DbErr> {
        match self.handle {
            Handle::Pool(_) | Handle::CapturingPool(_) => Ok(()),
            Handle::Transaction(txn) if commits => txn.commit().await,
            Handle::Transaction(txn) => txn.rollback().await,
            Handle::CapturingTransaction(txn) if commits => txn.commit().await,
            Handle::CapturingTransaction(txn) => txn.rollback().await,
        }
    }
}

fn with_statement<B: QueryTrait<QueryStatement: Clone>>(
    mut builder: B,
    statement: &B::QueryStatement,
) -> B {
    builder.query().clone_from(statement);
    builder
}

fn active_model<A: ActiveModelTrait>(row: &Row) -> A {
    let mut model = A::default();
    for (column, value) in <A::Entity as EntityTrait>::Column::iter().zip(row) {
        model.set(column, (*value).into());
    }
    model
}

async fn call(db: &impl ConnectionTrait, api: Api, write: &Write) -> Result<Reply, DbErr> {
    let returns = write.method == Method::ManyWithReturning;
    macro_rules! bulk {
        ($builder:expr) => {
            match returns {
                true => Reply::of_models(&$builder.exec_with_returning(db).await?),
                false => Reply::Count($builder.exec(db).await?.rows_affected),
            }
        };
    }
    macro_rules! through {
        ($module:ident) => {
            through!($module, |_insert, select| {
                let columns = tables::$module::Column::iter();
                insert_select::<tables::$module::Entity, _>(db, columns, *select.clone()).await?
            })
        };
        ($module:ident, |$insert:ident, $select:ident| $insert_select:expr) => {{
            use tables::$module::{ActiveModel, Entity};
            match (&write.statement, write.method) {
                (Statement::Update(update), Method::One(id)) => {
                    let model = ActiveModel {
                        id: Unchanged(id),
                        n: Set(0),
                        ..Default::default()
                    };
                    let update = with_statement(Entity::update(model).validate()?, update);
                    Reply::Count(update.exec_without_returning(db).await?.rows_affected)
                }
                (Statement::Update(update), _) => {
                    bulk!(with_statement(Entity::update_many(), update))
                }
                (Statement::Delete(delete), Method::One(id)) => {
                    let delete = with_statement(Entity::delete_by_id(id), delete);
                    Reply::Count(delete.exec(db).await?.rows_affected)
                }
                (Statement::Delete(delete), _) => {
                    bulk!(with_statement(Entity::delete_many(), delete))
                }
                (Statement::Insert(insert, rows), _) => {
                    let models = Vec::from_iter(rows.iter().map(active_model::<ActiveModel>));
                    let insert = with_statement(Entity::insert_many(models), insert);
                    match returns {
                        true => Reply::of_models(&insert.exec_with_returning(db).await?),
                        false => Reply::Count(insert.exec_without_returning(db).await?),
                    }
                }
                (Statement::InsertSelect($insert, $select), _) => Reply::Count($insert_select),
            }
        }};
    }
    let uses_entity = matches!(api, Api::Entity | Api::EntityOnConnection);
    Ok(match uses_entity.then_some(write.table) {
        Some("node_after") => through!(after),
        Some("node_both") => through!(both),
        Some("node_keys") => through!(keys),
        Some("node_after_portable") => through!(after_portable),
        Some("node_both_portable") => through!(both_portable),
        Some("node_keys_portable") => through!(keys_portable),
        // SeaORM's builders take the table from the statement, so one entity serves all tables.
        _ => through!(plain, |insert, _select| db
            .execute(insert)
            .await?
            .rows_affected()),
    })
}
