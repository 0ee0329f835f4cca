//! Lists a migration without applying it.

use sea_orm_migration::prelude::*;

/// Has the name of another migration, and does nothing on the way up.
///
/// SeaORM rejects a database that has recorded a name which the `Migrator` does not list. A list
/// that omitted the migration would therefore fail on every database that has applied it.
pub(crate) struct Skipped<M>(pub(crate) M);

impl<M: MigrationTrait> MigrationName for Skipped<M> {
    fn name(&self) -> &str {
        self.0.name()
    }
}

#[async_trait::async_trait]
impl<M: MigrationTrait> MigrationTrait for Skipped<M> {
    async fn up(&self, _: &SchemaManager) -> Result<(), DbErr> {
        Ok(())
    }

    /// Reverts the migration, because another list may have applied it.
    async fn down(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        self.0.down(manager).await
    }
}
