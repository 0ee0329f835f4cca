//! Relays and cleanups never take hidden rows for missing ones.

use std::time::Duration;

use hare_seaorm::capture::Finding;
use hare_seaorm::outbox::enqueue;
use hare_seaorm::relay::Retention;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{MemoryDelivery, OutboxMessage, OutboxRelay, Start, Subscription};
use hare_seaorm_tests::{TestDb, on_backends, within};
use sea_orm::DatabaseConnection;

use super::{
    Payroll, TABLES, admin, assert_hidden, check, direct, flush, granted_role, pay, protect,
    subscriber, write,
};

const MINUTE: Duration = Duration::from_secs(60);

/// Dispatches the pending events to a subscription that no relay serves.
async fn dispatch_unserved(t: &TestDb) {
    admin(&t.db).create_subscription("unserved").await.unwrap();
    flush(&subscriber(&t.db, "search")).await.unwrap();
}

async fn clean_up(db: &DatabaseConnection) -> Result<u64, hare_seaorm::Error> {
    admin(db).cleanup_published(Duration::ZERO).await
}

#[on_backends(postgres)]
async fn a_hidden_outbox_is_reported_with_a_fix_that_works(t: Payroll) {
    let role = granted_role(&t).await;
    protect(&t, "hare_outbox", &["FOR INSERT WITH CHECK (true)"]).await;
    for id in 1..=3 {
        pay(&role.db, id).await;
    }
    let fix = assert_hidden(flush(&direct(&role.db)).await, "hare_outbox");
    for report in [
        check(&role.db).await,
        admin(&role.db).check().await.unwrap(),
    ] {
        // The role's writes work, so the application must still start.
        assert!(report.problems().is_empty(), "{report}");
        assert!(report.warnings().concat().contains(&fix), "{report}");
    }

    let delivery = MemoryDelivery::new();
    let relay = OutboxRelay::new(role.db.clone(), delivery.clone());
    assert_hidden(direct(&role.db).start().await, "hare_outbox");
    t.execute(&fix).await;
    let running = relay.start().await.unwrap();
    within(delivery.wait_for(3)).await;
    running.stop().await;
    assert!(check(&role.db).await.warnings().is_empty());
    role.drop().await;
}

#[on_backends(postgres)]
async fn a_relay_refuses_policies_that_let_it_claim_or_settle_nothing(t: Payroll) {
    let role = granted_role(&t).await;
    write(&t, &["a"]).await;
    for policies in [
        &["FOR SELECT USING (true)"][..],
        &["FOR UPDATE USING (true)"],
        &["USING (false)"],
        &["TO pg_monitor USING (true)"],
        &["USING (current_user = 'service_role')"],
        &["USING (current_user IN (SELECT employee FROM payslip))"],
        &["USING (true)", "AS RESTRICTIVE USING (false)"],
        &["AS RESTRICTIVE USING (true)"],
    ] {
        protect(&t, "hare_outbox", policies).await;
        assert_hidden(flush(&direct(&role.db)).await, "hare_outbox");
    }
    let policies = ["FOR SELECT USING (true)", "FOR UPDATE USING (true)"];
    protect(&t, "hare_outbox", &policies).await;
    let deleting = direct(&role.db).retention(Retention::new().published(Duration::ZERO));
    assert_hidden(flush(&deleting).await, "hare_outbox");
    assert_eq!(flush(&direct(&role.db)).await.unwrap(), 1);
    assert_hidden(clean_up(&role.db).await, "hare_outbox");
    role.drop().await;
}

#[on_backends(postgres)]
async fn a_relay_notices_row_level_security_that_is_enabled_later(t: Payroll) {
    let role = granted_role(&t).await;
    let clock = TestClock::new();
    let relay = direct(&role.db).clock(clock.clone());
    flush(&relay).await.unwrap();
    protect(&t, "hare_outbox", &[]).await;
    clock.advance(MINUTE);
    assert_hidden(flush(&relay).await, "hare_outbox");
    role.drop().await;
}

#[on_backends(postgres)]
async fn a_cleanup_keeps_the_events_of_hidden_subscriptions(t: Payroll) {
    let role = granted_role(&t).await;
    write(&t, &["a"; 3]).await;
    dispatch_unserved(&t).await;
    for (table, some_rows) in [
        ("hare_subscription", "USING (name = 'search')"),
        ("hare_delivery", "USING (published_at IS NOT NULL)"),
    ] {
        for policies in [&[][..], &[some_rows]] {
            protect(&t, table, policies).await;
            let count = admin(&role.db);
            let count = count.cleanup_published(Duration::ZERO);
            assert_hidden(count.count().await, table);
            let fix = assert_hidden(clean_up(&role.db).await, table);
            t.execute(&fix).await;
            assert_eq!(clean_up(&role.db).await.unwrap(), 0);
            t.execute(&format!("DROP POLICY hare_{} ON {table}", role.name))
                .await;
        }
        protect(&t, table, &["USING (true)"]).await;
    }
    assert_eq!(t.count("hare_outbox").await, 3);
    role.drop().await;
}

