//! Finds the columns that the assignments of raw SQL may change.

use itertools::Itertools;
use sea_orm::DbBackend;

use super::assigned_value::column_reference;
use crate::capture::data::same_name;
use crate::sql::{QualifiedName, Token, TokenCursor, Tokenizer};

/// The columns that a statement may change in the existing rows of one table.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum WrittenColumns {
    Any,
    /// The fields are those of [`InsertParts`](super::InsertParts).
    Listed {
        changed: Vec<String>,
        matched: Vec<String>,
    },
}

impl WrittenColumns {
    pub(super) const NONE: Self = Self::Listed {
        changed: Vec::new(),
        matched: Vec::new(),
    };

    /// Returns the columns of `assignments`, except those that keep their value. `table` is the
    /// name by which they refer to the written table, if it is known.
    pub(super) fn of<'r>(
        assignments: impl IntoIterator<Item = &'r RawAssignment>,
        table: Option<&str>,
        backend: DbBackend,
    ) -> Self {
        let (mut changed, mut unmatched) = (Vec::new(), Vec::new());
        for assignment in assignments {
            if !assignment.keeps_value(table, backend) {
                // PostgreSQL reads `a.b` as a field of the column `a`.
                let mut parts = assignment.column.iter().cloned();
                let column = match backend {
                    DbBackend::Postgres => parts.next(),
                    _ => parts.next_back(),
                };
                unmatched.extend(column.clone().filter(|_| !assignment.is_matched));
                changed.extend(column);
            }
        }
        // These are other names of an integer primary key.
        let aliases: &[&str] = match backend {
            DbBackend::Sqlite => &["rowid", "oid", "_rowid_"],
            DbBackend::MySql => &["_rowid"],
            _ => &[],
        };
        let is_in =
            |names: &[String], name: &str| names.iter().any(|it| same_name(it, name, backend));
        if aliases.iter().any(|alias| is_in(&changed, alias)) {
            return Self::Any;
        }
        let matched = changed.iter().filter(|name| !is_in(&unmatched, name));
        Self::Listed {
            matched: matched.cloned().collect(),
            changed,
        }
    }

    pub(crate) fn may_change(&self, column: &str, backend: DbBackend) -> bool {
        match self {
            Self::Any => true,
            Self::Listed { changed, .. } => changed.iter().any(|it| same_name(it, column, backend)),
        }
    }

    /// Returns the columns of the table behind a view, whose query is `definition`.
    pub(crate) fn behind_view(&self, definition: &str, backend: DbBackend) -> Self {
        let Self::Listed { changed, .. } = self else {
            return Self::Any;
        };
        let tokens = Tokenizer::new(definition, backend).collect_vec();
        let name_at = |index: usize| TokenCursor::new(&tokens[index..], backend).take_identifier();
        let mut columns = Vec::new();
        for column in changed {
            let is_column =
                |index: &usize| name_at(*index).is_some_and(|it| same_name(&it, column, backend));
            let uses = (0..tokens.len()).filter(is_column).collect_vec();
            // MySQL's definition lacks the names of `CREATE VIEW v (names)`.
            if uses.is_empty() {
                return Self::Any;
            }
            for index in uses {
                let is_alias = index >= 2 && tokens[index - 1].is_keyword("as");
                columns.extend(name_at(if is_alias { index - 2 } else { index }));
            }
        }
        Self::Listed {
            changed: columns.into_iter().unique().collect(),
            matched: Vec::new(),
        }
    }
}

/// One `column = value` of raw SQL.
pub(super) struct RawAssignment {
    pub(super) column: QualifiedName,
    /// The column that the value consists of, if it is one.
    source: Option<QualifiedName>,
    /// Whether the value is MySQL's `VALUES(source)`.
    is_proposed: bool,
    /// Whether an upsert assigns the value on which the rows may have conflicted.
    pub(super) is_matched: bool,
}

impl RawAssignment {
    /// Parses the list that starts at the cursor. Returns `None` if no assignment starts there.
    ///
    /// The end of the list is hard to find, because a column can have the name of a keyword.
    /// Anything that looks like an assignment after a later top-level comma therefore counts too.
    pub(super) fn parse_list(mut cursor: TokenCursor<'_, '_>) -> Option<Vec<Self>> {
        let mut next = || {
            let item = cursor.take_until(|token| token == Token::Symbol(','));
            (Self::parse(item), cursor.eat_symbol(','))
        };
        let (first, mut has_more) = next();
        let mut assignments = first?;
        while has_more {
            let item;
            (item, has_more) = next();
            assignments.extend(item.into_iter().flatten());
        }
        Some(assignments)
    }

