//! Notes an unused index of previous events.
//!
//! Only PostgreSQL is checked. SQLite has no usage counters, and those of MariaDB and MySQL need
//! further privileges or settings. Tested in `tests/it/previous_index.rs`.

use sea_orm::{DbBackend, DbErr, Statement};

use crate::capture::data::table_name::TableName;
use crate::check::catalog::{Index, holds};
use crate::check::checker::Checker;
use crate::connection::CatalogScope;
use crate::store::sql::layout::PREVIOUS_COLUMNS;

/// Tested first, because a denied query would abort the caller's transaction.
const CAN_READ_STATISTICS: &str = "has_table_privilege('pg_catalog.pg_stat_user_indexes', 'SELECT') \
     AND has_table_privilege('pg_catalog.pg_statio_user_indexes', 'SELECT')";

/// Finds the index with the OID `$1` if it has at least 128 pages (1 MB), and has had no scan
/// during 50,000 page accesses, which is about 20,000 writes. Both counters belong to the index, so
/// a new index or a reset starts the observation again.
///
/// Versions up to 0.1.3 scan the index by accident. `last_idx_scan` lets such scans expire, but
/// exists only from PostgreSQL 16, so it is read through JSON
/// (<https://www.postgresql.org/docs/current/monitoring-stats.html>).
const UNUSED_INDEX: &str = "SELECT s.indexrelid::regclass::text \
     FROM pg_catalog.pg_stat_user_indexes s \
     JOIN pg_catalog.pg_statio_user_indexes io ON io.indexrelid = s.indexrelid \
     JOIN pg_catalog.pg_index i ON i.indexrelid = s.indexrelid \
     JOIN pg_catalog.pg_class c ON c.oid = s.indexrelid \
     WHERE s.indexrelid = $1::text::oid \
     AND NOT i.indisunique AND i.indpred IS NULL AND i.indnatts = i.indnkeyatts \
     AND c.relpages >= 128 AND io.idx_blks_hit + io.idx_blks_read >= 50000 \
     AND COALESCE((to_jsonb(s) ->> 'last_idx_scan')::timestamptz < now() - interval '30 days', s.idx_scan = 0) \
     AND NOT pg_catalog.pg_is_in_recovery()";

impl Checker<'_> {
    /// Adds a note for each unused index of previous events among the `indexes` of `table`.
    pub(super) async fn note_unused_indexes(
        &mut self,
        table: &TableName,
        indexes: &[Index],
    ) -> Result<(), DbErr> {
        let conn = self.conn;
        // Histories are read through that index, however rarely.
        if conn.backend() != DbBackend::Postgres || table.is_history() {
            return Ok(());
        }
        for index in indexes {
            if !is_previous(index) || !holds(conn, CAN_READ_STATISTICS).await? {
                continue;
            }
            let oid = index.id.as_str().into();
            let query = Statement::from_sql_and_values(DbBackend::Postgres, UNUSED_INDEX, [oid]);
            let unused: Vec<String> = conn.catalog_rows(query, CatalogScope::OneTable).await?;
            if let Some(name) = unused.first() {
                self.report.add_note(format!(
                    "the index `{name}` makes every write to the outbox `{table}` more expensive, \
                     and this server's statistics show no recent read of it: unless you use \
                     `previous_events` or look up delivered events by ordering key, for example on \
                     a standby, run `DROP INDEX CONCURRENTLY {name}`"
                ));
            }
        }
        Ok(())
    }
}

fn is_previous(index: &Index) -> bool {
    let columns = index.columns.iter().map(Option::as_deref);
    columns.eq(PREVIOUS_COLUMNS.map(Some))
}
