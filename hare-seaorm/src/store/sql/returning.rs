//! Builds the result columns of a `RETURNING` clause.

use sea_orm::DbBackend;
use sea_orm::sea_query::{BinOper, Expr, ExprTrait};

use crate::connection::backticked;

/// Applies `cast` to `expr`, which is the column `name`, in a form whose result has that name.
///
/// PostgreSQL names a cast after its column, but SQLite
/// [needs an alias](https://www.sqlite.org/c3ref/column_name.html). Without one, SeaORM does not
/// find the column, and silently decodes an `Option` as `None`.
pub(crate) fn named(
    expr: Expr,
    cast: impl Fn(Expr) -> Expr,
    name: &'static str,
    backend: DbBackend,
) -> Expr {
    let expr = cast(expr);
    if backend != DbBackend::Sqlite || matches!(expr, Expr::Column(_)) {
        return expr;
    }
    // If the table lacks the column, SQLite reads a double-quoted name as a string, which the alias
    // would pass off as the value (<https://www.sqlite.org/quirks.html#dblquote>).
    let column = Expr::cust(backticked(name));
    cast(column).binary(BinOper::As, Expr::col(name))
}
