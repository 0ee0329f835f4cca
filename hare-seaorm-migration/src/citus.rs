//! Makes Citus commit rows and their events together.

use sea_orm_migration::prelude::*;

use crate::ddl::run_on_postgres;

/// Makes Citus use two-phase commit for every transaction that writes an event. It does nothing on
/// a database without Citus.
///
/// Citus commits a write to a single shard in one phase, because it ignores the coordinator's
/// ordinary tables, such as the outbox. A crash of the coordinator could then keep a row and lose
/// its event. This function adds a trigger that deletes from the empty table
/// `hare_two_phase_commit`, which Citus manages and counts as a second participant.
///
/// The trigger goes on every outbox, `hare_history`, `hare_inbox` and `hare_schedule` that the role
/// owns. Call the function in one of your migrations, after `citus_set_coordinator_host`, and again
/// after you add such a table. A relay does not start if a table lacks the trigger.
///
/// ```
/// # use sea_orm_migration::prelude::*;
/// # async fn up(manager: &SchemaManager<'_>) -> Result<(), DbErr> {
/// hare_seaorm_migration::enable_two_phase_commit(manager).await
/// # }
/// ```
///
/// # Errors
/// Fails if the coordinator is not in the metadata of Citus.
#[doc(alias = "citus", alias = "2pc")]
pub async fn enable_two_phase_commit(manager: &SchemaManager<'_>) -> Result<(), DbErr> {
    run_on_postgres(manager, include_str!("citus.sql")).await
}

/// Reverts [`enable_two_phase_commit`] for the tables of the current schema.
///
/// # Errors
/// Fails if the role does not own the trigger's function and table.
pub async fn disable_two_phase_commit(manager: &SchemaManager<'_>) -> Result<(), DbErr> {
    let sql = "DROP FUNCTION IF EXISTS hare_two_phase_commit() CASCADE; \
               DROP TABLE IF EXISTS hare_two_phase_commit";
    run_on_postgres(manager, sql).await
}
