//! Runs each program with both strategies. The results, rows and events must be equal.

use std::collections::BTreeMap;
use std::fmt;

use futures_util::future::{BoxFuture, join_all};
use hare_seaorm::outbox::{self, TRANSACTION_ID_HEADER};
use hare_seaorm_tests::{TestDb, on_backends, transaction_ids};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use sea_orm::prelude::*;
use sea_orm::sea_query::{Expr, ExprTrait, OnConflict};
use sea_orm::{
    DatabaseExecutor, DatabaseTransaction, Iden, Iterable, RuntimeErr, TransactionTrait,
};
use serde_json::{Value as Json, json};

use super::entities::{self, COLUMNS, Colour, Level};
use super::oracle::{self, Mode};
use crate::{Run, set, vacuum};

type Row = Vec<(&'static str, Value)>;

#[derive(Debug, Clone)]
enum Write {
    Insert(Row),
    InsertMany(Vec<Row>),
    Upsert(Vec<Row>, Vec<&'static str>),
    Skip(Vec<Row>),
    Update(Row),
    UpdateWithoutReturning(Row),
    /// Updates the rows from this ID upwards. If the flag is set, also increments `small`.
    UpdateMany(i64, Row, bool),
    Move(i64, i64),
    Delete(Row),
    DeleteMany(i64),
}

#[derive(Debug, Clone)]
enum Step {
    Write(Write),
    Transaction {
        is_capturing: bool,
        steps: Vec<Step>,
        commits: bool,
    },
}

/// Defines a function that runs a write on one entity and formats its result.
macro_rules! runner {
    ($name:ident, $entity:ident) => {
        async fn $name(write: &Write, db: &DatabaseExecutor<'_>) -> Result<String, DbErr> {
            use entities::$entity::{ActiveModel, Column, Entity};
            let model = |row: &Row| {
                let mut model = <ActiveModel as Default>::default();
                for (name, value) in row {
                    let column = Column::iter().find(|column| column.to_string() == *name);
                    model.set(column.expect("a column"), value.clone());
                }
                model
            };
            // Marks the key as unchanged, as in a model that was loaded.
            let known = |row: &Row| {
                let mut model = model(row);
                model.id = sea_orm::Unchanged(model.id.unwrap());
                model.region = sea_orm::Unchanged(model.region.unwrap());
                model
            };
            let models = |rows: &[Row]| rows.iter().map(model).collect::<Vec<_>>();
            let keys = [Column::Id, Column::Region];
            Ok(match write {
                Write::Insert(row) => format!("{:?}", model(row).insert(db).await?),
                Write::InsertMany(rows) => format!(
                    "{:?}",
                    Entity::insert_many(models(rows))
                        .exec_with_returning(db)
                        .await?
                ),
                Write::Upsert(rows, columns) => {
                    let columns = Column::iter()
                        .filter(|column| columns.contains(&column.to_string().as_str()));
                    let conflict = OnConflict::columns(keys).update_columns(columns).to_owned();
                    let upsert = Entity::insert_many(models(rows)).on_conflict(conflict);
                    format!("{:?}", upsert.exec_without_returning(db).await?)
                }
                Write::Skip(rows) => {
                    let skip = Entity::insert_many(models(rows)).on_conflict_do_nothing_on(keys);
                    format!("{:?}", skip.exec_without_returning(db).await?)
                }
                Write::Update(row) => format!("{:?}", known(row).update(db).await?),
                Write::UpdateWithoutReturning(row) => {
                    format!("{:?}", known(row).update_without_returning(db).await?)
                }
                Write::UpdateMany(from, row, grows) => {
                    let mut update = Entity::update_many()
                        .set(model(row))
                        .filter(Column::Id.gte(*from));
                    if *grows {
                        update = update.col_expr(Column::Small, Expr::col(Column::Small).add(1));
                    }
                    format!("{:?}", update.exec(db).await?)
                }
                Write::Move(from, to) => {
                    let update = Entity::update_many().filter(Column::Id.eq(*from));
                    let update = update.col_expr(Column::Id, (*to).into());
                    let mut moved = update.exec_with_returning(db).await?;
                    // Rows are returned in storage order, which can differ.
                    moved.sort_by(|one, other| one.region.cmp(&other.region));
                    format!("{moved:?}")
                }
                Write::Delete(row) => format!("{:?}", known(row).delete(db).await?),
                Write::DeleteMany(from) => {
                    format!(
                        "{:?}",
                        Entity::delete_many()
                            .filter(Column::Id.gte(*from))
                            .exec(db)
                            .await?
                    )
                }
            })
        }
    };
}

runner!(keys, keys);
runner!(after, after);
runner!(both, both);
runner!(cloud, cloud);
runner!(portable_cloud, portable_cloud);
runner!(portable_keys, portable_keys);
runner!(portable_after, portable_after);
runner!(portable_both, portable_both);

#[derive(Debug, Clone, Copy)]
struct Runner {
    mode: Mode,
    is_portable: bool,
}

impl Runner {
    /// Runs a write and returns its formatted result. A database error is reduced to its code and
    /// message.
    async fn write(self, write: &Write, db: &DatabaseExecutor<'_>) -> Result<String, String> {
        let result = match (self.mode, self.is_portable) {
            (Mode::Keys, false) => keys(write, db).await,
            (Mode::After, false) => after(write, db).await,
            (Mode::Both, false) => both(write, db).await,
            (Mode::CloudEvents, false) => cloud(write, db).await,
            (Mode::CloudEvents, true) => portable_cloud(write, db).await,
            (Mode::Keys, true) => portable_keys(write, db).await,
            (Mode::After, true) => portable_after(write, db).await,
            (Mode::Both, true) => portable_both(write, db).await,
        };
        result.map_err(|error| match &error {
            DbErr::Exec(RuntimeErr::SqlxError(driver))
            | DbErr::Query(RuntimeErr::SqlxError(driver)) => {
                let database = driver.as_database_error().expect("the database's error");
                format!(
                    "{} {}",
                    database.code().unwrap_or_default(),
                    database.message()
                )
            }
            _ => format!("{error:?}"),
        })
    }

    /// Runs steps and appends each result to `results`. In a transaction, stops at the first
    /// failure and returns false.
    fn steps<'a>(
        self,
        db: DatabaseExecutor<'a>,
        steps: &'a [Step],
        results: &'a mut Vec<String>,
    ) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            for step in steps {
                match step {
                    Step::Write(write) => {
                        let result = self.write(write, &db).await;
                        let failed = result.is_err();
                        results.push(format!("{result:?}"));
                        if failed && !matches!(db, DatabaseExecutor::Connection(_)) {
                            return false;
                        }
                    }
                    Step::Transaction {
                        is_capturing,
                        steps,
                        commits,
                    } => {
                        let pool = match &db {
                            DatabaseExecutor::Connection(pool) if *is_capturing => Some(*pool),
                            _ => None,
                        };
                        if let Some(pool) = pool {
                            let txn = hare_seaorm::begin(pool).await.unwrap();
                            let inside: &DatabaseTransaction = txn.plain();
                            let succeeded = self
                                .steps(DatabaseExecutor::Transaction(inside), steps, results)
                                .await;
                            if succeeded && *commits {
                                txn.commit().await.unwrap();
                            } else {
                                txn.rollback().await.unwrap();
                            }
                            continue;
                        }
                        let txn = db.begin().await.unwrap();
                        let succeeded = self
                            .steps(DatabaseExecutor::Transaction(&txn), steps, results)
                            .await;
                        if succeeded && *commits {
                            txn.commit().await.unwrap();
                        } else {
                            txn.rollback().await.unwrap();
                        }
                    }
                }
            }
            true
        })
    }
}

