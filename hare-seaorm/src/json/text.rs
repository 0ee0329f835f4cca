//! [`JsonText`], the type of payloads and headers, and its SeaORM conversions.
//!
//! Invariant: JSON stays text from the writer to the receiver. On PostgreSQL the column is `json`,
//! because `jsonb` reorders keys. On MariaDB and MySQL it is `LONGTEXT`, because MySQL's `JSON`
//! rounds large integers and MariaDB's is an alias of `LONGTEXT`. On SQLite it is text. The types
//! are chosen in `hare-seaorm-migration/src/dialect.rs`.

use std::fmt;

use sea_orm::sea_query::{ArrayType, ColumnType, Nullable, ValueType, ValueTypeErr};
use sea_orm::{
    ActiveValue, ColIdx, DbErr, IntoActiveValue, QueryResult, TryFromU64, TryGetError, TryGetable,
    Value,
};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::ser::{Error as _, Serialize, Serializer};
use serde_json::value::RawValue;

use super::encoding::{
    EncodeError, MAX_DOCUMENT_DEPTH, MAX_JSON_DEPTH, append, check_depth, to_text,
};
use crate::error::Error;

/// Valid JSON text that is preserved byte for byte.
///
/// `0.1000` stays `0.1000`, and a number of any length keeps all of its digits.
///
/// As an entity field, it can be read from a `json`, `jsonb` or text column. It is written as text,
/// so PostgreSQL accepts it for a `json` column only if the statement casts it. This library's own
/// statements do that.
///
/// To keep payloads out of logs, [`Debug`](fmt::Debug) does not show the text and `Display` is not
/// implemented.
///
/// ```
/// use hare_seaorm::json::JsonText;
///
/// let text = JsonText::of(&("a", 1_u128 << 70))?;
/// assert_eq!(text.as_str(), r#"["a",1180591620717411303424]"#);
/// assert_eq!(text.parse::<(String, u128)>().unwrap().1, 1 << 70);
/// # Ok::<(), hare_seaorm::Error>(())
/// ```
#[doc(alias = "raw JSON", alias = "RawValue")]
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct JsonText(String);

impl JsonText {
    /// Serialises `value` as compact JSON.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Validation`] if the value contains NaN or an infinity, nests arrays and
    /// objects more than 127 levels deep, or fails to serialise.
    #[doc(alias = "serialize", alias = "to_json")]
    pub fn of<T: Serialize + ?Sized>(value: &T) -> Result<Self, Error> {
        to_text(value)
            .map(Self::from_trusted)
            .map_err(|error| error.into_validation("the value"))
    }

    /// Validates JSON text and wraps it unchanged.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Validation`] if the text is not exactly one JSON value, or nests arrays and
    /// objects more than 127 levels deep.
    pub fn from_text(text: impl Into<String>) -> Result<Self, Error> {
        let text = text.into();
        check_syntax(&text)
            .and_then(|()| check_depth(&text, MAX_JSON_DEPTH))
            .map_err(|error| error.into_validation("the JSON text"))?;
        Ok(Self(text))
    }

    /// Wraps JSON text that this library generated. The syntax is checked only in debug builds.
    pub(crate) fn from_trusted(text: String) -> Self {
        debug_assert!(
            check_syntax(&text).is_ok(),
            "the library wrote text that is not JSON"
        );
        Self(text)
    }

    /// Returns the text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Converts the text into a `String` without copying.
    pub fn into_string(self) -> String {
        self.0
    }

    /// Deserialises the text as `T`.
    ///
    /// # Errors
    ///
    /// Returns serde_json's error if the text does not match `T`.
    #[doc(alias = "deserialize")]
    pub fn parse<T: DeserializeOwned>(&self) -> serde_json::Result<T> {
        serde_json::from_str(&self.0)
    }
}

/// Serialises a value that will be embedded in a captured event, such as a column value in `before`
/// or `after`.
///
/// # Errors
/// Fails like [`to_text`], but with the lower depth limit [`MAX_DOCUMENT_DEPTH`].
pub(crate) fn to_document<T: Serialize + ?Sized>(value: &T) -> Result<JsonText, EncodeError> {
    let mut text = String::new();
    append(&mut text, value, MAX_DOCUMENT_DEPTH)?;
    Ok(JsonText::from_trusted(text))
}

