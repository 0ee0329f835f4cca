//! Runs an upsert on PostgreSQL.
//!
//! The statement saves each conflicting row before it updates the row, and returns the saved value
//! in an extra `RETURNING` column. `engine/postgres/old_row.rs` explains the technique.

use sea_orm::sea_query::{ColumnType, Expr, Query};
use sea_orm::{ConnectionTrait, DbBackend, DbErr};

use super::events::{BeforeImages, UpsertedRow, upsert_events};
use crate::capture::data::{Row, ValueKind, key_from_json};
use crate::capture::engine::emit::emit;
use crate::capture::engine::find::RowOrKey;
use crate::capture::engine::multi_statement::writer::Writer;
use crate::capture::engine::outcome::Outcome;
use crate::capture::engine::postgres::json::decodable_json_of;
use crate::capture::engine::postgres::old_row::{OldRowSql, PLACEHOLDER_IMAGE, image};
use crate::capture::sql::{Assignment, quoted};
use crate::transaction::Written;

/// Runs an `INSERT ... ON CONFLICT DO UPDATE` and emits its events.
pub(crate) async fn run(
    writer: &Writer<'_>,
    assignments: &[Assignment],
) -> Result<Written<Outcome>, DbErr> {
    let Writer { conn, entity, .. } = *writer;
    let needs_before_images = entity.needs_old_rows();
    let write = &writer.plan.write;
    let table = quoted(&write.qualifier());
    // Save the old row, only its key, or only a marker that the row existed.
    let needs_old_key = write.may_change_key(entity);
    let saved = (entity.model_columns()).filter(|column| needs_before_images || column.is_key);
    let saved = image(&table, saved, |kind, value| Some(column_json(kind, value)));
    let saved = saved.filter(|_| needs_before_images || needs_old_key);
    let saved = saved.as_deref().unwrap_or(PLACEHOLDER_IMAGE);
    let old_row = OldRowSql::of_upsert(entity, &table, assignments, saved);

    let mut columns: Vec<Expr> = writer.inserted_columns().collect();
    let old_row_index = columns.len();
    columns.push(Expr::cust(old_row.returning));
    let sql = write
        .with_returning(Query::returning().exprs(columns))
        .with_update_condition(&old_row.condition);
    let returned = conn
        .query_all_raw(sql.into_statement(DbBackend::Postgres))
        .await?;

    let mut before_images = BeforeImages::new();
    let mut upserted = Vec::with_capacity(returned.len());
    for returned_row in &returned {
        let row = writer.reader().read(returned_row)?;
        // The saved old row is an empty string if the row was inserted.
        let saved: String = returned_row.try_get_by_index(old_row_index)?;
        let is_new = saved.is_empty();
        if needs_before_images
            && !is_new
            && let Some(after) = row.row()
        {
            before_images.insert(after.key(), RowOrKey::Row(Row::from_json(after, &saved)?));
        } else if needs_old_key && !is_new {
            before_images.insert(row.key(), RowOrKey::Key(key_from_json(entity, &saved)?));
        }
        upserted.push(UpsertedRow { row, is_new });
    }
    let events = upsert_events(entity, upserted, before_images, assignments);
    emit(conn, events, Outcome::from_rows(returned, writer.mode)).await
}

/// Returns SQL that converts the expression `value` to JSON for a before image.
///
/// A nullable JSON column is wrapped in an array, which distinguishes the document `null` from SQL
/// NULL.
fn column_json(kind: &ValueKind, value: &str) -> String {
    // `row_to_json` would write a vector as a string. Its text, such as `[1,2.5]`, is valid JSON:
    // <https://github.com/pgvector/pgvector#getting-started>.
    if matches!(kind.column, ColumnType::Vector(_)) {
        return format!("CAST(CAST({value} AS text) AS json)");
    }
    let json = decodable_json_of(kind, value);
    if kind.is_nullable_json() {
        format!("CASE WHEN {value} IS NOT NULL THEN json_build_array({json}) END")
    } else {
        json
    }
}

#[cfg(all(test, feature = "postgres-vector"))]
mod tests {
    use sea_orm::prelude::PgVector;

    use super::*;
    use crate::capture::data::value_kind::value_kind;

    #[test]
    fn a_vector_is_saved_as_a_json_array() {
        for kind in [value_kind::<PgVector>(), value_kind::<Option<PgVector>>()] {
            assert_eq!(column_json(&kind, "v"), "CAST(CAST(v AS text) AS json)");
        }
    }
}
