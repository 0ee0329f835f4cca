//! Names the result columns of a `RETURNING` clause.

use sea_orm::DbBackend;
use sea_orm::sea_query::{BinOper, Expr, ExprTrait};

/// Returns `expr`, which reads `column`, in a form whose result has the column's name.
///
/// PostgreSQL names a cast after its column, but SQLite
/// [needs an alias](https://www.sqlite.org/c3ref/column_name.html). Without one, SeaORM does not
/// find the column, and silently decodes an `Option` as `None`.
pub(crate) fn named(expr: Expr, column: &'static str, backend: DbBackend) -> Expr {
    if backend == DbBackend::Sqlite && !matches!(expr, Expr::Column(_)) {
        expr.binary(BinOper::As, Expr::col(column))
    } else {
        expr
    }
}
