//! Finds the events of many primary keys in one scan, without parsing their payloads.
//!
//! The database cuts a *token* out of each payload: the start of one value of `pk`, in lower case
//! and without spaces and quotes. It then looks the token up in a list, so the cost of the scan
//! does not depend on the number of keys.

use itertools::Itertools;
use sea_orm::DbBackend;

use super::read::{EventFilter, and_words, has_label, payload_contains, payload_text, position};
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, inline_number, padded, sql, table_sql};

/// The length of the text from which a token is cut.
const WINDOW: usize = 64;

/// With more tokens, or more keys without one, a search returns all events of the entity.
const MAX_TOKENS: usize = 4096;
const MAX_KEYS_WITHOUT_TOKEN: usize = 16;

/// A search for the events that may involve some primary keys of one entity.
pub(crate) struct KeysSearch {
    pub(crate) labels: Vec<String>,
    /// The field of a composite key whose values are the `tokens`.
    pub(crate) field: Option<&'static str>,
    pub(crate) tokens: Vec<String>,
    /// The words of each key that has no token, as in [`EventFilter::Text`].
    pub(crate) words: Vec<Vec<String>>,
    /// Texts that mark an event whose row may have had another key before.
    pub(crate) key_changes: Vec<String>,
}

impl KeysSearch {
    /// Returns the token of a value with this JSON text, unless an event may spell it differently.
    pub(crate) fn token(json: &str) -> Option<String> {
        let start = json.get(..WINDOW).unwrap_or(json);
        let token = start.split(',').next()?.replace(['"', '}', ' '], "");
        (json.is_ascii() && !json.contains('\\')).then(|| token.to_ascii_lowercase())
    }

    /// Returns a filter with false positives. It scans the table.
    pub(crate) fn filter(&self, names: &TableNames) -> EventFilter {
        let backend = names.backend;
        let mut conditions = Vec::new();
        if self.tokens.len() > MAX_TOKENS || self.words.len() > MAX_KEYS_WITHOUT_TOKEN {
            conditions.push(Fragment::text("TRUE"));
        } else {
            conditions.extend((!self.tokens.is_empty()).then(|| self.has_token(backend)));
            let has_words =
                |words: &Vec<_>| sql!("(TRUE{words})", words = and_words(backend, words));
            conditions.extend(self.words.iter().map(has_words));
            conditions.extend(
                self.key_changes
                    .iter()
                    .map(|text| payload_contains(backend, text)),
            );
        }
        EventFilter::Field(table_sql!(
            names,
            "{table} AS o WHERE {has_label}\n  AND ({any})",
            has_label = has_label(backend, &self.labels),
            any = Fragment::joined("\n  OR ", conditions),
        ))
    }

    fn has_token(&self, backend: DbBackend) -> Fragment {
        let after = |text: Fragment, member: &str, limit: Fragment| {
            let name = format!("\"{member}\":");
            let (start, length) = (
                position(backend, text.clone(), &name),
                inline_number(name.len()),
            );
            sql!(
                "SUBSTR({text}, {start} + {length}{limit})",
                text,
                start,
                length,
                limit
            )
        };
        let (text, limit) = (payload_text(backend), Fragment::text(format!(", {WINDOW}")));
        let window = match self.field {
            Some(field) => after(after(text, "pk", Fragment::default()), field, limit),
            None => after(text, "pk", limit),
        };
        let first_value = match backend {
            // Under a Turkish collation, the lower case of `I` would not be `i`.
            DbBackend::Postgres => "split_part({window}, ',', 1) COLLATE \"C\"",
            // The window can end inside a character, and any bytes are valid in `latin1`.
            DbBackend::MySql => "CONVERT(SUBSTRING_INDEX({window}, ',', 1) USING latin1)",
            _ => "SUBSTR({window}, 1, INSTR({window} || ',', ',') - 1)",
        };
        // On PostgreSQL, a generic plan would compare a list of parameters one by one.
        let tokens = match backend {
            DbBackend::Postgres => {
                let list = format!("{},", self.tokens.iter().join(","));
                sql!("SELECT unnest(string_to_array({list}, ','))", list)
            }
            _ => padded(&self.tokens),
        };
        sql!(
            "LOWER(REPLACE(REPLACE(REPLACE({value}, '\"', ''), '{brace}', ''), ' ', '')) IN ({tokens})",
            value = sql!(first_value, window),
            brace = Fragment::text("}"),
            tokens,
        )
    }
}

#[cfg(test)]
mod tests {
    use sea_orm::Statement;

    use super::super::read::{Direction, EventSearch, event_sizes_statement};
    use super::*;

    #[test]
    fn a_token_ignores_case_and_padding_and_needs_plain_text() {
        for (json, expected) in [
            ("-7", Some("-7")),
            (r#""Ada L  ""#, Some("adal")),
            (r#""a,b""#, Some("a")),
            (r#""""#, Some("")),
            (r#""Zoë""#, None),
            (r#""a\"b""#, None),
        ] {
            assert_eq!(KeysSearch::token(json).as_deref(), expected, "{json}");
        }
        let long = format!("\"{}\"", "a".repeat(100));
        assert_eq!(KeysSearch::token(&long), Some("a".repeat(WINDOW - 1)));
    }

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let statement = |field| {
            let search = KeysSearch {
                labels: vec!["library.Loan".to_owned()],
                field,
                tokens: vec!["7".to_owned(), "8".to_owned()],
                words: vec![vec!["zo".to_owned()]],
                key_changes: vec!["\"id\"]".to_owned()],
            };
            let search = EventSearch::all(search.filter(names), Direction::NewestFirst);
            event_sizes_statement(names, &search, 16)
        };
        vec![statement(None), statement(Some("id"))]
    }

    reviewed_sql!(every_statement);
}
