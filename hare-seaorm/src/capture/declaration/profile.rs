//! Capture profiles: options and functions that several entities share.

use sea_orm::ConnectionTrait;

use super::CapturedEntity;
use super::captured_change::CapturedChange;
use super::extension::{BoxError, Extension};
use crate::capture::data::coverage::{Entities, ProfileColumn, ProfileEntity, ProfileLists};
use crate::capture::data::operation_format::OperationFormat;
use crate::capture::data::{EnvelopeForm, OnPool, Operations, Payload, Strategy};
use crate::error::Error;
use crate::outbox::OutboxEntity;

/// Capture options that several entities share.
///
/// Select a profile with `#[hare(capture(profile = Shop))]`. An option that is set on the entity
/// overrides the profile. `fields`, `exclude`, `name`, `renamed_from`, `removed_fields`,
/// `outbox_columns` and `sink` can only be set on the entity.
///
/// [`ENTITIES`](Self::ENTITIES) and [`SENSITIVE`](Self::SENSITIVE) configure generated entities
/// from outside their files. They apply in addition to the entity's options, and only to entities
/// that use this profile.
///
/// The profile type must be at least as visible as the entities that use it. Otherwise, compilation
/// fails with E0446.
///
/// ```
/// use hare_seaorm::capture::{
///     CaptureProfile, CapturedChange, CapturedEntity, Operation, Payload, ProfileFunctions,
/// };
/// use hare_seaorm::{Error, outbox};
///
/// pub struct Shop;
///
/// impl CaptureProfile for Shop {
///     type Outbox = outbox::Entity;
///     type Functions = Self; // or `()` for no functions
///     const APP: Option<&'static str> = Some("shop");
///     const PAYLOAD: Payload = Payload::BeforeAndAfter;
///     const TOPIC: &'static str = "{app}/{model}/{operation}";
/// }
///
/// impl ProfileFunctions<outbox::Entity> for Shop {
///     /// Writes delete events without an ordering key.
///     fn ordering_key<E: CapturedEntity>(
///         change: &CapturedChange<E>,
///     ) -> Result<Option<String>, Error> {
///         if change.operation() == Operation::Delete {
///             return Ok(None);
///         }
///         change.templated_ordering_key()
///     }
/// }
///
/// pub mod order {
///     use hare_seaorm::ChangeCapture;
///     use sea_orm::entity::prelude::*;
///
///     #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
///     #[sea_orm(table_name = "order")]
///     #[hare(capture(profile = super::Shop, payload = "keys"))]
///     pub struct Model {
///         #[sea_orm(primary_key)]
///         pub id: i32,
///     }
///
///     #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
///     pub enum Relation {}
/// }
/// # fn main() {}
/// ```
#[doc(alias = "defaults", alias = "shared options")]
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a capture profile",
    note = "write `impl CaptureProfile for {Self}`"
)]
pub trait CaptureProfile {
    /// The outbox that stores the events. Use `hare_seaorm::outbox::Entity` for the built-in one.
    type Outbox: OutboxEntity;

    /// The functions that customise the events, or `()` for none.
    ///
    /// If an entity overrides `outbox`, this type must also implement [`ProfileFunctions`] for that
    /// outbox.
    type Functions: ProfileFunctions<Self::Outbox>;

    /// The service name, such as `library` in the label `library.Loan`.
    ///
    /// The default, `None`, takes the name from each entity's crate: the `app` key under
    /// `[package.metadata.hare]` in `Cargo.toml`, or else the package name.
    const APP: Option<&'static str> = None;

    /// The row data that events contain. The default is [`Payload::After`].
    const PAYLOAD: Payload = Payload::After;

    /// The operations that produce events. The default is [`Operations::ALL`].
    const OPERATIONS: Operations = Operations::ALL;

    /// The field to treat as `#[hare(tenant)]`, such as `Some("tenant_id")`. The default is `None`.
    ///
    /// An entity that lacks the field has no tenant, unless it marks another.
    #[doc(alias = "multi-tenant", alias = "tenant_field")]
    const TENANT: Option<&'static str> = None;

    /// The topic template. The default is `{app}.{model}.{tenant}.{operation}`.
    ///
    /// The placeholders are `{app}`, `{model}`, `{table}`, `{tenant}` and `{operation}`. An entity
    /// without a tenant omits `{tenant}` and one separator. Write `{{` or `}}` for a literal brace.
    /// An invalid template is a compile error in the entities that use it.
    const TOPIC: &'static str = "{app}.{model}.{tenant}.{operation}";

    /// The ordering key template, or `None` for unordered events. The default is `{label}:{pk}`.
    ///
    /// The placeholders are `{label}`, `{pk}`, `{app}`, `{model}` and `{table}`. Only an entity's
    /// own `ordering_key` option can name its columns.
    const ORDERING_KEY: Option<&'static str> = Some("{label}:{pk}");

    /// Whether updates may change a row's primary key or ordering key. The default is `false`.
    const ORDERING_KEY_MAY_CHANGE: bool = false;

    /// The payload format. The default is [`EnvelopeForm::Plain`].
    const ENVELOPE: EnvelopeForm = EnvelopeForm::Plain;

    /// How the payload spells its `operation`: `"update"` (the default) or `"updated"`.
    const OPERATION_FORMAT: OperationFormat = OperationFormat::Imperative;

    /// How to handle generic inserts and deletes on a plain pool. The default is
    /// [`OnPool::Refuse`].
    const ON_POOL: OnPool = OnPool::Refuse;

    /// How captured writes are executed. The default is [`Strategy::Auto`].
    const STRATEGY: Strategy = Strategy::Auto;

