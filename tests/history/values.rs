//! Undo restores values exactly, compares them by value, and refuses those the entity cannot read.

use chrono::Utc;
use hare_seaorm::history;
use hare_seaorm_tests::{Backend, TestDb, numbers, on_backends, on_every_backend};
use sea_orm::prelude::DateTimeUtc;
use sea_orm::sea_query::Expr;
use sea_orm::{EntityTrait, Set, TransactionTrait, TryIntoModel};
use serde_json::{Value as Json, json};

use crate::entities::*;
use crate::library::in_request;

mod sample {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, EnumIter, DeriveActiveEnum)]
    #[sea_orm(rs_type = "String", db_type = "Enum", enum_name = "cases_phase")]
    pub enum Phase {
        #[sea_orm(string_value = "draft")]
        Draft,
        #[sea_orm(string_value = "done")]
        Done,
    }

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "cases_sample")]
    #[hare(capture(
        app = "cases",
        payload = "before_and_after",
        outbox = hare_seaorm::history::Entity
    ))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        #[sea_orm(column_type = "Json", nullable)]
        pub doc: Option<Json>,
        pub phase: Option<Phase>,
        pub ratio: Option<f32>,
        #[sea_orm(column_type = "Decimal(Some((12, 2)))", nullable)]
        pub price: Option<Decimal>,
        pub seen_at: Option<DateTimeUtc>,
        #[sea_orm(column_type = "Text", nullable)]
        pub body: Option<String>,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

/// A database with the library's tables and the table of `sample`.
struct Samples;

impl Samples {
    async fn make(backend: Backend) -> TestDb {
        let t = TestDb::new(backend).await;
        t.create_table(sample::Entity).await;
        t
    }
}

fn row(id: i32) -> sample::ActiveModel {
    sample::ActiveModel {
        id: Set(id),
        ..Default::default()
    }
}

fn with_doc(id: i32, doc: Option<Json>) -> sample::ActiveModel {
    sample::ActiveModel {
        doc: Set(doc),
        ..row(id)
    }
}

fn with_body(id: i32, body: &str) -> sample::ActiveModel {
    sample::ActiveModel {
        body: Set(Some(body.to_owned())),
        ..row(id)
    }
}

/// Returns a time whose digits after the microsecond are `nanos`. Only SQLite stores them.
fn time_with(nanos: u32) -> DateTimeUtc {
    format!("2026-12-01T12:00:00.123456{nanos:03}Z")
        .parse()
        .unwrap()
}

async fn samples(t: &TestDb) -> Vec<sample::Model> {
    sample::Entity::find()
        .order_by_id_asc()
        .all(&t.db)
        .await
        .unwrap()
}

async fn delete_all(t: &TestDb, request: &str) {
    let delete = sample::Entity::delete_many();
    in_request(request, delete.exec(&t.db)).await.unwrap();
}

/// Returns the row at the time of each of its changes.
async fn versions(t: &TestDb, id: i32) -> Vec<sample::Model> {
    let history = history::of_id::<sample::Entity>(id, &t.db).await.unwrap();
    let rows = times(&history.changes)
        .into_iter()
        .map(|time| history.at(time).unwrap().unwrap());
    rows.map(|row| row.try_into_model().unwrap()).collect()
}

/// Asserts that `at` returns each row as it is now, and so reports no gap.
async fn assert_history_is_current(t: &TestDb) {
    for current in samples(t).await {
        let history = history::of(&current, &t.db).await.unwrap();
        let latest = history.at(Utc::now()).unwrap().unwrap();
        assert_eq!(latest.try_into_model().unwrap(), current);
        assert_eq!(history.known_since(), None);
    }
}

