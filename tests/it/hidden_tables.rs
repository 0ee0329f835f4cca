//! A longer `search_path` on PostgreSQL, which makes new tables hide those that are in use.

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::{MemoryDelivery, OutboxRelay, Subscription};
use hare_seaorm_migration::install;
use hare_seaorm_tests::bench::{relay, write};
use hare_seaorm_tests::{Empty, TestDb, logs, on_backends, unique_name};
use sea_orm::{ConnectOptions, Database, DatabaseConnection};

/// Installs the tables in a new schema that precedes `public`. Returns its name and its pool.
async fn install_in_front(t: &TestDb) -> (String, DatabaseConnection) {
    let schema = unique_name();
    t.execute(&format!("CREATE SCHEMA {schema}")).await;
    let mut options = ConnectOptions::new(t.url.clone());
    options
        .max_connections(2)
        .set_schema_search_path(format!("{schema},public"));
    let db = Database::connect(options).await.unwrap();
    install(&db).await.unwrap();
    (schema, db)
}

/// Returns the warnings of `check` about the tables in `public`.
async fn check_warnings(db: &DatabaseConnection) -> String {
    let report = OutboxAdmin::new(db.clone()).check().await.unwrap();
    assert_eq!(report.problems(), [""; 0]);
    let mut warnings = report.warnings().to_vec();
    warnings.retain(|warning| warning.contains("`public."));
    warnings.concat()
}

#[on_backends(postgres)]
async fn a_second_outbox_that_hides_pending_events_is_reported(t: Empty) {
    logs::listen();
    install(&t.db).await.unwrap();
    for _ in 0..3 {
        write(&t, "mail", None).await;
    }
    let (schema, db) = install_in_front(&t).await;
    let both = format!("`{schema}.hare_outbox` hides `public.hare_outbox`");
    let warnings = check_warnings(&db).await;
    assert!(warnings.contains(&both), "{warnings}");
    let running = relay(&db, MemoryDelivery::new()).start().await.unwrap();
    logs::named("hare.check_warning", &both).await;
    running.stop().await;
}

#[on_backends(postgres)]
async fn hidden_events_of_a_subscription_are_reported(t: Empty) {
    install(&t.db).await.unwrap();
    let subscribed = OutboxRelay::with_subscriptions(t.db.clone())
        .subscribe(Subscription::new("mail", MemoryDelivery::new()));
    subscribed.register_subscriptions().await.unwrap();
    write(&t, "mail", None).await;
    subscribed.flush(10).await.unwrap();
    t.execute("UPDATE hare_delivery SET published_at = NULL, lease_until = NULL")
        .await;

    let (schema, db) = install_in_front(&t).await;
    let both = format!("`{schema}.hare_delivery` hides `public.hare_delivery`");
    let warnings = check_warnings(&db).await;
    assert!(warnings.contains(&both), "{warnings}");
}

#[on_backends(postgres)]
async fn a_tenant_gets_no_warning_about_an_unused_or_served_outbox(t: Empty) {
    install(&t.db).await.unwrap();
    let (_, db) = install_in_front(&t).await;
    assert_eq!(check_warnings(&db).await, "");

    write(&t, "mail", None).await;
    relay(&t.db, MemoryDelivery::new()).flush(10).await.unwrap();
    write(&t, "mail", None).await;
    assert_eq!(check_warnings(&db).await, "");
}
