//! The check reports if the library's tables undermine row-level security on an entity.

use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::ConnectionTrait;

use super::{Payroll, TABLES, check, granted_role, pay, protect, statement_in};

/// Returns the statements that the check recommends.
async fn fixes(t: &TestDb) -> Vec<String> {
    let report = check(&t.db).await;
    let findings = report.problems().iter().chain(report.warnings());
    let fixes = Vec::from_iter(findings.map(|finding| statement_in(finding, "REVOKE")));
    // Only the privileges of a public role keep a relay from starting.
    let public = fixes.iter().filter(|fix| fix.contains("FROM PUBLIC"));
    assert_eq!(report.problems().len(), public.count(), "{report}");
    fixes
}

/// Runs the only statement that the check recommends, which must satisfy it.
async fn apply_fix(t: &TestDb) {
    let [fix] = &fixes(t).await[..] else {
        panic!("expected one warning: {}", check(&t.db).await);
    };
    t.execute(fix).await;
    assert_eq!(fixes(t).await, [""; 0]);
}

async fn can(role: &Role<'_>, sql: &str) -> bool {
    role.db.execute_unprepared(sql).await.is_ok()
}

const FORGE: &str = "INSERT INTO hare_outbox (id, topic, payload, headers) \
                     VALUES (gen_random_uuid(), 'payroll.forged', '{}', '{}')";

#[on_backends(postgres)]
async fn default_grants_are_reported_with_a_fix_that_works(t: Payroll) {
    let anon = granted_role(&t).await;
    assert_eq!(fixes(&t).await, [""; 0]);
    protect(&t, "payslip", &[]).await;
    assert!(can(&anon, FORGE).await);
    apply_fix(&t).await;
    assert!(!can(&anon, FORGE).await);
    for table in TABLES {
        assert!(!can(&anon, &format!("SELECT FROM {table}")).await);
    }

    let name = &anon.name;
    for grant in [
        "SELECT ON hare_history TO PUBLIC".to_owned(),
        format!("SELECT (payload) ON hare_outbox TO {name}"),
        format!("INSERT ON hare_outbox TO {name}"),
        format!("DELETE ON hare_subscription TO {name}"),
    ] {
        t.execute(&format!("GRANT {grant}")).await;
        apply_fix(&t).await;
    }
    anon.drop().await;
}

#[on_backends(postgres)]
async fn the_fix_keeps_captured_writes_working_for_a_restricted_writer(t: Payroll) {
    let user = granted_role(&t).await;
    protect(&t, "payslip", &["USING (employee = 'ada')"]).await;
    apply_fix(&t).await;
    pay(&user.db, 1).await;
    assert!(!can(&user, "SELECT FROM hare_outbox").await);
    user.drop().await;
}

#[on_backends(postgres)]
async fn a_privilege_from_a_group_is_revoked_from_the_group(t: Payroll) {
    let (group, member) = (Role::new(&t).await, Role::new(&t).await);
    group.grant_only(&["SELECT ON hare_outbox"]).await;
    member.grant_only(&["SELECT ON payslip", &group.name]).await;
    protect(&t, "payslip", &[]).await;
    apply_fix(&t).await;
    assert!(!can(&member, "SELECT FROM hare_outbox").await);
    member.drop().await;
    group.drop().await;
}

#[on_backends(postgres)]
async fn roles_that_gain_nothing_are_not_reported(t: Payroll) {
    let role = granted_role(&t).await;
    let name = &role.name;
    protect(&t, "payslip", &["FOR SELECT USING (true)", "USING (true)"]).await;
    assert_eq!(fixes(&t).await, [""; 0]);

    protect(&t, "payslip", &[]).await;
    // The application's own role may run the relay.
    assert!(check(&role.db).await.warnings().is_empty());
    t.execute(&format!("ALTER ROLE {name} BYPASSRLS")).await;
    assert_eq!(fixes(&t).await, [""; 0]);
    t.execute(&format!("ALTER ROLE {name} NOBYPASSRLS")).await;

    for table in TABLES {
        protect(&t, table, &[]).await;
    }
    assert_eq!(fixes(&t).await, [""; 0]);
    protect(&t, "hare_outbox", &["FOR SELECT USING (true)"]).await;
    assert_eq!(fixes(&t).await.len(), 1);

    // A relay's own role has no privilege on the entity.
    role.grant_only(&["ALL ON hare_outbox"]).await;
    assert_eq!(fixes(&t).await, [""; 0]);
    role.drop().await;
}

#[on_backends(postgres)]
async fn a_publicly_readable_entity_does_not_excuse_forged_events(t: Payroll) {
    let anon = granted_role(&t).await;
    protect(&t, "payslip", &["FOR SELECT USING (true)"]).await;
    apply_fix(&t).await;
    assert!(!can(&anon, FORGE).await);
    anon.drop().await;
}

#[on_backends(postgres)]
async fn a_role_without_privileges_on_the_entity_is_reported_for_its_default_grants(t: Payroll) {
    let anon = granted_role(&t).await;
    let name = &anon.name;
    protect(&t, "payslip", &[]).await;
    t.execute(&format!(
        "ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON TABLES TO {name}; \
         REVOKE ALL ON payslip FROM {name}"
    ))
    .await;
    apply_fix(&t).await;
    assert!(!can(&anon, FORGE).await);

    protect(&t, "hare_outbox", &[]).await;
    t.execute(&format!("GRANT ALL ON hare_outbox TO {name}"))
        .await;
    apply_fix(&t).await;
    assert!(!can(&anon, "TRUNCATE hare_outbox").await);
    anon.drop().await;
}
