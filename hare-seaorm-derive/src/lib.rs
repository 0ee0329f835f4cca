//! Procedural macros for `hare-seaorm`.
//!
//! Do not depend on this crate directly. `hare-seaorm` re-exports the macros under its `macros`
//! feature, which is enabled by default.
//!
//! - [`ChangeCapture`] writes an outbox event for every insert, update and delete of an entity.
//! - [`behavior`](macro@behavior) keeps your `ActiveModelBehavior` hooks on a captured entity.
//! - [`outbox_event`](macro@outbox_event) defines a custom outbox table with extra columns.
//! - [`ConnectionWrapper`] lets captured writes run on a custom connection type.

// `capture`, `behavior`, `outbox_event` and `connection_wrapper` each implement one macro. The
// other modules support them: `keys` parses attribute arguments, `attributes` turns `#[hare(...)]`
// into typed values with spans, `sea_orm` reads SeaORM's attributes, and `item` checks the
// annotated item.
//
// A macro reports all errors at once, each at the offending token. Unless it is on the wrong kind
// of item, the macro still generates its impls, so that follow-on errors do not hide the cause.

use proc_macro::TokenStream;

mod attributes;
mod behavior;
mod capture;
mod connection_wrapper;
mod crate_path;
mod diagnostics;
mod item;
mod keys;
mod occurrences;
mod outbox_event;
mod sea_orm;
mod syntax;
mod template;

