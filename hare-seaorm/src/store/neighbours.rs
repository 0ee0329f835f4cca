//! Reads the row that an event describes, and the other events of its ordering key.

use sea_orm::sea_query::{SelectStatement, TableRef};
use sea_orm::{DbBackend, QueryResult, Statement};

use super::run::{Store, model};
use super::sql::table::{TableNames, quoted};
use super::sql::{Fragment, statement};
use crate::error::Error;
use crate::event::OutboxEvent;

const DURING: &str = "reading a field that an event lacks";

/// The number of sequences that one search reads. No index has the published events of a key.
const MAX_DISTANCE: i64 = 10_000;

impl Store {
    /// Runs a query for one row of the application's table, on the primary.
    pub(crate) async fn row_of_event(
        &self,
        select: &SelectStatement,
    ) -> Result<Option<QueryResult>, Error> {
        let query = self.backend().build(select);
        Ok(self.on_primary().rows(DURING, query).await?.pop())
    }

    /// Returns whether row-level security applies to this role's reads of `table`.
    pub(crate) async fn may_hide_rows(&self, table: &TableRef) -> Result<bool, Error> {
        if self.backend() != DbBackend::Postgres {
            return Ok(false);
        }
        let name = quoted(DbBackend::Postgres, table.clone());
        let query = statement!(
            self.names,
            "SELECT 1 WHERE row_security_active({name})",
            name
        );
        self.exists(DURING, query).await
    }

    /// Returns the closest later or earlier events with the key of `event`, closest first.
    pub(crate) async fn neighbours<M: OutboxEvent>(
        &self,
        event: &M,
        are_later: bool,
    ) -> Result<Vec<M>, Error> {
        let Some(key) = event.ordering_key() else {
            return Ok(Vec::new());
        };
        let store = self.for_outbox().on_primary();
        let query = neighbours_statement(&store.names, event.sequence(), key, are_later);
        store.all(DURING, query, model).await
    }
}

fn neighbours_statement(names: &TableNames, own: i64, key: &str, are_later: bool) -> Statement {
    let (first, last, order) = match are_later {
        true => (own + 1, own + MAX_DISTANCE, "ASC"),
        false => (own - MAX_DISTANCE, own - 1, "DESC"),
    };
    statement!(
        names,
        "SELECT {all_columns} FROM {table} AS o{by_primary}\
         \nWHERE o.sequence BETWEEN {first} AND {last} AND o.ordering_key = {key} ORDER BY o.sequence {order} LIMIT 64",
        first,
        last,
        key,
        order = Fragment::text(order),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_sql!(|names| vec![neighbours_statement(names, 1, "key", true)]);
}
