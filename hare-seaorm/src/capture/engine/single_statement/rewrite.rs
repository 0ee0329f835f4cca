//! Rewrites the caller's write so that it returns the values that its events need.
//!
//! The result becomes the CTE `hare_written`. The write also gets its *guard* here: the
//! condition that stops it if it would trigger a foreign key action.

use sea_orm::sea_query::{
    DeleteStatement, Expr, ExprTrait, InsertStatement, Query, UpdateStatement,
};
use sea_orm::{Condition, DbBackend};

use super::event::{Changed, EventSpec, JsonImage};
use super::request::Request;
use super::returned::{ReturnedColumns, RowVersion};
use super::shape::StatementShape;
use super::template::Template;
use super::unchanged::{ChangeConditions, Fingerprints};
use super::{exact, guard, key_change};
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::column::Column;
use crate::capture::data::operation::Operation;
use crate::capture::data::options::Payload;
use crate::capture::engine::assignments::{
    lock_for, updated_fields, upserted_fields, without_condition,
};
use crate::capture::engine::find::keys::is_key_condition;
use crate::capture::engine::postgres::json::json_of;
use crate::capture::engine::postgres::old_row::{self, OldRowSql, PLACEHOLDER_IMAGE, upsert_table};
use crate::capture::engine::write::Write;
use crate::capture::sql::{InsertParts, RowFilter, may_change};
use crate::capture::sql::{quoted, quoted_table};
use crate::sql::Fragment;

/// The name of a setting that does not exist. An UPDATE reads it to raise a recognisable error if
/// another transaction changed the key of a matching row. See [`missed_row_check`].
pub(super) const KEY_CHANGED: &str = "hare_seaorm.a_key_changed_meanwhile";

const POSTGRES: DbBackend = DbBackend::Postgres;

/// A condition on `hare_written` that selects the rows that an upsert has updated.
const WAS_UPDATED: &str = "\"hare_written\".\"was\" <> ''";

/// A write that returns the values that its events need.
pub(super) struct RewrittenWrite<'e> {
    /// The CTEs that precede the write, each followed by a comma. May be empty.
    pub(super) leading_ctes: Template,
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
    /// Returns a write that needs no other CTE and performs the same operation on every row.
    fn new(sql: &Fragment, returned: ReturnedColumns<'e>, event: EventSpec) -> Self {
        Self {
            leading_ctes: Template::default(),
            sql: Template::from_caller_sql(sql, 0),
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
/// the same statement, or if it assigns a [fixed column](key_change).
pub(super) fn rewrite<'e>(
    request: &Request<'_>,
    shape: &StatementShape,
) -> Option<RewrittenWrite<'e>> {
    match request.write {
        Write::Insert(statement) => rewrite_insert(request, shape, statement),
        Write::Update(statement) => rewrite_update(request, shape, statement),
        Write::Delete(statement) => Some(rewrite_delete(request, shape, statement)),
    }
}

/// Adds the guard and a `RETURNING` clause to a DELETE.
fn rewrite_delete<'e>(
    request: &Request<'_>,
    shape: &StatementShape,
    statement: &DeleteStatement,
) -> RewrittenWrite<'e> {
    let returned = ReturnedColumns::new(request.entity, shape.mode);
    let mut delete = statement.clone();
    delete.and_where_option(guard::for_update_or_delete(request, shape));
    delete.returning(returned.returning_clause(returning_written, returning_old, None));
    let event = EventSpec::for_all_rows(Operation::Delete);
    RewrittenWrite::new(&Fragment::of(&delete, POSTGRES), returned, event)
}

/// Adds a `RETURNING` clause to an INSERT, or rewrites it as an upsert if it has `DO UPDATE`.
///
/// Returns `None` if the INSERT has an `ON CONFLICT` clause and cannot be analysed or rewritten.
fn rewrite_insert<'e>(
    request: &Request<'_>,
    shape: &StatementShape,
    statement: &InsertStatement,
) -> Option<RewrittenWrite<'e>> {
    let returned = ReturnedColumns::new(request.entity, shape.mode);
    let mut insert = statement.clone();
    insert.returning(returned.returning_clause(returning_written, returning_old, None));
    let sql = Fragment::of(&insert, POSTGRES);
    if sql.has_keyword("ON CONFLICT") {
        let parts = InsertParts::of(statement, POSTGRES)?;
        if parts.may_update() {
            return rewrite_upsert(request, shape, statement, &parts, returned);
        }
    }
    let event = EventSpec::for_all_rows(Operation::Insert);
    Some(RewrittenWrite::new(&sql, returned, event))
}

