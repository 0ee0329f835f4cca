//! Runs one program and compares history and undo with snapshots of the tables.

use std::collections::{BTreeMap, BTreeSet};

use chrono::Utc;
use hare_seaorm::Error;
use hare_seaorm::capture::CapturedEntity;
use hare_seaorm::history::{self, Change, History};
use hare_seaorm::json::JsonText;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use sea_orm::prelude::DateTimeUtc;
use sea_orm::{
    ActiveModelTrait, ConnectionTrait, DatabaseConnection, DbErr, EntityTrait, IdenStatic,
    Iterable, ModelTrait, Statement, Value,
};

use super::Totals;
use super::cleanup::Cleanup;
use super::entities::{Key, Row, Table, link, node, tag, with_table};
use super::request::{Generator, Request};
use super::schema::Schema;
use crate::library::in_request;

pub type Failure = Box<dyn std::error::Error>;

const UNDO_HEADER: &str = "hare-undo";

/// The value of the ignored column `views` in each row that has one.
type Views = BTreeMap<Key, i32>;

/// The contents of the tables between two transactions, except for `views`.
#[derive(Clone, Default)]
struct Snapshot {
    /// The sorted lines of `Schema::dump`.
    dump: Vec<String>,
    /// The rows of each table as SeaORM reads them, sorted by key.
    rows: [Vec<Row>; 3],
}

pub struct Program<'a> {
    db: &'a DatabaseConnection,
    schema: &'a Schema,
    dump_query: &'a str,
    totals: &'a mut Totals,
    random: StdRng,
    /// The steps so far, for the failure message.
    pub log: Vec<String>,
    snapshots: Vec<Snapshot>,
    /// The time of each snapshot.
    times: Vec<DateTimeUtc>,
    /// Every key that a row has had.
    keys: BTreeSet<Key>,
    /// The old and new keys of all key changes.
    changed_keys: Vec<Key>,
}

impl<'a> Program<'a> {
    pub fn new(
        seed: u64,
        db: &'a DatabaseConnection,
        schema: &'a Schema,
        dump_query: &'a str,
        totals: &'a mut Totals,
    ) -> Self {
        Self {
            db,
            schema,
            dump_query,
            totals,
            random: StdRng::seed_from_u64(seed),
            log: Vec::new(),
            snapshots: Vec::new(),
            times: Vec::new(),
            keys: BTreeSet::new(),
            changed_keys: Vec::new(),
        }
    }

    /// Runs the program. The tables and outboxes must be empty.
    pub async fn run(&mut self) -> Result<(), Failure> {
        self.record(Utc::now(), Snapshot::default());
        let count = self.random.random_range(3..=5_usize);
        let mut requests = Vec::new();
        for number in 0..count {
            requests.push(Box::pin(self.request(number)).await?);
            if self.random.random_bool(0.4) {
                Box::pin(self.view()).await?;
            }
        }
        Box::pin(self.check_histories(false)).await?;

        let cleans_up = self.random.random_bool(0.25);
        // A full undo empties the tables. Some cleanups must leave rows whose events are gone.
        let kept = if cleans_up && self.random.random_bool(0.5) {
            self.random.random_range(1..=count)
        } else {
            0
        };
        for (number, changes) in requests.iter().enumerate().skip(kept).rev() {
            if !changes.is_empty() {
                self.undo(number, changes).await?;
            }
        }
        Box::pin(self.check_headers(&requests)).await?;
        if cleans_up {
            for _ in 0..self.random.random_range(1..=2) {
                let cleanup = Cleanup::generate(&mut self.random, self.times.len());
                self.log.push(format!("cleanup: {cleanup:?}"));
                self.totals.deleted_events += Box::pin(cleanup.run(&self.times, self.db)).await?;
            }
            Box::pin(self.check_histories(true)).await?;
        }
        Ok(())
    }

    fn record(&mut self, time: DateTimeUtc, snapshot: Snapshot) {
        self.log
            .push(format!("snapshot {} at {time}", self.snapshots.len()));
        self.times.push(time);
        self.snapshots.push(snapshot);
    }