/// A first session, followed by concurrent ones. Each concurrent session has its own rows, and all
/// of them update one shared row.
#[derive(Debug)]
struct Program {
    seed: u64,
    mode: Mode,
    first: Vec<Step>,
    concurrent: Vec<Vec<Step>>,
}

impl Program {
    fn from_seed(seed: u64) -> Self {
        let mut random = Random(StdRng::seed_from_u64(seed));
        let mode = random.pick(&[
            Mode::Keys,
            Mode::After,
            Mode::Both,
            Mode::Both,
            Mode::CloudEvents,
        ]);
        let mut first = vec![Step::Write(Write::InsertMany(
            (1..=3).map(|id| random.row(id, false)).collect(),
        ))];
        first.extend(random.steps(4..=9, 0));
        if mode == Mode::CloudEvents {
            for _ in 0..3 {
                let index = random.0.random_range(1..=first.len());
                first.insert(index, Step::Write(random.ignored_write()));
            }
        }
        let concurrent = match random.chance(0.2) {
            true => (1..=3)
                .map(|session| random.session(session * 100))
                .collect(),
            false => Vec::new(),
        };
        if !concurrent.is_empty() {
            first.push(Step::Write(Write::Insert(random.row(SHARED, true))));
        }
        Self {
            seed,
            mode,
            first,
            concurrent,
        }
    }
}

