//! A write with a long list of keys binds the application's values as SeaORM does.

use chrono::{NaiveDateTime, NaiveTime};
use hare_seaorm::Connection;
use hare_seaorm_tests::{Backend, TestDb, numbers, on_backends};
use sea_orm::prelude::{DateTimeUtc, Decimal, Uuid};
use sea_orm::sea_query::{Expr, Query, UpdateStatement};
use sea_orm::{
    ConnectionTrait, DbBackend, DbErr, ExprTrait, SqlErr, Statement, TransactionTrait, Value,
};

use super::entity;

entity!(sample, "sample", "after", (id: i32));

const ROWS: usize = 65;

fn update(column: &'static str, value: Expr) -> UpdateStatement {
    Query::update().table("sample").value(column, value).take()
}

/// Runs `update`, and returns its count and the bytes that it stores in `column`.
async fn outcome(
    t: &TestDb,
    db: &impl ConnectionTrait,
    update: &UpdateStatement,
    column: &str,
) -> Result<(u64, Option<String>), Option<SqlErr>> {
    t.execute(&format!("UPDATE sample SET {column} = NULL"))
        .await;
    let result = db.execute(update).await;
    let result = result.map_err(|error: DbErr| error.sql_err())?;
    let select = format!("SELECT MAX(HEX(CONCAT({column}))) FROM sample");
    let stored = t.rows(&select).await[0].try_get_by_index(0).unwrap();
    Ok((result.rows_affected(), stored))
}

async fn create_table(t: &TestDb) {
    t.execute(&format!(
        "CREATE TABLE sample (id int PRIMARY KEY, label int NOT NULL UNIQUE, n int NOT NULL, \
         words varchar(99) CHARACTER SET utf8mb4, bytes varbinary(99), exact decimal(40, 20), \
         real_number double, moment datetime(6), document json); \
         INSERT INTO sample (id, label, n) SELECT n, n, 0 FROM {}",
        numbers(ROWS)
    ))
    .await;
}

#[on_backends(mariadb, mysql)]
async fn each_type_of_value_is_stored_as_without_capture(t: TestDb) {
    create_table(&t).await;
    let time: DateTimeUtc = "2026-12-24T08:00:00.123456Z".parse().unwrap();
    let midnight = NaiveDateTime::from(time.date_naive());
    let exact: Decimal = "12345678.12345678901234567891".parse().unwrap();
    let date_like = |text: &str| Value::from(text.parse::<NaiveTime>().unwrap());
    let cases: [(&str, &str, Value); 32] = [
        ("words", "?", "it's a \\ \0 ? é 🐇".into()),
        ("words", "?", "".into()),
        ("words", "?", Value::String(None)),
        ("words", "CONCAT(? = 'É', 'a')", "é".into()),
        ("words", "?", true.into()),
        ("words", "?", u64::MAX.into()),
        ("words", "1-?", (-1).into()),
        ("words", "?", exact.into()),
        ("words", "?", time.date_naive().into()),
        ("words", "?", midnight.into()),
        ("words", "?", time.into()),
        ("words", "CONCAT(?)", time.time().into()),
        ("words", "LENGTH(?)", time.naive_utc().into()),
        ("words", "?", midnight.time().into()),
        ("words", "?", date_like("01:02:03")),
        (
            "moment",
            "TIMESTAMP('2026-01-01', ?)",
            date_like("10:11:12.123456"),
        ),
        ("exact", "? + 0", midnight.date().into()),
        ("words", "'2026-12-24T00:00' = ?", midnight.into()),
        ("bytes", "?", vec![0_u8, 0xff, b'\''].into()),
        ("bytes", "?", Uuid::from_u128(u128::MAX - 7).into()),
        ("bytes", "?", "é".into()),
        ("exact", "? * 3", exact.into()),
        ("exact", "? + 1", true.into()),
        (
            "exact",
            "CAST(1 AS DECIMAL(40, 20)) + ?",
            exact.to_string().into(),
        ),
        ("real_number", "?", 0.1_f32.into()),
        ("real_number", "? / 3", 1e-300_f64.into()),
        ("moment", "?", time.into()),
        ("moment", "?", time.fixed_offset().into()),
        ("moment", "? + INTERVAL 1 DAY", time.naive_utc().into()),
        ("moment", "TIMESTAMP('2026-01-01', ?)", time.time().into()),
        ("document", "?", serde_json::json!({"a": ["é", 1]}).into()),
        ("document", "JSON_ARRAY(?)", 1.5_f64.into()),
    ];
    let mut differences = Vec::new();
    let cases = cases.iter().flat_map(|case| [(case, false), (case, true)]);
    for ((column, sql, value), has_long_filter) in cases {
        let mut update = update(column, Expr::cust_with_values(*sql, [value.clone()]));
        if has_long_filter {
            update.and_where(Expr::col("label").is_in(0..100));
        }
        let plain = outcome(&t, &t.another_pool(1).await, &update, column).await;
        assert!(plain.is_ok(), "{column} = {sql} with {value:?}");
        let capturing = Connection::new(t.another_pool(1).await);
        let captured = outcome(&t, &capturing, &update, column).await;
        let events = t.take_events().await.len();
        if (&captured, events) != (&plain, ROWS) {
            differences.push(format!(
                "{column} = {sql} with {value:?}: {captured:?}, {plain:?}"
            ));
        }
    }
    assert!(differences.is_empty(), "{differences:#?}");
}