/// Rewrites an upsert so that it returns the extra column `was`.
///
/// `was` is empty for an inserted row. For an updated row, it holds the before image, or a
/// placeholder if events have no before image. Returns `None` if a value of the old row cannot be
/// encoded in SQL.
///
/// `was` can have several parts: the image, its `hare_exact` entries, the [`Fingerprints`] of
/// `skip_unchanged`, and those of the fixed columns. They are separated by `chr(1)`, which JSON
/// cannot contain.
fn rewrite_upsert<'e>(
    request: &Request<'_>,
    shape: &StatementShape,
    statement: &InsertStatement,
    parts: &InsertParts,
    mut returned: ReturnedColumns<'e>,
) -> Option<RewrittenWrite<'e>> {
    let entity = request.entity;
    let is_assigned =
        |column: &Column| parts.changed_columns.iter().any(|name| name == column.name);
    if entity.fixed_columns().any(is_assigned) {
        return None;
    }
    let assignments = parts.assignments();
    let table = upsert_table(entity, statement);
    let before_image = if entity.payload == Payload::BeforeAndAfter {
        Some(UpsertBeforeImage::new(entity, &table)?)
    } else {
        None
    };
    let mut saved = match &before_image {
        Some(image) => image.save.clone(),
        None if entity.compares_rows() => format!("{PLACEHOLDER_IMAGE} || chr(1)"),
        None => PLACEHOLDER_IMAGE.to_owned(),
    };
    // Appends a part to `was`, and returns SQL that reads it back. The image has the first two.
    let mut part_count = 2;
    let mut passed = Vec::new();
    let mut pass = |fingerprint: String| {
        passed.push(fingerprint);
        part_count += 1;
        format!("split_part(\"hare_written\".\"was\", chr(1), {part_count})")
    };
    let old_value = |column: &Column| old_row::old_value(&table, column);
    let mut changes = None;
    if entity.skips_unchanged() {
        let old = Fingerprints::of(entity, old_value)?;
        let compared = pass(old.compared);
        // Without history copies, both fingerprints cover the same columns.
        let tracked = if entity.history.is_some() {
            pass(old.tracked)
        } else {
            compared.clone()
        };
        let read = Fingerprints { compared, tracked };
        returned.add(RowVersion::Written, entity.tracked_columns());
        changes = Some(ChangeConditions::new(entity, &returned, &read)?);
    }
    let mut postconditions = Vec::new();
    if entity.has_fixed_columns() {
        let old = key_change::fingerprints(entity, old_value)?;
        let read: Vec<String> = old.into_iter().map(pass).collect();
        postconditions.push(key_change::postcondition(
            entity,
            &returned,
            &read,
            WAS_UPDATED,
        )?);
    }
    if !passed.is_empty() {
        saved = format!("concat({saved}, chr(1), {})", passed.join(", chr(1), "));
    }
    let old_row = OldRowSql::of(entity, &table, assignments, &saved);

    let mut upsert = statement.clone();
    let was = Expr::cust(old_row.returning);
    upsert.returning(returned.returning_clause(returning_written, returning_old, Some(was)));
    let columns = parts.changed_columns.clone();
    let guard = guard::for_upsert(request, shape, &columns);
    let condition = match &guard {
        Some(guard) => format!("{guard} AND {}", old_row.condition),
        None => old_row.condition,
    };
    let sql = Fragment::of(&upsert, POSTGRES).with_update_condition(&condition);

    let inserted = EventSpec {
        operation: Operation::Insert,
        changed: None,
        row_filter: Some("\"hare_written\".\"was\" = ''"),
        before: None,
        changes: None,
    };
    let updated = EventSpec {
        operation: Operation::Update,
        changed: Some(Changed::Assigned(upserted_fields(entity, assignments))),
        row_filter: Some(WAS_UPDATED),
        before: before_image.map(|image| image.read),
        changes,
    };
    Some(RewrittenWrite {
        leading_ctes: Template::default(),
        sql: Template::from_caller_sql(&sql, 0),
        returned,
        extra_aliases: ", \"was\"",
        events: vec![inserted, updated],
        postconditions,
        upserted_columns: columns,
        is_guarded_upsert: guard.is_some(),
    })
}

/// SQL that passes the before image of an upserted row through the text column `was`.
struct UpsertBeforeImage {
    /// Builds the text from the conflicting row.
    save: String,
    /// Reads the image back from `was`.
    read: JsonImage,
}

