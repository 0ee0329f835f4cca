//! For each table, an uncaptured entity and captured ones with various options. All of them are
//! written by the same code.

use hare_seaorm_tests::Backend;
use sea_orm::prelude::*;
use sea_orm::sea_query::{Expr, ExprTrait, OnConflict};
use sea_orm::{Condition, DatabaseExecutor, IntoActiveModel, TryIntoModel, Value};
use serde_json::Value as Json;

use super::program::{Call, Conflict, Filter, Row};

/// The tables, which differ in their primary key. Programs identify a row by a number, its *name*.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Table {
    /// A UUID key that the application generates, and a unique column.
    Item,
    /// Like [`Self::Item`], in a schema that the entity names.
    Qualified,
    /// An auto-increment key, and a unique column.
    Article,
    /// A composite key of two columns.
    Reading,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// Uses the entity that does not derive `ChangeCapture`.
    Uncaptured,
    Both,
    /// Like [`Self::Both`], but always with the multi-statement strategy.
    Portable,
    After,
    Keys,
}

impl Mode {
    pub fn has_before_image(self) -> bool {
        matches!(self, Self::Both | Self::Portable)
    }
}

macro_rules! entity {
    ($module:ident, ($($table:tt)*), { $($key:tt)* }, uncaptured) => {
        entity!(@ $module, ($($table)*), { $($key)* }, {}, {
            impl ActiveModelBehavior for ActiveModel {}
        });
    };
    ($module:ident, ($($table:tt)*), { $($key:tt)* }, $($capture:tt)*) => {
        entity!(@ $module, ($($table)*), { $($key)* }, {
            #[derive(hare_seaorm::ChangeCapture)]
            #[hare(capture(app = "depot", topic = "{table}", $($capture)*))]
        }, {});
    };
    (
        @ $module:ident, ($($table:tt)*), { $($key:tt)* },
        { $($attributes:tt)* }, { $($behavior:tt)* }
    ) => {
        pub mod $module {
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, DeriveEntityModel)]
            #[sea_orm($($table)*)]
            $($attributes)*
            pub struct Model {
                $($key)*
                pub title: String,
                pub size: i32,
                /// Computed by the database in some kinds of table.
                pub total: Option<i32>,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}

            $($behavior)*
        }
    };
}

macro_rules! item {
    ($module:ident, $table:tt, $($how:tt)*) => {
        entity!($module, $table, {
            #[sea_orm(primary_key, auto_increment = false)]
            pub id: Uuid,
            #[sea_orm(unique)]
            pub sku: String,
        }, $($how)*);
    };
}

macro_rules! article {
    ($module:ident, $($how:tt)*) => {
        entity!($module, (table_name = "article"), {
            #[sea_orm(primary_key)]
            pub id: i32,
            #[sea_orm(unique)]
            pub sku: String,
        }, $($how)*);
    };
}

macro_rules! reading {
    ($module:ident, $($how:tt)*) => {
        entity!($module, (table_name = "reading"), {
            #[sea_orm(primary_key, auto_increment = false)]
            pub id: i32,
            #[sea_orm(primary_key, auto_increment = false)]
            pub region: String,
        }, $($how)*);
    };
}

item!(item, (table_name = "item"), uncaptured);
item!(
    item_both,
    (table_name = "item"),
    name = "ItemBoth",
    payload = "before_and_after"
);
item!(
    item_portable,
    (table_name = "item"),
    name = "ItemPortable",
    payload = "before_and_after",
    strategy = "portable"
);
item!(
    item_after,
    (table_name = "item"),
    name = "ItemAfter",
    payload = "after"
);
item!(
    qualified,
    (schema_name = "hare_test_abroad", table_name = "item"),
    uncaptured
);
item!(
    qualified_both,
    (schema_name = "hare_test_abroad", table_name = "item"),
    name = "Abroad",
    payload = "before_and_after"
);
article!(article, uncaptured);
article!(article_both, payload = "before_and_after");
reading!(reading, uncaptured);
reading!(
    reading_both,
    name = "ReadingBoth",
    payload = "before_and_after"
);
reading!(reading_keys, name = "ReadingKeys", payload = "keys");

