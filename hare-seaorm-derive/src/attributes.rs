//! Parses `#[hare(...)]` on a struct or a field into typed values with spans.
//!
//! An invalid key is reported and keeps its default value, so that expansion can continue. Checks
//! that need the entity's fields, such as whether a listed field exists, are in
//! [`capture`](crate::capture).

use std::collections::HashMap;

use darling::error::Accumulator;
use darling::{Error, Result};
use proc_macro2::Span;
use syn::{Attribute, Ident, LitStr, Path};

use crate::crate_path::CratePath;
use crate::diagnostics::{self, Report};
use crate::keys::{Key, VariantTable, hare_keys};
use crate::occurrences::Occurrences;
use crate::syntax::ident_name;
use crate::template::{self, Template, TemplateKind};

/// The top-level keys of `#[hare(...)]` on a struct.
const STRUCT_KEYS: [&str; 2] = ["capture", "crate"];
/// The keys of `#[hare(...)]` on a field.
const FIELD_KEYS: [&str; 4] = ["json_with", "renamed_from", "sensitive", "tenant"];
/// The keys inside `capture(...)`.
const CAPTURE_KEYS: [&str; 33] = [
    "app",
    "before_undo",
    "envelope",
    "exclude",
    "extend",
    "extend_many",
    "fields",
    "history",
    "hooks",
    "ignore",
    "name",
    "no_shadow",
    "not_sensitive",
    "on_pool",
    "operation_format",
    "operations",
    "ordering_key",
    "ordering_key_may_change",
    "ordering_key_with",
    "outbox",
    "outbox_columns",
    "payload",
    "profile",
    "removed_fields",
    "renamed_from",
    "sink",
    "skip_unchanged",
    "strategy",
    "topic",
    "topic_with",
    "triggers",
    "uncaptured_columns",
    "unordered",
];
/// Pairs of mutually exclusive capture keys. A sink receives changes instead of events, so `sink`
/// conflicts with the keys that format or route events.
const CONFLICTING_KEYS: [(&str, &str); 18] = [
    ("fields", "exclude"),
    ("topic", "topic_with"),
    ("ordering_key", "unordered"),
    ("ordering_key", "ordering_key_with"),
    ("ordering_key_with", "unordered"),
    ("extend", "extend_many"),
    ("sink", "before_undo"),
    ("sink", "envelope"),
    ("sink", "extend"),
    ("sink", "extend_many"),
    ("sink", "history"),
    ("sink", "ordering_key"),
    ("sink", "ordering_key_with"),
    ("sink", "outbox"),
    ("sink", "outbox_columns"),
    ("sink", "topic"),
    ("sink", "topic_with"),
    ("sink", "unordered"),
];

const PAYLOADS: VariantTable = &[
    ("keys", "Keys"),
    ("after", "After"),
    ("before_and_after", "BeforeAndAfter"),
];
const ENVELOPES: VariantTable = &[("plain", "Plain"), ("cloudevents", "CloudEvents")];
const OPERATION_FORMATS: VariantTable =
    &[("imperative", "Imperative"), ("past_tense", "PastTense")];
const ON_POOL: VariantTable = &[("refuse", "Refuse"), ("non_atomic", "NonAtomic")];
const STRATEGIES: VariantTable = &[("auto", "Auto"), ("portable", "Portable")];
/// The names that `operations(...)` accepts. Code generation destructures the array as
/// `[insert, update, delete]`, so keep this order.
pub(crate) const OPERATIONS: [&str; 3] = ["insert", "update", "delete"];
/// The names that `no_shadow(...)` accepts, one per generated method that shadows SeaORM's.
pub(crate) const SHADOWING_METHODS: [&str; 18] = [
    "insert",
    "update",
    "save",
    "delete",
    "update_without_returning",
    "model_delete",
    "delete_links",
    "delete_links_self",
    "establish_links",
    "establish_links_self",
    "establish_links_self_rev",
    "entity_insert",
    "insert_many",
    "entity_update",
    "update_many",
    "entity_delete",
    "delete_many",
    "delete_by_id",
];

/// The columns whose values events contain, as selected by `fields(...)` or `exclude(...)`.
#[derive(Debug, Clone, Default)]
pub(crate) enum ColumnSelection {
    /// Every stored column that is not sensitive.
    #[default]
    Default,
    /// Only these fields, even if they are sensitive.
    Fields(Vec<Ident>),
    /// The default selection without these fields.
    Exclude(Vec<Ident>),
}