/// Returns an error unless `text` is exactly one JSON value. The nesting depth is not checked.
fn check_syntax(text: &str) -> Result<(), EncodeError> {
    match serde_json::from_str::<IgnoredAny>(text) {
        Ok(_) => Ok(()),
        Err(cause) => Err(EncodeError::with_source("it is not JSON", cause)),
    }
}

impl AsRef<str> for JsonText {
    fn as_ref(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for JsonText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "JsonText([redacted; {} bytes])", self.0.len())
    }
}

/// Serialises the contained JSON unchanged. This works only with serde_json's serialisers.
impl Serialize for JsonText {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let raw: &RawValue = serde_json::from_str(&self.0).map_err(S::Error::custom)?;
        raw.serialize(serializer)
    }
}

impl From<JsonText> for Value {
    fn from(text: JsonText) -> Self {
        Value::String(Some(text.0))
    }
}

impl Nullable for JsonText {
    fn null() -> Value {
        Value::String(None)
    }
}

impl ValueType for JsonText {
    fn try_from(value: Value) -> Result<Self, ValueTypeErr> {
        match value {
            Value::String(Some(text)) => Self::from_text(text).map_err(|_| ValueTypeErr),
            Value::Json(Some(document)) => Self::of(&document).map_err(|_| ValueTypeErr),
            _ => Err(ValueTypeErr),
        }
    }

    fn type_name() -> String {
        "JsonText".to_owned()
    }

    fn array_type() -> ArrayType {
        ArrayType::String
    }

    fn column_type() -> ColumnType {
        ColumnType::Json
    }
}

impl IntoActiveValue<JsonText> for JsonText {
    fn into_active_value(self) -> ActiveValue<JsonText> {
        ActiveValue::Set(self)
    }
}

/// Always fails. SeaORM requires this trait, but JSON text is never a generated key.
impl TryFromU64 for JsonText {
    fn try_from_u64(_: u64) -> Result<Self, DbErr> {
        Err(DbErr::ConvertFromU64("JsonText"))
    }
}

impl TryGetable for JsonText {
    /// Rejects text that is not JSON. The depth is not limited, so that rows written by other
    /// programs stay readable.
    fn try_get_by<I: ColIdx>(row: &QueryResult, index: I) -> Result<Self, TryGetError> {
        #[cfg(feature = "sqlx-postgres")]
        if let Some(row) = row.try_as_pg_row()
            && let Some(text) = try_get_json_column(row, index.as_sqlx_postgres_index(), index)?
        {
            return Ok(text);
        }
        #[cfg(feature = "sqlx-mysql")]
        if let Some(row) = row.try_as_mysql_row()
            && let Some(text) = try_get_json_column(row, index.as_sqlx_mysql_index(), index)?
        {
            return Ok(text);
        }
        let text = String::try_get_by(row, index)?;
        check_syntax(&text).map_err(|error| DbErr::TryIntoErr {
            from: "String",
            into: "JsonText",
            source: std::sync::Arc::new(error.into_validation(format!("the column {index:?}"))),
        })?;
        Ok(Self(text))
    }
}

/// Reads a PostgreSQL `json[]` or `jsonb[]` column as the text that `to_json` returns for it.
/// Returns `None` for NULL and for any other column.
#[cfg(feature = "sqlx-postgres")]
pub(crate) fn read_json_array(row: &QueryResult, column: &str) -> Option<JsonText> {
    use itertools::Itertools;
    use sea_orm::sqlx::Row as _;

    // sqlx's JSON types would drop the whitespace around each document.
    let documents: Vec<String> = row.try_as_pg_row()?.try_get_unchecked(column).ok()?;
    // The binary format of `jsonb` is the version byte 1, followed by the text.
    let texts = documents
        .iter()
        .map(|text| text.trim_start_matches('\u{1}'));
    let text = format!("[{}]", texts.format(","));
    check_syntax(&text).is_ok().then_some(JsonText(text))
}

/// Returns `None`, because only PostgreSQL has arrays.
#[cfg(not(feature = "sqlx-postgres"))]
pub(crate) fn read_json_array(_: &QueryResult, _: &str) -> Option<JsonText> {
    None
}

