//! Foreign keys as plain data: what each does to referencing rows, and whether it leads to captured
//! rows.
//!
//! The *parent* of a foreign key is the referenced table, and its *child* is the referencing table.
//! [`catalog`](super::catalog) reads the keys from the database.

use std::collections::HashMap;

use itertools::Itertools;
use sea_orm::sea_query::{BinOper, Expr, ExprTrait, Func};
use sea_orm::{DbBackend, Value};

use super::registry;
use crate::capture::data::{AnyEntity, Operation, TableName, same_name};

/// The foreign keys of a database that can delete or update child rows.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ForeignKeys {
    pub(crate) all: Vec<ForeignKey>,
    pub(crate) backend: DbBackend,
    by_parent: TableIndex,
    by_child: TableIndex,
}

/// Maps a table's name, in ASCII lower case, to positions in [`ForeignKeys::all`].
type TableIndex = HashMap<String, Vec<usize>>;

impl ForeignKeys {
    /// Keeps those of `all` that can delete or update child rows.
    pub(crate) fn cascading(mut all: Vec<ForeignKey>, backend: DbBackend) -> Self {
        all.retain(|key| key.on_delete != Action::Restrict || key.on_update != Action::Restrict);
        let index = |table: fn(&ForeignKey) -> &Table| {
            (0..all.len())
                .into_group_map_by(|&key| table(&all[key]).name.table.to_ascii_lowercase())
        };
        Self {
            by_parent: index(|key| &key.parent),
            by_child: index(|key| &key.child),
            all,
            backend,
        }
    }

