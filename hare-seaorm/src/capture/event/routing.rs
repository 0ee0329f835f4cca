//! Computes the topic and the ordering key of a change's event.
//!
//! The topic and the key each come from a user's function if the entity has one, and otherwise from
//! a template. If a function's result is too long, the write fails. If a template's result is too
//! long, it is [shortened](shorten), except for a topic with a [tenant](super::tenant).
//!
//! Templates depend on the entity's *label*, such as `library.Loan`. Several functions take the
//! label as a parameter, so that `history` can find the events from before an entity was renamed.
//!
//! `engine/single_statement/key_text.rs` builds the same texts in SQL. Change both together.

use itertools::Itertools;
use sea_orm::Value;
use sha2::{Digest, Sha256};

use super::envelope::SNAPSHOT;
use crate::capture::data::{AnyChange, AnyEntity, Column, Key, Piece, Row, RowChange};
use crate::error::Error;
use crate::event::tenant::{NO_TENANT, is_separator, of_column, segment, segment_between};
use crate::event::topics::{TopicPattern, quote};
use crate::json::{nullable_text, value_text};
use crate::outbox::{MAX_KEY_CHARS, check_key};

/// A row's own ordering key, `{label}:{pk}`. The copies in `hare_history` have it, and so does an
/// event whose template has a column that is NULL.
pub(crate) const ROW_KEY: [Piece; 3] = [Piece::Label, Piece::Text(":"), Piece::PrimaryKey];

/// The texts of the `{operation}` placeholder.
pub(crate) const OPERATION_TEXTS: [&str; 4] = ["inserted", "updated", "deleted", SNAPSHOT];

/// The number of characters that [`shorten`] keeps from a long key. The rest of the limit is for
/// the suffix that it appends: `#` and a hash of 64 hex digits.
pub(crate) const LONG_KEY_PREFIX_CHARS: usize = MAX_KEY_CHARS - 1 - 64;

