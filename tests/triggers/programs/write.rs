//! The entities, and the ORM call or SQL of each kind of write.

use sea_orm::sea_query::{Expr, ExprTrait, OnConflict};
use sea_orm::sqlx::postgres::PgPoolCopyExt;
use sea_orm::{
    ActiveModelTrait, ConnectionTrait, DatabaseConnection, DbBackend, DbErr, Delete, Insert,
    NotSet, QueryFilter, RuntimeErr, Set, Statement, Update,
};

use super::program::{Kind, Orm, Raw, Table, Write};
use crate::fixture::entity;

/// Declares an entity in the module `$name`, and a function `$name` that writes through it.
macro_rules! writer {
    ($name:ident, $table:literal, $($capture:tt)*) => {
        entity!($name, $table, [triggers, payload = "before_and_after", $($capture)*], {
            #[sea_orm(primary_key, auto_increment = false)]
            pub id: i32,
            pub parent_id: Option<i32>,
            pub amount: i32,
            pub views: i32,
        });

        async fn $name(db: &impl ConnectionTrait, orm: Orm, write: Write) -> Result<u64, DbErr> {
            use $name::{ActiveModel, Column, Entity};

            let rows = [write.id, write.other_id].map(|id| ActiveModel {
                id: Set(id),
                parent_id: Set(write.parent_id),
                amount: Set(write.amount),
                views: Set(write.amount),
            });
            let mut row = rows[0].clone();
            if write.is_view() && matches!(orm, Orm::Update | Orm::GenericUpdate) {
                (row.parent_id, row.amount) = (NotSet, NotSet);
            }
            let range = Expr::col(Column::Id).between(write.id, write.other_id);
            let counter = if write.is_view() { Column::Views } else { Column::Amount };
            let sum = Expr::col(counter).add(write.amount);
            let mut conflict = OnConflict::column(Column::Id);
            match orm {
                Orm::InsertOrSkip => conflict.do_nothing(),
                _ if write.is_view() => conflict.update_column(Column::Views),
                _ => conflict.update_columns([Column::ParentId, Column::Amount]),
            };
            Ok(match orm {
                Orm::Insert => row.insert(db).await.map(|_| 1)?,
                Orm::Update => row.update(db).await.map(|_| 1)?,
                Orm::Delete => row.delete(db).await?.rows_affected,
                Orm::InsertMany => Entity::insert_many(rows).exec_without_returning(db).await?,
                Orm::UpdateMany => {
                    let update = Entity::update_many().col_expr(counter, sum);
                    update.filter(range).exec(db).await?.rows_affected
                }
                Orm::DeleteMany => {
                    Entity::delete_many().filter(range).exec(db).await?.rows_affected
                }
                Orm::Upsert | Orm::InsertOrSkip => {
                    let insert = Entity::insert_many(rows).on_conflict(conflict);
                    insert.exec_without_returning(db).await?
                }
                Orm::ChangeKey => {
                    // The new key is usually in the other partition.
                    let key = Expr::val(22 - write.other_id);
                    let update = Entity::update_many().filter(Expr::col(Column::Id).eq(write.id));
                    update.col_expr(Column::Id, key).exec(db).await?.rows_affected
                }
                Orm::GenericInsert => ActiveModelTrait::insert(row, db).await.map(|_| 1)?,
                Orm::GenericUpdate => ActiveModelTrait::update(row, db).await.map(|_| 1)?,
                Orm::GenericDelete => ActiveModelTrait::delete(row, db).await?.rows_affected,
                Orm::BuilderUpsert => {
                    let insert = Insert::<ActiveModel>::one(row).on_conflict(conflict);
                    insert.exec_without_returning(db).await?
                }
                Orm::BuilderUpdate => {
                    let update = Update::many(Entity).col_expr(counter, sum);
                    update.filter(range).exec(db).await?.rows_affected
                }
                Orm::BuilderDelete => {
                    Delete::many(Entity).filter(range).exec(db).await?.rows_affected
                }
            })
        }
    };
}

