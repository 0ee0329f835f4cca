//! Rewrites the caller's write so that it returns the values that its events need.
//!
//! The result becomes the CTE `hare_written`. The write also gets its *guard* here: the
//! condition that stops it if it would trigger a foreign key action.

use sea_orm::DbBackend;
use sea_orm::sea_query::Expr;

use super::event::{Changed, EventSpec};
use super::request::Request;
use super::returned::{ReturnedColumns, RowVersion};
use super::saved_row::{WAS_UPDATED, save_old_row};
use super::shape::StatementShape;
use super::template::Template;
use super::{guard, key_change};
use crate::capture::data::{Column, Operation};
use crate::capture::engine::assignments::{updated_fields, upserted_fields};
use crate::capture::engine::postgres::old_row::OldRowSql;
use crate::capture::engine::write::Action;
use crate::capture::sql::{Clauses, InsertParts, quoted};
use crate::connection::LastResultUse;
use crate::sql::Fragment;

const POSTGRES: DbBackend = DbBackend::Postgres;

/// A write that returns the values that its events need.
pub(super) struct RewrittenWrite<'e> {
    /// The write itself, with its `RETURNING` clause.
    pub(super) sql: Template,
    pub(super) returned: ReturnedColumns<'e>,
    /// The names of the values that the write returns after `returned`, each preceded by a comma.
    pub(super) extra_aliases: &'static str,
    /// One entry for each operation that the write may perform on a row. Only an upsert has two.
    pub(super) events: Vec<EventSpec>,
    /// Conditions that check the result of the write, and raise an error if it is not valid.
    pub(super) postconditions: Vec<String>,
    /// The columns that an upsert assigns in existing rows. Empty for other writes.
    pub(super) upserted_columns: Vec<String>,
    /// Whether the write is an upsert with a foreign key guard.
    pub(super) is_guarded_upsert: bool,
}

impl<'e> RewrittenWrite<'e> {
    /// Returns a write that performs the same operation on every row.
    fn new(sql: &Fragment, returned: ReturnedColumns<'e>, event: EventSpec) -> Self {
        Self {
            sql: Template::from_caller_sql(sql),
            returned,
            extra_aliases: "",
            events: vec![event],
            postconditions: Vec::new(),
            upserted_columns: Vec::new(),
            is_guarded_upsert: false,
        }
    }
}

/// Rewrites the write of `request`.
///
/// Returns `None` if the write's SQL cannot be parsed, if its before images cannot be read within
/// the same statement, if it assigns a [fixed column](key_change), or if it calls `lastval`.
pub(super) fn rewrite<'e>(
    request: &Request<'_>,
    shape: &StatementShape,
) -> Option<RewrittenWrite<'e>> {
    let write = request.write;
    // The event of the first row would change `lastval()` for the next one.
    if LastResultUse::of(write.body.as_str(), POSTGRES).reads_id {
        return None;
    }
    // A plain insert needs no parsing, which is slow for many rows.
    if write.operation == Operation::Insert && !write.body.has_keyword("ON CONFLICT") {
        return Some(rewrite_insert(request));
    }
    match write.action() {
        Action::Insert(parts) if parts.may_update() => rewrite_upsert(request, shape, parts),
        Action::Insert(_) => Some(rewrite_insert(request)),
        Action::OpaqueInsert => None,
        Action::Update(clauses) => rewrite_update(request, shape, clauses),
        Action::Delete(clauses) => Some(rewrite_delete(request, shape, clauses)),
    }
}

/// Adds the guard and a `RETURNING` clause to a DELETE.
fn rewrite_delete<'e>(
    request: &Request<'_>,
    shape: &StatementShape,
    clauses: &Clauses,
) -> RewrittenWrite<'e> {
    let returned = ReturnedColumns::new(request.entity, shape.mode);
    let sql = clauses
        .clone()
        .and_where(guard::for_update_or_delete(request, shape))
        .into_sql(Some(returned.returning_clause(returning_written, None)));
    RewrittenWrite::new(&sql, returned, EventSpec::for_all_rows(Operation::Delete))
}

/// Adds a `RETURNING` clause to an INSERT that updates no rows.
fn rewrite_insert<'e>(request: &Request<'_>) -> RewrittenWrite<'e> {
    let returned = ReturnedColumns::new(request.entity, request.mode);
    let sql = request
        .write
        .with_returning(returned.returning_clause(returning_written, None));
    RewrittenWrite::new(&sql, returned, EventSpec::for_all_rows(Operation::Insert))
}

