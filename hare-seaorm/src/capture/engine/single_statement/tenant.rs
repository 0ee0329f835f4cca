//! SQL for the topic and the headers of an event, which contain the tenant of its row. They must
//! match those that `capture/event/` builds in Rust.

use sea_orm::DbErr;
use sea_orm::sea_query::ArrayType;

use super::key_text::key_column_text;
use super::returned::{ReturnedColumns, RowVersion};
use super::template::Template;
use crate::capture::data::{AnyEntity, Operation};
use crate::capture::event::routing::{tenant_position, topic_parts};
use crate::capture::event::tenant::trailing_space_error;
use crate::capture::sql::literal;
use crate::error::{Error, is_unknown_setting};
use crate::event::tenant::{NO_TENANT, POSITION_HEADER, TENANT_HEADER};
use crate::outbox::MAX_KEY_CHARS;

/// A setting that does not exist. Reading it raises an error that no column of the application can.
const TOO_LONG: &str = "hare_seaorm.the_tenant_is_too_long_for_its_topic";

/// Like [`TOO_LONG`], for [`trailing_space_error`].
const TRAILING_SPACE: &str = "hare_seaorm.the_tenant_ends_with_a_space";

/// Matches a character that a segment encodes.
const ENCODED: &str = "'[^A-Za-z0-9_-]'";

/// SQL for the tenant of a written row.
struct Tenant {
    /// The value of the column.
    value: String,
    text: String,
    /// Whether the text is short, and needs no encoding.
    is_plain: bool,
}

impl Tenant {
    /// Returns `None` if the tenant can only be formatted in Rust.
    fn of(entity: &AnyEntity, returned: &ReturnedColumns<'_>) -> Option<Self> {
        let column = entity.tenant()?;
        let kind = column.kind.as_ref()?;
        let is_plain = kind.is_integer() || kind.element == ArrayType::Uuid;
        // A regular expression fails under a nondeterministic collation.
        let text = format!(
            "concat({}) COLLATE \"C\"",
            key_column_text(returned, column)?
        );
        Some(Self {
            value: returned.value(RowVersion::Written, column)?,
            text: if is_plain {
                text
            } else {
                format!("rtrim({text})")
            },
            is_plain,
        })
    }

    /// Returns SQL for the [segment](crate::event::tenant::segment). It fails if that has more than
    /// `max_chars`.
    fn segment(&self, max_chars: usize) -> String {
        let Self { value, text, .. } = self;
        let mut cases = format!("WHEN {value} IS NULL THEN '{NO_TENANT}'");
        if !self.is_plain {
            let bytes = format!("octet_length(convert_to({text}, 'UTF8'))");
            let kept = format!("length(regexp_replace({text}, {ENCODED}, '', 'g'))");
            // The first test spares a short tenant the second.
            cases += &format!(
                " WHEN 3 * {bytes} > {max_chars} AND 3 * {bytes} - 2 * {kept} > {max_chars} \
                 THEN current_setting('{TOO_LONG}') WHEN {text} ~ {ENCODED} THEN {}",
                percent_encoded(text)
            );
        }
        format!("CASE {cases} ELSE {text} END")
    }
}

/// Returns SQL for the topic, whose constant parts pass through `spell`. Returns `None` if the
/// tenant can only be formatted in Rust.
pub(super) fn topic(
    entity: &AnyEntity,
    returned: &ReturnedColumns<'_>,
    operation: Operation,
    spell: impl Fn(&str) -> String,
) -> Option<Template> {
    let mut sql = Template::default();
    let (start, end) = topic_parts(entity, &entity.label, operation.past_tense());
    let Some(end) = end else {
        sql.push_constant(&spell(&start));
        return Some(sql);
    };
    let max_chars = MAX_KEY_CHARS.saturating_sub(start.chars().count() + end.chars().count());
    sql.push("concat(");
    sql.push_constant(&spell(&start));
    let segment = Tenant::of(entity, returned)?.segment(max_chars);
    sql.push(&format!(", {segment}, "));
    sql.push_constant(&spell(&end));
    sql.push(")");
    Some(sql)
}

/// Returns SQL for the text of the headers, or `None` if the tenant can only be formatted in Rust.
pub(super) fn headers(
    entity: &AnyEntity,
    returned: &ReturnedColumns<'_>,
    operation: Operation,
) -> Option<Template> {
    let mut sql = Template::default();
    if entity.tenant().is_none() {
        sql.push_headers();
        return Some(sql);
    }
    let tenant = Tenant::of(entity, returned)?;
    let Tenant { value, text, .. } = &tenant;
    // The cast removes the padding of a `char(n)`, and no other space.
    let check = (operation == Operation::Insert && !tenant.is_plain).then(|| {
        format!(
            "WHEN CAST({value} AS text) COLLATE \"C\" LIKE '% ' \
             THEN current_setting('{TRAILING_SPACE}') "
        )
    });
    let check = check.unwrap_or_default();
    let position = tenant_position(entity, operation.past_tense())
        .map_or_default(|offset| format!("'\"{POSITION_HEADER}\":\"{offset}\",', "));
    sql.push(&format!(
        "concat(rtrim(concat('{{', CASE {check}WHEN {value} IS NOT NULL \
         THEN concat('\"{TENANT_HEADER}\":', to_json({text}), ',') END, {position}substr(left("
    ));
    sql.push_headers();
    sql.push(", -1), 2)), ','), '}')");
    Some(sql)
}

/// Returns the refusal that `error` stands for, if the SQL of this module raised it.
pub(super) fn refusal(error: &DbErr) -> Option<Error> {
    if is_unknown_setting(error, TRAILING_SPACE) {
        return Some(trailing_space_error());
    }
    is_unknown_setting(error, TOO_LONG).then(|| {
        let reason = format!("it has more than {MAX_KEY_CHARS} characters; use a shorter tenant");
        Error::validation("the topic with the row's tenant", reason)
    })
}

/// Returns SQL that percent-encodes `text`, by rewriting the hex digits of its bytes. A subquery
/// over its characters would be simpler, but would cost every write time to set up.
fn percent_encoded(text: &str) -> String {
    let replace = |sql: String, pattern: &str, with: &str| {
        format!("regexp_replace({sql}, '{pattern}', {}, 'g')", literal(with))
    };
    let bytes = format!("upper(encode(convert_to({text}, 'UTF8'), 'hex'))");
    // `61` and `2E`, for `a.`, become `61%2E`, and then `6125<2<E`.
    let marked = replace(bytes, "..", r"%\&");
    let marked = replace(marked, "%(2D|3[0-9]|5F|[46][1-9A-F]|[57][0-9A])", r"\1");
    let mut sql = replace(marked, "%(.)(.)", r"25<\1<\2");
    for letter in 'A'..='F' {
        sql = format!("replace({sql}, '<{letter}', '{:X}')", u32::from(letter));
    }
    format!("convert_from(decode(replace({sql}, '<', '3'), 'hex'), 'UTF8')")
}
