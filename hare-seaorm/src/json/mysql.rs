//! Builds SQL expressions that make MySQL write column values as JSON.
//!
//! This is the SQL counterpart of `column.rs`. [`column_value`](super::column_value) parses the
//! resulting values.

use itertools::Itertools;
use sea_orm::sea_query::ArrayType;

/// Returns an SQL expression that evaluates to the text of a JSON object.
///
/// Each field is a tuple of its key, its type and the SQL expression for its value. Documents (the
/// values of JSON columns) come first in the object.
pub(crate) fn mysql_json_object(fields: &[(&str, &ArrayType, String)]) -> String {
    let (documents, scalars): (Vec<_>, Vec<_>) =
        fields.iter().partition(|field| *field.1 == ArrayType::Json);
    let arguments = scalars
        .iter()
        .map(|(name, kind, value)| format!("{}, {}", string_literal(name), scalar_sql(kind, value)))
        .join(", ");
    let object = cast_to_char(&format!("JSON_OBJECT({arguments})"));
    if documents.is_empty() {
        return object;
    }
    // Documents are spliced in as text: MySQL's JSON functions round numbers and reorder keys.
    let members = documents
        .iter()
        .map(|(name, _, value)| {
            let key = string_literal(&format!("\"{name}\":"));
            format!("{key}, COALESCE({}, 'null')", cast_to_char(value))
        })
        .join(", ',', ");
    let separator = if scalars.is_empty() { "" } else { "," };
    // Write `{` and the documents, then `object` without its opening brace. For example,
    // `{"doc":[1],` followed by `"id": 7}`.
    format!("CONCAT('{{', {members}, '{separator}', SUBSTRING({object}, 2))")
}

/// Returns the `JSON_OBJECT` argument that produces the JSON form of the SQL expression `value`.
fn scalar_sql(kind: &ArrayType, value: &str) -> String {
    use ArrayType as Type;
    let date_time = || format!("DATE_FORMAT({value}, '%Y-%m-%dT%H:%i:%s.%f')");
    match kind {
        // Without `+ 0`, a `BIT` or `ZEROFILL` column would not become a JSON number.
        Type::TinyInt
        | Type::SmallInt
        | Type::Int
        | Type::BigInt
        | Type::TinyUnsigned
        | Type::SmallUnsigned
        | Type::Unsigned
        | Type::BigUnsigned => format!("{value} + 0"),
        Type::Bool => {
            format!(
                "JSON_EXTRACT(CASE WHEN {value} THEN 'true' WHEN NOT {value} THEN 'false' END, '$')"
            )
        }
        // `* 1e0` converts to `DOUBLE`, because MySQL prints only six digits of a `FLOAT`. Adding
        // zero instead would turn -0.0 into 0.0.
        Type::Float | Type::Double => format!("{value} * 1e0"),
        // Remove the line break that `TO_BASE64` inserts every 76 characters.
        Type::Bytes => cast_to_char(&format!("REPLACE(TO_BASE64({value}), CHAR(10), '')")),
        Type::ChronoDateTime => date_time(),
        #[cfg(feature = "with-time")]
        Type::TimeDateTime => date_time(),
        Type::ChronoDateTimeUtc | Type::ChronoDateTimeLocal | Type::ChronoDateTimeWithTimeZone => {
            format!("CONCAT({}, '+00:00')", date_time())
        }
        #[cfg(feature = "with-time")]
        Type::TimeDateTimeWithTimeZone => format!("CONCAT({}, '+00:00')", date_time()),
        // A UUID is stored as 16 bytes or as text. Convert the bytes to hex, and keep the text.
        Type::Uuid => cast_to_char(&format!("IF(LENGTH({value}) = 16, HEX({value}), {value})")),
        // Cast every other type to text, even a string. A string field can map to a `json` column,
        // which on MariaDB is a text column with a check constraint. Without the cast,
        // `JSON_OBJECT` would embed the text `[1]` as an array instead of as the string `"[1]"`.
        _ => cast_to_char(value),
    }
}

/// Returns SQL that casts the expression `value` to a non-binary string.
///
/// Without the cast, a single binary operand would make the whole expression a binary string, which
/// MySQL's JSON functions write as `base64:type15:...` instead of as text.
fn cast_to_char(value: &str) -> String {
    format!("CAST({value} AS CHAR)")
}

/// Returns `text` as an SQL string literal. Only single quotes are escaped.
fn string_literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}