#[on_backends(postgres)]
async fn a_direct_relay_takes_no_event_from_hidden_subscriptions(t: Payroll) {
    let role = granted_role(&t).await;
    for table in ["hare_subscription", "hare_delivery"] {
        protect(&t, table, &[]).await;
    }
    // The tables have never had a row, so they hide nothing.
    let relay = direct(&role.db);
    for _ in 0..2 {
        write(&t, &["a"]).await;
        assert_eq!(flush(&relay).await.unwrap(), 1);
    }
    admin(&t.db).create_subscription("search").await.unwrap();
    write(&t, &["a"]).await;
    assert_hidden(flush(&relay).await, "hare_subscription");
    assert_eq!(flush(&subscriber(&t.db, "search")).await.unwrap(), 1);
    role.drop().await;
}

#[on_backends(postgres)]
async fn no_event_is_dispatched_past_a_hidden_subscription(t: Payroll) {
    let role = granted_role(&t).await;
    let relay = subscriber(&role.db, "search");
    flush(&relay).await.unwrap();
    admin(&t.db).create_subscription("mail").await.unwrap();
    write(&t, &["a"]).await;
    for policies in [
        &[][..],
        &["USING (name = 'search')"],
        &["USING (outbox = 'hare_outbox' AND name = 'search')"],
        &["USING (outbox = 'billing_outbox')"],
    ] {
        protect(&t, "hare_subscription", policies).await;
        assert_hidden(flush(&relay).await, "hare_subscription");
    }
    assert_eq!(flush(&subscriber(&t.db, "mail")).await.unwrap(), 1);
    role.drop().await;
}

#[on_backends(postgres)]
async fn a_subscription_makes_no_dead_letter_of_a_hidden_event(t: Payroll) {
    let role = granted_role(&t).await;
    let relay = subscriber(&role.db, "unserved");
    flush(&relay).await.unwrap();
    write(&t, &["a"]).await;
    flush(&subscriber(&t.db, "search")).await.unwrap();
    for policies in [&[][..], &["USING (topic = 'b')"]] {
        protect(&t, "hare_outbox", policies).await;
        assert_hidden(flush(&relay).await, "hare_outbox");
    }
    protect(&t, "hare_outbox", &["USING (true)"]).await;
    assert_eq!(flush(&relay).await.unwrap(), 1);
    role.drop().await;
}

#[on_backends(postgres)]
async fn a_subscription_does_not_start_without_its_hidden_retained_events(t: Payroll) {
    let role = granted_role(&t).await;
    write(&t, &["a"]).await;
    flush(&subscriber(&t.db, "search")).await.unwrap();
    protect(&t, "hare_outbox", &[]).await;
    let subscription = Subscription::new("late", MemoryDelivery::new()).start_at(Start::Retained);
    let relay = OutboxRelay::with_subscriptions(role.db.clone()).subscribe(subscription);
    let fix = assert_hidden(flush(&relay).await, "hare_outbox");
    t.execute(&fix).await;
    assert_eq!(flush(&relay).await.unwrap(), 1);
    role.drop().await;
}

#[on_backends(postgres)]
async fn hidden_deliveries_and_rate_limits_fail_the_poll(t: Payroll) {
    let role = granted_role(&t).await;
    write(&t, &["a"]).await;
    dispatch_unserved(&t).await;
    let limited = || {
        let subscription = Subscription::new("unserved", MemoryDelivery::new());
        OutboxRelay::with_subscriptions(role.db.clone())
            .subscribe(subscription.rate_limit(100, MINUTE))
    };
    protect(&t, "hare_delivery", &[]).await;
    t.execute(&assert_hidden(flush(&limited()).await, "hare_delivery"))
        .await;
    protect(&t, "hare_rate_limit", &["FOR INSERT WITH CHECK (true)"]).await;
    let error = format!("{:?}", flush(&limited()).await.unwrap_err());
    assert!(error.contains("row-level security"), "{error}");
    role.drop().await;
}

