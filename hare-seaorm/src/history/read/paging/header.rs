//! Reads one page of the changes that have a given header.

use futures_util::FutureExt;
use sea_orm::ConnectionTrait;
use serde::Serialize;

use super::cursor::fingerprint;
use super::merge::{ChangePage, Merge};
use super::options::PageOptions;
use crate::capture::TableName;
use crate::connection::Conn;
use crate::error::Error;
use crate::history::change::Change;
use crate::history::entity::Entity;
use crate::history::read::load::{event_tables, has_header};
use crate::history::source::{check_sources, read_error, table_names};
use crate::json::JsonText;
use crate::store::history::header_filters;

/// Loads one page of the changes that have the given header value. This is the bounded form of
/// [`with_header`](crate::history::with_header). See [`PageOptions`] for an example.
///
/// The pages return the same changes as `with_header`, oldest first. They are separate reads, so
/// changes that commit after the first page was read may be missing, even parts of a transaction.
/// For a snapshot, read all pages in one `REPEATABLE READ` transaction. Like `with_header`, this
/// function does not report deleted events.
///
/// If the database's clock has stepped back, a row's times can decrease from one page to the next.
/// The order of its changes is still correct.
///
/// # Errors
///
/// - The errors of [`with_header`](crate::history::with_header).
/// - [`Error::Validation`] if the limit or the memory budget is 0, or if the cursor belongs to
///   another read.
///
/// # Cancel safety
///
/// This function is cancel safe. It only reads.
pub async fn with_header_paged<T: Serialize + ?Sized>(
    name: &str,
    value: &T,
    options: PageOptions,
    db: &impl ConnectionTrait,
) -> Result<ChangePage, Error> {
    let value = JsonText::of(value)?;
    load(Conn::new(db), name, &value, &options).boxed().await
}

async fn load(
    conn: Conn<'_>,
    name: &str,
    value: &JsonText,
    options: &PageOptions,
) -> Result<ChangePage, Error> {
    let mut merge = Merge::new(conn, fingerprint(name, value.as_str()), options)?;
    let tables = event_tables(conn).await?;
    let history = TableName::of::<Entity>();
    let has_history = tables.contains(&&history);
    for table in tables {
        let filters = header_filters(conn, &table_names(conn, table), name, value).await;
        for filter in filters.map_err(read_error)? {
            // An event's copy in `hare_history` takes precedence.
            let copies = (has_history && *table != history).then(|| table_names(conn, &history));
            merge.add(table, filter, copies);
        }
    }
    // The query only compares text, and can return false positives.
    let includes = |change: &Change| has_header(change, name, value);
    let page = merge.read(&includes).await?;
    check_sources(conn, &page.changes).await?;
    Ok(page)
}
