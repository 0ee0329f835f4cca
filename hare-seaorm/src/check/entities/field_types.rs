//! Warns about fields that SeaORM cannot decode from their columns, such as the `Decimal` that
//! `sea-orm-cli` generates for PostgreSQL's `money`.
//!
//! SeaORM can still write the other columns of such a table, but a captured write reads the row.
//! Fields with a cast or a custom type choose their own decoding, and are skipped.
//!
//! Invariant: the check reads no rows, so it also works on an empty table. Tested in
//! `tests/databases/undecodable.rs`.

use sea_orm::{DbBackend, DbErr};

use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::column::Column;
use crate::capture::data::value_kind::ValueKind;
use crate::check::catalog::table_rows;
use crate::check::causes::Case;
use crate::check::checker::Checker;
use crate::check::report::Level;

/// Evaluates to true if the field has a built-in type, and sqlx refuses to decode that from the SQL
/// type `$info`. `$extra` lists the types that SeaORM passes to sqlx only for the database `$db`.
#[cfg(any(feature = "sqlx-mysql", feature = "sqlx-postgres"))]
macro_rules! sqlx_rejects {
    ($db:ty, $kind:expr, $info:expr, [$($extra:ty),*]) => {{
        use sea_orm::prelude::*;
        let answers = [
            sqlx_rejects!(@any $db, $kind, $info, [
                bool, i8, i16, i32, i64, f32, f64, Vec<u8>, Json, Date, Time, DateTime, DateTimeUtc
                $(, $extra)*
            ]),
            #[cfg(feature = "with-rust_decimal")]
            sqlx_rejects!(@any $db, $kind, $info, [Decimal]),
            #[cfg(feature = "with-bigdecimal")]
            sqlx_rejects!(@any $db, $kind, $info, [BigDecimal]),
            #[cfg(feature = "with-time")]
            sqlx_rejects!(@any $db, $kind, $info, [
                TimeDate, TimeTime, TimeDateTime, TimeDateTimeWithTimeZone
            ]),
        ];
        answers.contains(&true)
    }};
    (@any $db:ty, $kind:expr, $info:expr, [$($rust:ty),*]) => {
        [$($kind.holds::<$rust>() && !<$rust as sea_orm::sqlx::Type<$db>>::compatible($info)),*]
            .contains(&true)
    };
}

