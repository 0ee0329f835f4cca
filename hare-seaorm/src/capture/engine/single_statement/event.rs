//! SQL that builds events from the CTE `hare_written`, which holds the rows that the write returns.
//! This module is the counterpart of `capture/event/envelope.rs`, which builds the same events in
//! Rust.
//!
//! Each JSON object is built as a *record*: a one-row lateral subquery whose column names are the
//! object's keys. `row_to_json` then converts the outermost record, including the nested ones.
//!
//! The *envelope* is an event's JSON object, and an *image* in it is the row before or after the
//! write. In an image, SQL NULL and the JSON document `null` look the same. The optional envelope
//! key `hare_exact` therefore lists the columns that hold the document `null`.
//!
//! The columns of an image are named after the entity's fields, which can have any name. To avoid
//! ambiguity, every column reference is qualified, and every record's name starts with `hare_`.

use super::key_change::key_json;
use super::key_text::{ordering_key, primary_key_text};
use super::returned::{ReturnedColumns, RowVersion};
use super::target::Target;
use super::template::Template;
use super::tenant::{headers, topic};
use super::unchanged::{ChangeConditions, Fingerprints};
use super::{exact, outbox_columns};
use crate::capture::data::{AnyEntity, Column, EnvelopeForm, Operation, Payload};
use crate::capture::event::cloud_events::{source_of, type_of};
use crate::capture::event::envelope::PREVIOUS_PK;
use crate::capture::event::exact::EXACT;
use crate::capture::event::routing::ROW_KEY;
use crate::capture::sql::quoted;
use crate::json::write_list;

/// Describes the events that a write emits for one operation.
pub(super) struct EventSpec {
    pub(super) operation: Operation,
    /// `None` for an insert or a delete.
    pub(super) changed: Option<Changed>,
    /// A condition on `hare_written` that selects the rows with this operation. `None` selects all.
    pub(super) row_filter: Option<&'static str>,
    /// The before image, if the write returns it as JSON.
    pub(super) before: Option<JsonImage>,
    /// The conditions of `skip_unchanged`. `None` if every row with this operation gets an event.
    pub(super) changes: Option<ChangeConditions>,
    /// The [`key_json`] of the old row, if the update may change the primary key.
    pub(super) old_key: Option<String>,
}

impl EventSpec {
    /// Describes the events of a write that performs `operation` on every row.
    pub(super) fn for_all_rows(operation: Operation) -> Self {
        Self {
            operation,
            changed: None,
            row_filter: None,
            before: None,
            changes: None,
            old_key: None,
        }
    }

    /// Describes the events of an update, and adds the columns that they need to `returned`.
    ///
    /// Returns `None` if `skip_unchanged` compares a column that can only be encoded in Rust.
    pub(super) fn for_update<'e>(
        entity: &'e AnyEntity,
        returned: &mut ReturnedColumns<'e>,
        changed: Changed,
        assigns_key: bool,
    ) -> Option<Self> {
        if entity.payload == Payload::BeforeAndAfter {
            returned.add(RowVersion::Old, entity.image_columns());
        }
        let mut event = Self::for_all_rows(Operation::Update);
        event.changed = Some(changed);
        if assigns_key && entity.ordering_key_may_change {
            returned.add(RowVersion::Old, entity.key());
            event.old_key = Some(key_json(entity, |key| {
                returned.value(RowVersion::Old, key)
            })?);
        }
        if entity.skips_unchanged() {
            returned.add(RowVersion::Written, entity.tracked_columns());
            returned.add(RowVersion::Old, entity.tracked_columns());
            let old = Fingerprints::of(entity, |column| returned.value(RowVersion::Old, column))?;
            event.changes = Some(ChangeConditions::new(entity, returned, &old)?);
        }
        Some(event)
    }
}

