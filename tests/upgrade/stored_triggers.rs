//! The capture triggers that `tests/released/src/life_cycle.rs` installed.

use hare_seaorm::capture::{ContextHeaders, check_only, triggers, with_context};
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::{ActiveModelTrait, ConnectionTrait, EntityTrait, QueryOrder, Set};

use crate::baseline::{Baseline, DumpsSince51837c5, DumpsSinceE72e732};
use crate::tables::{fine, fines_outbox};

/// Returns the operation and the writer of each event of a row.
async fn changes(t: &TestDb, id: i32) -> Vec<String> {
    let events = fines_outbox::Entity::find().order_by_asc(fines_outbox::Column::Sequence);
    let mut events = events.all(&t.db).await.unwrap();
    events.retain(|event| event.ordering_key == Some(format!("library.Fine:{id}")));
    let describe = |event: &fines_outbox::Model| {
        let operation = event.topic.trim_start_matches("library.fine.");
        if event.headers.as_str().contains(triggers::ORIGIN_HEADER) {
            format!("{operation} by trigger")
        } else {
            operation.to_owned()
        }
    };
    events.iter().map(describe).collect()
}

/// Changes a new row with generic writes, an inherent method and raw SQL.
async fn assert_one_event_per_write(t: &TestDb, id: i32) {
    let row = |cents| fine::ActiveModel {
        id: Set(id),
        cents: Set(cents),
    };
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    ActiveModelTrait::insert(row(1), txn.plain()).await.unwrap();
    ActiveModelTrait::delete(row(1), txn.plain()).await.unwrap();
    txn.commit().await.unwrap();
    row(2).insert(&t.db).await.unwrap();
    t.execute(&format!("UPDATE fine SET cents = 3 WHERE id = {id}"))
        .await;
    let expected = ["inserted", "deleted", "inserted", "updated by trigger"];
    assert_eq!(changes(t, id).await, expected);
}

/// Returns the number of warnings about stale triggers. There must be no problem.
async fn stale_warnings(t: &TestDb) -> usize {
    let report = check_only(&t.db, |label| label == "library.Fine").await;
    let report = report.unwrap();
    assert_eq!(report.problems(), [""; 0]);
    report.warnings().concat().matches("are stale").count()
}

#[on_backends(postgres, postgres18)]
async fn stored_triggers_are_replaced_by_a_refresh(dumps: DumpsSinceE72e732) {
    for (baseline, t) in Baseline::since("e72e732").into_iter().zip(dumps) {
        assert_eq!(changes(&t, 1).await, ["inserted by trigger"]);
        // The dumps have no privileges, and a refresh would restore this one.
        t.execute("REVOKE ALL ON ALL FUNCTIONS IN SCHEMA public FROM PUBLIC")
            .await;
        // The triggers have not changed since 0.2.0.
        let stale = usize::from(!Baseline::since("54dcd03").contains(&baseline));
        assert_eq!(stale_warnings(&t).await, stale, "{baseline:?}");
        let refreshed = triggers::refresh().run(&t.db).await.unwrap();
        assert_eq!((refreshed.len(), stale_warnings(&t).await), (stale, 0));
        assert_one_event_per_write(&t, 2).await;
        let removed = triggers::remove().run(&t.db).await.unwrap();
        assert_eq!(removed, ["library.Fine"]);
    }
}

#[on_backends(postgres, postgres18)]
async fn released_triggers_understand_the_librarys_settings(dumps: DumpsSince51837c5) {
    for t in dumps {
        assert_one_event_per_write(&t, 2).await;
        let txn = hare_seaorm::begin(&t.db).await.unwrap();
        let context = ContextHeaders::new().header("actor", &7).unwrap();
        let raw = txn.execute_unprepared("INSERT INTO fine VALUES (3, 0)");
        with_context(context, raw).await.unwrap();
        triggers::disable_for(&txn).await.unwrap();
        txn.execute_unprepared("DELETE FROM fine").await.unwrap();
        txn.commit().await.unwrap();
        assert_eq!(changes(&t, 3).await, ["inserted by trigger"]);
        let with_actor = "fines_outbox WHERE CAST(headers AS json) ->> 'actor' = '7'";
        assert_eq!(t.count(with_actor).await, 1);
    }
}
