//! A generated field that SeaORM cannot decode fails a captured write, and the manual's fixes work.

use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::prelude::*;
use sea_orm::{IntoActiveModel, QuerySelect, Set};

use crate::entities::entity;

/// Declares a test of one table. Each column has its generated type, its SQL type and a value. An
/// undecodable column also has the field that decodes it.
macro_rules! table {
    ($module:ident, $table:literal, $name:literal, $fixed_name:literal, [$($backend:tt)*],
        decodable { $($good:ident: [$($good_type:tt)*] $good_sql:literal $good_value:literal,)* }
        undecodable { $($bad:ident: [$($bad_type:tt)*] $sql:literal $value:literal
            => $(#[$($cast:tt)*])? [$($fixed_type:tt)*],)* }
    ) => {
        mod $module {
            use super::*;

            entity!(generated, $table, [name = $name], {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: i32,
                $(pub $good: Option<$($good_type)*>,)*
                $(pub $bad: Option<$($bad_type)*>,)*
            });
            entity!(fixed, $table, [name = $fixed_name, payload = "before_and_after"], {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: i32,
                $(pub $good: Option<$($good_type)*>,)*
                $($(#[$($cast)*])? pub $bad: Option<$($fixed_type)*>,)*
            });

            #[on_backends($($backend)*)]
            async fn a_write_fails_until_the_fields_are_fixed(t: TestDb) {
                t.execute(concat!(
                    "CREATE TABLE ", $table, " (id int PRIMARY KEY",
                    $(", ", stringify!($good), " ", $good_sql,)*
                    $(", ", stringify!($bad), " ", $sql,)* ")"
                )).await;
                t.execute(concat!(
                    "INSERT INTO ", $table, " VALUES (1",
                    $(", ", $good_value,)* $(", ", $value,)* ")"
                )).await;
                $(
                    let select = generated::Entity::find().select_only();
                    let select = select.expr(Expr::col(stringify!($bad)));
                    select.into_tuple::<$($bad_type)*>().one(&t.db).await.unwrap_err();
                )*
                let change = generated::ActiveModel { id: Set(1), ..Default::default() };
                let change = generated::ActiveModel { $($good: Set(None),)* ..change };
                change.update(&t.db).await.unwrap_err();
                let unchanged = concat!($table, " WHERE TRUE", $(" AND ", stringify!($good), " IS NOT NULL",)*);
                assert_eq!((t.count(unchanged).await, t.count("hare_outbox").await), (1, 0));

                let row = fixed::Entity::find().one(&t.db).await.unwrap().unwrap();
                let change = row.clone().into_active_model().reset_all();
                assert_eq!(change.update(&t.db).await.unwrap(), row);
                let event = t.event().await;
                assert_eq!(event.payload["before"], event.payload["after"]);
            }
        }
    };
}

table! {
    postgres_types, "post_odd", "PgOdd", "PgFixed", [postgres],
    decodable {
        host: [IpNetwork] "inet" "'10.0.0.1'",
        network: [IpNetwork] "cidr" "'10.0.0.0/8'",
        names: [Vec<String>] "varchar(9)[]" "'{a}'",
        bytes: [Vec<u8>] "bytea" "'a'",
        in_domain: [i32] "information_schema.cardinal_number" "1",
    }
    undecodable {
        price: [Decimal] "money" "1.5" =>
            #[sea_orm(select_as = "numeric", save_as = "money")] [Decimal],
        prices: [Vec<Decimal>] "money[]" "'{1}'" =>
            #[sea_orm(select_as = "numeric[]", save_as = "money[]")] [Vec<Decimal>],
        span: [String] "interval" "'1 day'" =>
            #[sea_orm(select_as = "text", save_as = "interval")] [String],
        opens: [Time] "timetz" "'01:02+03'" =>
            #[sea_orm(select_as = "text", save_as = "timetz")] [String],
        flag: [bool] "bit" "'1'" =>
            #[sea_orm(select_as = "text", save_as = "varbit")] [String],
        flags: [Vec<u8>] "bit(3)" "'101'" =>
            #[sea_orm(select_as = "text", save_as = "varbit")] [String],
    }
}

table! {
    mysql_types, "my_odd", "MyOdd", "MyFixed", [mariadb, mysql],
    decodable {
        flag: [bool] "bit(1)" "1",
        price: [Decimal] "decimal(5, 2)" "1.5",
        title: [String] "varchar(9) COLLATE utf8mb4_bin" "'a'",
        seen: [DateTimeUtc] "timestamp NULL" "'2020-01-02'",
    }
    undecodable {
        built: [i32] "year" "2020" => [u16],
        flags: [Vec<u8>] "bit(9)" "257" => [u64],
        sold: [TimeDateTime] "timestamp NULL" "'2020-01-02'" =>
            #[sea_orm(select_as = "datetime")] [TimeDateTime],
    }
}

table! {
    sqlite_types, "lite_odd", "LiteOdd", "LiteFixed", [sqlite],
    decodable {
        rate: [Decimal] "real(5, 2)" "1.5",
    }
    undecodable {
        price: [Decimal] "money" "2.0" =>
            #[sea_orm(select_as = "real")] [Decimal],
        total: [Decimal] "DECIMAL(5, 2)" "2.0" =>
            #[sea_orm(select_as = "real")] [Decimal],
    }
}
