//! Finds the fields that an installed trigger emits although this process omits them.
//!
//! The columns are read from the function's text, whose statements for events have had the same
//! shape in every release.
//!
//! Triggers that await a refresh look like those of a newer version after a rollback. To tell them
//! apart, a refresh stores the columns that it newly publishes in the function's comment. A process
//! that omits exactly those is the previous version, but a `sensitive` field is never excused.
//!
//! Tested in `tests/triggers/omitted.rs`.

use itertools::Itertools;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement};

use super::catalog::{InstalledFunction, ROW_TRIGGER};
use crate::capture::data::{AnyEntity, Column};
use crate::capture::sql::{literal, quoted, quoted_table};
use crate::connection::Conn;

/// Returns the problem if the triggers on the entity's table emit fields that it omits. `conn` must
/// be PostgreSQL.
pub(crate) async fn problem(conn: Conn<'_>, entity: &AnyEntity) -> Result<Option<String>, DbErr> {
    // After a change of the table's name or owner, only the trigger leads to its function.
    let sql = format!(
        "SELECT f.prosrc, obj_description(f.oid, 'pg_proc') FROM pg_catalog.pg_trigger t \
         JOIN pg_catalog.pg_proc f ON f.oid = t.tgfoid \
         WHERE t.tgrelid = to_regclass($1) AND t.tgname = '{ROW_TRIGGER}'"
    );
    let values = [quoted_table(entity).into()];
    let query = Statement::from_sql_and_values(DbBackend::Postgres, sql, values);
    let Some(row) = conn.query_one_raw(query).await? else {
        return Ok(None);
    };
    let (body, comment): (String, Option<String>) = row.try_get_many_by_index()?;
    let mut exposed = emitted_columns(entity, &body);
    exposed.retain(|column| is_omitted(entity, column));
    let is_sensitive = |column: &&Column| entity.sensitive_indexes.contains(&column.index);
    let is_rollback = comment == published_comment(&exposed) && !exposed.iter().any(is_sensitive);
    if exposed.is_empty() || is_rollback {
        return Ok(None);
    }
    let fields = exposed.iter().map(|column| column.field).join("`, `");
    Ok(Some(format!(
        "the capture triggers of `{entity}` emit `{fields}`, which this version of the entity \
         omits: run `capture::triggers::refresh` in this version"
    )))
}

/// Returns the statement, if any, that records what `function` newly publishes when `body` replaces
/// `old`. If both emit the same columns, as after a repair, the record stays.
pub(super) fn record(
    entity: &AnyEntity,
    function: &str,
    old: &InstalledFunction,
    body: &str,
) -> Option<String> {
    let names = |columns: &[&Column]| Vec::from_iter(columns.iter().map(|column| column.name));
    let before = names(&emitted_columns(entity, &old.body));
    let mut published = emitted_columns(entity, body);
    let comment = if before == names(&published) {
        old.comment.clone()
    } else {
        // A function checks the type of each column that its entity has a field for.
        let type_check = |name| format!("pg_typeof(old.{})", quoted(name));
        published
            .retain(|it| old.body.contains(&type_check(it.name)) && !before.contains(&it.name));
        published_comment(&published)
    };
    let value = comment.as_deref().map_or("NULL".to_owned(), literal);
    (comment.is_some() || old.comment.is_some())
        .then(|| format!("COMMENT ON FUNCTION {function} IS {value};"))
}

/// Returns the comment for `columns`, unless there are none. Its format never changes.
fn published_comment(columns: &[&Column]) -> Option<String> {
    let mut names = columns.iter().map(|column| quoted(column.name)).sorted();
    (!columns.is_empty()).then(|| format!("Newly published: {}", names.join(", ")))
}

/// Returns true if no part of the entity's events contains the value of `column`.
fn is_omitted(entity: &AnyEntity, column: &Column) -> bool {
    let images = entity.image_columns().filter(|_| entity.has_images());
    let copied = entity.outbox_columns().map(|(_, source)| source);
    !itertools::chain!(entity.key(), images, copied, entity.routing_columns())
        .any(|emitted| emitted.name == column.name)
}

/// Returns the entity's columns whose values the function with `body` writes to events.
fn emitted_columns<'e>(entity: &'e AnyEntity, body: &str) -> Vec<&'e Column> {
    let statements = body.split("WITH \"hare_written\" ").skip(1);
    let values = Vec::from_iter(statements.filter_map(emitted_values).flatten());
    let is_emitted = |column: &&Column| {
        let references = ["old", "new"].map(|row| format!("{row}.{}", quoted(column.name)));
        let mut pairs = values.iter().cartesian_product(&references);
        pairs.any(|(value, reference)| value.contains(reference))
    };
    entity.model_columns().filter(is_emitted).collect()
}

/// Returns the values that reach an event, for a statement of the form
/// `("now_0", ...) AS (SELECT (new."id"), ... WHERE ...) INSERT ...`.
fn emitted_values(statement: &str) -> Option<Vec<&str>> {
    let (aliases, rest) = split_parentheses(statement)?;
    let (select, mut rest) = split_parentheses(rest.strip_prefix(" AS ")?)?;
    // `skip_unchanged` also reads omitted columns, but only into the rows that it compares.
    let mut insert = String::new();
    while let Some((before, row)) = rest.split_once("CAST(ROW") {
        insert += before;
        rest = split_parentheses(row).map_or(row, |(_, after)| after);
    }
    insert += rest;

    let mut list = select.strip_prefix("SELECT ")?;
    let mut values = Vec::new();
    for alias in aliases.split(", ") {
        let (value, after) = split_parentheses(list)?;
        list = after.trim_start_matches(", ");
        if insert.contains(&format!("\"hare_written\".{alias}")) {
            values.push(value);
        }
    }
    Some(values)
}

/// Splits SQL that starts with a parenthesis into the enclosed text and the rest.
fn split_parentheses(sql: &str) -> Option<(&str, &str)> {
    let sql = sql.strip_prefix('(')?;
    let (mut depth, mut open_quote) = (0_usize, None);
    for (index, letter) in sql.char_indices() {
        match (open_quote, letter) {
            (Some(quote), _) if quote == letter => open_quote = None,
            (None, '"' | '\'') => open_quote = Some(letter),
            (None, '(') => depth += 1,
            (None, ')') if depth == 0 => return Some((&sql[..index], &sql[index + 1..])),
            (None, ')') => depth -= 1,
            _ => {}
        }
    }
    None
}
