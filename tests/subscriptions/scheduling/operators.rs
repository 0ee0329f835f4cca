//! Cancelling as an operator, and with limited privileges.

use std::time::Duration;

use hare_seaorm::outbox;
use hare_seaorm::outbox::Cancellation::{Cancelled, NotFound};
use hare_seaorm_tests::cli::{objects, run};
use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::subscriptions::{HOUR, admin, assert_error};
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use serde_json::json;

use super::{Mode, Setup, cancel, overdue, reminder, schedule};

#[on_every_backend]
async fn the_command_cancels_and_is_recorded(t: TestDb) {
    let setup = Setup::new(&t, Mode::Subscriptions).await;
    let sent = schedule(&t.db, overdue("sent")).await.event.sequence;
    schedule(&t.db, reminder("a")).await;
    setup.assert_sends(Duration::ZERO, &[sent]).await;

    for (arguments, error) in [
        (&["cancel", "sent"][..], "too late"),
        (&["cancel", "b"], "no event has the schedule key `b`"),
        (&["cancel", "a", "--subscription", "mail"], "whole outbox"),
    ] {
        let (code, _, errors) = run(&t.url, arguments).await;
        assert!(code != 0 && errors.contains(error), "{errors}");
    }
    let printed = objects(&t.url, &["cancel", "a", "--operator", "ada"]).await;
    assert_eq!(printed, [json!({"cancelled": "a"})]);
    let recorded = "hare_operation WHERE action = 'cancel' AND reason LIKE '%schedule key a)'";
    assert_eq!(t.count(recorded).await, 1);
    setup.assert_sends(2 * HOUR, &[]).await;
}

#[on_backends(sqlite)]
async fn a_restricted_handle_cancels_nothing_outside_its_scope(t: TestDb) {
    Setup::new(&t, Mode::Subscriptions).await;
    schedule(&t.db, reminder("a")).await;
    let mail = admin(&t).subscription("mail").await.unwrap();
    assert_error(mail.cancel_scheduled("a").await, &["whole outbox"]);
    for (topics, expected) in [("other", NotFound), ("remind*", Cancelled)] {
        let result = admin(&t).topics([topics]).cancel_scheduled("a").await;
        assert_eq!(result.unwrap(), expected);
    }
}

#[on_backends(postgres, matrix(mariadb, mysql))]
async fn exactly_the_documented_privileges_are_needed(t: TestDb) {
    let setup = Setup::new(&t, Mode::Subscriptions).await;
    schedule(&t.db, reminder("a")).await;
    setup.assert_sends(Duration::ZERO, &[]).await;
    let mut needed = vec![
        "SELECT, INSERT, UPDATE, DELETE ON hare_schedule",
        "SELECT, UPDATE, DELETE ON hare_outbox",
        "SELECT, UPDATE, DELETE ON hare_delivery",
    ];
    if t.backend != Backend::Postgres {
        needed.push("INSERT ON hare_delivery");
    }
    let role = Role::new(&t).await;
    for index in 0..needed.len() {
        let mut granted = needed.clone();
        let missing = granted.remove(index);
        role.grant_only(&granted).await;
        let result = outbox::cancel(&role.db, "a").await;
        assert!(result.is_err(), "without {missing}: {result:?}");
    }
    role.grant_only(&needed).await;
    assert_eq!(cancel(&role.db, "a").await, Cancelled);
    assert_eq!(t.count("hare_delivery").await, 0);
    role.drop().await;
}

#[on_backends(postgres)]
async fn rows_that_row_level_security_hides_are_not_taken_for_missing_ones(t: TestDb) {
    let setup = Setup::new(&t, Mode::Subscriptions).await;
    schedule(&t.db, reminder("a")).await;
    setup.assert_sends(Duration::ZERO, &[]).await;
    let role = Role::new(&t).await;
    role.grant_only(&["ALL ON ALL TABLES IN SCHEMA public"])
        .await;
    for table in ["hare_schedule", "hare_outbox", "hare_delivery"] {
        let alter = |action| format!("ALTER TABLE {table} {action} ROW LEVEL SECURITY");
        t.execute(&alter("ENABLE")).await;
        let result = outbox::cancel(&role.db, "a").await;
        assert!(result.is_err(), "{table}: {result:?}");
        t.execute(&alter("DISABLE")).await;
    }
    assert_eq!(cancel(&role.db, "a").await, Cancelled);
    role.drop().await;
}
