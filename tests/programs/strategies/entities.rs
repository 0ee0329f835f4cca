//! One table with a column of every type, seen through an entity per payload mode and strategy.

use hare_seaorm_tests::TestDb;
use sea_orm::entity::prelude::*;

#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumIter, DeriveActiveEnum)]
#[sea_orm(rs_type = "String", db_type = "Enum", enum_name = "colour")]
pub enum Colour {
    #[sea_orm(string_value = "red")]
    Red,
    #[sea_orm(string_value = "dark \"blue\"")]
    DarkBlue,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumIter, DeriveActiveEnum)]
#[sea_orm(rs_type = "i32", db_type = "Integer")]
pub enum Level {
    #[sea_orm(num_value = 3)]
    High,
    #[sea_orm(num_value = -1)]
    Low,
}

macro_rules! every {
    ($module:ident, $($capture:tt)*) => {
        pub mod $module {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;

            use super::{Colour, Level};

            #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = "every")]
            #[hare(capture(app = "types", name = "Every", $($capture)*))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: i64,
                #[sea_orm(primary_key, auto_increment = false)]
                pub region: String,
                pub flag: Option<bool>,
                pub small: i16,
                pub number: Option<i32>,
                pub unsigned: Option<u32>,
                pub single: Option<f32>,
                pub double: Option<f64>,
                pub text: Option<String>,
                pub without_case: Option<String>,
                pub padded: Option<String>,
                pub short: Option<String>,
                pub colour: Option<Colour>,
                pub level: Option<Level>,
                pub bytes: Option<Vec<u8>>,
                pub document: Option<Json>,
                pub written: Option<Json>,
                pub uuid: Option<Uuid>,
                pub date: Option<Date>,
                pub time: Option<Time>,
                pub naive: Option<DateTime>,
                pub aware: Option<DateTimeUtc>,
                pub offset: Option<DateTimeWithTimeZone>,
                pub price: Option<Decimal>,
                pub exact: Option<BigDecimal>,
                pub network: Option<IpNetwork>,
                pub numbers: Option<Vec<i32>>,
                pub doubles: Option<Vec<f64>>,
                pub texts: Option<Vec<String>>,
                pub prices: Option<Vec<Decimal>>,
                pub moments: Option<Vec<DateTimeUtc>>,
                pub day: Option<TimeDate>,
                pub clock: Option<TimeTime>,
                pub local: Option<TimeDateTime>,
                pub instant: Option<TimeDateTimeWithTimeZone>,
                pub colours: Option<Vec<Colour>>,
                pub flags: Option<Vec<bool>>,
                pub blobs: Option<Vec<Vec<u8>>>,
                pub days: Option<Vec<Date>>,
                pub documents: Option<Vec<Json>>,
                #[hare(sensitive)]
                pub secret: Option<String>,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

/// Declares an entity for each strategy, with the same options.
macro_rules! pair {
    ($single:ident, $portable:ident, $($capture:tt)*) => {
        every!($single, $($capture)*);
        every!($portable, strategy = "portable", $($capture)*);
    };
}

pair!(
    keys,
    portable_keys,
    payload = "keys",
    ordering_key = "number:{number}",
    ordering_key_may_change
);
pair!(
    after,
    portable_after,
    payload = "after",
    ordering_key = "flag:{flag}"
);
pair!(
    both,
    portable_both,
    payload = "before_and_after",
    ordering_key = "{uuid}/{colour}/{text}/{region}",
    ordering_key_may_change
);
pair!(
    cloud,
    portable_cloud,
    payload = "before_and_after",
    envelope = "cloudevents",
    skip_unchanged(ignore(number)),
    ignore(unsigned),
    ordering_key_may_change
);

/// The non-key columns.
pub const COLUMNS: [&str; 39] = [
    "flag",
    "small",
    "number",
    "unsigned",
    "single",
    "double",
    "text",
    "without_case",
    "padded",
    "short",
    "colour",
    "level",
    "bytes",
    "document",
    "written",
    "uuid",
    "date",
    "time",
    "naive",
    "aware",
    "offset",
    "price",
    "exact",
    "network",
    "numbers",
    "doubles",
    "texts",
    "prices",
    "moments",
    "day",
    "clock",
    "local",
    "instant",
    "colours",
    "flags",
    "blobs",
    "days",
    "documents",
    "secret",
];

/// Creates the table with raw SQL, because SeaORM's schema builder cannot express all of these
/// types.
pub async fn create(t: &TestDb) {
    for sql in [
        "CREATE EXTENSION citext",
        "CREATE TYPE colour AS ENUM ('red', 'dark \"blue\"')",
        "CREATE DOMAIN short_text AS varchar(300) CHECK (value <> 'never')",
        "CREATE TABLE every (id bigint, region text, flag boolean, \
         small smallint NOT NULL DEFAULT 7, number int, unsigned int, single real, \
         double double precision, text text, without_case citext, padded char(9), \
         short short_text, colour colour, level int, \
         bytes bytea, document jsonb, written json, uuid uuid, date date, time time, \
         naive timestamp, aware timestamptz, \"offset\" timestamptz, price numeric(16, 4), \
         exact numeric, network inet, numbers int[], doubles double precision[], texts text[], \
         prices numeric(10, 2)[], moments timestamptz[], day date, clock time, local timestamp, \
         instant timestamptz, colours colour[], flags boolean[], blobs bytea[], days date[], \
         documents jsonb[], secret text, PRIMARY KEY (id, region))",
    ] {
        t.execute(sql).await;
    }
}
