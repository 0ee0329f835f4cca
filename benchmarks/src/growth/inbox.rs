//! A consumer's deduplication. The receiver in `webhooks` verifies signatures.

use std::time::Duration;

use hare_seaorm::inbox::{Inbox, Processed};
use sea_orm::DbErr;
use uuid::Uuid;

use super::bench::time;
use super::table::Fixture::Stored;
use super::table::Table;

pub fn add(table: &mut Table) {
    for (name, prefix, expected) in [
        ("process_once", "new", Processed::Now(())),
        ("process_once, duplicate", "event", Processed::Before),
    ] {
        table.call(Stored, name, async move |b| {
            let inbox = Inbox::new("search");
            b.calls(1, async |index| {
                let id = format!("{prefix}-{}", 1 + 31 * index);
                let processed = inbox.process_once(&b.db, id, async |_| Ok::<_, DbErr>(()));
                Ok(processed.await? == expected)
            })
            .await
        });
    }
    table.call(Stored, "has_missed", async |b| {
        let inbox = Inbox::new("search");
        b.calls(1, async |_| {
            Ok(inbox.has_missed(&b.db, Uuid::now_v7()).await?)
        })
        .await
    });
    table.per("row", "cleanup", async |b| {
        b.seed_inbox(b.rows()).await?;
        let (inbox, day) = (Inbox::new("search"), Duration::from_hours(24));
        time(b.rows(), async || {
            Ok(inbox.cleanup(b.db.plain(), day).await?)
        })
        .await
    });
}
