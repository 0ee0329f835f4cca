//! A bound value in an upsert's conflict clause is stored as it would be without capture.

use hare_seaorm::Connection;
use hare_seaorm_tests::{TestDb, admin, on_backends};
use sea_orm::sea_query::{Expr, ExprTrait, OnConflict, Query};
use sea_orm::{ConnectionTrait, Value};
use serde_json::json;

crate::entities::entity!(parameter, "upsert_parameter", [name = "Parameter"], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
});

/// Returns the types of some columns, each with a value.
fn cases() -> Vec<(&'static str, Value)> {
    vec![
        ("VARCHAR(9) CHARACTER SET latin1", "é".into()),
        ("VARCHAR(9) CHARACTER SET utf16", "ab".into()),
        ("JSON", json!({"a": [1, "é"]}).into()),
        ("BLOB", vec![0_u8, 0xff, 0xe9].into()),
        ("ENUM('2', '1')", 1.into()),
        ("ENUM('a', 'é') CHARACTER SET utf8mb4", "é".into()),
        ("BIT(8)", 7.into()),
        ("BIGINT UNSIGNED", u64::MAX.into()),
        ("DOUBLE", (0.1_f64 + 0.2).into()),
        ("DATETIME(6)", "2026-01-02 03:04:05.678901".into()),
        ("INT DEFAULT 1", Value::Int(None)),
    ]
}

/// Upserts the existing row `id`, and returns what its column `content` then holds.
async fn upsert(db: &impl ConnectionTrait, t: &TestDb, id: i32, value: Expr) -> Option<String> {
    let upsert = Query::insert()
        .into_table(parameter::Entity)
        .columns(["id"])
        .values_panic([Expr::val(id)])
        .on_conflict(OnConflict::column("id").value("content", value).to_owned())
        .to_owned();
    db.execute(&upsert).await.unwrap();
    let sql = format!("SELECT HEX(CAST(content AS BINARY)) FROM upsert_parameter WHERE id = {id}");
    admin::row(&t.db, &sql).await.try_get_by_index(0).unwrap()
}

#[on_backends(mariadb, mysql)]
async fn a_parameter_is_converted_to_the_type_of_its_column(t: TestDb) {
    for (column_type, value) in cases() {
        let bare = Expr::val(value.clone());
        let branches = Expr::case(Expr::col("id").gt(0), bare.clone()).finally(bare.clone());
        for expression in [bare, branches.into()] {
            // Each connection prepares the statement anew.
            let plain = t.another_pool(1).await;
            let capturing = Connection::new(plain.clone());
            t.execute(&format!(
                "CREATE TABLE upsert_parameter (id INT PRIMARY KEY, content {column_type})"
            ))
            .await;
            t.execute("INSERT INTO upsert_parameter (id) VALUES (1), (2)")
                .await;
            let expected = upsert(&plain, &t, 1, expression.clone()).await;
            assert_eq!(
                expected.is_none(),
                value == value.as_null(),
                "{column_type}"
            );
            assert_eq!(
                upsert(&capturing, &t, 2, expression).await,
                expected,
                "{column_type}"
            );
            assert_eq!(t.take_events().await.len(), 1, "{column_type}");
            t.execute("DROP TABLE upsert_parameter").await;
            plain.close().await.unwrap();
        }
    }
}
