//! Reports: what a delivery tells of an attempt, kept in a column of an outbox of one's own.

use sea_orm::Statement;
use serde_json::Value as Json;

use super::run::Store;
use super::sql::{CHUNK, by_sequence, padded, statement};
use super::table::TableNames;
use crate::error::Error;

impl Store {
    /// Writes each event's report in place of the one before. Touches the named rows, whatever became of them.
    pub(crate) async fn write_reports(&self, column: &str, reports: &[(i64, Json)]) -> Result<(), Error> {
        for chunk in reports.chunks(CHUNK) {
            let statement = write_statement(&self.names, column, chunk);
            self.execute("writing reports of deliveries", statement).await?;
        }
        Ok(())
    }
}

fn write_statement(names: &TableNames, column: &str, reports: &[(i64, Json)]) -> Statement {
    let sequences: Vec<i64> = reports.iter().map(|(sequence, _)| *sequence).collect();
    statement!(
        names,
        "UPDATE {table}{by_primary} SET {column} = {reports}\nWHERE sequence IN ({sequences})",
        column = names.column(column),
        reports = by_sequence(reports, Clone::clone),
        sequences = padded(&sequences),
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
        let sql = [DbBackend::Postgres, DbBackend::MySql, DbBackend::Sqlite].map(|backend| {
            let names = TableNames::of::<outbox::Entity>(backend);
            write_statement(&names, "last \"result", &[(1, json!({})), (2, json!([]))]).sql
        });
        insta::assert_snapshot!(sql.join("\n\n"));
    }
}
