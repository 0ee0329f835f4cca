//! Extracts the columns, the rows and the conflict clause of an INSERT.

use sea_orm::DbBackend;

use super::assigned_value::{AssignedValue, table_after};
use crate::sql::{Fragment, starts_with_keyword};

/// The parts of an INSERT statement.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct InsertParts {
    /// The unquoted names in the column list.
    pub(crate) columns: Vec<String>,
    /// The rows of the `VALUES` clause, each with one expression per column. `None` if the rows
    /// come from a SELECT, or if the statement inserts only default values.
    pub(crate) rows: Option<Vec<Vec<Fragment>>>,
    pub(crate) conflict: Conflict,
    /// The columns to which an upsert assigns anything other than their own value.
    pub(crate) changed_columns: Vec<String>,
    /// The `changed_columns` that are in the conflict target and get the proposed value. On MySQL,
    /// which has no conflict target, all that get the proposed value.
    pub(crate) matched_columns: Vec<String>,
    /// The `changed_columns` that get their own value, converted to an integer.
    pub(crate) converted_columns: Vec<String>,
    /// The query of an `INSERT ... SELECT`.
    pub(crate) select: Option<Fragment>,
}

impl InsertParts {
    /// Splits a statement that has no `RETURNING` clause into its parts.
    ///
    /// Returns `None` if the statement does not start with `INSERT`, or if one of its parts has an
    /// unexpected shape.
    pub(crate) fn of(sql: &Fragment, backend: DbBackend) -> Option<Self> {
        // Reject REPLACE, which deletes rows. sea-query represents it as an `InsertStatement` too.
        if !starts_with_keyword(sql.as_str(), "INSERT") {
            return None;
        }
        let (insert, conflict_clause) = sql.split_at_keyword(&["ON CONFLICT", "ON DUPLICATE KEY"]);
        let conflict = Conflict::parse(&conflict_clause, backend)?;
        let (head, source) = insert.split_at_keyword(&["VALUES", "SELECT", "DEFAULT VALUES"]);
        let columns = parse_column_list(&head)?;
        let is_select = starts_with_keyword(source.as_str(), "SELECT");
        // There are no rows to parse in an `INSERT ... SELECT`, or in an insert without columns,
        // such as `VALUES ()` or `DEFAULT VALUES`.
        let rows = if columns.is_empty() || is_select {
            None
        } else {
            Some(parse_rows(source.strip_prefix("VALUES ")?)?)
        };
        if rows.iter().flatten().any(|row| row.len() != columns.len()) {
            return None;
        }
        let mut parts = Self {
            columns,
            rows,
            conflict,
            changed_columns: Vec::new(),
            matched_columns: Vec::new(),
            converted_columns: Vec::new(),
            select: is_select.then_some(source),
        };
        parts.classify_assignments(&head, &conflict_clause, backend);
        Some(parts)
    }

    /// Fills `changed_columns` and its subsets. `head` is the text before the rows.
    fn classify_assignments(
        &mut self,
        head: &Fragment,
        conflict_clause: &Fragment,
        backend: DbBackend,
    ) {
        let Conflict::Updates(assignments) = &self.conflict else {
            return;
        };
        let table = table_after("into", head.as_str(), backend);
        let (target, _) = conflict_clause.split_at_keyword(&["WHERE", "DO UPDATE"]);
        let target = parse_column_list(&target).unwrap_or_default();
        for Assignment { column, expr } in assignments {
            let count = assignments.iter().filter(|it| it.column == *column).count();
            match AssignedValue::of(&table, column, expr.as_str(), backend) {
                AssignedValue::Existing => continue,
                // The database decides which of several assignments wins.
                _ if count > 1 => {}
                AssignedValue::ExistingAsInteger => self.converted_columns.push(column.clone()),
                AssignedValue::Proposed
                    if backend == DbBackend::MySql || target.contains(column) =>
                {
                    self.matched_columns.push(column.clone());
                }
                _ => {}
            }
            self.changed_columns.push(column.clone());
        }
    }

    /// Returns true if the statement is an upsert, which updates conflicting rows.
    pub(crate) fn may_update(&self) -> bool {
        matches!(self.conflict, Conflict::Updates(_))
    }

    /// Returns what the statement assigns in a conflicting row. Empty unless it is an upsert.
    pub(crate) fn assignments(&self) -> &[Assignment] {
        match &self.conflict {
            Conflict::Updates(assignments) => assignments,
            Conflict::Fails | Conflict::Skips => &[],
        }
    }

