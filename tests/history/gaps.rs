//! `at` returns the right version or reports that the history is incomplete.

use std::time::Duration;

use chrono::{TimeDelta, Utc};
use futures_util::future::join_all;
use hare_seaorm::capture::CapturedEntity;
use hare_seaorm::history::{self, History};
use hare_seaorm::{OutboxMessage, outbox};
use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::subscriptions::admin;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend, within};
use sea_orm::prelude::DateTimeUtc;
use sea_orm::{ColumnTrait, EntityTrait, QueryFilter, Set, TransactionTrait};
use serde_json::json;

use crate::entities::*;

const MOMENT: TimeDelta = TimeDelta::microseconds(1);

#[track_caller]
fn assert_incomplete<E: CapturedEntity>(history: &History<E>, time: DateTimeUtc) {
    match history.at(time) {
        Ok(row) => panic!("the row at {time} cannot be known, but `at` returned {row:?}"),
        Err(error) => assert_unsupported(&error, "incomplete"),
    }
}

/// Delivers all events of `hare_outbox` and deletes them with `cleanup_published`.
async fn deliver_and_clean_up(t: &TestDb) {
    deliver(&t.db).await;
    let admin = admin(t);
    // An event that was published in the current tick of the database clock is not old enough yet.
    within(async {
        while t.count("hare_outbox").await > 0 {
            admin.cleanup_published(Duration::ZERO).await.unwrap();
        }
    })
    .await;
}

/// Inserts item 1 with `pos = 1` and counts up to `last`. Returns the time of each write.
async fn count_up_to(t: &TestDb, last: i32) -> Vec<DateTimeUtc> {
    add_item(&t.db, 1, 1).await;
    for pos in 2..=last {
        move_item(&t.db, 1, pos).await;
    }
    times(&item_history(&t.db, 1).await.changes)
}