impl UpsertBeforeImage {
    /// Builds the SQL for an upsert into `table`. Returns `None` if a column can only be encoded in
    /// Rust.
    fn new(entity: &AnyEntity, table: &str) -> Option<Self> {
        let image = old_row::image(table, entity.image_columns(), json_of)?;
        let has_entries = exact::is_possible(entity);
        if !has_entries && !entity.compares_rows() {
            return Some(Self {
                save: image,
                read: JsonImage {
                    json: "CAST(\"hare_written\".\"was\" AS json)",
                    exact: "NULL",
                },
            });
        }
        // The text also has to carry the image's `hare_exact` entries, which list the columns that
        // hold JSON `null` rather than SQL NULL. JSON text cannot contain `chr(1)`, so that
        // character can separate the two parts. The second part may be empty, but must exist if
        // fingerprints follow it.
        let entries = if has_entries {
            exact::entries(entity, |column| old_row::old_value(table, column))?
        } else {
            "''".to_owned()
        };
        Some(Self {
            save: format!("concat({image}, chr(1), {entries})"),
            read: JsonImage {
                json: "CAST(split_part(\"hare_written\".\"was\", chr(1), 1) AS json)",
                exact: "nullif(split_part(\"hare_written\".\"was\", chr(1), 2), '')",
            },
        })
    }
}

/// Rewrites an UPDATE so that it returns the new rows, and the old rows if events need them.
///
/// The old rows come from the CTE `hare_locked`, which selects and locks them before the update. A
/// statement with a `FROM`, a join or a `WITH` cannot use that CTE, and uses `RETURNING old.*`
/// instead. Returns `None` if `RETURNING old.*` is needed but not available, if the CTE would drop
/// an `ORDER BY` or `LIMIT`, or if `skip_unchanged` compares a column that can only be encoded in
/// Rust.
fn rewrite_update<'e>(
    request: &Request<'_>,
    shape: &StatementShape,
    statement: &UpdateStatement,
) -> Option<RewrittenWrite<'e>> {
    let entity = request.entity;
    let is_assigned = |column: &Column| may_change(statement, column.name, POSTGRES);
    if entity.fixed_columns().any(is_assigned) {
        return None;
    }
    let guard = guard::for_update_or_delete(request, shape);
    let needs_before = entity.needs_old_rows();
    let mut returned = ReturnedColumns::new(entity, shape.mode);
    let changed = Changed::Assigned(updated_fields(entity, statement));
    let event = EventSpec::for_update(entity, &mut returned, changed)?;
    let mut postconditions = Vec::new();
    if entity.has_fixed_columns() {
        returned.add(RowVersion::Old, entity.fixed_columns());
        let old =
            key_change::fingerprints(entity, |column| returned.value(RowVersion::Old, column))?;
        postconditions.push(key_change::postcondition(entity, &returned, &old, "true")?);
    }
    let unfiltered = without_condition(entity.table_ref.clone(), statement);
    let filter = RowFilter::of_update(statement, &unfiltered, POSTGRES);

    if needs_before && let Some(filter) = filter {
        // The rewrite keeps only the condition, so it would update every matching row.
        if filter.has_order_or_limit() {
            return None;
        }
        // The UPDATE finds the locked rows by key, and can miss one whose key another transaction
        // has just changed. This cannot happen if the caller's condition is on the primary key, as
        // in `id = 7`: the changed row no longer matches, and is not locked.
        let may_miss_rows = !is_key_condition(entity, filter.condition.as_ref(), POSTGRES);
        let select = select_and_lock(entity, statement, filter, guard, &returned)?;
        let update = update_locked_rows(entity, unfiltered, &returned);
        // `select` binds the caller's `WHERE` values, and `update` binds the `SET` values. The
        // `SET` values come first in the caller's statement, so skip that many parameters.
        let select = Template::from_caller_sql(&select, update.parameters().len());
        let leading_ctes = locked_cte(entity, &returned, select);
        postconditions.extend(may_miss_rows.then(|| missed_row_check(entity)));
        return Some(RewrittenWrite {
            leading_ctes,
            postconditions,
            ..RewrittenWrite::new(&update, returned, event)
        });
    }

    if needs_before && !shape.can_return_old {
        return None;
    }
    let mut update = statement.clone();
    update.and_where_option(guard);
    update.returning(returned.returning_clause(Column::select_expr, returning_old, None));
    let sql = Fragment::of(&update, POSTGRES);
    Some(RewrittenWrite {
        postconditions,
        ..RewrittenWrite::new(&sql, returned, event)
    })
}