#[on_backends(postgres)]
async fn a_relay_refuses_to_ignore_pauses_or_to_drop_failed_attempts(t: Payroll) {
    let role = granted_role(&t).await;
    let clock = TestClock::new();
    let running = direct(&role.db).clock(clock.clone());
    flush(&running).await.unwrap();
    for table in ["hare_attempt", "hare_operation"] {
        protect(&t, table, &[]).await;
        t.execute(&assert_hidden(flush(&direct(&role.db)).await, table))
            .await;
    }
    admin(&t.db).pause("a").await.unwrap();
    write(&t, &["a"]).await;
    assert_eq!(flush(&direct(&role.db)).await.unwrap(), 0);

    t.execute(&format!("DROP POLICY hare_{} ON hare_operation", role.name))
        .await;
    clock.advance(MINUTE);
    assert_hidden(flush(&running).await, "hare_operation");
    role.drop().await;
}

#[on_backends(postgres)]
async fn owners_and_exempt_roles_are_unaffected(t: Payroll) {
    let role = granted_role(&t).await;
    let name = &role.name;
    for table in TABLES {
        protect(&t, table, &[]).await;
    }
    let on_all = |sql: &str| {
        TABLES
            .map(|table| sql.replace("TABLE_NAME", table))
            .join(";")
    };
    let policy = format!("CREATE POLICY by_name ON TABLE_NAME USING (current_user = '{name}')");
    for (id, setup) in (1..).zip([
        format!("ALTER ROLE {name} BYPASSRLS"),
        format!("ALTER ROLE {name} NOBYPASSRLS; {}", on_all(&policy)),
        on_all(&format!(
            "DROP POLICY by_name ON TABLE_NAME; ALTER TABLE TABLE_NAME OWNER TO {name}"
        )),
    ]) {
        t.execute(&setup).await;
        pay(&role.db, id).await;
        assert_eq!(flush(&subscriber(&role.db, "search")).await.unwrap(), 1);
        assert_eq!(clean_up(&role.db).await.unwrap(), 1);
        let report = check(&role.db).await;
        assert!(!report.to_string().contains("row-level"), "{report}");
    }
    t.execute("ALTER TABLE hare_outbox FORCE ROW LEVEL SECURITY")
        .await;
    assert_hidden(flush(&subscriber(&role.db, "search")).await, "hare_outbox");
    role.drop().await;
}

#[on_backends(postgres)]
async fn one_relay_per_tenant_keeps_working(t: Payroll) {
    let tenants = [granted_role(&t).await, granted_role(&t).await];
    let topics = tenants.each_ref().map(|tenant| tenant.name.as_str());
    protect(&t, "hare_outbox", &["USING (topic = current_user)"]).await;
    write(&t, &topics).await;
    for tenant in &tenants {
        assert_eq!(flush(&direct(&tenant.db)).await.unwrap(), 1);
        assert_eq!(clean_up(&tenant.db).await.unwrap(), 1);
        let report = check(&tenant.db).await;
        assert!(report.warnings().is_empty(), "{report}");
        assert!(report.notes().concat().contains("row-level"), "{report}");
    }

    protect(&t, "hare_subscription", &["USING (name = current_user)"]).await;
    protect(&t, "hare_delivery", &["USING (topic = current_user)"]).await;
    write(&t, &topics).await;
    for tenant in &tenants {
        let relay = subscriber(&tenant.db, &tenant.name);
        let error = flush(&relay).await.unwrap_err().to_string();
        assert!(error.contains("Finding::HiddenSubscription"), "{error}");
        let relay = relay.accept(Finding::HiddenSubscription);
        assert_eq!(flush(&relay).await.unwrap(), 1);
        assert_eq!(clean_up(&tenant.db).await.unwrap(), 1);
    }

    // The tenant sees an event that a hidden subscription still needs.
    write(&t, &topics[..1]).await;
    dispatch_unserved(&t).await;
    let relay = subscriber(&tenants[0].db, topics[0]).accept(Finding::HiddenSubscription);
    assert_eq!(flush(&relay).await.unwrap(), 1);
    assert_hidden(clean_up(&tenants[0].db).await, "hare_subscription");
    assert_eq!(t.count("hare_outbox").await, 1);
    for tenant in tenants {
        tenant.drop().await;
    }
}

