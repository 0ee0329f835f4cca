//! The foreign keys by which a database changes rows by itself, as data: what each does, and whether it leads to captured rows.
//!
//! `catalogue` reads them from the database.

use sea_orm::{DbBackend, Value};

use crate::capture::any_entity::AnyEntity;
use crate::capture::declaration::Operation;
use crate::capture::registry::{self, TableName, same_name};

/// What the database does to a row when the row that it refers to goes away, or gets another key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    /// It refuses the change.
    Refuse,
    Cascade,
    SetNull,
    SetDefault,
    /// Not known: the database does not show it to this role.
    Hidden,
}

impl Action {
    /// As SQL says it.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Refuse => "RESTRICT",
            Self::Cascade => "CASCADE",
            Self::SetNull => "SET NULL",
            Self::SetDefault => "SET DEFAULT",
            Self::Hidden => "(hidden)",
        }
    }
}

/// A table as the catalogue names it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Table {
    /// With its schema; on SQLite without.
    pub(crate) name: TableName,
    /// Whether a statement finds it without its schema.
    pub(crate) is_visible: bool,
}

impl Table {
    /// Whether `name`, of an entity or a statement, means this one.
    pub(crate) fn is(&self, name: &TableName, backend: DbBackend) -> bool {
        same_name(&self.name.table, &name.table, backend)
            && match (&self.name.schema, &name.schema) {
                (Some(own), Some(other)) => same_name(own, other, backend),
                (None, _) => true,
                (_, None) => self.is_visible,
            }
    }

    /// The entities that are captured on it.
    pub(crate) fn entities(&self, backend: DbBackend) -> impl Iterator<Item = &'static AnyEntity> {
        registry::all().filter(move |entity| self.is(&entity.table, backend))
    }
}

/// A foreign key that does more than refuse.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ForeignKey {
    pub(crate) child: Table,
    pub(crate) columns: Vec<String>,
    pub(crate) parent: Table,
    /// The parent's columns that `columns` refer to.
    pub(crate) referenced: Vec<String>,
    pub(crate) on_delete: Action,
    pub(crate) on_update: Action,
    /// Those of `columns` that `ON DELETE SET NULL (column)` leaves alone
    /// (<https://www.postgresql.org/docs/current/ddl-constraints.html#DDL-CONSTRAINTS-FK>).
    pub(crate) kept_on_delete: Vec<String>,
}

/// What happens to a parent's rows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Cause {
    Delete,
    /// These columns get other values: those that are known beforehand.
    Update(Vec<(String, Option<Value>)>),
}

impl Cause {
    pub(crate) fn operation(&self) -> Operation {
        match self {
            Self::Delete => Operation::Delete,
            Self::Update(_) => Operation::Update,
        }
    }

    /// What a foreign key then does to the rows that refer to them.
    pub(crate) fn action(&self, key: &ForeignKey, backend: DbBackend) -> Action {
        match self {
            Self::Delete => key.on_delete,
            Self::Update(columns) => {
                let is_changed = |referenced: &String| {
                    columns
                        .iter()
                        .any(|(column, _)| same_name(column, referenced, backend))
                };
                if key.referenced.iter().any(is_changed) {
                    key.on_update
                } else {
                    Action::Refuse
                }
            }
        }
    }

    /// What it means for a row that refers to such a one. `None`: nothing happens to it.
    pub(crate) fn passed_on(&self, key: &ForeignKey, backend: DbBackend) -> Option<Self> {
        let action = self.action(key, backend);
        let new_value = |(place, column): (usize, &String)| {
            if *self == Self::Delete && key.kept_on_delete.contains(column) {
                return None;
            }
            let value = match (action, self) {
                (Action::Cascade, Self::Update(columns)) => {
                    let referenced = key.referenced.get(place)?;
                    let changed = columns
                        .iter()
                        .find(|(changed, _)| same_name(changed, referenced, backend));
                    // The other parts of the key stay.
                    changed?.1.clone()
                }
                _ => None,
            };
            Some((column.clone(), value))
        };
        match action {
            Action::Refuse => None,
            Action::Cascade | Action::Hidden if *self == Self::Delete => Some(Self::Delete),
            _ => Some(Self::Update(
                key.columns.iter().enumerate().filter_map(new_value).collect(),
            )),
        }
    }
}

/// The foreign keys of a database that do more than refuse.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ForeignKeys {
    pub(crate) all: Vec<ForeignKey>,
    pub(super) backend: DbBackend,
}

impl ForeignKeys {
    /// Those that refer to a table.
    pub(crate) fn to<'k>(&'k self, parent: &'k TableName) -> impl Iterator<Item = &'k ForeignKey> {
        self.all
            .iter()
            .filter(move |key| key.parent.is(parent, self.backend))
    }

    /// The columns of a table that refer to others.
    pub(crate) fn columns_on(&self, child: &TableName) -> Vec<String> {
        let on = self.all.iter().filter(|key| key.child.is(child, self.backend));
        on.flat_map(|key| key.columns.iter().cloned()).collect()
    }

    /// A key whose rules are hidden, and that this sets off.
    pub(crate) fn hidden<'k>(&'k self, table: &'k TableName, cause: &Cause) -> Option<&'k ForeignKey> {
        let is_hidden = |key: &&ForeignKey| cause.action(key, self.backend) == Action::Hidden;
        // Behind one that is reached there may be others.
        self.to(table).find(is_hidden).or_else(|| {
            let reaches = self.reach(table, cause);
            self.all
                .iter()
                .find(|key| reaches && key.on_delete == Action::Hidden)
        })
    }

    /// Whether this, done to rows of a table, may make an event of a captured row elsewhere.
    pub(crate) fn reach(&self, table: &TableName, cause: &Cause) -> bool {
        self.reach_unless_met(table, cause, &mut Vec::new())
    }

    /// Whether this, done to the rows that one of the keys is on, makes an event of one of them or further on.
    pub(crate) fn matter(&self, key: &ForeignKey, done: &Cause) -> bool {
        self.matter_unless_met(key, done, &mut Vec::new())
    }

    fn reach_unless_met(&self, table: &TableName, cause: &Cause, met: &mut Vec<(TableName, Cause)>) -> bool {
        let here = (table.clone(), cause.clone());
        if met.contains(&here) {
            return false;
        }
        met.push(here);
        self.to(table).any(|key| {
            let passed_on = cause.passed_on(key, self.backend);
            passed_on.is_some_and(|done| self.matter_unless_met(key, &done, met))
        })
    }

    fn matter_unless_met(&self, key: &ForeignKey, done: &Cause, met: &mut Vec<(TableName, Cause)>) -> bool {
        let is_captured = |entity: &'static AnyEntity| entity.operations.contains(done.operation());
        key.child.entities(self.backend).any(is_captured) || self.reach_unless_met(&key.child.name, done, met)
    }
}
