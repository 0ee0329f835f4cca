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
    /// The names of the key's fields. An event that has changed one may have had a wanted key.
    pub(crate) key_fields: Vec<&'static str>,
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
            let fields = self.key_fields.iter();
            conditions.extend(fields.map(|field| lists_as_changed(backend, field)));
        }
        EventFilter::Field(table_sql!(
            names,
            "{table} AS o WHERE {has_label}\n  AND ({any})",
            has_label = has_label(backend, &self.labels),
            any = Fragment::joined("\n  OR ", conditions),
        ))
    }

    fn has_token(&self, backend: DbBackend) -> Fragment {
        let after = |text, start: &str| after(backend, text, start);
        let payload = payload_text(backend);
        let text = match self.field {
            // The brace distinguishes the key from a field of it that is also named `pk`.
            Some(field) => after(after(payload, "\"pk\":{"), &format!("\"{field}\":")),
            None => after(payload, "\"pk\":"),
        };
        let length = inline_number(WINDOW);
        let window = sql!("SUBSTR({text}, 1, {length})", text, length);
        let comparable = match backend {
            // Under a Turkish collation, the lower case of `I` would not be `i`.
            DbBackend::Postgres => "{value} COLLATE \"C\"",
            // The window can end inside a character, and any bytes are valid in `latin1`.
            DbBackend::MySql => "CONVERT({value} USING latin1)",
            _ => "{value}",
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
            value = sql!(comparable, value = until(backend, window, ",")),
            brace = Fragment::text("}"),
            tokens,
        )
    }
}

/// Returns the condition that `changed` may list `field`.
fn lists_as_changed(backend: DbBackend, field: &str) -> Fragment {
    const START: &str = "\"changed\":[";
    let list = until(backend, after(backend, payload_text(backend), START), "]");
    let found = position(backend, list, &format!("\"{field}\""));
    let has_list = payload_contains(backend, START);
    match backend {
        DbBackend::Postgres => sql!("{found} > 0", found),
        _ => sql!("({has_list} AND {found} > 0)", has_list, found),
    }
}

/// Returns the part of `text` that follows the first `start`. On PostgreSQL, it ends at the second
/// one, and is empty if there is none.
fn after(backend: DbBackend, text: Fragment, start: &str) -> Fragment {
    if backend == DbBackend::Postgres {
        return sql!("split_part({text}, {start}, 2)", text, start);
    }
    let found = position(backend, text.clone(), start);
    let length = inline_number(start.len());
    sql!("SUBSTR({text}, {found} + {length})", text, found, length)
}

/// Returns the part of `text` before the first `end`, or all of it. `end` is inlined.
fn until(backend: DbBackend, text: Fragment, end: &'static str) -> Fragment {
    let template = match backend {
        DbBackend::Postgres => "split_part({text}, '{end}', 1)",
        DbBackend::MySql => "SUBSTRING_INDEX({text}, '{end}', 1)",
        _ => "SUBSTR({text}, 1, INSTR({text} || '{end}', '{end}') - 1)",
    };
    sql!(template, text, end = Fragment::text(end))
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
                key_fields: vec!["id"],
            };
            let search = EventSearch::all(search.filter(names), Direction::NewestFirst);
            event_sizes_statement(names, &search, 16)
        };
        vec![statement(None), statement(Some("id"))]
    }

    reviewed_sql!(every_statement);
}
