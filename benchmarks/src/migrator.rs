//! The migrations that create the library's tables. `benchmarks/peers` uses this file too.

use sea_orm_migration::{MigrationTrait, MigratorTrait};

/// Runs the migrations that the README teaches.
pub struct Migrator;

impl MigratorTrait for Migrator {
    #[cfg(feature = "recommended-migrations")]
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        hare_seaorm_migration::recommended_migrations()
    }

    #[cfg(not(feature = "recommended-migrations"))]
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        let mut migrations = hare_seaorm_migration::all_migrations();
        migrations.retain(|migration| migration.name() != "m20261222_000001_hare_index_previous");
        migrations
    }
}
