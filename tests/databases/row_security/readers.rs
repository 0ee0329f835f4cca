//! Operators, feeds, histories and inboxes fail instead of reporting that nothing is there.

use std::time::Duration;

use hare_seaorm::inbox::Inbox;
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm::{LiveFeed, MemoryDelivery, OutboxRelay, Subscription, history};
use hare_seaorm_tests::on_backends;
use hare_seaorm_tests::waiting::eventually;
use sea_orm::prelude::Uuid;
use sea_orm::{ConnectionTrait, TransactionTrait};

use super::{
    Payroll, admin, assert_hidden, check, direct, flush, granted_role, pay, payslip, protect,
    subscriber, write,
};

#[on_backends(postgres)]
async fn operators_and_feeds_do_not_see_an_empty_outbox(t: Payroll) {
    let role = granted_role(&t).await;
    write(&t, &["a"]).await;
    protect(&t, "hare_outbox", &[]).await;
    let (admin, relay) = (admin(&role.db), direct(&role.db));
    let all = DeadLetterFilter::all();
    for result in [
        admin.status().await.map(drop),
        admin.audit_log_status().await.map(drop),
        admin.show(Uuid::nil()).await.map(drop),
        admin.tail(10).next().await.map(drop),
        admin.dead_letters().list(&all, 10, None).await.map(drop),
        admin.dead_letters().show(Uuid::nil()).await.map(drop),
        admin.retrying().list(&all, 10, None).await.map(drop),
        relay.replay().to_another_receiver().await.map(drop),
        LiveFeed::new(role.db.clone())
            .listen()
            .start()
            .await
            .map(drop),
    ] {
        assert_hidden(result, "hare_outbox");
    }

    protect(&t, "hare_outbox", &["FOR SELECT USING (true)"]).await;
    assert_eq!(admin.status().await.unwrap().total.pending, 1);
    for result in [
        admin.dead_letters().retry(&all).await,
        admin.dead_letters().remove(&all).await,
        admin.retrying().dead_letter(&all).await,
        admin.retry_waiting().await,
        admin.cleanup_dead_lettered(Duration::ZERO).await,
    ] {
        assert_hidden(result, "hare_outbox");
    }
    role.drop().await;
}

#[on_backends(postgres)]
async fn operators_do_not_overlook_subscriptions_or_pauses(t: Payroll) {
    let role = granted_role(&t).await;
    write(&t, &["a"]).await;
    admin(&t.db).create_subscription("mail").await.unwrap();
    flush(&subscriber(&t.db, "search")).await.unwrap();
    admin(&t.db).pause("a").await.unwrap();
    let admin = admin(&role.db);

    protect(&t, "hare_operation", &[]).await;
    assert_hidden(admin.pauses().await, "hare_operation");
    assert_hidden(admin.resume("a").await, "hare_operation");

    protect(&t, "hare_delivery", &[]).await;
    let mail = admin.subscription("mail").await.unwrap();
    assert_hidden(mail.status().await, "hare_delivery");
    assert_hidden(admin.subscriptions().await, "hare_delivery");
    assert_hidden(admin.remove_subscription("mail").await, "hare_delivery");
    assert_hidden(admin.switch_back().await, "hare_delivery");
    protect(&t, "hare_delivery", &["USING (true)"]).await;

    protect(&t, "hare_outbox", &[]).await;
    let catch_up = admin.catch_up_subscription("mail", ["a"]);
    assert_hidden(catch_up.await, "hare_outbox");
    assert_hidden(admin.switch_back().await, "hare_outbox");
    protect(&t, "hare_outbox", &["USING (true)"]).await;

    protect(&t, "hare_subscription", &[]).await;
    assert_hidden(admin.subscriptions().await, "hare_subscription");
    let report = super::admin(&role.db).check().await.unwrap().to_string();
    assert!(report.contains("`hare_subscription`"), "{report}");
    assert!(report.contains("`hare_operation`"), "{report}");
    role.drop().await;
}

#[on_backends(postgres)]
async fn a_history_is_not_taken_for_empty_or_complete(t: Payroll) {
    let role = granted_role(&t).await;
    pay(&t.db, 1).await;
    let load = async || history::of_id::<payslip::Entity>(1, &role.db).await;
    assert_eq!(load().await.unwrap().known_since(), None);

    protect(&t, "hare_history", &[]).await;
    assert_hidden(load().await, "hare_history");
    let cleanup = history::cleanup(Duration::ZERO, &role.db);
    t.execute(&assert_hidden(cleanup.await, "hare_history"))
        .await;

    history::cleanup(Duration::ZERO, &t.db).await.unwrap();
    t.execute("DELETE FROM payslip").await;
    protect(&t, "hare_horizon", &[]).await;
    assert_hidden(load().await, "hare_horizon");
    role.drop().await;
}

