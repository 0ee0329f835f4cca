//! SQL for the texts that contain values of a written row: the ordering key and the subject of a
//! CloudEvent. They must match those that `capture/event/routing.rs` builds in Rust.

use sea_orm::sea_query::ArrayType;

use super::returned::{ReturnedColumns, RowVersion};
use super::template::Template;
use crate::capture::data::{AnyEntity, Column, Operation, Piece};
use crate::capture::engine::postgres::json::{MAX_SHORT_VALUE_CHARS, is_short};
use crate::capture::event::routing::{LONG_KEY_PREFIX_CHARS, ROW_KEY, piece_text, shorten};
use crate::outbox::MAX_KEY_CHARS;

/// A part of a text that is built for each row.
enum Segment<'e> {
    /// Text that is the same for every row.
    Literal(String),
    /// The values of these columns, joined by `:`.
    Columns(Vec<&'e Column>),
}

/// Returns SQL for the ordering key that consists of `pieces`, or for the row's own key if one of
/// their columns is NULL.
///
/// A key that is longer than [`MAX_KEY_CHARS`] is shortened. Returns `None` if the ordering key
/// contains a column that can only be formatted in Rust.
pub(super) fn ordering_key(
    entity: &AnyEntity,
    pieces: &[Piece],
    returned: &ReturnedColumns<'_>,
    operation: Operation,
) -> Option<Template> {
    let operation_text = operation.past_tense();
    let mut segments = Vec::new();
    let mut null_checks = Vec::new();
    for piece in pieces {
        segments.push(match piece {
            Piece::PrimaryKey => Segment::Columns(entity.key().collect()),
            Piece::Column(field) => {
                let mut columns = entity.ordering_columns();
                let column = columns.find(|column| column.field == *field)?;
                let value = returned.value(RowVersion::Written, column)?;
                null_checks.push(format!("{value} IS NULL"));
                Segment::Columns(vec![column])
            }
            _ => Segment::Literal(piece_text(entity, &entity.label, operation_text, piece)?),
        });
    }
    let key = limited_text(returned, &segments)?;
    if null_checks.is_empty() {
        return Some(key);
    }
    let mut sql = Template::from_text(format!("CASE WHEN {} THEN ", null_checks.join(" OR ")));
    sql.append(ordering_key(entity, &ROW_KEY, returned, operation)?);
    sql.push(" ELSE ");
    sql.append(key);
    sql.push(" END");
    Some(sql)
}

/// Like [`concat_segments`], but limits the text to [`MAX_KEY_CHARS`] characters.
fn limited_text(returned: &ReturnedColumns<'_>, segments: &[Segment<'_>]) -> Option<Template> {
    let mut literal_text = String::new();
    let mut columns: Vec<&Column> = Vec::new();
    for segment in segments {
        match segment {
            Segment::Literal(text) => literal_text.push_str(text),
            Segment::Columns(listed) => columns.extend_from_slice(listed),
        }
    }
    if columns.is_empty() {
        let mut sql = Template::default();
        sql.push_constant(&shorten(literal_text));
        return Some(sql);
    }

    let sql = concat_segments(returned, segments)?;
    // Skip the length check in SQL if the column types guarantee that the ordering key fits.
    let has_short_values = columns
        .iter()
        .all(|column| column.kind.as_ref().is_some_and(is_short));
    // The `+ 1` allows for the `:` between the values of a composite key.
    let max_chars = literal_text.chars().count() + columns.len() * (MAX_SHORT_VALUE_CHARS + 1);
    if has_short_values && max_chars <= MAX_KEY_CHARS {
        Some(sql)
    } else {
        Some(shorten_if_too_long(sql))
    }
}

/// Returns SQL for the primary key as text, or `None` if it can only be formatted in Rust.
pub(super) fn primary_key_text(
    entity: &AnyEntity,
    returned: &ReturnedColumns<'_>,
) -> Option<Template> {
    concat_segments(returned, &[Segment::Columns(entity.key().collect())])
}

/// Returns SQL that limits `text` to [`MAX_KEY_CHARS`] characters, as [`shorten`] does in Rust.
///
/// A longer text keeps its start, followed by `#` and the SHA-256 hash of the whole text.
fn shorten_if_too_long(text: Template) -> Template {
    let mut sql = Template::from_text(format!(
        "(SELECT CASE WHEN char_length(\"hare_text\") > {MAX_KEY_CHARS} \
         THEN concat(left(\"hare_text\", {LONG_KEY_PREFIX_CHARS}), '#', \
         encode(sha256(convert_to(\"hare_text\", 'UTF8')), 'hex')) \
         ELSE \"hare_text\" END FROM (SELECT "
    ));
    sql.append(text);
    sql.push(" AS \"hare_text\" OFFSET 0) AS \"whole\")");
    sql
}

/// Returns SQL that concatenates `segments`, or `None` if a column can only be formatted in Rust.
///
/// The SQL uses `concat`, which formats a value as the server sends it to clients. A cast to `text`
/// would strip the trailing spaces of a `char(n)`.
fn concat_segments(returned: &ReturnedColumns<'_>, segments: &[Segment<'_>]) -> Option<Template> {
    let mut sql = Template::from_text("concat(");
    for (segment_index, segment) in segments.iter().enumerate() {
        if segment_index > 0 {
            sql.push(", ");
        }
        match segment {
            Segment::Literal(text) => sql.push_constant(text),
            Segment::Columns(columns) => {
                let texts = columns.iter().map(|it| key_column_text(returned, it));
                sql.push(&texts.collect::<Option<Vec<_>>>()?.join(", ':', "));
            }
        }
    }
    sql.push(")");
    Some(sql)
}

/// Returns the `concat` argument for one column, or `None` if it can only be formatted in Rust.
///
/// The resulting text is the value's JSON form, without the quotes if that is a string.
pub(super) fn key_column_text(returned: &ReturnedColumns<'_>, column: &Column) -> Option<String> {
    let kind = column.kind.as_ref()?;
    let json = returned.json(RowVersion::Written, column)?;
    // Pass some types through `to_json` first. On its own, `concat` would write a boolean as `t`,
    // NaN in quotes, and an array in braces.
    let needs_to_json = match kind.element {
        // Only Rust can format a JSON key, because PostgreSQL and the library put different
        // whitespace into a JSON document.
        ArrayType::Json => return None,
        ArrayType::Bool | ArrayType::Float | ArrayType::Double => true,
        _ => kind.is_list,
    };
    if needs_to_json {
        Some(format!("to_json({json}) #>> '{{}}'"))
    } else {
        Some(json)
    }
}