impl Checker<'_> {
    /// Compares the fields of `entity` with the types of their columns, which must exist.
    pub(super) async fn check_field_types(&mut self, entity: &AnyEntity) -> Result<(), DbErr> {
        if self.conn.is_mock() || plain_fields(entity).next().is_none() {
            return Ok(());
        }
        match self.conn.backend() {
            #[cfg(feature = "sqlx-postgres")]
            DbBackend::Postgres => self.check_postgres_fields(entity).await?,
            #[cfg(feature = "sqlx-mysql")]
            DbBackend::MySql => self.check_mysql_fields(entity).await,
            DbBackend::Sqlite => self.check_sqlite_fields(entity).await?,
            _ => {}
        }
        Ok(())
    }

    /// Reads the types from the catalog. A query on the table could fail for lack of privileges,
    /// which would abort the caller's transaction.
    #[cfg(feature = "sqlx-postgres")]
    async fn check_postgres_fields(&mut self, entity: &AnyEntity) -> Result<(), DbErr> {
        use sea_orm::sqlx::postgres::types::Oid;
        use sea_orm::sqlx::postgres::{PgTypeInfo, Postgres};

        // Resolves domains to their base types, and arrays to their element types.
        let sql = "WITH RECURSIVE types (name, type, is_array) AS (\
            SELECT a.attname::text, a.atttypid, false FROM pg_catalog.pg_attribute a \
            JOIN pg_catalog.pg_class c ON c.oid = a.attrelid \
            JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace \
            WHERE c.relname = $1 AND a.attnum > 0 AND CASE WHEN $2::text IS NULL \
            THEN pg_catalog.pg_table_is_visible(c.oid) ELSE n.nspname = $2 END \
            UNION ALL SELECT c.name, \
            CASE t.typtype WHEN 'd' THEN t.typbasetype ELSE t.typelem END, \
            c.is_array OR t.typcategory = 'A' \
            FROM types c JOIN pg_catalog.pg_type t ON t.oid = c.type \
            WHERE t.typtype = 'd' OR t.typcategory = 'A') \
            SELECT c.name, t.oid, t.typname::text, t.typcategory = 'S', c.is_array \
            FROM types c JOIN pg_catalog.pg_type t ON t.oid = c.type \
            WHERE t.typtype <> 'd' AND t.typcategory <> 'A'";
        let types: Vec<(String, u32, String, bool, bool)> =
            table_rows(self.conn, sql, &entity.table).await?;
        for (column, kind) in plain_fields(entity) {
            let stored = types.iter().find(|(name, ..)| name == column.name);
            let Some((_, oid, element, is_text, is_array)) = stored else {
                continue;
            };
            let info = PgTypeInfo::with_oid(Oid(*oid));
            // sqlx accepts any bare OID for a string, because it could be that of `citext`.
            let is_rejected = (kind.holds::<String>() && !is_text)
                || sqlx_rejects!(Postgres, kind, &info, [Uuid, DateTimeWithTimeZone]);
            if !is_rejected {
                continue;
            }
            let (rust, select_as, save_as) = match element.as_str() {
                "money" => ("Decimal", "numeric", "money"),
                // A cast to `bit` keeps only the first bit.
                "bit" => ("String", "text", "varbit"),
                other => ("String", "text", other),
            };
            let (rust, array) = if *is_array {
                (format!("Vec<{rust}>"), "[]")
            } else {
                (rust.to_owned(), "")
            };
            let fix = format!(
                "declare the field as `{rust}` with \
                 `#[sea_orm(select_as = \"{select_as}{array}\", save_as = \"{save_as}{array}\")]`"
            );
            self.warn_undecodable(entity, column, &format!("`{element}{array}` values"), &fix);
        }
        Ok(())
    }

    /// Reads the types from a row of NULLs, because sqlx cannot construct them from the catalog.
    #[cfg(feature = "sqlx-mysql")]
    async fn check_mysql_fields(&mut self, entity: &AnyEntity) {
        use sea_orm::sea_query::{Asterisk, Expr, JoinType, Query};
        use sea_orm::sqlx::{Column as _, MySql, Row as _, Type, TypeInfo as _};
        use sea_orm::{ConnectionTrait, QueryResult};

        let no_rows = Query::select()
            .exprs(plain_fields(entity).map(|(column, _)| column.expr()))
            .from(entity.table_ref.clone())
            .and_where(Expr::cust("FALSE"))
            .take();
        let query = Query::select()
            .column(("no_rows", Asterisk))
            .from_subquery(Query::select().expr(Expr::cust("1")).take(), "one_row")
            .join_subquery(JoinType::LeftJoin, no_rows, "no_rows", Expr::cust("TRUE"))
            .take();
        let row = match self.conn.query_one(&query).await {
            Ok(row) => row,
            // A role need not have access to the tables of all entities in its program.
            Err(error) => {
                let message = format!(
                    "the field types of `{}` were not checked: {error}",
                    entity.label
                );
                let case = Case::of(&entity.label);
                self.add_case(Level::Note, "unchecked field types", case, message);
                return;
            }
        };
        let Some(row) = row.as_ref().and_then(QueryResult::try_as_mysql_row) else {
            return;
        };
        for ((column, kind), stored) in plain_fields(entity).zip(row.columns()) {
            let info = stored.type_info();
            // SeaORM decodes a string from its bytes.
            let is_rejected = (kind.holds::<String>()
                && !<Vec<u8> as Type<MySql>>::compatible(info))
                || sqlx_rejects!(MySql, kind, info, [u8, u16, u32, u64]);
            if !is_rejected {
                continue;
            }
            let fix = match info.name() {
                "YEAR" => "declare the field as `u16`",
                "BIT" => "declare the field as `u64`",
                "TIMESTAMP" if column.is_date => "add `#[sea_orm(select_as = \"datetime\")]`",
                _ => "declare the field as `String` with `#[sea_orm(select_as = \"char\")]`",
            };
            self.warn_undecodable(entity, column, &format!("`{}` values", info.name()), fix);
        }
    }

    /// SQLite's types belong to values, so only one mismatch is predictable. A column with integer
    /// or numeric [affinity](https://www.sqlite.org/datatype3.html#type_affinity)
    /// stores 2.0 as an integer, which sqlx does not decode as a float.
    async fn check_sqlite_fields(&mut self, entity: &AnyEntity) -> Result<(), DbErr> {
        let sql = "SELECT name FROM pragma_table_xinfo(?1, ?2) WHERE type LIKE '%int%' OR NOT (\
            upper(type) IN ('', 'ANY') OR type LIKE '%char%' OR type LIKE '%clob%' \
            OR type LIKE '%text%' OR type LIKE '%blob%' \
            OR type LIKE '%real%' OR type LIKE '%floa%' OR type LIKE '%doub%')";
        for name in table_rows::<String>(self.conn, sql, &entity.table).await? {
            for (column, kind) in plain_fields(entity) {
                if column.name.eq_ignore_ascii_case(&name) && is_float_on_sqlite(kind) {
                    let fix = "add `#[sea_orm(select_as = \"real\")]`";
                    self.warn_undecodable(entity, column, "whole numbers", fix);
                }
            }
        }
        Ok(())
    }

    fn warn_undecodable(&mut self, entity: &AnyEntity, column: &Column, values: &str, fix: &str) {
        if !entity.operations.any() {
            return;
        }
        let message = format!(
            "SeaORM cannot decode {values} in the column `{}` of `{}` into the field `{}`, so \
             captured writes of `{}` can fail: {fix}, or give the field and the column matching \
             types",
            column.name, entity.table, column.field, entity.label
        );
        let case = Case::of(&entity.label).part(column.name);
        self.add_case(Level::Warning, &format!("{values}: {fix}"), case, message);
    }
}

/// Returns the fields that are read without a cast.
fn plain_fields(entity: &AnyEntity) -> impl Iterator<Item = (&Column, &ValueKind)> {
    entity
        .model_columns()
        .filter(|column| column.select_expr() == column.expr())
        .filter_map(|column| Some((column, column.kind.as_ref()?)))
}

fn is_float_on_sqlite(kind: &ValueKind) -> bool {
    let candidates = [
        kind.holds::<f32>(),
        kind.holds::<f64>(),
        #[cfg(feature = "with-rust_decimal")]
        kind.holds::<sea_orm::prelude::Decimal>(),
        #[cfg(feature = "with-bigdecimal")]
        kind.holds::<sea_orm::prelude::BigDecimal>(),
    ];
    candidates.contains(&true)
}