/// The row that all sessions update.
const SHARED: i64 = 1_000;

impl fmt::Display for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "HARE_TEST_SEED={}\n{:?}", self.seed, self.mode)?;
        self.first
            .iter()
            .try_for_each(|step| writeln!(f, "{step:?}"))?;
        for session in &self.concurrent {
            writeln!(f, "concurrent session:")?;
            session
                .iter()
                .try_for_each(|step| writeln!(f, "{step:?}"))?;
        }
        Ok(())
    }
}

struct Random(StdRng);

impl Random {
    fn chance(&mut self, probability: f64) -> bool {
        self.0.random_bool(probability)
    }

    fn pick<T: Clone>(&mut self, from: &[T]) -> T {
        from.choose(&mut self.0).expect("something").clone()
    }

    fn id(&mut self) -> i64 {
        self.0.random_range(1..=6)
    }

    fn steps(&mut self, count: std::ops::RangeInclusive<usize>, depth: usize) -> Vec<Step> {
        let count = self.0.random_range(count);
        let mut steps = Vec::new();
        for _ in 0..count {
            let step = self.step(depth);
            // A repeated update or upsert leaves its rows unchanged.
            if matches!(step, Step::Write(_)) && self.chance(0.25) {
                steps.push(step.clone());
            }
            steps.push(step);
        }
        steps
    }

    fn step(&mut self, depth: usize) -> Step {
        if depth < 3 && self.chance(0.25) {
            return Step::Transaction {
                is_capturing: self.chance(0.5),
                steps: self.steps(1..=4, depth + 1),
                commits: self.chance(0.8),
            };
        }
        let id = self.id();
        Step::Write(match self.0.random_range(0..12) {
            0 | 1 => Write::Insert(self.row(id, false)),
            2 => Write::InsertMany(vec![self.row(id, false), self.row(id + 1, false)]),
            3 => Write::Upsert(
                vec![self.row(id, true), self.row(id + 1, true)],
                self.columns(),
            ),
            4 => Write::Skip(vec![self.row(id, true), self.row(id + 1, true)]),
            5 | 6 => Write::Update(self.row(id, false)),
            7 => Write::UpdateWithoutReturning(self.row(id, false)),
            8 => {
                let grows = self.chance(0.5);
                let mut row = self.row(id, false);
                row.retain(|(name, _)| !["id", "region", "small"].contains(name));
                Write::UpdateMany(id, row, grows)
            }
            9 => Write::Move(id, self.id()),
            10 => Write::Delete(self.row(id, false)),
            _ => Write::DeleteMany(id + 3),
        })
    }

    /// Generates an update or upsert of only the column that [`Mode::CloudEvents`] ignores.
    fn ignored_write(&mut self) -> Write {
        let id = self.0.random_range(1..=3);
        let mut row = self.row(id, true);
        let assigned = ("unsigned", self.value("unsigned"));
        match self.0.random_range(0..3) {
            0 => Write::Upsert(vec![row, self.row(id + 1, true)], vec!["unsigned"]),
            1 => Write::UpdateMany(id, vec![assigned], false),
            _ => {
                row.retain(|(name, _)| ["id", "region"].contains(name));
                row.push(assigned);
                Write::Update(row)
            }
        }
    }

    /// Generates writes to the session's own rows, interleaved with updates of the shared row.
    fn session(&mut self, first_id: i64) -> Vec<Step> {
        let grow = Step::Write(Write::UpdateMany(SHARED, Vec::new(), true));
        let mut steps = vec![grow.clone()];
        for id in first_id..first_id + 3 {
            steps.push(Step::Write(Write::Insert(self.row(id, false))));
            let change = Step::Write(Write::Update(self.row(id, false)));
            steps.push(Step::Transaction {
                is_capturing: self.chance(0.5),
                steps: vec![change, grow.clone()],
                commits: self.chance(0.8),
            });
        }
        steps
    }

