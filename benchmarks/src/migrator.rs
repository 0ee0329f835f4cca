//! The migrations that create the library's tables. `benchmarks/peers` uses this file too.

use sea_orm_migration::{MigrationTrait, MigratorTrait};

/// Runs the migrations that the README teaches.
pub struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        hare_seaorm_migration::recommended_migrations()
    }
}