/// Enables change capture for a SeaORM entity.
///
/// By default, every row that the entity inserts, updates or deletes produces one outbox event, in
/// the same transaction as the write.
///
/// Put the derive on the entity's `Model`. It supports the compact format (`DeriveEntityModel`),
/// `#[sea_orm::model]` and the expanded format (`DeriveModel`). The derive implements
/// `ActiveModelBehavior`, so delete your own impl if it is empty. If it has hooks, see
/// [`behavior`](macro@behavior).
///
/// ```text
/// #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
/// #[sea_orm(table_name = "loan")]
/// #[hare(capture(app = "library", payload = "before_and_after"))]
/// pub struct Model {
///     #[sea_orm(primary_key)]
///     pub id: i32,
///     pub status: String,
///     #[hare(sensitive)]
///     pub note: Option<String>,
/// }
/// ```
///
/// # Struct attributes
///
/// Options go in `#[hare(capture(...))]`. The attribute and all of its options are optional.
///
/// If `hare_seaorm` is available only under another name, give its path with
/// `#[hare(crate = "path")]`, outside `capture(...)`.
///
/// ## Names, topics and ordering keys
///
/// An entity's *label*, such as `library.Loan`, identifies it in events. The label has the form
/// `app.name`.
///
/// | Option | Effect | Default |
/// |---|---|---|
/// | `app = "library"` | Names the service. | `app` under `[package.metadata.hare]` in `Cargo.toml`, or else the package name |
/// | `name = "Loan"` | Names the entity. | The module name in upper camel case: `Loan` for `mod loan` |
/// | `topic = "template"` | Sets the topic from a template. | `"{app}.{model}.{tenant}.{operation}"` |
/// | `topic_with = path` | Computes the topic with a function. | None |
/// | `ordering_key = "template"` | Sets the ordering key from a template. | `"{label}:{pk}"` |
/// | `ordering_key_with = path` | Computes the ordering key with a function. | None |
/// | `ordering_key_may_change` | Allows updates that change a row's primary key or ordering key. | Off |
/// | `unordered` | Writes events without an ordering key. | Off |
///
/// Entities of different tables need different labels, or relays fail to start. A package named
/// `entity`, `entities`, `model` or `models` must set `app`.
///
/// A topic template can use the placeholders `{app}`, `{model}`, `{table}`, `{operation}` and
/// [`{tenant}`](#tenants). An entity without a tenant has topics such as `library.loan.updated`. An
/// ordering key template can use `{label}`, `{pk}`, `{app}`, `{model}` and `{table}`. Write `{{` or
/// `}}` for a literal brace.
///
/// Any other placeholder in an ordering key names a field, as in `"shop.Order:{order_id}"`, which
/// orders a line's events with those of its order. The field cannot be `sensitive`, a float, JSON
/// or an array. If it is NULL, the event has the key `{label}:{pk}`.
///
/// An update that changes such a field or the primary key fails, unless the entity sets
/// `ordering_key_may_change`. The event of a new primary key has the old one in `hare_previous_pk`.
///
/// On PostgreSQL, a write that assigns such a field takes several statements, so that a refusal
/// leaves your transaction usable. If a table trigger or a generated column changes the field, the
/// refusal can abort the transaction.
///
/// The `topic_with` and `ordering_key_with` functions take a `&CapturedChange<Entity>`.
/// `topic_with` returns a `String`, and `ordering_key_with` an `Option<String>`. Either can wrap
/// its value in a `Result<_, hare_seaorm::Error>`.
///
/// A key from a function is checked only if an update has the old row, as with `"before_and_after"`
/// or `skip_unchanged`. The library then calls the function again, with the two rows swapped.
///
/// ## Tenants
///
/// `#[hare(tenant)]` marks the field that holds a row's tenant, and overrides a profile's `TENANT`.
/// The field cannot be `sensitive`, ignored, a float, JSON or an array.
///
/// In `{tenant}`, every character except ASCII letters, digits, `-` and `_` is percent-encoded, and
/// NULL becomes `~none`. A template can have the placeholder once. Separate it from the other
/// placeholders with a character that is encoded, such as `.` or `/`. A write fails if its topic
/// would exceed 255 characters, on PostgreSQL with the database's own error.
///
/// A typed handler subscribes to the text before `{tenant}`, so put `{model}` before it.
///
/// With `topic_with`, or a template without `{tenant}`, no subscription can select one tenant's
/// changes. The events must then contain the field, so that handlers and erasure find the tenant.
///
/// An update that changes the tenant fails, even with `ordering_key_may_change`. It is detected
/// like a change of an ordering key.
///
/// ## Event contents
///
/// | Option | Effect | Default |
/// |---|---|---|
/// | `operations(insert, update, delete)` | Selects the operations that produce events. `operations()` selects none. | All three |
/// | `skip_unchanged`, `skip_unchanged(ignore(a, b))` | Writes no event for an [unchanged row](#unchanged-rows). | Off |
/// | `ignore(a, b)` | Writes no event and no history for an update of only these [ignored columns](#ignored-columns). | None |
/// | `payload = "..."` | Selects the row data: `"keys"`, `"after"` or `"before_and_after"`. | `"after"` |
/// | `fields(a, b)` | Includes only these columns, in this order. | Every stored column that is not `sensitive` |
/// | `exclude(a, b)` | Omits these columns. | None |
/// | `not_sensitive(a, b)` | Publishes these although their names suggest a secret, which is otherwise a compile error. | None |
/// | `uncaptured_columns("a")` | Stops `check` from warning that these have no field. | None |
/// | `envelope = "..."` | Formats the payload as the change itself (`"plain"`) or as a CloudEvents 1.0 event with the change in `data` (`"cloudevents"`). | `"plain"` |
/// | `operation_format = "..."` | Spells the payload's `operation` as `update` (`"imperative"`) or, like hare-orm, as `updated` (`"past_tense"`). | `"imperative"` |
/// | `extend = path` | Calls a function for each change, to add payload keys, headers and outbox columns. | None |
/// | `extend_many = path` | Like `extend`, but calls the function once per statement. | None |
///
/// Under `#[sea_orm::model]`, `fields`, `exclude` and `ignore` can name a `belongs_to` relation,
/// which selects its foreign key columns.
///
/// `fields`, `exclude` and `sensitive` affect only values. An event's `changed` list names every
/// column that the caller set, including sensitive ones, but never contains their values.
///
/// An `extend` function has this signature, and returns `None` to add nothing:
///
/// ```text
/// async fn extend<C: ConnectionTrait>(
///     db: &C,
///     change: CapturedChange<Entity>,
/// ) -> Result<Option<Extension>, E>
/// ```
///
/// An `extend_many` function takes a `Vec` of changes and returns a `Vec` with one
/// `Option<Extension>` per change, in the same order. For a write of more than 5,000 rows, the
/// function is called once per chunk of rows.
///
/// ## Unchanged rows
///
/// With `skip_unchanged`, an update or upsert produces an event only for the rows in which it
/// changes a captured column. All columns are captured unless `fields` or `exclude` omits them, so
/// a new value in a `sensitive` column counts. The primary key, the sources of `outbox_columns`
/// and the fields in `ordering_key` count too. To disregard other columns, list them in
/// `skip_unchanged(ignore(updated_at))`.
///
/// The library compares the stored values, regardless of collations and `json_with`. A change of
/// case or of trailing spaces counts, and NaN equals NaN. JSON columns are compared by their stored
/// text, even if the field is a struct. A change of a key that the struct lacks therefore counts.
/// So does writing a `HashSet` again in another order, which a `BTreeSet` avoids.
///
/// The event of a changed row is the same as without the option, so it contains the ignored
/// columns. A skipped update does not reach `extend` or a sink. With `history`, a change of any
/// column is still written to `hare_history`, and `extend` runs for it.
///
/// On PostgreSQL, the write remains a single statement, unless a compared column has a type that
/// only Rust can encode, such as a struct that is stored as JSON.
///
/// ## Ignored columns
///
/// `ignore(views, updated_at)` marks columns such as counters and timestamps. It implies
/// `skip_unchanged`, and an update that changes no other column is not written to `hare_history`
/// either. Other events still contain the columns, unless `fields`, `exclude` or `sensitive` omits
/// them.
///
/// An undo does not compare these columns, and restores them only when it inserts a deleted row.
/// `before_undo` can set them. `History::at` returns them as `NotSet`.
///
/// The list cannot name a field of the primary key, of `ordering_key`, or of
/// `skip_unchanged(ignore(...))`.
///
/// ## Destination and behaviour
///
/// | Option | Effect | Default |
/// |---|---|---|
/// | `outbox = path` | Writes events to this outbox entity. | `hare_seaorm::outbox::Entity` |
/// | `outbox_columns(a, b = c)` | Copies the row's field `a` to the outbox's field `a`, and `c` to `b`. | None |
/// | `history` | Also writes each event to `hare_history`; see [History](#history). | Off |
/// | `before_undo = path` | Calls this function with each `UndoWrite` of an undo, to refuse it or to set ignored columns. | None |
/// | `sink = path` | Passes changes to this `ChangeSink` instead of an outbox. | None |
/// | `profile = path` | Takes defaults from this `CaptureProfile`. The entity's own options override them. | None |
/// | `hooks` | Uses your hooks; see [`behavior`](macro@behavior). | No hooks |
/// | `no_shadow(a, b)` | Skips these [generated methods](#generated-code). | None |
/// | `on_pool = "..."` | Rejects (`"refuse"`) or allows (`"non_atomic"`) inserts and deletes by generic code on a plain pool. | `"refuse"` |
/// | `triggers`, `triggers = false` | Also captures raw SQL and other programs on PostgreSQL; see `hare_seaorm::capture::triggers`. | Off |
/// | `strategy = "..."` | Selects how a write runs on PostgreSQL: `"auto"` or `"portable"`. | `"auto"` |
///
/// Each target in `outbox_columns` must be a custom field of the outbox. It must have the type of
/// its source, or be an `Option` of that type, and cannot use `enum_name`. A `sensitive` field
/// cannot be a source. The value comes from the row after an insert or update, or before a delete,
/// and an `extend` function can override it. On PostgreSQL, the write remains a single statement,
/// unless a copied field is JSON.
///
/// With `on_pool = "non_atomic"`, the row and its event are written separately, so a crash between
/// them loses the event.
///
/// With `strategy = "auto"`, the write and its events are a single statement where possible.
/// `"portable"` selects the multi-statement strategy of the other databases, which reads the rows,
/// writes them and inserts the events inside a transaction or savepoint.
///
/// An entity on one of the library's tables or on a custom outbox is never captured, because
/// delivering an event would produce more events. It gets no triggers, and its backfill fails. An
/// entity counts as an outbox if it has the columns `sequence`, `attempts`, `claims` and
/// `releases_key`.
///
/// ## History
///
/// With `history`, each event is written to the entity's outbox and to `hare_history` in the same
/// transaction, so that it is both delivered and kept. The copy has the same id, topic, payload and
/// headers. Its ordering key is always `{label}:{pk}`, and it has no custom outbox columns. The
/// option has no effect if the outbox is `hare_history` itself, and cannot be combined with `sink`.
///
/// The following options tell `hare_seaorm::history` how to read older events. They do not affect
/// new events.
///
/// | Option | Effect | Default |
/// |---|---|---|
/// | `renamed_from("Lending", "old_app.Borrowing")` | Lists the entity's former names. An entry with a dot is a full label. | None |
/// | `removed_fields("fax")` | Lists fields that the entity no longer has. | None |
///
/// # Field attributes
///
/// | Attribute | Effect |
/// |---|---|
/// | `#[hare(sensitive)]` | Omits the column's value from events. `fields` can list it only if `json_with` masks it. |
/// | `#[hare(tenant)]` | Marks the row's [tenant](#tenants). |
/// | `#[hare(json_with = path)]` | Serialises the column's value with a function. |
/// | `#[hare(renamed_from("old_name"))]` | Lists the field's former names, so that history and handlers can read older events. |
///
/// A `json_with` function takes the field by reference and returns any value that implements
/// `Serialize`. Use it to mask or reformat a value, or for a type that the library cannot convert
/// to JSON.
///
/// `sensitive` and `json_with` are not allowed on a primary key column, because every event
/// contains the primary key.
///
/// A former field name can appear only once per entity, and cannot be the name of a current column.
///
/// The column name in SeaORM's `#[sea_orm(renamed_from = "old_name")]`, in snake case, also counts
/// as a former field name. It is ignored if it is the name of a current, former or removed field,
/// or if another column was renamed from this field's name. Unlike a name in
/// `#[hare(renamed_from(...))]`, it is applied after a handler's `upcast`.
///
/// # Generated code
///
/// The derive implements `CapturedEntity` for the entity and `ActiveModelBehavior` for the active
/// model. It also implements `CaptureBehavior`, unless `hooks` is set.
///
/// It generates inherent methods that shadow SeaORM's write methods, so existing call sites are
/// captured without changes. If you define a method of the same name, list it in `no_shadow(...)`:
///
/// | Type | Names in `no_shadow(...)` |
/// |---|---|
/// | `ActiveModel` | `insert`, `update`, `save`, `delete`, `update_without_returning` |
/// | `ActiveModel` and `ActiveModelEx` | `delete_links`, `delete_links_self`, `establish_links`, `establish_links_self`, `establish_links_self_rev` |
/// | `Model` | `model_delete` |
/// | `Entity` | `entity_insert`, `insert_many`, `entity_update`, `update_many`, `entity_delete`, `delete_many`, `delete_by_id` |
///
/// The prefixes `model_` and `entity_` are not part of the method name: `entity_insert` refers to
/// `Entity::insert`.
///
/// # Common compiler errors
///
/// - E0119, conflicting implementations of `ActiveModelBehavior`: delete your impl if it is empty.
///   If it has hooks, put `#[hare_seaorm::behavior]` on it and add `hooks` to `capture(...)`.
/// - E0119, conflicting implementations of `CaptureBehavior`: add `hooks` to `capture(...)`.
/// - E0592, duplicate definitions of a method: list the method in `no_shadow(...)`.
#[doc(alias = "CDC", alias = "change data capture", alias = "redact")]
#[proc_macro_derive(ChangeCapture, attributes(hare))]
pub fn derive_change_capture(input: TokenStream) -> TokenStream {
    capture::expand(&syn::parse_macro_input!(input as syn::DeriveInput)).into()
}