/// The source of an event's topic: `topic` or `topic_with`.
#[derive(Debug, Clone)]
pub(crate) enum TopicSource {
    /// A template, and the span of its string literal.
    Template(Template, Span),
    Function(Path),
}

/// The source of an event's ordering key: `ordering_key`, `ordering_key_with` or `unordered`.
#[derive(Debug, Clone)]
pub(crate) enum OrderingKeySource {
    /// A template, and the span of its string literal.
    Template(Template, Span),
    Function(Path),
    Unordered,
}

/// The user code that receives a statement's changes: `extend`, `extend_many` or `sink`.
#[derive(Debug, Clone)]
pub(crate) enum ChangeHandler {
    Extend(Path),
    ExtendMany(Path),
    Sink(Path),
}

/// An entry of `outbox_columns(...)`: `target = source`, or one name that stands for both.
#[derive(Debug)]
pub(crate) struct OutboxColumnEntry {
    /// The field of the outbox.
    pub(crate) target: Ident,
    /// The field of the captured entity.
    pub(crate) source: Ident,
}

/// The parsed `#[hare(...)]` attributes of a struct.
///
/// `None` means that the key is absent or invalid. The value then comes from the entity's profile
/// (a type that holds shared capture options), or else is the default. A `&'static str` is a
/// variant name from a [`VariantTable`], such as `"BeforeAndAfter"`.
#[derive(Debug, Default)]
pub(crate) struct StructAttributes {
    pub(crate) crate_path: CratePath,
    pub(crate) app: Option<String>,
    pub(crate) name: Option<String>,
    pub(crate) renamed_from: Vec<LitStr>,
    pub(crate) removed_fields: Vec<LitStr>,
    pub(crate) not_sensitive: Vec<Ident>,
    pub(crate) uncaptured_columns: Vec<LitStr>,
    pub(crate) outbox: Option<Path>,
    pub(crate) outbox_columns: Vec<OutboxColumnEntry>,
    pub(crate) history: bool,
    pub(crate) before_undo: Option<Path>,
    pub(crate) skip_unchanged: bool,
    /// The entries of `skip_unchanged(ignore(...))`.
    pub(crate) uncompared: Vec<Ident>,
    /// The entries of `ignore(...)`.
    pub(crate) ignored: Vec<Ident>,
    pub(crate) profile: Option<Path>,
    pub(crate) payload: Option<&'static str>,
    pub(crate) operations: Option<Vec<String>>,
    pub(crate) columns: ColumnSelection,
    pub(crate) topic: Option<TopicSource>,
    pub(crate) ordering_key: Option<OrderingKeySource>,
    pub(crate) ordering_key_may_change: bool,
    pub(crate) envelope: Option<&'static str>,
    pub(crate) operation_format: Option<&'static str>,
    pub(crate) handler: Option<ChangeHandler>,
    pub(crate) hooks: bool,
    pub(crate) no_shadow: Vec<String>,
    pub(crate) on_pool: Option<&'static str>,
    pub(crate) strategy: Option<&'static str>,
    /// The value of `triggers`, and the span of the key.
    pub(crate) triggers: Option<(bool, Span)>,
}

/// The parsed `#[hare(...)]` attributes of a field. An invalid value keeps its default.
#[derive(Debug, Default)]
pub(crate) struct FieldAttributes {
    /// The span of the last occurrence of each of [`FIELD_KEYS`] that is present.
    pub(crate) spans: HashMap<String, Span>,
    pub(crate) json_with: Option<Path>,
    pub(crate) renamed_from: Vec<LitStr>,
}

impl StructAttributes {
    /// Parses the attributes of a struct. Reports every invalid, duplicate or conflicting key.
    pub(crate) fn parse(attributes: &[Attribute], errors: &mut Accumulator) -> Self {
        let mut parsed = Self::default();
        let mut top_level_keys = Occurrences::default();
        let mut capture_keys = Occurrences::default();
        for key in hare_keys(attributes, errors) {
            match key.name.as_str() {
                "crate" => {
                    top_level_keys.add(&key.name, key.span);
                    if let Some(crate_path) = errors.handle(key.crate_path()) {
                        parsed.crate_path = crate_path;
                    }
                }
                // Repeated `capture(...)` lists are merged, like repeated `#[sea_orm(...)]`.
                "capture" => {
                    for key in errors.handle(key.nested_keys()).unwrap_or_default() {
                        capture_keys.add(&key.name, key.span);
                        let result = parsed.apply_capture_key(&key, errors);
                        errors.handle(result);
                    }
                }
                name if CAPTURE_KEYS.contains(&name) => errors.push(key.error(format!(
                    "must be inside `capture(...)`: `#[hare(capture({name} ...))]`"
                ))),
                name if FIELD_KEYS.contains(&name) => {
                    errors.push(key.error("can only be used on a field"))
                }
                _ => errors.push(key.unknown_error("attribute", &STRUCT_KEYS)),
            }
        }
        top_level_keys.report_duplicates(errors);
        capture_keys.report_duplicates(errors);
        capture_keys.report_conflicts(&CONFLICTING_KEYS, errors);
        parsed
    }

