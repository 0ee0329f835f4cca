//! Escapes free text for MariaDB and MySQL columns that inherit the database's character set.
//!
//! Errors, relay names, operators and reasons are stored in such columns. If the server rejects a
//! text, the write is retried with the unsupported characters as `\u{...}` escapes. Converting the
//! columns instead would rewrite the table and block writers.
//!
//! Tested in `tests/databases/server_settings.rs`.

use crate::error::{Error, is_outside_charset};

/// The length of the columns that hold names, in characters.
const MAX_NAME_CHARS: usize = 255;
/// The size of a `TEXT` column in bytes, divided by the longest `utf8mb3` character.
const MAX_TEXT_CHARS: usize = 65_535 / 3;

/// The characters that are written unescaped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(in crate::store) enum Charset {
    #[default]
    Unicode,
    /// The Basic Multilingual Plane, which `utf8mb3` holds.
    Bmp,
    Ascii,
}

impl Charset {
    /// Runs `write` with this character set. Whenever the server rejects a character, retries with
    /// the next smaller set: `Unicode`, then `Bmp`, then `Ascii`. Returns the result of the last
    /// attempt.
    pub(in crate::store) async fn with_fallback<T, F>(
        mut self,
        write: impl Fn(Self) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        loop {
            let result = write(self).await;
            let is_rejected = matches!(&result, Err(Error::Database { source, .. }) if is_outside_charset(source));
            self = match self {
                Self::Unicode if is_rejected => Self::Bmp,
                Self::Bmp if is_rejected => Self::Ascii,
                _ => return result,
            };
        }
    }

    /// Escapes `name` for a `VARCHAR(255)` column.
    pub(in crate::store) fn name(self, name: &str) -> String {
        self.escape(name, MAX_NAME_CHARS)
    }

    /// Escapes `text` for a `TEXT` column.
    pub(in crate::store) fn text(self, text: &str) -> String {
        self.escape(text, MAX_TEXT_CHARS)
    }

    /// Escapes the characters outside this set. Escaping makes the text longer, so the result is
    /// truncated to `max_chars`. [`Self::Unicode`] returns the text unchanged, whatever its length.
    fn escape(self, text: &str, max_chars: usize) -> String {
        let max_unescaped = match self {
            Self::Unicode => return text.to_owned(),
            Self::Bmp => '\u{ffff}',
            Self::Ascii => '\u{7f}',
        };
        let mut escaped = String::new();
        for character in text.chars() {
            if character <= max_unescaped {
                escaped.push(character);
            } else {
                escaped.extend(character.escape_unicode());
            }
        }
        escaped.chars().take(max_chars).collect()
    }
}
