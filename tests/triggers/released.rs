//! Triggers outlive the version that installed them. `released.sql` is the install script of the
//! first version with triggers, and must never be regenerated.

use hare_seaorm::capture::{ContextHeaders, triggers, with_context};
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::{ActiveModelTrait, ConnectionTrait, Set};

use crate::fixture::{CREATE_LOAN, headers, install, loan, named, take};
use crate::installation::{CREATE_PERMIT, assert_finding, assert_healthy, old_permit, refresh};
use crate::lending::assert_events;

#[on_backends(postgres, postgres18)]
async fn released_triggers_understand_the_librarys_settings(t: TestDb) {
    t.execute(CREATE_LOAN).await;
    t.execute(include_str!("released.sql")).await;
    let row = |id| loan::ActiveModel {
        id: Set(id),
        ..Default::default()
    };
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    row(1).insert(&txn).await.unwrap();
    ActiveModelTrait::insert(row(2), &*txn).await.unwrap();
    let context = ContextHeaders::new().header("actor", &7).unwrap();
    let raw = txn.execute_unprepared("INSERT INTO loan VALUES (3)");
    with_context(context, raw).await.unwrap();
    triggers::disable_for(&txn).await.unwrap();
    txn.execute_unprepared("DELETE FROM loan").await.unwrap();
    txn.commit().await.unwrap();
    assert_eq!(headers(&t.outbox().await[2])["actor"], 7);
    assert_events(&t, "*insert Loan:1, *insert Loan:2, insert Loan:3").await;

    assert_finding(&t.db, "Loan", "warning", "another version of the library").await;
    assert_eq!(refresh(&t.db, &["Loan"]).await, ["library.Loan"]);
    assert_healthy(&t.db, &["Loan"]).await;
    let removed = triggers::remove().only(named(&["Loan"])).run(&t.db).await;
    assert_eq!(removed.unwrap(), ["library.Loan"]);
}

#[on_backends(postgres)]
async fn released_triggers_are_stale_if_the_entity_or_its_table_differs(t: TestDb) {
    t.execute(CREATE_LOAN).await;
    for (current, former) in [
        ("library.loan.inserted", "loans"),
        ("library.loan.updated", "loans"),
        ("library.loan.deleted", "loans"),
        ("THEN 'status'", "THEN 'state'"),
        (r#""pg_catalog"."text""#, r#""pg_catalog"."varchar""#),
    ] {
        t.execute(&include_str!("released.sql").replace(current, former))
            .await;
        assert_finding(&t.db, "Loan", "problem", "are stale").await;
    }
}

#[on_backends(postgres, postgres18)]
async fn an_old_process_can_write_on_a_pool_after_a_new_one_has_refreshed(t: TestDb) {
    install(&t, CREATE_PERMIT, &["Permit"]).await;
    assert_finding(&t.db, "OldPermit", "problem", "are stale").await;
    let row = old_permit::ActiveModel {
        id: Set(1),
        ..Default::default()
    };
    ActiveModelTrait::insert(row, &t.db).await.unwrap();
    assert_eq!(take(&t).await.len(), 1);
}
