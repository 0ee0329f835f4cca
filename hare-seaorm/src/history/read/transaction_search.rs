//! Loads the changes of one database transaction.
//!
//! Nothing records how many events a transaction wrote. Only the horizon shows that a cleanup may
//! have deleted some, and it cannot show that they belonged to this transaction.

use chrono::TimeDelta;
use futures_util::FutureExt;
use sea_orm::ConnectionTrait;
use uuid::Uuid;

use super::load::{event_tables, search_header};
use crate::capture::{self, Code, TableName, topic_patterns};
use crate::connection::Conn;
use crate::error::Error;
use crate::event::topics::TopicPattern;
use crate::event::transaction::TRANSACTION_ID_HEADER;
use crate::history::change::Change;
use crate::history::source::{history_table, read_error, table_names};
use crate::json::JsonText;
use crate::store::history::horizon;

/// How long before its first stored change a transaction is assumed to have written others.
const MAX_LEAD: TimeDelta = TimeDelta::minutes(1);

/// Returns the stored changes of one database transaction, oldest first. Pass them to
/// [`undo`](crate::history::undo()) to revert them.
///
/// It has the cost of [`with_header`](crate::history::with_header). The writer must have called
/// [`enable_transaction_ids`](crate::enable_transaction_ids).
///
/// The result omits the changes that have no id.
///
/// # Errors
///
/// - The errors of [`with_header`](crate::history::with_header).
/// - [`Error::Unsupported`] if a cleanup of any entity's history has reached the transaction's
///   time, because an undo could then revert only a part of it.
///
/// # Cancel safety
///
/// This function is cancel safe. It only reads.
pub async fn with_transaction_id(
    id: Uuid,
    db: &impl ConnectionTrait,
) -> Result<Vec<Change>, Error> {
    load(Conn::new(db), id).boxed().await
}

/// Implements [`with_transaction_id`].
async fn load(conn: Conn<'_>, id: Uuid) -> Result<Vec<Change>, Error> {
    let value = JsonText::of(&id)?;
    let tables = event_tables(conn).await?;
    let changes = search_header(conn, &tables, TRANSACTION_ID_HEADER, &value).await?;
    let Some(first) = changes.first() else {
        return Ok(changes);
    };
    let first_at = first.location.created_at;
    // A cleanup raises the horizon before it deletes, so the horizon is read after the events.
    for table in tables {
        let (names, topics) = (table_names(conn, table), topics_in(table));
        let horizon = horizon::read(conn, &names, topics).await;
        if let Some(deleted_until) = horizon.map_err(read_error)?
            && first_at - deleted_until <= MAX_LEAD
        {
            return Err(Error::cannot(
                format!("load all changes of the transaction {id}"),
                format!(
                    "a cleanup of `{table}` may have deleted some; give all entities the `history` \
                     option, or load the rest with `history::with_header` and \
                     `{TRANSACTION_ID_HEADER}`"
                ),
            ));
        }
    }
    Ok(changes)
}

/// Returns the topics of the entities whose history is in `table`.
fn topics_in(table: &TableName) -> Vec<TopicPattern> {
    capture::all_captured()
        .filter(|entity| entity.code != Code::Sink && history_table(entity) == table)
        .flat_map(topic_patterns)
        .collect()
}
