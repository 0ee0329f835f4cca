//! Builds the SQL with which MySQL writes a row as JSON, in a statement that returns no rows.

use sea_orm::DbBackend;
use sea_orm::sea_query::{ArrayType, MysqlQueryBuilder};

use crate::capture::data::{AnyEntity, Column};
use crate::capture::sql::expr_text;
use crate::json::mysql_json_object;

/// Returns SQL for a JSON object with the `columns` of a row of `table`, and the stored forms of
/// its key. Returns `None` if the type of a column is unknown.
pub(super) fn row_json<'c>(
    entity: &AnyEntity,
    columns: impl Iterator<Item = &'c Column>,
    table: &str,
) -> Option<String> {
    let forms = entity.key_forms(DbBackend::MySql, |column| column.aliased_expr(Some(table)));
    let forms = Vec::from_iter(forms);
    json_object(columns, |column| field_value(table, column), &forms)
}

/// Returns SQL for a JSON object with one field per column, whose value is the expression from
/// `value_sql`. `texts` has the SQL and the name of each further field.
pub(super) fn json_object<'c>(
    columns: impl Iterator<Item = &'c Column>,
    value_sql: impl Fn(&Column) -> String,
    texts: &[(String, String)],
) -> Option<String> {
    let mut fields = Vec::new();
    for column in columns {
        let kind = column.kind.as_ref()?;
        fields.push((column.field, &kind.element, value_sql(column)));
    }
    for (sql, name) in texts {
        fields.push((name, &ArrayType::String, sql.clone()));
    }
    Some(mysql_json_object(&fields))
}

/// Returns SQL for the value of `column` in a row of `table`, as the model reads it.
pub(super) fn field_value(table: &str, column: &Column) -> String {
    let value = expr_text(column.aliased_select_expr(Some(table)), MysqlQueryBuilder);
    if column.is_nullable_json() {
        // Wrap the value in an array, which distinguishes the document `null` from SQL NULL.
        format!("CONCAT('[', CAST({value} AS CHAR), ']')")
    } else {
        value
    }
}
