//! Compares captured writes of one column with the same writes in plain SeaORM.

use std::collections::BTreeSet;

use hare_seaorm::capture::{self, BoxError};
use hare_seaorm::history::{self, Change};
use hare_seaorm::json::{JsonText, as_column};
use hare_seaorm::outbox;
use sea_orm::{DatabaseConnection, DbErr, EntityTrait, IdenStatic, Iterable, ModelTrait};
use serde_json::{Map, Value, value::Serializer};

use crate::sample::{Sample, Seed, StoredRow};
use crate::table::{Route, Table, WRITES, Write};

/// A row in the JSON form of events. It is empty if the row does not exist.
type Image = Map<String, Value>;

pub struct Comparison<'a> {
    pub db: &'a DatabaseConnection,
    pub sample: &'a Sample,
    pub routes: &'a [Route],
    /// Whether a problem or warning of `capture::check` names the column.
    pub is_reported: bool,
    /// The number of captured writes that ran.
    pub writes: usize,
    pub mismatches: Vec<String>,
}

impl Comparison<'_> {
    pub async fn run<E: Table>(&mut self) -> Result<(), BoxError> {
        let (db, sample) = (self.db, self.sample);
        if self.is_strict() && self.is_reported {
            self.fail("check", "names a column that SeaORM supports");
        }
        if !self.is_reported && E::Column::iter().all(|column| column.as_str() != sample.column) {
            self.fail("check", "does not name a column that events omit");
        }

        sample.reset(db, Seed::Value).await?;
        let model = E::find().one(db).await.ok().flatten();
        if model.is_some() {
            match capture::backfill::<E>(db).await {
                Ok(_) => {
                    _ = self
                        .compare_event::<E>("backfill", Some(Image::new()))
                        .await?
                }
                Err(error) => self.fail_unless_mistyped("backfill", &error.to_string()),
            }
        }

        for (write, seed) in WRITES {
            sample.reset(db, seed).await?;
            if let Err(error) = E::write(db, Route::Plain, write, sample, model.clone()).await {
                if self.is_strict() {
                    self.fail(&format!("{write:?}/Plain"), &error.to_string());
                }
                continue;
            }
            let expected = sample.stored(db).await?;
            for &route in self.routes {
                sample.reset(db, seed).await?;
                self.compare_write::<E>(write, route, model.clone(), &expected)
                    .await?;
            }
        }
        if self.writes == 0 {
            self.fail(
                "all",
                "no write works in plain SeaORM, so nothing was tested",
            );
        }
        Ok(())
    }

    async fn compare_write<E: Table>(
        &mut self,
        write: Write,
        route: Route,
        model: Option<E::Model>,
        expected: &StoredRow,
    ) -> Result<(), BoxError> {
        let (db, sample) = (self.db, self.sample);
        let step = &format!("{write:?}/{route:?}");
        let original = sample.stored(db).await?;
        let before = read::<E>(db).await;
        let result = E::write(db, route, write, sample, model).await;
        self.writes += 1;
        let stored = sample.stored(db).await?;
        if let Err(error) = result {
            self.fail_unless_mistyped(step, &format!("fails only with capture: {error}"));
            if stored != original || !changes(db).await?.is_empty() {
                self.fail(step, "the failed write left a change or an event");
            }
            return Ok(());
        }
        if stored != *expected {
            self.fail(
                step,
                &format!("stored {stored:?}, but SeaORM stores {expected:?}"),
            );
        }
        let changes = self.compare_event::<E>(step, before).await?;

        let result = history::undo(&changes, db).await;
        let restored = sample.stored(db).await?;
        let message = match result {
            Err(error) if restored != stored => format!("a failed undo changed the row: {error}"),
            Err(error) if self.is_strict() => format!("undo failed: {error}"),
            Ok(()) if restored != original => {
                format!("undo silently left {restored:?} instead of {original:?}")
            }
            _ => return Ok(()),
        };
        self.fail(step, &message);
        Ok(())
    }

    /// Checks that the outbox has one event, from `before` to the current row, and returns it.
    async fn compare_event<E: Table>(
        &mut self,
        step: &str,
        before: Option<Image>,
    ) -> Result<Vec<Change>, BoxError> {
        let changes = changes(self.db).await?;
        if let [change] = &changes[..] {
            let after = read::<E>(self.db).await;
            self.compare_image(&format!("{step}/before"), change.before.as_ref(), before)?;
            self.compare_image(&format!("{step}/after"), change.after.as_ref(), after)?;
        } else {
            self.fail(step, &format!("{} events instead of 1", changes.len()));
        }
        Ok(changes)
    }

    fn compare_image(
        &mut self,
        step: &str,
        event: Option<&JsonText>,
        row: Option<Image>,
    ) -> Result<(), BoxError> {
        let event: Image = event.map(JsonText::parse).transpose()?.unwrap_or_default();
        let Some(row) = row else {
            let value = event.get(self.sample.column);
            let message = format!("SeaORM cannot read the row, and the event has {value:?}");
            self.fail_unless_mistyped(step, &message);
            return Ok(());
        };
        for field in event.keys().chain(row.keys()).collect::<BTreeSet<_>>() {
            let (found, expected) = (event.get(field), row.get(field));
            if found != expected {
                self.fail(
                    step,
                    &format!("`{field}` is {found:?}, but SeaORM reads {expected:?}"),
                );
            }
        }
        Ok(())
    }

    /// Returns true if everything must work, so that refusing every write or undo cannot pass.
    fn is_strict(&self) -> bool {
        matches!(self.sample.table, "mapped" | "patched")
    }

    fn fail_unless_mistyped(&mut self, step: &str, message: &str) {
        if self.sample.table != "mistyped" {
            self.fail(step, message);
        }
    }

    pub fn fail(&mut self, step: &str, message: &str) {
        self.mismatches
            .push(format!("{step}\t{}", message.replace(['\n', '\t'], " ")));
    }
}

/// Returns the table's only row as plain SeaORM reads it, or `None` if SeaORM cannot.
async fn read<E: EntityTrait>(db: &DatabaseConnection) -> Option<Image> {
    let mut image = Image::new();
    if let Some(model) = E::find().one(db).await.ok()? {
        for column in E::Column::iter() {
            let value =
                as_column(&model.get(column), Serializer).expect("a value with a JSON form");
            image.insert(column.as_str().to_owned(), value);
        }
    }
    Some(image)
}

async fn changes(db: &DatabaseConnection) -> Result<Vec<Change>, DbErr> {
    let events = outbox::Entity::find().all(db).await?;
    Ok(events.iter().filter_map(Change::from_event).collect())
}
