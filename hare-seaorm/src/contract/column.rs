//! JSON Schemas for column values, in the form that the [`json`](crate::json) module writes.
//!
//! The schemas do not allow PostgreSQL's `infinity` for times or `NaN` for decimals, because no
//! model can hold those values.

use sea_orm::sea_query::{ArrayType, ColumnType};
use serde_json::{Value as Json, json};

use crate::capture::ValueKind;

/// Returns the schema of a column's values.
pub(super) fn value_schema(kind: &ValueKind) -> Json {
    let schema = match &kind.column {
        ColumnType::Vector(_) => json!({"type": "array", "items": float_schema()}),
        _ if kind.is_list => json!({"type": "array", "items": element_schema(kind)}),
        _ => element_schema(kind),
    };
    if kind.may_be_null {
        nullable(schema)
    } else {
        schema
    }
}

/// Returns the schema of a non-null value or, for an array column, of one element.
fn element_schema(kind: &ValueKind) -> Json {
    use ArrayType as Type;
    match &kind.element {
        Type::Bool => json!({"type": "boolean"}),
        Type::TinyInt | Type::SmallInt | Type::Int => json!({"type": "integer", "format": "int32"}),
        Type::BigInt => json!({"type": "integer", "format": "int64"}),
        Type::TinyUnsigned | Type::SmallUnsigned => {
            json!({"type": "integer", "format": "int32", "minimum": 0})
        }
        Type::Unsigned => json!({"type": "integer", "format": "int64", "minimum": 0}),
        Type::BigUnsigned => json!({"type": "integer", "minimum": 0}),
        Type::Float | Type::Double => float_schema(),
        Type::Bytes => json!({"type": "string", "contentEncoding": "base64"}),
        // A JSON document, or a type with a custom serialisation, may be any value.
        Type::Json => json!({}),
        Type::ChronoDate => string_with_format("date"),
        Type::ChronoDateTimeUtc | Type::ChronoDateTimeLocal | Type::ChronoDateTimeWithTimeZone => {
            string_with_format("date-time")
        }
        #[cfg(feature = "with-time")]
        Type::TimeDate => string_with_format("date"),
        #[cfg(feature = "with-time")]
        Type::TimeDateTimeWithTimeZone => string_with_format("date-time"),
        Type::Uuid => string_with_format("uuid"),
        other => match (string_pattern(other), enum_variants(&kind.column)) {
            (Some(pattern), _) => json!({"type": "string", "pattern": pattern}),
            (None, Some(variants)) => json!({"type": "string", "enum": variants}),
            (None, None) => json!({"type": "string"}),
        },
    }
}

pub(super) fn string_with_format(format: &str) -> Json {
    json!({"type": "string", "format": format})
}

/// Returns the pattern for a type that is written as a string and has no JSON Schema `format`:
/// decimals, network addresses, and times without a time zone. Returns `None` for other types.
///
/// Never change a released pattern. Users commit their AsyncAPI document, and `Contract::breaks`
/// compares its patterns with the current ones as text. Even an equivalent pattern would be
/// reported as a breaking change.
fn string_pattern(element_type: &ArrayType) -> Option<&'static str> {
    use ArrayType as Type;
    const TIME: &str = r"^[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{6})?$";
    const DATE_TIME: &str =
        r"^([0-9]{4}|[+-][0-9]{4,})-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{6})?$";
    #[cfg(any(feature = "with-bigdecimal", feature = "with-rust_decimal"))]
    const DECIMAL: &str = r"^-?[0-9]+(\.[0-9]+)?$";
    Some(match element_type {
        Type::ChronoTime => TIME,
        Type::ChronoDateTime => DATE_TIME,
        #[cfg(feature = "with-time")]
        Type::TimeTime => TIME,
        #[cfg(feature = "with-time")]
        Type::TimeDateTime => DATE_TIME,
        #[cfg(feature = "with-rust_decimal")]
        Type::Decimal => DECIMAL,
        #[cfg(feature = "with-bigdecimal")]
        Type::BigDecimal => DECIMAL,
        #[cfg(feature = "with-ipnetwork")]
        Type::IpNetwork => "^[0-9a-f.:]+/[0-9]{1,3}$",
        #[cfg(feature = "with-mac_address")]
        Type::MacAddress => "^[0-9a-f]{2}(:[0-9a-f]{2}){5}$",
        _ => return None,
    })
}

/// Returns the schema of a float. NaN and the infinities are strings, because JSON has no numbers
/// for them.
fn float_schema() -> Json {
    json!({"anyOf": [{"type": "number"}, {"type": "string", "enum": ["NaN", "Infinity", "-Infinity"]}]})
}

/// Extends `schema` to allow `null`.
fn nullable(mut schema: Json) -> Json {
    // The empty schema already allows every value.
    if schema == json!({}) {
        return schema;
    }
    if let Some(Json::Array(alternatives)) = schema.get_mut("anyOf") {
        alternatives.push(json!({"type": "null"}));
    } else if schema.get("enum").is_some() {
        // Adding `null` to `type` is not enough, because `enum` would still reject it.
        return json!({"anyOf": [schema, {"type": "null"}]});
    } else {
        schema["type"] = json!([schema["type"], "null"]);
    }
    schema
}

/// Returns the variants of a database enum or of an array of one, and `None` for other types.
fn enum_variants(column: &ColumnType) -> Option<Vec<String>> {
    match column {
        ColumnType::Enum { variants, .. } => {
            Some(variants.iter().map(ToString::to_string).collect())
        }
        ColumnType::Array(element) => enum_variants(element),
        _ => None,
    }
}
