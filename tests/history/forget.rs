//! Retention and erasure of history.

use std::sync::Once;
use std::time::Duration;

use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::history;
use hare_seaorm::{Error, MemoryDelivery, OutboxRelay};
use hare_seaorm_tests::subscriptions::admin;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::{ConnectionTrait, Database, DatabaseConnection, IntoActiveModel, Set};

use crate::library::*;

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn erasing_removes_the_values_and_keeps_the_metadata(t: Library) {
    let ada = in_request("one", add_author(&t, "Ada")).await;
    let bob = add_author(&t, "Bob").await;
    let renamed = author::ActiveModel {
        name: Set("Ada L.".to_owned()),
        ..ada.clone().into_active_model()
    };
    renamed
        .update(&t.db)
        .await
        .unwrap()
        .delete(&t.db)
        .await
        .unwrap();
    let original = history::of(&ada, &t.db).await.unwrap().changes;
    history::erase(&original, &t.db).await.unwrap();

    let payloads = t.rows("SELECT payload FROM hare_history").await;
    let payloads: Vec<String> = payloads
        .iter()
        .map(|row| {
            row.try_get_by_index::<hare_seaorm::json::JsonText>(0)
                .unwrap()
                .into_string()
        })
        .collect();
    assert!(
        payloads.len() == 4 && !payloads.concat().contains("Ada"),
        "{payloads:?}"
    );
    let history = history::of(&ada, &t.db).await.unwrap();
    let metadata = |changes: &[history::Change]| {
        changes
            .iter()
            .map(|change| (change.operation, change.occurred_at, change.changed.clone()))
            .collect::<Vec<_>>()
    };
    assert_eq!(metadata(&history.changes), metadata(&original));
    assert_eq!(
        history.changes[0]
            .header::<String>("request")
            .unwrap()
            .as_deref(),
        Some("one")
    );
    assert!(matches!(
        history.at(original[0].occurred_at),
        Err(Error::Unsupported { .. })
    ));
    let reason = history::undo(&history.changes, &t.db)
        .await
        .unwrap_err()
        .to_string();
    assert!(reason.contains("erased"), "{reason}");
    // Other rows are unaffected.
    assert!(
        history::of(&bob, &t.db).await.unwrap().changes[0]
            .after
            .is_some()
    );
    history::erase(&original, &t.db).await.unwrap();
    history::erase(&[], &t.db).await.unwrap();
}

#[on_every_backend]
async fn an_event_is_delivered_before_it_is_erased(t: Library) {
    let loans = [("a", "Ada"), ("b", "Bob")].map(|(status, reader)| loan::ActiveModel {
        status: Set(status.to_owned()),
        reader: Set(Some(reader.to_owned())),
        ..Default::default()
    });
    for loan in loans {
        in_request("one", loan.insert(&t.db)).await.unwrap();
    }
    let changes = history::with_header("request", "one", &t.db).await.unwrap();
    let refused = history::erase(&changes, &t.db).await.unwrap_err();
    assert!(
        refused.to_string().contains("not delivered yet"),
        "{refused}"
    );
    let receiver = MemoryDelivery::new();
    receiver.fail_next_with(DeliveryError::failed("nobody is called Ada"));
    let relay = OutboxRelay::new(t.db.clone(), receiver.clone());
    relay.flush(10).await.unwrap();
    assert_eq!(
        (
            admin(&t).retry_waiting().await.unwrap(),
            t.count("hare_attempt").await
        ),
        (1, 1)
    );
    relay.flush(10).await.unwrap();
    assert!(
        receiver
            .events()
            .iter()
            .all(|event| event.payload.as_str().contains("status"))
    );
    history::erase(&changes, &t.db).await.unwrap();
    let erased = history::with_header("request", "one", &t.db).await.unwrap();
    assert!(erased.len() == 2 && erased.iter().all(|change| change.after.is_none()));
    assert_eq!(
        t.count("hare_attempt").await + t.count("hare_outbox WHERE last_error IS NOT NULL").await,
        0
    );
}

