//! With the single-statement strategy, PostgreSQL builds an event's JSON. It must match the output
//! of the library's encoder.

mod differential;
mod entities;
mod oracle;

use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::Set;
use serde_json::json;

#[on_backends(postgres, postgres18)]
async fn both_strategies_reject_a_document_that_is_nested_too_deeply(t: TestDb) {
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
            let result = new.insert(&t.db).await.map(drop);
            t.execute("DELETE FROM every; DELETE FROM hare_outbox")
                .await;
            format!("{result:?}")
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
async fn values_that_the_driver_cannot_decode_are_emitted_as_database_text(t: TestDb) {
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
    let values = ["date", "naive", "aware", "price", "exact", "time"]
        .map(|column| after[column].as_str().unwrap().to_owned());
    assert_eq!(
        values,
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
