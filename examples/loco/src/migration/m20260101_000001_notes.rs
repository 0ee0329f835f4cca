//! Creates the `notes` table. Loco adds the columns `created_at` and `updated_at`.

use loco_rs::schema::{ColType, create_table, drop_table};
use sea_orm_migration::prelude::*;

#[derive(DeriveMigrationName)]
pub struct Migration;

#[async_trait::async_trait]
impl MigrationTrait for Migration {
    async fn up(&self, m: &SchemaManager) -> Result<(), DbErr> {
        let columns = [("id", ColType::PkAuto), ("title", ColType::String)];
        create_table(m, "notes", &columns, &[]).await
    }

    async fn down(&self, m: &SchemaManager) -> Result<(), DbErr> {
        drop_table(m, "notes").await
    }
}
