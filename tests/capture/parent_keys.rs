//! Ordering keys with columns: a row shares its parent's key, and no update changes that key.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use hare_seaorm::capture::{CapturedChange, CapturedEntity, backfill};
use hare_seaorm::{Connection, Error, MemoryDelivery, OutboxRelay, history};
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::sea_query::{Expr, InsertStatement, OnConflict, Query, UpdateStatement};
use sea_orm::{ActiveModelTrait, ConnectionTrait, DbErr, Set, TransactionTrait, Unchanged, Value};

macro_rules! child {
    ($(#[$($on_booking:tt)*])? $module:ident, $table:literal, $($capture:tt)*) => {
        mod $module {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "trips", $($capture)*))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: i32,
                #[sea_orm(column_name = "booking")]
                $(#[$($on_booking)*])?
                pub booking_id: Option<i32>,
                pub seats: i32,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

child!(
    line,
    "trip_line",
    ordering_key = "trips.Booking:{booking_id}",
    exclude(booking_id),
    skip_unchanged(ignore(booking_id)),
    history
);
child!(
    fee,
    "trip_fee",
    ordering_key = "trips.Booking:{booking_id}",
    payload = "keys",
    operations(insert, delete)
);
child!(
    guest,
    "trip_guest",
    ordering_key = "trips.Booking:{booking_id}",
    ordering_key_may_change,
    payload = "keys",
    exclude(booking_id),
    skip_unchanged,
    topic_with = super::key_as_topic
);
child!(
    note,
    "trip_note",
    ordering_key_with = super::key_of_note,
    payload = "before_and_after"
);

child!(
    #[hare(json_with = super::is_booked)]
    stop,
    "trip_stop",
    ordering_key = "trips.Booking:{booking_id}",
    exclude(seats)
);

child!(pass, "trip_pass",);
child!(stub, "trip_stub", operations(insert, delete));

fn is_booked(booking: &Option<i32>) -> bool {
    booking.is_some()
}

fn key_as_topic(change: &CapturedChange<guest::Entity>) -> Result<String, Error> {
    Ok(change.templated_ordering_key()?.unwrap())
}

static KEY_OF_NOTE_CALLS: AtomicUsize = AtomicUsize::new(0);

/// Depends on the operation and on `changed`, and fails without a booking.
fn key_of_note(change: &CapturedChange<note::Entity>) -> Result<Option<String>, Error> {
    KEY_OF_NOTE_CALLS.fetch_add(1, Ordering::Relaxed);
    let booking = change.row().and_then(|note| note.booking_id);
    let booking = booking.ok_or_else(|| Error::Validation {
        what: "the note".to_owned(),
        reason: "it has no booking".to_owned(),
        source: None,
    })?;
    let changed = change.changed().map_or(0, <[_]>::len);
    Ok(Some(format!("{booking}:{}:{changed}", change.operation())))
}

mod booking {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "trip_booking")]
    #[hare(capture(app = "trips"))]
    #[hare(capture(ordering_key_may_change))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

mod fare {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "trip_fare")]
    #[hare(capture(app = "trips", ordering_key = "{price}"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub price: f64,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

const BOOKING_7: &str = "trips.Booking:7";
const BOOKING_675: &str = "trips.Booking:675";

/// A database with the bookings 7 and 675. Deleting one deletes its lines, and detaches the rest.
struct Trips;

impl Trips {
    async fn make(backend: Backend) -> TestDb {
        let t = TestDb::new(backend).await;
        t.execute("CREATE TABLE trip_booking (id INT PRIMARY KEY)")
            .await;
        t.execute("INSERT INTO trip_booking VALUES (7), (675)")
            .await;
        for (table, on_delete) in [
            ("trip_line", "CASCADE"),
            ("trip_fee", "SET NULL"),
            ("trip_guest", "SET NULL"),
            ("trip_note", "SET NULL"),
            ("trip_stop", "CASCADE"),
        ] {
            t.execute(&format!(
                "CREATE TABLE {table} (id INT PRIMARY KEY, booking INT, \
                 seats INT NOT NULL DEFAULT 1, FOREIGN KEY (booking) REFERENCES trip_booking (id) \
                 ON DELETE {on_delete} ON UPDATE CASCADE)"
            ))
            .await;
        }
        t
    }
}

fn insert(table: &'static str, id: i32, booking: Option<i32>) -> InsertStatement {
    let mut insert = Query::insert();
    insert
        .into_table(table)
        .columns(["id", "booking"])
        .values_panic([Expr::val(id), Expr::val(booking)]);
    insert
}

/// Sets a column of every row.
fn update(table: &'static str, column: &'static str, value: impl Into<Value>) -> UpdateStatement {
    let value: Value = value.into();
    Query::update().table(table).value(column, value).to_owned()
}

/// Sets a column of row 1.
fn upsert(table: &'static str, column: &'static str, value: impl Into<Value>) -> InsertStatement {
    let value: Value = value.into();
    let conflict = OnConflict::column("id").value(column, value).to_owned();
    insert(table, 1, None).on_conflict(conflict).to_owned()
}

fn move_line(booking: i32) -> line::ActiveModel {
    line::ActiveModel {
        id: Unchanged(1),
        booking_id: Set(Some(booking)),
        ..Default::default()
    }
}

async fn take_keys(t: &TestDb) -> Vec<String> {
    let events = t.take_events().await.into_iter();
    events.map(|event| event.ordering_key.unwrap()).collect()
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(result: Result<T, DbErr>) {
    assert_refused_for("`booking_id`", result);
}

#[track_caller]
fn assert_refused_for<T: std::fmt::Debug>(changed: &str, result: Result<T, DbErr>) {
    let error = result.unwrap_err();
    let Some(Error::Validation { reason, .. }) = Error::find(&error) else {
        panic!("{error:?}");
    };
    assert!(
        reason.starts_with(&format!("it changes {changed}")),
        "{reason}"
    );
    assert!(reason.contains("`ordering_key_may_change`"), "{reason}");
}

#[on_every_backend]
async fn every_write_has_the_key_of_the_parent_or_its_own_without_one(t: Trips) {
    let db = Connection::new(t.db.clone());
    db.execute(&insert("trip_line", 1, Some(675)))
        .await
        .unwrap();
    db.execute(&update("trip_line", "seats", 2)).await.unwrap();
    db.execute(&upsert("trip_line", "seats", 3)).await.unwrap();
    assert_eq!(take_keys(&t).await, [BOOKING_675; 3]);

    let orphan = line::ActiveModel {
        id: Set(2),
        booking_id: Set(None),
        seats: Set(1),
    };
    let orphan = orphan.insert(&t.db).await.unwrap();
    assert_eq!(take_keys(&t).await, ["trips.Line:2"]);
    let key = line::Entity::ordering_key(&orphan).unwrap();
    assert_eq!(key.as_deref(), Some("trips.Line:2"));
    backfill::<line::Entity>(&t.db).await.unwrap();
    assert_eq!(take_keys(&t).await, [BOOKING_675, "trips.Line:2"]);

    // The events of a fee contain only its primary key, and its updates have none.
    db.execute(&insert("trip_fee", 1, Some(7))).await.unwrap();
    db.execute(&update("trip_fee", "seats", 2)).await.unwrap();
    db.execute(&upsert("trip_fee", "seats", 3)).await.unwrap();
    backfill::<fee::Entity>(&t.db).await.unwrap();
    fee::Entity::delete_by_id(1).exec(&t.db).await.unwrap();
    let transaction = t.db.begin().await.unwrap();
    let generic = fee::ActiveModel {
        id: Set(2),
        booking_id: Set(Some(7)),
        seats: Set(1),
    };
    ActiveModelTrait::insert(generic.clone(), &transaction)
        .await
        .unwrap();
    ActiveModelTrait::delete(generic, &transaction)
        .await
        .unwrap();
    transaction.commit().await.unwrap();
    assert_eq!(take_keys(&t).await, [BOOKING_7; 5]);

    booking::Entity::delete_by_id(675)
        .exec(&t.db)
        .await
        .unwrap();
    assert_eq!(take_keys(&t).await, [BOOKING_675; 2]);
}

#[on_every_backend]
async fn raw_sql_cannot_move_a_row_whose_updates_have_no_events(t: Trips) {
    let db = Connection::new(t.db.clone());
    for assignment in ["booking = 7", "id = 2", "(seats, booking) = (1, 7)"] {
        let sql = format!("UPDATE trip_fee SET {assignment}");
        let error = db.execute_unprepared(&sql).await.unwrap_err().to_string();
        assert!(error.contains("`trips.Fee`"), "{error}");
    }
    let sql = "UPDATE trip_fee SET seats = 2, id = id WHERE booking = 7";
    db.execute_unprepared(sql).await.unwrap();
}

#[on_every_backend]
async fn no_write_moves_a_row_to_another_key(t: Trips) {
    let db = Connection::new(t.db.clone());
    t.execute("INSERT INTO trip_line VALUES (1, 675, 1)").await;
    t.execute("INSERT INTO trip_fee VALUES (1, 7, 1)").await;

    // `skip_unchanged` would skip each of these updates of a line, and a fee captures none.
    let transaction = db.begin().await.unwrap();
    for (table, own, other) in [("trip_line", 675, 7), ("trip_fee", 7, 675)] {
        for booking in [Some(other), None] {
            assert_refused(
                transaction
                    .execute(&update(table, "booking", booking))
                    .await,
            );
            assert_refused(
                transaction
                    .execute(&upsert(table, "booking", booking))
                    .await,
            );
        }
        transaction
            .execute(&update(table, "booking", own))
            .await
            .unwrap();
        transaction
            .execute(&upsert(table, "booking", own))
            .await
            .unwrap();
    }
    transaction.commit().await.unwrap();
    assert_refused(move_line(7).update(&t.db).await);
    assert_refused(ActiveModelTrait::update(move_line(7), &t.db).await);

    assert_refused(booking::Entity::delete_by_id(7).exec(&t.db).await);
    t.execute("DELETE FROM trip_fee WHERE booking = 7").await;
    t.execute("DELETE FROM trip_booking WHERE id = 7").await;
    assert_refused(db.execute(&update("trip_booking", "id", 8)).await);

    assert_eq!(t.count("trip_line WHERE booking = 675").await, 1);
    assert_eq!(t.count("trip_fee").await, 0);
    assert_eq!(take_keys(&t).await, [""; 0]);
    assert_refused_for("`id`", db.execute(&update("trip_line", "id", 2)).await);
}

#[on_backends(sqlite)]
async fn a_line_cannot_overtake_its_insert_while_its_booking_is_blocked(t: Trips) {
    let db = Connection::new(t.db.clone());
    db.execute(&insert("trip_line", 1, Some(675)))
        .await
        .unwrap();
    let delivery = MemoryDelivery::new();
    delivery.fail_next(1);
    let relay =
        OutboxRelay::new(t.db.clone(), delivery.clone()).retry_base(Duration::from_secs(600));
    assert_eq!(relay.poll_once().await.unwrap().delivered, 0);

    assert_refused(move_line(7).update(&db).await);
    db.execute(&update("trip_line", "seats", 2)).await.unwrap();
    db.execute(&insert("trip_line", 2, Some(7))).await.unwrap();
    relay.poll_once().await.unwrap();
    assert_eq!(delivery.topics(), ["trips.line.inserted"]);
    assert_eq!(delivery.take()[0].ordering_key.as_deref(), Some(BOOKING_7));
}

#[on_backends(postgres, matrix(postgres18))]
async fn one_statement_detects_a_change_that_a_trigger_makes(t: Trips) {
    t.execute(
        "INSERT INTO trip_line VALUES (1, 675, 1); INSERT INTO trip_fee VALUES (1, 675, 1);
         CREATE FUNCTION rebook() RETURNS trigger LANGUAGE plpgsql
           AS 'BEGIN new.booking := 7; new.seats := old.seats; RETURN new; END';
         CREATE TRIGGER rebook BEFORE UPDATE ON trip_line
           FOR EACH ROW WHEN (new.seats = 9) EXECUTE FUNCTION rebook();
         CREATE TRIGGER rebook BEFORE UPDATE ON trip_fee
           FOR EACH ROW WHEN (new.seats = 9) EXECUTE FUNCTION rebook()",
    )
    .await;
    let mut pool = t.another_pool(1).await;
    let statements = Statements::watch(&mut pool);
    let db = Connection::new(pool);
    db.execute(&update("trip_line", "seats", 2)).await.unwrap();
    db.execute(&upsert("trip_line", "seats", 3)).await.unwrap();
    let mut writes = statements.take();
    writes.retain(|sql| sql.contains("hare_outbox"));
    assert_eq!(writes.len(), 2, "{writes:?}");
    assert!(
        writes.iter().all(|sql| sql.contains("hare_written")),
        "{writes:?}"
    );
    assert_eq!(take_keys(&t).await, [BOOKING_675; 2]);

    for table in ["trip_line", "trip_fee"] {
        assert_refused(db.execute(&update(table, "seats", 9)).await);
        assert_refused(db.execute(&upsert(table, "seats", 9)).await);
        assert_eq!(t.count(&format!("{table} WHERE booking = 675")).await, 1);
    }
}

#[on_backends(sqlite)]
async fn with_the_opt_in_an_update_has_the_new_key(t: Trips) {
    let db = Connection::new(t.db.clone());
    db.execute(&insert("trip_guest", 1, Some(675)))
        .await
        .unwrap();
    db.execute(&update("trip_guest", "booking", 7))
        .await
        .unwrap();
    booking::Entity::delete_by_id(7).exec(&db).await.unwrap();
    let topics: Vec<_> = t
        .events()
        .await
        .into_iter()
        .map(|event| event.topic)
        .collect();
    let keys = take_keys(&t).await;
    assert_eq!(keys, [BOOKING_675, BOOKING_7, "trips.Guest:1", BOOKING_7]);
    // A function gets the key although the payload mode gives it no row.
    assert_eq!(topics[..3], keys[..3]);
}

#[on_backends(sqlite)]
async fn a_change_of_a_computed_key_is_refused_unless_the_old_key_is_unknown(t: Trips) {
    let db = Connection::new(t.db.clone());
    t.execute("INSERT INTO trip_note VALUES (1, NULL, 1)").await;
    for (column, value, calls) in [("booking", 675, 2), ("seats", 2, 2), ("seats", 2, 1)] {
        db.execute(&update("trip_note", column, value))
            .await
            .unwrap();
        assert_eq!(take_keys(&t).await, ["675:update:1"]);
        assert_eq!(KEY_OF_NOTE_CALLS.swap(0, Ordering::Relaxed), calls);
    }
    let moved = db.execute(&update("trip_note", "booking", 7)).await;
    assert_refused_for("the ordering key that a function computes", moved);
    assert_eq!(t.count("trip_note WHERE booking = 675").await, 1);
}

#[on_backends(sqlite)]
async fn history_separates_the_rows_of_a_key_or_names_the_missing_option(t: Trips) {
    let db = Connection::new(t.db.clone());
    for id in [1, 2] {
        db.execute(&insert("trip_line", id, Some(675)))
            .await
            .unwrap();
    }
    let found = history::of_id::<line::Entity>(1, &t.db).await.unwrap();
    assert_eq!(found.changes.len(), 1);
    let error = history::of_id::<fee::Entity>(1, &t.db).await.err().unwrap();
    assert!(error.to_string().contains("add `history`"), "{error}");
    for id in [1, 2] {
        db.execute(&insert("trip_fee", id, Some(675)))
            .await
            .unwrap();
    }
    let found = history::with_key::<fee::Entity>(1, &t.db).await.unwrap();
    assert_eq!(found.len(), 1);
    let found = history::of_id::<booking::Entity>(675, &t.db).await.unwrap();
    assert!(found.changes.is_empty());

    let report = history::erase_column::<line::Entity>("booking_id", &t.db)
        .await
        .unwrap();
    assert!(report.is_still_captured);
    assert!(report.remaining_columns.contains("ordering_key"));
}

#[on_backends(sqlite)]
async fn json_with_neither_changes_the_key_nor_hides_a_move(t: Trips) {
    let db = Connection::new(t.db.clone());
    db.execute(&insert("trip_stop", 1, Some(7))).await.unwrap();
    let event = t.event().await;
    assert_eq!(event.payload["after"]["booking_id"], true);
    assert_eq!(event.ordering_key.as_deref(), Some(BOOKING_7));
    assert_refused(db.execute(&update("trip_stop", "booking", 675)).await);
}

#[on_backends(sqlite)]
async fn undo_of_an_event_that_omits_a_column_needs_its_copy(t: Trips) {
    let db = Connection::new(t.db.clone());
    for table in ["trip_line", "trip_stop"] {
        db.execute(&insert(table, 1, Some(7))).await.unwrap();
    }
    let line = history::with_key::<line::Entity>(1, &t.db).await.unwrap();
    history::undo(&line, &db).await.unwrap();
    assert_eq!(t.count("trip_line").await, 0);

    // An update of `seats` could have another ordering key, and the undo would not find it.
    let stop = history::with_key::<stop::Entity>(1, &t.db).await.unwrap();
    let error = history::undo(&stop, &db).await.unwrap_err();
    let text = Error::report(&error).to_string();
    assert!(text.contains("no usable value for the column"), "{text}");
}

#[on_backends(sqlite)]
async fn a_float_is_refused_as_a_part_of_the_key(t: TestDb) {
    let error = fare::Entity::delete_many().exec(&t.db).await.unwrap_err();
    let text = Error::report(&error).to_string();
    assert!(text.contains("cannot use `price`"), "{text}");
}

#[on_every_backend]
async fn an_update_of_the_primary_key_is_refused_by_default(t: Trips) {
    let tables = ["trip_pass", "trip_stub"];
    for table in tables {
        t.execute(&format!(
            "CREATE TABLE {table} (id INT PRIMARY KEY, booking INT, seats INT NOT NULL, \
             FOREIGN KEY (id) REFERENCES trip_booking (id) ON UPDATE CASCADE)"
        ))
        .await;
    }
    let db = Connection::new(t.db.clone());
    for table in tables {
        t.execute(&format!("INSERT INTO {table} VALUES (7, NULL, 1)"))
            .await;
        let mut computed = Query::update();
        computed.table(table).value("id", Expr::cust("id + 668"));
        let mut cascading = update("trip_booking", "id", 8);
        cascading.and_where(Expr::cust("id = 7"));

        let transaction = db.begin().await.unwrap();
        for write in [update(table, "id", 675), computed, cascading] {
            assert_refused_for("`id`", transaction.execute(&write).await);
        }
        transaction.execute(&update(table, "id", 7)).await.unwrap();
        transaction.commit().await.unwrap();
        assert_eq!(t.count(&format!("{table} WHERE id = 7")).await, 1);
        t.execute(&format!("DELETE FROM {table}")).await;
    }
    assert_eq!(take_keys(&t).await, ["trips.Pass:7"]);
}

#[on_every_backend]
async fn with_the_opt_in_only_a_new_primary_key_has_the_old_one(t: Trips) {
    let db = Connection::new(t.db.clone());
    t.execute("INSERT INTO trip_guest VALUES (2, 7, 1)").await;
    for (column, value, previous) in [("id", 1, Some(2)), ("booking", 675, None)] {
        db.execute(&update("trip_guest", column, value))
            .await
            .unwrap();
        let payload = t.event().await.payload;
        assert_eq!(payload["hare_previous_pk"].as_i64(), previous);
    }
    // The other databases refuse every upsert that changes the key.
    if t.backend == Backend::Postgres {
        db.execute(&upsert("trip_guest", "id", 3)).await.unwrap();
        assert_eq!(t.event().await.payload["hare_previous_pk"], 1);
        t.execute("INSERT INTO trip_line VALUES (1, 675, 1)").await;
        assert_refused_for("`id`", db.execute(&upsert("trip_line", "id", 3)).await);
    }
}
