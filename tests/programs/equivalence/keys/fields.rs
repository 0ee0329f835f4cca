//! The Rust types of the keys, and their entities. Every table has the columns `label`, `a`, `k`
//! and `n`, where `k` has the type under test. No write changes a `label`.

use std::str::FromStr;

use base64::prelude::{BASE64_STANDARD, Engine};
use futures_util::future::BoxFuture;
use hare_seaorm::capture::{CapturedEntity, backfill};
use sea_orm::prelude::*;
use sea_orm::value::TextUuid;

/// A Rust type for `k`.
pub struct Field {
    pub name: &'static str,
    /// The captured tables. A program picks its parent and its child from them.
    pub tables: &'static [Table],
    /// Decodes the column `k`. Returns `None` for `NULL`.
    pub decode: fn(&QueryResult) -> Result<Option<Value>, DbErr>,
    /// Parses the text of the field in an event.
    pub parse: fn(&str) -> Option<Value>,
    pub select_as: fn(Expr) -> Expr,
    pub save_as: fn(Expr) -> Expr,
}

#[derive(Debug, Clone, Copy)]
pub struct Table {
    pub name: &'static str,
    pub key: Key,
    /// `None` if the table is not captured.
    pub capture: Option<Capture>,
}

#[derive(Debug, Clone, Copy)]
pub struct Capture {
    pub payload: &'static str,
    pub backfill: fn(&DatabaseConnection, Backfill) -> BoxFuture<'_, Result<u64, DbErr>>,
}

/// The primary key of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Key {
    /// `k`
    Single,
    /// `(a, k)`
    Pair,
    /// `label`. In a parent, `k` is unique.
    Label,
}

impl Key {
    pub fn columns(self) -> &'static [&'static str] {
        match self {
            Self::Single => &["k"],
            Self::Pair => &["a", "k"],
            Self::Label => &["label"],
        }
    }

    /// Returns the columns that a child references.
    pub fn referenced(self) -> &'static [&'static str] {
        match self {
            Self::Pair => &["a", "k"],
            Self::Single | Self::Label => &["k"],
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub struct Backfill {
    pub batch_size: u16,
    /// The number of rows in the table. A backfill that exceeds it might never end.
    pub rows: u64,
}

fn run_backfill<E: CapturedEntity>(
    db: &DatabaseConnection,
    Backfill { batch_size, rows }: Backfill,
) -> BoxFuture<'_, Result<u64, DbErr>> {
    backfill::<E>(db)
        .batch_size(batch_size.into())
        .on_progress(move |so_far| assert!(so_far.rows() <= rows, "the backfill repeats rows"))
        .into_future()
}

/// Text that loses its case when it is decoded.
#[derive(Clone, Debug, PartialEq, Eq, DeriveValueType)]
#[sea_orm(value_type = "String")]
pub struct Lowercase(String);

impl FromStr for Lowercase {
    type Err = std::convert::Infallible;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Ok(Self(text.to_lowercase()))
    }
}

