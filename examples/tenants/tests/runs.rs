//! Runs the example, and tests its tenant management on SQLite and PostgreSQL.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::process::Command;
use std::sync::Arc;

use hare_seaorm::{CallableDelivery, Connection, MemoryDelivery, OutboxMessage, outbox};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Backend, Empty, TestDb, on_backends, within};
use sea_orm::EntityTrait;
use tempfile::TempDir;
use tenants::{Budget, Share, Storage, TenantError, Tenants};
use tokio::sync::Notify;

/// Returns an empty set of tenants, with 1,000 bytes of memory per connection, and the directory
/// for their SQLite files.
fn no_tenants(t: &TestDb, connections: u32) -> (Tenants, TempDir) {
    let directory = tempfile::tempdir().unwrap();
    let storage = match t.backend {
        Backend::Postgres => Storage::PostgresSchemas(t.url.clone()),
        _ => Storage::SqliteFiles(directory.path().to_owned()),
    };
    let budget = Budget {
        connections,
        memory_bytes: 1_000 * connections as usize,
    };
    (Tenants::new(storage, budget), directory)
}

/// Enqueues an event whose ordering key and idempotency key are the same for every tenant.
async fn enqueue(db: &Connection, payload: &str) {
    let message = OutboxMessage::new("order.placed", payload)
        .unwrap()
        .ordering_key("order-1")
        .idempotency_key("order-1");
    assert!(outbox::enqueue(db, message).await.unwrap().is_new);
}

fn payloads(events: &[outbox::Model]) -> Vec<&str> {
    events.iter().map(|event| event.payload.as_str()).collect()
}

#[on_backends(postgres, sqlite)]
async fn the_example_runs(t: Empty) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tenants"));
    // A tenant takes 3 of the 8 connections, plus a spare one on PostgreSQL.
    let (needed, one_added, two_added) = if t.backend == Backend::Postgres {
        command.env("DATABASE_URL", &t.url);
        (4, 4, 0)
    } else {
        command.env_remove("DATABASE_URL");
        (3, 5, 2)
    };
    let output = command.output().unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let expected = format!(
        "added acme; free connections: {one_added}\n\
             acme received tenant.welcomed \"acme\"\n\
             added globex; free connections: {two_added}\n\
             globex received tenant.welcomed \"globex\"\n\
             cannot add tenant `initech`: it needs {needed} connections, but the budget has \
             {two_added} left; remove a tenant, use a smaller pool or raise the budget\n\
             removed acme; free connections: {one_added}\n\
             added initech; free connections: {two_added}\n\
             initech received tenant.welcomed \"initech\"\n"
    );
    assert_eq!(String::from_utf8(output.stdout).unwrap(), expected);
}

#[on_backends(postgres, sqlite)]
async fn each_tenant_stores_and_receives_only_its_own_events(t: Empty) {
    let (mut tenants, _directory) = no_tenants(&t, 6);
    let mut added = Vec::new();
    for name in ["acme", "globex"] {
        let delivery = MemoryDelivery::new();
        let db = tenants.add(name, 2, delivery.clone()).await.unwrap();
        added.push((name, db, delivery));
    }
    for (name, db, _) in &added {
        enqueue(db, name).await;
    }
    for (name, db, delivery) in &added {
        within(delivery.wait_for(1)).await;
        let stored = outbox::Entity::find().all(db).await.unwrap();
        assert_eq!(payloads(&stored), [format!("\"{name}\"")]);
    }
    tenants.shutdown().await.unwrap();
    for (name, db, delivery) in &added {
        assert_eq!(payloads(&delivery.take()), [format!("\"{name}\"")]);
        assert!(db.ping().await.is_err(), "the pool of {name} is still open");
    }
}

