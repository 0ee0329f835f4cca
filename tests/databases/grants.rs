//! The grants of `docs/reference/privileges.md` are enough for their roles, and a missing table,
//! column or privilege is an error that names its fix.

use std::fmt::Debug;
use std::time::Duration;

use hare_seaorm::admin::{OutboxAdmin, Resend};
use hare_seaorm::handler::FailedEvent;
use hare_seaorm::outbox::{self, Cancellation, enqueue};
use hare_seaorm::relay::{DeadLetterFilter, Retention};
use hare_seaorm::testing::TestClock;
use hare_seaorm::{
    Error, LiveFeed, MemoryDelivery, OutboxMessage, OutboxRelay, Subscription, history,
};
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::bench::{is_for, message, relay, relay_with_clock, write};
use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::subscriptions::{HOUR, assert_error, empty_relay, flush, permanent};
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::prelude::Uuid;
use sea_orm::{ConnectionTrait, DatabaseConnection, Set, TransactionTrait};
use sea_orm_migration::SchemaManager;

mod loan {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "grants_loan")]
    #[hare(capture(app = "grants", payload = "before_and_after", history))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub reader: String,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

const SIDE_TABLES: [&str; 7] = [
    "hare_subscription",
    "hare_delivery",
    "hare_schedule",
    "hare_operation",
    "hare_attempt",
    "hare_horizon",
    "hare_rate_limit",
];

const SUBSCRIBER: [&str; 4] = [
    "subscriptions",
    "retention",
    "rate limits",
    "failure events",
];

/// Returns the manual's grants to `grantee` for `features`, one privilege each, such as
/// `SELECT ON hare_outbox`.
fn documented(t: &TestDb, grantee: &str, features: &[&str]) -> Vec<String> {
    let mut privileges = Vec::new();
    for line in include_str!("../../docs/reference/privileges.md").lines() {
        let Some((grant, comment)) = line.split_once(&format!(" TO {grantee};")) else {
            continue;
        };
        let is_selected = |purpose: &str| {
            features.contains(&purpose)
                || (purpose == "PostgreSQL" && t.backend == Backend::Postgres)
        };
        let purposes = comment.strip_prefix(" -- ");
        if purposes.is_none_or(|purposes| purposes.split(", ").any(is_selected)) {
            let (list, table) = grant["GRANT ".len()..].split_once(" ON ").unwrap();
            let table = table.replace("loan", "grants_loan");
            privileges.extend(list.split(", ").map(|it| format!("{it} ON {table}")));
        }
    }
    privileges
}

async fn role_with<'t>(t: &'t TestDb, privileges: &[String]) -> Role<'t> {
    let role = Role::new(t).await;
    role.grant_only(&Vec::from_iter(privileges.iter().map(String::as_str)))
        .await;
    role
}

async fn role<'t>(t: &'t TestDb, grantee: &str, features: &[&str]) -> Role<'t> {
    role_with(t, &documented(t, grantee, features)).await
}

/// Returns a relay that has all features of [`SUBSCRIBER`].
fn subscriber(db: &DatabaseConnection, mail: &MemoryDelivery) -> OutboxRelay {
    let on_failure = |_: FailedEvent| async { Ok::<_, std::io::Error>(()) };
    let mail = Subscription::new("mail", mail.clone()).topics(["grants.*", "later"]);
    empty_relay(db)
        .subscribe(mail.rate_limit(1_000, HOUR))
        .subscribe(Subscription::typed("failures", on_failure).failures_of(["mail"]))
        .retention(Retention::new().published(HOUR))
}

