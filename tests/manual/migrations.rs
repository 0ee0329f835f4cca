use hare_seaorm::{OutboxMessage, outbox};
use sea_orm::Database;

#[tokio::test]
async fn the_tables_are_installed_without_a_migrator() -> Result<(), Box<dyn std::error::Error>> {
    let db = Database::connect("sqlite::memory:").await?;
    hare_seaorm_migration::install(&db).await?;
    outbox::enqueue(&db, OutboxMessage::new("mail.sent", &7)?).await?;
    Ok(())
}