    fn columns(&mut self) -> Vec<&'static str> {
        let mut columns = vec!["text"];
        columns.extend(COLUMNS.iter().filter(|_| self.0.random_bool(0.2)));
        columns
    }

    /// The key, and some or all of the other columns.
    fn row(&mut self, id: i64, all_columns: bool) -> Row {
        let region = if id % 3 == 0 {
            "ä".repeat(260)
        } else {
            "north\n\"1\"".to_owned()
        };
        let mut row: Row = vec![("id", id.into()), ("region", region.into())];
        let share = self.pick(&[0.1, 0.5, 1.0]);
        for name in COLUMNS {
            if all_columns || self.chance(share) {
                row.push((name, self.value(name)));
            }
        }
        row
    }

    fn value(&mut self, column: &str) -> Value {
        let value = self.some_value(column);
        match column != "small" && self.chance(0.15) {
            true => value.as_null(),
            false => value,
        }
    }

    fn some_value(&mut self, column: &str) -> Value {
        match column {
            "flag" => self.chance(0.5).into(),
            "small" => self.0.random_range(-5_i16..5).into(),
            "number" => self.pick(&[i32::MIN, -1, 0, 1, i32::MAX]).into(),
            "unsigned" => self.pick(&[0_u32, 1, i32::MAX as u32]).into(),
            "single" => (self.double() as f32).into(),
            "double" => self.double().into(),
            "level" => self.pick(&[Level::High, Level::Low]).into(),
            "colour" => self.pick(&[Colour::Red, Colour::DarkBlue]).into(),
            "bytes" => {
                let length = self.pick(&[0, 1, 60, 200]);
                (0..length)
                    .map(|_| self.0.random::<u8>())
                    .collect::<Vec<u8>>()
                    .into()
            }
            "document" | "written" if self.chance(0.03) => {
                // The maximum depth that every kind of event allows, and one less.
                let depth = self.pick(&[123, 124]);
                (0..depth).fold(json!(1), |inner, _| json!([inner])).into()
            }
            "document" | "written" => self.document(3).into(),
            "uuid" => Uuid::from_u128(self.0.random()).into(),
            "date" => self.moment().date_naive().into(),
            "time" => self.moment().time().into(),
            "naive" => self.moment().naive_utc().into(),
            "aware" => self.moment().into(),
            "offset" => {
                let east = chrono::FixedOffset::east_opt(5 * 3600 + 2700).unwrap();
                self.moment().with_timezone(&east).into()
            }
            "price" => self.price(4).into(),
            "exact" => {
                let digits = self.pick(&[
                    "0",
                    "0.00",
                    "12.50",
                    "-1e30",
                    "0.00000000012",
                    "123456789012345678901234567890.5",
                    "10000",
                ]);
                digits.parse::<BigDecimal>().unwrap().into()
            }
            "network" => {
                let network = self.pick(&["10.0.0.0/8", "192.168.1.7/32", "::1/128", "fe80::/10"]);
                network.parse::<IpNetwork>().unwrap().into()
            }
            "numbers" => self.list(|random| random.0.random::<i32>()).into(),
            "doubles" => self.list(Self::double).into(),
            "texts" => self.list(Self::text).into(),
            "prices" => self.list(|random| random.price(2)).into(),
            "moments" => self.list(Self::moment).into(),
            "day" => self.day().into(),
            "clock" => self.clock().into(),
            "local" => TimeDateTime::new(self.day(), self.clock()).into(),
            "instant" => TimeDateTime::new(self.day(), self.clock())
                .assume_utc()
                .into(),
            "colours" => self
                .list(|random| random.pick(&[Colour::Red, Colour::DarkBlue]))
                .into(),
            "flags" => self.list(|random| random.chance(0.5)).into(),
            "blobs" => self.list(|random| vec![random.0.random::<u8>(); 70]).into(),
            "days" => self.list(|random| random.moment().date_naive()).into(),
            "documents" => self.list(|random| random.document(2)).into(),
            "padded" | "short" => self.pick(&["", "a", "nine char", "ü \""]).into(),
            _ => self.text().into(),
        }
    }

    fn list<T>(&mut self, element: impl Fn(&mut Self) -> T) -> Vec<T> {
        let length = self.0.random_range(0..4);
        (0..length).map(|_| element(self)).collect()
    }

    fn text(&mut self) -> String {
        self.pick(&[
            "",
            "plain",
            "Grüße \"zitiert\"\\n\n\t\u{1}",
            "{\"a\": 1}",
            "\u{1f407}",
            "  ",
        ])
        .to_owned()
    }

    fn double(&mut self) -> f64 {
        let special = [
            f64::NAN,
            f64::INFINITY,
            f64::NEG_INFINITY,
            0.0,
            -0.0,
            0.1,
            -2.0,
            1e15,
            1e16,
            -1e22,
            1e-7,
            1e-5,
            123_456_789.0,
        ];
        match self.chance(0.6) {
            true => self.pick(&special),
            false => self.0.random::<f64>() * 10_f64.powi(self.0.random_range(-30..30)),
        }
    }

    fn price(&mut self, scale: u32) -> Decimal {
        let units = self.pick(&[0, 5, 12_500, -1, 99_999_999]);
        Decimal::new(units, scale)
    }

    fn moment(&mut self) -> DateTimeUtc {
        let second = self.pick(&[
            0,
            1_700_000_000,
            -1,
            -62_135_596_800,
            -62_135_596_801,
            -63_000_000_000,
            253_402_300_799,
            253_402_300_800,
            400_000_000_000,
        ]);
        let microsecond = self.pick(&[0, 5, 500_000, 999_999]);
        DateTimeUtc::from_timestamp(second, microsecond * 1_000).expect("a moment")
    }

    fn day(&mut self) -> TimeDate {
        let year = self.pick(&[2026, 1969, 1, 9999, 0, -43]);
        TimeDate::from_ordinal_date(year, self.0.random_range(1..=365)).expect("a day")
    }

    fn clock(&mut self) -> TimeTime {
        let microsecond = self.pick(&[0, 5, 500_000, 999_999]);
        TimeTime::from_hms_micro(self.0.random_range(0..24), 59, 7, microsecond).expect("a time")
    }

    fn document(&mut self, depth: usize) -> Json {
        match self.0.random_range(0..if depth > 0 { 8 } else { 6 }) {
            0 => Json::Null,
            1 => json!(self.chance(0.5)),
            2 => json!(self.0.random::<i64>()),
            3 => json!(1.5e-9),
            4 => json!(self.text()),
            5 => json!([]),
            6 => (0..3).map(|_| self.document(depth - 1)).collect(),
            _ => json!({"b": self.document(depth - 1), "a\"": self.document(depth - 1)}),
        }
    }
}

