//! Row history and audit log: who changed a row, when and how.
//!
//! The history is read from the events that change capture writes. Each event records the row
//! before and after the change, together with the context headers, in the transaction of the write.
//! This includes bulk writes, many-to-many links and cascaded deletes.
//!
//! A relay deletes delivered events according to its [`retention`](crate::OutboxRelay::retention).
//! To keep events for longer, add `history` to the entity's capture options, which also writes each
//! event to `hare_history`. For changes that have no consumer, use `outbox =
//! hare_seaorm::history::Entity`, which writes events only to `hare_history`. Create the table with
//! `hare_seaorm_migration::recommended_migrations()`.
//!
//! [`of`] returns the changes of one row, [`of_family`] those of a parent and its children, and
//! [`with_header`] those of a user or a request. [`erase`] removes personal data, and
//! [`erase_tenant`] all events of a tenant.
//!
//! If events are missing, [`History::at`] returns an error, and [`History::known_since`] reports
//! how far back the history is complete.
//!
//! ```
//! mod loan {
//!     use hare_seaorm::ChangeCapture;
//!     use sea_orm::entity::prelude::*;
//!
//!     #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
//!     #[sea_orm(table_name = "loan")]
//!     #[hare(capture(app = "library", payload = "before_and_after", outbox = hare_seaorm::history::Entity))]
//!     pub struct Model {
//!         #[sea_orm(primary_key)]
//!         pub id: i32,
//!         pub status: String,
//!     }
//!
//!     #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
//!     pub enum Relation {}
//! }
//!
//! # use sea_orm_migration::{MigrationTrait, MigratorTrait};
//! # struct Migrator;
//! # impl MigratorTrait for Migrator {
//! #     fn migrations() -> Vec<Box<dyn MigrationTrait>> {
//! #         hare_seaorm_migration::recommended_migrations()
//! #     }
//! # }
//! use hare_seaorm::capture::{ContextHeaders, with_context};
//! use hare_seaorm::{Connection, history};
//! use sea_orm::{ConnectOptions, ConnectionTrait, Database, IntoActiveModel, Schema, Set, TryIntoModel};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let options = ConnectOptions::new("sqlite::memory:").max_connections(1).to_owned();
//! let db = Connection::new(Database::connect(options).await?);
//! # Migrator::up(db.plain(), None).await?;
//! # db.execute(&Schema::new(db.get_database_backend()).create_table_from_entity(loan::Entity)).await?;
//! let loan = loan::ActiveModel { status: Set("open".to_owned()), ..Default::default() }.insert(&db).await?;
//! let lost = loan::ActiveModel { status: Set("lost".to_owned()), ..loan.clone().into_active_model() };
//! let request = ContextHeaders::new().header("user", "Ada")?.header("request", "r-1")?;
//! with_context(request, lost.update(&db)).await?;
//!
//! let history = history::of(&loan, &db).await?;
//! for change in &history.changes {
//!     let user: Option<String> = change.header("user")?;
//!     let differences = serde_json::to_string(&change.differences())?;
//!     println!("{} {} by {user:?}: {differences}", change.occurred_at, change.operation);
//! }
//! // 2026-12-01 12:00:00.000005 UTC update by Some("Ada"): [{"column":"status","before":"open","after":"lost"}]
//!
//! let then = history.at(history.changes[0].occurred_at)?.expect("the row existed");
//! assert_eq!(then.try_into_model()?, loan);
//!
//! let changes = history::with_header("request", "r-1", &db).await?;
//! history::undo(&changes, &db).await?;
//! assert_eq!(history::of(&loan, &db).await?.changes.len(), 3);
//! # Ok(())
//! # }
//! ```
//!
//! # Requirements
//!
//! A complete history requires `payload = "before_and_after"`. With `"after"`, the history has new
//! values but not previous ones. With `"keys"`, it only shows who changed which columns, and when.
//! If an update sets a column that events omit (`sensitive`, `exclude`, `fields`), the history has
//! the column's name but not its values. [`erase_column`] removes such a column from older events.
//!
//! A row's events are looked up by their ordering key, which has these consequences:
//!
//! - An entity needs the `history` option for a per-row history if it has `unordered`,
//!   `ordering_key_with`, or an `ordering_key` with a column outside the primary key. An entity
//!   with a `sink` has no history at all.
//! - If you change an entity's `app` or `name`, declare the old one with `renamed_from`.
//! - If a row's primary key was changed, its whole history is found under the new key.
//! - After a change of the `ordering_key` template, only [`with_key`] finds a row's older events,
//!   unless the entity has the `history` option.
//!
//! # Skipped updates
//!
//! An update of only the columns in the capture option `ignore(...)` is recorded nowhere.
//! [`History::at`] returns these columns as `NotSet`, and [`History::differences`] omits them.
//! Their changes are not gaps, and never block an [`undo`](undo()).
//!
//! With `skip_unchanged`, `hare_history` still records every update that changes any other column
//! of the model, even one that `skip_unchanged(ignore(...))` or `exclude` lists. A history in an
//! ordinary outbox lacks those updates:
//!
//! - [`History::at`] returns the ignored columns as `NotSet`, and [`History::differences`] omits
//!   them. A change of these columns is not a gap.
//! - An undo fails if a skipped update changed an ignored column after or between its changes.
//! - An undo cannot detect a later update that changed only columns that `fields` or `exclude`
//!   omit.
//!
//! These rules follow the entity's current options. If you remove a column from `ignore`, its
//! earlier changes can appear as gaps.
//!
//! # Performance
//!
//! [`of`], [`of_id`], [`of_family`] and [`with_header`] are unbounded: they hold all matching
//! changes in memory. [`of_paged`], [`of_id_paged`], [`of_family_paged`] and [`with_header_paged`]
//! return the same changes one page at a time. See [`PageOptions`] for an example.
//!
//! `hare_history` has an index for looking up a row's events, and an outbox by default has none. On
//! PostgreSQL and SQLite, a lookup there scans the whole table, unless a migration has called
//! `OutboxTable::index_previous`. Loading a history also queries the row itself.
//!
//! [`with_header`] scans `hare_history` and the outbox of every captured entity. To avoid the scan
//! of a table, call `OutboxTable::index_header` for it in a migration.

mod change;
mod entity;
mod erasure;
mod read;
mod renames;
mod retention;
mod scanner;
mod source;
mod undo;
mod warnings;

pub use change::Change;
pub use change::difference::Difference;
pub use entity::{ActiveModel, Column, Entity, Model, PrimaryKey, Relation};
pub use erasure::column::{ColumnErasureReport, erase_column};
pub use erasure::options::{EraseOptions, ErasureReport};
pub use erasure::tenant::{EraseTenant, TenantErasureReport, erase_tenant};
pub use erasure::{erase, erase_with};
pub use read::family::Family;
pub use read::key_search::{with_key, with_keys};
pub use read::load::{of, of_id, with_header};
pub use read::paging::{
    ChangePage, Cursor, HistoryPage, PageOptions, of_family, of_family_paged, of_id_paged,
    of_paged, with_header_paged,
};
pub use read::timeline::History;
pub use read::transaction_search::with_transaction_id;
pub use retention::cleanup;
pub use undo::{undo, undo_accepting_loss};
