//! Copies values from the captured row to the custom columns of its outbox.
//!
//! The single-statement strategy does the same in `engine/single_statement/outbox_columns.rs`.

use sea_orm::sea_query::Expr;

use crate::capture::data::row_change::RowChange;
use crate::error::Error;
use crate::store::write::insert::ExtraValue;

impl RowChange<'_> {
    /// Returns the values for the entity's `outbox_columns`, sorted by column name. They come from
    /// the row after the change, or from the deleted row.
    ///
    /// # Errors
    /// Returns [`Error::Unsupported`] if a source column holds a MySQL zero date.
    pub(super) fn outbox_values(&self) -> Result<Vec<ExtraValue>, Error> {
        let mut values = Vec::new();
        for (target, source) in self.entity.outbox_columns() {
            let Some(row) = self.after.or(self.before) else {
                return Err(Error::cannot(
                    format!("fill the outbox column `{}`", target.name),
                    format!(
                        "the row of `{}` was not read; this is a bug in hare-seaorm",
                        self.entity.label
                    ),
                ));
            };
            let value = row.checked_value(source)?;
            values.push(ExtraValue {
                column: target.name,
                expr: (target.save_as)(Expr::val(value.clone())),
                value,
                has_valid_type: true,
            });
        }
        Ok(values)
    }
}