/// Rewrites the events as if the entity had not had `field` when they were written.
async fn remove_field(t: &TestDb, table: &str, field: &str) {
    edit_envelopes(t, table, |envelope| {
        for side in ["before", "after"] {
            if let Some(image) = envelope.get_mut(side).and_then(Json::as_object_mut) {
                image.remove(field).unwrap();
            }
        }
    })
    .await;
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn undoing_a_delete_keeps_json_null_and_sql_null_apart(t: Samples) {
    let docs = [
        Some(Json::Null),
        None,
        Some(json!("null")),
        Some(json!({"a": null})),
    ];
    for (id, doc) in (1..).zip(docs.clone()) {
        with_doc(id, doc).insert(&t.db).await.unwrap();
    }
    assert_history_is_current(&t).await;
    delete_all(&t, "one").await;
    undo_request(&t.db, "one").await;
    assert_eq!(
        Vec::from_iter(samples(&t).await.into_iter().map(|row| row.doc)),
        docs
    );
    assert_eq!(t.count("cases_sample WHERE doc IS NULL").await, 1);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn undoing_an_update_keeps_json_null_and_sql_null_apart(t: Samples) {
    // The images of the first two updates show no difference.
    let docs = [Some(Json::Null), None, Some(Json::Null), Some(json!([1]))];
    let mut written = vec![with_doc(1, docs[0].clone()).insert(&t.db).await.unwrap()];
    for (step, doc) in docs.into_iter().enumerate().skip(1) {
        written.push(
            in_request(&step.to_string(), with_doc(1, doc).update(&t.db))
                .await
                .unwrap(),
        );
    }
    assert_eq!(versions(&t, 1).await, written);
    for step in [3, 2, 1] {
        undo_request(&t.db, &step.to_string()).await;
        assert_eq!(samples(&t).await, written[step - 1..step]);
        assert_eq!(
            t.count("cases_sample WHERE doc IS NULL").await,
            i64::from(step == 2)
        );
    }
}

#[on_every_backend]
async fn nanoseconds_are_restored(t: Samples) {
    let seen = |nanos| sample::ActiveModel {
        seen_at: Set(Some(time_with(nanos))),
        ..row(1)
    };
    let first = seen(789).insert(&t.db).await.unwrap();
    if t.backend == Backend::Sqlite {
        assert_eq!(first.seen_at, Some(time_with(789)));
    }
    let second = in_request("one", seen(1).update(&t.db)).await.unwrap();
    assert_eq!(versions(&t, 1).await, [first.clone(), second.clone()]);

    delete_all(&t, "two").await;
    undo_request(&t.db, "two").await;
    assert_eq!(samples(&t).await, [second]);
    undo_request(&t.db, "one").await;
    assert_eq!(samples(&t).await, [first]);
}

#[on_every_backend]
async fn events_without_exact_values_stay_usable(t: Samples) {
    let new = |id| sample::ActiveModel {
        seen_at: Set(Some(time_with(789))),
        ..with_doc(id, Some(Json::Null))
    };
    in_request("insert", new(1).insert(&t.db)).await.unwrap();
    let deleted = new(2).insert(&t.db).await.unwrap();
    in_request("delete", deleted.clone().delete(&t.db))
        .await
        .unwrap();
    // A stored event can lack `hare_exact`.
    edit_envelopes(&t, "hare_history", |envelope| {
        envelope
            .as_object_mut()
            .unwrap()
            .remove("hare_exact")
            .unwrap();
    })
    .await;

    // The row holds more than its event shows, which is neither a gap nor a conflict.
    let history = history::of_id::<sample::Entity>(1, &t.db).await.unwrap();
    assert_eq!(history.at(Utc::now()).unwrap().unwrap().id, Set(1));
    undo_request(&t.db, "insert").await;

    // The documented limit: JSON `null` becomes SQL NULL, and times keep only microseconds.
    undo_request(&t.db, "delete").await;
    let seen_at = if t.backend == Backend::Sqlite {
        Some(time_with(0))
    } else {
        deleted.seen_at
    };
    assert_eq!(
        samples(&t).await,
        [sample::Model {
            doc: None,
            seen_at,
            ..deleted
        }]
    );
}

#[on_every_backend]
async fn undo_refuses_an_enum_variant_that_the_entity_no_longer_has(t: Samples) {
    // The database still accepts the variant.
    match t.backend {
        Backend::Postgres => t.execute("ALTER TYPE cases_phase ADD VALUE 'legacy'").await,
        Backend::Sqlite => {}
        _ => {
            t.execute("ALTER TABLE cases_sample MODIFY phase ENUM('draft', 'done', 'legacy')")
                .await
        }
    }
    let in_phase = |id, phase| sample::ActiveModel {
        phase: Set(Some(phase)),
        ..row(id)
    };
    for id in [1, 2] {
        in_phase(id, sample::Phase::Draft)
            .insert(&t.db)
            .await
            .unwrap();
    }
    in_request("update", in_phase(1, sample::Phase::Done).update(&t.db))
        .await
        .unwrap();
    in_request("delete", sample::Entity::delete_by_id(2).exec(&t.db))
        .await
        .unwrap();
    replace_in_payloads(&t, "hare_history", "\"draft\"", "\"legacy\"").await;

    let before = samples(&t).await;
    for request in ["update", "delete"] {
        let changes = changes_of(&t.db, request).await;
        refused_undo(&t, &changes).await;
        assert_eq!(samples(&t).await, before);

        // Committing the caller's transaction does not store the value either.
        let txn = t.db.begin().await.unwrap();
        history::undo(&changes, &txn).await.unwrap_err();
        txn.commit().await.unwrap();
        assert_eq!(samples(&t).await, before);
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn undo_refuses_null_for_a_field_that_is_no_longer_optional(t: TestDb) {
    t.execute("CREATE TABLE cases_item (id INT PRIMARY KEY, pos INT, note TEXT)")
        .await;
    let deleted = add_item(&t.db, 1, 7).await;
    in_request("one", deleted.delete(&t.db)).await.unwrap();
    replace_in_payloads(&t, "hare_outbox", "\"pos\":7", "\"pos\":null").await;
    refused_undo(&t, &changes_of(&t.db, "one").await).await;
    assert_eq!(t.count("cases_item").await, 0);
}

#[on_every_backend]
async fn floats_are_compared_by_value(t: Samples) {
    for (id, ratio) in (1..).zip([3e10_f32, 1e-7, 0.1, 1e6, 1e21, -2.5e-20]) {
        let new = sample::ActiveModel {
            ratio: Set(Some(ratio)),
            ..row(id)
        };
        in_request("insert", new.insert(&t.db)).await.unwrap();
    }
    let inserted = samples(&t).await;
    let update = sample::Entity::update_many().col_expr(sample::Column::Body, Expr::val("a"));
    in_request("update", update.exec(&t.db)).await.unwrap();
    assert_history_is_current(&t).await;

    delete_all(&t, "delete").await;
    undo_request(&t.db, "delete").await;
    undo_request(&t.db, "update").await;
    assert_eq!(samples(&t).await, inserted);
    undo_request(&t.db, "insert").await;
    assert_eq!(samples(&t).await, []);
}

#[on_every_backend]
async fn decimals_are_compared_by_value_after_the_column_was_widened(t: Samples) {
    let mut t = t;
    let priced = |price: &str| sample::ActiveModel {
        price: Set(Some(price.parse().unwrap())),
        ..row(1)
    };
    let inserted = in_request("insert", priced("100.00").insert(&t.db))
        .await
        .unwrap();
    in_request("update", priced("1.50").update(&t.db))
        .await
        .unwrap();
    match t.backend {
        Backend::Postgres => {
            t.execute("ALTER TABLE cases_sample ALTER price TYPE numeric(12, 4)")
                .await
        }
        // SQLite ignores a column's scale.
        Backend::Sqlite => {}
        _ => {
            t.execute("ALTER TABLE cases_sample MODIFY price DECIMAL(12, 4)")
                .await
        }
    }
    // PostgreSQL rejects statements that were prepared for the old column type.
    t.db = t.another_pool(2).await;
    assert_history_is_current(&t).await;

    // A difference in one of the new digits is a real conflict.
    t.execute("UPDATE cases_sample SET price = 1.5001").await;
    refused_undo(&t, &changes_of(&t.db, "update").await).await;
    t.execute("UPDATE cases_sample SET price = 1.5").await;

    undo_request(&t.db, "update").await;
    assert_eq!(samples(&t).await, [inserted]);
    assert_eq!(versions(&t, 1).await.len(), 3);
    undo_request(&t.db, "insert").await;
    assert_eq!(samples(&t).await, []);
}

#[on_every_backend]
async fn undo_omits_a_nullable_column_that_was_added_later(t: Samples) {
    let deleted = with_doc(1, Some(json!([1]))).insert(&t.db).await.unwrap();
    let updated = with_doc(2, Some(json!([2]))).insert(&t.db).await.unwrap();
    in_request("one", async {
        deleted.clone().delete(&t.db).await.unwrap();
        with_doc(2, Some(json!([3]))).update(&t.db).await.unwrap();
    })
    .await;
    remove_field(&t, "hare_history", "body").await;
    t.execute("UPDATE cases_sample SET body = 'set by the migration'")
        .await;

    undo_losing(&t, &changes_of(&t.db, "one").await, "cases_sample.body").await;
    let body = Some("set by the migration".to_owned());
    assert_eq!(
        samples(&t).await,
        [deleted, sample::Model { body, ..updated }]
    );
}

#[on_every_backend]
async fn undo_restores_rows_deleted_before_and_after_a_column_was_added(t: Samples) {
    let old = row(1).insert(&t.db).await.unwrap();
    delete_all(&t, "one").await;
    remove_field(&t, "hare_history", "body").await;
    let new = with_body(2, "kept").insert(&t.db).await.unwrap();
    delete_all(&t, "one").await;
    let changes = changes_of(&t.db, "one").await;
    let error = undo_losing(&t, &changes, "cases_sample.body").await;
    assert!(error.contains(&changes[0].event_id.to_string()), "{error}");
    assert_eq!(samples(&t).await, [old, new]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn undo_refuses_a_required_column_that_was_added_later(t: Items) {
    let deleted = add_item(&t.db, 1, 7).await;
    in_request("one", deleted.delete(&t.db)).await.unwrap();
    remove_field(&t, "hare_outbox", "pos").await;
    let reason = refused_undo(&t, &changes_of(&t.db, "one").await).await;
    assert!(reason.contains("`pos`"), "{reason}");
    assert_eq!(t.count("cases_item").await, 0);
}

#[on_every_backend]
async fn undo_restores_more_data_than_fits_in_one_packet(t: Samples) {
    // 18 MB exceed MariaDB's default `max_allowed_packet` of 16 MiB. The other databases accept far
    // more, so 2.4 MB suffice there: undo writes at most 512 KiB in one statement.
    let count: u16 = if t.backend == Backend::MariaDb {
        450
    } else {
        60
    };
    let body = if t.backend == Backend::Sqlite {
        "hex(zeroblob(20000))"
    } else {
        "REPEAT('0', 40000)"
    };
    let ids = numbers(count.into());
    t.execute(&format!(
        "INSERT INTO cases_sample (id, body) SELECT n, {body} FROM {ids}"
    ))
    .await;
    delete_all(&t, "one").await;
    undo_request(&t.db, "one").await;
    assert_eq!(
        t.count(&format!("cases_sample WHERE body = {body}")).await,
        i64::from(count)
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_later_change_of_an_added_column_blocks_an_undo(t: Items) {
    in_request("one", add_item(&t.db, 1, 1)).await;
    replace_in_payloads(&t, "hare_outbox", r#","note":"private""#, "").await;
    let noted = item::Entity::update_many()
        .col_expr(item::Column::Note, sea_orm::sea_query::Expr::val("new"));
    noted.exec(&t.db).await.unwrap();
    let reason = refused_undo(&t, &changes_of(&t.db, "one").await).await;
    assert!(reason.contains("changed again by event"), "{reason}");
}
