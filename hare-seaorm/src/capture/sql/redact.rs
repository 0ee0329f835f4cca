//! Removes the values from SQL text, so that it can be logged.

use sea_orm::DbBackend;

use crate::sql::{Token, Tokenizer};

/// The length in bytes at which a redacted statement is truncated.
const MAX_REDACTED_LEN: usize = 1_000;

/// Returns `sql` with each literal replaced by `?`.
///
/// Each run of whitespace and comments between two tokens becomes one space. A result that exceeds
/// [`MAX_REDACTED_LEN`] is truncated and ends with `…`.
pub(crate) fn redact_literals(sql: &str, backend: DbBackend) -> String {
    let mut tokenizer = Tokenizer::new(sql, backend);
    let mut redacted = String::new();
    let mut previous_end = 0;
    while let Some((token, span)) = tokenizer.next_with_span() {
        if span.start > previous_end && !redacted.is_empty() {
            redacted.push(' ');
        }
        previous_end = span.end;
        match token {
            Token::Literal => redacted.push('?'),
            // Redact `"..."` on MySQL too. It is a string literal there, unless the session has
            // `ANSI_QUOTES`.
            Token::Quoted(_, '"') if backend == DbBackend::MySql => redacted.push('?'),
            _ => redacted.push_str(&sql[span]),
        }
        if redacted.len() > MAX_REDACTED_LEN {
            redacted.truncate(redacted.floor_char_boundary(MAX_REDACTED_LEN));
            redacted.push('…');
            break;
        }
    }
    redacted
}

#[cfg(test)]
mod tests {
    use super::*;

    const BACKENDS: [DbBackend; 3] = [DbBackend::Postgres, DbBackend::MySql, DbBackend::Sqlite];

    #[test]
    fn literals_and_comments_are_removed() {
        for (sql, redacted) in [
            (
                "UPDATE t SET a = 'it''s', b = 1.5e-3 WHERE c = -7",
                "UPDATE t SET a = ?, b = ? WHERE c = -?",
            ),
            (
                "INSERT INTO t VALUES (x'00ff', N'a', 'a''')",
                "INSERT INTO t VALUES (?, ?, ?)",
            ),
            (
                "DELETE\n  FROM t -- secret\nWHERE /* secret */ a1 = 'b'",
                "DELETE FROM t WHERE a1 = ?",
            ),
            (
                "DELETE FROM t WHERE a = 'never ends",
                "DELETE FROM t WHERE a = ?",
            ),
            ("DELETE FROM t /* never ends", "DELETE FROM t"),
            ("", ""),
        ] {
            for backend in BACKENDS {
                assert_eq!(redact_literals(sql, backend), redacted, "{backend:?}");
            }
        }
    }

    #[test]
    fn redaction_follows_the_syntax_of_each_database() {
        use sea_orm::DatabaseBackend::{MySql, Postgres, Sqlite};
        for (backend, sql, redacted) in [
            (
                Postgres,
                r#"UPDATE "a""b" SET c = $1"#,
                r#"UPDATE "a""b" SET c = $1"#,
            ),
            (Postgres, r"SET a = 'x\', b = 'y'", "SET a = ?, b = ?"),
            (
                Postgres,
                r"SET a = E'x\'y', b = U&'\0041'",
                "SET a = ?, b = ?",
            ),
            (
                Postgres,
                "SET a = $$x'y$$, b = $t$ $$ $t$, c = $12",
                "SET a = ?, b = ?, c = $12",
            ),
            (Postgres, "DELETE /* a /* b */ c */ FROM t", "DELETE FROM t"),
            (
                MySql,
                r"SET a = 'x\'y', b = _utf8mb4'z', c = 1",
                "SET a = ?, b = ?, c = ?",
            ),
            (MySql, r#"SET a = "secret", `b` = ?"#, "SET a = ?, `b` = ?"),
            (MySql, "DELETE FROM t # secret", "DELETE FROM t"),
            (MySql, "SET a = 1--1", "SET a = ?--?"),
            (
                MySql,
                "DELETE /*!50100 IGNORE */ FROM t /*M!100100 WHERE a = 1 */",
                "DELETE IGNORE FROM t WHERE a = ?",
            ),
            (
                Sqlite,
                "UPDATE [a b] SET `c` = ?1",
                "UPDATE [a b] SET `c` = ?1",
            ),
            (Sqlite, "DELETE /* a /* b */ FROM t", "DELETE FROM t"),
        ] {
            assert_eq!(redact_literals(sql, backend), redacted, "{backend:?}");
        }
    }

    #[test]
    fn a_long_statement_is_truncated_at_a_char_boundary() {
        let long = format!("UPDATE {}", "ä".repeat(MAX_REDACTED_LEN));
        let redacted = redact_literals(&long, DbBackend::Sqlite);
        assert!(
            redacted.len() <= MAX_REDACTED_LEN + '…'.len_utf8() && redacted.ends_with("ä…"),
            "{redacted}"
        );
    }
}
