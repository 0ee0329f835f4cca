//! Removes the schedule keys whose events have been deleted.
//!
//! Invariant: pruning waits for no lock, so it cannot deadlock a writer that holds several keys.

use std::collections::HashSet;

use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement};

use super::inspect::{Event, events_query};
use super::keys::is_listed;
use super::lookup::topic_of_event;
use super::transaction::{Attempt, Schedule};
use crate::connection::Conn;
use crate::error::Error;
use crate::store::run::{Store, all, sequence, with_label};
use crate::store::sql::table::TableNames;
use crate::store::sql::{MAX_CHUNK_ROWS, inline_number, statement};

const DURING: &str = "pruning schedule keys";

/// The number of keys that one query checks.
const PAGE_SIZE: usize = 4_096;

impl Store {
    /// Removes the keys whose events no longer exist.
    pub(crate) async fn prune_schedule_keys(&self) -> Result<(), Error> {
        // A hidden event would look deleted.
        if !self.sees_all_events().await? {
            return Ok(());
        }
        let mut after = Some(i64::MIN);
        while let Some(from) = after {
            let page = self.all(DURING, page_statement(&self.names, from), |row| {
                let stale_key: Option<String> = row.try_get("", "stale_key")?;
                Ok((sequence(row)?, stale_key))
            });
            let page = page.await?;
            after = page.get(PAGE_SIZE - 1).map(|(sequence, _)| *sequence);
            let stale = Vec::from_iter(page.into_iter().filter_map(|(_, key)| key));
            for keys in stale.chunks(MAX_CHUNK_ROWS) {
                let keys = self.without_late_events(keys).await?;
                if !keys.is_empty() {
                    self.remove_stale_keys(keys).await?;
                }
            }
        }
        Ok(())
    }

    /// Returns those of `keys` whose late events have been deleted too.
    async fn without_late_events(&self, keys: &[String]) -> Result<Vec<String>, Error> {
        let (names, keys) = (self.names.clone(), keys.to_vec());
        if self.backend() == DbBackend::Sqlite {
            let db = self.db().clone();
            let read = async move { keys_without_late_events(Conn::new(&db), &names, &keys).await };
            return self.run(DURING, read).await;
        }
        // A replica could lack a late event, which would then look deleted.
        let primary = self.pinned();
        let read = primary.in_transaction(DURING, move |db| {
            Box::pin(async move {
                keys_without_late_events(Conn::from_write_transaction(db), &names, &keys).await
            })
        });
        read.await
    }

    /// Removes those of `keys` that are not locked, and have not been given a new event.
    async fn remove_stale_keys(&self, keys: Vec<String>) -> Result<(), Error> {
        let names = self.names.clone();
        self.in_transaction(DURING, move |transaction| {
            Box::pin(async move {
                let mut keys = keys;
                if names.backend != DbBackend::Sqlite {
                    let lock = with_label(DURING, lock_statement(&names, &keys));
                    keys = all(transaction, lock, |row| row.try_get("", "schedule_key")).await?;
                }
                if !keys.is_empty() {
                    let delete = with_label(DURING, delete_statement(&names, &keys));
                    transaction.execute_raw(delete).await?;
                }
                Ok(())
            })
        })
        .await
    }
}

async fn keys_without_late_events(
    conn: Conn<'_>,
    names: &TableNames,
    keys: &[String],
) -> Result<Vec<String>, DbErr> {
    let schedule = Schedule::new(conn, names, Attempt::First);
    let mut keys = schedule.read(&borrowed(keys)).await?;
    let late = Vec::from_iter(keys.values().flat_map(|key| &key.late).copied());
    let mut existing = HashSet::new();
    for chunk in late.chunks(MAX_CHUNK_ROWS) {
        for row in schedule.rows(events_query(names, chunk, false)).await? {
            existing.insert(Event::decode(row)?.0);
        }
    }
    keys.retain(|_, key| !key.late.iter().any(|event| existing.contains(event)));
    Ok(keys.into_keys().collect())
}

/// Builds the query for the next keys. `stale_key` is null if the key's event exists.
fn page_statement(names: &TableNames, after: i64) -> Statement {
    statement!(
        names,
        "SELECT k.sequence, CASE WHEN {topic} IS NULL THEN k.schedule_key END AS stale_key\
         \nFROM {schedule_table} AS k WHERE k.outbox = {outbox_key} AND k.sequence > {after}\
         \nORDER BY k.sequence LIMIT {limit}",
        topic = topic_of_event(names),
        after,
        limit = inline_number(PAGE_SIZE),
    )
}

fn borrowed(keys: &[String]) -> Vec<&str> {
    keys.iter().map(String::as_str).collect()
}

fn lock_statement(names: &TableNames, keys: &[String]) -> Statement {
    statement!(
        names,
        "SELECT k.schedule_key FROM {schedule_table} AS k{by_primary} WHERE {is_listed}\
         \nFOR UPDATE SKIP LOCKED",
        is_listed = is_listed(names, &borrowed(keys)),
    )
}

fn delete_statement(names: &TableNames, keys: &[String]) -> Statement {
    statement!(
        names,
        "{by_key_is_safe}DELETE{target} FROM {schedule_table} AS k{by_primary} WHERE {is_listed}\
         \n  AND {topic} IS NULL",
        target = names.only_on(DbBackend::MySql, " k"),
        is_listed = is_listed(names, &borrowed(keys)),
        topic = topic_of_event(names),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_sql!(|names| vec![
        page_statement(names, 0),
        lock_statement(names, &["a".to_owned()]),
        delete_statement(names, &["a".to_owned()]),
    ]);
}
