//! Three entities that between them cover every column type that all four databases store.
//!
//! They declare no relations. `schema` generates their foreign keys and unique constraints.

use std::collections::BTreeMap;

use sea_orm::entity::prelude::*;
use sea_orm::sea_query::Nullable;
use serde::{Deserialize, Serialize};
use serde_json::json;

#[derive(Clone, Debug, PartialEq, Eq, EnumIter, DeriveActiveEnum)]
#[sea_orm(rs_type = "String", db_type = "Enum", enum_name = "random_colour")]
pub enum Colour {
    #[sea_orm(string_value = "red")]
    Red,
    #[sea_orm(string_value = "blue")]
    Blue,
}

#[derive(Clone, Debug, PartialEq, Eq, EnumIter, DeriveActiveEnum)]
#[sea_orm(rs_type = "i32", db_type = "Integer")]
pub enum Level {
    #[sea_orm(num_value = 3)]
    High,
    #[sea_orm(num_value = -1)]
    Low,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, FromJsonQueryResult)]
pub struct Address {
    pub lines: Vec<String>,
}

/// An integer key. Its events go to `hare_history` only.
pub mod node {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    use super::Colour;

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "random_node")]
    #[hare(capture(
        app = "random",
        payload = "before_and_after",
        outbox = hare_seaorm::history::Entity
    ))]
    #[hare(capture(ordering_key_may_change))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub node_ref: Option<i32>,
        pub other_ref: Option<i32>,
        pub tag_ref: Option<String>,
        pub pos: i32,
        pub flag: Option<bool>,
        pub small: Option<i16>,
        pub narrow: Option<f32>,
        pub price: Option<Decimal>,
        pub bytes: Option<Vec<u8>>,
        pub colour: Option<Colour>,
        pub aware: Option<DateTimeUtc>,
        pub doc: Option<Json>,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

/// A text key. Its events go to both `hare_outbox` and `hare_history`.
pub mod tag {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    use super::Level;

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "random_tag")]
    #[hare(capture(app = "random", payload = "before_and_after", history, ignore(views)))]
    #[hare(capture(ordering_key_may_change, not_sensitive(token)))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub code: String,
        pub node_ref: Option<i32>,
        pub other_ref: Option<i32>,
        pub tag_ref: Option<String>,
        pub pos: i32,
        pub views: i32,
        pub big: Option<i64>,
        pub wide: Option<f64>,
        pub note: Option<String>,
        pub token: Option<Uuid>,
        pub grade: Option<Level>,
        pub born: Option<Date>,
        pub clock: Option<Time>,
        pub naive: Option<DateTime>,
        pub body: Json,
        pub doc: Option<Json>,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

/// A composite key. Its events go to `hare_outbox` only. On PostgreSQL, the typed JSON column
/// selects the multi-statement strategy.
pub mod link {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    use super::Address;

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "random_link")]
    #[hare(capture(app = "random", payload = "before_and_after", ignore(views)))]
    #[hare(capture(ordering_key_may_change))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        #[sea_orm(primary_key, auto_increment = false)]
        pub code: String,
        pub node_ref: Option<i32>,
        pub other_ref: Option<i32>,
        pub tag_ref: Option<String>,
        pub pos: i32,
        pub views: i32,
        pub amount: Option<BigDecimal>,
        pub zoned: Option<DateTimeWithTimeZone>,
        pub time_date: Option<TimeDate>,
        pub time_clock: Option<TimeTime>,
        pub time_naive: Option<TimeDateTime>,
        pub time_aware: Option<TimeDateTimeWithTimeZone>,
        #[sea_orm(column_type = "Json")]
        pub address: Option<Address>,
        pub doc: Option<Json>,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

/// Runs code with the module of a table imported as `entity`.
macro_rules! with_table {
    ($table:expr, $code:expr) => {
        with_table!($table, $code, Node node, Tag tag, Link link)
    };
    ($table:expr, $code:expr, $($name:ident $module:ident),+) => {
        match $table {
            $($crate::random::entities::Table::$name => {
                use $crate::random::entities::$module as entity;
                $code
            })+
        }
    };
}
pub(super) use with_table;

/// Some or all of a row's values, by column name.
pub type Row = BTreeMap<&'static str, Value>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Table {
    Node,
    Tag,
    Link,
}

/// A column that takes part in no constraint.
pub struct Field {
    pub name: &'static str,
    /// The column's type on PostgreSQL, on MariaDB and MySQL, and on SQLite.
    pub types: [&'static str; 3],
    /// The values that programs write to it.
    pub values: Vec<Value>,
}

fn nullable<T: Into<Value> + Nullable>(
    name: &'static str,
    types: [&'static str; 3],
    values: impl IntoIterator<Item = T>,
) -> Field {
    let mut values: Vec<Value> = values.into_iter().map(Into::into).collect();
    values.push(<T as Nullable>::null());
    Field {
        name,
        types,
        values,
    }
}

impl Table {
    pub const ALL: [Self; 3] = [Self::Node, Self::Tag, Self::Link];

    /// The tables that have the ignored column `views`.
    pub const WITH_VIEWS: [Self; 2] = [Self::Tag, Self::Link];

    pub fn name(self) -> &'static str {
        match self {
            Self::Node => "random_node",
            Self::Tag => "random_tag",
            Self::Link => "random_link",
        }
    }

    pub fn label(self) -> &'static str {
        match self {
            Self::Node => "random.Node",
            Self::Tag => "random.Tag",
            Self::Link => "random.Link",
        }
    }