    /// Stores the value of one key inside `capture(...)`.
    ///
    /// Returns an error if the key is unknown or malformed. Unknown or duplicate entries in
    /// `operations(...)` and `no_shadow(...)` go to `errors` instead, and the list is still stored.
    fn apply_capture_key(&mut self, key: &Key, errors: &mut Accumulator) -> Result<()> {
        match key.name.as_str() {
            "app" => self.app = Some(key.non_blank_string()?),
            "name" => self.name = Some(key.non_blank_string()?),
            "renamed_from" => {
                self.renamed_from = key.strings("\"OldName\", \"old_app.OldName\"")?
            }
            "removed_fields" => self.removed_fields = key.strings("\"old_field\"")?,
            "history" => self.history = key.flag(errors),
            "before_undo" => self.before_undo = Some(key.path("function")?),
            "outbox" => self.outbox = Some(key.path("Entity")?),
            "outbox_columns" => self.outbox_columns = parse_outbox_columns(key, errors)?,
            "skip_unchanged" => {
                self.skip_unchanged = true;
                self.uncompared = parse_uncompared(key, errors)?;
            }
            "ignore" => {
                self.ignored = key.idents("views, updated_at")?;
                if self.ignored.is_empty() {
                    return Err(key.error("cannot be empty; list fields, or use `skip_unchanged`"));
                }
            }
            "payload" => self.payload = Some(key.variant("payload", PAYLOADS)?),
            "operations" => {
                let listed = key.idents("insert, update, delete")?;
                self.operations = Some(check_names(&listed, "operation", &OPERATIONS, errors));
            }
            "fields" => {
                let fields = key.idents("a, b")?;
                if fields.is_empty() {
                    let fix = "for the primary key only, use `payload = \"keys\"`";
                    return Err(key.error(format!("cannot be empty; {fix}")));
                }
                self.columns = ColumnSelection::Fields(fields);
            }
            "exclude" => {
                let fields = key.idents("a, b")?;
                // If `fields` is set too, keep it, because it is the more explicit selection. The
                // caller reports that `fields` and `exclude` conflict.
                if !matches!(self.columns, ColumnSelection::Fields(_)) {
                    self.columns = ColumnSelection::Exclude(fields);
                }
            }
            "not_sensitive" => self.not_sensitive = key.idents("a, b")?,
            "uncaptured_columns" => self.uncaptured_columns = key.strings("\"column\"")?,
            "profile" => self.profile = Some(key.path("Type")?),
            "topic" => {
                let (template, span) = parse_template(key, TemplateKind::Topic)?;
                self.topic = Some(TopicSource::Template(template, span));
            }
            "topic_with" => self.topic = Some(TopicSource::Function(key.path("function")?)),
            "ordering_key" => {
                let (template, span) = parse_template(key, TemplateKind::OrderingKey)?;
                self.ordering_key = Some(OrderingKeySource::Template(template, span));
            }
            "ordering_key_may_change" => self.ordering_key_may_change = key.flag(errors),
            "ordering_key_with" => {
                self.ordering_key = Some(OrderingKeySource::Function(key.path("function")?))
            }
            "unordered" => {
                self.ordering_key = key.flag(errors).then_some(OrderingKeySource::Unordered)
            }
            "operation_format" => {
                self.operation_format = Some(key.variant("operation format", OPERATION_FORMATS)?);
            }
            "envelope" => self.envelope = Some(key.variant("envelope", ENVELOPES)?),
            "extend" => self.handler = Some(ChangeHandler::Extend(key.path("function")?)),
            "extend_many" => self.handler = Some(ChangeHandler::ExtendMany(key.path("function")?)),
            "sink" => self.handler = Some(ChangeHandler::Sink(key.path("Type")?)),
            "hooks" => self.hooks = key.flag(errors),
            "no_shadow" => {
                let listed = key.idents("insert, model_delete")?;
                self.no_shadow =
                    check_names(&listed, "generated method", &SHADOWING_METHODS, errors);
            }
            "on_pool" => self.on_pool = Some(key.variant("`on_pool` value", ON_POOL)?),
            "triggers" => self.triggers = Some((key.switch()?, key.span)),
            "strategy" => self.strategy = Some(key.variant("strategy", STRATEGIES)?),
            "crate" => {
                return Err(key.error(
                    "must be outside `capture(...)`: `#[hare(crate = \"...\", capture(...))]`",
                ));
            }
            name if FIELD_KEYS.contains(&name) => {
                return Err(key.error("can only be used on a field"));
            }
            _ => return Err(key.unknown_error("attribute", &CAPTURE_KEYS)),
        }
        Ok(())
    }
}

