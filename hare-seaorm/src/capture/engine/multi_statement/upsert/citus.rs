//! Runs an upsert on a table that Citus manages.
//!
//! Citus allows only immutable functions in an upsert, so the statement cannot save the old rows.
//! It returns `xmax` instead, which is zero in an inserted row. An updated row keeps there the lock
//! that `ON CONFLICT` took on its old version.
//!
//! If the events need before images and the statement has updated rows, it is rolled back. These
//! rows are locked and read, and the statement runs again. That repeats if it then updates a row
//! that another transaction has inserted in between.
//!
//! Tested in `tests/extensions/citus/writes.rs`.

use sea_orm::sea_query::{Expr, Query, ReturningClause};
use sea_orm::{ConnectionTrait, DbErr};

use super::events::{BeforeImages, UpsertedRow, upsert_events};
use crate::capture::engine::emit::emit;
use crate::capture::engine::find::{LockFor, read_by_keys};
use crate::capture::engine::multi_statement::errors::concurrent_change_error;
use crate::capture::engine::multi_statement::writer::Writer;
use crate::capture::engine::outcome::Outcome;
use crate::capture::sql::{Assignment, quoted};
use crate::transaction::Written;

const SAVEPOINT: &str = "hare_upsert";

/// The maximum number of runs. Each concurrent insert of one of the rows can cost one.
const MAX_RUNS: usize = 20;

/// Runs an `INSERT ... ON CONFLICT DO UPDATE` that changes no primary key, and emits its events.
pub(crate) async fn run(
    writer: &Writer<'_>,
    assignments: &[Assignment],
) -> Result<Written<Outcome>, DbErr> {
    let Writer { conn, entity, .. } = *writer;
    let columns: Vec<Expr> = writer.inserted_columns().collect();
    let is_new_index = columns.len();
    let returning = returning_is_new(&quoted(&writer.plan.write.qualifier()), columns);

    let needs_before_images = entity.needs_old_rows();
    let mut before_images = BeforeImages::new();
    for _ in 0..MAX_RUNS {
        if needs_before_images {
            conn.execute_unprepared(&format!("SAVEPOINT {SAVEPOINT}"))
                .await?;
        }
        let returned = writer.query_all(returning.clone()).await?;
        let mut upserted = Vec::with_capacity(returned.len());
        for row in &returned {
            upserted.push(UpsertedRow {
                row: writer.reader().read(row)?,
                is_new: row.try_get_by_index(is_new_index)?,
            });
        }
        let updated = upserted.iter().filter(|upserted| !upserted.is_new);
        let unread: Vec<_> = updated
            .map(|upserted| upserted.row.key())
            .filter(|key| needs_before_images && !before_images.contains_key(key))
            .collect();
        if unread.is_empty() {
            // The savepoint ends with the enclosing transaction or savepoint.
            let events = upsert_events(entity, upserted, before_images, assignments);
            return emit(conn, events, Outcome::from_rows(returned, writer.mode)).await;
        }
        drop((upserted, returned));
        let rollback = format!("ROLLBACK TO SAVEPOINT {SAVEPOINT}; RELEASE SAVEPOINT {SAVEPOINT}");
        conn.execute_unprepared(&rollback).await?;
        let lock = Some(LockFor::Update);
        before_images.extend(read_by_keys(conn, entity, &unread, true, lock).await?);
    }
    Err(concurrent_change_error(entity, "an upsert").into())
}

/// Returns a `RETURNING` clause of `columns`, followed by whether the row is new.
fn returning_is_new(quoted_table: &str, mut columns: Vec<Expr>) -> ReturningClause {
    columns.push(Expr::cust(format!("{quoted_table}.xmax = 0")));
    Query::returning().exprs(columns)
}

#[cfg(test)]
mod tests {
    use sea_orm::DbBackend;
    use sea_orm::sea_query::OnConflict;

    use super::*;

    /// If this SQL changes, run `scripts/soak citus` before you accept the snapshot.
    #[test]
    fn reviewed_sql_citus() {
        let mut upsert = Query::insert();
        upsert
            .into_table("sale")
            .columns(["id", "status"])
            .values_panic([1.into(), "new".into()])
            .on_conflict(OnConflict::column("id").update_column("status").to_owned());
        upsert.returning(returning_is_new(r#""sale""#, vec![Expr::col("id")]));
        insta::assert_snapshot!(DbBackend::Postgres.build(&upsert).sql);
    }
}
