//! Setups that are normal, at least during a deploy, do not keep a relay from starting.

use futures_util::future::join_all;
use hare_seaorm::capture::triggers;
use hare_seaorm::{Connection, MemoryDelivery, OutboxRelay};
use hare_seaorm_tests::bench::{relay, write};
use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::subscriptions::{assert_error, flush, relay_for};
use hare_seaorm_tests::{Backend, TestDb, logs, on_backends, on_every_backend, within};
use sea_orm::DatabaseConnection;

use super::create_child;

/// Starts and stops a relay, and returns the warnings that it has logged.
async fn warnings(db: &DatabaseConnection) -> String {
    logs::listen();
    let relay = relay(db, MemoryDelivery::new());
    relay.start().await.unwrap().stop().await;
    let lines = logs::take_own("hare.check_warning").into_iter();
    lines.map(|line| line.fields["finding"].clone()).collect()
}

#[on_every_backend]
async fn entities_of_another_database_or_version_are_skipped(t: TestDb) {
    assert_eq!(warnings(&t.db).await, "");
    t.execute(
        "CREATE TABLE lion (name int); \
         CREATE TABLE tiger (id int PRIMARY KEY, cage_id int, stripes int)",
    )
    .await;
    let warnings = warnings(&t.db).await;
    for part in ["`lion` has no column `id`", "does not capture `stripes`"] {
        assert!(warnings.contains(part), "{warnings}");
    }
}

#[on_backends(sqlite)]
async fn the_foreign_key_of_a_newer_version_is_a_warning(t: TestDb) {
    t.execute(
        "CREATE TABLE keeper (id int PRIMARY KEY); \
         CREATE TABLE lion (id int PRIMARY KEY, cage_id int, \
           keeper_id int REFERENCES keeper ON DELETE CASCADE)",
    )
    .await;
    assert!(
        warnings(&t.db)
            .await
            .contains("`keeper` (ON DELETE CASCADE")
    );
}

#[on_backends(sqlite)]
async fn a_missing_column_hides_no_problem_of_its_entity(t: TestDb) {
    t.execute("CREATE TABLE lion (id int, zoo int, PRIMARY KEY (id, zoo))")
        .await;
    let started = relay(&t.db, MemoryDelivery::new()).start().await;
    assert_error(started, &["[Finding::PartialKey]"]);
}

#[on_backends(postgres)]
async fn triggers_stop_a_relay_only_if_they_are_broken(t: TestDb) {
    create_child(&t, "owl").await;
    let before = warnings(&t.db).await;
    assert!(
        before.contains("are not installed") && before.contains("`cage`"),
        "{before}"
    );

    let install = triggers::install().only(|label| label == "zoo.Owl");
    install.run(&t.db).await.unwrap();
    assert_eq!(warnings(&t.db).await, "");

    t.execute("ALTER TABLE owl ALTER cage_id TYPE bigint").await;
    let stale = warnings(&t.db).await;
    assert!(stale.contains("are stale"), "{stale}");

    t.execute("ALTER TABLE owl DISABLE TRIGGER USER").await;
    let started = relay(&t.db, MemoryDelivery::new()).start().await;
    assert_error(started, &["[Finding::BrokenTriggers]", "are disabled"]);
}

#[on_backends(postgres, mariadb, mysql)]
async fn the_kind_of_pool_does_not_matter_if_its_role_cannot_write(t: TestDb) {
    create_child(&t, "lion").await;
    let role = Role::new(&t).await;
    let tables = "outbox subscription delivery operation attempt horizon schedule".split(' ');
    let mut grants =
        Vec::from_iter(tables.map(|name| format!("SELECT, INSERT, UPDATE, DELETE ON hare_{name}")));
    // A relay needs these for a backfill.
    grants.push("SELECT, UPDATE ON lion".to_owned());
    role.grant_only(&Vec::from_iter(grants.iter().map(String::as_str)))
        .await;
    write(&t, "mail", None).await;
    let narrow = relay(&role.db, MemoryDelivery::new());
    assert_eq!(flush(&narrow).await.delivered, 1);

    t.execute(&format!("GRANT INSERT ON lion TO {}", role.name))
        .await;
    let writer = relay(&role.db, MemoryDelivery::new());
    match t.backend {
        Backend::Postgres => assert_error(writer.start().await, &["UncapturedParent"]),
        _ if role.sees_key_actions().await => assert_error(writer.start().await, &["HiddenParent"]),
        _ => assert!(warnings(&role.db).await.contains("grant `REFERENCES`")),
    }
    role.drop().await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_previous_deploys_direct_relay_can_restart_after_the_switch(t: TestDb) {
    let (subscribed, [mail]) = relay_for(&t.db, ["mail"]);
    subscribed.register_subscriptions().await.unwrap();
    let direct = relay(&t.db, MemoryDelivery::new());
    direct.start().await.unwrap().stop().await;
    write(&t, "mail", None).await;
    flush(&subscribed).await;
    assert_eq!(mail.events().len(), 1);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn many_relays_start_at_once_on_one_pool(t: TestDb) {
    create_child(&t, "lion").await;
    let (db, receiver) = (Connection::new(t.db.clone()), MemoryDelivery::new());
    let relays = Vec::from_iter((0..200).map(|tenant| {
        OutboxRelay::new(&db, receiver.clone()).topics([format!("tenant-{tenant}.*")])
    }));
    write(&t, "tenant-7.paid", None).await;
    let running = join_all(relays.iter().map(OutboxRelay::start)).await;
    let running = Vec::from_iter(running.into_iter().map(Result::unwrap));
    within(receiver.wait_for(1)).await;
    join_all(running.iter().map(|relay| relay.stop())).await;
}