/// Rewrites an upsert so that it also returns the [old rows](super::saved_row).
fn rewrite_upsert<'e>(
    request: &Request<'_>,
    shape: &StatementShape,
    parts: &InsertParts,
) -> Option<RewrittenWrite<'e>> {
    let Request { entity, write, .. } = *request;
    let assigns_key = write.may_change_key(entity);
    // In `ON CONFLICT (id) DO UPDATE SET id = excluded.id`, only the key's spelling can change.
    let is_assigned = |column: &Column| {
        let is_in = |names: &[String]| names.iter().any(|name| name == column.name);
        is_in(&parts.changed_columns) && !(column.is_key && is_in(&parts.matched_columns))
    };
    if key_change::checked_columns(entity, assigns_key).any(is_assigned) {
        return None;
    }
    let assignments = parts.assignments();
    let table = quoted(&write.qualifier());
    let mut returned = ReturnedColumns::new(entity, shape.mode);
    let fields = upserted_fields(entity, assignments);
    let saved = save_old_row(entity, &table, fields, assigns_key, &mut returned)?;
    let old_row = OldRowSql::of_upsert(entity, &table, assignments, &saved.text);

    let was = Expr::cust(old_row.returning);
    let columns = parts.changed_columns.clone();
    let guard = guard::for_upsert(request, shape, &columns);
    let condition = match &guard {
        Some(guard) => format!("{guard} AND {}", old_row.condition),
        None => old_row.condition,
    };
    let sql = write
        .with_returning(returned.returning_clause(returning_written, Some(was)))
        .with_update_condition(&condition);

    let inserted = EventSpec {
        row_filter: Some("\"hare_written\".\"was\" = ''"),
        ..EventSpec::for_all_rows(Operation::Insert)
    };
    let updated = EventSpec {
        row_filter: Some(WAS_UPDATED),
        ..saved.event
    };
    Some(RewrittenWrite {
        sql: Template::from_caller_sql(&sql),
        returned,
        extra_aliases: ", \"was\"",
        events: vec![inserted, updated],
        postconditions: saved.postconditions,
        upserted_columns: columns,
        is_guarded_upsert: guard.is_some(),
    })
}

/// Rewrites an UPDATE so that it returns the new rows, and the old rows if events need them.
///
/// The statement [saves](super::saved_row) each old row itself. If it has no place for that, it
/// needs `RETURNING old.*`.
fn rewrite_update<'e>(
    request: &Request<'_>,
    shape: &StatementShape,
    clauses: &Clauses,
) -> Option<RewrittenWrite<'e>> {
    let Request { entity, write, .. } = *request;
    let assigns_key = write.may_change_key(entity);
    if key_change::checked_columns(entity, assigns_key).any(|column| write.may_change(column)) {
        return None;
    }
    let update = clauses
        .clone()
        .and_where(guard::for_update_or_delete(request, shape));
    let fields = updated_fields(entity, write);
    let mut returned = ReturnedColumns::new(entity, shape.mode);
    // An unqualified column could also belong to a table of the `FROM` clause.
    let qualifier = write.qualifier();
    let written = |column: &Column| column.aliased_select_expr(Some(&qualifier));

    if entity.needs_old_rows() || assigns_key {
        let table = quoted(&qualifier);
        let saved = save_old_row(entity, &table, fields.clone(), assigns_key, &mut returned)?;
        let old_row = OldRowSql::of_update(&saved.text);
        if let Some(update) = update.clone().with_update_probe(&table, &old_row.condition) {
            let was = Expr::cust(old_row.returning);
            let sql = update.into_sql(Some(returned.returning_clause(written, Some(was))));
            return Some(RewrittenWrite {
                extra_aliases: ", \"was\"",
                postconditions: saved.postconditions,
                ..RewrittenWrite::new(&sql, returned, saved.event)
            });
        }
        if !shape.can_return_old {
            return None;
        }
    }

    let changed = Changed::Assigned(fields);
    let event = EventSpec::for_update(entity, &mut returned, changed, assigns_key)?;
    let mut postconditions = Vec::new();
    if entity.has_fixed_columns() {
        let fixed = entity.fixed_columns();
        returned.add(RowVersion::Old, fixed.clone());
        let old =
            key_change::fingerprints(fixed.clone(), |it| returned.value(RowVersion::Old, it))?;
        postconditions.push(key_change::postcondition(fixed, &returned, &old, "true")?);
    }
    let sql = update.into_sql(Some(returned.returning_clause(written, None)));
    Some(RewrittenWrite {
        postconditions,
        ..RewrittenWrite::new(&sql, returned, event)
    })
}

/// Returns the `RETURNING` expression for a written column, in the form that the model reads.
fn returning_written(column: &Column) -> Expr {
    column.returning_expr(POSTGRES)
}
