//! The traits through which the library accesses any outbox table, built-in or custom.

use std::str::FromStr;
use std::sync::Arc;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::sea_query::ArrayType;
use sea_orm::{EntityTrait, FromQueryResult, ModelTrait};
use uuid::Uuid;

use super::{tenant, transaction};
use crate::error::Error;
use crate::json::JsonText;
use crate::wakeup::OutboxWakeup;

/// The entity of an outbox table: either the built-in outbox, or a custom one with extra columns
/// and relations.
///
/// Define a custom outbox with [`outbox_event`](macro@crate::outbox_event), and create its table in
/// one of your migrations:
///
/// ```
/// mod billing_outbox {
///     use std::sync::Arc;
///
///     use hare_seaorm::{InProcessWakeup, OutboxWakeup};
///
///     #[hare_seaorm::outbox_event(table_name = "billing_outbox", wakeup = wakeup)]
///     pub struct Model {
///         pub origin: String,
///     }
///
///     fn wakeup() -> Arc<dyn OutboxWakeup> {
///         Arc::new(InProcessWakeup::new())
///     }
/// }
///
/// mod invoice {
///     use hare_seaorm::ChangeCapture;
///     use sea_orm::entity::prelude::*;
///
///     #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
///     #[sea_orm(table_name = "invoice")]
///     #[hare(capture(app = "billing", outbox = super::billing_outbox::Entity))]
///     pub struct Model {
///         #[sea_orm(primary_key)]
///         pub id: i32,
///         pub total: i64,
///     }
///
///     #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
///     pub enum Relation {}
/// }
///
/// use hare_seaorm::{MemoryDelivery, OutboxRelay};
/// use hare_seaorm_migration::OutboxTable;
/// use sea_orm::{ConnectOptions, ConnectionTrait, Database, Schema, Set};
/// use sea_orm_migration::prelude::{ColumnDef, SchemaManager};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let options = ConnectOptions::new("sqlite::memory:").max_connections(1).to_owned();
/// # let db = Database::connect(options).await?;
/// # let manager = &SchemaManager::new(&db);
/// // In a migration:
/// OutboxTable::new("billing_outbox")
///     .column(ColumnDef::new("origin").string().not_null().default("till"))
///     .create(manager)
///     .await?;
/// # let schema = Schema::new(db.get_database_backend());
/// # db.execute(&schema.create_table_from_entity(invoice::Entity)).await?;
///
/// let delivery = MemoryDelivery::<billing_outbox::Model>::default();
/// let relay = OutboxRelay::for_outbox::<billing_outbox::Entity>(db.clone(), delivery.clone())
///     .start().await?;
///
/// let new = invoice::ActiveModel { total: Set(995), ..Default::default() };
/// new.insert(&db).await?;
///
/// delivery.wait_for(1).await;
/// assert_eq!(delivery.events()[0].origin, "till");
/// relay.stop().await;
/// # Ok(())
/// # }
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not an outbox",
    label = "not an outbox entity",
    note = "use the built-in `hare_seaorm::outbox::Entity`, or define a custom outbox with `#[hare_seaorm::outbox_event]`"
)]
pub trait OutboxEntity: EntityTrait<Model: OutboxEvent> {
    /// Returns the wakeup that notifies relays of new events, or `None` if they only poll.
    fn wakeup() -> Option<Arc<dyn OutboxWakeup>>;

    /// Returns the columns of the unique key that enforces idempotency keys.
    ///
    /// The default is `idempotency_key` alone, which makes a key unique in the whole table. With
    /// `(tenant_id, idempotency_key)`, for example, a key is unique per tenant.
    ///
    /// An empty list means that the table has no such unique key. Messages with an idempotency key
    /// are then rejected.
    fn conflict_columns() -> Vec<Self::Column> {
        Self::Column::from_str("idempotency_key")
            .into_iter()
            .collect()
    }

    /// Returns the column that is marked `#[hare(tenant)]`, and the type of its values.
    #[doc(hidden)]
    fn tenant_column() -> Option<(Self::Column, ArrayType)> {
        None
    }
}

/// Returns the tenant in the tenant column of `event`, or else in its header.
pub(crate) fn stored_tenant(event: &impl OutboxEvent) -> Option<String> {
    let in_column = event
        .tenant_value()
        .and_then(|it| tenant::of_column(&it).ok()?);
    in_column.or_else(|| tenant::read(event.headers().as_str()))
}

/// Read access to a stored event, for the model of any outbox table.
pub trait OutboxEvent: ModelTrait + FromQueryResult + Clone + Send + Sync + 'static {
    /// Returns the sequence number, which defines the delivery order within an ordering key.
    fn sequence(&self) -> i64;
    /// Returns the event's unique id, which consumers use to deduplicate events.
    fn id(&self) -> Uuid;
    /// Returns the topic, which names the kind of event and is used for routing.
    fn topic(&self) -> &str;
    /// Returns the JSON payload, exactly as it was written.
    fn payload(&self) -> &JsonText;
    /// Returns the metadata as a JSON object.
    fn headers(&self) -> &JsonText;
    /// Returns the id of the database transaction that wrote the event, if it has one. See
    /// [`enable_transaction_ids`](crate::enable_transaction_ids).
    fn transaction_id(&self) -> Option<Uuid> {
        transaction::read(self.headers())
    }
    /// Returns the tenant, as in `event.tenant::<i32>()?`. It is in the tenant column of a custom
    /// outbox, or in [`TENANT_HEADER`](crate::outbox::TENANT_HEADER), which 0.2.0 did not write.
    ///
    /// # Errors
    /// Returns [`Error::Unsupported`] if the tenant is not a `T`.
    fn tenant<T: FromStr>(&self) -> Result<Option<T>, Error> {
        tenant::parse(stored_tenant(self))
    }
    /// Returns the value of the column that is marked `#[hare(tenant)]`.
    #[doc(hidden)]
    fn tenant_value(&self) -> Option<sea_orm::Value> {
        None
    }
    /// Returns the ordering key. A [relay](crate::OutboxRelay) orders the events of each key.
    fn ordering_key(&self) -> Option<&str>;
    /// Returns the idempotency key. At most one event exists per key.
    fn idempotency_key(&self) -> Option<&str>;
    /// Returns when the event was written, by the database's clock.
    fn created_at(&self) -> DateTimeUtc;
    /// Returns the number of failed delivery attempts so far.
    fn attempts(&self) -> i32;
    /// Returns the number of failed attempts after which the event becomes a dead letter, or `None`
    /// if the relay's limit applies.
    fn max_attempts(&self) -> Option<i32>;
    /// Returns when the event is next due, after a failure or a delay. `None` means immediately.
    ///
    /// Relays may set this time to 9999-01-01 while an earlier event blocks the ordering key.
    fn next_attempt_at(&self) -> Option<DateTimeUtc>;
    /// Returns how often relays have claimed the event without recording an outcome, for example
    /// because they crashed.
    fn claims(&self) -> i32;
    /// Returns the error message of the last failed attempt, deferral or outage.
    fn last_error(&self) -> Option<&str>;
    /// Returns when the event was marked as delivered.
    fn published_at(&self) -> Option<DateTimeUtc>;
    /// Returns when the event became a dead letter.
    fn dead_lettered_at(&self) -> Option<DateTimeUtc>;
}
