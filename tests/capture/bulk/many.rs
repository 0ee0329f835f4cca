//! Writes that affect more rows than fit in a chunk.

use std::collections::BTreeSet;

use hare_seaorm::{Connection, outbox};
use hare_seaorm_tests::shop::{line, widget};
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{Backend, Shop, TestDb, numbers, on_backends, on_every_backend};
use sea_orm::sea_query::{Expr, ExprTrait, OnConflict};
use sea_orm::{
    ColumnTrait, Delete, EntityTrait, Insert, PaginatorTrait, QueryFilter, TransactionTrait, Update,
};

use super::{new_line, operations, part};

/// A full chunk of 5,000 rows and a partial one.
const ROWS: i32 = 5_145;

/// Inserts [`ROWS`] widgets with raw SQL, with sizes counting from 0. Emits no events.
async fn insert_widgets(t: &TestDb) {
    for start in (0..ROWS).step_by(1_000) {
        let rows: Vec<_> = (start..Ord::min(ROWS, start + 1_000))
            .map(|size| format!("('nut', {size})"))
            .collect();
        t.execute(&format!(
            "INSERT INTO widget (name, size) VALUES {}",
            rows.join(", ")
        ))
        .await;
    }
}

/// Returns the maximum number of lines that one statement can insert. Each line binds four values.
fn max_lines(t: &TestDb) -> i32 {
    let max_parameters = match t.backend {
        Backend::Sqlite => 32_766,
        Backend::Postgres | Backend::MariaDb | Backend::MySql => 65_535,
    };
    max_parameters / 4
}

async fn emitted_keys(t: &TestDb) -> Vec<i64> {
    t.events()
        .await
        .iter()
        .map(|event| event.payload["pk"].as_i64().unwrap())
        .collect()
}

#[on_every_backend]
async fn a_chunked_update_emits_one_event_per_row(t: Shop) {
    insert_widgets(&t).await;
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    for module in ["both", "after", "keys"] {
        macro_rules! update {
            ($module:ident) => {
                widget::$module::Entity::update_many()
                    .col_expr(
                        widget::$module::Column::Size,
                        Expr::col(widget::$module::Column::Size).add(100_000),
                    )
                    .filter(widget::$module::Column::Size.gt(44))
                    .exec(&db)
                    .await
                    .unwrap()
                    .rows_affected
            };
        }
        let affected = match module {
            "both" => update!(both),
            "after" => update!(after),
            _ => update!(keys),
        };
        assert_eq!(affected, 5_100);
        // The update is one statement. SQLite inserts the events with three more, and reads the
        // before images with one. MariaDB and MySQL take one for each 256 events or after images,
        // so that no cached statement is long, and 100 to evict the update.
        let expected = match (t.backend, module) {
            (Backend::Postgres, _) => 1,
            (Backend::MariaDb | Backend::MySql, "both") => 153,
            (Backend::MariaDb | Backend::MySql, "after") => 151,
            (Backend::MariaDb | Backend::MySql, _) => 130,
            (Backend::Sqlite, "both") => 5,
            (Backend::Sqlite, _) => 4,
        };
        let sql = statements.take();
        assert_eq!(sql.len(), expected, "{module}");
        let events = t.take_events().await;
        let keys: BTreeSet<_> = events
            .iter()
            .map(|event| event.payload["pk"].as_i64().unwrap())
            .collect();
        assert_eq!((events.len(), keys.len()), (5_100, 5_100));
        if module == "both" {
            assert!(events.iter().all(|event| {
                let size = |image: &str| event.payload[image]["size"].as_i64().unwrap();
                size("before") + 100_000 == size("after")
            }));
        }
    }
}

#[on_every_backend]
async fn a_thousand_rows_take_few_statements(t: Shop) {
    t.execute(&format!(
        "INSERT INTO widget (name, size) VALUES ('nut', 1){}",
        ", ('nut', 1)".repeat(999)
    ))
    .await;
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    let update = widget::both::Entity::update_many().col_expr(widget::both::Column::Size, 2.into());
    assert_eq!(update.exec(&db).await.unwrap().rows_affected, 1_000);
    let expected = match t.backend {
        Backend::Postgres => 1,
        // The read, the write, four lists of keys and seven batches of events.
        Backend::MariaDb | Backend::MySql => 13,
        Backend::Sqlite => 3,
    };
    let sql = statements.take();
    assert_eq!(sql.len(), expected, "{sql:#?}");
    assert_eq!(emitted_keys(&t).await.len(), 1_000);
}

