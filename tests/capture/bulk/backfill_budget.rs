//! A backfill's batches fit in its memory budget, and every row still gets exactly one event.

use hare_seaorm::Error;
use hare_seaorm::capture::{Backfill, CapturedEntity, backfill};
use hare_seaorm_tests::shop::widget;
use hare_seaorm_tests::statements::{Statements, pool_interrupted_by};
use hare_seaorm_tests::{Backend, Shop, TestDb, on_backends, on_every_backend};
use sea_orm::{ColumnTrait, Set};
use serde_json::{Value as Json, json};

use super::{keys, new_widget};

/// Two rows with [`LARGE`] bytes of text fit in this budget, and three do not.
const BUDGET: usize = 1_000_000;
const LARGE: usize = 100_000;
/// A JSON document or an array of this size needs as much memory as [`LARGE`] bytes of text.
const LARGE_PARSED: usize = LARGE / 8;
const OVERSIZED: usize = 3 * LARGE;

pub(super) mod document {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "budget_document")]
    #[hare(capture(app = "budget"))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub body: Option<String>,
        pub data: Option<Vec<u8>>,
        pub details: Option<Json>,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

mod counter {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "budget_counter")]
    #[hare(capture(app = "budget"))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub total: i64,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

mod article {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Copy, Debug, PartialEq, Eq, EnumIter, DeriveActiveEnum)]
    #[sea_orm(rs_type = "String", db_type = "Enum", enum_name = "budget_state")]
    pub enum State {
        #[sea_orm(string_value = "draft")]
        Draft,
    }

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "budget_article")]
    #[hare(capture(app = "budget"))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub state: State,
        pub tags: Vec<String>,
        #[sea_orm(column_type = "Json")]
        pub details: Json,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

/// A database with an empty table for `document`.
pub(super) struct Documents;

impl Documents {
    pub(super) async fn make(backend: Backend) -> TestDb {
        let t = TestDb::make(backend).await;
        let columns = match backend {
            Backend::Postgres => "body TEXT, data BYTEA, details JSONB",
            Backend::MariaDb | Backend::MySql => {
                "body LONGTEXT CHARACTER SET utf8mb4, data LONGBLOB, details JSON"
            }
            Backend::Sqlite => "body TEXT, data BLOB, details TEXT",
        };
        t.execute(&format!(
            "CREATE TABLE budget_document (id INT PRIMARY KEY, {columns})"
        ))
        .await;
        t
    }
}

/// Replaces all documents with `rows`, numbered from 1. Emits no events.
async fn set_documents(t: &TestDb, rows: Vec<document::ActiveModel>) {
    t.execute("DELETE FROM budget_document").await;
    let numbered = rows
        .into_iter()
        .zip(1_i32..)
        .map(|(row, id)| document::ActiveModel { id: Set(id), ..row });
    sea_orm::Insert::many(numbered)
        .exec_without_returning(&t.db)
        .await
        .unwrap();
}

fn with_body(body: String) -> document::ActiveModel {
    document::ActiveModel {
        body: Set(Some(body)),
        ..Default::default()
    }
}

/// Stores one document for each size, with a body of that many bytes.
async fn set_sizes(t: &TestDb, sizes: &[usize]) {
    let rows = sizes.iter().map(|size| with_body("x".repeat(*size)));
    set_documents(t, rows.collect()).await;
}

/// Runs the backfill, and returns the number of rows in each of its batches.
async fn batch_lengths<E: CapturedEntity>(backfill: Backfill<'_, E>) -> Vec<u64> {
    let (sender, totals) = std::sync::mpsc::channel();
    let rows = backfill
        .on_progress(move |progress| sender.send(progress.rows()).unwrap())
        .await
        .unwrap();
    let totals: Vec<u64> = std::iter::once(0).chain(totals.try_iter()).collect();
    assert_eq!(totals.last(), Some(&rows));
    totals.windows(2).map(|pair| pair[1] - pair[0]).collect()
}

/// Asserts that the outbox has one event for each id, in this order, and empties it.
async fn assert_emitted(t: &TestDb, ids: impl IntoIterator<Item = i32>) {
    let expected: Vec<Json> = ids.into_iter().map(Json::from).collect();
    assert_eq!(keys(&t.take_events().await), expected);
}

/// Returns how many statements have measured rows since the last call.
fn measurements(statements: &Statements) -> usize {
    let statements = statements.take();
    statements
        .iter()
        .filter(|sql| sql.contains("hare_bytes_"))
        .count()
}

