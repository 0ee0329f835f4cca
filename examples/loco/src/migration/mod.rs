//! The migrations. `loco new` puts them in a separate crate, `migration`.

use sea_orm_migration::{MigrationTrait, MigratorTrait};

mod m20260101_000001_notes;

pub struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        let own: Vec<Box<dyn MigrationTrait>> = vec![
            Box::new(m20260101_000001_notes::Migration),
            // inject-above (do not remove this comment)
        ];
        let mut migrations = hare_seaorm_migration::recommended_migrations();
        migrations.extend(own);
        migrations
    }
}
