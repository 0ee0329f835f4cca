//! Defines the migrations that consist of one [`OutboxTable`](crate::OutboxTable) method.

/// Defines `Migration`, which calls the method `$up` on the table, and `$down` to revert it.
///
/// The migration is named after the file that calls this macro. Tested in `tests/lists.rs`.
macro_rules! table_migration {
    ($table:literal, up: $up:ident, down: $down:ident $(, use_transaction: $uses:literal)?) => {
        use sea_orm_migration::prelude::*;

        #[derive(DeriveMigrationName)]
        pub(crate) struct Migration;

        #[async_trait::async_trait]
        impl MigrationTrait for Migration {
            async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
                $crate::OutboxTable::new($table).$up(manager).await
            }

            async fn down(&self, manager: &SchemaManager) -> Result<(), DbErr> {
                $crate::OutboxTable::new($table).$down(manager).await
            }

            $(fn use_transaction(&self) -> Option<bool> {
                Some($uses)
            })?
        }
    };
}