impl Table {
    pub fn name(self) -> &'static str {
        match self {
            Self::Item => "item",
            Self::Qualified => "hare_test_abroad.item",
            Self::Article => "article",
            Self::Reading => "reading",
        }
    }

    /// Returns the capture modes that the table has entities for.
    pub fn modes(self) -> &'static [Mode] {
        match self {
            Self::Item => &[Mode::Both, Mode::Portable, Mode::After],
            Self::Qualified | Self::Article => &[Mode::Both],
            Self::Reading => &[Mode::Both, Mode::Both, Mode::Keys],
        }
    }

    /// Returns the DDL of the primary key and the unique column.
    pub fn keys(self, backend: Backend) -> &'static str {
        match (self, backend) {
            (Self::Item | Self::Qualified, Backend::Postgres) => {
                "id uuid PRIMARY KEY, sku varchar(20) NOT NULL UNIQUE"
            }
            (Self::Item | Self::Qualified, _) => {
                "id binary(16) PRIMARY KEY, sku varchar(20) NOT NULL UNIQUE"
            }
            (Self::Article, Backend::Postgres) => {
                "id serial PRIMARY KEY, sku varchar(20) NOT NULL UNIQUE"
            }
            (Self::Article, Backend::MariaDb | Backend::MySql) => {
                "id int AUTO_INCREMENT PRIMARY KEY, sku varchar(20) NOT NULL UNIQUE"
            }
            (Self::Article, Backend::Sqlite) => {
                "id integer PRIMARY KEY AUTOINCREMENT, sku varchar(20) NOT NULL UNIQUE"
            }
            (Self::Reading, _) => "id int, region varchar(20), PRIMARY KEY (id, region)",
        }
    }

    pub fn primary_key(self) -> &'static [&'static str] {
        match self {
            Self::Reading => &["id", "region"],
            _ => &["id"],
        }
    }

    /// Returns the columns that the trigger log records, starting with the row's name.
    pub fn logged_columns(self) -> [&'static str; 4] {
        [self.unique()[0], "title", "size", "total"]
    }

    /// Returns the columns of the conflict target.
    fn unique(self) -> &'static [&'static str] {
        match self {
            Self::Reading => &["id", "region"],
            _ => &["sku"],
        }
    }

    fn name_of(self, row: u8) -> Vec<(&'static str, Value)> {
        match self {
            Self::Reading => {
                let region = ["europe", "asia", "oceania"][usize::from(row % 3)];
                vec![("id", i32::from(row).into()), ("region", region.into())]
            }
            _ => vec![("sku", format!("sku-{row:03}").into())],
        }
    }

    fn values(self, row: &Row) -> Vec<(&'static str, Value)> {
        let mut values = self.name_of(row.name);
        if matches!(self, Self::Item | Self::Qualified) {
            values.push(("id", Uuid::from_u128(row.id).into()));
        }
        values.extend([("title", row.title.into()), ("size", row.size.into())]);
        values
    }

    fn comparable(self, row: &impl serde::Serialize) -> Json {
        self.without_generated_key(json(row))
    }

    /// Removes an auto-increment key, because its value depends on the interleaving.
    pub fn without_generated_key(self, mut row: Json) -> Json {
        if self == Self::Article {
            row.as_object_mut().expect("an object").remove("id");
        }
        row
    }
}

fn column<E: EntityTrait>(name: &str) -> E::Column {
    name.parse().ok().expect("a column of the table")
}

fn has_name<E: EntityTrait>(table: Table, name: u8) -> Condition {
    let names = table.name_of(name).into_iter();
    names.fold(Condition::all(), |all, (name, value)| {
        all.add(column::<E>(name).eq(value))
    })
}

impl Filter {
    fn condition<E: EntityTrait>(&self, table: Table) -> Condition {
        let min_size = self
            .min_size
            .map(|min_size| column::<E>("size").gte(min_size));
        if self.names.0 == self.names.1 {
            return has_name::<E>(table, self.names.0).add_option(min_size);
        }
        let name = column::<E>(table.unique()[0]);
        let [from, to] =
            [self.names.0, self.names.1].map(|row| table.name_of(row).swap_remove(0).1);
        Condition::all()
            .add(name.gte(from))
            .add(name.lte(to))
            .add_option(min_size)
    }
}

