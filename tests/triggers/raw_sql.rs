//! Every kind of raw write gets exactly one event per changed row.

use hare_seaorm_tests::{TestDb, on_backends};

use crate::fixture::{CREATE_LOAN, install, loan, take_summaries};

#[on_backends(postgres, postgres18)]
async fn raw_and_captured_writes_get_one_event_each(t: TestDb) {
    install(&t, CREATE_LOAN, &["Loan"]).await;
    t.execute("INSERT INTO loan VALUES (1)").await;
    loan::Entity::delete_by_id(1).exec(&t.db).await.unwrap();
    assert_eq!(
        take_summaries(&t).await,
        ["insert Loan:1", "*delete Loan:1"]
    );
}
