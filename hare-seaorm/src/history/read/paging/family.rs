//! Reads the changes of a parent row and its children, whole or one page at a time.

use std::collections::HashSet;

use futures_util::FutureExt;
use itertools::Itertools;
use sea_orm::ConnectionTrait;

use super::cursor::fingerprint;
use super::merge::{ChangePage, Merge};
use super::options::PageOptions;
use crate::connection::Conn;
use crate::error::Error;
use crate::history::change::Change;
use crate::history::read::family::Family;
use crate::history::read::family::child::Child;
use crate::history::read::family::parent::Parent;
use crate::history::read::load::load_horizon;
use crate::history::source::{
    check_readable, check_source, check_stored, history_table, read_error,
};
use crate::history::warnings::warn_incomplete;

const DELETED_EVENTS: &str = "a cleanup may have deleted events of a family; add `history` to the \
    capture options, or keep `hare_history` for longer";

const UNDECLARED_LABEL: &str = "a family's history omits events that have its key under a label \
    that no entity declares; if a child was renamed, add `renamed_from` to its capture options";

/// Returns the changes of a parent row and its children, oldest first. See [`Family`] for an
/// example. The result can be passed to [`undo`](crate::history::undo()). It has no grandchildren,
/// so the undo fails if a cascade has deleted any.
///
/// A child's change is included if the row had the parent's key before or after it. So a deleted
/// child is included, and a move appears in the histories of both parents. Each entity is read from
/// the same table as with [`of`](crate::history::of), whatever its ordering key is.
///
/// A family belongs to a primary key, not to a row. It has every parent that had the key, and does
/// not follow a parent to another key. It omits the changes that you have received from another
/// service and enqueued, so use [`with_key`](crate::history::with_key) for an erasure.
///
/// The result is unbounded. If there can be many changes, use [`of_family_paged`].
///
/// # Performance
///
/// The call scans the children's tables of events several times, unless a migration has called
/// `OutboxTable::index_parent` for the foreign key's field and each of its former names. Of a
/// composite key, index the last integer, string, enum, UUID or binary field.
///
/// The parent costs as much as with `of`. If `of` cannot look it up, the call scans for it.
///
/// # Warnings
///
/// The call logs `hare.history_incomplete` once per process, entity and cause:
///
/// - Some events of a child entity lack the foreign key, for example after an erasure.
/// - A child's key differs from the parent's only in type, case or padding.
/// - The key appears under a label that no entity declares.
/// - The parent's history does not start with its insert, or the parent is gone without a delete.
/// - A cleanup has reached the time of the parent's insert.
///
/// It cannot detect a child's uncaptured writes, or those from before its `history` option.
///
/// # Errors
///
/// - [`Error::Validation`] if a child's columns do not fit the parent's primary key, or the
///   values of its conditions.
/// - [`Error::Unsupported`] if a child's events do not record those columns, or if none of them has
///   one of the types above.
/// - [`Error::Unsupported`] if a child lacks `payload = "before_and_after"`, unless its primary key
///   or `ordering_key` forbids a move to another parent.
/// - [`Error::Unsupported`] if an entity has a `sink`, if several tenants share a table of events,
///   or if the parent seems to have been renamed without `renamed_from`.
/// - [`Error::Database`] or [`Error::Retryable`] if a query fails.
///
/// # Cancel safety
///
/// This function is cancel safe. It only reads.
pub async fn of_family(family: &Family, db: &impl ConnectionTrait) -> Result<Vec<Change>, Error> {
    let options = PageOptions::new(usize::MAX).memory_budget(usize::MAX);
    Ok(of_family_paged(family, options, db).await?.changes)
}

/// Loads one page of the changes of a parent row and its children. This is the bounded form of
/// [`of_family`]. See [`PageOptions`] for an example.
///
/// The pages are separate reads, and can miss changes that commit or are deleted meanwhile. For a
/// snapshot, read all pages in one `REPEATABLE READ` transaction.
///
/// # Errors
///
/// - The errors of [`of_family`].
/// - [`Error::Validation`] if the limit or the memory budget is 0, or if the cursor belongs to
///   another read.
///
/// # Cancel safety
///
/// This function is cancel safe. It only reads.
pub async fn of_family_paged(
    family: &Family,
    options: PageOptions,
    db: &impl ConnectionTrait,
) -> Result<ChangePage, Error> {
    load(Conn::new(db), family, &options).boxed().await
}

async fn load(conn: Conn<'_>, family: &Family, options: &PageOptions) -> Result<ChangePage, Error> {
    let parent = Parent::new(family.parent, &family.key)?;
    let mut merge = Merge::new(conn, query(family, &parent), options)?;
    let entities = family.references.iter().map(|child| child.entity);
    let entities = Vec::from_iter(entities.chain([family.parent]).unique_by(|it| it.id));
    for entity in &entities {
        check_stored(entity)?;
        check_readable(conn, history_table(entity))?;
        check_source(conn, entity, history_table(entity)).await?;
    }
    merge.add(history_table(family.parent), parent.filter.clone(), None);

    let is_first_page = options.after.is_none();
    let mut children = Vec::new();
    // Children whose field has the same name, such as lines and payments, share their searches.
    let mut searched = HashSet::new();
    for reference in &family.references {
        let child = Child::new(family, reference)?;
        let table = history_table(reference.entity);
        let searches = child.filters(conn, is_first_page).await;
        for (field, filters) in searches.map_err(read_error)? {
            if searched.insert((table, field)) {
                for filter in filters {
                    merge.add(table, filter, None);
                }
            }
        }
        children.push(child);
    }
    let includes = |change: &Change| {
        if change.location.is_received {
            return false;
        }
        if change.entity().is_none() {
            warn_incomplete(family.parent, UNDECLARED_LABEL);
        }
        parent.includes(change) || children.iter().any(|child| child.includes(change))
    };
    let page = merge.read(&includes).await?;

    if is_first_page {
        let inserted_at = parent.check(conn).await?;
        // A cleanup raises the horizon before it deletes, so the horizon is read after the events.
        for entity in entities {
            match load_horizon(conn, entity).await? {
                None => {}
                Some(horizon) if inserted_at.is_some_and(|at| horizon < at) => {}
                _ => warn_incomplete(entity, DELETED_EVENTS),
            }
        }
    }
    Ok(page)
}

/// Returns the fingerprint that ties a cursor to its family.
fn query(family: &Family, parent: &Parent<'_>) -> u64 {
    let children = family.references.iter();
    let children = children.map(|child| {
        let (label, columns) = (&child.entity.label, &child.columns);
        let conditions = child.conditions.iter().map(|it| format!(" {it:?}"));
        format!("{label} {columns:?}{}", conditions.format(""))
    });
    let name = format!("{}\0{}", family.parent.label, children.sorted().join("\0"));
    fingerprint(&name, &parent.key_text)
}
