//! The entry points through which a write reaches the capture engine.
//!
//! | The application calls | Module |
//! |---|---|
//! | A method that the derive generates, such as `ActiveModel::update` | [`methods`] |
//! | SeaORM's trait method of the same name, from generic code | [`hooks`] |
//! | A builder, such as `Entity::update_many` | [`builders`] |
//! | A method that adds or removes many-to-many links | [`links`] |
//! | `update_each` or `insert_select` | [`many`] |
//! | Any sea-query statement on a `Connection` or `Transaction` | [`any_statement`] |
//! | `backfill` | [`backfill`] |
//! | `Start::Backfill` | [`subscription_backfill`] |

mod any_statement;
pub(super) mod backfill;
mod backfill_position;
pub mod builders;
mod counted;
mod deleted_rows;
pub(super) mod expected;
pub mod hooks;
pub mod links;
pub(super) mod many;
pub mod methods;
pub(crate) mod subscription_backfill;
pub(super) mod unprepared;
