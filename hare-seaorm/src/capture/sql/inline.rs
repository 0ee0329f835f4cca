//! Replaces parameters with literals, for a statement that would bind too many values.
//!
//! Only the library's own values may be replaced. A literal can have another type than its
//! parameter, which would change the result of the application's expressions.

use sea_orm::{DbBackend, Value};

use crate::capture::data::key::is_integer;
use crate::sql::{Fragment, PARAMETER_MARKER};

impl Fragment {
    /// Replaces each parameter with a literal, if that needs no escaping and has the same meaning.
    pub(crate) fn with_simple_values_inline(self, backend: DbBackend) -> Self {
        self.with_literals(|value| simple_literal(value, backend))
    }

    /// Like [`with_simple_values_inline`](Self::with_simple_values_inline), for a list of keys.
    /// Only a column is compared with them, so their own collation and type matter less.
    pub(crate) fn with_keys_inline(self, backend: DbBackend) -> Self {
        let is_mysql = backend == DbBackend::MySql;
        self.with_literals(|value| {
            simple_literal(value, backend).or_else(|| match value {
                Value::String(Some(text)) if is_mysql => {
                    Some(format!("_utf8mb4 x'{}'", hex::encode(text)))
                }
                Value::Bytes(Some(bytes)) => bytes_literal(bytes, backend),
                Value::Double(Some(number)) if is_mysql => Some(format!("{number:e}")),
                #[cfg(feature = "with-rust_decimal")]
                Value::Decimal(Some(number)) if backend == DbBackend::Postgres => {
                    Some(number.to_string())
                }
                _ => None,
            })
        })
    }

    fn with_literals(self, literal: impl Fn(&Value) -> Option<String>) -> Self {
        let (text, parameters) = self.into_parts();
        let mut texts = text.split(PARAMETER_MARKER);
        let mut sql = Self::text(texts.next().unwrap_or_default());
        for (value, text) in parameters.into_iter().zip(texts) {
            match literal(&value) {
                // Custom SQL needs no space between a keyword and a parameter.
                Some(literal) => [" ", &literal, " "].into_iter().for_each(|it| sql.push(it)),
                None => sql.push_value(value),
            }
            sql.push(text);
        }
        sql
    }
}

fn simple_literal(value: &Value, backend: DbBackend) -> Option<String> {
    let is_simple = |c: char| c.is_ascii_alphanumeric() || " +-./:@_".contains(c);
    match value {
        _ if is_integer(value) => Some(value.to_string()),
        Value::String(Some(text)) if text.chars().all(is_simple) => Some(format!("'{text}'")),
        Value::Uuid(Some(id)) if backend == DbBackend::Postgres => {
            Some(format!("CAST('{id}' AS uuid)"))
        }
        Value::Uuid(Some(id)) => bytes_literal(id.as_bytes(), backend),
        _ => None,
    }
}

fn bytes_literal(bytes: &[u8], backend: DbBackend) -> Option<String> {
    match backend {
        DbBackend::Postgres => None,
        // Without the introducer, the literal can also be a number.
        DbBackend::MySql => Some(format!("_binary x'{}'", hex::encode(bytes))),
        _ => Some(format!("x'{}'", hex::encode(bytes))),
    }
}