    /// Whether each event is also written to `hare_history`. The default is `false`.
    ///
    /// It has no effect on an entity that has a `sink`, or whose outbox is `hare_history`.
    const HISTORY: bool = false;

    /// Whether an update that changes no captured column produces no event. The default is `false`.
    ///
    /// To ignore columns such as `updated_at`, set `ignore(updated_at)` or
    /// `skip_unchanged(ignore(updated_at))` on the entity.
    const SKIP_UNCHANGED: bool = false;

    /// Whether PostgreSQL [triggers](crate::capture::triggers) capture the writes that the library
    /// does not, such as raw SQL. The default is `false`.
    ///
    /// It requires `type Functions = ()`. An entity can opt out with `triggers = false`.
    const TRIGGERS: bool = false;

    /// The entities that produce events, such as `Entities::Only(&[order::Entity.listed()])`. The
    /// default is [`Entities::All`].
    ///
    /// The others behave as with an empty `operations()`. Their hooks run, and their cascades into
    /// captured tables produce events. They cannot be backfilled. If one already has capture
    /// triggers, remove them.
    const ENTITIES: Entities = Entities::All;

    /// The columns to treat as `#[hare(sensitive)]`, such as `&[user::Column::Pin.listed()]`.
    ///
    /// If one is part of the primary key or the ordering key, or a source of `outbox_columns`,
    /// captured writes of its entity fail with [`Error::Config`].
    const SENSITIVE: &'static [ProfileColumn] = &[];

    /// The columns that events may contain although their names suggest a secret, which is
    /// otherwise a compile error. A column that is also sensitive stays out of events.
    const NOT_SENSITIVE: &'static [ProfileColumn] = &[];

    /// The columns that [`check`](crate::capture::check()) accepts although their entity has no
    /// field for them or ignores it, such as `&[(film::Entity.listed(), "fulltext")]`.
    const UNCAPTURED_COLUMNS: &'static [(ProfileEntity, &'static str)] = &[];

    /// The lists for run time as one value, which keeps the generated code small.
    #[doc(hidden)]
    const LISTS: ProfileLists = ProfileLists {
        entities: Self::ENTITIES,
        tenant: Self::TENANT,
        sensitive: Self::SENSITIVE,
        uncaptured_columns: Self::UNCAPTURED_COLUMNS,
    };
}

/// Functions that customise the events of every entity that uses a [`CaptureProfile`].
///
/// All methods are optional. By default, they use the entity's templates and add nothing to events.
///
/// If a profile has functions, the library clones each changed row for them and uses the
/// multi-statement [strategy](Strategy). Set `type Functions = ()` to avoid both costs.
#[diagnostic::on_unimplemented(
    message = "`{Self}` does not implement `ProfileFunctions` for the outbox `{O}`",
    note = "write `impl ProfileFunctions<{O}> for {Self}`, or set `type Functions = ();` in the profile"
)]
pub trait ProfileFunctions<O: OutboxEntity> {
    /// True only in the implementation for `()`. If true, the library calls none of this trait's
    /// methods.
    #[doc(hidden)]
    const ARE_NONE: bool = false;

    /// Returns the topic of the event for `change`.
    ///
    /// The write fails with [`Error::Validation`] if the topic is empty or longer than 255
    /// characters. If the entity's template has `{tenant}`, the topic must be the
    /// [templated one](CapturedChange::templated_topic).
    ///
    /// # Errors
    ///
    /// An error from this method fails the write and rolls it back.
    fn topic<E: CapturedEntity>(change: &CapturedChange<E>) -> Result<String, Error> {
        change.templated_topic()
    }

    /// Returns the ordering key of the event for `change`, or `None` for an unordered event.
    ///
    /// The write fails with [`Error::Validation`] if the key is empty or longer than 255
    /// characters.
    ///
    /// # Errors
    ///
    /// An error from this method fails the write and rolls it back.
    fn ordering_key<E: CapturedEntity>(
        change: &CapturedChange<E>,
    ) -> Result<Option<String>, Error> {
        change.templated_ordering_key()
    }

    /// Returns the data to add to the event for `change`, or `None` to add nothing.
    ///
    /// This method runs after the row is written. Statements on `db` run in the write's
    /// transaction.
    ///
    /// # Errors
    ///
    /// An error from this method fails the write and rolls it back. See [`BoxError`].
    fn extend<E: CapturedEntity, C: ConnectionTrait>(
        db: &C,
        change: CapturedChange<E>,
    ) -> impl Future<Output = Result<Option<Extension<O>>, BoxError>> + Send {
        let _ = (db, change);
        std::future::ready(Ok(None))
    }

    /// Returns the data to add to the events for all changes of one statement.
    ///
    /// A large write calls this method once per chunk. The result must have one element per change,
    /// in the same order. The default implementation calls [`extend`](Self::extend) for each
    /// change.
    ///
    /// # Errors
    ///
    /// An error from this method fails the write and rolls it back. See [`BoxError`].
    fn extend_many<E: CapturedEntity, C: ConnectionTrait>(
        db: &C,
        changes: Vec<CapturedChange<E>>,
    ) -> impl Future<Output = Result<Vec<Option<Extension<O>>>, BoxError>> + Send {
        async move {
            let mut extensions = Vec::with_capacity(changes.len());
            for change in changes {
                extensions.push(Self::extend(db, change).await?);
            }
            Ok(extensions)
        }
    }
}

/// No functions. Entities use their templates, and rows are not cloned.
impl<O: OutboxEntity> ProfileFunctions<O> for () {
    const ARE_NONE: bool = true;
}