    fn latest(&self) -> &Snapshot {
        self.snapshots
            .last()
            .expect("the snapshot of the empty tables")
    }

    fn generator(&mut self) -> Generator<'_> {
        Generator {
            rows: self.latest().rows.clone(),
            random: &mut self.random,
            schema: self.schema,
        }
    }

    /// Updates only `views`. No undo reverts this, and no history may notice it.
    async fn view(&mut self) -> Result<(), Failure> {
        let request = self.generator().view();
        self.log.push(format!("view: {:?}", request.writes));
        in_request("view", Box::pin(transact(&request, self.db))).await?;
        Ok(())
    }

    /// Checks that no view has an event, and that exactly the events of undos are marked as such.
    async fn check_headers(&mut self, requests: &[Vec<Change>]) -> Result<(), Failure> {
        self.log.push("check headers".to_owned());
        let views = Box::pin(history::with_header("request", "view", self.db)).await?;
        if !views.is_empty() {
            return Err(format!("updates of only `views` have events: {views:?}").into());
        }
        let undos = Box::pin(history::with_header("request", "undo", self.db)).await?;
        let ordinary = requests.iter().flatten().map(|change| (change, None));
        for (change, expected) in ordinary.chain(undos.iter().map(|change| (change, Some(true)))) {
            if change.header::<bool>(UNDO_HEADER)? != expected {
                return Err(format!("`{UNDO_HEADER}` is not {expected:?} in {change:?}").into());
            }
        }
        self.totals.undo_events += undos.len() as u64;
        Ok(())
    }

    /// Generates and runs a request, takes a snapshot, and returns the request's changes.
    async fn request(&mut self, number: usize) -> Result<Vec<Change>, Failure> {
        let generator = self.generator();
        let request = if number == 0 {
            generator.first_request()
        } else {
            generator.request()
        };
        self.log.push(format!("request {number}:"));
        self.log
            .extend(request.writes.iter().map(|write| format!("  {write:?}")));

        let name = number.to_string();
        let outcome = in_request(&name, Box::pin(transact(&request, self.db))).await;
        let time = Utc::now();
        let is_committed = outcome.is_ok() && !request.rolls_back;
        match outcome {
            Ok(()) if request.rolls_back => self.log.push("  rolled back".to_owned()),
            Ok(()) => self.log.push("  committed".to_owned()),
            // Otherwise a value that can never be written would go unnoticed.
            Err(error) if number == 0 => {
                return Err(format!("the valid first request failed: {error}").into());
            }
            Err(error) => self.log.push(format!("  rejected: {error}")),
        }
        let snapshot = self.snapshot().await?;
        self.record(time, snapshot);
        self.totals.requests += 1;
        if !is_committed {
            return Ok(Vec::new());
        }
        self.totals.commits += 1;
        let changes = Box::pin(history::with_header("request", name.as_str(), self.db)).await?;
        self.note_changes(&request, &changes);
        Ok(changes)
    }

    /// Collects the keys that the changes use, and counts the request if it cascaded.
    fn note_changes(&mut self, request: &Request, changes: &[Change]) {
        let mut has_cascaded = false;
        for change in changes {
            let table = Table::of_label(&change.model);
            let key_in = |image: &JsonText| {
                Key::of_image(table, &image.parse::<serde_json::Value>().unwrap())
            };
            let keys: Vec<Key> = change
                .before
                .iter()
                .chain(&change.after)
                .map(key_in)
                .collect();
            if keys.first() != keys.last() {
                self.changed_keys.extend_from_slice(&keys);
            }
            self.keys.extend(keys);
            has_cascaded |= !request
                .writes
                .iter()
                .any(|write| write.can_make(table, change.operation));
        }
        self.totals.cascades += u64::from(has_cascaded);
    }

    async fn dump(&self) -> Result<Vec<String>, DbErr> {
        let query = Statement::from_string(self.db.get_database_backend(), self.dump_query);
        let mut lines = Vec::new();
        for row in self.db.query_all_raw(query).await? {
            lines.push(row.try_get_by_index::<String>(0)?);
        }
        lines.sort();
        Ok(lines)
    }

    /// Takes a snapshot. To save time, it rereads only the tables whose dump has changed.
    async fn snapshot(&mut self) -> Result<Snapshot, DbErr> {
        let dump = self.dump().await?;
        let mut rows = self.latest().rows.clone();
        for table in Table::ALL {
            let is_of_table = |line: &&String| line.starts_with(table.name());
            let previous = self.latest().dump.iter().filter(is_of_table);
            if dump.iter().filter(is_of_table).eq(previous) {
                continue;
            }
            let mut found = with_table!(table, read_rows::<entity::Entity>(self.db).await)?;
            for row in &mut found {
                row.remove("views");
            }
            found.sort_by_key(|row| Key::of_row(table, row));
            self.keys
                .extend(found.iter().map(|row| Key::of_row(table, row)));
            rows[table as usize] = found;
        }
        Ok(Snapshot { dump, rows })
    }

    async fn views(&self) -> Result<Views, DbErr> {
        let mut views = Views::new();
        for table in Table::WITH_VIEWS {
            for row in with_table!(table, read_rows::<entity::Entity>(self.db).await)? {
                views.insert(
                    Key::of_row(table, &row),
                    row["views"].clone().unwrap::<i32>(),
                );
            }
        }
        Ok(views)
    }

    /// Returns what an undo of `changes` must make of `views`. A row keeps its value, also if its
    /// key changes. A restored row gets the value that it had when it was deleted.
    fn undo_views(&mut self, mut views: Views, changes: &[Change]) -> Views {
        for change in changes.iter().rev() {
            let table = Table::of_label(&change.model);
            let Some(index) = Table::WITH_VIEWS.iter().position(|other| *other == table) else {
                continue;
            };
            let [before, after] = [&change.before, &change.after].map(|image| {
                let image: serde_json::Value = image.as_ref()?.parse().unwrap();
                let recorded = image["views"].as_i64().expect("an event has `views`");
                Some((
                    Key::of_image(table, &image),
                    i32::try_from(recorded).unwrap(),
                ))
            });
            let current = after.map(|(key, recorded)| {
                let current = views.remove(&key).expect("the row exists");
                self.totals.undos_after_views[index] += u64::from(current != recorded);
                current
            });
            if let Some((key, recorded)) = before {
                views.insert(key, current.unwrap_or(recorded));
            }
        }
        views
    }

    /// Undoes a request and checks that the tables are exactly as they were before it, except for
    /// `views`.
    async fn undo(&mut self, number: usize, changes: &[Change]) -> Result<(), Failure> {
        self.log.push(format!("undo request {number}"));
        let views = Box::pin(self.views()).await?;
        let expected = self.undo_views(views, changes);
        // Events cannot show that undoing a key's new spelling is exact, but the dump does.
        let keys = ["random_tag.code", "random_link.code"];
        let undo = history::undo_accepting_loss(changes, &keys, self.db);
        in_request("undo", Box::pin(undo)).await?;
        let time = Utc::now();
        let found = Box::pin(self.views()).await?;
        if found != expected {
            return Err(format!("wrong `views`\nexpected: {expected:?}\nfound: {found:?}").into());
        }
        let (found, expected) = (self.dump().await?, self.snapshots[number].clone());
        if found != expected.dump {
            let (found, expected) = (found.join("\n"), expected.dump.join("\n"));
            return Err(format!(
                "undo did not restore snapshot {number}\nexpected:\n{expected}\nfound:\n{found}"
            )
            .into());
        }
        self.record(time, expected);
        Ok(())
    }

    /// Checks `at` for every key at the time of every snapshot.
    async fn check_histories(&mut self, after_cleanup: bool) -> Result<(), Failure> {
        self.log.push("check histories".to_owned());
        for key in &self.keys {
            let answers = Box::pin(Answers::load(key, &self.times, self.db)).await;
            let Answers { known_since, rows } =
                answers.map_err(|error| format!("cannot load {key:?}: {error:?}"))?;
            // Paged reads take many statements, so they are compared only on the embedded database.
            if self.db.get_database_backend() == sea_orm::DbBackend::Sqlite {
                let compared = Box::pin(compare_pages(key, self.db)).await;
                compared.map_err(|difference| format!("the pages of {key:?}: {difference}"))?;
            }
            let has_changed = self
                .changed_keys
                .iter()
                .any(|changed| self.schema.is_same_key(changed, key));
            for (number, answer) in rows.iter().enumerate() {
                let rows = &self.snapshots[number].rows[key.table as usize];
                let expected = rows
                    .iter()
                    .find(|row| self.schema.is_same_key(&Key::of_row(key.table, row), key));
                let is_acceptable = match answer {
                    // `at` follows key changes, so the row may have another key.
                    Ok(Some(row)) if has_changed => rows.contains(row),
                    _ if has_changed => true,
                    Ok(Some(row)) => expected == Some(row),
                    // A row whose key differs in case has its own events.
                    Ok(None) => expected.is_none_or(|row| Key::of_row(key.table, row) != *key),
                    Err(error) => {
                        self.totals.incomplete_answers += 1;
                        after_cleanup
                            && known_since.is_some_and(|since| self.times[number] < since)
                            && matches!(error, Error::Unsupported { .. })
                            && error.to_string().contains("incomplete")
                    }
                };
                if !is_acceptable {
                    return Err(format!(
                        "wrong answer for {key:?} at snapshot {number}, \
                         known since {known_since:?}\n\
                         expected: {expected:?}\nfound: {answer:?}"
                    )
                    .into());
                }
                self.totals.answers += 1;
            }
        }
        Ok(())
    }
}

