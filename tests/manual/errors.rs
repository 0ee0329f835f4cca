use hare_seaorm::{Error, OutboxMessage, outbox};
use sea_orm::{ConnectionTrait, DbErr};

fn advice(error: &DbErr) -> &'static str {
    match Error::find(error) {
        None => "SeaORM's own error: handle it as without capture",
        Some(ours) if ours.is_retryable() => "run the transaction again",
        Some(Error::Validation { .. }) => "correct the value",
        Some(Error::Unsupported { .. }) => "change the code",
        Some(Error::Config(_) | Error::Integrity { .. }) => "change the set-up or the database",
        Some(_) => "call the operator",
    }
}

#[tokio::test]
async fn each_error_has_its_advice() {
    let db = crate::database().await;
    let enqueue = async |topic: &str| -> Result<(), DbErr> {
        outbox::enqueue(&db, OutboxMessage::new(topic, &1)?).await?;
        Ok(())
    };
    assert_eq!(advice(&enqueue("").await.unwrap_err()), "correct the value");
    let drop_outbox = || db.execute_unprepared("DROP TABLE hare_outbox");
    drop_outbox().await.unwrap();
    assert_eq!(
        advice(&enqueue("paid").await.unwrap_err()),
        "change the set-up or the database"
    );
    assert!(advice(&drop_outbox().await.unwrap_err()).starts_with("SeaORM's own"));
}