// Each strategy has a table that others reference, a partitioned table, a table whose ordering key
// may change, one whose key may not, and one with an ignored column.
writer!(depots, "depot", name = "Depot", ordering_key_may_change);
writer!(
    crates,
    "crate",
    name = "Crate",
    strategy = "portable",
    ordering_key = "parent:{parent_id}",
    ordering_key_may_change,
    ignore(views)
);
writer!(
    parcels,
    "parcel",
    name = "Parcel",
    ordering_key = "parent:{parent_id}",
    ordering_key_may_change,
    ignore(views),
    history
);
writer!(
    express_parcel,
    "express_parcel",
    strategy = "portable",
    ordering_key = "parent:{parent_id}"
);
writer!(
    tallies,
    "tally",
    name = "Tally",
    ordering_key = "parent:{parent_id}"
);

impl Write {
    /// Runs the write on `db`, or on `pool` if it is a `COPY`. Returns the number of affected rows.
    pub async fn run(
        self,
        db: &impl ConnectionTrait,
        pool: &DatabaseConnection,
    ) -> Result<u64, DbErr> {
        match self.kind {
            Kind::Orm(orm) => match self.table {
                Table::Depot => depots(db, orm, self).await,
                Table::Crate => crates(db, orm, self).await,
                Table::Parcel => parcels(db, orm, self).await,
                Table::ExpressParcel => express_parcel(db, orm, self).await,
                Table::Tally => tallies(db, orm, self).await,
            },
            Kind::Raw(Raw::Copy) => {
                let copied = self.copy(pool).await;
                copied.map_err(|error| DbErr::Exec(RuntimeErr::SqlxError(error.into())))
            }
            // Use both the simple and the extended query protocol.
            Kind::Raw(raw) if raw == Raw::Script || self.amount % 2 == 0 => {
                Ok(db.execute_unprepared(&self.sql(raw)).await?.rows_affected())
            }
            Kind::Raw(raw) => {
                let statement = Statement::from_string(DbBackend::Postgres, self.sql(raw));
                Ok(db.execute_raw(statement).await?.rows_affected())
            }
        }
    }

    async fn copy(self, pool: &DatabaseConnection) -> sea_orm::sqlx::Result<u64> {
        let pool = pool.get_postgres_connection_pool();
        let mut copy = pool.copy_in_raw(&self.sql(Raw::Copy)).await?;
        let rows = [self.id, self.other_id].map(|id| format!("{id}\t{}\n", self.amount));
        copy.send(rows.concat().as_bytes()).await?;
        copy.finish().await
    }

    fn sql(self, raw: Raw) -> String {
        let (id, other_id, amount) = (self.id, self.other_id, self.amount);
        let table = self.table.name();
        let parent = self.parent_id.map_or("NULL".into(), |id| id.to_string());
        let range = format!("id BETWEEN {id} AND {other_id}");
        let counter = if self.is_view() { "views" } else { "amount" };
        match raw {
            Raw::Insert => format!("INSERT INTO {table} VALUES ({id}, {parent}, {amount})"),
            Raw::Update if self.is_view() => {
                format!("UPDATE {table} SET views = views + 1 WHERE {range}")
            }
            Raw::Update => format!("UPDATE {table} SET parent_id = {parent} WHERE {range}"),
            Raw::Delete => format!("DELETE FROM {table} WHERE {range}"),
            Raw::Upsert => format!(
                "INSERT INTO {table} SELECT generate_series({id}, {other_id}), {parent}, {amount} \
                 ON CONFLICT (id) DO UPDATE SET {counter} = {table}.{counter} + excluded.amount"
            ),
            Raw::ShiftKeys => format!("UPDATE {table} SET id = id - 1 WHERE {range}"),
            Raw::Script => [Raw::Update, Raw::Delete, Raw::Insert, Raw::Upsert]
                .map(|raw| self.sql(raw))
                .join("; "),
            Raw::Merge => format!(
                "MERGE INTO {table} USING generate_series({id}, {other_id}) AS n ON id = n \
                 WHEN MATCHED AND n % 3 = 0 THEN DELETE \
                 WHEN MATCHED THEN UPDATE SET {counter} = {amount} \
                 WHEN NOT MATCHED THEN INSERT VALUES (n, {parent}, {amount})"
            ),
            Raw::Copy => format!("COPY {table} (id, amount) FROM STDIN"),
            Raw::Truncate if id < 4 => "TRUNCATE parcel_low".to_owned(),
            Raw::Truncate => format!("TRUNCATE {table} CASCADE"),
        }
    }
}
