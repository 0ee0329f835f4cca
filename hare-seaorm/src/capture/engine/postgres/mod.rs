//! PostgreSQL expressions that both strategies use.

pub(crate) mod json;
pub(super) mod old_row;