impl RowChange<'_> {
    /// Returns the event's topic.
    ///
    /// If a backfill overrides the topic, returns the override. Otherwise calls the entity's topic
    /// function with `captured_change`. Renders the topic template if the entity has no such
    /// function or `captured_change` is `None`.
    pub(crate) fn topic(&self, captured_change: Option<&AnyChange>) -> Result<String, Error> {
        let (entity, tenant) = (self.entity, self.tenant());
        let templated = || self.templated_topic(tenant.as_ref());
        let refuse = |topic: &str, reason: &str| {
            let what = format!("the topic {} of `{}`", quote(topic), entity.label);
            Err(Error::validation(what, reason))
        };
        if let Some(topic) = self.snapshot.and_then(|snapshot| snapshot.topic.as_ref()) {
            return match tenant_in(entity, topic) {
                Some(named) if Some(named) != tenant_in(entity, &templated()?) => refuse(
                    topic,
                    "it belongs to another tenant than the row; remove the backfill's `topic`",
                ),
                _ => Ok(topic.clone()),
            };
        }
        let Some((function, change)) = entity.topic_with.as_ref().zip(captured_change) else {
            return templated();
        };
        let topic = check_length("the topic", function(change)?)?;
        if entity.has_tenant_topics() && topic != templated()? {
            return refuse(
                &topic,
                "its tenant's subscriptions would miss it; return `templated_topic()` from the \
                 profile's function, or use a `TOPIC` without `{tenant}`",
            );
        }
        Ok(topic)
    }

    /// Returns the event's ordering key, or `None` if the event is unordered.
    ///
    /// Calls the entity's ordering key function with `captured_change`. Renders the ordering key
    /// template if the entity has no such function or `captured_change` is `None`.
    pub(crate) fn ordering_key(
        &self,
        captured_change: Option<&AnyChange>,
    ) -> Result<Option<String>, Error> {
        match (&self.entity.ordering_key_with, captured_change) {
            (Some(function), Some(change)) => function(change)?
                .map(|key| check_length("the ordering key", key))
                .transpose(),
            _ => self.templated_ordering_key(),
        }
    }

    /// Returns the ordering key of the event's copy in `hare_history`.
    pub(crate) fn history_ordering_key(&self) -> Result<String, Error> {
        self.render_ordering_key(&ROW_KEY, &self.entity.label)
    }

    /// Renders the entity's topic template for this change of a row of `tenant`.
    pub(crate) fn templated_topic(&self, tenant: Option<&Value>) -> Result<String, Error> {
        let (entity, operation) = (self.entity, self.operation_text());
        let Some(column) = entity.tenant().filter(|_| entity.has_tenant_topics()) else {
            return Ok(topic_of(entity, &entity.label, operation, NO_TENANT));
        };
        let tenant = tenant.ok_or_else(|| unread_field_error(entity, column.field))?;
        let segment = segment(of_column(tenant)?.as_deref());
        let topic = topic_of(entity, &entity.label, operation, &segment);
        check_length("the topic with the row's tenant", topic)
    }

    /// Renders the entity's ordering key template for this change. Returns `None` if the entity has
    /// no template.
    pub(crate) fn templated_ordering_key(&self) -> Result<Option<String>, Error> {
        self.templated_ordering_key_for_label(&self.entity.label)
    }

    /// Renders the entity's ordering key template, if any, as if the entity's label were `label`.
    pub(crate) fn templated_ordering_key_for_label(
        &self,
        label: &str,
    ) -> Result<Option<String>, Error> {
        self.entity
            .ordering_key
            .as_deref()
            .map(|template| self.render_ordering_key(template, label))
            .transpose()
    }

    /// Renders `template` for this change, as if the entity's label were `label`.
    fn render_ordering_key(&self, template: &[Piece], label: &str) -> Result<String, Error> {
        let operation = self.operation_text();
        let mut key = String::new();
        for piece in template {
            let text = match piece {
                Piece::PrimaryKey => Some(self.key_text()?),
                Piece::Column(field) => self.field_text(field)?,
                _ => piece_text(self.entity, label, operation, piece),
            };
            match text {
                Some(text) => key.push_str(&text),
                // Rows without a parent must not share a key, or they would block each other.
                None => return self.render_ordering_key(&ROW_KEY, label),
            }
        }
        Ok(shorten(key))
    }

    /// Returns the text of a column placeholder, or `None` for NULL.
    fn field_text(&self, field: &str) -> Result<Option<String>, Error> {
        let entity = self.entity;
        let has_field = |column: &Column| column.field == field;
        // `history` has only the primary key of a row.
        if let Some(index) = entity.key().position(has_field) {
            return value_text(&self.key[index], "the primary key").map(Some);
        }
        match entity.ordering_columns().find(|column| has_field(column)) {
            Some(column) => column_text(entity, self.after.or(self.before), column),
            None => Err(unread_field_error(entity, field)),
        }
    }

    /// Returns the text of the `{operation}` placeholder, such as `updated` or `snapshot`.
    pub(super) fn operation_text(&self) -> &'static str {
        if self.snapshot.is_some() {
            SNAPSHOT
        } else {
            self.operation.past_tense()
        }
    }

    /// Returns the text of the `{pk}` placeholder: the values of the primary key, joined by `:`.
    pub(super) fn key_text(&self) -> Result<String, Error> {
        self.key
            .iter()
            .map(|value| value_text(value, "the primary key"))
            .process_results(|mut parts| parts.join(":"))
    }
}

/// Returns the text of `column` in an ordering key, or `None` for NULL. It is the text that `{pk}`
/// has for the same value, so a `json_with` function does not apply.
///
/// # Errors
/// Fails if `row` is `None`, or if the value has no text, like a MySQL zero date.
pub(super) fn column_text(
    entity: &AnyEntity,
    row: Option<&Row>,
    column: &Column,
) -> Result<Option<String>, Error> {
    let row = row.ok_or_else(|| unread_field_error(entity, column.field))?;
    let value = row.checked_value(column)?;
    nullable_text(&value, format_args!("the column `{}`", column.field))
}

fn unread_field_error(entity: &AnyEntity, field: &str) -> Error {
    Error::cannot(
        format!("route an event of `{entity}`"),
        format!("the field `{field}` was not read; this is a bug in hare-seaorm"),
    )
}

/// Renders the entity's topic template as if its label were `label`. Returns the text before
/// `{tenant}` and the text after it, or the whole topic and `None` if it has no tenant.
pub(crate) fn topic_parts(
    entity: &AnyEntity,
    label: &str,
    operation: &str,
) -> (String, Option<String>) {
    let text = |piece| piece_text(entity, label, operation, piece);
    let parts = entity.topic.split(|piece| *piece == Piece::Tenant);
    let mut parts = parts.map(|pieces| pieces.iter().filter_map(text).collect::<String>());
    match (parts.next().unwrap_or_default(), parts.next()) {
        (topic, None) => (shorten(topic), None),
        around_tenant => around_tenant,
    }
}

