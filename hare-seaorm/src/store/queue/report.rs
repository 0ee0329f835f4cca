//! Stores delivery reports. A report is the JSON that a delivery returns about an attempt. It is
//! kept in an extra column of a custom outbox.

use sea_orm::Statement;
use serde_json::Value as Json;

use super::publish::{EventRef, RowFilter};
use crate::error::Error;
use crate::store::run::Store;
use crate::store::sql::table::TableNames;
use crate::store::sql::{MAX_CHUNK_ROWS, case_by_sequence, statement};

impl Store {
    /// Writes each event's report to `column`, replacing the previous one. The events are updated
    /// whatever their state, even if the relay has lost its lease on them.
    pub(crate) async fn write_reports(
        &self,
        column: &str,
        reports: &[(EventRef, Json)],
    ) -> Result<(), Error> {
        for chunk in reports.chunks(MAX_CHUNK_ROWS) {
            let statement = write_statement(&self.names, column, chunk);
            self.execute("writing delivery reports", statement).await?;
        }
        Ok(())
    }
}

fn write_statement(names: &TableNames, column: &str, reports: &[(EventRef, Json)]) -> Statement {
    let events: Vec<EventRef> = reports.iter().map(|(event, _)| *event).collect();
    statement!(
        names,
        "UPDATE {table}{by_primary} SET {column} = {reports}\nWHERE {rows}",
        column = names.column(column),
        reports = case_by_sequence(reports, |(event, report)| (event.sequence, report.clone())),
        rows = RowFilter::ById(&events).condition(names.backend, ""),
    )
}

#[cfg(test)]
mod tests {
    use sea_orm::DbBackend;
    use serde_json::json;

    use super::*;
    use crate::outbox;

    #[test]
    fn reviewed_sql() {
        let event = |sequence| EventRef {
            sequence,
            id: uuid::Uuid::nil(),
        };
        let sql = [DbBackend::Postgres, DbBackend::MySql, DbBackend::Sqlite].map(|backend| {
            let names = TableNames::of::<outbox::Entity>(backend);
            write_statement(
                &names,
                "last \"result",
                &[(event(1), json!({})), (event(2), json!([]))],
            )
            .sql
        });
        insta::assert_snapshot!(sql.join("\n\n"));
    }
}
