//! Verifies that an UPDATE on MySQL wrote each locked row, although it returns only their number.
//!
//! The locking SELECT computes a *digest* of each row's key and assigned columns. A row was written
//! if its digest has changed, because no other transaction can write it. The same digest proves
//! nothing, because the row may have been set to its own values.

use itertools::Itertools;
use sea_orm::DbErr;
use sea_orm::sea_query::Expr;

use crate::capture::data::{AnyEntity, Column};
use crate::capture::engine::find::keys::{keys_per_list, matches_unqualified};
use crate::capture::engine::find::mysql::{Index, query_preferring_index, select_all_rows};
use crate::capture::engine::find::{DIGEST_ALIAS, LockedRows, Reader, Spool, Target, sort_like};
use crate::capture::engine::write::Write;
use crate::connection::backticked;

/// Returns the expression for a row's digest. A collision can only cause a needless retry.
pub(super) fn digest(entity: &AnyEntity, write: &Write) -> Expr {
    let columns = entity.columns.iter();
    Expr::cust(digest_of(
        columns.filter(|column| column.is_key || write.may_change(column)),
    ))
}

/// Returns the SQL for a hash of `columns`, as a positive integer.
pub(super) fn digest_of<'c>(columns: impl Iterator<Item = &'c Column>) -> String {
    let parts = columns
        .map(|column| format!("IFNULL(SHA2({}, 224), '')", backticked(column.name)))
        .join(", ");
    let hash = format!("SHA2(CONCAT_WS(',', {parts}), 224)");
    format!("CAST(CONV(LEFT({hash}, 15), 16, 10) AS SIGNED)")
}

/// Reads the rows that have the keys of the `locked` ones, after an update. Returns `None` unless
/// it has changed each locked row.
pub(super) async fn read_if_changed(
    target: &Target<'_>,
    reader: Reader<'_>,
    locked: &mut LockedRows,
) -> Result<Option<Spool>, DbErr> {
    let Reader { conn, entity, .. } = reader;
    let mut found = Spool::default();
    let (count, length) = (locked.rows.len(), keys_per_list(conn.backend(), entity));
    for start in (0..count).step_by(length) {
        let keys = locked.rows.keys(start..count.min(start + length))?;
        let mut select = target.select(reader.whole_rows);
        select
            .cond_where(matches_unqualified(conn.backend(), entity, &keys))
            .lock_shared();
        select_all_rows(&mut select, conn.backend());
        let results = query_preferring_index(conn, &select, Some(Index::PRIMARY.name)).await?;
        for row in &results {
            if locked.digests.contains(&row.try_get("", DIGEST_ALIAS)?) {
                return Ok(None);
            }
        }
        let mut rows = reader.read_all(&results)?;
        sort_like(&mut rows, &keys);
        found.extend(rows)?;
    }
    Ok(Some(found))
}
