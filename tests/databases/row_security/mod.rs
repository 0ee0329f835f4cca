//! Row-level security and grants on the library's tables, with roles like those of Supabase.

mod exposure;
mod public_roles;
mod readers;
mod relays;

use std::fmt::Debug;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::capture::Report;
use hare_seaorm::outbox::enqueue;
use hare_seaorm::{Error, MemoryDelivery, OutboxMessage, OutboxRelay, Subscription};
use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::{Backend, TestDb};
use sea_orm::{DatabaseConnection, Set};

mod payslip {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "payslip")]
    #[hare(capture(app = "payroll", payload = "before_and_after", history))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub employee: String,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

const TABLES: [&str; 11] = [
    "hare_outbox",
    "hare_history",
    "hare_subscription",
    "hare_delivery",
    "hare_operation",
    "hare_horizon",
    "hare_attempt",
    "hare_rate_limit",
    "hare_inbox",
    "hare_schedule",
    "hare_form",
];

/// A database with all of the library's tables, and `payslip`.
struct Payroll;

impl Payroll {
    async fn make(backend: Backend) -> TestDb {
        let t = TestDb::new(backend).await;
        t.create_table(payslip::Entity).await;
        t
    }
}

/// Returns a role that has every privilege on every table, and owns none.
async fn granted_role(t: &TestDb) -> Role<'_> {
    let role = Role::new(t).await;
    role.grant_only(&["ALL ON ALL TABLES IN SCHEMA public"])
        .await;
    role
}

/// Enables row-level security on `table`, and replaces its policies. Each of `policies` is the text
/// after the table's name in `CREATE POLICY`.
async fn protect(t: &TestDb, table: &str, policies: &[&str]) {
    let mut script = format!("ALTER TABLE {table} ENABLE ROW LEVEL SECURITY");
    for index in 0..3 {
        script += &format!("; DROP POLICY IF EXISTS policy_{index} ON {table}");
    }
    for (index, policy) in policies.iter().enumerate() {
        script += &format!("; CREATE POLICY policy_{index} ON {table} {policy}");
    }
    t.execute(&script).await;
}

async fn write(t: &TestDb, topics: &[&str]) {
    for topic in topics {
        let message = OutboxMessage::new(*topic, &1).unwrap();
        enqueue(&t.db, message).await.unwrap();
    }
}

async fn pay(db: &DatabaseConnection, id: i32) {
    let payslip = payslip::ActiveModel {
        id: Set(id),
        employee: Set("ada".to_owned()),
    };
    payslip.insert(db).await.unwrap();
}

fn direct(db: &DatabaseConnection) -> OutboxRelay {
    OutboxRelay::new(db.clone(), MemoryDelivery::new())
}

fn subscriber(db: &DatabaseConnection, name: &str) -> OutboxRelay {
    OutboxRelay::with_subscriptions(db.clone())
        .subscribe(Subscription::new(name, MemoryDelivery::new()))
}

fn admin(db: &DatabaseConnection) -> OutboxAdmin {
    OutboxAdmin::new(db.clone())
}

async fn flush(relay: &OutboxRelay) -> Result<usize, Error> {
    Ok(Box::pin(relay.flush(100)).await?.delivered)
}

async fn check(db: &DatabaseConnection) -> Report {
    let check = hare_seaorm::capture::check_only(db, |label| label == "payroll.Payslip");
    check.await.unwrap()
}

/// Asserts that `result` is an error that names row-level security on `table`, and returns the
/// statement that it recommends.
#[track_caller]
fn assert_hidden<T: Debug>(result: Result<T, Error>, table: &str) -> String {
    let error = result.unwrap_err().to_string();
    assert!(
        error.contains(&format!("row-level security on `{table}`")),
        "{error}"
    );
    statement_in(&error, "CREATE POLICY")
}

/// Returns the text in backticks that starts with `start`.
#[track_caller]
fn statement_in(message: &str, start: &str) -> String {
    let statement = message.split('`').find(|part| part.starts_with(start));
    statement.expect(message).to_owned()
}