/// The value of an update's `changed`.
pub(super) enum Changed {
    /// The names of the fields that the statement assigns.
    Assigned(Vec<&'static str>),
    /// SQL for a JSON array of names.
    Sql(&'static str),
}

/// SQL for an image that the write returns as JSON instead of as columns.
#[derive(Clone, Copy)]
pub(super) struct JsonImage {
    pub(super) json: &'static str,
    /// The image's [part](exact::entries) of `hare_exact`: its columns that hold JSON `null`.
    pub(super) exact: &'static str,
}

const PLAIN_PAYLOAD: &str = "row_to_json(\"hare_envelope\")";

/// SQL for a CloudEvent as JSON. As in `capture/event/cloud_events.rs`, `subject` is left out if it
/// is empty, or has a control character or a Unicode noncharacter.
///
/// The pattern matches UTF-8 bytes in hex, so it depends on neither the database's encoding nor the
/// key's collation. Its branches are U+0000 to U+001F, U+007F, U+0080 to U+009F, U+FDD0 to U+FDEF,
/// and the last two code points of each plane.
const CLOUD_EVENT_PAYLOAD: &str = "CASE WHEN \"hare_key_text\".\"subject\" = '' \
    OR encode(convert_to(\"hare_key_text\".\"subject\", 'UTF8'), 'hex') \
    ~ '^(..)*([01].|7f|c2[89].|efb7[9a].|(ef|f..f)bfb[ef])' \
    THEN row_to_json(\"hare_without_subject\") ELSE row_to_json(\"hare_cloud_event\") END";

/// Returns the start of an INSERT of events into `table`, up to the last built-in column.
pub(super) fn insert_start(table: &str) -> String {
    format!("INSERT INTO {table} (\"id\", \"topic\", \"payload\", \"headers\", \"ordering_key\"")
}

/// Returns an INSERT of events into `outbox`, without the query for its rows. `custom_columns`
/// lists further columns, each preceded by a comma.
pub(super) fn insert_prefix(outbox: &str, custom_columns: &str) -> String {
    format!("{}{custom_columns}) ", insert_start(outbox))
}

/// Returns a SELECT that produces one outbox row for each written row that `event` applies to.
///
/// Its columns are those of [`insert_start`], followed by the entity's `outbox_columns`. If the
/// entity also copies its events to the history table, the copy's ordering key comes next. If such
/// an entity sets `skip_unchanged`, a last column is true for the events that go to the outbox.
///
/// Returns `None` if a value can only be encoded in Rust.
pub(super) fn select_events(
    entity: &AnyEntity,
    target: &Target,
    returned: &ReturnedColumns<'_>,
    event: &EventSpec,
) -> Option<Template> {
    let mut builder = SelectBuilder {
        entity,
        returned,
        event,
        sql: Template::default(),
    };
    let is_cloud_event = entity.envelope == EnvelopeForm::CloudEvents;
    let has_exact = exact::is_possible(entity);
    let mut data = has_exact.then(envelope_with_optional_exact);
    if let Some(old) = &event.old_key {
        let new = key_json(entity, |key| returned.value(RowVersion::Written, key))?;
        let json = data.as_deref().unwrap_or(PLAIN_PAYLOAD);
        data = Some(format!(
            "CASE WHEN {old} = {new} THEN {json} ELSE CAST(concat(left(CAST({json} AS text), -1), \
             ',\"{PREVIOUS_PK}\":', {old}, '}}') AS json) END"
        ));
    }

    let payload = if is_cloud_event {
        CLOUD_EVENT_PAYLOAD
    } else {
        data.as_deref().unwrap_or(PLAIN_PAYLOAD)
    };
    builder.push_select_list(target, payload)?;
    builder.push_from_clause();
    builder.join_envelope()?;
    if has_exact {
        builder.join_exact_envelope()?;
    }
    if is_cloud_event {
        let data = data.as_deref().unwrap_or("\"hare_envelope\"");
        builder.join_cloud_events(data)?;
    }
    Some(builder.sql)
}

/// Returns SQL for the envelope as JSON, with the key `hare_exact` omitted if its value is NULL.
///
/// `row_to_json` writes a key for every column, even a NULL one. The SQL therefore chooses between
/// two records: `hare_envelope` without the key, and `hare_exact_envelope` with it.
fn envelope_with_optional_exact() -> String {
    format!(
        "CASE WHEN \"hare_values\".\"{EXACT}\" IS NULL THEN row_to_json(\"hare_envelope\") \
         ELSE row_to_json(\"hare_exact_envelope\") END"
    )
}

/// Builds the SELECT of [`select_events`], clause by clause.
///
/// A method that returns an `Option` returns `None` if a value can only be encoded in Rust.
struct SelectBuilder<'a> {
    entity: &'a AnyEntity,
    returned: &'a ReturnedColumns<'a>,
    event: &'a EventSpec,
    sql: Template,
}

impl SelectBuilder<'_> {
    /// Appends `SELECT` and the columns of an outbox row. `payload` is SQL for the event's JSON.
    fn push_select_list(&mut self, target: &Target, payload: &str) -> Option<()> {
        let entity = self.entity;
        let operation = self.event.operation;
        let sql = &mut self.sql;
        sql.push("SELECT \"hare_written\".\"event_id\", ");
        sql.append(topic(entity, self.returned, operation, str::to_owned)?);
        sql.push(&format!(", {payload}, CAST("));
        sql.append(headers(entity, self.returned, operation)?);
        sql.push(" AS json), ");
        match &entity.ordering_key {
            Some(pieces) => sql.append(ordering_key(entity, pieces, self.returned, operation)?),
            None => sql.push("NULL"),
        }
        sql.push(&outbox_columns::values(entity, target, self.returned)?);
        if entity.history.is_some() {
            sql.push(", ");
            sql.append(ordering_key(entity, &ROW_KEY, self.returned, operation)?);
            if entity.skips_unchanged() {
                sql.push(", ");
                sql.push(match &self.event.changes {
                    Some(changes) => changes.is_delivered.as_str(),
                    None => "true",
                });
            }
        }
        Some(())
    }