fn debounced(value: i32) -> OutboxMessage {
    let message = OutboxMessage::new("reindex", &value).unwrap();
    message.debounce("loan-1", HOUR, 2 * HOUR)
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_writer_works_with_its_grants(t: TestDb) {
    t.create_table(loan::Entity).await;
    let features = [
        "enqueue",
        "histories",
        "capture(history)",
        "schedule keys",
        "debouncing",
    ];
    let app = role(&t, "app", &features).await;
    let feed = LiveFeed::new(app.db.clone());
    drop(feed.listen().start().await.unwrap());

    let new = loan::ActiveModel {
        id: Set(1),
        reader: Set("ada".to_owned()),
    };
    let row = new.insert(&app.db).await.unwrap();
    row.delete(&app.db).await.unwrap();
    let history = history::of_id::<loan::Entity>(1, &app.db).await.unwrap();
    assert_eq!(history.changes.len(), 2);
    t.take_events().await;

    let reminder = message("reminder").delay(HOUR).schedule_key("a");
    enqueue(&app.db, reminder).await.unwrap();
    let cancellation = outbox::cancel(&app.db, "a").await.unwrap();
    assert_eq!(cancellation, Cancellation::Cancelled);

    // The next value of a debounce deletes one that has failed, with its attempts.
    enqueue(&app.db, debounced(1)).await.unwrap();
    let receiver = MemoryDelivery::new();
    let (relay, clock) = relay_with_clock(&t.db, receiver.clone());
    receiver.fail_next(1);
    clock.advance(3 * HOUR);
    assert_eq!(flush(&relay).await.failed, 1);
    enqueue(&app.db, debounced(2)).await.unwrap();
    assert_eq!(
        [t.count("hare_outbox").await, t.count("hare_attempt").await],
        [1, 0]
    );
    app.drop().await;
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_direct_relay_works_with_its_grants(t: TestDb) {
    for (features, remaining) in [(&[][..], 1), (&["retention"], 0)] {
        let role = role(&t, "relay", features).await;
        let receiver = MemoryDelivery::new();
        let (mut relay, clock) = relay_with_clock(&role.db, receiver.clone());
        if !features.is_empty() {
            relay = relay.retention(Retention::new().published(Duration::ZERO));
        }
        // A scheduled event with an ordering key may be a debounced value.
        let scheduled = message("mail").ordering_key("k").delay(HOUR);
        enqueue(&t.db, scheduled).await.unwrap();
        clock.advance(2 * HOUR);
        let admin = OutboxAdmin::new(t.db.clone());
        admin.pause("mail").await.unwrap();
        assert_eq!(flush(&relay).await.claimed, 0);
        admin.resume("mail").await.unwrap();

        receiver.fail_next(1);
        assert_eq!(flush(&relay).await.failed, 1);
        assert_eq!(t.count("hare_attempt").await, 1);
        clock.advance(HOUR);
        assert_eq!(flush(&relay).await.delivered, 1);
        assert_eq!(t.count("hare_attempt").await, remaining);
        assert_eq!(t.count("hare_horizon").await, 1 - remaining);
        let report = OutboxAdmin::new(role.db.clone()).check().await.unwrap();
        report.into_result().unwrap();
        t.take_events().await;
        t.execute("DELETE FROM hare_attempt").await;
        role.drop().await;
    }
}

#[on_backends(postgres, mariadb, mysql)]
async fn subscriptions_and_their_operator_work_with_their_grants(t: TestDb) {
    t.create_table(loan::Entity).await;
    let serving = role(&t, "relay", &SUBSCRIBER).await;
    let operator = role(&t, "operator", &["capture(history)"]).await;
    let (mail, clock) = (MemoryDelivery::new(), TestClock::new());
    let relay = subscriber(&serving.db, &mail).clock(clock.clone());
    relay.register_subscriptions().await.unwrap();
    let admin = OutboxAdmin::new(operator.db.clone()).operator("ada");
    let all = DeadLetterFilter::all();

    admin.pause("*").await.unwrap();
    let new = loan::ActiveModel {
        id: Set(1),
        reader: Set("secret".to_owned()),
    };
    new.insert(&t.db).await.unwrap();
    assert_eq!(flush(&relay).await.claimed, 0);
    admin.resume("*").await.unwrap();
    mail.fail_next(1);
    assert_eq!(flush(&relay).await.failed, 1);
    assert_eq!(admin.retrying().dead_letter(&all).await.unwrap(), 1);
    assert_eq!(flush(&relay).await.delivered, 1, "the failure event");
    assert_eq!(admin.retry_dead_letters(&all).await.unwrap(), 1);
    assert_eq!(flush(&relay).await.delivered, 1);

    let id = mail.take()[0].id;
    let selected = admin.subscription("mail").await.unwrap();
    assert_eq!(selected.resend(id).await.unwrap(), Resend::Queued);
    mail.fail_when(|_| Some(permanent()));
    assert_eq!(flush(&relay).await.dead_lettered, 1);
    assert_eq!(t.count("hare_outbox").await, 3, "with two failure events");
    let reads = documented(&t, "operator", &[]).into_iter();
    let reader = role_with(
        &t,
        &Vec::from_iter(reads.filter(|it| it.starts_with("SELECT"))),
    )
    .await;
    let reading = OutboxAdmin::new(reader.db.clone())
        .subscription("mail")
        .await
        .unwrap();
    assert_eq!(
        reading
            .show(id)
            .await
            .unwrap()
            .unwrap()
            .failed_attempts
            .len(),
        2
    );
    assert_eq!(reading.status().await.unwrap().total.dead_lettered, 1);
    assert_eq!(admin.dead_letters().remove(&all).await.unwrap(), 1);

    let history = history::of_id::<loan::Entity>(1, &t.db).await.unwrap();
    history::erase(&history.changes, &operator.db)
        .await
        .unwrap();
    assert!(!t.events().await[0].text.contains("secret"));
    assert_eq!(t.count("hare_attempt").await, 0);

    for key in ["a", "b"] {
        enqueue(&t.db, message("later").delay(HOUR).schedule_key(key))
            .await
            .unwrap();
    }
    flush(&relay).await;
    assert_eq!(
        admin.cancel_scheduled("a").await.unwrap(),
        Cancellation::Cancelled
    );
    admin.create_subscription("search").await.unwrap();
    admin.catch_up_subscription("search", ["*"]).await.unwrap();
    admin.remove_subscription("search").await.unwrap();
    admin.remove_subscription("mail").await.unwrap();

    // A cleanup runs the statements of the relay's retention.
    clock.advance(3 * HOUR);
    let cleaning = OutboxAdmin::new(serving.db.clone()).clock(clock);
    assert_eq!(cleaning.cleanup_published(HOUR).await.unwrap(), 4);
    assert_eq!(t.count("hare_schedule").await, 0);
    for role in [serving, operator, reader] {
        role.drop().await;
    }
}

/// Revokes each of `privileges` in turn. `run` must then fail with a `GRANT` that fixes it.
async fn assert_each_is_named(
    role: &Role<'_>,
    privileges: &[String],
    run: impl AsyncFn(&DatabaseConnection) -> Result<(), Error>,
) {
    for privilege in privileges {
        role.t
            .execute(&format!("REVOKE {privilege} FROM {}", role.name))
            .await;
        let error = run(&role.db).await.expect_err(privilege);
        assert!(matches!(error, Error::Config(_)), "{privilege}: {error}");
        let text = error.to_string();
        let (_, fix) = text.split_once("run GRANT ").expect(&text);
        let (keyword, table) = privilege.split_once(" ON ").unwrap();
        assert!(
            fix.starts_with(&format!("{keyword} ON ")) && fix.contains(table),
            "{text}"
        );
        role.t.execute(&format!("GRANT {fix}")).await;
    }
    run(&role.db).await.unwrap();
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_relay_names_each_missing_privilege(t: TestDb) {
    let mut privileges = documented(&t, "relay", &SUBSCRIBER);
    let role = role_with(&t, &privileges).await;
    privileges.retain(|privilege| !privilege.contains("SEQUENCE"));
    let register = async |db: &DatabaseConnection| {
        let relay = subscriber(db, &MemoryDelivery::new());
        relay.register_subscriptions().await
    };
    assert_each_is_named(&role, &privileges, register).await;

    role.grant_only(&["SELECT ON hare_outbox"]).await;
    assert_error(register(&role.db).await, &SIDE_TABLES);
    let report = OutboxAdmin::new(role.db.clone()).check().await.unwrap();
    assert_error(
        report.into_result(),
        &["GRANT UPDATE, DELETE ON", "hare_operation"],
    );
    role.drop().await;
}

#[on_backends(postgres, mariadb, mysql)]
async fn an_operator_is_told_each_missing_privilege(t: TestDb) {
    let mut privileges = documented(&t, "operator", &[]);
    let role = role_with(&t, &privileges).await;
    // Only a failure event needs it.
    privileges.retain(|privilege| privilege != "INSERT ON hare_outbox");
    let operate = async |db: &DatabaseConnection| {
        let admin = OutboxAdmin::new(db.clone());
        admin.show(Uuid::nil()).await?;
        admin.retry_waiting().await?;
        admin.cleanup_published(HOUR).await?;
        admin.cancel_scheduled("a").await?;
        admin.switch_back().await.map(drop)
    };
    assert_each_is_named(&role, &privileges, operate).await;
    role.drop().await;
}

#[on_backends(postgres, mariadb, mysql)]
async fn privileges_of_a_group_role_and_on_columns_count(t: TestDb) {
    let role = role_with(&t, &["SELECT ON hare_outbox".to_owned()]).await;
    let (user, group) = (&role.name, format!("{}_g", role.name));
    t.execute(&format!("CREATE ROLE {group}")).await;
    for privilege in documented(&t, "relay", &[]) {
        let privilege = privilege.replace(
            "INSERT ON hare_attempt",
            "INSERT (id, event_id, attempt, failed_at, relay, error) ON hare_attempt",
        );
        t.execute(&format!("GRANT {privilege} TO {group}")).await;
    }
    t.execute(&format!("GRANT {group} TO {user}")).await;
    if t.backend.is_mysql_family() {
        role.db
            .execute_unprepared(&format!("SET ROLE {group}"))
            .await
            .unwrap();
    }
    write(&t, "mail", None).await;
    let receiver = MemoryDelivery::new();
    receiver.fail_next(1);
    let outcome = relay(&role.db, receiver).flush(10).await;
    role.drop().await;
    if t.backend == Backend::Postgres {
        t.execute(&format!("DROP OWNED BY {group}")).await;
    }
    t.execute(&format!("DROP ROLE {group}")).await;
    assert_eq!(outcome.unwrap().failed, 1);
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_relay_whose_grant_is_revoked_does_not_ignore_pauses(t: TestDb) {
    let role = role(&t, "relay", &[]).await;
    let receiver = MemoryDelivery::new();
    let (relay, clock) = relay_with_clock(&role.db, receiver.clone());
    flush(&relay).await;
    t.execute(&format!(
        "REVOKE SELECT ON hare_operation FROM {}",
        role.name
    ))
    .await;
    write(&t, "mail", None).await;
    for _ in 0..2 {
        clock.advance(HOUR);
        let error = format!("{:?}", relay.flush(10).await.unwrap_err());
        assert!(error.contains("hare_operation"), "{error}");
    }
    assert!(receiver.events().is_empty());
    role.drop().await;
}

async fn register(t: &TestDb) -> Result<(), Error> {
    let relay = subscriber(&t.db, &MemoryDelivery::new());
    relay.register_subscriptions().await
}

#[track_caller]
fn assert_needs_migration<T: Debug>(result: Result<T, Error>, fault: &str) {
    assert!(matches!(result, Err(Error::Config(_))), "{result:?}");
    assert_error(result, &[fault, "recommended_migrations()"]);
}

#[on_every_backend]
async fn each_missing_table_is_named_with_the_migrations(t: TestDb) {
    for table in SIDE_TABLES {
        t.execute(&format!("ALTER TABLE {table} RENAME TO hidden"))
            .await;
        assert_needs_migration(register(&t).await, &format!("`{table}` is missing"));
        if t.backend.is_mysql_family() {
            assert_error(
                register(&t).await,
                &["no privilege on it: run GRANT SELECT"],
            );
        }
        t.execute(&format!("ALTER TABLE hidden RENAME TO {table}"))
            .await;
    }
    t.execute("ALTER TABLE hare_subscription DROP COLUMN pending_copy")
        .await;
    assert_needs_migration(
        register(&t).await,
        "`hare_subscription.pending_copy` is missing",
    );
}

#[on_backends(sqlite)]
async fn every_column_that_the_migrations_create_is_verified(t: TestDb) {
    let mut faults = Vec::new();
    for table in SIDE_TABLES {
        for row in t
            .rows(&format!("SELECT name FROM pragma_table_info('{table}')"))
            .await
        {
            let column: String = row.try_get("", "name").unwrap();
            t.execute(&format!(
                "ALTER TABLE {table} RENAME COLUMN {column} TO old_{column}"
            ))
            .await;
            faults.push(format!("`{table}.{column}`"));
        }
    }
    // No statement names this counter.
    faults.retain(|fault| fault != "`hare_schedule.id`");
    assert_error(
        register(&t).await,
        &Vec::from_iter(faults.iter().map(String::as_str)),
    );
}

#[on_backends(mariadb, mysql)]
async fn a_relay_refuses_a_column_that_cannot_hold_every_error(t: TestDb) {
    t.execute("ALTER TABLE hare_outbox MODIFY last_error text CHARACTER SET latin1")
        .await;
    let result = relay(&t.db, MemoryDelivery::new()).flush(10).await;
    assert_needs_migration(result, "`hare_outbox.last_error` is `latin1`");
    OutboxAdmin::new(t.db.clone()).status().await.unwrap();
}

#[on_backends(postgres)]
async fn an_outbox_needs_the_tables_of_subscriptions_in_its_own_schema(t: TestDb) {
    t.execute("CREATE SCHEMA shop; ALTER TABLE hare_outbox SET SCHEMA shop")
        .await;
    let qualified = OutboxAdmin::new(t.db.clone()).table("shop.hare_outbox");
    let fault = "`shop.hare_subscription` is missing";
    assert_error(qualified.status().await, &[fault, "`OutboxTable::upgrade`"]);
    let db = t.another_pool(1).await;
    db.execute_unprepared("SET search_path = shop, public")
        .await
        .unwrap();
    let unqualified = OutboxAdmin::new(db);
    assert_error(
        unqualified.status().await,
        &["`hare_subscription` is missing"],
    );

    let outbox = OutboxTable::new("hare_outbox").schema("shop");
    outbox.upgrade(&SchemaManager::new(&t.db)).await.unwrap();
    for admin in [qualified, unqualified] {
        admin.cleanup_published(HOUR).await.unwrap();
    }
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_handle_and_its_clones_verify_once_without_waiting_for_writers(t: TestDb) {
    let writer = t.db.begin().await.unwrap();
    enqueue(&writer, message("later").delay(HOUR).schedule_key("a"))
        .await
        .unwrap();
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    let admin = OutboxAdmin::new(db);
    for admin in [admin.clone(), admin.operator("ada")] {
        admin.cleanup_published(HOUR).await.unwrap();
        admin.status().await.unwrap();
    }
    let mut queries = statements.take_all();
    queries
        .retain(|sql| is_for(sql, "verifying tables and privileges") && !sql.contains("EXPLAIN"));
    assert_eq!(queries.len(), 1, "{queries:?}");
    writer.rollback().await.unwrap();
}