/// The results of a program's calls, and the rows and events that it leaves.
#[derive(Debug, PartialEq)]
struct Outcome {
    results: Vec<String>,
    rows: Vec<String>,
    /// The events of each row, in order. Those of the shared row are sorted by topic and by its
    /// counter.
    events: BTreeMap<String, Vec<Json>>,
    /// The number of updates of only ignored columns.
    ignored: usize,
}

struct Side {
    t: TestDb,
    /// A single connection, whose session may have unusual settings.
    one: DatabaseConnection,
    many: DatabaseConnection,
}

impl Side {
    async fn new(t: TestDb, settings: &[&str]) -> Self {
        entities::create(&t).await;
        oracle::create(&t).await;
        set(&t, "synchronous_commit = off").await;
        let (one, many) = (t.another_pool(1).await, t.another_pool(4).await);
        for setting in settings {
            one.execute_unprepared(setting).await.unwrap();
        }
        Self { t, one, many }
    }

    async fn run(&self, program: &Program, is_portable: bool) -> Outcome {
        let has_ids = transaction_ids::enable_for(program.seed);
        self.t
            .execute("DELETE FROM every; DELETE FROM hare_outbox; DELETE FROM change_log")
            .await;
        let runner = Runner {
            mode: program.mode,
            is_portable,
        };
        let mut results = Vec::new();
        runner
            .steps(
                DatabaseExecutor::Connection(&self.one),
                &program.first,
                &mut results,
            )
            .await;
        join_all(program.concurrent.iter().map(|steps| async {
            // The results are discarded, because they depend on the interleaving.
            runner
                .steps(
                    DatabaseExecutor::Connection(&self.many),
                    steps,
                    &mut Vec::new(),
                )
                .await;
        }))
        .await;
        let rows = self
            .t
            .rows("SELECT CAST(every AS text) FROM every ORDER BY id, region")
            .await;
        let events = self.t.outbox().await;
        let ignored = oracle::compare(&self.t, program.mode, has_ids, &events)
            .await
            .unwrap_or_else(|failure| panic!("{program}\n{runner:?}: {failure}"));
        Outcome {
            results,
            rows: rows
                .iter()
                .map(|row| row.try_get_by_index(0).unwrap())
                .collect(),
            events: Self::summarize(events),
            ignored,
        }
    }

