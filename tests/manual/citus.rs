//! The setup for Citus in `docs/reference/databases.md`. `tests/extensions` runs it on a cluster.

use hare_seaorm::capture::{CaptureProfile, Strategy};
use sea_orm::DbErr;
use sea_orm_migration::SchemaManager;

struct Distributed;

impl CaptureProfile for Distributed {
    type Outbox = hare_seaorm::outbox::Entity;
    type Functions = ();

    const STRATEGY: Strategy = Strategy::Portable;
}

#[tokio::test]
async fn the_setup_is_harmless_without_citus() -> Result<(), DbErr> {
    assert_eq!(Distributed::STRATEGY, Strategy::Portable);
    let db = crate::database().await;
    let manager = &SchemaManager::new(&db);
    hare_seaorm_migration::enable_two_phase_commit(manager).await?;
    assert!(!manager.has_table("hare_two_phase_commit").await?);
    Ok(())
}
