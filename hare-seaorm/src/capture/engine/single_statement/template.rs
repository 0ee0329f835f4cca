//! SQL text that is generated once and bound to new values for each write.

use sea_orm::Value;
use sea_orm::prelude::DateTimeUtc;
use uuid::Uuid;

use crate::capture::sql::literal;
use crate::error::Error;
use crate::event::transaction;
use crate::json::write_value;
use crate::sql::{Fragment, PARAMETER_MARKER};
use crate::store::write::transaction_id::{HEADERS_END_SQL, headers_start};

/// The highest random bit in the low half of a UUID. Each event ID is a base UUID plus a row
/// number. This bit is cleared in the base, so that the addition cannot carry into the variant bits
/// above it.
const ID_CARRY_BIT: u64 = 1 << 61;

/// SQL text with placeholders, and the source of each placeholder's value.
#[derive(Debug, Clone, Default)]
pub(super) struct Template {
    /// Contains one [`PARAMETER_MARKER`] for each slot.
    text: String,
    slots: Vec<Slot>,
}

/// The source of a placeholder's value.
#[derive(Debug, Clone)]
enum Slot {
    /// The parameter of the caller's statement at this index.
    CallerParameter(usize),
    /// A fixed text that cannot safely be written as a string literal.
    Constant(String),
    Headers,
    OccurredAt,
    /// The high 64 bits of a new UUID, as hex digits. They start with the timestamp.
    IdHigh,
    /// The low 64 bits of a new UUID, as a number to which the row number is added.
    IdLow,
}

impl Template {
    /// Creates a template from SQL that has the parameters of the caller's statement, in the same
    /// order. Their current values are not stored.
    pub(super) fn from_caller_sql(sql: &Fragment) -> Self {
        Self {
            text: sql.as_str().to_owned(),
            slots: (0..sql.parameters().len())
                .map(Slot::CallerParameter)
                .collect(),
        }
    }

    /// Creates a template from SQL without placeholders.
    pub(super) fn from_text(text: impl Into<String>) -> Self {
        Self {
            text: text.into(),
            slots: Vec::new(),
        }
    }

    /// Appends SQL without placeholders.
    pub(super) fn push(&mut self, text: &str) {
        self.text.push_str(text);
    }

    pub(super) fn append(&mut self, other: Self) {
        self.text.push_str(&other.text);
        self.slots.extend(other.slots);
    }

    /// Appends a string value that is the same for every write.
    ///
    /// The value is normally written as a literal, which the server parses only once. It is bound
    /// as a parameter if it contains a backslash or a [`PARAMETER_MARKER`].
    pub(super) fn push_constant(&mut self, text: &str) {
        // The meaning of a backslash in a literal depends on the session's settings, and a
        // `PARAMETER_MARKER` would be mistaken for a placeholder.
        if text.contains(['\\', PARAMETER_MARKER]) {
            self.push_slot(Slot::Constant(text.to_owned()));
        } else {
            self.push(&literal(text));
        }
    }

    /// Appends a placeholder for the event headers, as the text of a JSON object.
    pub(super) fn push_headers(&mut self) {
        self.push_slot(Slot::Headers);
    }

    /// Appends the time of the write, as a JSON column named `alias`.
    pub(super) fn push_occurred_at(&mut self, alias: &str) {
        self.push("CAST(");
        self.push_slot(Slot::OccurredAt);
        self.push(&format!(" AS json) AS \"{alias}\""));
    }

    /// Appends an expression that gives each row of a SELECT a new
    /// [version 7 UUID](https://www.rfc-editor.org/rfc/rfc9562#name-uuid-version-7).
    ///
    /// The expression adds the row number to a base that is generated in Rust. Generating a UUID
    /// for each row in PostgreSQL would be slow: it costs more than the event's index entry.
    ///
    /// Each expression that this method appends gets its own random base. Row numbers restart in
    /// every SELECT, so two SELECTs with the same base would produce the same IDs.
    pub(super) fn push_event_id(&mut self) {
        self.push("CAST(concat(CAST(");
        self.push_slot(Slot::IdHigh);
        self.push(" AS text), to_hex(CAST(");
        self.push_slot(Slot::IdLow);
        self.push(" AS bigint) + row_number() OVER ())) AS uuid)");
    }

    fn push_slot(&mut self, slot: Slot) {
        self.text.push(PARAMETER_MARKER);
        self.slots.push(slot);
    }

