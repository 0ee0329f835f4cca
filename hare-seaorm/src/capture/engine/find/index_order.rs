//! Reads the order in which a table indexes the columns of an entity's key.
//!
//! The *field order* of a key is that of the entity, which every `Key` and event uses. The *index
//! order* can differ, because `sea-orm-cli` lists the fields in the order of the table's columns.
//!
//! Tested in `tests/capture/bulk/key_order.rs`.

use itertools::Itertools;
use sea_orm::{DbBackend, DbErr, Value};

use crate::capture::data::{AnyEntity, same_name};
use crate::capture::sql::numbered_statement;
use crate::connection::CatalogScope::OneTable;
use crate::connection::Conn;
use crate::store::sql::table;

/// Includes the indexes of partitions, because a partitioned table may have none of its own.
const POSTGRES_INDEXES: &str = "SELECT i.indexrelid::bigint, a.attname::text \
    FROM (SELECT to_regclass($1) AS relid, 0 AS level \
    UNION SELECT relid, level FROM pg_catalog.pg_partition_tree(to_regclass($1))) t \
    JOIN pg_catalog.pg_index i ON i.indrelid = t.relid \
    CROSS JOIN LATERAL unnest(i.indkey::int2[]) WITH ORDINALITY k(attnum, place) \
    LEFT JOIN pg_catalog.pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = k.attnum \
    WHERE i.indisunique AND i.indisvalid AND i.indpred IS NULL AND k.place <= i.indnkeyatts \
    ORDER BY t.level, NOT i.indisprimary, i.indexrelid, k.place";

const SQLITE_INDEXES: &str = "SELECT l.seq, i.name \
    FROM pragma_index_list(?1, ?2) l JOIN pragma_index_info(l.name, ?2) i \
    WHERE l.\"unique\" AND NOT l.partial ORDER BY l.origin <> 'pk', l.seq, i.seqno";

/// Returns the positions of the key's fields in index order. The index is the primary key, or else
/// a unique index that starts with the key's columns.
///
/// Returns `None` if one such index has the field order, or if there is none, as on a view. Runs no
/// query for a key with one column.
pub(super) async fn differing_index_order(
    conn: Conn<'_>,
    entity: &AnyEntity,
) -> Result<Option<Vec<usize>>, DbErr> {
    let length = entity.key().len();
    if length < 2 {
        return Ok(None);
    }
    let indexes = unique_indexes(conn, entity).await?;
    let position = |name: &Option<String>| {
        let name = name.as_deref()?;
        entity
            .key()
            .position(|column| same_name(column.name, name, conn.backend()))
    };
    let orders = indexes.iter().filter_map(|columns| {
        let order: Option<Vec<usize>> = columns.get(..length)?.iter().map(position).collect();
        order.filter(|order| order.iter().all_unique())
    });
    let order = orders.min_by_key(|order| !order.is_sorted());
    Ok(order.filter(|order| !order.is_sorted()))
}

/// Returns the columns of each unique index, starting with the primary key. `None` stands for an
/// expression.
async fn unique_indexes(
    conn: Conn<'_>,
    entity: &AnyEntity,
) -> Result<Vec<Vec<Option<String>>>, DbErr> {
    let backend = conn.backend();
    let name = &entity.table;
    let (sql, values): (_, Vec<Value>) = match backend {
        DbBackend::MySql => {
            let indexes = name.mysql_indexes(conn).await?;
            return Ok(indexes
                .into_iter()
                .filter(|index| index.is_unique)
                .sorted_by_key(|index| index.name != "PRIMARY")
                .map(|index| index.parts.into_iter().map(|part| part.column).collect())
                .collect());
        }
        DbBackend::Postgres => {
            let table = table::quoted(backend, entity.table_ref.clone());
            (POSTGRES_INDEXES, vec![table.into()])
        }
        _ => (
            SQLITE_INDEXES,
            vec![name.table.clone().into(), name.schema.clone().into()],
        ),
    };
    let statement = numbered_statement(backend, sql, &values);
    let parts: Vec<(i64, Option<String>)> = conn.catalog_rows(statement, OneTable).await?;
    Ok(parts
        .chunk_by(|a, b| a.0 == b.0)
        .map(|index| index.iter().map(|(_, column)| column.clone()).collect())
        .collect())
}