    pub fn of_label(label: &str) -> Self {
        let table = Self::ALL.into_iter().find(|table| table.label() == label);
        table.expect("a known label")
    }

    pub fn has_views(self) -> bool {
        Self::WITH_VIEWS.contains(&self)
    }

    pub fn key_columns(self) -> &'static [&'static str] {
        match self {
            Self::Node => &["id"],
            Self::Tag => &["code"],
            Self::Link => &["id", "code"],
        }
    }

    pub fn fields(self) -> Vec<Field> {
        const DECIMAL: [&str; 3] = ["numeric(12, 4)", "decimal(12, 4)", "real"];
        const DATE: [&str; 3] = ["date", "date", "text"];
        const TIME: [&str; 3] = ["time", "time(6)", "time_text"];
        const NAIVE: [&str; 3] = ["timestamp", "datetime(6)", "datetime_text"];
        const AWARE: [&str; 3] = ["timestamptz", "timestamp(6) NULL", "timestamp_text"];
        const JSON: [&str; 3] = ["jsonb", "json", "text"];
        let decimals = ["1.50", "0", "-12345.6789"];
        let documents = [
            json!(null),
            json!("null"),
            json!({"a": [1.5, null], "ä": "\"ß\""}),
        ];
        // The first two differ only below a microsecond.
        let zoned = [
            "2026-12-01T12:00:00.123456789+02:00",
            "2026-12-01T12:00:00.123456001+02:00",
            "1999-12-31T23:59:59+00:00",
        ]
        .map(|text| chrono::DateTime::parse_from_rfc3339(text).unwrap());
        let timed = zoned.map(|at| {
            let nanoseconds = i128::from(at.timestamp_nanos_opt().unwrap());
            TimeDateTimeWithTimeZone::from_unix_timestamp_nanos(nanoseconds).unwrap()
        });
        let addresses = [Vec::new(), vec!["Straße 1".to_owned()]].map(|lines| Address { lines });
        match self {
            Self::Node => vec![
                nullable("flag", ["boolean"; 3], [true, false]),
                nullable("small", ["smallint"; 3], [0, i16::MIN]),
                nullable(
                    "narrow",
                    ["real", "float", "real"],
                    [3e10_f32, 0.1, -1.234_567_8],
                ),
                nullable(
                    "price",
                    DECIMAL,
                    decimals.map(|text| text.parse::<Decimal>().unwrap()),
                ),
                nullable(
                    "bytes",
                    ["bytea", "varbinary(20)", "blob"],
                    [Vec::new(), vec![0_u8, 39, 255]],
                ),
                nullable(
                    "colour",
                    ["random_colour", "enum('red', 'blue')", "text"],
                    [Colour::Red, Colour::Blue],
                ),
                nullable("aware", AWARE, zoned.map(|at| at.to_utc())),
                nullable("doc", JSON, documents),
            ],
            Self::Tag => vec![
                nullable("big", ["bigint"; 3], [1, i64::MAX]),
                nullable(
                    "wide",
                    ["double precision"; 3],
                    [3e10_f64, 0.1 + 0.2, -1e-300],
                ),
                nullable(
                    "note",
                    ["text"; 3],
                    ["", "null", "it's \"ä\" \\ 🐇\n "].map(str::to_owned),
                ),
                nullable(
                    "token",
                    ["uuid", "binary(16)", "blob"],
                    [Uuid::nil(), Uuid::from_u128(u128::MAX / 7)],
                ),
                nullable("grade", ["integer"; 3], [Level::High, Level::Low]),
                nullable("born", DATE, zoned.map(|at| at.date_naive())),
                nullable("clock", TIME, zoned.map(|at| at.time())),
                nullable("naive", NAIVE, zoned.map(|at| at.naive_utc())),
                Field {
                    name: "body",
                    types: ["json NOT NULL", "json NOT NULL", "text NOT NULL"],
                    values: documents.iter().cloned().map(Value::from).collect(),
                },
                nullable("doc", JSON, documents),
            ],
            Self::Link => vec![
                nullable(
                    "amount",
                    DECIMAL,
                    decimals.map(|text| text.parse::<BigDecimal>().unwrap()),
                ),
                nullable("zoned", AWARE, zoned),
                nullable("time_date", DATE, timed.map(|at| at.date())),
                nullable("time_clock", TIME, timed.map(|at| at.time())),
                nullable(
                    "time_naive",
                    NAIVE,
                    timed.map(|at| TimeDateTime::new(at.date(), at.time())),
                ),
                nullable("time_aware", AWARE, timed),
                nullable("address", JSON, addresses),
                nullable("doc", JSON, documents),
            ],
        }
    }
}

/// A primary key as it is stored, including its case.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    pub table: Table,
    /// Zero if the table has no such column.
    pub id: i32,
    /// Empty if the table has no such column.
    pub code: String,
}

impl Key {
    pub fn of_row(table: Table, row: &Row) -> Self {
        Self {
            table,
            id: row.get("id").map_or(0, |id| id.clone().unwrap::<i32>()),
            code: row
                .get("code")
                .map_or_else(String::new, |code| code.clone().unwrap::<String>()),
        }
    }

    pub fn of_image(table: Table, image: &Json) -> Self {
        Self {
            table,
            id: image["id"]
                .as_i64()
                .map_or(0, |id| i32::try_from(id).unwrap()),
            code: image["code"].as_str().unwrap_or_default().to_owned(),
        }
    }
}