#[on_every_backend]
async fn cleanup_deletes_events_older_than_the_retention(t: Library) {
    const DAY: Duration = Duration::from_hours(24);
    let shelf = add_shelf(&t.db, "cellar").await;
    let days_ago = |days: u32| match t.backend {
        Backend::Postgres => format!("now() - interval '{days} days'"),
        Backend::MariaDb | Backend::MySql => format!("UTC_TIMESTAMP(6) - INTERVAL {days} DAY"),
        Backend::Sqlite => format!("strftime('%Y-%m-%d %H:%M:%f000+00:00', 'now', '-{days} days')"),
    };
    let id = |row: u32| match t.backend {
        Backend::Postgres => format!("'00000000-0000-0000-0000-{row:012}'"),
        _ => format!("X'{row:032}'"),
    };
    // More rows than one batch holds. One of them is newer than its neighbours in the sequence.
    let rows: Vec<String> = (0..2500)
        .map(|row| {
            format!(
                "({}, 't', '{{}}', '{{}}', {})",
                id(row),
                days_ago(if row == 7 { 1 } else { 3 })
            )
        })
        .collect();
    t.execute(&format!(
        "INSERT INTO hare_history (id, topic, payload, headers, created_at) VALUES {}",
        rows.join(", ")
    ))
    .await;
    t.execute(&format!(
        "UPDATE hare_history SET created_at = {} WHERE sequence = 1",
        days_ago(9)
    ))
    .await;
    add_shelf(&t.db, "attic").await;

    assert_eq!(history::cleanup(10 * DAY, &t.db).await.unwrap(), 0);
    assert_eq!(history::cleanup(2 * DAY, &t.db).await.unwrap(), 2500);
    assert_eq!(history::cleanup(2 * DAY, &t.db).await.unwrap(), 0);
    assert_eq!(
        (
            t.count("hare_history").await,
            history::of(&shelf, &t.db).await.unwrap().changes.len()
        ),
        (2, 0)
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn erasing_spares_another_event_that_reuses_the_sequence(t: Library) {
    let ada = add_author(&t, "Ada").await;
    let lost = history::of(&ada, &t.db).await.unwrap().changes;
    let bob = add_author(&t, "Bob").await;
    t.execute("DELETE FROM hare_history WHERE sequence = 1")
        .await;
    t.execute("UPDATE hare_history SET sequence = 1").await;
    history::erase(&lost, &t.db).await.unwrap();
    assert!(
        history::of(&bob, &t.db).await.unwrap().changes[0]
            .after
            .is_some()
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_failover_in_the_middle_of_erasing_or_cleaning_up_spares_new_events(t: Library) {
    let ada = add_author(&t, "Ada").await;
    let changes = history::of(&ada, &t.db).await.unwrap().changes;
    let id = if t.backend == Backend::Postgres {
        format!("'{:032}'", 7)
    } else {
        format!("X'{:032}'", 7)
    };
    let db = pool_with_failover(&t, format!("UPDATE hare_history SET id = {id}")).await;
    history::erase(&changes, &db).await.unwrap();
    assert!(
        history::of(&ada, &t.db).await.unwrap().changes[0]
            .after
            .is_some()
    );

    t.execute("UPDATE hare_history SET created_at = '2001-01-01 00:00:00'")
        .await;
    let db = pool_with_failover(
        &t,
        "UPDATE hare_history SET created_at = '2999-01-01 00:00:00'".to_owned(),
    )
    .await;
    assert_eq!(
        history::cleanup(Duration::from_secs(60), &db)
            .await
            .unwrap(),
        0
    );
}

/// Returns a pool after whose first statement another session runs `sql`.
async fn pool_with_failover(t: &TestDb, sql: String) -> DatabaseConnection {
    let mut db = t.another_pool(1).await;
    let (url, once) = (t.url.clone(), Once::new());
    db.set_metric_callback(move |_| {
        let failover = || {
            tokio::runtime::Runtime::new().unwrap().block_on(async {
                let other = Database::connect(&url).await.unwrap();
                other.execute_unprepared(&sql).await.unwrap();
                other.close().await.unwrap();
            });
        };
        once.call_once(|| std::thread::scope(|scope| scope.spawn(failover).join().unwrap()));
    });
    db
}
