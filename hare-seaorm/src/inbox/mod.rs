//! Tools for consumers: verify webhooks, deserialise changes and deduplicate events.
//!
//! Delivery is at least once. A consumer sees an event twice if a relay crashes before it records
//! the delivery, or if an acknowledgement is lost. This module has three parts, which you can use
//! independently:
//!
//! 1. [`WebhookVerifier`] checks that a webhook was signed with a shared secret. Events that arrive
//!    through a broker do not need it.
//! 2. [`ReceivedChange`] deserialises a captured change into the consumer's own type. For custom
//!    events, use serde directly. A consumer that has the producer's entity can use
//!    [`EntityChange`](crate::EntityChange), [`PartialChange`](crate::PartialChange) and
//!    [`ChangeDelivery`] instead.
//! 3. [`Inbox::process_once`] runs your handler only for event ids that it has not seen. The id
//!    commits together with the handler's writes, so neither a duplicate nor a crash can repeat or
//!    lose them.
//!
//! A consumer in the relay's process gets the last two from
//! [`Subscription::once`](crate::Subscription::once). A service that has a relay can also enqueue
//! each message that it receives, and process it [in a handler](ReceivedChange#in-a-handler) with
//! retries and dead letters.
//!
//! Acknowledge an event only after these steps succeed. On an error, reject the event so that it is
//! delivered again.
//!
//! ```
//! use hare_seaorm::Connection;
//! use hare_seaorm::inbox::{Inbox, Processed, ReceivedChange, WebhookVerifier};
//! use sea_orm::{ActiveModelTrait, Set};
//! # mod reminder {
//! #     use sea_orm::entity::prelude::*;
//! #     #[derive(Clone, Debug, PartialEq, DeriveEntityModel)]
//! #     #[sea_orm(table_name = "reminder")]
//! #     pub struct Model {
//! #         #[sea_orm(primary_key)]
//! #         pub id: i32,
//! #         pub loan_id: i32,
//! #     }
//! #     #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
//! #     pub enum Relation {}
//! #     impl ActiveModelBehavior for ActiveModel {}
//! # }
//!
//! #[derive(serde::Deserialize)]
//! struct Loan {
//!     status: String,
//! }
//!
//! /// The HTTP handler. Respond to `Ok` with 200, and to an error with 400 or 500.
//! async fn receive(
//!     db: &Connection,
//!     verifier: &WebhookVerifier,
//!     headers: &[(String, String)], // or the framework's `&HeaderMap`
//!     body: &[u8],
//! ) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
//!     let event_id = verifier.verify(headers.iter().map(|(name, value)| (name, value)), body)?;
//!     let change: ReceivedChange<Loan> = serde_json::from_slice(body)?;
//!     let loan_id = change.pk()?;
//!     let processed = Inbox::new("reminders")
//!         .process_once(db, event_id, async |txn| {
//!             if change.after.is_some_and(|loan| loan.status == "overdue") {
//!                 let new = reminder::ActiveModel { loan_id: Set(loan_id), ..Default::default() };
//!                 new.insert(txn).await?;
//!             }
//!             Ok::<_, sea_orm::DbErr>(())
//!         })
//!         .await?;
//!     if processed == Processed::Before {
//!         // A duplicate. Acknowledge it too.
//!     }
//!     Ok(())
//! }
//! # fn is_send(db: &Connection, verifier: &WebhookVerifier) -> impl Send { receive(db, verifier, &[], b"") }
//! ```
//!
//! With a broker, acknowledge a message only after `process_once` has returned. The event id is in
//! the header `hare-outbox-event-id`.
//!
//! # Ordering
//!
//! Events with the same ordering key arrive in order, as long as the consumer processes them one at
//! a time. A duplicate can arrive after later events of its key. `process_once` still recognises
//! it.
//!
//! To process different keys concurrently, group the messages by the header
//! [`hare-outbox-ordering-key`](crate::delivery::HeaderNames::ordering_key). A webhook's signature
//! does not cover that header.
//!
//! # The inbox table
//!
//! `hare_seaorm_migration::recommended_migrations()` creates the table. It grows by one row per
//! event. Use [`Inbox::cleanup`] to delete old rows.

pub(crate) mod change;
mod connection;
pub(crate) mod once;
mod webhook;

pub use crate::handler::ChangeDelivery;
pub use change::ReceivedChange;
pub use connection::InboxConnection;
pub use once::{Inbox, Processed};
pub use webhook::{WebhookError, WebhookVerifier};