    /// Returns the index of `column` in the column list, or `None` if the statement omits it.
    pub(crate) fn position(&self, column: &str) -> Option<usize> {
        self.columns.iter().position(|name| name == column)
    }
}

/// The action that an INSERT takes when a new row conflicts with an existing one.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Conflict {
    /// The statement fails, because it has no conflict clause.
    Fails,
    /// The new row is skipped, and the existing row is unchanged.
    Skips,
    /// The existing row is updated with these assignments.
    Updates(Vec<Assignment>),
}

impl Conflict {
    /// Parses an `ON CONFLICT` or `ON DUPLICATE KEY` clause. `clause` is empty if the statement has
    /// none. Returns `None` if the clause has an unexpected shape.
    fn parse(clause: &Fragment, backend: DbBackend) -> Option<Self> {
        const UPDATE_PREFIXES: [&str; 2] = ["DO UPDATE SET ", "UPDATE "];
        if clause.is_empty() {
            return Some(Self::Fails);
        }
        let (_, do_nothing) = clause.split_at_keyword(&["DO NOTHING"]);
        if !do_nothing.is_empty() {
            return Some(Self::Skips);
        }
        let (_, update) = clause.split_at_keyword(&UPDATE_PREFIXES);
        let (assignment_list, _condition) = UPDATE_PREFIXES
            .iter()
            .find_map(|prefix| update.strip_prefix(prefix))?
            .split_at_keyword(&["WHERE"]);
        let assignments: Vec<_> = assignment_list
            .split_at_commas()
            .iter()
            .map(Assignment::parse)
            .collect::<Option<_>>()?;
        // MySQL has no `DO NOTHING`, so SeaORM skips a row there with assignments such as
        // `id = id`. Treat a clause that has only such assignments as a skip. On the other
        // databases, `id = id` is a real update that writes and returns the row.
        if backend == DbBackend::MySql && assignments.iter().all(Assignment::is_noop) {
            return Some(Self::Skips);
        }
        Some(Self::Updates(assignments))
    }
}

/// One `column = expr` in the conflict clause of an upsert.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Assignment {
    /// The unquoted name of the column.
    pub(crate) column: String,
    pub(crate) expr: Fragment,
}

impl Assignment {
    /// Parses `"column" = expr`. Returns `None` for any other shape, such as an unquoted column.
    pub(super) fn parse(sql: &Fragment) -> Option<Self> {
        let (column, rest) = split_quoted_name(sql.as_str())?;
        let expr_offset = sql.as_str().len() - rest.strip_prefix(" = ")?.len();
        let (_, expr) = sql.split_at(expr_offset);
        Some(Self { column, expr })
    }

    /// Returns true if the column is assigned to itself.
    pub(super) fn is_noop(&self) -> bool {
        split_quoted_name(self.expr.as_str())
            .is_some_and(|(name, rest)| name == self.column && rest.trim().is_empty())
    }
}

/// Returns the column names in `INSERT INTO table ("a", "b")`.
///
/// Returns an empty `Vec` if the statement's column list is empty or absent. Returns `None` if a
/// name is not quoted.
fn parse_column_list(head: &Fragment) -> Option<Vec<String>> {
    let list = head
        .top_level_suffixes()
        .find_map(|(_, suffix)| suffix.strip_prefix('('));
    let Some(list) = list else {
        return Some(Vec::new());
    };
    let mut rest = list.trim_start();
    let mut names = Vec::new();
    while !rest.starts_with(')') {
        let (name, after) = split_quoted_name(rest)?;
        names.push(name);
        rest = after.trim_start_matches([',', ' ']);
    }
    Some(names)
}

/// Splits `(a, b), (c, d)` into rows of expressions. Returns `None` if a row is not parenthesized.
fn parse_rows(values: Fragment) -> Option<Vec<Vec<Fragment>>> {
    values
        .split_at_commas()
        .into_iter()
        .map(|row| row.strip_parentheses().map(Fragment::split_at_commas))
        .collect()
}

/// Reads the name in double quotes or backticks at the start of `text`, after any whitespace.
///
/// Returns the unquoted name and the rest of the text, or `None` if there is no such name.
fn split_quoted_name(text: &str) -> Option<(String, &str)> {
    let text = text.trim_start();
    let quote = text
        .chars()
        .next()
        .filter(|first| matches!(first, '"' | '`'))?;
    let mut name = String::new();
    let mut rest = &text[1..];
    loop {
        let (part, after) = rest.split_once(quote)?;
        name.push_str(part);
        if !after.starts_with(quote) {
            return Some((name, after));
        }
        // A doubled quote is an escaped quote inside the name.
        name.push(quote);
        rest = &after[1..];
    }
}

