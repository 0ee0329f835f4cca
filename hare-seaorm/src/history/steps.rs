//! The writes that undo changes: those alike, side by side, are one statement.

use sea_orm::sea_query::{Expr, ExprTrait, Query};
use sea_orm::{Condition, ConnectionTrait, DbBackend, DbErr, SqlErr};
use uuid::Uuid;

use super::change::Change;
use super::image::{Image, differences, is_same, saved, value_of};
use crate::capture::registry::same_name;
use crate::capture::{
    AnyEntity, Cause, Column, ForeignKey, Key, Operation, Write, as_stored, count, is_one_of, lock_and_count,
    table_ref,
};
use crate::connection::Conn;
use crate::error::Error;
use crate::store::insert::BIND_LIMIT;

/// One change, the other way round.
pub(super) struct Step {
    pub(super) entity: &'static AnyEntity,
    what: What,
    /// The row's key; also the one that the row had before, if that was another.
    keys: Vec<Key>,
    back: Back,
}

/// What is done to the row.
enum Back {
    /// With these values of its columns.
    Insert(Vec<(&'static str, Expr)>),
    Update(Vec<(&'static str, Expr)>),
    /// It was this.
    Delete(Image),
}

/// A change by the names that an error has for it: without the row's key, which may be a value.
#[derive(Clone)]
pub(super) struct What {
    operation: Operation,
    model: String,
    event_id: Uuid,
}

impl What {
    pub(super) fn of(change: &Change) -> Self {
        Self {
            operation: change.operation,
            model: change.model.clone(),
            event_id: change.event_id,
        }
    }

    pub(super) fn refused(&self, reason: impl Into<String>) -> Error {
        let Self {
            operation,
            model,
            event_id,
        } = self;
        let what =
            format!("undoing the {operation} of a row of `{model}`, of which the event {event_id} tells,");
        Error::unsupported(what, reason)
    }

    fn is_gone(&self, column: &str) -> Error {
        self.refused(format!(
            "the entity has no field `{column}` any more, which the event tells of; write the row yourself"
        ))
    }

    pub(super) fn lacks(&self, column: &str) -> Error {
        self.refused(format!(
            "the event does not tell what the column `{column}` was: its declaration keeps it out (`sensitive`, `exclude`, `fields`) or gives it \
             a form of its own (`json_with`), or the column came later; write the row yourself"
        ))
    }
}

/// As many rows as one statement writes: it is to fit what databases bind, and take in one piece.
pub(super) fn most_at_once(entity: &AnyEntity) -> usize {
    const ROWS: usize = 500;
    ROWS.min(BIND_LIMIT / entity.stored().count().max(1)).max(1)
}

impl Step {
    /// `None` if there is nothing to write. The keys are those before and after the change; `generated` are the columns that only the database
    /// can write.
    pub(super) fn of(
        entity: &'static AnyEntity,
        what: What,
        change: &Change,
        (old_key, key): (Key, Key),
        images: (Option<Image>, Option<Image>),
        generated: &[String],
        backend: DbBackend,
    ) -> Result<Option<Self>, Error> {
        let is_generated = |column: &Column| {
            let mut generated = generated.iter();
            generated.any(|name| same_name(name, column.name, backend))
        };
        let written = entity.stored().filter(|column| !is_generated(column));
        let told = |column: &Column, image: &Image| {
            let text = image.get(column.field);
            text.and_then(|text| saved(column, text, backend))
                .ok_or_else(|| what.lacks(column.field))
        };
        let is_unknown = |name: &&str| !entity.stored().any(|column| column.field == *name);
        let back = match images {
            (None, None) => return Ok(None),
            (None, Some(after)) => Back::Delete(after),
            (Some(before), None) => {
                if let Some(name) = before.keys().map(String::as_str).find(is_unknown) {
                    return Err(what.is_gone(name));
                }
                let values = written.map(|column| Ok((column.name, told(column, &before)?)));
                Back::Insert(values.collect::<Result<_, Error>>()?)
            }
            (Some(before), Some(after)) => {
                let mut values = Vec::new();
                let changed = change.changed.iter().flatten();
                let differences = differences(&before, &after);
                let mut told_of = differences
                    .iter()
                    .map(|difference| difference.column.as_str())
                    .chain(changed.clone().map(String::as_str));
                if let Some(name) = told_of.find(is_unknown) {
                    return Err(what.is_gone(name));
                }
                for column in written {
                    let is_told = before.contains_key(column.field);
                    let has_stayed = match (before.get(column.field), after.get(column.field)) {
                        (Some(before), Some(after)) => is_same(before, after),
                        _ => !is_told && !changed.clone().any(|name| name == column.field),
                    };
                    if !has_stayed {
                        values.push((column.name, told(column, &before)?));
                    }
                }
                if values.is_empty() {
                    return Ok(None);
                }
                Back::Update(values)
            }
        };
        // A foreign key may have given the row its old key already, when the change of another row was undone.
        let keys = if old_key == key {
            vec![key]
        } else {
            vec![key, old_key]
        };
        Ok(Some(Self {
            entity,
            what,
            keys,
            back,
        }))
    }

    pub(super) fn operation(&self) -> Operation {
        match self.back {
            Back::Insert(_) => Operation::Insert,
            Back::Update(_) => Operation::Update,
            Back::Delete(_) => Operation::Delete,
        }
    }

    /// Whether one statement can do both.
    pub(super) fn is_alike(&self, other: &Self) -> bool {
        self.entity.id == other.entity.id
            && match (&self.back, &other.back) {
                (Back::Insert(_), Back::Insert(_)) | (Back::Delete(_), Back::Delete(_)) => true,
                (Back::Update(one), Back::Update(another)) => {
                    one == another && self.keys.len() == 1 && other.keys.len() == 1
                }
                _ => false,
            }
    }
}

/// Takes steps that are [alike](Step::is_alike). `keys` are the foreign keys to their table.
pub(super) async fn run(conn: Conn<'_>, keys: &[&ForeignKey], alike: &[Step]) -> Result<(), DbErr> {
    check_alone(conn, keys, alike).await?;
    match write(conn, alike).await {
        // InnoDB looks at each row by itself, and at a parent perhaps before its child.
        Err(error) if alike.len() > 1 && conn.backend() == DbBackend::MySql && is_of_foreign_key(&error) => {
            for step in alike {
                write(conn, std::slice::from_ref(step)).await?;
            }
            Ok(())
        }
        written => written,
    }
}

fn is_of_foreign_key(error: &DbErr) -> bool {
    matches!(error.sql_err(), Some(SqlErr::ForeignKeyConstraintViolation(_)))
}

async fn write(conn: Conn<'_>, alike: &[Step]) -> Result<(), DbErr> {
    let Some(first) = alike.first() else {
        return Ok(());
    };
    let entity = first.entity;
    let keys: Vec<Key> = alike.iter().flat_map(|step| step.keys.iter().cloned()).collect();
    let write = match &first.back {
        Back::Insert(values) => {
            let mut insert = Query::insert();
            insert
                .into_table(entity.table_ref.clone())
                .columns(values.iter().map(|(column, _)| *column));
            for step in alike {
                if let Back::Insert(values) = &step.back {
                    insert.values_panic(values.iter().map(|(_, value)| value.clone()));
                }
            }
            Write::Insert(insert)
        }
        Back::Update(values) => Write::Update(
            Query::update()
                .table(entity.table_ref.clone())
                .values(values.iter().cloned())
                .cond_where(is_one_of(entity, &as_stored(conn, entity, keys).await?))
                .take(),
        ),
        Back::Delete(_) => Write::Delete(
            Query::delete()
                .from_table(entity.table_ref.clone())
                .cond_where(is_one_of(entity, &as_stored(conn, entity, keys).await?))
                .take(),
        ),
    };
    let written = match count(conn, entity, write.clone()).await? {
        Some(written) => written,
        // Its declaration leaves the operation out.
        None => match &write {
            Write::Insert(insert) => conn.execute(insert).await?,
            Write::Update(update) => conn.execute(update).await?,
            Write::Delete(delete) => conn.execute(delete).await?,
        }
        .rows_affected(),
    };
    if written < alike.len() as u64 {
        let reason = "a row is gone: a trigger or a foreign key has taken it away; write the rows yourself";
        return Err(first.what.refused(reason).into());
    }
    Ok(())
}

/// Refuses to delete rows to which others refer that the database would delete or change with them: they are somebody else's.
async fn check_alone(conn: Conn<'_>, keys: &[&ForeignKey], alike: &[Step]) -> Result<(), DbErr> {
    for key in keys {
        // Where it does nothing to them, the database refuses.
        if Cause::Delete.passed_on(key, conn.backend()).is_none() {
            continue;
        }
        let mut referring = Condition::any();
        let mut deleted = Vec::new();
        for step in alike {
            if let Back::Delete(image) = &step.back {
                referring = referring.add_option(step.referring(key, image, conn.backend())?);
                deleted.extend(step.keys.iter().cloned());
            }
        }
        let Some(first) = alike.first().filter(|_| !referring.is_empty()) else {
            continue;
        };
        let deleted = as_stored(conn, first.entity, deleted).await?;
        if conn.backend() == DbBackend::Sqlite {
            // It compares values as they are stored, which events do not tell.
            let parents = Query::select()
                .columns(key.referenced.iter().cloned())
                .from(first.entity.table_ref.clone())
                .cond_where(is_one_of(first.entity, &deleted))
                .take();
            let own = Expr::tuple(key.columns.iter().cloned().map(Expr::col));
            referring = referring.add(own.in_subquery(parents));
        }
        let mut condition = Condition::all().add(referring);
        if key.child.is(&first.entity.table, conn.backend()) {
            condition = condition.add(is_one_of(first.entity, &deleted).not());
        }
        let child = &key.child.name;
        if lock_and_count(conn, table_ref(child), condition).await? > 0 {
            let reason = format!(
                "rows of `{child}` refer to it that somebody else has written, and would be deleted or changed with it; take care of them first"
            );
            return Err(first.what.refused(reason).into());
        }
    }
    Ok(())
}

impl Step {
    /// That a row refers to this one by a foreign key. `None` if none can, for a null.
    fn referring(
        &self,
        key: &ForeignKey,
        image: &Image,
        backend: DbBackend,
    ) -> Result<Option<Condition>, Error> {
        let mut condition = Condition::all();
        for (own, referenced) in key.columns.iter().zip(&key.referenced) {
            let mut stored = self.entity.stored();
            let column = stored.find(|column| same_name(column.name, referenced, backend));
            let value = column.and_then(|column| {
                let value = value_of(column, image.get(column.field)?)?;
                Some((column, value))
            });
            let (column, value) = value.ok_or_else(|| self.what.lacks(referenced))?;
            if value == value.as_null() {
                return Ok(None);
            }
            condition = condition.add(Expr::col(own.clone()).eq(column.saved(value)));
        }
        Ok(Some(condition))
    }
}
