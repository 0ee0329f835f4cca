//! A custom outbox column that gets its value from the captured row.

use derive_where::derive_where;
use sea_orm::sea_query::Expr;

/// One entry of the `outbox_columns` capture option, without the types of the two entities.
#[derive_where(Debug)]
pub struct OutboxColumn {
    /// The name of the column in the outbox table.
    pub(crate) name: &'static str,
    /// The name of the column in the captured table that provides the value.
    pub(crate) source: &'static str,
    /// Adds any cast that is needed to store a value in the outbox's column.
    #[derive_where(skip)]
    pub(crate) save_as: Box<dyn Fn(Expr) -> Expr + Send + Sync>,
}
