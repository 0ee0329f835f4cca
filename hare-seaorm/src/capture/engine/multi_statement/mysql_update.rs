//! Verifies that an UPDATE on MySQL wrote each locked row, although it returns only their number.
//!
//! The locking SELECT computes a *digest* of each row's key and assigned columns. A row was written
//! if its digest has changed, because no other transaction can write it. A row with the same digest
//! was set to its own values if it still matches the condition, and no `LIMIT` could have left it
//! out.

use itertools::Itertools;
use sea_orm::sea_query::Expr;
use sea_orm::{Condition, ConnectionTrait, DbBackend, DbErr, QueryResult};

use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::key::Key;
use crate::capture::engine::find::keys::matches_unqualified;
use crate::capture::engine::find::mysql::{Index, query_by_index};
use crate::capture::engine::find::{DIGEST_ALIAS, LockedRows, Reader, Target};
use crate::capture::engine::write::Write;
use crate::connection::backticked;
use crate::store::write::insert::bind_limit;

const MYSQL: DbBackend = DbBackend::MySql;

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

/// Returns true unless the update that has just run wrote each of the `locked` rows.
pub(super) async fn may_have_missed_rows(
    target: &Target<'_>,
    locked: &mut LockedRows,
) -> Result<bool, DbErr> {
    let entity = target.reader.entity;
    let filter = &target.clauses.filter;
    let bound = filter
        .condition
        .as_ref()
        .map_or(0, |sql| sql.parameters().len());
    for range in locked.rows.chunks(entity) {
        let keys = locked.rows.keys(range)?;
        let mut unchanged = Vec::new();
        for row in read_digests(target, &keys, Condition::all()).await? {
            if locked.digests.contains(&row.try_get("", DIGEST_ALIAS)?) {
                unchanged.push(entity.read_key(&row)?);
            }
        }
        if unchanged.is_empty() {
            continue;
        }
        if filter.has_limit() || bound + unchanged.len() * entity.key().len() >= bind_limit(MYSQL) {
            return Ok(true);
        }
        let matching = read_digests(target, &unchanged, filter.to_condition(MYSQL)).await?;
        if matching.len() != unchanged.len() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Reads the key and the current digest of each row of `keys` that matches `condition`.
async fn read_digests(
    target: &Target<'_>,
    keys: &[Key],
    condition: Condition,
) -> Result<Vec<QueryResult>, DbErr> {
    let Reader { conn, entity, .. } = target.reader;
    let mut select = target.select(false);
    select
        .cond_where(condition.add(matches_unqualified(MYSQL, entity, keys)))
        .lock_shared();
    match query_by_index(conn, &select, Index::PRIMARY).await? {
        Some(rows) => Ok(rows),
        None => conn.query_all(&select).await,
    }
}