/// Reads a column as JSON text if sqlx can decode its type as JSON. Returns `Ok(None)` for any
/// other type, which the caller then reads as a string.
///
/// `index` and `name` identify the same column. `name` is used only in errors.
///
/// # Errors
/// Returns [`TryGetError::Null`] for NULL, and a query error if the column is missing or cannot be
/// decoded.
#[cfg(any(feature = "sqlx-mysql", feature = "sqlx-postgres"))]
fn try_get_json_column<R, I>(
    row: &R,
    index: I,
    name: impl ColIdx,
) -> Result<Option<JsonText>, TryGetError>
where
    R: sea_orm::sqlx::Row,
    I: sea_orm::sqlx::ColumnIndex<R>,
    sea_orm::sqlx::types::Json<Box<RawValue>>:
        sea_orm::sqlx::Type<R::Database> + for<'r> sea_orm::sqlx::Decode<'r, R::Database>,
{
    use sea_orm::sqlx::{Decode as _, Error as SqlxError, Type as _, ValueRef as _, types::Json};

    let query_error =
        |error: SqlxError| DbErr::Query(sea_orm::RuntimeErr::SqlxError(std::sync::Arc::new(error)));
    let value = row.try_get_raw(index).map_err(query_error)?;
    if value.is_null() {
        return Err(TryGetError::Null(format!("{name:?}")));
    }
    if !Json::<Box<RawValue>>::compatible(&value.type_info()) {
        return Ok(None);
    }
    let Json(raw) = Json::<Box<RawValue>>::decode(value).map_err(|source| {
        query_error(SqlxError::ColumnDecode {
            index: format!("{name:?}"),
            source,
        })
    })?;
    Ok(Some(JsonText(Box::<str>::from(raw).into())))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use sea_orm::entity::prelude::*;
    use serde_json::json;

    use super::*;

    mod note {
        use sea_orm::entity::prelude::*;

        use super::super::JsonText;

        /// An entity with JSON text in a required and in an optional field.
        #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel)]
        #[sea_orm(table_name = "note")]
        pub(super) struct Model {
            #[sea_orm(primary_key)]
            pub id: i32,
            #[sea_orm(column_type = "Json")]
            pub body: JsonText,
            #[sea_orm(column_type = "Json", nullable)]
            pub extra: Option<JsonText>,
        }

        #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
        pub(super) enum Relation {}

        impl ActiveModelBehavior for ActiveModel {}
    }

    const NON_CANONICAL: &str = r#"{"b": 0.1000, "a":1180591620717411303424,"b":1e400}"#;

    fn text(json: &str) -> JsonText {
        JsonText::from_text(json).unwrap()
    }

    #[test]
    fn every_kind_of_value_round_trips() {
        for value in [
            json!({"a": 1}),
            json!([1, "b"]),
            json!("ü"),
            json!(1.5),
            json!(true),
            json!(null),
        ] {
            let text = JsonText::of(&value).unwrap();
            assert_eq!(text.as_str(), value.to_string());
            assert_eq!(text.parse::<serde_json::Value>().unwrap(), value);
        }
    }

    #[test]
    fn text_is_preserved_byte_for_byte() {
        let kept = text(NON_CANONICAL);
        assert_eq!(kept.as_str(), NON_CANONICAL);
        assert_eq!(kept.as_ref(), NON_CANONICAL);
        assert_eq!(
            serde_json::to_string(&[&kept]).unwrap(),
            format!("[{NON_CANONICAL}]")
        );
        assert_eq!(
            JsonText::of(&BTreeMap::from([("held", &kept)]))
                .unwrap()
                .as_str(),
            format!("{{\"held\":{NON_CANONICAL}}}")
        );
        assert_eq!(kept.into_string(), NON_CANONICAL);
        assert_eq!(JsonText::from_trusted("1".to_owned()), text("1"));
    }

    #[test]
    fn text_that_is_not_exactly_one_json_value_is_rejected() {
        for wrong in [
            "",
            " ",
            "{",
            "1 2",
            "NaN",
            "{'a':1}",
            "[1,]",
            "\"\0\"",
            "\u{feff}1",
        ] {
            let Err(Error::Validation {
                what,
                reason,
                source,
            }) = JsonText::from_text(wrong)
            else {
                panic!("no validation error for {wrong:?}")
            };
            assert_eq!(what, "the JSON text");
            assert_eq!(reason, "it is not JSON");
            assert!(source.is_some(), "{wrong}");
        }
    }

    #[test]
    fn of_rejects_nan_with_a_validation_error() {
        let Err(Error::Validation { what, .. }) = JsonText::of(&[1.0, f64::NAN]) else {
            panic!("accepted")
        };
        assert_eq!(what, "the value");
    }

    #[test]
    fn text_that_is_nested_too_deeply_is_rejected() {
        let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
        assert!(
            text(&nested(MAX_JSON_DEPTH))
                .parse::<serde_json::Value>()
                .is_ok()
        );
        assert!(JsonText::from_text(nested(MAX_JSON_DEPTH + 1)).is_err());
        assert!(JsonText::from_text(nested(100_000)).is_err());
    }

    #[test]
    fn debug_shows_the_length_and_not_the_text() {
        assert_eq!(
            format!("{:?}", text(r#""secret""#)),
            "JsonText([redacted; 8 bytes])"
        );
    }

    #[test]
    fn an_entity_holds_it_as_text_in_a_json_column() {
        let body = text(NON_CANONICAL);
        let model = note::Model {
            id: 1,
            body: body.clone(),
            extra: None,
        };
        assert_eq!(
            model.get(note::Column::Body),
            Value::String(Some(NON_CANONICAL.to_owned()))
        );
        assert_eq!(model.get(note::Column::Extra), Value::String(None));
        assert_eq!(
            note::Column::Body.def().get_column_type(),
            &ColumnType::Json
        );
        assert!(note::Column::Extra.def().is_null());

        let mut active = note::ActiveModel {
            body: ActiveValue::Set(body.clone()),
            ..Default::default()
        };
        active.set(note::Column::Extra, Value::String(Some("[]".to_owned())));
        assert_eq!(active.extra, ActiveValue::Set(Some(text("[]"))));
        active.set(note::Column::Extra, Value::String(None));
        assert_eq!(active.extra, ActiveValue::Set(None));
        active.set(
            note::Column::Body,
            Value::Json(Some(Box::new(json!({"a": 1})))),
        );
        assert_eq!(active.body, ActiveValue::Set(text(r#"{"a":1}"#)));
        assert!(
            active
                .try_set(note::Column::Body, "no JSON".into())
                .is_err()
        );
        assert!(
            active
                .try_set(note::Column::Body, Value::Int(Some(1)))
                .is_err()
        );
        assert_eq!(body.clone().into_active_value(), ActiveValue::Set(body));
        assert!(JsonText::try_from_u64(1).is_err());
    }

    #[cfg(feature = "mock")]
    #[tokio::test]
    async fn rows_are_read_and_invalid_json_is_rejected_without_leaking_it() {
        use sea_orm::{DatabaseBackend, MockDatabase};

        let row = |body: Option<&str>, extra: Option<&str>| {
            let as_value = |text: Option<&str>| Value::String(text.map(str::to_owned));
            [BTreeMap::from([
                ("id", Value::Int(Some(1))),
                ("body", as_value(body)),
                ("extra", as_value(extra)),
            ])]
        };
        let deep = "[".repeat(500) + &"]".repeat(500);
        let db = MockDatabase::new(DatabaseBackend::Sqlite)
            .append_query_results([
                row(Some(NON_CANONICAL), Some("[]")),
                row(Some(&deep), None),
                row(Some("{secret"), None),
                row(None, None),
            ])
            .into_connection();
        let read = async || note::Entity::find().one(&db).await;

        let model = read().await.unwrap().unwrap();
        assert_eq!(
            (model.body.as_str(), model.extra),
            (NON_CANONICAL, Some(text("[]")))
        );
        assert_eq!(read().await.unwrap().unwrap().body.as_str(), deep);

        let error = read().await.unwrap_err();
        assert!(
            matches!(Error::find(&error), Some(Error::Validation { .. })),
            "{error:?}"
        );
        assert!(!format!("{error} {error:?}").contains("secret"));
        assert!(read().await.is_err());
    }
}