// SeaORM's own builders must get the result that a single statement would return.
#[on_every_backend]
async fn seaorms_builders_on_a_capturing_connection_emit_one_event_per_row(t: Shop) {
    t.create_table(part::Entity).await;
    for start in [0, 3_000] {
        let rows: Vec<_> = (start..start + 3_000)
            .map(|code| format!("('{code}', 1)"))
            .collect();
        t.execute(&format!(
            "INSERT INTO part (code, stock) VALUES {}",
            rows.join(", ")
        ))
        .await;
    }
    let db = Connection::new(t.db.clone());
    let update = Update::many(part::Entity)
        .col_expr(part::Column::Stock, 2.into())
        .filter(part::Column::Stock.eq(1));
    assert_eq!(update.exec(&db).await.unwrap().rows_affected, 6_000);
    let events = t.take_events().await;
    assert!(
        events
            .iter()
            .all(|event| event.payload["before"]["stock"] == 1
                && event.payload["after"]["stock"] == 2)
    );
    let distinct = |events: &[hare_seaorm_tests::Event]| {
        events
            .iter()
            .map(|event| event.payload["pk"].as_i64())
            .collect::<BTreeSet<_>>()
            .len()
    };
    assert_eq!((events.len(), distinct(&events)), (6_000, 6_000));
    assert_eq!(
        Delete::many(part::Entity)
            .exec(&db)
            .await
            .unwrap()
            .rows_affected,
        6_000
    );
    let events = t.take_events().await;
    assert_eq!((events.len(), distinct(&events)), (6_000, 6_000));
}

#[on_every_backend]
async fn a_chunked_delete_emits_one_event_per_row(t: Shop) {
    insert_widgets(&t).await;
    let result = widget::after::Entity::delete_many()
        .filter(widget::after::Column::Size.gt(44))
        .exec(&t.db)
        .await
        .unwrap();
    assert_eq!(result.rows_affected, 5_100);
    let keys = emitted_keys(&t).await;
    assert_eq!(keys.iter().collect::<BTreeSet<_>>().len(), 5_100);
    assert_eq!(keys.len(), 5_100);
    assert_eq!(t.count("widget").await, 45);
}