#[on_backends(postgres, sqlite)]
async fn a_tenant_fits_the_budget_only_after_another_is_removed(t: Empty) {
    let connections = if t.backend == Backend::Postgres { 3 } else { 2 };
    // One connection short of two tenants. On PostgreSQL, only the spare one does not fit.
    let (mut tenants, _directory) = no_tenants(&t, 2 * connections - 1);
    let acme = tenants.add("acme", 2, MemoryDelivery::new()).await.unwrap();
    let share = Share {
        connections,
        memory_bytes: 1_000 * connections as usize,
    };
    assert_eq!(tenants.share("acme"), Some(share));

    let error = tenants
        .add("globex", 2, MemoryDelivery::new())
        .await
        .unwrap_err();
    let TenantError::OverBudget { needed, free, .. } = error else {
        panic!("{error:?}");
    };
    assert_eq!((needed, free), (connections, connections - 1));
    assert_eq!(tenants.free_connections(), free);

    let sessions = "pg_stat_activity WHERE datname = current_database() \
                        AND application_name = 'tenant_acme'";
    if t.backend == Backend::Postgres {
        assert!((1..=3).contains(&t.count(sessions).await));
    }
    tenants.remove("acme").await.unwrap();
    assert!(acme.ping().await.is_err(), "the pool is still open");
    if t.backend == Backend::Postgres {
        eventually(async || t.count(sessions).await == 0).await;
    }
    assert_eq!(tenants.free_connections(), 2 * connections - 1);
    tenants
        .add("globex", 2, MemoryDelivery::new())
        .await
        .unwrap();
    tenants.shutdown().await.unwrap();
}

#[on_backends(postgres, sqlite)]
async fn removing_a_tenant_records_its_delivery_in_flight(t: Empty) {
    let (mut tenants, _directory) = no_tenants(&t, 3);
    let started = Arc::new(Notify::new());
    let may_finish = Arc::new(Notify::new());
    let signals = (Arc::clone(&started), Arc::clone(&may_finish));
    let delivery = CallableDelivery::new(move |_: outbox::Model| {
        let (started, may_finish) = signals.clone();
        async move {
            started.notify_one();
            may_finish.notified().await;
            Ok::<_, std::io::Error>(())
        }
    });
    let db = tenants.add("acme", 2, delivery).await.unwrap();
    enqueue(&db, "acme").await;
    within(started.notified()).await;

    // `join!` polls the removal first, so the relay is stopping when the send finishes.
    let (removed, ()) = tokio::join!(tenants.remove("acme"), async { may_finish.notify_one() });
    removed.unwrap();

    let second_delivery = MemoryDelivery::new();
    let db = tenants
        .add("acme", 2, second_delivery.clone())
        .await
        .unwrap();
    let event = outbox::Entity::find().one(&db).await.unwrap().unwrap();
    assert!(event.published_at.is_some());
    tenants.shutdown().await.unwrap();
    assert!(second_delivery.take().is_empty());
}

#[on_backends(sqlite)]
async fn invalid_requests_reserve_nothing(t: Empty) {
    let (mut tenants, _directory) = no_tenants(&t, 6);
    tenants.add("acme", 2, MemoryDelivery::new()).await.unwrap();
    let free = tenants.free_connections();

    let too_long = "a".repeat(57);
    for name in ["", "Acme", "two words", "a/b", too_long.as_str()] {
        let result = tenants.add(name, 2, MemoryDelivery::new()).await;
        assert!(matches!(result, Err(TenantError::InvalidName(_))), "{name}");
    }
    let result = tenants.add("globex", 0, MemoryDelivery::new()).await;
    assert!(matches!(result, Err(TenantError::EmptyPool(_))));
    let result = tenants.add("acme", 2, MemoryDelivery::new()).await;
    assert!(matches!(result, Err(TenantError::AlreadyRunning(_))));
    let result = tenants.remove("globex").await;
    assert!(matches!(result, Err(TenantError::NotRunning(_))));

    assert_eq!(tenants.free_connections(), free);
    tenants.shutdown().await.unwrap();
}