#[on_every_backend]
async fn a_batch_ends_at_the_budget_and_an_oversized_row_is_alone(t: Documents) {
    let sizes = [9, 9, 9, 9, 9, LARGE, LARGE, LARGE, OVERSIZED, 9, 9, LARGE];
    set_sizes(&t, &sizes).await;
    let limited = || backfill::<document::Entity>(&t.db).memory_budget(BUDGET);

    assert_eq!(batch_lengths(limited()).await, [7, 1, 1, 3]);
    let events = t.events().await;
    let emitted_sizes: Vec<usize> = events
        .iter()
        .map(|event| event.payload["after"]["body"].as_str().unwrap().len())
        .collect();
    assert_eq!(emitted_sizes, sizes);
    assert_emitted(&t, 1..=12).await;

    // The second page of keys ends in a short batch, which is not the last one.
    assert_eq!(
        batch_lengths(limited().batch_size(4)).await,
        [4, 3, 1, 1, 3]
    );
    assert_emitted(&t, 1..=12).await;

    let filtered = limited().filter(document::Column::Id.ne(9));
    assert_eq!(batch_lengths(filtered).await, [7, 4]);
    assert_emitted(&t, (1..=8).chain(10..=12)).await;
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_backfill_resumes_after_a_batch_that_the_budget_ended(t: Documents) {
    set_sizes(&t, &[OVERSIZED, LARGE, LARGE, LARGE]).await;
    let limited = || backfill::<document::Entity>(&t.db).memory_budget(BUDGET);
    let mut checkpoints = Vec::new();
    limited()
        .rows_per_second(100_000)
        .on_progress(|progress| checkpoints.push(progress.last()))
        .await
        .unwrap();
    assert_eq!(checkpoints, [1, 3, 4]);
    assert_emitted(&t, 1..=4).await;
    for checkpoint in checkpoints {
        limited().after(checkpoint).await.unwrap();
        assert_emitted(&t, checkpoint + 1..=4).await;
    }
}

// PostgreSQL compresses each of these values to a small fraction of its size.
#[on_every_backend]
async fn text_binary_and_json_are_measured_in_uncompressed_bytes(t: Documents) {
    let rows = [
        with_body("ä".repeat(LARGE / 2)),
        document::ActiveModel {
            data: Set(Some(vec![0; LARGE])),
            ..Default::default()
        },
        document::ActiveModel {
            details: Set(Some(json!({"text": "x".repeat(LARGE_PARSED)}))),
            ..Default::default()
        },
    ];
    for (index, row) in rows.into_iter().enumerate() {
        set_documents(&t, vec![row; 3]).await;
        let limited = backfill::<document::Entity>(&t.db).memory_budget(BUDGET);
        assert_eq!(batch_lengths(limited).await, [2, 1], "column {index}");
        assert_emitted(&t, 1..=3).await;
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn rows_are_measured_once_however_many_batches_they_need(t: Documents) {
    set_sizes(&t, &[9; 6]).await;
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    let limited = backfill::<document::Entity>(&db).memory_budget(1);
    assert_eq!(batch_lengths(limited).await, [1; 6]);
    assert_eq!(measurements(&statements), 1);
    assert_eq!(batch_lengths(backfill::<document::Entity>(&db)).await, [6]);
}

#[on_every_backend]
async fn nothing_is_measured_if_no_variable_length_column_is_read(t: Shop) {
    t.create_table(counter::Entity).await;
    t.execute("INSERT INTO budget_counter (id, total) VALUES (1, 0), (2, 0)")
        .await;
    let widgets = [new_widget("nut", 1), new_widget("bolt", 2)];
    sea_orm::Insert::many(widgets)
        .exec_without_returning(&t.db)
        .await
        .unwrap();
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);

    assert_eq!(batch_lengths(backfill::<counter::Entity>(&db)).await, [2]);
    assert_eq!(
        batch_lengths(backfill::<widget::keys::Entity>(&db)).await,
        [2]
    );
    // The budget applies to rows of a fixed size too.
    let limited = backfill::<counter::Entity>(&db).memory_budget(1);
    assert_eq!(batch_lengths(limited).await, [1, 1]);
    assert_eq!(measurements(&statements), 0);
}

#[on_every_backend]
async fn a_batch_whose_rows_were_deleted_does_not_end_the_backfill(t: Documents) {
    set_sizes(&t, &[9; 4]).await;
    let delete = "DELETE FROM budget_document WHERE id = 2";
    let db = pool_interrupted_by(&t, "hare_bytes_", delete).await;
    assert_eq!(
        backfill::<document::Entity>(&db)
            .memory_budget(1)
            .await
            .unwrap(),
        3
    );
    assert_emitted(&t, [1, 3, 4]).await;
}

#[on_backends(sqlite)]
async fn a_budget_of_zero_is_rejected(t: Documents) {
    set_sizes(&t, &[9]).await;
    let error = backfill::<document::Entity>(&t.db)
        .memory_budget(0)
        .await
        .unwrap_err();
    assert!(
        matches!(Error::find(&error), Some(Error::Validation { .. })),
        "{error:?}"
    );
    assert!(error.to_string().contains("memory budget"), "{error}");
    assert_eq!(t.count("hare_outbox").await, 0);
}

#[on_backends(postgres)]
async fn arrays_json_and_enums_are_measured(t: TestDb) {
    t.create_table(article::Entity).await;
    let large = "x".repeat(LARGE_PARSED);
    let rows = (1..=6).map(|id: i32| article::ActiveModel {
        id: Set(id),
        state: Set(article::State::Draft),
        tags: Set(vec![if id <= 3 {
            large.clone()
        } else {
            String::new()
        }]),
        details: Set(if id <= 3 { json!(0) } else { json!([large]) }),
    });
    sea_orm::Insert::many(rows)
        .exec_without_returning(&t.db)
        .await
        .unwrap();
    let limited = backfill::<article::Entity>(&t.db).memory_budget(BUDGET);
    assert_eq!(batch_lengths(limited).await, [2, 2, 2]);
    assert_emitted(&t, 1..=6).await;
}