/// Renders the entity's topic template as if its label were `label`. `operation` and `tenant` are
/// the texts of their placeholders, such as `updated` and `7`.
pub(crate) fn topic_of(entity: &AnyEntity, label: &str, operation: &str, tenant: &str) -> String {
    match topic_parts(entity, label, operation) {
        (start, Some(end)) => format!("{start}{tenant}{end}"),
        (topic, None) => topic,
    }
}

/// Returns the insert, update, delete and snapshot topics of [`topic_of`], or `None` if a function
/// computes the entity's topics.
pub(crate) fn topics_for_label(
    entity: &AnyEntity,
    label: &str,
    tenant: &str,
) -> Option<[String; 4]> {
    let topics = OPERATION_TEXTS.map(|operation| topic_of(entity, label, operation, tenant));
    (!entity.computes_topics()).then_some(topics)
}

/// Returns patterns that match all of the entity's topics, for all tenants and former labels.
pub(crate) fn topic_patterns(entity: &AnyEntity) -> Vec<TopicPattern> {
    if entity.computes_topics() {
        return vec![TopicPattern::Prefix(String::new())];
    }
    let mut patterns = Vec::new();
    for (label, operation) in entity
        .labels()
        .flat_map(|it| OPERATION_TEXTS.map(|op| (it, op)))
    {
        match topic_parts(entity, label, operation) {
            (start, Some(end)) => {
                // The prefix does not cover this topic of the events from before the declaration.
                let former = start.strip_suffix(is_separator).filter(|_| end.is_empty());
                patterns.push(TopicPattern::Prefix(start.clone()));
                patterns.extend(former.map(|topic| TopicPattern::Name(topic.to_owned())));
            }
            (topic, None) => patterns.push(TopicPattern::Name(topic)),
        }
    }
    patterns.dedup();
    patterns
}

/// Returns the text of `{tenant}` in `topic`, if that is one of the entity's tenant topics.
pub(crate) fn tenant_in<'t>(entity: &AnyEntity, topic: &'t str) -> Option<&'t str> {
    let labels = entity.labels().filter(|_| entity.has_tenant_topics());
    let mut topics = labels.flat_map(|label| OPERATION_TEXTS.map(|op| (label, op)));
    topics.find_map(|(label, operation)| {
        let (start, end) = topic_parts(entity, label, operation);
        segment_between(topic, &start, &end?)
    })
}

/// Returns the value of the [position header](crate::event::tenant::POSITION_HEADER) for the
/// entity's topic of `operation`, if it needs one.
pub(crate) fn tenant_position(entity: &AnyEntity, operation: &str) -> Option<usize> {
    let (start, end) = topic_parts(entity, &entity.label, operation);
    let is_default = end?.strip_prefix('.') == Some(operation)
        && start.strip_suffix('.') == Some(&entity.label.to_lowercase());
    (!is_default).then_some(start.len())
}

/// Returns the ordering key that `history` searches for to find the events of one row.
///
/// `key` is the row's primary key. `label` is the entity's label, current or former, at the time
/// when the events were written.
///
/// If the entity copies its events to `hare_history`, the result is the ordering key of the copies.
/// If it does not, the result is the ordering key in the outbox. That key is `None` if the events
/// are unordered, or if their keys depend on more than the primary key.
///
/// # Errors
/// Returns [`Error::Validation`] if the primary key cannot be formatted as text.
pub(crate) fn history_key(
    entity: &'static AnyEntity,
    label: &str,
    key: Key,
) -> Result<Option<String>, Error> {
    // Build a dummy delete, because rendering a template needs a change. The choice of operation
    // does not matter: an ordering key template cannot contain `{operation}`.
    let change = RowChange::deleted_key(entity, key);
    if entity.history.is_some() {
        return change.render_ordering_key(&ROW_KEY, label).map(Some);
    }
    if entity.ordering_key_needs_row() {
        return Ok(None);
    }
    change.templated_ordering_key_for_label(label)
}

/// Renders one piece of a template as if the entity's label were `label`.
///
/// `operation` is the text for `{operation}`. Returns `None` if the piece depends on the row.
pub(crate) fn piece_text(
    entity: &AnyEntity,
    label: &str,
    operation: &str,
    piece: &Piece,
) -> Option<String> {
    let (app, name) = split_label(entity.app, label);
    match piece {
        Piece::Text(text) => Some((*text).to_owned()),
        Piece::App => Some(app.to_lowercase()),
        Piece::Model => Some(name.to_lowercase()),
        Piece::Table => Some(entity.table.table.clone()),
        Piece::Operation => Some(operation.to_owned()),
        Piece::Label => Some(label.to_owned()),
        Piece::Tenant | Piece::PrimaryKey | Piece::Column(_) => None,
    }
}

