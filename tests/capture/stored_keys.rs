//! A key is *noncanonical* if it is stored in a different format than SeaORM would write. Rows with
//! such keys are written and emit events like any other.

use hare_seaorm::capture::backfill;
use hare_seaorm::{Connection, Error, history};
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::prelude::DateTimeUtc;
use sea_orm::sea_query::{Expr, OnConflict, Order, Query};
use sea_orm::{ConnectionTrait, DbErr, EntityTrait, Set};

use super::cascade::event_summaries;

mod shift {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "shift")]
    #[hare(capture(app = "shop", payload = "before_and_after"))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub began_at: DateTimeUtc,
        #[sea_orm(unique)]
        pub number: i32,
        pub staff: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

mod weighing {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "weighing")]
    #[hare(capture(app = "shop", payload = "keys"))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub shift: DateTimeUtc,
        #[sea_orm(primary_key, auto_increment = false)]
        pub scale: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

const CREATE_SHIFT: &str = "CREATE TABLE shift (began_at DATETIME PRIMARY KEY, \
    number INT NOT NULL UNIQUE, staff INT NOT NULL)";

const CREATE_WEIGHING: &str = "CREATE TABLE weighing (shift DATETIME \
    REFERENCES shift (began_at) ON DELETE CASCADE, scale INT, PRIMARY KEY (shift, scale))";

/// Creates five shifts. Their keys are a Unix time, a Julian day, two times in the format of
/// `CURRENT_TIMESTAMP`, and one in SeaORM's format.
async fn create_shifts(t: &TestDb) {
    t.execute(CREATE_SHIFT).await;
    t.execute(
        "INSERT INTO shift VALUES (unixepoch('2026-03-01 06:00'), 1, 1), \
         (julianday('2026-03-01'), 2, 1), ('2026-03-01 08:00:00', 3, 1), \
         ('2026-03-01 09:00:00', 4, 1), ('2026-03-01T10:00:00+00:00', 5, 1)",
    )
    .await;
}

fn at(hour: u32) -> DateTimeUtc {
    format!("2026-03-01T{hour:02}:00:00Z").parse().unwrap()
}

async fn update_all_staff(t: &TestDb) -> Result<u64, DbErr> {
    let update = shift::Entity::update_many().col_expr(shift::Column::Staff, Expr::val(2));
    Ok(update.exec(&t.db).await?.rows_affected)
}

/// Deletes every row with SeaORM's builder.
async fn delete_all<E: EntityTrait>(t: &TestDb) -> u64 {
    let db = Connection::new(t.db.clone());
    E::delete_many().exec(&db).await.unwrap().rows_affected
}

fn assert_refused(result: Result<u64, DbErr>, words: &str) {
    let error = result.unwrap_err();
    assert!(
        matches!(Error::find(&error), Some(Error::Unsupported { .. })),
        "{error}"
    );
    assert!(error.to_string().contains(words), "{error}");
}

#[on_backends(sqlite)]
async fn rows_are_updated_and_deleted_whatever_form_their_keys_have(t: TestDb) {
    create_shifts(&t).await;
    assert_eq!(update_all_staff(&t).await.unwrap(), 5);
    let events = t.take_events().await;
    assert_eq!(events.len(), 5);
    for event in events {
        let (before, after) = (&event.payload["before"], &event.payload["after"]);
        assert_eq!(
            (before["staff"].as_i64(), after["staff"].as_i64()),
            (Some(1), Some(2))
        );
        assert_eq!(
            (&before["number"], &before["began_at"]),
            (&after["number"], &event.payload["pk"])
        );
    }
    assert_eq!(delete_all::<shift::Entity>(&t).await, 5);
    assert_eq!(
        (t.count("shift").await, t.take_events().await.len()),
        (0, 5)
    );
}

