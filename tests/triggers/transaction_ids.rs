//! Triggers write the same transaction id as the library.

use hare_seaorm::capture::triggers;
use hare_seaorm::outbox::{OutboxEvent, TRANSACTION_ID_HEADER, enqueue};
use hare_seaorm::{OutboxMessage, enable_transaction_ids};
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::prelude::Uuid;
use sea_orm::{ConnectionTrait, Set, TransactionTrait};

use crate::fixture::{CREATE_LOAN, headers, install, loan, named, take};
use crate::installation::{assert_finding, assert_healthy, refresh};

/// The SQL of the id. Installed triggers contain it, so it must never change.
const ID_SQL: &str = "concat(CAST(overlay(overlay(left(encode(sha256(\
    xid8send(pg_current_xact_id()) || timestamptz_send(transaction_timestamp()) \
    || timestamptz_send(pg_postmaster_start_time())), 'hex'), 32) \
    PLACING '8' FROM 13) PLACING '8' FROM 17) AS uuid), '\"}')";

async fn take_ids(t: &TestDb) -> Vec<Option<Uuid>> {
    let events = take(t).await;
    events.iter().map(OutboxEvent::transaction_id).collect()
}

/// Returns the script that a process with transaction ids would run, without enabling them here.
async fn script_with_ids(t: &TestDb) -> String {
    let setup = triggers::install().only(named(&["Loan"]));
    let start = r#"hare_headers := '{"hare-outbox-origin":"trigger""#;
    let with_id = format!(r#"{start},"{TRANSACTION_ID_HEADER}":"' || {ID_SQL};"#);
    let script = setup.sql(&t.db).await.unwrap();
    script
        .replace(&format!("{start}}}';"), &with_id)
        .replace("-- Revision 2.", "-- Revision 2, with transaction ids.")
}

#[on_backends(postgres, postgres18)]
async fn raw_sql_shares_the_id_of_its_transaction_after_a_refresh(t: TestDb) {
    install(&t, CREATE_LOAN, &["Loan"]).await;
    enable_transaction_ids();
    assert_finding(&t.db, "Loan", "warning", "write no transaction ids").await;
    t.execute("INSERT INTO loan VALUES (1)").await;
    assert_eq!(take_ids(&t).await, [None]);
    assert_eq!(refresh(&t.db, &["Loan"]).await, ["library.Loan"]);
    assert_healthy(&t.db, &["Loan"]).await;

    let txn = t.db.begin().await.unwrap();
    let row = loan::ActiveModel {
        id: Set(2),
        ..Default::default()
    };
    row.insert(&txn).await.unwrap();
    let raw = r#"SET LOCAL TimeZone = 'Asia/Tokyo'; SET LOCAL DateStyle = 'German';
        SET LOCAL hare_seaorm.headers = '{"actor": 7}';
        SAVEPOINT a; UPDATE loan SET status = 'lost'; RELEASE a; RESET DateStyle"#;
    txn.execute_unprepared(raw).await.unwrap();
    let message = OutboxMessage::new("library.noted", &1).unwrap();
    let event = enqueue(&txn, message).await.unwrap().event;
    let id = event.transaction_id().unwrap();
    txn.commit().await.unwrap();
    assert_eq!(headers(&t.outbox().await[1])["actor"], 7);
    assert_eq!(take_ids(&t).await, [Some(id); 4]);

    t.execute("DELETE FROM loan").await;
    let ids = take_ids(&t).await;
    assert_eq!(ids, [Some(ids[0].unwrap()); 2]);
    assert_ne!(ids[0], Some(id));
}

#[on_backends(postgres)]
async fn a_process_without_ids_keeps_those_of_the_triggers(t: TestDb) {
    t.execute(CREATE_LOAN).await;
    t.execute(&script_with_ids(&t).await).await;
    assert_healthy(&t.db, &["Loan"]).await;
    assert_eq!(refresh(&t.db, &["Loan"]).await, [""; 0]);

    for (id, change) in [
        (1, "ALTER TABLE loan ALTER status TYPE varchar"),
        // A renamed table calls a function with its former name.
        (
            2,
            "ALTER FUNCTION hare_capture_loan RENAME TO hare_capture_lending",
        ),
    ] {
        t.execute(change).await;
        assert_eq!(refresh(&t.db, &["Loan"]).await, ["library.Loan"]);
        t.execute(&format!("INSERT INTO loan VALUES ({id})")).await;
        assert!(matches!(take_ids(&t).await[..], [Some(_)]), "{change}");
    }

    let remove = triggers::remove().only(named(&["Loan"]));
    remove.run(&t.db).await.unwrap();
    install(&t, "DELETE FROM loan", &["Loan"]).await;
    t.execute("INSERT INTO loan VALUES (3)").await;
    assert_eq!(take_ids(&t).await, [None]);
}