    fn summarize(stored: Vec<outbox::Model>) -> BTreeMap<String, Vec<Json>> {
        let mut events: BTreeMap<String, Vec<Json>> = BTreeMap::new();
        for event in stored {
            assert_eq!(event.id.get_version_num(), 7);
            let mut payload: Json = event.payload.parse().expect("the payload is JSON");
            let mut cloud_event = Json::Null;
            if let Some(data) = payload.get_mut("data").map(Json::take) {
                cloud_event = std::mem::replace(&mut payload, data);
                let attributes = cloud_event.as_object_mut().unwrap();
                assert_eq!(attributes.remove("id").unwrap(), json!(event.id));
                assert_eq!(
                    attributes.remove("time").as_ref(),
                    payload.get("occurred_at")
                );
                assert_eq!(attributes["type"], json!(event.topic));
            }
            let occurred_at = payload
                .as_object_mut()
                .unwrap()
                .remove("occurred_at")
                .unwrap();
            chrono::DateTime::parse_from_rfc3339(occurred_at.as_str().unwrap()).unwrap();
            for image in ["before", "after"] {
                // PostgreSQL and Rust may print the same `real` with different digits.
                if let Some(single) = payload[image].get_mut("single")
                    && let Some(number) = single.as_f64()
                {
                    *single = json!(number as f32);
                }
            }
            let mut headers: Json = event.headers.parse().expect("the headers are JSON");
            headers
                .as_object_mut()
                .unwrap()
                .remove(TRANSACTION_ID_HEADER);
            let row = format!("{}:{}", payload["pk"]["id"], payload["pk"]["region"]);
            let summary = json!([
                event.topic,
                payload,
                event.ordering_key,
                headers,
                cloud_event
            ]);
            events.entry(row).or_default().push(summary);
        }
        for (row, summaries) in &mut events {
            if row.starts_with(&format!("{SHARED}:")) {
                summaries.sort_by_key(|summary| {
                    (
                        summary[0].to_string(),
                        summary[1]["after"]["small"].as_i64(),
                    )
                });
            }
        }
        events
    }
}

#[on_backends(postgres, postgres18)]
async fn both_strategies_produce_the_same_results_rows_and_events(t: TestDb) {
    let version = t.rows("SHOW server_version").await[0]
        .try_get_by_index::<String>(0)
        .unwrap();
    let twin = Side::new(t.twin().await, &[]).await;
    let settings = [
        "SET TimeZone = 'Asia/Kathmandu'",
        "SET DateStyle = 'SQL, DMY'",
        "SET bytea_output = 'escape'",
        "SET extra_float_digits = -3",
    ];
    let side = Side::new(t, &settings).await;
    let mut run = Run::on(version, 30);
    let mut ignored = 0;
    for seed in transaction_ids::ordered(run.seeds.clone()) {
        vacuum(&side.t, seed).await;
        vacuum(&twin.t, seed).await;
        let program = Program::from_seed(seed);
        let outcome = side.run(&program, false).await;
        let expected = twin.run(&program, true).await;
        assert!(
            outcome == expected,
            "{program}\n{}",
            difference(&outcome, &expected)
        );
        run.passed(outcome.events.values().map(Vec::len).sum());
        ignored += outcome.ignored;
    }
    run.require(ignored, "updates of only ignored columns");
}

fn difference(outcome: &Outcome, expected: &Outcome) -> String {
    let lines = |outcome: &Outcome| -> Vec<String> {
        let events = outcome
            .events
            .iter()
            .flat_map(|(key, events)| events.iter().map(move |event| format!("{key}: {event}")));
        outcome
            .results
            .iter()
            .chain(&outcome.rows)
            .cloned()
            .chain(events)
            .collect()
    };
    let (one, other) = (lines(outcome), lines(expected));
    let differs = |index: &usize| one.get(*index) != other.get(*index);
    let index = (0..one.len().max(other.len()))
        .find(differs)
        .unwrap_or_default();
    format!(
        "one statement: {:?}\nportable:      {:?}",
        one.get(index),
        other.get(index)
    )
}