#[on_backends(sqlite)]
async fn an_update_larger_than_a_chunk_handles_noncanonical_keys(t: TestDb) {
    t.execute(CREATE_SHIFT).await;
    t.execute(
        "WITH RECURSIVE numbers (n) AS (SELECT 1 \
             UNION ALL SELECT n + 1 FROM numbers WHERE n < 5100)
             INSERT INTO shift SELECT datetime('2026-03-01', n || ' seconds'), n, 1 FROM numbers",
    )
    .await;
    assert_eq!(update_all_staff(&t).await.unwrap(), 5_100);
    assert_eq!(
        (
            t.count("shift WHERE staff = 2").await,
            t.count("hare_outbox").await
        ),
        (5_100, 5_100)
    );
}

#[on_backends(sqlite)]
async fn an_upsert_that_conflicts_with_a_noncanonical_key_emits_an_update(t: TestDb) {
    create_shifts(&t).await;
    let row = shift::ActiveModel {
        began_at: Set(at(20)),
        number: Set(3),
        staff: Set(7),
    };
    let conflict = OnConflict::column(shift::Column::Number)
        .update_column(shift::Column::Staff)
        .to_owned();
    shift::Entity::insert(row)
        .on_conflict(conflict)
        .exec_without_returning(&t.db)
        .await
        .unwrap();
    let events = t.take_events().await;
    assert_eq!((events.len(), events[0].operation()), (1, "update"));
    assert_eq!(events[0].payload["before"]["staff"], 1);
}

#[on_backends(sqlite)]
async fn a_cascade_from_noncanonical_keys_emits_the_dependent_rows(t: TestDb) {
    create_shifts(&t).await;
    t.execute(CREATE_WEIGHING).await;
    let weigh = "INSERT INTO weighing SELECT began_at, 1 FROM shift";
    t.execute(weigh).await;
    assert_eq!(delete_all::<weighing::Entity>(&t).await, 5);
    let alone = event_summaries(&t.take_events().await);
    t.execute(weigh).await;
    assert_eq!(
        shift::Entity::delete_many()
            .exec(&t.db)
            .await
            .unwrap()
            .rows_affected,
        5
    );
    let with_parents = event_summaries(&t.take_events().await);
    assert_eq!((with_parents.len(), &with_parents[..5]), (10, &alone[..]));
}

#[on_backends(sqlite)]
async fn a_backfill_emits_every_row_and_resumes_after_a_noncanonical_key(t: TestDb) {
    create_shifts(&t).await;
    let fill = || backfill::<shift::Entity>(&t.db).batch_size(1);
    assert_eq!(fill().await.unwrap(), 5);
    assert_eq!(fill().after(at(8)).await.unwrap(), 2);
    t.execute("DELETE FROM shift WHERE number = 3").await;
    assert_eq!(
        fill().after(at(8)).await.unwrap(),
        4,
        "the position of the deleted row is unknown"
    );
    t.execute("UPDATE shift SET began_at = strftime('%Y-%m-%dT%H:%M:%S+00:00', began_at, 'auto')")
        .await;
    assert_eq!(
        fill().after(at(8)).await.unwrap(),
        4,
        "the formats of the other keys do not reveal the position either"
    );
}

#[on_backends(sqlite)]
async fn a_backfill_skips_no_row_after_the_only_noncanonical_key_is_deleted(t: TestDb) {
    t.execute(CREATE_SHIFT).await;
    // A space sorts before a `T`, so the later shift is the first row.
    t.execute(
        "INSERT INTO shift VALUES ('2026-03-01 09:00:00', 1, 1), \
         ('2026-03-01T08:00:00+00:00', 2, 1)",
    )
    .await;
    let resume = || backfill::<shift::Entity>(&t.db).after(at(9));
    assert_eq!(resume().await.unwrap(), 1);
    t.execute("DELETE FROM shift WHERE number = 1").await;
    assert_eq!(resume().await.unwrap(), 1);
}