impl FieldAttributes {
    /// Parses the attributes of a field. Reports every invalid or duplicate key.
    pub(crate) fn parse(attributes: &[Attribute], errors: &mut Accumulator) -> Self {
        let mut parsed = Self::default();
        let mut seen = Occurrences::default();
        for key in hare_keys(attributes, errors) {
            if FIELD_KEYS.contains(&key.name.as_str()) {
                seen.add(&key.name, key.span);
                parsed.spans.insert(key.name.clone(), key.span);
            }
            match key.name.as_str() {
                "sensitive" | "tenant" => _ = key.flag(errors),
                "json_with" => parsed.json_with = errors.handle(key.path("function")),
                "renamed_from" => {
                    let names = errors.handle(key.strings("\"old_name\""));
                    parsed.renamed_from = names.unwrap_or_default();
                }
                "ignore" => errors.push(key.error(
                    "must be on the struct, and list the field: `#[hare(capture(ignore(views)))]`",
                )),
                name if STRUCT_KEYS.contains(&name) => {
                    errors.push(key.error("can only be used on the struct, not on a field"))
                }
                _ => errors.push(key.unknown_error("field attribute", &FIELD_KEYS)),
            }
        }
        seen.report_duplicates(errors);
        parsed
    }
}

/// Returns the fields in `skip_unchanged(ignore(a, b))`, or none for a bare `skip_unchanged`.
fn parse_uncompared(key: &Key, errors: &mut Accumulator) -> Result<Vec<Ident>> {
    let mut ignored = Vec::new();
    let mut seen = Occurrences::default();
    for option in key.nested_keys()? {
        if option.name == "ignore" {
            seen.add(&option.name, option.span);
            let fields = errors.handle(option.idents("updated_at"));
            ignored.extend(fields.unwrap_or_default());
        } else {
            errors.push(option.error(
                "is not an option of `skip_unchanged`; list fields as in \
                 `skip_unchanged(ignore(updated_at))`",
            ));
        }
    }
    seen.report_duplicates(errors);
    Ok(ignored)
}

/// Returns the entries of `outbox_columns(a, b = c)`. Reports and skips each malformed entry.
fn parse_outbox_columns(key: &Key, errors: &mut Accumulator) -> Result<Vec<OutboxColumnEntry>> {
    let listed = key.nested_keys()?;
    if listed.is_empty() {
        return Err(key.error("requires at least one column: `outbox_columns(tenant_id)`"));
    }
    let mut entries = Vec::new();
    let mut seen = Occurrences::default();
    for entry in &listed {
        seen.add(&entry.name, entry.span);
        let source = errors.handle(entry.ident_or_name("field"));
        if let Some((target, source)) = entry.ident().cloned().zip(source) {
            entries.push(OutboxColumnEntry { target, source });
        }
    }
    seen.report_duplicates(errors);
    Ok(entries)
}

/// Reports each entry of `listed` that is repeated or is not in `known`, and returns the names of
/// all entries, valid or not. `kind` is the noun that error messages use for an entry, such as
/// "operation".
fn check_names(
    listed: &[Ident],
    kind: &str,
    known: &[&str],
    errors: &mut Accumulator,
) -> Vec<String> {
    let mut seen = Occurrences::default();
    for ident in listed {
        let name = ident_name(ident);
        if known.contains(&name.as_str()) {
            seen.add(&name, ident.span());
        } else {
            let message = diagnostics::unknown_name_message(&name, kind, known);
            errors.report(ident.span(), message);
        }
    }
    seen.report_duplicates(errors);
    listed.iter().map(ident_name).collect()
}

/// Parses the string value of `key` as a template. All template errors point at the whole string
/// literal.
fn parse_template(key: &Key, kind: TemplateKind) -> Result<(Template, Span)> {
    let string = key.string()?;
    let to_error = |message| diagnostics::error(string.span(), message);
    template::parse(&string.value(), kind)
        .map(|template| (template, string.span()))
        .map_err(|messages| Error::multiple(messages.into_iter().map(to_error).collect()))
}
