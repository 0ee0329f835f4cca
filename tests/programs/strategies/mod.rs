//! On PostgreSQL, where a write and its events are one statement, the database makes the JSON: that
//! of the library's own encoder.

mod differential;
mod entities;

use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::Set;
use serde_json::json;

#[on_backends(postgres, postgres18)]
async fn a_document_that_nests_too_deep_for_its_event_is_refused_alike(t: TestDb) {
    entities::create(&t).await;
    macro_rules! insert {
        ($module:ident, $depth:expr) => {{
            let document = (0..$depth).fold(json!(1), |inner, _| json!([inner]));
            let new = entities::$module::ActiveModel {
                id: Set(1),
                region: Set("north".to_owned()),
                document: Set(Some(document)),
                ..Default::default()
            };
            let answer = new.insert(&t.db).await.map(drop);
            t.execute("DELETE FROM every; DELETE FROM hare_outbox")
                .await;
            format!("{answer:?}")
        }};
    }
    for depth in 124..=126 {
        assert_eq!(insert!(keys, depth), insert!(portable_keys, depth));
        assert_eq!(insert!(both, depth), insert!(portable_both, depth));
        assert_eq!(insert!(cloud, depth), insert!(portable_cloud, depth));
    }
    assert_eq!(
        [insert!(keys, 126), insert!(both, 125), insert!(cloud, 124)],
        ["Ok(())"; 3]
    );
    assert!(insert!(both, 126).contains("the column `document`"));
    assert!(insert!(cloud, 125).contains("the CloudEvent"));
}

#[on_backends(postgres, postgres18)]
async fn what_the_driver_cannot_read_is_told_as_the_database_has_it(t: TestDb) {
    entities::create(&t).await;
    t.execute(
        "INSERT INTO every (id, region, date, naive, aware, price, exact, \"time\") \
             VALUES (1, '', 'infinity', '-infinity', 'infinity', 'NaN', 'NaN', '24:00')",
    )
    .await;
    use entities::after::{Column, Entity};
    let update = Entity::update_many().col_expr(Column::Small, 1.into());
    assert_eq!(update.exec(&t.db).await.unwrap().rows_affected, 1);
    let after = t.event().await.payload["after"].clone();
    let told = ["date", "naive", "aware", "price", "exact", "time"]
        .map(|column| after[column].as_str().unwrap().to_owned());
    assert_eq!(
        told,
        [
            "infinity",
            "-infinity",
            "infinity",
            "NaN",
            "NaN",
            "00:00:00"
        ]
    );
}