    /// Returns the SQL with a literal or a PL/pgSQL variable for each placeholder, or `None` if it
    /// has a parameter of a caller.
    pub(super) fn into_plpgsql(self) -> Option<String> {
        let mut parts = self.text.split(PARAMETER_MARKER);
        let mut sql = parts.next()?.to_owned();
        for (slot, part) in self.slots.iter().zip(parts) {
            match slot {
                Slot::CallerParameter(_) => return None,
                Slot::Constant(text) => sql.push_str(&literal(text)),
                Slot::Headers => sql.push_str("hare_headers"),
                Slot::OccurredAt => sql.push_str("hare_occurred_at"),
                Slot::IdHigh => sql.push_str("hare_id_high"),
                Slot::IdLow => sql.push_str("hare_id_low"),
            }
            sql.push_str(part);
        }
        Some(sql)
    }

    /// Returns the SQL with a value for each placeholder. `parameters` are all values of the
    /// caller's statement.
    pub(super) fn bind(&self, parameters: &[Value], metadata: &EventMetadata) -> Fragment {
        let value = |slot: &Slot| match slot {
            Slot::CallerParameter(index) => parameters[*index].clone(),
            Slot::Constant(text) => text.as_str().into(),
            Slot::Headers => metadata.headers.as_str().into(),
            Slot::OccurredAt => metadata.occurred_at.as_str().into(),
            Slot::IdHigh => format!("{:016x}", Uuid::now_v7().as_u64_pair().0).into(),
            Slot::IdLow => (Uuid::now_v7().as_u64_pair().1 & !ID_CARRY_BIT)
                .cast_signed()
                .into(),
        };
        let text = if metadata.has_transaction_id {
            self.text_with_transaction_id()
        } else {
            self.text.clone()
        };
        Fragment::from_parts(text, self.slots.iter().map(value).collect())
    }

    /// Returns the text with SQL that completes the headers. It is not part of the template, which
    /// may have been cached before transaction ids were enabled.
    fn text_with_transaction_id(&self) -> String {
        let mut parts = self.text.split_inclusive(PARAMETER_MARKER);
        let mut sql = String::with_capacity(self.text.len() + 2 * HEADERS_END_SQL.len());
        for (slot, part) in self.slots.iter().zip(&mut parts) {
            sql.push_str(part);
            if matches!(slot, Slot::Headers) {
                // As a subquery, it is evaluated once instead of once per row.
                sql.extend([" || (SELECT ", HEADERS_END_SQL, ")"]);
            }
        }
        sql.extend(parts);
        sql
    }
}

/// The values that all events of one write share.
pub(super) struct EventMetadata {
    /// The time of the write, as JSON text.
    occurred_at: String,
    /// The headers, as the text of a JSON object. With a transaction id, only their start.
    headers: String,
    has_transaction_id: bool,
}

impl EventMetadata {
    /// Returns the metadata for a write at the current time.
    pub(super) fn now(headers: String) -> Result<Self, Error> {
        let now: DateTimeUtc = chrono::Utc::now();
        let mut occurred_at = String::new();
        write_value(&mut occurred_at, &Value::from(now))
            .map_err(|error| error.into_validation("`occurred_at`"))?;
        let has_transaction_id = transaction::is_enabled();
        Ok(Self {
            occurred_at,
            headers: if has_transaction_id {
                headers_start(&headers)
            } else {
                headers
            },
            has_transaction_id,
        })
    }
}

#[cfg(test)]
mod tests {
    use sea_orm::DbBackend;

    use super::*;

    #[test]
    fn constants_cannot_leave_their_quotes() {
        let mut template = Template::from_text("SELECT ");
        for text in ["it's", "a\\'b"] {
            template.push_constant(text);
            template.push(", ");
        }
        template.push_headers();
        template.push(", ");
        template.append(Template::from_caller_sql(&Fragment::value(7)));
        let metadata = EventMetadata {
            occurred_at: "1".to_owned(),
            headers: "{}".to_owned(),
            has_transaction_id: false,
        };
        let statement = template
            .bind(&[6.into()], &metadata)
            .into_statement(DbBackend::Postgres);
        assert_eq!(statement.sql, "SELECT 'it''s', $1, $2, $3");
        assert_eq!(
            statement.values.unwrap().0,
            ["a\\'b".into(), "{}".into(), 6.into()]
        );
    }
}