/// Splits a label into its app and its entity name.
///
/// Both parts may contain dots. If the label starts with `current_app` and a dot, it is split at
/// that dot: in the app `shop`, `shop.v1.Order` gives `shop` and `v1.Order`. Any other label is
/// split at its last dot.
fn split_label<'l>(current_app: &'l str, label: &'l str) -> (&'l str, &'l str) {
    let name = label
        .strip_prefix(current_app)
        .and_then(|rest| rest.strip_prefix('.'));
    match name {
        Some(name) => (current_app, name),
        None => label.rsplit_once('.').unwrap_or((current_app, label)),
    }
}

/// Returns the topic or ordering key `text` unchanged, or [`Error::Validation`] if it is empty or
/// too long. `what` describes `text` in the error message, such as "the topic".
fn check_length(what: &str, text: String) -> Result<String, Error> {
    check_key(what, &text, false)?;
    Ok(text)
}

/// Limits a topic or ordering key to [`MAX_KEY_CHARS`] characters.
///
/// A longer `key` is truncated and gets a suffix of `#` and the SHA-256 hash of the full text, so
/// that different keys remain different.
pub(crate) fn shorten(key: String) -> String {
    // Test the byte length first, because it is cheaper. A key never has more characters than
    // bytes.
    if key.len() <= MAX_KEY_CHARS || key.chars().count() <= MAX_KEY_CHARS {
        return key;
    }
    let prefix: String = key.chars().take(LONG_KEY_PREFIX_CHARS).collect();
    format!("{prefix}#{}", hex::encode(Sha256::digest(&key)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::capture::CapturedEntity;

    mod renamed {
        use sea_orm::entity::prelude::*;

        #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, crate::ChangeCapture)]
        #[sea_orm(table_name = "renamed")]
        #[hare(
            crate = "crate",
            capture(app = "library", ordering_key = "{app}/{model}/{pk}")
        )]
        #[hare(capture(
            renamed_from("Lending", "old.Borrowing", "Renamed"),
            removed_fields("fax")
        ))]
        pub(crate) struct Model {
            #[sea_orm(primary_key)]
            #[hare(renamed_from("number", "no"))]
            pub(crate) id: i32,
        }

        #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
        pub(crate) enum Relation {}
    }

    #[test]
    fn former_labels_have_their_own_topics_and_ordering_keys() {
        let entity = renamed::Entity::captured();
        assert_eq!(entity.former_labels, ["library.Lending", "old.Borrowing"]);
        assert_eq!(entity.removed_fields, ["fax"]);
        assert_eq!(entity.columns[0].former_fields, ["number", "no"]);
        let key = history_key(entity, "old.Borrowing", Key::from_iter([Value::from(7)]));
        assert_eq!(key.unwrap().as_deref(), Some("old/borrowing/7"));
        let topics = ["inserted", "updated", "deleted", "snapshot"];
        let topics = topics.map(|operation| format!("library.lending.{operation}"));
        let former = topics_for_label(entity, "library.Lending", NO_TENANT);
        assert_eq!(former.unwrap(), topics);
    }

    #[test]
    fn a_label_with_several_dots_is_split_after_the_current_app() {
        assert_eq!(split_label("shop", "shop.v1.Order"), ("shop", "v1.Order"));
        assert_eq!(
            split_label("shop", "com.shops.Order"),
            ("com.shops", "Order")
        );
        assert_eq!(split_label("shop", "shops.Order"), ("shops", "Order"));
    }

    #[test]
    fn a_long_key_is_truncated_and_ends_in_its_hash() {
        let long = "ä".repeat(300);
        let short = shorten(long.clone());
        assert_eq!(short.chars().count(), MAX_KEY_CHARS);
        assert!(short.starts_with(&"ä".repeat(190)));
        let hash = hex::encode(Sha256::digest(&long));
        assert_eq!(short, format!("{}#{hash}", "ä".repeat(190)));
        assert_ne!(short, shorten(format!("{}b", "ä".repeat(299))));
        assert_eq!(shorten("ä".repeat(255)), "ä".repeat(255));
    }
}
