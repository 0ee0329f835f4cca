//! SQL that makes a PostgreSQL upsert or UPDATE return the old version of each row that it updates.
//!
//! Before version 18, `RETURNING` can only return the new version of a row. The workaround relies
//! on the order in which an upsert processes each conflicting row: it locks the row, evaluates the
//! `WHERE` clause of `DO UPDATE`, updates the row, and evaluates `RETURNING`. So the `WHERE` clause
//! saves the old row in the transaction-local setting `hare_seaorm.row_before`, and `RETURNING`
//! reads it back.
//!
//! Nothing is saved for an inserted row. An empty value therefore identifies an insert, even where
//! the system column `xmax` cannot be read, as with partitioned tables and views.
//!
//! If a trigger skips an update, `RETURNING` is not evaluated for that row, and the saved value is
//! still there for the next row. A second setting, `hare_seaorm.row`, therefore identifies the row
//! that the value belongs to.
//!
//! An UPDATE saves the row in its `SET` clause. The executor computes a row's new values, writes
//! the row and evaluates `RETURNING` before it fetches the next row. After a concurrent update, it
//! computes the values again from the latest version (see "EvalPlanQual" in
//! <https://github.com/postgres/postgres/blob/master/src/backend/executor/README>). The statement
//! thus keeps its own plan, and needs neither a join nor a unique key.

use sea_orm::sea_query::{Expr, PostgresQueryBuilder};

use crate::capture::data::{AnyEntity, Column, ValueKind};
use crate::capture::sql::{Assignment, expr_text, quoted};

/// The SQL to save instead of the old row's JSON ([`image`]) when it only matters whether the row
/// existed.
pub(crate) const PLACEHOLDER_IMAGE: &str = "'1'";

/// The two expressions that pass a value from an old row to the write's `RETURNING` clause.
pub(crate) struct OldRowSql {
    /// A condition that saves the value. It is always true.
    pub(crate) condition: String,
    /// An expression for `RETURNING`. It evaluates to the saved value as text for an updated row,
    /// and to an empty string for an inserted row.
    pub(crate) returning: String,
}

impl OldRowSql {
    /// Returns the expressions that save and return `image` in an UPDATE.
    pub(crate) fn of_update(image: &str) -> Self {
        Self {
            condition: format!(
                "set_config('hare_seaorm.row_before', CAST({image} AS text), true) IS NOT NULL"
            ),
            // Clear the setting, so that no other row can get this value.
            returning: "concat(current_setting('hare_seaorm.row_before', true), \
                        set_config('hare_seaorm.row_before', '', true))"
                .to_owned(),
        }
    }

    /// Returns the expressions that save and return `image` in an upsert.
    ///
    /// `image` is SQL that may read the old row. It must never evaluate to an empty string, which
    /// marks an inserted row. `table` is the quoted name or alias, and `assignments` are those of
    /// `DO UPDATE`.
    pub(crate) fn of_upsert(
        entity: &AnyEntity,
        table: &str,
        assignments: &[Assignment],
        image: &str,
    ) -> Self {
        // `condition` saves the row's primary key with the image, so that `returning` can check
        // that the image belongs to its row. `RETURNING` sees only the key after the update, but
        // `condition` runs before the update and has to predict that key. Key columns that it
        // cannot predict are left out on both sides.
        let (predicted_key, returned_key): (Vec<_>, Vec<_>) = entity
            .key()
            .filter_map(|column| {
                let predicted = value_after_update(table, column, assignments)?;
                Some((predicted, format!("{table}.{}", quoted(column.name))))
            })
            .unzip();
        let condition = Self::of_update(image).condition;
        Self {
            condition: format!(
                "set_config('hare_seaorm.row', {}, true) IS NOT NULL AND {condition}",
                row_identity(predicted_key)
            ),
            // `concat` evaluates its arguments in order, so `hare_seaorm.row` is read before it is
            // cleared.
            returning: format!(
                "concat(CASE current_setting('hare_seaorm.row', true) WHEN {} \
                 THEN current_setting('hare_seaorm.row_before', true) END, \
                 set_config('hare_seaorm.row', '', true))",
                row_identity(returned_key)
            ),
        }
    }
}

/// Returns SQL for a text that identifies a row within one statement, from SQL for its key columns.
fn row_identity(mut parts: Vec<String>) -> String {
    // Add the statement's timestamp. The identity and the old row stay in their settings until the
    // transaction ends. Without the timestamp, a later statement that writes the same key could
    // take that old row for its own.
    parts.push("extract(epoch FROM statement_timestamp())".to_owned());
    format!("CAST(ROW({}) AS text)", parts.join(", "))
}

/// Returns SQL for the value that `column` will have after `DO UPDATE`.
///
/// An unassigned column keeps its value, and a column that is set to `excluded.<column>` takes the
/// proposed value. Returns `None` for any other assignment.
fn value_after_update(table: &str, column: &Column, assignments: &[Assignment]) -> Option<String> {
    let name = quoted(column.name);
    let Some(assignment) = assignments.iter().find(|it| it.column == column.name) else {
        return Some(format!("{table}.{name}"));
    };
    let excluded = format!("\"excluded\".{name}");
    (assignment.expr.as_str().trim() == excluded).then_some(excluded)
}

/// Returns SQL for a JSON object that holds `columns` of the old row, keyed by field name.
///
/// `table` is the quoted name or alias. `encode` receives SQL for a column's [`old_value`], and
/// returns SQL for its JSON form. Returns `None` if a column has no model field or cannot be
/// encoded.
pub(crate) fn image<'c>(
    table: &str,
    columns: impl Iterator<Item = &'c Column>,
    encode: impl Fn(&ValueKind, &str) -> Option<String>,
) -> Option<String> {
    let member = |column: &Column| {
        let value = encode(column.kind.as_ref()?, &old_value(table, column))?;
        Some(format!("{value} AS {}", quoted(column.field)))
    };
    let members = columns.map(member).collect::<Option<Vec<_>>>()?;
    Some(format!(
        "(SELECT row_to_json(\"hare_row\") FROM (SELECT {}) AS \"hare_row\")",
        members.join(", ")
    ))
}

/// Returns SQL for a column of the old row, in the form that the model reads.
pub(crate) fn old_value(table: &str, column: &Column) -> String {
    let stored = Expr::cust(format!("{table}.{}", quoted(column.name)));
    let value = expr_text(column.cast_for_select(stored), PostgresQueryBuilder);
    format!("({value})")
}