impl std::fmt::Display for Lowercase {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

impl sea_orm::TryFromU64 for Lowercase {
    fn try_from_u64(_: u64) -> Result<Self, DbErr> {
        Err(DbErr::ConvertFromU64("Lowercase"))
    }
}

fn parse<K: FromStr + Into<Value>>(text: &str) -> Option<Value> {
    text.parse::<K>().ok().map(Into::into)
}

fn parse_bytes(text: &str) -> Option<Value> {
    BASE64_STANDARD.decode(text).ok().map(Into::into)
}

macro_rules! model {
    (Single, $head:tt, $type:ty, [$($cast:tt)*]) => {
        model!(@ $head, {
            pub label: i32,
            pub a: Option<i32>,
            #[sea_orm(primary_key, auto_increment = false, $($cast)*)]
            pub k: $type,
            pub n: i32,
        });
    };
    (Pair, $head:tt, $type:ty, [$($cast:tt)*]) => {
        model!(@ $head, {
            pub label: i32,
            #[sea_orm(primary_key, auto_increment = false)]
            pub a: i32,
            #[sea_orm(primary_key, auto_increment = false, $($cast)*)]
            pub k: $type,
            pub n: i32,
        });
    };
    (Label, $head:tt, $type:ty, [$($cast:tt)*]) => {
        model!(@ $head, {
            #[sea_orm(primary_key, auto_increment = false)]
            pub label: i32,
            pub a: Option<i32>,
            #[sea_orm(nullable, $($cast)*)]
            pub k: Option<$type>,
            pub n: i32,
        });
    };
    (@ ($table:tt, $($capture:tt)*), $fields:tt) => {
        #[derive(Clone, Debug, PartialEq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
        #[sea_orm(table_name = $table)]
        #[hare(capture(app = "keys", topic = "{table}", $($capture)*))]
        #[hare(capture(ordering_key_may_change))]
        pub struct Model $fields

        #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
        pub enum Relation {}
    };
}

/// Declares a [`Field`], and an entity for each of its tables.
macro_rules! field {
    (
        $field:ident: $type:ty, $parse:expr, $cast:tt;
        $($module:ident $table:tt: $key:ident, $payload:tt $(, $strategy:tt)?;)+
    ) => {
        $(
            mod $module {
                use super::*;

                model!($key, ($table, payload = $payload $(, strategy = $strategy)?), $type, $cast);
            }
        )+

        pub static $field: Field = Field {
            name: stringify!($type),
            tables: &[$(Table {
                name: $table,
                key: Key::$key,
                capture: Some(Capture {
                    payload: $payload,
                    backfill: run_backfill::<$module::Entity>,
                }),
            }),+],
            decode: |row| Ok(row.try_get::<Option<$type>>("", "k")?.map(Into::into)),
            parse: $parse,
            select_as: field!(@ select_as, $($module)+),
            save_as: field!(@ save_as, $($module)+),
        };
    };
    (@ $cast:ident, $first:ident $($other:ident)*) => {
        |expr| $first::Column::K.$cast(expr)
    };
}

field! { SIGNED: i64, parse::<i64>, [];
    signed_single "signed_single": Single, "keys";
    signed_pair "signed_pair": Pair, "after", "portable";
}
field! { UNSIGNED: u64, parse::<u64>, [];
    unsigned_single "unsigned_single": Single, "after";
    unsigned_pair "unsigned_pair": Pair, "before_and_after";
}
field! { BOOL: bool, parse::<bool>, [];
    bool_pair "bool_pair": Pair, "before_and_after", "portable";
    bool_label "bool_label": Label, "after";
}
field! { TEXT: String, parse::<String>, [];
    text_single "text_single": Single, "before_and_after", "portable";
    text_single_keys "text_single_keys": Single, "keys";
    text_pair "text_pair": Pair, "after";
    text_pair_both "text_pair_both": Pair, "before_and_after", "portable";
    text_pair_keys "text_pair_keys": Pair, "keys", "portable";
    text_label "text_label": Label, "before_and_after";
}
field! { LOWERCASE: Lowercase, parse::<Lowercase>, [];
    lower_single "lower_single": Single, "after";
    lower_pair "lower_pair": Pair, "before_and_after", "portable";
    lower_label "lower_label": Label, "keys";
}
field! { BYTES: Vec<u8>, parse_bytes, [];
    bytes_single "bytes_single": Single, "before_and_after", "portable";
    bytes_pair "bytes_pair": Pair, "keys";
}
field! { UUID: Uuid, parse::<Uuid>, [];
    uuid_single "uuid_single": Single, "after";
    uuid_pair "uuid_pair": Pair, "before_and_after", "portable";
}
field! { TEXT_UUID: TextUuid, parse::<TextUuid>, [];
    text_uuid_pair "text_uuid_pair": Pair, "after", "portable";
    text_uuid_single "text_uuid_single": Single, "before_and_after";
}
field! { UTC: DateTimeUtc, parse::<DateTimeUtc>, [];
    utc_single "utc_single": Single, "before_and_after", "portable";
    utc_pair "utc_pair": Pair, "keys";
    utc_label "utc_label": Label, "after";
}
field! { NAIVE: DateTime, parse::<DateTime>, [];
    naive_single "naive_single": Single, "keys", "portable";
    naive_pair "naive_pair": Pair, "before_and_after";
}
field! { ZONED: DateTimeWithTimeZone, parse::<DateTimeWithTimeZone>, [];
    zoned_single "zoned_single": Single, "after";
    zoned_pair "zoned_pair": Pair, "before_and_after", "portable";
}
field! { DATE: Date, parse::<Date>, [];
    date_pair "date_pair": Pair, "after", "portable";
    date_label "date_label": Label, "keys";
}
field! { TIME: Time, parse::<Time>, [];
    time_single "time_single": Single, "before_and_after", "portable";
    time_pair "time_pair": Pair, "after";
}
field! { DECIMAL: Decimal, parse::<Decimal>, [];
    decimal_single "decimal_single": Single, "after";
    decimal_pair "decimal_pair": Pair, "before_and_after", "portable";
}
field! { FLOAT: f32, parse::<f32>, [];
    float_single "float_single": Single, "before_and_after", "portable";
    float_pair "float_pair": Pair, "after";
}
field! { DOUBLE: f64, parse::<f64>, [];
    double_pair "double_pair": Pair, "before_and_after", "portable";
    double_label "double_label": Label, "after";
}
field! { CAST_TO_TEXT: String, parse::<String>, [select_as = "text", save_as = "numeric"];
    cast_text_single "cast_text_single": Single, "before_and_after", "portable";
    cast_text_pair "cast_text_pair": Pair, "after";
}
field! { CAST_TO_CHAR: String, parse::<String>, [select_as = "char", save_as = "decimal(40,5)"];
    cast_char_single "cast_char_single": Single, "after";
    cast_char_pair "cast_char_pair": Pair, "before_and_after";
}