    /// Returns the keys that `index` lists under the name of `table`, in any schema.
    fn candidates<'k>(
        &'k self,
        index: &'k TableIndex,
        table: &TableName,
    ) -> impl Iterator<Item = &'k ForeignKey> {
        let positions = index.get(&table.table.to_ascii_lowercase());
        positions.into_iter().flatten().map(|&key| &self.all[key])
    }

    /// Returns the keys that reference `parent`.
    pub(crate) fn referencing<'k>(
        &'k self,
        parent: &'k TableName,
    ) -> impl Iterator<Item = &'k ForeignKey> {
        self.candidates(&self.by_parent, parent)
            .filter(move |key| key.parent.is(parent, self.backend))
    }

    /// Returns the columns of `child` that belong to one of these keys, possibly with duplicates.
    pub(crate) fn child_columns(&self, child: &TableName) -> Vec<String> {
        self.candidates(&self.by_child, child)
            .filter(|key| key.child.is(child, self.backend))
            .flat_map(|key| key.columns.iter().cloned())
            .collect()
    }

    /// Returns a key whose actions the current role [cannot see](Action::Hidden), or `None` if the
    /// actions of all keys are known.
    ///
    /// Prefers a key that references `table` and that `cause` triggers. Failing that, returns any
    /// key with hidden actions, even on another table, because the cascade may reach that table
    /// later.
    pub(super) fn find_hidden<'k>(
        &'k self,
        table: &'k TableName,
        cause: &ParentChange,
    ) -> Option<&'k ForeignKey> {
        if self.backend != DbBackend::MySql {
            return None;
        }
        self.referencing(table)
            .find(|key| cause.triggered_action(key, self.backend) == Some(Action::Hidden))
            .or_else(|| self.all.iter().find(|key| key.has_hidden_actions()))
    }

    /// Returns true if applying `cause` to rows of `table` may cascade to rows that emit an event,
    /// through any number of foreign keys.
    pub(crate) fn may_cascade_to_captured(&self, table: &TableName, cause: &ParentChange) -> bool {
        self.search_from_table(table, cause, &mut Vec::new(), &mut |_| true)
    }

    /// Returns the entities that may emit an event if `cause` cascades from rows of `table`,
    /// possibly with duplicates.
    pub(crate) fn reachable_entities(
        &self,
        table: &TableName,
        cause: &ParentChange,
    ) -> Vec<&'static AnyEntity> {
        let mut entities = Vec::new();
        self.search_from_table(table, cause, &mut Vec::new(), &mut |entity| {
            entities.push(entity);
            false
        });
        entities
    }

    /// Returns the keys through which applying `cause` to rows of `table` may emit an event, each
    /// with its effect on the children.
    pub(crate) fn leading_to_events<'k>(
        &'k self,
        table: &'k TableName,
        cause: &ParentChange,
    ) -> Vec<(&'k ForeignKey, ParentChange)> {
        self.referencing(table)
            .filter_map(|key| Some((key, cause.effect_on_children(key, self.backend)?)))
            .filter(|(key, effect)| self.may_emit_through(key, effect))
            .collect()
    }

    /// Returns true if applying `effect` to child rows of `key` may emit an event, either for those
    /// rows or for rows that they cascade to.
    pub(crate) fn may_emit_through(&self, key: &ForeignKey, effect: &ParentChange) -> bool {
        self.search_from_key(key, effect, &mut Vec::new(), &mut |_| true)
    }

    /// The depth-first search behind [`Self::may_cascade_to_captured`]. It passes each entity
    /// that may emit an event to `is_match`, and stops at the first match.
    ///
    /// Foreign keys can form cycles, so `visited` records each table and change that was searched.
    fn search_from_table(
        &self,
        table: &TableName,
        cause: &ParentChange,
        visited: &mut Vec<(TableName, ParentChange)>,
        is_match: &mut dyn FnMut(&'static AnyEntity) -> bool,
    ) -> bool {
        let node = (table.clone(), cause.clone());
        if visited.contains(&node) {
            return false;
        }
        visited.push(node);
        self.referencing(table).any(|key| {
            cause
                .effect_on_children(key, self.backend)
                .is_some_and(|effect| self.search_from_key(key, &effect, visited, is_match))
        })
    }

    /// Returns true if applying `effect` to the child rows of `key` may emit an event of an entity
    /// that `is_match` accepts.
    ///
    /// That is the case if an entity on the child table captures the operation, or if `effect`
    /// cascades from the child table to captured rows.
    fn search_from_key(
        &self,
        key: &ForeignKey,
        effect: &ParentChange,
        visited: &mut Vec<(TableName, ParentChange)>,
        is_match: &mut dyn FnMut(&'static AnyEntity) -> bool,
    ) -> bool {
        let captures_effect = |entity: &'static AnyEntity| {
            effect.is_observed_by(entity, self.backend) && is_match(entity)
        };
        key.child.entities(self.backend).any(captures_effect)
            || self.search_from_table(&key.child.name, effect, visited, is_match)
    }
}

/// A foreign key and its actions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ForeignKey {
    pub(crate) child: Table,
    /// The child's columns.
    pub(crate) columns: Vec<String>,
    pub(crate) parent: Table,
    /// The parent's columns that `columns` reference, in the same order.
    pub(crate) referenced: Vec<String>,
    /// How each of `columns` is compared with its referenced column.
    pub(crate) comparisons: Vec<Comparison>,
    pub(crate) on_delete: Action,
    pub(crate) on_update: Action,
    /// The `columns` that `ON DELETE SET NULL (column, ...)` does not list, and so does not change
    /// (<https://www.postgresql.org/docs/current/ddl-constraints.html#DDL-CONSTRAINTS-FK>).
    pub(super) kept_on_delete: Vec<String>,
    /// Whether the key's database has Citus.
    pub(crate) has_citus: bool,
}

impl ForeignKey {
    /// Returns true if the current role cannot see the key's actions. Checking `on_delete` is
    /// enough, because the two actions are always hidden together.
    pub(crate) fn has_hidden_actions(&self) -> bool {
        self.on_delete == Action::Hidden
    }

    /// Returns the child's columns as expressions, each wrapped as its [`Comparison`] requires.
    pub(crate) fn child_operands(&self) -> Vec<Expr> {
        self.operands(self.columns.iter().cloned().map(Expr::col))
    }