    /// Appends the `FROM` clause: the written rows that the event applies to, each with a new
    /// `event_id`.
    fn push_from_clause(&mut self) {
        let sql = &mut self.sql;
        sql.push(" FROM (SELECT *, ");
        sql.push_event_id();
        sql.push(" AS \"event_id\" FROM \"hare_written\"");
        let changes = self.event.changes.as_ref();
        let is_recorded = changes.map(|changes| changes.is_recorded.as_str());
        let conditions: Vec<&str> = [self.event.row_filter, is_recorded]
            .into_iter()
            .flatten()
            .collect();
        if !conditions.is_empty() {
            sql.push(&format!(" WHERE {}", conditions.join(" AND ")));
        }
        sql.push(") AS \"hare_written\"");
    }

    /// Joins the record `hare_envelope`, preceded by the records that it contains.
    fn join_envelope(&mut self) -> Option<()> {
        let key = self.join_primary_key()?;
        let before = self.join_before_image()?;
        let after = self.join_after_image()?;

        let entity = self.entity;
        let sql = &mut self.sql;
        sql.push(" CROSS JOIN LATERAL (SELECT ");
        sql.push_constant(&entity.label);
        sql.push(" AS \"model\", ");
        sql.push_constant(entity.operation_format.name(self.event.operation));
        sql.push(&format!(" AS \"operation\", {key} AS \"pk\", "));
        match &self.event.changed {
            None => sql.push("NULL"),
            Some(Changed::Sql(array)) => sql.push(array),
            Some(Changed::Assigned(fields)) => {
                let mut list = String::new();
                write_list(&mut list, fields);
                sql.push("CAST(");
                sql.push_constant(&list);
                sql.push(" AS json)");
            }
        }
        sql.push(" AS \"changed\", ");
        if entity.payload != Payload::Keys {
            sql.push(&format!("{before} AS \"before\", {after} AS \"after\", "));
        }
        sql.push_occurred_at("occurred_at");
        sql.push(") AS \"hare_envelope\"");
        Some(())
    }

    /// Returns SQL for the envelope's `pk`. For a composite key, this joins a record.
    fn join_primary_key(&mut self) -> Option<String> {
        let entity = self.entity;
        if entity.key().len() == 1 {
            self.returned
                .json(RowVersion::Written, entity.key().next()?)
        } else {
            self.join_record("hare_key", RowVersion::Written, entity.key())
        }
    }

    /// Returns SQL for the before image, and joins its record if it is built from columns. The SQL
    /// is `NULL` if the event has no before image.
    fn join_before_image(&mut self) -> Option<String> {
        let entity = self.entity;
        match (entity.payload, self.event.operation) {
            (Payload::Keys, _) | (_, Operation::Insert) | (Payload::After, Operation::Update) => {
                Some("NULL".to_owned())
            }
            // A DELETE returns the deleted row, which is the before image.
            (_, Operation::Delete) => {
                self.join_record("hare_before", RowVersion::Written, entity.image_columns())
            }
            (Payload::BeforeAndAfter, Operation::Update) => match self.event.before {
                Some(before) => Some(before.json.to_owned()),
                None => self.join_record("hare_before", RowVersion::Old, entity.image_columns()),
            },
        }
    }

