use hare_seaorm::Connection;
use hare_seaorm::capture::BypassDetector;
use sea_orm::{ConnectionTrait, Statement};

#[tokio::test]
async fn the_detector_fails_a_test_with_the_report_of_the_manual() {
    let mut db = crate::database().await;
    db.execute_unprepared("CREATE TABLE loan (status text)")
        .await
        .unwrap();

    let detector = BypassDetector::new().panic_on_bypass();
    detector.install(&mut db);
    let db = Connection::new(db);

    let test = async move {
        let sql = "UPDATE loan SET status = 'lost'";
        let update = Statement::from_string(db.get_database_backend(), sql);
        db.plain().execute_raw(update).await
    };
    assert!(tokio::spawn(test).await.unwrap_err().is_panic());
    let page = include_str!("../../docs/reference/check.md");
    for line in detector.report().lines() {
        assert!(page.contains(line), "{line}");
    }
}
