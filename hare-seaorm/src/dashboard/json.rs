//! Displays the JSON of payloads and headers.
//!
//! Numbers are shown exactly as they were written. They are never parsed, because that could lose
//! digits.

use maud::{Html, html};

use crate::json::{Token, tokens};

const MAX_PRETTY_PRINTED_BYTES: usize = 200_000;

/// Deeper nesting is not indented further, which bounds the size of the output.
const MAX_INDENT_DEPTH: usize = 40;

/// Renders `json` indented, with one value per line. Keys are in `<b>` and strings in `<i>`.
///
/// Text beyond [`MAX_PRETTY_PRINTED_BYTES`] is replaced by a note. The input need not be valid
/// JSON.
pub(super) fn pretty_print(json: &str) -> Html {
    let (json, omitted) = json.split_at(json.floor_char_boundary(MAX_PRETTY_PRINTED_BYTES));
    let mut parts = Vec::new();
    let mut depth = 0_usize;
    let mut tokens = tokens(json).peekable();
    while let Some(token) = tokens.next() {
        parts.push(match token {
            Token::String(key) if tokens.peek() == Some(&Token::Char(':')) => html! { b { (key) } },
            Token::String(string) => html! { i { (string) } },
            Token::Char(open @ ('{' | '[')) => {
                let close = if open == '{' { '}' } else { ']' };
                // An empty object or array stays on one line.
                if tokens.next_if_eq(&Token::Char(close)).is_some() {
                    html! { (open) (close) }
                } else {
                    depth += 1;
                    html! { (open) (indented_newline(depth)) }
                }
            }
            Token::Char(close @ ('}' | ']')) => {
                depth = depth.saturating_sub(1);
                html! { (indented_newline(depth)) (close) }
            }
            Token::Char(',') => html! { "," (indented_newline(depth)) },
            Token::Char(':') => html! { ": " },
            Token::Char(character) => html! { (character) },
        });
    }
    html! {
        @for part in parts { (part) }
        @if !omitted.is_empty() { "\n\n(" (omitted.len()) " more bytes not shown)" }
    }
}

fn indented_newline(depth: usize) -> String {
    format!("\n{}", "  ".repeat(depth.min(MAX_INDENT_DEPTH)))
}

/// Returns the contents of a JSON string, or the JSON text of any other value.
pub(super) fn display_value(json: &str) -> String {
    serde_json::from_str(json).unwrap_or_else(|_| json.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_is_indented_and_its_values_stay_as_they_were_written() {
        let json = r#"{"a": 1.10, "b":[{},[ ],"x, {\"y\": \\"],"c":null}"#;
        let shown = pretty_print(json).into_string();
        let expected = "{\n  <b>&quot;a&quot;</b>: 1.10,\n  <b>&quot;b&quot;</b>: [\n    {},\n    [],\n    \
                        <i>&quot;x, {\\&quot;y\\&quot;: \\\\&quot;</i>\n  ],\n  <b>&quot;c&quot;</b>: null\n}";
        assert_eq!(shown, expected);
        let long =
            pretty_print(&format!("\"{}\"", "ä".repeat(MAX_PRETTY_PRINTED_BYTES))).into_string();
        assert!(long.ends_with("bytes not shown)"));
        // Invalid JSON does not panic, and is still escaped.
        assert_eq!(
            pretty_print("]}\"<").into_string(),
            "\n]\n}<i>&quot;&lt;</i>"
        );
    }
}
