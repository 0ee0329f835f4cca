//! Verifies that an UPDATE on MySQL wrote each locked row, although it returns only their number.
//!
//! The locking SELECT computes a *digest* of each row's key and assigned columns. A row was written
//! if its digest has changed, because no other transaction can write it. The same digest proves
//! nothing, because the row may have been set to its own values.

use itertools::Itertools;
use sea_orm::sea_query::Expr;
use sea_orm::{ConnectionTrait, DbErr};

use crate::capture::data::any_entity::AnyEntity;
use crate::capture::engine::find::keys::matches_unqualified;
use crate::capture::engine::find::mysql::{Index, query_by_index};
use crate::capture::engine::find::{DIGEST_ALIAS, LockedRows, Reader, Target};
use crate::capture::engine::write::Write;
use crate::connection::backticked;

/// Returns the expression for a row's digest. A collision can only cause a needless retry.
pub(super) fn digest(entity: &AnyEntity, write: &Write) -> Expr {
    let parts = entity
        .columns
        .iter()
        .filter(|column| column.is_key || write.may_change(column))
        .map(|column| format!("IFNULL(SHA2({}, 224), '')", backticked(column.name)))
        .join(", ");
    let hash = format!("SHA2(CONCAT_WS(',', {parts}), 224)");
    Expr::cust(format!("CAST(CONV(LEFT({hash}, 15), 16, 10) AS SIGNED)"))
}

/// Returns true unless the update that has just run changed each of the `locked` rows.
pub(super) async fn may_have_missed_rows(
    target: &Target<'_>,
    locked: &mut LockedRows,
) -> Result<bool, DbErr> {
    let Reader { conn, entity, .. } = target.reader;
    for range in locked.rows.chunks(entity) {
        let keys = locked.rows.keys(range)?;
        let mut select = target.select(false);
        select
            .cond_where(matches_unqualified(conn.backend(), entity, &keys))
            .lock_shared();
        let rows = match query_by_index(conn, &select, Index::PRIMARY).await? {
            Some(rows) => rows,
            None => conn.query_all(&select).await?,
        };
        for row in rows {
            if locked.digests.contains(&row.try_get("", DIGEST_ALIAS)?) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}
