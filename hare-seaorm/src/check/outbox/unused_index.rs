//! Notes an unused index of previous events.
//!
//! Only PostgreSQL is checked. SQLite has no usage counters, and those of MariaDB and MySQL need
//! further privileges or settings. Tested in `tests/it/previous_index.rs`.

use sea_orm::{ConnectionTrait, DbBackend, DbErr};

use crate::capture::data::table_name::TableName;
use crate::check::catalog::{holds, table_query};
use crate::check::checker::Checker;

/// Tested first, because a denied query would abort the caller's transaction.
const CAN_READ_STATISTICS: &str = "has_table_privilege('pg_catalog.pg_stat_user_indexes', 'SELECT') \
     AND has_table_privilege('pg_catalog.pg_statio_user_indexes', 'SELECT')";

/// Finds the index if it has at least 128 pages (1 MB), and has had no scan during 50,000 page
/// accesses, which is about 20,000 writes. Both counters belong to the index, so a new index or a
/// reset starts the observation again.
///
/// Versions up to 0.1.3 scan the index by accident. `last_idx_scan` lets such scans expire, but
/// exists only from PostgreSQL 16, so it is read through JSON
/// (<https://www.postgresql.org/docs/current/monitoring-stats.html>).
const UNUSED_INDEXES: &str = "SELECT s.indexrelid::regclass::text \
     FROM pg_catalog.pg_stat_user_indexes s \
     JOIN pg_catalog.pg_statio_user_indexes io ON io.indexrelid = s.indexrelid \
     JOIN pg_catalog.pg_index i ON i.indexrelid = s.indexrelid \
     JOIN pg_catalog.pg_class c ON c.oid = s.indexrelid \
     WHERE s.relname = $1 \
     AND CASE WHEN $2::text IS NULL THEN pg_catalog.pg_table_is_visible(s.relid) ELSE s.schemaname = $2 END \
     AND NOT i.indisunique AND i.indpred IS NULL \
     AND ARRAY(SELECT pg_catalog.pg_get_indexdef(s.indexrelid, n, false) \
         FROM generate_series(1, i.indnatts) n ORDER BY n) = ARRAY['ordering_key', 'topic', 'sequence'] \
     AND c.relpages >= 128 AND io.idx_blks_hit + io.idx_blks_read >= 50000 \
     AND COALESCE((to_jsonb(s) ->> 'last_idx_scan')::timestamptz < now() - interval '30 days', s.idx_scan = 0) \
     AND NOT pg_catalog.pg_is_in_recovery()";

impl Checker<'_> {
    /// Adds a note if the outbox `table` has an unused index of previous events.
    pub(super) async fn note_unused_index(&mut self, table: &TableName) -> Result<(), DbErr> {
        let conn = self.conn;
        if conn.backend() != DbBackend::Postgres || !holds(conn, CAN_READ_STATISTICS).await? {
            return Ok(());
        }
        let query = table_query(conn, UNUSED_INDEXES, table);
        for row in conn.query_all_raw(query).await? {
            let index: String = row.try_get_by_index(0)?;
            self.report.add_note(format!(
                "the index `{index}` makes every write to the outbox `{table}` more expensive, and \
                 this server's statistics show no recent read of it: unless you use \
                 `previous_events` or look up delivered events by ordering key, for example on a \
                 standby, run `DROP INDEX CONCURRENTLY {index}`"
            ));
        }
        Ok(())
    }
}
