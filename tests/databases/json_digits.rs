//! Events keep every digit of a JSON document, although a model rounds its numbers to 64 bits.

use hare_seaorm::history;
use hare_seaorm_tests::{Backend, TestDb, on_backends};
use sea_orm::sea_query::{Expr, OnConflict};
use sea_orm::{ActiveModelTrait, EntityTrait, IntoActiveModel, Set, TransactionTrait};

use crate::entities::{entity, on_every_write_path};

const LONG: &str = "123456789012345678901234567891";

entity!(sample, "digit_sample", [name = "DigitSample", payload = "before_and_after"], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub taken_at: DateTimeUtc,
    pub probe: i32,
    pub doc: Json,
});

entity!(gauge, "digit_gauge", [name = "DigitGauge"], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub code: String,
    pub doc: Json,
});

mod series {
    use crate::entities::both_strategies;

    both_strategies!(
        "digit_series",
        [name = "DigitSeries", payload = "before_and_after", skip_unchanged],
        {
            #[sea_orm(primary_key, auto_increment = false)]
            pub id: i32,
            pub docs: Option<Vec<Json>>,
        }
    );
}

async fn assert_event_has_all_digits(t: &TestDb) {
    let event = t.event().await;
    assert!(event.text.contains(LONG), "{}", event.text);
}

#[on_backends(sqlite)]
async fn a_generic_insert_keeps_the_digits_under_a_noncanonical_key(t: TestDb) {
    for option in ["", "WITHOUT ROWID"] {
        t.execute(&format!(
            "CREATE TABLE digit_sample (taken_at TEXT PRIMARY KEY DEFAULT CURRENT_TIMESTAMP, \
             probe INT, doc TEXT DEFAULT '[{LONG}]') {option}"
        ))
        .await;
        let new = sample::ActiveModel {
            probe: Set(1),
            ..Default::default()
        };
        let txn = t.db.begin().await.unwrap();
        ActiveModelTrait::insert(new, &txn).await.unwrap();
        txn.commit().await.unwrap();
        assert_event_has_all_digits(&t).await;
        t.execute("DROP TABLE digit_sample").await;
    }
}

#[on_backends(postgres)]
async fn a_generic_insert_keeps_the_digits_under_a_padded_key(t: TestDb) {
    t.execute(&format!(
        "CREATE TABLE digit_gauge (code char(4) PRIMARY KEY, doc json DEFAULT '[{LONG}]')"
    ))
    .await;
    let new = gauge::ActiveModel {
        code: Set("a".to_owned()),
        ..Default::default()
    };
    let txn = t.db.begin().await.unwrap();
    ActiveModelTrait::insert(new, &txn).await.unwrap();
    txn.commit().await.unwrap();
    assert_event_has_all_digits(&t).await;
}

// MySQL's `JSON` type rounds the number when it stores it.
#[on_backends(postgres, mariadb, sqlite)]
async fn a_generic_delete_keeps_the_digits(t: TestDb) {
    t.create_table(sample::Entity).await;
    let offset = if t.backend == Backend::MariaDb {
        ""
    } else {
        "+00:00"
    };
    t.execute(&format!(
        "INSERT INTO digit_sample VALUES ('2026-03-01T10:00:00{offset}', 1, '[{LONG}]')"
    ))
    .await;
    let row = sample::Entity::find().one(&t.db).await.unwrap().unwrap();
    let txn = t.db.begin().await.unwrap();
    ActiveModelTrait::delete(row.into_active_model(), &txn)
        .await
        .unwrap();
    txn.commit().await.unwrap();
    assert_event_has_all_digits(&t).await;
}

async fn create_series(t: &TestDb, element: &str) {
    t.execute(&format!(
        "CREATE TABLE digit_series (id INT PRIMARY KEY, docs {element}[]); \
         INSERT INTO digit_series VALUES (1, NULL)"
    ))
    .await;
}

#[on_backends(postgres)]
async fn skip_unchanged_compares_the_stored_text_of_a_json_array(t: TestDb) {
    let digits = [
        format!("ARRAY['{LONG}1', 'null']"),
        format!("ARRAY['{LONG}2', 'null']"),
    ];
    let values = [&*digits[0], &*digits[1], "ARRAY[]", "NULL"];
    let formats = ["ARRAY['[1]']", "ARRAY['[ 1]']", "ARRAY[' [ 1]']"];
    for (element, values) in [
        ("jsonb", values.to_vec()),
        ("json", [&formats[..], &values].concat()),
    ] {
        let t = TestDb::new(t.backend).await;
        create_series(&t, element).await;
        on_every_write_path!(t, series, |db| {
            for is_upsert in [false, true] {
                for value in values.iter().flat_map(|value| [value; 2]) {
                    let value = Expr::cust(format!("CAST({value} AS {element}[])"));
                    if is_upsert {
                        let conflict = OnConflict::column(Column::Id)
                            .value(Column::Docs, value)
                            .to_owned();
                        let row = ActiveModel {
                            id: Set(1),
                            ..Default::default()
                        };
                        let upsert = Entity::insert(row).on_conflict(conflict);
                        upsert.exec_without_returning(db).await.unwrap();
                    } else {
                        let update = Entity::update_many().col_expr(Column::Docs, value);
                        update.exec(db).await.unwrap();
                    }
                }
            }
        });
        let events = t.events().await;
        let rounds = 2 * crate::entities::WRITE_PATHS;
        assert_eq!(events.len(), values.len() * rounds, "{element}");
        // Each of the two long numbers is in one after image and one before image.
        let numbers: usize = events
            .iter()
            .map(|event| event.text.matches(LONG).count())
            .sum();
        assert_eq!(numbers, 4 * rounds, "{element}");
    }
}

#[on_backends(postgres)]
async fn undo_restores_the_digits_of_a_json_array(t: TestDb) {
    use series::auto::Entity;
    for element in ["json", "jsonb"] {
        let t = TestDb::new(t.backend).await;
        create_series(&t, element).await;
        let docs = format!("'{{{LONG},\"null\"}}'");
        t.execute(&format!("UPDATE digit_series SET docs = {docs}"))
            .await;
        Entity::delete_by_id(1).exec(&t.db).await.unwrap();
        let deleted = history::of_id::<Entity>(1, &t.db).await.unwrap();
        history::undo(&deleted.changes, &t.db).await.unwrap();
        let restored = format!("digit_series WHERE CAST(docs AS text) = {docs}");
        assert_eq!(t.count(&restored).await, 1, "{element}");
    }
}

#[on_backends(postgres)]
async fn an_older_event_with_a_parsed_json_array_still_matches_its_row(t: TestDb) {
    use series::portable::{Column, Entity};
    create_series(&t, "jsonb").await;
    let update = Entity::update_many().col_expr(Column::Docs, Expr::cust("'{0.5000000}'"));
    update.exec(&t.db).await.unwrap();
    t.execute("UPDATE hare_outbox SET payload = replace(payload::text, '0.5000000', '0.5')::json")
        .await;
    let updated = history::of_id::<Entity>(1, &t.db).await.unwrap();
    history::undo(&updated.changes, &t.db).await.unwrap();
    assert_eq!(t.count("digit_series WHERE docs IS NULL").await, 1);
}
