//! Random inserts with given and generated keys, mixed with reads of the session's last id.
//!
//! Capture can change which numbers an upsert skips, so the runs compare the row that an id names.

use hare_seaorm_tests::{Backend, TestDb, on_backends};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use sea_orm::sea_query::{Expr, OnConflict};
use sea_orm::{
    ColumnTrait, ConnectionTrait, DbErr, EntityTrait, NotSet, QueryFilter, Set, Statement,
    TransactionTrait,
};

use super::session::Reply;
use crate::Run;

mod serial {
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
    #[sea_orm(table_name = "node_serial")]
    #[hare(capture(app = "graph", topic = "{table}"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i64,
        pub label: i32,
        pub n: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

/// Generated keys start above this. Given ones are just below it, and so above any event's.
const FIRST_KEY: i64 = 1_000_000_000;

#[derive(Debug)]
enum Step {
    Insert(Vec<serial::ActiveModel>, Option<OnConflict>),
    /// Sets `n` to this SQL in the row with this label.
    Update(&'static str, i32),
    Raw(String),
    ReadLastId,
}

fn program(backend: Backend, seed: u64) -> Vec<Step> {
    let mut random = StdRng::seed_from_u64(seed);
    let given_key = |label: i32| FIRST_KEY - i64::from(label);
    let raw_insert = |label| format!("INSERT INTO node_serial (label, n) VALUES ({label}, 0)");
    let mut steps = vec![Step::Raw(raw_insert(1))];
    let mut last_label = 1;
    for _ in 0..12 {
        let step = match random.random_range(0..10) {
            0..4 => {
                let mut conflict = OnConflict::column("label");
                let conflict = match random.random_range(0..3) {
                    0 => None,
                    1 => Some(conflict.update_column("n").to_owned()),
                    _ => Some(conflict.do_nothing_on(["label"]).to_owned()),
                };
                let mut has_key = random.random_bool(0.3);
                let rows = (0..random.random_range(1..5)).map(|_| {
                    last_label += 1;
                    // PostgreSQL does not generate a key in place of NULL.
                    has_key ^= backend != Backend::Postgres && random.random_bool(0.3);
                    let reuses_label = conflict.is_some() && random.random_bool(0.6);
                    let oldest = if reuses_label { 3 } else { 0 };
                    serial::ActiveModel {
                        id: has_key.then(|| given_key(last_label)).map_or(NotSet, Set),
                        label: Set(last_label - random.random_range(0..=oldest)),
                        n: Set(random.random_range(0..2)),
                    }
                });
                Step::Insert(rows.collect(), conflict)
            }
            4 if backend.is_mysql_family() => {
                Step::Update("n + 0 * LAST_INSERT_ID(id)", last_label)
            }
            4 | 5 => Step::Update("n + 1", 1),
            6 => {
                last_label += 1;
                Step::Raw(match random.random_bool(0.5) {
                    true => raw_insert(last_label),
                    false => format!(
                        "INSERT INTO node_serial VALUES ({}, {last_label}, 0)",
                        given_key(last_label)
                    ),
                })
            }
            _ => Step::ReadLastId,
        };
        steps.push(step);
    }
    steps
}

/// Runs a step. Returns the row of the id that it reports, or else its number of rows.
async fn run(db: &impl ConnectionTrait, step: &Step, is_captured: bool) -> Result<Reply, DbErr> {
    let backend = db.get_database_backend();
    macro_rules! exec {
        ($builder:ident($($argument:expr)?), $edit:expr) => {
            match is_captured {
                true => $edit(serial::Entity::$builder($($argument)?)).exec(db).await?,
                false => {
                    let plain = <serial::Entity as EntityTrait>::$builder($($argument)?);
                    $edit(plain).exec(db).await?
                }
            }
        };
    }
    let id = match step {
        Step::Insert(rows, conflict) => {
            exec!(insert_many(rows.clone()), |insert| with_conflict(
                insert, conflict
            ))
            .last_insert_id
        }
        Step::Update(value, label) => {
            let result = exec!(update_many(), |update| setting(update, value, *label));
            return Ok(Reply::Count(result.rows_affected));
        }
        Step::Raw(sql) => {
            let result = hare_seaorm::without_capture(db.execute_unprepared(sql)).await?;
            return Ok(Reply::Count(result.rows_affected()));
        }
        Step::ReadLastId => {
            let sql = match backend {
                sea_orm::DbBackend::Postgres => "SELECT lastval()",
                sea_orm::DbBackend::MySql => "SELECT CAST(LAST_INSERT_ID() AS SIGNED)",
                _ => "SELECT last_insert_rowid()",
            };
            let row = db.query_one_raw(Statement::from_string(backend, sql));
            row.await?.unwrap().try_get_by_index(0)?
        }
    };
    let row = serial::Entity::find_by_id(id.unwrap()).one(db).await?;
    Ok(Reply::Id(row.map(|row| row.label)))
}

fn with_conflict<B>(mut insert: B, conflict: &Option<OnConflict>) -> B
where
    B: sea_orm::QueryTrait<QueryStatement = sea_orm::sea_query::InsertStatement>,
{
    if let Some(conflict) = conflict {
        insert.query().on_conflict(conflict.clone());
    }
    insert
}

fn setting<B>(mut update: B, value: &'static str, label: i32) -> B
where
    B: QueryFilter<QueryStatement = sea_orm::sea_query::UpdateStatement>,
{
    update.query().value("n", Expr::cust(value));
    update.filter(serial::Column::Label.eq(label))
}

/// Runs `steps` until the first write that fails, after which the last id is undefined.
async fn replies(db: &impl ConnectionTrait, steps: &[Step], is_captured: bool) -> Vec<Reply> {
    let mut replies = Vec::new();
    for step in steps {
        let result = Box::pin(run(db, step, is_captured)).await;
        let has_failed = !matches!(result, Ok(_) | Err(DbErr::RecordNotInserted));
        replies.push(result.unwrap_or_else(Reply::of_error));
        if has_failed && !matches!(step, Step::ReadLastId) {
            break;
        }
    }
    replies
}

#[on_backends(postgres, mariadb, mysql, sqlite)]
async fn last_ids(t: TestDb) {
    let key = match t.backend {
        Backend::Postgres => format!(
            "bigint GENERATED BY DEFAULT AS IDENTITY (START {})",
            FIRST_KEY + 1
        ),
        Backend::Sqlite => "integer".to_owned(),
        Backend::MariaDb | Backend::MySql => "bigint AUTO_INCREMENT".to_owned(),
    };
    t.execute(&format!(
        "CREATE TABLE node_serial (id {key} PRIMARY KEY, label integer NOT NULL UNIQUE, \
         n integer NOT NULL); INSERT INTO node_serial VALUES ({FIRST_KEY}, 0, 0)"
    ))
    .await;
    let Run { on, seeds, .. } = Run::on(format!("{:?}", t.backend), 60);
    let (count, mut right_ids) = (seeds.clone().count(), 0);
    for seed in seeds {
        let steps = program(t.backend, seed);
        let txn = t.begin().await.unwrap();
        let plain = replies(&txn, &steps, false).await;
        txn.rollback().await.unwrap();
        let txn = hare_seaorm::begin(&t.db).await.unwrap();
        let captured = replies(&txn, &steps, true).await;
        txn.rollback().await.unwrap();
        for (index, (captured, plain)) in captured.iter().zip(&plain).enumerate() {
            let is_read = matches!(steps[index], Step::ReadLastId);
            let is_refused_read = is_read && matches!(captured, Reply::Unsupported(_));
            assert!(
                is_refused_read || captured.is_like(plain),
                "HARE_TEST_SEED={seed} on {on}\nplain:    {plain:?}\ncaptured: {captured:?}\n{:#?}",
                &steps[..=index]
            );
            right_ids += usize::from(is_read && !is_refused_read);
        }
    }
    assert!(count < 60 || right_ids > count / 4, "too many refusals");
}