/// Returns a SELECT that locks the rows that `statement` updates: those that match `filter` and
/// `guard`.
///
/// Its columns are the primary key, the old columns of `returned`, and the row's physical location
/// (`tableoid` and `ctid`). The result is never `None`, because PostgreSQL has row locks.
fn select_and_lock(
    entity: &AnyEntity,
    statement: &UpdateStatement,
    filter: RowFilter,
    guard: Option<Expr>,
    returned: &ReturnedColumns<'_>,
) -> Option<Fragment> {
    let table = quoted(&entity.table.table);
    let mut select = Query::select();
    select
        .from(entity.table_ref.clone())
        .exprs(entity.key().map(Column::expr))
        .exprs(returned.old.iter().map(|column| column.select_expr()))
        .expr(Expr::cust(format!("{table}.tableoid")))
        .expr(Expr::cust(format!("{table}.ctid")))
        .lock(lock_for(entity, statement, POSTGRES).lock(POSTGRES)?);
    if let Some(condition) = filter.condition {
        select.cond_where(Condition::all().add(condition.parenthesized().into_expr(POSTGRES)));
    }
    select.and_where_option(guard);
    Some(Fragment::of(&select, POSTGRES))
}

/// Returns the CTE `hare_locked`, followed by a comma. `select` comes from [`select_and_lock`].
fn locked_cte(entity: &AnyEntity, returned: &ReturnedColumns<'_>, select: Template) -> Template {
    let key_aliases = (0..entity.key().len()).map(locked_key_alias);
    let old_aliases = (0..returned.old.len()).map(locked_old_alias);
    let aliases = key_aliases
        .chain(old_aliases)
        .map(|alias| quoted(&alias))
        .collect::<Vec<_>>()
        .join(", ");
    let mut cte = Template::from_text(format!(
        "\"hare_locked\" ({aliases}, \"hare_table\", \"hare_place\") AS ("
    ));
    cte.append(select);
    cte.push("), ");
    cte
}

/// Restricts `update`, which must have no condition, to the rows of `hare_locked`.
///
/// The resulting statement returns the old columns from that CTE.
fn update_locked_rows(
    entity: &AnyEntity,
    mut update: UpdateStatement,
    returned: &ReturnedColumns<'_>,
) -> Fragment {
    update.from("hare_locked");
    for (index, column) in entity.key().enumerate() {
        let locked_key = Expr::col(("hare_locked", locked_key_alias(index)));
        update.and_where(column.expr().eq(locked_key));
    }
    let locked_old = |index, _: &Column| Expr::col(("hare_locked", locked_old_alias(index)));
    update.returning(returned.returning_clause(Column::select_expr, locked_old, None));
    Fragment::of(&update, POSTGRES)
}

/// Returns the name in `hare_locked` of the primary key column at `index`.
fn locked_key_alias(index: usize) -> String {
    format!("hare_key_{index}")
}

/// Returns the name in `hare_locked` of the old column at `index`.
fn locked_old_alias(index: usize) -> String {
    format!("hare_was_{index}")
}

/// Returns a condition that raises the [`KEY_CHANGED`] error if the update missed a locked row, and
/// is true otherwise.
///
/// Another transaction can change a row's key after the statement has taken its snapshot. The
/// locking SELECT then returns the new key, but the UPDATE searches the snapshot and does not find
/// that key. The condition detects this case: fewer rows were written than locked, and the snapshot
/// has no row at the physical location of a locked one.
fn missed_row_check(entity: &AnyEntity) -> String {
    let table = quoted_table(entity);
    format!(
        "(SELECT CASE WHEN locked > written AND EXISTS (SELECT FROM \"hare_locked\" \
         WHERE NOT EXISTS (SELECT FROM {table} AS \"seen\" \
         WHERE \"seen\".ctid = \"hare_place\" AND \"seen\".tableoid = \"hare_table\")) \
         THEN current_setting(left('{KEY_CHANGED}', CAST(1000 + locked AS integer))) END \
         FROM (SELECT (SELECT count(*) FROM \"hare_locked\") AS locked, \
         (SELECT count(*) FROM \"hare_written\") AS written OFFSET 0) AS \"counted\") IS NULL"
    )
}

/// Returns the `RETURNING` expression for a written column, in the form that the model reads.
fn returning_written(column: &Column) -> Expr {
    column.returning_expr(POSTGRES)
}

/// Returns the `RETURNING` expression `old.<column>`, in the form that the model reads. It requires
/// PostgreSQL 18.
fn returning_old(_index: usize, column: &Column) -> Expr {
    column.cast_for_select(Expr::cust(format!("old.{}", quoted(column.name))))
}