/// Returns the item's `pos` at the time of each of its changes.
fn versions(history: &History<item::Entity>) -> Vec<Option<i32>> {
    let changes = history.changes.iter();
    changes
        .map(|change| pos_at(history, change.occurred_at))
        .collect()
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_complete_history_is_known_for_all_times(t: Items) {
    // The cleanup deletes only an event of another topic.
    outbox::enqueue(&t.db, OutboxMessage::new("cases.mail", &1).unwrap())
        .await
        .unwrap();
    deliver_and_clean_up(&t).await;

    let written = count_up_to(&t, 2).await;
    let history = item_history(&t.db, 1).await;
    assert_eq!(history.known_since(), None);
    assert_eq!(pos_at(&history, written[0] - TimeDelta::days(365)), None);
    assert_eq!(pos_at(&history, written[1] - MOMENT), Some(1));
    assert_eq!(pos_at(&history, Utc::now()), Some(2));
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn at_fails_when_a_cleanup_deleted_all_events(t: Items) {
    let written = count_up_to(&t, 2).await;
    deliver_and_clean_up(&t).await;

    let history = item_history(&t.db, 1).await;
    assert_eq!(history.changes.len(), 0);
    for time in [written[0] - MOMENT, written[0], written[1] - MOMENT] {
        assert_incomplete(&history, time);
    }
    let since = history.known_since().unwrap();
    assert_incomplete(&history, since - MOMENT);
    assert_eq!(pos_at(&history, since), Some(2));
    assert_unsupported(
        &history.differences(written[0], since).unwrap_err(),
        "incomplete",
    );
    assert_eq!(history.differences(since, since).unwrap(), []);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_history_is_known_from_the_cleanup_on(t: Items) {
    let written = count_up_to(&t, 2).await;
    deliver_and_clean_up(&t).await;
    move_item(&t.db, 1, 3).await;

    let history = item_history(&t.db, 1).await;
    let (since, updated) = (
        history.known_since().unwrap(),
        history.changes[0].occurred_at,
    );
    assert!(
        written[1] <= since && since < updated,
        "{written:?} {since} {updated}"
    );
    for time in [written[0], written[1] - MOMENT, since - MOMENT] {
        assert_incomplete(&history, time);
    }
    assert_eq!(pos_at(&history, since), Some(2));
    assert_eq!(pos_at(&history, updated), Some(3));
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_deleted_row_whose_events_are_gone_is_not_reported_as_absent(t: Items) {
    let written = count_up_to(&t, 1).await;
    item::Entity::delete_by_id(1).exec(&t.db).await.unwrap();
    deliver_and_clean_up(&t).await;
    let history = item_history(&t.db, 1).await;
    assert_incomplete(&history, written[0]);
    assert_eq!(pos_at(&history, history.known_since().unwrap()), None);

    // The history now starts with an insert, but another row had the key before.
    add_item(&t.db, 1, 7).await;
    let history = item_history(&t.db, 1).await;
    assert_incomplete(&history, written[0]);
    assert_eq!(versions(&history), [Some(7)]);
}

#[on_every_backend]
async fn at_fails_after_a_cleanup_of_hare_history(t: TestDb) {
    t.create_table(post::Entity).await;
    add_post(&t.db, 1, 1).await;
    let inserted = history::of_id::<post::Entity>(1, &t.db)
        .await
        .unwrap()
        .changes[0]
        .occurred_at;
    post::Entity::delete_by_id(1).exec(&t.db).await.unwrap();
    within(async {
        while t.count("hare_history").await > 0 {
            history::cleanup(Duration::ZERO, &t.db).await.unwrap();
        }
    })
    .await;
    add_post(&t.db, 1, 7).await;

    let history = history::of_id::<post::Entity>(1, &t.db).await.unwrap();
    assert_incomplete(&history, inserted);
    assert!(history.known_since().is_some_and(|since| since > inserted));
    assert_eq!(
        history
            .at(history.changes[0].occurred_at)
            .unwrap()
            .unwrap()
            .pos,
        Set(7)
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn events_that_an_older_release_deleted_are_detected(t: Items) {
    let written = count_up_to(&t, 5).await;
    // Plain SQL records no horizon.
    let stored = payloads(&t, "hare_outbox").await;
    let (first, third) = (stored[0].0, stored[2].0);
    t.execute(&format!(
        "DELETE FROM hare_outbox WHERE sequence IN ({first}, {third})"
    ))
    .await;

    let history = item_history(&t.db, 1).await;
    assert!(
        history
            .known_since()
            .is_some_and(|since| since >= written[1])
    );
    for time in [
        written[0] - MOMENT,
        written[0],
        written[2],
        written[3] - MOMENT,
    ] {
        assert_incomplete(&history, time);
    }
    assert_eq!(pos_at(&history, written[3]), Some(4));
    assert_eq!(pos_at(&history, written[4]), Some(5));
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_row_without_events_is_known_from_when_its_history_was_loaded(t: Items) {
    let earlier = Utc::now() - TimeDelta::hours(1);
    t.execute("INSERT INTO cases_item (id, pos) VALUES (1, 1)")
        .await;
    let history = item_history(&t.db, 1).await;
    assert_incomplete(&history, earlier);
    assert_eq!(pos_at(&history, history.known_since().unwrap()), Some(1));
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_uncaptured_write_between_two_events_is_a_gap(t: Items) {
    count_up_to(&t, 2).await;
    t.execute("UPDATE cases_item SET pos = 7").await;
    move_item(&t.db, 1, 3).await;

    let history = item_history(&t.db, 1).await;
    let written = times(&history.changes);
    assert_incomplete(&history, written[1] + MOMENT);
    assert_incomplete(&history, written[2] - MOMENT);
    assert_unsupported(
        &history
            .differences(written[0], written[2] - MOMENT)
            .unwrap_err(),
        "incomplete",
    );
    // Times on both sides of the gap are known.
    assert_eq!(pos_at(&history, written[1] - MOMENT), Some(1));
    assert_eq!(pos_at(&history, written[2]), Some(3));
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_uncaptured_write_after_the_last_event_is_a_gap(t: Items) {
    let written = count_up_to(&t, 2).await;
    t.execute("UPDATE cases_item SET pos = 7").await;

    let history = item_history(&t.db, 1).await;
    assert_incomplete(&history, written[1] + MOMENT);
    assert_eq!(pos_at(&history, written[1] - MOMENT), Some(1));
    match history.at(Utc::now()) {
        Ok(row) => assert_eq!(row.unwrap().pos, Set(7)),
        Err(error) => assert_unsupported(&error, "incomplete"),
    }
}

#[on_every_backend]
async fn every_version_is_found_with_four_concurrent_writers(t: Items) {
    add_item(&t.db, 1, 0).await;
    let db = &t.db;
    join_all((0..4).map(|_| async move {
        for _ in 0..15 {
            item::Entity::update_many()
                .col_expr(item::Column::Pos, pos_plus(1))
                .exec(db)
                .await
                .unwrap();
        }
    }))
    .await;

    let history = item_history(&t.db, 1).await;
    assert!(times(&history.changes).is_sorted());
    assert_eq!(versions(&history), Vec::from_iter((0..=60).map(Some)));
}

#[on_every_backend]
async fn times_never_decrease_when_writers_clocks_are_wrong(t: Items) {
    let written = count_up_to(&t, 4).await;
    let day = TimeDelta::days(1);
    let mut clocks = [written[0], written[1] - day, written[2] + day, written[3]].into_iter();
    edit_envelopes(&t, "hare_outbox", |envelope| {
        envelope["occurred_at"] = json!(clocks.next().unwrap().to_rfc3339());
    })
    .await;

    let history = item_history(&t.db, 1).await;
    let shown = times(&history.changes);
    assert!(shown.is_sorted(), "{shown:?}");
    assert_eq!(pos_at(&history, shown[3]), Some(4));
    // SQLite has no server clock that could correct the writer's.
    if t.backend != Backend::Sqlite {
        assert_eq!(shown, written);
        assert_eq!(versions(&history), [1, 2, 3, 4].map(Some));
    }
    history::undo(&history.changes[1..], &t.db).await.unwrap();
    assert_eq!(
        item::Entity::find().one(&t.db).await.unwrap().unwrap().pos,
        1
    );
}

/// Runs `write` on a new item while another transaction holds the row's lock. That transaction
/// changes the row again while `write` waits. Asserts that `write` is dated last and leaves `pos`.
async fn assert_dated_after_the_wait(
    t: &TestDb,
    id: i32,
    pos: Option<i32>,
    write: impl Future<Output = ()>,
) {
    add_item(&t.db, id, 1).await;
    let txn = t.db.begin().await.unwrap();
    move_item(&txn, id, 2).await;
    tokio::join!(write, async {
        Box::pin(until_someone_waits_for_a_lock(t)).await;
        move_item(&txn, id, 3).await;
        txn.commit().await.unwrap();
    });

    let history = item_history(&t.db, id).await;
    assert_eq!(versions(&history), [Some(1), Some(2), Some(3), pos]);
    assert_eq!(
        pos_at(&history, history.changes[3].occurred_at - MOMENT),
        Some(3)
    );
}

// SQLite has no row locks.
#[on_backends(postgres, mariadb, mysql)]
async fn a_change_is_dated_after_its_lock_wait(t: Items) {
    assert_dated_after_the_wait(&t, 1, Some(4), move_item(&t.db, 1, 4)).await;
    assert_dated_after_the_wait(&t, 2, Some(13), async {
        let update = item::Entity::update_many().col_expr(item::Column::Pos, pos_plus(10));
        update
            .filter(item::Column::Id.eq(2))
            .exec(&t.db)
            .await
            .unwrap();
    })
    .await;
    assert_dated_after_the_wait(&t, 3, None, async {
        item::Entity::delete_by_id(3).exec(&t.db).await.unwrap();
    })
    .await;
    assert_dated_after_the_wait(&t, 4, Some(4), async {
        let txn = t.db.begin().await.unwrap();
        move_item(&txn, 4, 4).await;
        txn.commit().await.unwrap();
    })
    .await;
}