#[on_backends(sqlite)]
async fn an_update_of_a_row_with_a_noncanonical_key_can_be_undone(t: TestDb) {
    create_shifts(&t).await;
    update_all_staff(&t).await.unwrap();
    let row = shift::Model {
        began_at: at(8),
        number: 3,
        staff: 2,
    };
    let history = history::of(&row, &t.db).await.unwrap();
    history::undo(&history.changes, &t.db).await.unwrap();
    assert_eq!(
        (
            t.count("shift WHERE staff = 1 AND number = 3").await,
            t.count("shift WHERE staff = 2").await
        ),
        (1, 4)
    );
}

#[on_backends(sqlite)]
async fn history_is_returned_even_if_the_captured_table_cannot_be_read(t: TestDb) {
    create_shifts(&t).await;
    update_all_staff(&t).await.unwrap();
    t.execute("DROP TABLE shift").await;
    let row = shift::Model {
        began_at: at(8),
        number: 3,
        staff: 2,
    };
    assert_eq!(history::of(&row, &t.db).await.unwrap().changes.len(), 1);
}

#[on_backends(sqlite)]
async fn an_insert_is_not_undone_while_other_rows_refer_to_its_noncanonical_key(t: TestDb) {
    t.execute(&CREATE_SHIFT.replace("PRIMARY KEY", "PRIMARY KEY DEFAULT CURRENT_TIMESTAMP"))
        .await;
    t.execute(CREATE_WEIGHING).await;
    let row = shift::ActiveModel {
        number: Set(1),
        staff: Set(1),
        ..Default::default()
    }
    .insert(&t.db)
    .await
    .unwrap();
    t.execute("INSERT INTO weighing SELECT began_at, 1 FROM shift")
        .await;
    let history = history::of(&row, &t.db).await.unwrap();
    assert_refused(
        history::undo(&history.changes, &t.db).await.map(|_| 0),
        "refer to it",
    );
    t.execute("DELETE FROM weighing").await;
    history::undo(&history.changes, &t.db).await.unwrap();
    assert_eq!(t.count("shift").await, 0);
}

#[on_backends(sqlite)]
async fn two_rows_with_the_same_key_in_different_formats_are_refused(t: TestDb) {
    create_shifts(&t).await;
    t.execute("INSERT INTO shift VALUES ('2026-03-01T08:00:00+00:00', 6, 1)")
        .await;
    assert_refused(update_all_staff(&t).await, "two formats");
    assert_eq!(
        (
            t.count("shift WHERE staff = 2").await,
            t.count("hare_outbox").await
        ),
        (0, 0)
    );
}

#[on_backends(mariadb, mysql)]
async fn a_zero_date_key_is_refused(t: TestDb) {
    t.execute(CREATE_SHIFT).await;
    t.execute("INSERT IGNORE INTO shift VALUES ('0000-00-00', 1, 1)")
        .await;
    let deleted = <shift::Entity as EntityTrait>::delete_many()
        .exec(&Connection::new(t.db.clone()))
        .await;
    assert_refused(deleted.map(|deleted| deleted.rows_affected), "0000-00-00");
    assert_eq!(
        (t.count("shift").await, t.count("hare_outbox").await),
        (1, 0)
    );
}

#[on_backends(mariadb, mysql)]
async fn rows_are_deleted_in_the_callers_order_and_not_in_that_of_their_keys(t: TestDb) {
    t.execute(CREATE_SHIFT).await;
    t.execute(
        "ALTER TABLE shift ADD follows INT, ADD FOREIGN KEY (follows) REFERENCES shift (number)",
    )
    .await;
    t.execute(
        "INSERT INTO shift VALUES ('2026-03-01', 1, 1, NULL), ('2026-03-02', 2, 1, 1), \
         ('2026-03-03', 3, 1, 2)",
    )
    .await;
    let delete = Query::delete()
        .from_table(shift::Entity)
        .order_by(shift::Column::Number, Order::Desc)
        .take();
    assert_eq!(
        Connection::new(t.db.clone())
            .execute(&delete)
            .await
            .unwrap()
            .rows_affected(),
        3
    );
    assert_eq!(t.take_events().await.len(), 3);
}