    /// Joins the record for the after image and returns its name. Returns the SQL `NULL` instead if
    /// the event has no after image.
    fn join_after_image(&mut self) -> Option<String> {
        let entity = self.entity;
        if entity.payload == Payload::Keys || self.event.operation == Operation::Delete {
            return Some("NULL".to_owned());
        }
        self.join_record("hare_after", RowVersion::Written, entity.image_columns())
    }

    /// Joins the record `name`, which holds the JSON forms of `columns` under their field names.
    /// Returns the quoted name.
    fn join_record<'c>(
        &mut self,
        name: &str,
        version: RowVersion,
        columns: impl Iterator<Item = &'c Column>,
    ) -> Option<String> {
        let sql = &mut self.sql;
        sql.push(" CROSS JOIN LATERAL (SELECT");
        for (index, column) in columns.enumerate() {
            let value = self.returned.json(version, column)?;
            let comma = if index > 0 { "," } else { "" };
            sql.push(&format!("{comma} {value} AS {}", quoted(column.field)));
        }
        sql.push(&format!(") AS \"{name}\""));
        Some(format!("\"{name}\""))
    }

    /// Joins the record `hare_values`, which holds the value of `hare_exact`, and the record
    /// `hare_exact_envelope`, which is the envelope with that key added.
    fn join_exact_envelope(&mut self) -> Option<()> {
        let value = self.hare_exact_sql()?;
        // `OFFSET 0` keeps the planner from evaluating the expression once per reference.
        self.sql.push(&format!(
            " CROSS JOIN LATERAL (SELECT {value} AS \"{EXACT}\" OFFSET 0) AS \"hare_values\" \
             CROSS JOIN LATERAL (SELECT \"hare_envelope\".*, \"hare_values\".\"{EXACT}\") \
             AS \"hare_exact_envelope\""
        ));
        Some(())
    }

    /// Returns SQL for the envelope's `hare_exact` object. For each image, the object lists the
    /// columns that hold the JSON document `null` rather than SQL NULL.
    ///
    /// The SQL evaluates to NULL if there are no such columns. This method returns `None` if the
    /// write does not return a column that the SQL needs.
    fn hare_exact_sql(&self) -> Option<String> {
        let entries = |version: RowVersion| {
            exact::entries(self.entity, |column| self.returned.value(version, column))
        };
        let written = entries(RowVersion::Written)?;
        Some(match (self.event.operation, self.event.before) {
            (Operation::Delete, _) => exact::value(&written, "NULL"),
            (Operation::Update, Some(before)) => exact::value(before.exact, &written),
            (Operation::Update, None) if self.entity.payload == Payload::BeforeAndAfter => {
                exact::value(&entries(RowVersion::Old)?, &written)
            }
            (Operation::Insert | Operation::Update, _) => exact::value("NULL", &written),
        })
    }

    /// Joins two CloudEvent records: `hare_cloud_event`, whose subject is the primary key as text,
    /// and `hare_without_subject`. `data` is SQL for the envelope that both contain.
    fn join_cloud_events(&mut self, data: &str) -> Option<()> {
        let entity = self.entity;
        let sql = &mut self.sql;
        sql.push(" CROSS JOIN LATERAL (SELECT ");
        sql.append(primary_key_text(entity, self.returned)?);
        sql.push(" AS \"subject\") AS \"hare_key_text\"");
        for (name, subject) in [
            ("hare_cloud_event", "\"hare_key_text\".\"subject\", "),
            ("hare_without_subject", ""),
        ] {
            sql.push(
                " CROSS JOIN LATERAL (SELECT '1.0' AS \"specversion\", \
                 \"hare_written\".\"event_id\" AS \"id\", ",
            );
            sql.push_constant(&source_of(entity.app, &entity.name));
            sql.push(" AS \"source\", ");
            sql.append(topic(entity, self.returned, self.event.operation, type_of)?);
            sql.push(&format!(" AS \"type\", {subject}"));
            sql.push_occurred_at("time");
            sql.push(&format!(
                ", 'application/json' AS \"datacontenttype\", {data} AS \"data\") AS \"{name}\""
            ));
        }
        Some(())
    }
}