    /// Returns the condition `columns[index] = value`, with both sides wrapped as the column's
    /// [`Comparison`] requires.
    pub(crate) fn column_equals(&self, index: usize, value: Expr) -> Expr {
        let comparison = &self.comparisons[index];
        let column = comparison.operand(Expr::col(self.columns[index].clone()));
        column.eq(comparison.operand(value))
    }

    /// Wraps each of `values` in the collation, cast or function with which the foreign key
    /// compares it. `values` has one expression per column of the key.
    pub(crate) fn operands(&self, values: impl IntoIterator<Item = Expr>) -> Vec<Expr> {
        self.comparisons
            .iter()
            .zip(values)
            .map(|(comparison, value)| comparison.operand(value))
            .collect()
    }
}

/// A table as the catalog names it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Table {
    /// Includes the schema, except for a visible table of SQLite's main database.
    pub(crate) name: TableName,
    /// Whether the name resolves to this table without its schema.
    pub(crate) is_visible: bool,
    /// Whether the server is MariaDB or MySQL with `lower_case_table_names = 0`, the default on
    /// Linux.
    pub(super) has_case_sensitive_name: bool,
    /// Whether row-level security has separate policies for `SELECT`, `UPDATE` or `DELETE`. A role
    /// may then see rows that it cannot lock.
    pub(crate) has_command_policies: bool,
}

impl Table {
    /// Returns true if `name`, as written in an entity or a statement, resolves to this table.
    pub(crate) fn is(&self, name: &TableName, backend: DbBackend) -> bool {
        let is_same = |own: &str, other: &str| {
            own == other || !self.has_case_sensitive_name && same_name(own, other, backend)
        };
        is_same(&self.name.table, &name.table)
            && match (&self.name.schema, &name.schema) {
                (Some(schema), Some(other)) => is_same(schema, other),
                (None, Some(other)) => same_name("main", other, backend),
                (_, None) => self.is_visible,
            }
    }

    /// Returns the captured entities that are declared on this table.
    pub(crate) fn entities(&self, backend: DbBackend) -> impl Iterator<Item = &'static AnyEntity> {
        registry::all().filter(move |entity| self.is(&entity.table, backend))
    }

    /// Returns true if a captured entity is declared on this table, whatever its operations are.
    pub(crate) fn is_captured(&self, backend: DbBackend) -> bool {
        self.entities(backend).next().is_some()
    }
}

/// What the database does to a child row when its parent is deleted or a referenced column changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    /// `RESTRICT` or `NO ACTION`: the database rejects the parent's change.
    Restrict,
    Cascade,
    SetNull,
    SetDefault,
    /// Unknown, because the current role lacks the privilege to see the action.
    Hidden,
}

impl Action {
    /// Returns the action's SQL keywords, for use in messages.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Restrict => "RESTRICT",
            Self::Cascade => "CASCADE",
            Self::SetNull => "SET NULL",
            Self::SetDefault => "SET DEFAULT",
            Self::Hidden => "(hidden)",
        }
    }
}

/// How a foreign key compares a column with its referenced column.
///
/// A query for child rows must use the same comparison. With any other, it could find different
/// rows than the cascade changes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Comparison {
    /// The type in which the values are compared, if a plain `=` could choose another. For example,
    /// PostgreSQL compares `citext` or `char(n)` with a `text` parameter as `text`, in which case
    /// and padding matter.
    pub(super) cast: Option<String>,
    /// Whether to compare in lower case, which emulates a `citext` whose operators are not on the
    /// `search_path` (<https://www.postgresql.org/docs/current/citext.html#CITEXT-LIMITATIONS>).
    pub(super) is_lowercase: bool,
    /// The schema and name of the parent's collation, which SQLite and PostgreSQL use instead of
    /// the child's (<https://www.sqlite.org/foreignkeys.html#fk_basics>).
    pub(super) collation: Option<(Option<String>, String)>,
}

