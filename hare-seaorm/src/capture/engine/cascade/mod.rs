//! Emits events for captured rows that the database deletes or updates through foreign keys.
//!
//! A database does not report the rows that `ON DELETE` and `ON UPDATE` actions change. The engine
//! therefore finds these *dependent rows* itself, before the statement runs:
//!
//! 1. The schema lookup returns [`Cascades`] if the write's foreign keys may lead to captured rows.
//! 2. The caller locks the rows that the statement writes directly.
//! 3. `find_dependent_rows` *walks* the foreign keys from those rows. It locks and reads the
//!    captured rows that it reaches, and returns them as [`DependentRows`].
//! 4. The caller runs the statement, and the database performs the cascade.
//! 5. [`DependentRows::emit`] writes the events of the dependent rows, and then the statement's own
//!    events.
//!
//! # The walk
//!
//! The walk is depth-first. Suppose that `shelf` references `room`, `book` references `shelf`, and
//! `loan` references `book`, all with `ON DELETE CASCADE`. Only `shelf` is uncaptured. Deleting
//! room 1 runs these locking queries, here simplified:
//!
//! ```text
//! SELECT id FROM shelf WHERE room_id IN (1)
//! SELECT *  FROM book  WHERE shelf_id IN (4, 5)
//! SELECT *  FROM loan  WHERE book_id IN (7, 8)
//! ```
//!
//! Rows of an uncaptured table have no model, so only their referenced columns are read
//! ([`uncaptured_rows`]). A foreign key that cannot lead to an event is skipped.
//!
//! Parents are locked before their children are read, in a separate statement. A concurrent insert
//! of a child therefore waits for the parent's lock, and then fails its foreign key check. The
//! events are in the opposite order, children first: the loans, the books, and then the room.
//!
//! Several paths can lead to the same row, and foreign keys can form cycles. [`visited`] ensures
//! that a row is collected only once per operation.
//!
//! Invariant: every captured row that a foreign key deletes or changes emits an event, and no other
//! row that the walk reaches does. Tested in `tests/capture/cascade.rs`.
//!
//! [`Cascades`]: crate::capture::schema::lookup::Cascades

mod changed_fields;
mod dependent_rows;
mod reached;
mod referenced_values;
mod uncaptured_rows;
mod visited;
mod walk;

pub(crate) use dependent_rows::{DependentRows, OwnRows};
pub(crate) use uncaptured_rows::UncapturedRows;