#[on_backends(mariadb, mysql)]
async fn an_unsigned_value_stays_unsigned_beside_a_long_filter(t: TestDb) {
    create_table(&t).await;
    t.execute("UPDATE sample SET n = 7").await;
    let mut update = update("n", Expr::col("n").sub(9_u32));
    update.and_where(Expr::col("label").is_in(0..100));
    let capturing = Connection::new(t.db.clone());
    for result in [
        t.db.execute(&update).await,
        capturing.execute(&update).await,
    ] {
        let error = result.unwrap_err().to_string();
        assert!(error.contains("1690"), "{error}");
    }
    assert_eq!(t.count("sample WHERE n = 7").await, ROWS as i64);
}

#[on_backends(mysql)]
async fn a_long_filter_can_compare_a_uuid_with_text(t: TestDb) {
    create_table(&t).await;
    t.execute("UPDATE sample SET words = 'a'").await;
    let mut update = update("exact", Expr::val(1));
    update.and_where(Expr::col("label").is_in(0..100));
    update.and_where(Expr::col("words").ne(Uuid::max()));
    let plain = outcome(&t, &t.another_pool(1).await, &update, "exact").await;
    assert_eq!(plain.as_ref().unwrap().0, ROWS as u64);
    let capturing = Connection::new(t.db.clone());
    assert_eq!(outcome(&t, &capturing, &update, "exact").await, plain);
}

#[on_backends(mariadb, mysql)]
async fn a_failed_write_leaves_no_value_in_the_session(t: TestDb) {
    create_table(&t).await;
    let pool = t.another_pool(1).await;
    let mut update = update("words", Expr::val("it's secret"));
    update.value("label", 1);
    let capturing = Connection::new(pool.clone());
    capturing.execute(&update).await.unwrap_err();
    let variables = match t.backend {
        Backend::MariaDb => "information_schema.user_variables WHERE TRUE",
        _ => "performance_schema.user_variables_by_thread WHERE thread_id = PS_CURRENT_THREAD_ID()",
    };
    let sql = format!("SELECT 1 FROM {variables} AND variable_value LIKE '%secret%'");
    let found = pool.query_all_raw(Statement::from_string(DbBackend::MySql, sql));
    assert_eq!(found.await.unwrap().len(), 0);
}

#[on_backends(mariadb, mysql)]
async fn a_failed_write_leaves_the_transaction_usable(t: TestDb) {
    create_table(&t).await;
    let txn = Connection::new(t.db.clone()).begin().await.unwrap();
    let error = txn.execute(&update("label", Expr::val(1))).await;
    let error = error.unwrap_err().sql_err();
    assert!(matches!(error, Some(SqlErr::UniqueConstraintViolation(_))));
    txn.execute(&update("n", Expr::val(1))).await.unwrap();
    txn.commit().await.unwrap();
    assert_eq!(t.count("sample WHERE n = 1").await, ROWS as i64);
    assert_eq!(t.events().await.len(), ROWS);
}

#[on_backends(mariadb, mysql)]
async fn a_write_that_sets_the_last_id_reports_it(t: TestDb) {
    create_table(&t).await;
    let update = update("n", Expr::cust("LAST_INSERT_ID(42)"));
    let result = Connection::new(t.db.clone()).execute(&update).await;
    assert_eq!(result.unwrap().last_insert_id(), 42);
}
