//! The capture triggers that `tests/released/src/life_cycle.rs` installed.

use hare_seaorm::capture::{check_only, triggers};
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::{ActiveModelTrait, EntityTrait, QueryOrder, Set};

use crate::baseline::DumpsSinceE72e732;
use crate::fines::{fine, fines_outbox};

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
    ActiveModelTrait::insert(row(1), &*txn).await.unwrap();
    ActiveModelTrait::delete(row(1), &*txn).await.unwrap();
    txn.commit().await.unwrap();
    row(2).insert(&t.db).await.unwrap();
    t.execute(&format!("UPDATE fine SET cents = 3 WHERE id = {id}"))
        .await;
    let expected = ["inserted", "deleted", "inserted", "updated by trigger"];
    assert_eq!(changes(t, id).await, expected);
}

#[on_backends(postgres, postgres18)]
async fn stored_triggers_capture_each_write_once_and_can_be_refreshed(dumps: DumpsSinceE72e732) {
    for t in dumps {
        assert_eq!(changes(&t, 1).await, ["inserted by trigger"]);
        let report = check_only(&t.db, |label| label == "library.Fine").await;
        assert_eq!(report.unwrap().problems(), [""; 0]);
        assert_one_event_per_write(&t, 2).await;
        triggers::refresh().run(&t.db).await.unwrap();
        assert_one_event_per_write(&t, 3).await;
        let removed = triggers::remove().run(&t.db).await.unwrap();
        assert_eq!(removed, ["library.Fine"]);
    }
}
