//! The database setup that both programs share.

use hare_seaorm::capture::BoxError;
use sea_orm::{Database, DatabaseConnection};
use sea_orm_migration::{MigrationTrait, MigratorTrait};

struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        hare_seaorm_migration::recommended_migrations()
    }
}

/// Connects to `DATABASE_URL` and creates all of the library's tables.
pub async fn connect() -> Result<DatabaseConnection, BoxError> {
    let db = Database::connect(std::env::var("DATABASE_URL")?).await?;
    Migrator::up(&db, None).await?;
    Ok(db)
}
