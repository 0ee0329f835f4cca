//! The limits of a page, and the list of changes that enforces them.

use super::cursor::Cursor;
use crate::error::Error;
use crate::event::DEFAULT_MEMORY_BUDGET;
use crate::history::change::Change;
use crate::json::JsonText;

/// The memory that a change needs in addition to its JSON.
const CHANGE_OVERHEAD_BYTES: usize = 512;

/// The size and the start of a page, for [`of_paged`](super::of_paged),
/// [`of_id_paged`](super::of_id_paged), [`of_family_paged`](super::of_family_paged) and
/// [`with_header_paged`](super::with_header_paged).
///
/// ```
/// use hare_seaorm::history::{self, PageOptions};
/// use sea_orm::DatabaseConnection;
///
/// /// Prints all changes that a user has made.
/// async fn export(user: &str, db: &DatabaseConnection) -> Result<(), hare_seaorm::Error> {
///     let mut cursor = None;
///     loop {
///         let options = PageOptions::new(500).after(cursor);
///         let page = history::with_header_paged("user", user, options, db).await?;
///         for change in &page.changes {
///             println!("{} {} {}", change.occurred_at, change.operation, change.model);
///         }
///         cursor = page.next;
///         if cursor.is_none() {
///             return Ok(());
///         }
///     }
/// }
/// ```
#[doc(alias = "pagination", alias = "limit")]
#[derive(Debug, Clone)]
#[must_use]
pub struct PageOptions {
    limit: usize,
    memory_budget: usize,
    pub(super) after: Option<Cursor>,
}

impl PageOptions {
    /// Selects the first page, with at most `limit` changes. The minimum is 1.
    ///
    /// A page has fewer changes if it reaches its [`memory_budget`](Self::memory_budget). To detect
    /// the last page, check its `next` cursor and not its length.
    pub fn new(limit: usize) -> Self {
        Self {
            limit,
            memory_budget: DEFAULT_MEMORY_BUDGET,
            after: None,
        }
    }

    /// Starts the page after `cursor`, the `next` of the previous page. `None` selects the first
    /// page.
    pub fn after(mut self, cursor: impl Into<Option<Cursor>>) -> Self {
        self.after = cursor.into();
        self
    }

    /// Sets the maximum total size of the page's changes, in bytes. The default is 64 MiB, and the
    /// minimum is 1.
    ///
    /// A change that exceeds the budget by itself gets a page of its own. In addition to the page,
    /// a read buffers up to 2 MiB of events per table, or one event if that is larger. The read of
    /// a family buffers that much for the parent, and up to three times per foreign key.
    pub fn memory_budget(mut self, bytes: usize) -> Self {
        self.memory_budget = bytes;
        self
    }

    /// Returns an empty page with these limits, or an error if a limit is invalid.
    pub(super) fn empty_page(&self) -> Result<PageBuffer, Error> {
        if self.limit == 0 {
            return Err(Error::validation(
                "the limit of a history page",
                "it is 0; pass at least 1 to `PageOptions::new`",
            ));
        }
        if self.memory_budget == 0 {
            return Err(Error::validation(
                "the memory budget of a history page",
                "it is 0; pass at least 1 byte, or `usize::MAX` for no limit",
            ));
        }
        Ok(PageBuffer {
            changes: Vec::new(),
            limit: self.limit,
            free_bytes: self.memory_budget,
        })
    }

    /// Returns the number of changes that a full page reads. The extra one shows whether another
    /// page follows.
    pub(super) fn changes_to_read(&self) -> usize {
        self.limit.saturating_add(1)
    }
}

/// The changes of a page that is being read.
pub(super) struct PageBuffer {
    pub(super) changes: Vec<Change>,
    limit: usize,
    free_bytes: usize,
}

impl PageBuffer {
    /// Returns true if `change` fits in the page. The first change always fits.
    pub(super) fn has_room_for(&self, change: &Change) -> bool {
        self.changes.is_empty()
            || (self.changes.len() < self.limit && memory_size(change) <= self.free_bytes)
    }

    pub(super) fn push(&mut self, change: Change) {
        self.free_bytes = self.free_bytes.saturating_sub(memory_size(&change));
        self.changes.push(change);
    }
}

/// Returns the approximate memory that a change occupies, in bytes.
fn memory_size(change: &Change) -> usize {
    let images = change.before.iter().chain(&change.after);
    let texts = images.chain([&change.pk, &change.headers]);
    CHANGE_OVERHEAD_BYTES + texts.map(JsonText::as_str).map(str::len).sum::<usize>()
}