/// Keeps your `ActiveModelBehavior` hooks on an entity that derives [`ChangeCapture`].
///
/// The derive implements `ActiveModelBehavior` itself. Put this attribute on your own impl to turn
/// it into an `impl CaptureBehavior for ActiveModel` with the same methods, which the generated
/// impl calls. `#[async_trait]` is optional.
///
/// Also add `hooks` to the entity's `#[hare(capture(...))]`. Without it, the compiler reports
/// conflicting implementations of `CaptureBehavior` (E0119).
///
/// ```text
/// #[hare_seaorm::behavior]
/// impl ActiveModelBehavior for ActiveModel {
///     async fn before_save<C: ConnectionTrait>(self, db: &C, insert: bool) -> Result<Self, DbErr> {
///         ...
///     }
/// }
/// ```
///
/// If `hare_seaorm` is available only under another name, give its path with
/// `#[behavior(crate = "path")]`.
#[doc(alias = "behaviour", alias = "hooks", alias = "callbacks")]
#[proc_macro_attribute]
pub fn behavior(arguments: TokenStream, item: TokenStream) -> TokenStream {
    behavior::expand(arguments.into(), item.into()).into()
}

/// Defines a custom outbox: an outbox table with extra columns and relations.
///
/// Put the attribute on a struct named `Model` that contains only the extra columns and relations.
/// The macro inserts the standard columns of `hare_seaorm::outbox::Model` before your fields and
/// turns the struct into a SeaORM entity. Do not add `#[sea_orm::model]`, `#[derive(...)]` or an
/// empty `impl ActiveModelBehavior`, because the macro generates them.
///
/// ```text
/// pub mod billing_outbox {
///     use std::sync::Arc;
///
///     use hare_seaorm::{InProcessWakeup, OutboxWakeup};
///     use sea_orm::entity::prelude::*;
///
///     #[hare_seaorm::outbox_event(
///         table_name = "billing_outbox",
///         wakeup = wakeup,
///         conflict(tenant_id, idempotency_key)
///     )]
///     pub struct Model {
///         #[hare(tenant)]
///         pub tenant_id: i32,
///         #[sea_orm(belongs_to, from = "tenant_id", to = "id")]
///         pub tenant: HasOne<super::tenant::Entity>,
///     }
///
///     fn wakeup() -> Arc<dyn OutboxWakeup> {
///         Arc::new(InProcessWakeup::new())
///     }
/// }
/// ```
///
/// To use the outbox:
///
/// - Create its table with `hare_seaorm_migration::OutboxTable`, using the same extra columns and
///   `conflict` columns.
/// - Send an entity's changes to it with `#[hare(capture(outbox = billing_outbox::Entity))]`.
/// - Create its relays with `OutboxRelay::for_outbox`.
///
/// # Arguments
///
/// | Argument | Effect | Default |
/// |---|---|---|
/// | `table_name = "billing_outbox"` | Names the table. | Required |
/// | `schema_name = "billing"` | Names the table's schema. | The connection's current schema |
/// | `wakeup = path` | Names a `fn() -> Arc<dyn OutboxWakeup>` that creates the outbox's wakeup. | None: relays rely on polling |
/// | `conflict(a, idempotency_key)` | Lists the columns of the unique index on idempotency keys. | `idempotency_key` only |
/// | `hooks` | Lets you implement `ActiveModelBehavior` yourself. | An empty impl is generated |
/// | `crate = "path"` | Gives the path of `hare_seaorm`, if it has another name. | `::hare_seaorm` |
///
/// The `wakeup` function is called once per process, when the first event is written or the first
/// relay starts.
///
/// `conflict` must include `idempotency_key`. Any other columns in it must be extra columns that
/// are not nullable. An empty `conflict()` defines an outbox without idempotency keys.
///
/// # Extra columns
///
/// Extra columns accept SeaORM's field attributes. Their types must implement `Clone`, `Debug` and
/// `PartialEq`.
///
/// `#[hare(tenant)]` marks one column as the event's tenant. Captured writes fill it with their
/// row's tenant, whose field must have the same type, apart from an `Option`. `enqueue` fails if
/// another tenant's event holds the message's idempotency key or schedule key.
///
/// Captured writes fill the other extra columns only through `outbox_columns`, `extend` or
/// `extend_many`. If the outbox receives captured changes, the remaining ones must be nullable or
/// have a default.
///
/// To derive more traits, put `#[sea_orm(model_attrs(derive(...)))]` below this attribute.
///
/// # Generated code
///
/// The macro generates the same items as `#[sea_orm::model]`, including `Entity`, `Model`,
/// `ActiveModel`, `Column`, `PrimaryKey`, `Relation` and `ModelEx`. It also implements
/// `OutboxEntity` for the entity and `OutboxEvent` for the model.
///
/// The entity is not in SeaORM's entity registry, so schema sync neither creates nor alters its
/// table.
///
/// To look up an event by its id, use `Entity::find_by_event_id`. `find_by_id` takes the primary
/// key, which is `sequence`.
///
/// # Common compiler errors
///
/// - E0119, conflicting implementations of `ActiveModelBehavior`: delete your impl if it is empty.
///   If it has hooks, add the `hooks` argument.
#[doc(alias = "custom outbox", alias = "multi-tenant")]
#[proc_macro_attribute]
pub fn outbox_event(arguments: TokenStream, item: TokenStream) -> TokenStream {
    outbox_event::expand(arguments.into(), item.into()).into()
}

/// Declares that a custom connection type wraps a SeaORM pool or transaction.
///
/// Pass the type to `hare_seaorm::connection::register_wrapper`, which has an example.
///
/// The type can be a struct or an enum, and can be generic. If the struct or a variant has several
/// fields, mark the connection with `#[hare(connection)]`. That field holds a `DatabaseConnection`,
/// a `DatabaseTransaction`, a `DatabaseExecutor` or another wrapper, either directly or behind `&`,
/// `Box` or `Arc`.
///
/// It cannot hold a `hare_seaorm::Connection`, so pass one of those to generic code separately.
///
/// If `hare_seaorm` has another name, add `#[hare(crate = "path")]` to the type.
#[proc_macro_derive(ConnectionWrapper, attributes(hare))]
pub fn derive_connection_wrapper(input: TokenStream) -> TokenStream {
    connection_wrapper::expand(&syn::parse_macro_input!(input as syn::DeriveInput)).into()
}