#[on_backends(postgres)]
async fn a_running_relay_notices_a_policy_that_can_hide_a_subscription(t: Payroll) {
    let tenant = granted_role(&t).await;
    protect(&t, "hare_outbox", &["USING (topic = current_user)"]).await;
    let clock = TestClock::new();
    let relay = subscriber(&tenant.db, &tenant.name).clock(clock.clone());
    flush(&relay).await.unwrap();
    protect(&t, "hare_subscription", &["USING (name = current_user)"]).await;
    clock.advance(MINUTE);
    let result = flush(&relay).await;
    tenant.drop().await;
    let error = result.unwrap_err().to_string();
    assert!(error.contains("a subscription loses events"), "{error}");
}

#[on_backends(postgres)]
async fn a_tenants_relay_does_not_end_a_copy_whose_events_it_cannot_see(t: Payroll) {
    let reminder = OutboxMessage::new("other.reminder", &1).unwrap();
    enqueue(&t.db, reminder.delay(60 * MINUTE)).await.unwrap();
    let owner = admin(&t.db);
    let creation = owner.create_subscription("first").topics(["none"]);
    creation.await.unwrap();
    t.execute("ALTER TABLE hare_delivery ADD CONSTRAINT no_copy CHECK (false)")
        .await;
    owner.create_subscription("shared").await.unwrap_err();
    t.execute("ALTER TABLE hare_delivery DROP CONSTRAINT no_copy")
        .await;

    let tenant = granted_role(&t).await;
    protect(&t, "hare_outbox", &["USING (topic = current_user)"]).await;
    protect(&t, "hare_delivery", &["USING (topic = current_user)"]).await;
    assert_hidden(
        flush(&subscriber(&tenant.db, "shared")).await,
        "hare_outbox",
    );
    flush(&subscriber(&t.db, "shared")).await.unwrap();
    assert_eq!(t.count("hare_delivery").await, 1);
    tenant.drop().await;
}

#[on_backends(postgres)]
async fn the_manuals_tenant_policies_let_tenants_share_a_subscription(t: Payroll) {
    let page = include_str!("../../../docs/internals/databases.md");
    let (_, section) = page.split_once("### One relay per tenant").unwrap();
    let policies = section.split("```").nth(1).unwrap();
    for table in ["hare_outbox", "hare_delivery", "hare_subscription"] {
        protect(&t, table, &[]).await;
    }
    t.execute(policies.strip_prefix("sql").unwrap()).await;
    let tenants = [granted_role(&t).await, granted_role(&t).await];
    for tenant in &tenants {
        write(&t, &[&format!("{}.paid", tenant.name)]).await;
    }
    for tenant in tenants {
        assert_eq!(flush(&subscriber(&tenant.db, "mail")).await.unwrap(), 1);
        let report = admin(&tenant.db).check().await.unwrap();
        assert!(report.problems().is_empty(), "{report}");
        assert!(report.warnings().is_empty(), "{report}");
        assert_eq!(clean_up(&tenant.db).await.unwrap(), 1);
        assert_hidden(admin(&tenant.db).switch_back().await, "hare_outbox");
        tenant.drop().await;
    }
}

#[on_backends(postgres)]
async fn subscriptions_can_be_divided_by_outbox(t: Payroll) {
    let role = granted_role(&t).await;
    let of_outbox = "USING (outbox LIKE 'hare_outbox%')";
    let of_subscription = "USING (subscription_id IN (SELECT id FROM hare_subscription))";
    protect(&t, "hare_subscription", &[of_outbox]).await;
    protect(&t, "hare_delivery", &[of_subscription]).await;
    write(&t, &["a"]).await;
    assert_eq!(flush(&subscriber(&role.db, "search")).await.unwrap(), 1);
    assert_eq!(clean_up(&role.db).await.unwrap(), 1);
    protect(&t, "hare_delivery", &["USING (published_at IS NOT NULL)"]).await;
    assert_hidden(clean_up(&role.db).await, "hare_delivery");
    role.drop().await;
}

#[on_backends(postgres)]
async fn a_policy_that_only_the_server_can_evaluate_stops_no_relay(t: Payroll) {
    let role = granted_role(&t).await;
    t.execute(
        "CREATE SCHEMA private; \
         CREATE FUNCTION private.is_relay() RETURNS boolean LANGUAGE sql AS 'SELECT true'",
    )
    .await;
    for policies in [
        &["USING (private.is_relay())"][..],
        &[
            "USING (true)",
            "USING (current_setting('app.role') = 'admin')",
        ],
    ] {
        for table in TABLES {
            protect(&t, table, policies).await;
        }
        write(&t, &["a"]).await;
        assert_eq!(flush(&subscriber(&role.db, "search")).await.unwrap(), 1);
        assert_eq!(clean_up(&role.db).await.unwrap(), 1);
    }
    role.drop().await;
}
