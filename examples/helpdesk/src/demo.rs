//! The sample data, and the writes that the example makes when it starts.

use chrono::{TimeDelta, Utc};
use hare_seaorm::{Connection, without_capture};
use sea_orm::{DbErr, EntityTrait};

use crate::{BoxError, audit, console, ticket};

/// Adds three tickets without events to an empty table, as if they predated change capture. The
/// search index gets them from its backfill.
pub async fn seed(db: &Connection) -> Result<(), DbErr> {
    if ticket::Entity::find().one(db).await?.is_some() {
        return Ok(());
    }
    let last_week = Utc::now() - TimeDelta::weeks(1);
    let tickets = [
        ticket::new(1, "The printer is on fire", last_week),
        ticket::new(2, "I cannot log in", last_week),
        ticket::new(3, "The printer is out of paper", last_week),
    ];
    without_capture(ticket::Entity::insert_many(tickets).exec_without_returning(db)).await?;
    Ok(())
}

/// Runs a nightly import twice, closes a ticket and prints the audit log.
pub async fn run(db: &Connection) -> Result<(), BoxError> {
    let now = Utc::now();
    // The second import changes only `updated_at`, so it reaches no subscription.
    for (night, time) in [("last night", now - TimeDelta::days(1)), ("tonight", now)] {
        let imported = |id| ticket::new(id, &format!("Imported request {id}"), time);
        ticket::import(db, (101..=112).map(imported).collect()).await?;
        console::print(format!("import: saved tickets 101 to 112 as of {night}"));
    }

    ticket::update(db, "ada", 1, None, Some(true)).await?;

    for id in [101, 1] {
        for entry in audit::of_ticket(db, id).await? {
            let user = entry.user.as_deref().unwrap_or("unknown");
            let columns = Vec::from_iter(entry.differences.iter().map(|it| it.column.as_str()));
            let columns = columns.join(", ");
            console::print(format!(
                "audit: ticket {id} {} by {user}: {columns}",
                entry.operation
            ));
        }
    }
    Ok(())
}