/// Runs a call on one entity, and returns its result as JSON.
macro_rules! write_with {
    ($module:ident, $call:expr, $table:expr, $db:expr) => {{
        use $module::{ActiveModel, Column, Entity};
        let (table, db): (Table, &DatabaseExecutor<'_>) = ($table, $db);
        let changed = |mut model: ActiveModel, values: &[(&'static str, Value)]| {
            for (name, value) in values {
                model.set(column::<Entity>(name), value.clone());
            }
            model
        };
        let new = |row: &Row| changed(<ActiveModel as Default>::default(), &table.values(row));
        let found = async |name: u8| {
            Entity::find()
                .filter(has_name::<Entity>(table, name))
                .one(db)
                .await
        };
        let values = |row: &Row| [("title", Value::from(row.title)), ("size", row.size.into())];
        Ok(match $call {
            Call::Insert(row) => table.comparable(&new(row).insert(db).await?),
            Call::Save(row) => match found(row.name).await? {
                Some(existing) => {
                    let saved = changed(existing.into_active_model(), &values(row))
                        .save(db)
                        .await?;
                    table.comparable(&saved.try_into_model()?)
                }
                None if table == Table::Article => {
                    table.comparable(&new(row).save(db).await?.try_into_model()?)
                }
                None => table.comparable(&new(row).insert(db).await?),
            },
            Call::Update(row) => match found(row.name).await? {
                Some(existing) => table.comparable(
                    &changed(existing.into_active_model(), &values(row))
                        .update(db)
                        .await?,
                ),
                None => Json::Null,
            },
            Call::Delete(name) => match found(*name).await? {
                Some(existing) => existing.delete(db).await?.rows_affected.into(),
                None => Json::Null,
            },
            Call::InsertMany {
                rows,
                conflict,
                returns,
            } => {
                let insert = Entity::insert_many(rows.iter().map(new));
                let unique = table.unique().iter().map(|name| column::<Entity>(name));
                let returns = *returns && db.support_returning();
                match conflict {
                    Conflict::Skips => {
                        let skipped = insert
                            .on_conflict_do_nothing_on(unique)
                            .exec_without_returning(db)
                            .await?;
                        format!("{skipped:?}").into()
                    }
                    Conflict::Fails if returns => insert
                        .exec_with_returning(db)
                        .await?
                        .iter()
                        .map(|row| table.comparable(row))
                        .collect(),
                    Conflict::Fails => insert.exec_without_returning(db).await?.into(),
                    Conflict::Updates => {
                        let conflict = OnConflict::columns(unique)
                            .update_columns([Column::Title, Column::Size])
                            .to_owned();
                        let upsert = insert.on_conflict(conflict);
                        if returns {
                            upsert
                                .exec_with_returning(db)
                                .await?
                                .iter()
                                .map(|row| table.comparable(row))
                                .collect()
                        } else {
                            upsert.exec_without_returning(db).await?.into()
                        }
                    }
                }
            }
            Call::UpdateMany {
                filter,
                title,
                returns,
            } => {
                let update = Entity::update_many()
                    .filter(filter.condition::<Entity>(table))
                    .col_expr(Column::Title, Expr::val(*title))
                    .col_expr(Column::Size, Expr::col(Column::Size).add(1));
                if *returns && db.support_returning() {
                    sorted(
                        update
                            .exec_with_returning(db)
                            .await?
                            .iter()
                            .map(|row| table.comparable(row)),
                    )
                } else {
                    update.exec(db).await?.rows_affected.into()
                }
            }
            Call::DeleteMany { filter, returns } => {
                let delete = Entity::delete_many().filter(filter.condition::<Entity>(table));
                if *returns && db.support_returning() {
                    sorted(
                        delete
                            .exec_with_returning(db)
                            .await?
                            .iter()
                            .map(|row| table.comparable(row)),
                    )
                } else {
                    delete.exec(db).await?.rows_affected.into()
                }
            }
        })
    }};
}

/// Sorts returned rows, because the database returns them in scan order.
fn sorted(rows: impl Iterator<Item = Json>) -> Json {
    let mut rows: Vec<_> = rows.collect();
    rows.sort_by_key(Json::to_string);
    rows.into()
}

pub async fn write(
    call: &Call,
    table: Table,
    mode: Mode,
    db: &DatabaseExecutor<'_>,
) -> Result<Json, DbErr> {
    match (table, mode) {
        (Table::Item, Mode::Uncaptured) => write_with!(item, call, table, db),
        (Table::Item, Mode::Portable) => write_with!(item_portable, call, table, db),
        (Table::Item, Mode::After) => write_with!(item_after, call, table, db),
        (Table::Item, _) => write_with!(item_both, call, table, db),
        (Table::Qualified, Mode::Uncaptured) => write_with!(qualified, call, table, db),
        (Table::Qualified, _) => write_with!(qualified_both, call, table, db),
        (Table::Article, Mode::Uncaptured) => write_with!(article, call, table, db),
        (Table::Article, _) => write_with!(article_both, call, table, db),
        (Table::Reading, Mode::Uncaptured) => write_with!(reading, call, table, db),
        (Table::Reading, Mode::Keys) => write_with!(reading_keys, call, table, db),
        (Table::Reading, _) => write_with!(reading_both, call, table, db),
    }
}

/// Returns all rows of a table, with all columns.
pub async fn rows(table: Table, db: &DatabaseConnection) -> Result<Vec<Json>, DbErr> {
    macro_rules! rows {
        ($module:ident) => {
            $module::Entity::find()
                .all(db)
                .await?
                .iter()
                .map(json)
                .collect()
        };
    }
    Ok(match table {
        Table::Item => rows!(item),
        Table::Qualified => rows!(qualified),
        Table::Article => rows!(article),
        Table::Reading => rows!(reading),
    })
}

fn json(row: &impl serde::Serialize) -> Json {
    serde_json::to_value(row).expect("a row has a JSON form")
}