#[on_every_backend]
async fn a_chunked_update_matches_composite_keys(t: Shop) {
    for start in (0..ROWS).step_by(1_000) {
        let rows: Vec<_> = (start..Ord::min(ROWS, start + 1_000))
            .map(|at| format!("({}, {}, 'nut', 1)", at / 100, at % 100))
            .collect();
        t.execute(&format!(
            "INSERT INTO order_line (order_id, number, product, quantity) VALUES {}",
            rows.join(", ")
        ))
        .await;
    }
    let update = line::Entity::update_many().col_expr(line::Column::Quantity, Expr::val(2));
    assert_eq!(
        update.exec(&t.db).await.unwrap().rows_affected,
        u64::try_from(ROWS).unwrap()
    );
    let events = t.take_events().await;
    let keys: BTreeSet<_> = events
        .iter()
        .map(|event| event.payload["pk"].to_string())
        .collect();
    assert_eq!((events.len(), keys.len()), (5_145, 5_145));
    assert!(
        events
            .iter()
            .all(|event| event.payload["before"]["quantity"] == 1
                && event.payload["after"]["quantity"] == 2)
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn as_many_rows_as_seaorm_inserts_at_once_are_captured(t: Shop) {
    let limit = max_lines(&t);
    let rows = |order, count| (0..count).map(move |number| new_line(order, number, "nut"));
    Insert::many(rows(1, limit + 1))
        .exec_without_returning(&t.db)
        .await
        .unwrap_err();
    Insert::many(rows(1, limit))
        .exec_without_returning(&t.db)
        .await
        .unwrap();
    assert_eq!(t.events().await, []);
    let count = line::Entity::insert_many(rows(2, limit))
        .exec_without_returning(&t.db)
        .await
        .unwrap();
    assert_eq!(count, u64::try_from(limit).unwrap());
    assert_eq!(outbox::Entity::find().count(&t.db).await.unwrap(), count);
    let events = t.take_events().await;
    let numbers: Vec<_> = events
        .iter()
        .map(|event| event.payload["pk"]["number"].as_i64().unwrap())
        .collect();
    assert!(numbers.is_sorted());
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn as_many_rows_as_seaorm_upserts_at_once_are_captured(t: Shop) {
    let limit = max_lines(&t);
    t.execute(&format!(
        "INSERT INTO order_line (order_id, number, product, quantity) \
         SELECT 1, n, 'nut', 1 FROM {}",
        numbers(usize::try_from(limit - 1).unwrap())
    ))
    .await;
    let replaced = OnConflict::columns([line::Column::OrderId, line::Column::Number])
        .update_column(line::Column::Product)
        .to_owned();
    let upsert = line::Entity::insert_many((0..limit).map(|number| new_line(1, number, "bolt")))
        .on_conflict(replaced);
    upsert.exec_without_returning(&t.db).await.unwrap();
    let events = t.take_events().await;
    assert_eq!(events.len(), usize::try_from(limit).unwrap());
    assert_eq!(
        (events[0].operation(), &events[0].payload["pk"]["number"]),
        ("insert", &0.into())
    );
    assert!(
        events[1..]
            .iter()
            .all(|event| event.payload["before"]["product"] == "nut"
                && event.payload["after"]["product"] == "bolt")
    );
}

// A failed statement leaves no changes, however many chunks it has written.
#[on_every_backend]
async fn one_failing_row_rolls_back_all_chunks(t: Shop) {
    insert_widgets(&t).await;
    t.execute(if t.backend == Backend::Sqlite {
        "CREATE TRIGGER small BEFORE UPDATE ON widget WHEN NEW.size >= 105100 \
         BEGIN SELECT RAISE(ABORT, 'small'); END"
    } else {
        "ALTER TABLE widget ADD CONSTRAINT small CHECK (size < 105100)"
    })
    .await;
    let update = widget::both::Entity::update_many().col_expr(
        widget::both::Column::Size,
        Expr::col(widget::both::Column::Size).add(100_000),
    );
    update.exec(&t.db).await.unwrap_err();
    assert_eq!(t.take_events().await, []);
    assert_eq!(
        t.rows("SELECT id FROM widget WHERE size >= 100000")
            .await
            .len(),
        0
    );
}

// On PostgreSQL the statement also inserts the events, so it binds more parameters than the
// caller's statement.
#[on_backends(postgres, postgres18)]
async fn a_filter_at_the_bind_parameter_limit_is_captured(t: Shop) {
    use widget::both::{Column, Entity};
    t.execute("INSERT INTO widget (name, size) VALUES ('nut', 1), ('bolt', 1)")
        .await;
    let update = Entity::update_many()
        .col_expr(Column::Size, 2.into())
        .filter(Column::Id.is_in(1..=65_534));
    assert_eq!(update.exec(&t.db).await.unwrap().rows_affected, 2);
    let txn = t.db.begin().await.unwrap();
    let delete = Entity::delete_many().filter(Column::Id.is_in(1..=65_535));
    assert_eq!(delete.exec(&txn).await.unwrap().rows_affected, 2);
    txn.commit().await.unwrap();
    assert_eq!(
        operations(&t.take_events().await),
        ["update", "update", "delete", "delete"]
    );
}

#[on_every_backend]
async fn a_filter_at_the_bind_parameter_limit_can_match_more_rows_than_a_chunk(t: Shop) {
    use widget::both::{Column, Entity};
    let rows: Vec<String> = (1..=5_001).map(|size| format!("('nut', {size})")).collect();
    t.execute(&format!(
        "INSERT INTO widget (name, size) VALUES {}",
        rows.join(", ")
    ))
    .await;
    let max_parameters = if t.backend == Backend::Sqlite {
        32_766
    } else {
        65_535
    };
    let delete = Entity::delete_many().filter(Column::Id.is_in(1..=max_parameters));
    assert_eq!(delete.exec(&t.db).await.unwrap().rows_affected, 5_001);
    assert_eq!(
        (t.count("widget").await, t.count("hare_outbox").await),
        (0, 5_001)
    );
}