#[on_backends(postgres)]
async fn an_erasure_does_not_report_what_it_could_not_erase(t: Payroll) {
    let role = granted_role(&t).await;
    pay(&t.db, 1).await;
    admin(&t.db).create_subscription("mail").await.unwrap();
    flush(&subscriber(&t.db, "search")).await.unwrap();
    let history = history::of_id::<payslip::Entity>(1, &t.db).await.unwrap();
    let assert_refused = async |table: &str, policies: &[&str]| {
        protect(&t, table, policies).await;
        assert_hidden(history::erase(&history.changes, &role.db).await, table);
        let column = history::erase_column::<payslip::Entity>("employee", &role.db);
        assert_hidden(column.await, table);
        protect(&t, table, &["USING (true)"]).await;
    };
    assert_refused("hare_subscription", &[]).await;
    assert_refused("hare_delivery", &[]).await;

    let failing = MemoryDelivery::new();
    failing.fail_next(1);
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .subscribe(Subscription::new("mail", failing))
        .retry_base(Duration::ZERO);
    eventually(async || flush(&relay).await.unwrap() == 1).await;
    let read_only = "FOR SELECT USING (true)";
    assert_refused("hare_outbox", &[]).await;
    assert_refused("hare_history", &[read_only]).await;
    assert_refused(
        "hare_history",
        &[read_only, "FOR UPDATE USING (topic = '')"],
    )
    .await;
    assert!(t.events().await[0].text.contains("ada"));

    assert_refused("hare_attempt", &[]).await;
    history::erase(&history.changes, &role.db).await.unwrap();
    assert_eq!(t.count("hare_attempt").await, 0);
    role.drop().await;
}

#[on_backends(postgres)]
async fn an_inbox_does_not_take_hidden_ids_for_unprocessed(t: Payroll) {
    let role = granted_role(&t).await;
    t.execute("INSERT INTO hare_inbox (consumer, event_id) VALUES ('mail', 'earlier')")
        .await;
    let inbox = Inbox::new("mail");
    protect(&t, "hare_inbox", &[]).await;
    assert_hidden(
        inbox.has_missed(&role.db, Uuid::now_v7()).await,
        "hare_inbox",
    );
    assert_hidden(inbox.cleanup(&role.db, Duration::ZERO).await, "hare_inbox");
    role.drop().await;
}

#[on_backends(postgres)]
async fn a_policy_that_fails_outside_a_request_does_not_fail_the_check(t: Payroll) {
    let role = granted_role(&t).await;
    let policy = "USING (current_setting('app.is_worker')::boolean)";
    protect(&t, "hare_inbox", &[policy]).await;
    t.execute("INSERT INTO hare_inbox (consumer, event_id) VALUES ('mail', 'earlier')")
        .await;
    assert!(check(&role.db).await.problems().is_empty());
    let transaction = role.db.begin().await.unwrap();
    let check = hare_seaorm::capture::check_only(&transaction, |label| label == "payroll.Payslip");
    assert!(check.await.unwrap().problems().is_empty());
    transaction.execute_unprepared("SELECT 1").await.unwrap();
    transaction.rollback().await.unwrap();
    role.drop().await;
}

#[on_backends(postgres)]
async fn policies_are_evaluated_in_a_transaction(t: Payroll) {
    let role = granted_role(&t).await;
    pay(&t.db, 1).await;
    flush(&direct(&t.db)).await.unwrap();
    let history = history::of_id::<payslip::Entity>(1, &t.db).await.unwrap();
    let select = format!("FOR SELECT USING (current_user = '{}')", role.name);
    for (updater, is_allowed) in [("nobody", false), (&role.name, true)] {
        let update = format!("FOR UPDATE USING (current_user = '{updater}')");
        protect(&t, "hare_history", &[&select, &update]).await;
        let transaction = role.db.begin().await.unwrap();
        let erased = history::erase(&history.changes, &transaction).await;
        transaction.commit().await.unwrap();
        assert_eq!(erased.is_ok(), is_allowed, "{erased:?}");
    }
    role.drop().await;
}