/// Runs a request in a transaction, which is rolled back if a write fails.
async fn transact(request: &Request, db: &DatabaseConnection) -> Result<(), DbErr> {
    let transaction = hare_seaorm::begin(db).await?;
    for write in &request.writes {
        let written = Box::pin(write.run(&transaction)).await;
        if written.is_err() {
            transaction.rollback().await.expect("the rollback succeeds");
            return written;
        }
    }
    if request.rolls_back {
        transaction.rollback().await
    } else {
        transaction.commit().await
    }
}

fn row_of<E: EntityTrait>(get: impl Fn(E::Column) -> Option<Value>) -> Row {
    E::Column::iter()
        .filter_map(|column| Some((column.as_str(), get(column)?)))
        .collect()
}

async fn read_rows<E: EntityTrait>(db: &DatabaseConnection) -> Result<Vec<Row>, DbErr> {
    let models = E::find().all(db).await?;
    Ok(models
        .iter()
        .map(|model| row_of::<E>(|column| Some(model.get(column))))
        .collect())
}

/// Compares the pages of one key's history with the unbounded read.
async fn compare_pages(key: &Key, db: &DatabaseConnection) -> Result<(), String> {
    use crate::paging::compare_with_unbounded as compare;

    let (id, code) = (key.id, key.code.clone());
    match key.table {
        Table::Node => compare::<node::Entity>(db, id, 3).await,
        Table::Tag => compare::<tag::Entity>(db, code, 3).await,
        Table::Link => compare::<link::Entity>(db, (id, code), 3).await,
    }
}

/// The results of one key's history for a list of times.
struct Answers {
    known_since: Option<DateTimeUtc>,
    rows: Vec<Result<Option<Row>, Error>>,
}

impl Answers {
    async fn load(
        key: &Key,
        times: &[DateTimeUtc],
        db: &DatabaseConnection,
    ) -> Result<Self, Error> {
        let (id, code) = (key.id, key.code.clone());
        Ok(match key.table {
            Table::Node => Self::of(&history::of_id::<node::Entity>(id, db).await?, times),
            Table::Tag => Self::of(&history::of_id::<tag::Entity>(code, db).await?, times),
            Table::Link => Self::of(
                &history::of_id::<link::Entity>((id, code), db).await?,
                times,
            ),
        })
    }

    fn of<E: CapturedEntity>(history: &History<E>, times: &[DateTimeUtc]) -> Self {
        let to_row = |model: E::ActiveModel| row_of::<E>(|column| model.get(column).into_value());
        let rows = times
            .iter()
            .map(|&time| history.at(time).map(|model| model.map(to_row)));
        Self {
            known_since: history.known_since(),
            rows: rows.collect(),
        }
    }
}