impl Comparison {
    /// Wraps one side of an `=` in the cast, function and collation that this comparison needs.
    fn operand(&self, mut value: Expr) -> Expr {
        if let Some(name) = &self.cast {
            value = value.cast_as(name.clone());
        }
        if self.is_lowercase {
            value = Func::lower(value).into();
        }
        // A collation is not a column, but `Expr::col` renders its name in the required form:
        // `"name"` or `"schema"."name"`.
        let collation = match self.collation.clone() {
            Some((Some(schema), name)) => Expr::col((schema, name)),
            Some((None, name)) => Expr::col(name),
            None => return value,
        };
        value.binary(BinOper::Custom("COLLATE"), collation)
    }
}

/// The name of an updated column and its new value. The value is `None` if it is not known before
/// the statement runs.
pub(crate) type AssignedColumn = (String, Option<Value>);

/// A change to rows that foreign keys may reference.
///
/// It also describes the effect of a foreign key on child rows, which may be parents themselves.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum ParentChange {
    Delete,
    Update(Vec<AssignedColumn>),
}

impl ParentChange {
    /// Returns an update that sets `columns` to values that are not known in advance.
    pub(crate) fn update_of(columns: &[String]) -> Self {
        Self::Update(columns.iter().map(|name| (name.clone(), None)).collect())
    }

    pub(crate) fn operation(&self) -> Operation {
        match self {
            Self::Delete => Operation::Delete,
            Self::Update(_) => Operation::Update,
        }
    }

    /// Returns true if the library must see the rows of `entity` that get this change.
    pub(crate) fn is_observed_by(&self, entity: &AnyEntity, backend: DbBackend) -> bool {
        let mut key = entity.fixed_key();
        entity.observes(self.operation())
            || key.any(|column| self.find_assigned(column.name, backend).is_some())
    }

    /// Returns the columns that an update assigns. A delete has none.
    pub(crate) fn assigned(&self) -> &[AssignedColumn] {
        match self {
            Self::Delete => &[],
            Self::Update(columns) => columns,
        }
    }

    /// Returns the change that `key` applies to child rows when this change is applied to their
    /// parent. Returns `None` if the children are not changed.
    ///
    /// If the key's action is [hidden](Action::Hidden), the widest effect is assumed: a delete
    /// deletes the children, and an update sets all columns of the key to unknown values.
    pub(crate) fn effect_on_children(&self, key: &ForeignKey, backend: DbBackend) -> Option<Self> {
        let is_delete = *self == Self::Delete;
        match self.triggered_action(key, backend)? {
            Action::Restrict => None,
            Action::Cascade | Action::Hidden if is_delete => Some(Self::Delete),
            Action::Cascade => {
                // A child's column changes only if the column that it references does.
                let pairs = key.columns.iter().zip(&key.referenced);
                let assigned = pairs.filter_map(|(column, referenced)| {
                    let (_, value) = self.find_assigned(referenced, backend)?;
                    Some((column.clone(), value.clone()))
                });
                Some(Self::Update(assigned.collect()))
            }
            Action::SetNull | Action::SetDefault | Action::Hidden => {
                let is_kept = |column: &String| is_delete && key.kept_on_delete.contains(column);
                let assigned = key
                    .columns
                    .iter()
                    .filter(|column| !is_kept(column))
                    .map(|column| (column.clone(), None));
                Some(Self::Update(assigned.collect()))
            }
        }
    }

    /// Returns the action of `key` that this change triggers, or `None` for an update that assigns
    /// none of the referenced columns.
    fn triggered_action(&self, key: &ForeignKey, backend: DbBackend) -> Option<Action> {
        let is_assigned = |column: &String| self.find_assigned(column, backend).is_some();
        match self {
            Self::Delete => Some(key.on_delete),
            Self::Update(_) if key.referenced.iter().any(is_assigned) => Some(key.on_update),
            Self::Update(_) => None,
        }
    }

    /// Returns the assignment to `column`, or `None` if this change does not assign it.
    fn find_assigned(&self, column: &str, backend: DbBackend) -> Option<&AssignedColumn> {
        self.assigned()
            .iter()
            .find(|(name, _)| same_name(name, column, backend))
    }
}
