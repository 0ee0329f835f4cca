//! History, a backfill, a replay and pauses.

use std::time::Duration;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::capture::{ContextHeaders, backfill, with_context};
use hare_seaorm::history;
use sea_orm::{ConnectionTrait, DatabaseConnection, IntoActiveModel, Set};

use crate::Outcome;
use crate::tables::reader;

/// Fills `hare_history` and `hare_operation`, and leaves `hare_outbox` unchanged.
pub async fn fill(db: &DatabaseConnection) -> Outcome {
    readers(db).await?;
    let relay = crate::fill::succeeding(db).topics(["paid"]);
    assert_eq!(relay.replay().await?, 1);

    let admin = OutboxAdmin::new(db.clone()).operator("ada");
    admin.pause("later").await?;
    admin.resume("later").await?;
    admin.pause("mail.*").reason("the provider is down").await?;
    let fifty_years = Duration::from_secs(50 * 365 * 24 * 60 * 60);
    Ok(admin.pause("sms").lasting(fifty_years).await?)
}

/// Reader 1 is backfilled and updated. Reader 2 is inserted and deleted. Reader 3 is erased.
async fn readers(db: &DatabaseConnection) -> Outcome {
    db.execute_unprepared("INSERT INTO reader (id, name) VALUES (1, 'Zoe')")
        .await?;
    backfill::<reader::Entity>(db).await?;

    let reader = |id, name: &str| reader::ActiveModel {
        id: Set(id),
        name: Set(name.to_owned()),
    };
    let user = ContextHeaders::new().header("user", "ada")?;
    with_context(user, reader(1, "Zoë").update(db)).await?;
    for id in [2, 3] {
        let inserted = reader(id, "Max").insert(db).await?;
        inserted.into_active_model().delete(db).await?;
    }
    let erased = history::of_id::<reader::Entity>(3, db).await?;
    Ok(history::erase(&erased.changes, db).await?)
}