#[cfg(test)]
mod tests {
    use sea_orm::Value;
    use sea_orm::sea_query::{Expr, InsertStatement, OnConflict, Query};

    use super::*;

    const BACKENDS: [DbBackend; 3] = [DbBackend::Postgres, DbBackend::MySql, DbBackend::Sqlite];

    fn parse(insert: &InsertStatement, backend: DbBackend) -> Option<InsertParts> {
        let mut sql = Fragment::of(insert, backend);
        sql.split_off_returning();
        InsertParts::of(&sql, backend)
    }

    fn insert() -> InsertStatement {
        Query::insert()
            .into_table("t")
            .columns(["a,(", "b"])
            .values_panic([Expr::val(1), Expr::val("x), (")])
            .values_panic([Expr::val(2), Expr::cust("coalesce(null, ',)')")])
            .take()
    }

    #[test]
    fn the_rows_of_an_insert_are_read() {
        for backend in BACKENDS {
            let parts = parse(&insert(), backend).unwrap();
            assert_eq!(parts.columns, ["a,(", "b"]);
            assert_eq!(parts.conflict, Conflict::Fails);
            let rows = parts.rows.unwrap();
            assert_eq!(rows.len(), 2);
            assert_eq!(rows[0][1].as_value(), Some(&Value::from("x), (")));
            assert_eq!(rows[1][0].as_value(), Some(&Value::from(2)));
            assert_eq!(rows[1][1].as_str().trim(), "coalesce(null, ',)')");
        }
    }

    #[test]
    fn an_insert_of_defaults_has_no_rows_to_read() {
        for backend in BACKENDS {
            let defaults = Query::insert().into_table("t").or_default_values().take();
            let parts = parse(&defaults, backend).unwrap();
            assert_eq!((parts.columns, parts.rows), (Vec::new(), None));
            let select = Query::select().column("a").column("b").from("u").take();
            let from_select = Query::insert()
                .into_table("t")
                .columns(["a", "b"])
                .select_from(select)
                .unwrap()
                .take();
            let parts = parse(&from_select, backend).unwrap();
            assert_eq!((parts.columns.len(), parts.rows), (2, None));
        }
    }

    fn upsert(on_conflict: &OnConflict) -> InsertStatement {
        insert()
            .on_conflict(on_conflict.clone())
            .returning_all()
            .to_owned()
    }

    #[test]
    fn strings_and_comments_follow_the_syntax_of_each_database() {
        for (backend, value) in [
            (DbBackend::MySql, r"'it\'s'"),
            (DbBackend::MySql, r"'C:\'"),
            (DbBackend::MySql, "1 # it's\n"),
            (DbBackend::Postgres, r"E'it\'s'"),
            (DbBackend::Postgres, r"name'C:\'"),
            (DbBackend::Postgres, "$$it's$$"),
            (DbBackend::Postgres, "ARRAY[1, 2]"),
            (DbBackend::Sqlite, r"'C:\' /* it's */"),
        ] {
            let mut upsert = upsert(OnConflict::column("b").update_column("b"));
            upsert.values_panic([Expr::val(3), Expr::cust(value)]);
            let parts = parse(&upsert, backend).expect(value);
            assert!(parts.may_update(), "{value}");
            assert_eq!(parts.rows.unwrap()[2][1].as_str().trim(), value.trim());
        }
    }

    #[test]
    fn the_conflict_clause_is_parsed() {
        for backend in BACKENDS {
            let parse_upsert =
                |on_conflict: &OnConflict| parse(&upsert(on_conflict), backend).unwrap();
            let updates = parse_upsert(
                OnConflict::column("a,(")
                    .update_columns(["b", "c"])
                    .value("d", Expr::val("x, y")),
            );
            let Conflict::Updates(assignments) = &updates.conflict else {
                panic!("{updates:?}");
            };
            let columns: Vec<_> = assignments
                .iter()
                .map(|assignment| &assignment.column)
                .collect();
            assert_eq!(columns, ["b", "c", "d"]);
            assert_eq!(assignments[2].expr.as_value(), Some(&Value::from("x, y")));
            assert_eq!(updates.rows.unwrap().len(), 2);
            let skips = parse_upsert(OnConflict::column("a,(").do_nothing_on(["a,(", "b"]));
            assert_eq!(skips.conflict, Conflict::Skips);
        }
    }
}
