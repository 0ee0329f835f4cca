//! Orders the entities of a subscription's backfill, so that parents come before their children.
//!
//! A consumer that needs the parent would fail a child that came first. If both share an ordering
//! key, that child would block its parent permanently.
//!
//! Tested in `tests/subscriptions/parent_backfill.rs`.

use itertools::Itertools;
use sea_orm::DbErr;

use crate::capture::data::any_entity::AnyEntity;
use crate::capture::schema::catalog::all_foreign_keys;
use crate::connection::Conn;

/// Returns `entities` with the owners of ordering keys first, because a child may have no foreign
/// key. Among both owners and others, a table follows the tables that it references.
pub(super) async fn parents_first(
    conn: Conn<'_>,
    entities: Vec<&'static AnyEntity>,
) -> Result<Vec<&'static AnyEntity>, DbErr> {
    if entities.iter().map(|entity| &entity.table).all_equal() {
        return Ok(entities);
    }
    let backend = conn.backend();
    let keys = all_foreign_keys(conn).await?;
    let mut sorted = Vec::new();
    let groups: (Vec<_>, Vec<_>) = entities.into_iter().partition(|it| !it.may_share_key());
    for mut rest in <[_; 2]>::from(groups) {
        // A one-to-one child owns its key too, but names it by a column.
        rest.sort_by_key(|entity| !entity.ordering_indexes.is_empty());
        let mut references = Vec::new();
        for child in &rest {
            for key in keys.iter().filter(|it| it.child.is(&child.table, backend)) {
                let parents = rest.iter().map(|entity| &entity.table);
                let parents =
                    parents.filter(|it| key.parent.is(it, backend) && **it != child.table);
                references.extend(parents.map(|parent| (&child.table, parent)));
            }
        }
        while !rest.is_empty() {
            let is_free = |it: &&AnyEntity| references.iter().all(|(child, _)| **child != it.table);
            // A cycle has no right order.
            let next = rest.remove(rest.iter().position(is_free).unwrap_or(0));
            if rest.iter().all(|entity| entity.table != next.table) {
                references.retain(|(_, parent)| **parent != next.table);
            }
            sorted.push(next);
        }
    }
    Ok(sorted)
}