    /// Parses `column = value` or `(columns) = values`.
    fn parse(mut cursor: TokenCursor<'_, '_>) -> Option<Vec<Self>> {
        const ENDS: &[&str] = &["from", "limit", "on", "order", "returning", "when", "where"];
        let backend = cursor.backend();
        let to_any_value = |column| Self {
            column,
            source: None,
            is_proposed: false,
            is_matched: false,
        };
        if cursor.remaining().first() == Some(&Token::Symbol('(')) {
            let list = cursor.take_first_list().into_iter();
            let columns = list.map(|mut item| item.take_qualified_name().map(to_any_value));
            return columns
                .collect::<Option<_>>()
                .filter(|_| cursor.eat_symbol('='));
        }
        // MariaDB accepts a leading dot.
        cursor.eat_symbol('.');
        let column = cursor.take_qualified_name()?;
        // MySQL also assigns with `:=`.
        cursor.eat_symbol(':');
        if !cursor.eat_symbol('=') {
            return cursor.eat_symbol('[').then(|| vec![to_any_value(column)]);
        }
        let (value, is_proposed) = match cursor.take_until_keyword(ENDS).remaining() {
            [call, Token::Symbol('('), argument @ .., Token::Symbol(')')]
                if backend == DbBackend::MySql
                    && call.is_any_keyword(&["last_insert_id", "values", "value"]) =>
            {
                (argument, !call.is_keyword("last_insert_id"))
            }
            // A string on SQLite.
            [Token::Quoted(_, '\'')] => (&[][..], false),
            value => (value, false),
        };
        Some(vec![Self {
            source: column_reference(value, backend),
            is_proposed,
            ..to_any_value(column)
        }])
    }

    /// Returns true for the idioms `id = id`, `id = table.id` and `id = LAST_INSERT_ID(id)`.
    fn keeps_value(&self, table: Option<&str>, backend: DbBackend) -> bool {
        !self.is_proposed
            && (self.source.as_ref() == Some(&self.column)
                || table.is_some_and(|table| self.copies_from(table, backend)))
    }

    /// Returns true if an upsert assigns the column's value in the row that it tried to insert.
    /// `row` is the name of that row, if it has one.
    pub(super) fn takes_proposed(&self, row: Option<&str>, backend: DbBackend) -> bool {
        if self.is_proposed {
            return self.source.as_ref() == Some(&self.column);
        }
        row.is_some_and(|row| self.copies_from(row, backend))
    }

    fn copies_from(&self, row: &str, backend: DbBackend) -> bool {
        matches!((&self.column[..], self.source.as_deref()), ([column], Some([qualifier, name]))
            if qualifier == row && same_name(name, column, backend))
    }
}

/// Returns the columns that the body of a trigger or routine may change, in any table.
///
/// A name or a list of names counts if it has `SET`, `UPDATE` or a comma before it and `=` after
/// it. The result can therefore include columns that are only compared.
pub(crate) fn assigned_columns(sql: &str, backend: DbBackend) -> Vec<String> {
    let tokens = Tokenizer::new(sql, backend).collect_vec();
    let starts = |t: &Token<'_>| *t == Token::Symbol(',') || t.is_any_keyword(&["set", "update"]);
    let mut columns = Vec::new();
    for index in tokens.iter().positions(starts) {
        let item = TokenCursor::new(&tokens[index + 1..], backend)
            .take_until(|token| matches!(token, Token::Symbol(',' | ';')));
        for mut assignment in RawAssignment::parse(item).into_iter().flatten() {
            if !assignment.keeps_value(None, backend) {
                columns.extend(assignment.column.pop());
            }
        }
    }
    columns
}

#[cfg(test)]
mod tests {
    use sea_orm::DatabaseBackend::{MySql, Postgres};

    use super::*;

    #[test]
    fn assigned_columns_include_lists_but_not_those_that_keep_their_value() {
        let sql = "UPDATE t SET (a, b) = (1, 2), c = c, (d) = ROW(3), e = e + 1, f = f WHERE true";
        assert_eq!(assigned_columns(sql, Postgres), ["a", "b", "d", "e"]);
        let sql = "INSERT INTO t VALUES (1), (2) ON DUPLICATE KEY UPDATE \
                   a = LAST_INSERT_ID(a), b = LAST_INSERT_ID(b + 1), c := 1, d = d";
        assert_eq!(assigned_columns(sql, MySql), ["b", "c"]);
    }

    #[test]
    fn assigned_columns_include_qualified_ones_and_those_of_an_upsert() {
        let sql = "UPDATE t x SET x.a = 1, b = 2 WHERE x.c = 3; \
                   INSERT INTO t VALUES (1) ON DUPLICATE KEY UPDATE d = 1";
        assert_eq!(assigned_columns(sql, MySql), ["a", "b", "d"]);
    }
}
