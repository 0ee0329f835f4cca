//! The constructors of subscriptions that call a typed handler.

use std::sync::Arc;

use super::subscription::Subscription;
use crate::connection::{Connection, Transaction};
use crate::handler::batch_delivery::{Handle, batch_handler};
use crate::handler::delivery::HandlerDelivery;
use crate::handler::function::{Handled, call_handler};
use crate::handler::subscription_inbox::SubscriptionInbox;
use crate::handler::{HandlerInput, TypedHandler};
use crate::outbox::OutboxEvent;

impl<M: OutboxEvent> Subscription<M> {
    /// Creates a subscription that calls an async function with each decoded event.
    ///
    /// The function's [argument](HandlerInput) selects the topics and the decoding:
    /// [`EntityChange<E>`](crate::EntityChange), [`PartialChange<E>`](crate::PartialChange),
    /// [`ReceivedEvent<T>`](crate::ReceivedEvent),
    /// [`ReceivedChange<T>`](crate::inbox::ReceivedChange#in-a-handler) or the outbox's model. With
    /// a `Vec` of one of these, the function gets [batches](Self::batch_size).
    ///
    /// ```
    /// # mod ticket {
    /// # use hare_seaorm::ChangeCapture;
    /// # use sea_orm::entity::prelude::*;
    /// # #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    /// # #[sea_orm(table_name = "ticket")]
    /// # #[hare(capture(app = "desk"))]
    /// # pub struct Model {
    /// #     #[sea_orm(primary_key)]
    /// #     pub id: i32,
    /// #     pub title: String,
    /// # }
    /// # #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    /// # pub enum Relation {}
    /// # }
    /// use hare_seaorm::{EntityChange, Error, Subscription};
    ///
    /// async fn announce(change: EntityChange<ticket::Entity>) -> Result<(), Error> {
    ///     println!("new ticket: {}", change.try_row()?.title);
    ///     Ok(())
    /// }
    ///
    /// let subscription = Subscription::typed("announce", announce).on_insert();
    /// ```
    ///
    /// The function's result is treated as that of a [`CallableDelivery`](crate::CallableDelivery).
    /// An event that cannot be decoded counts as a failed attempt, without a call.
    ///
    /// A handler of changes skips custom events and the changes of other entities on its topics,
    /// but fails a change with an [unknown label](Self::skip_labels). It has all topics if its
    /// entity uses `topic_with`, and with a tenant, those that start with the template's text
    /// before `{tenant}`. A handler of `ReceivedEvent<T>` also decodes the [`topics`](Self::topics)
    /// that you list as `T`.
    #[doc(alias = "handler", alias = "worker")]
    pub fn typed<I: HandlerInput<M>>(
        name: impl Into<String>,
        handler: impl TypedHandler<(I,)>,
    ) -> Self {
        let handle = move |input: I| call_handler(&handler, (input,));
        Self::calling::<I>(name.into(), Arc::new(handle))
    }

    /// Like [`typed`](Self::typed), but the function first takes a clone of `state`.
    ///
    /// ```
    /// use hare_seaorm::{Connection, Subscription, outbox};
    /// use sea_orm::DbErr;
    ///
    /// async fn archive(db: Connection, event: outbox::Model) -> Result<(), DbErr> {
    ///     db.ping().await
    /// }
    ///
    /// # fn subscription(db: Connection) -> Subscription {
    /// Subscription::with_state("archive", db, archive)
    /// # }
    /// ```
    pub fn with_state<S, I>(
        name: impl Into<String>,
        state: S,
        handler: impl TypedHandler<(S, I)>,
    ) -> Self
    where
        S: Clone + Send + Sync + 'static,
        I: HandlerInput<M>,
    {
        let handle = move |input: I| call_handler(&handler, (state.clone(), input));
        Self::calling::<I>(name.into(), Arc::new(handle))
    }

    fn calling<I: HandlerInput<M>>(name: String, handle: Handle<I>) -> Self {
        let batches = batch_handler::<M, I>(Arc::clone(&handle));
        let delivery = HandlerDelivery::new(move |input: I, _| handle(input));
        let subscription = Self::with_handler(name, delivery);
        match batches {
            Some(batches) => subscription.with_batch_handler(batches),
            None => subscription,
        }
    }

    /// Like [`typed`](Self::typed), but runs the function in a transaction on `db`, at most once
    /// successfully per event.
    ///
    /// ```
    /// use hare_seaorm::{Subscription, Transaction, outbox};
    /// use sea_orm::{ConnectionTrait, DatabaseConnection, DbErr};
    ///
    /// async fn count(txn: &Transaction, event: outbox::Model) -> Result<(), DbErr> {
    ///     txn.execute_unprepared("UPDATE totals SET events = events + 1").await?;
    ///     Ok(())
    /// }
    ///
    /// # fn subscription(db: DatabaseConnection) -> Subscription {
    /// Subscription::once("totals", db, count)
    /// # }
    /// ```
    ///
    /// The event's id and the function's writes commit together, as in
    /// [`Inbox::process_once`](crate::inbox::Inbox::process_once). If the function fails, both are
    /// rolled back. Effects outside the transaction, such as an email, can still be repeated.
    ///
    /// A duplicate or resent event counts as delivered without a call. A
    /// [replay](crate::OutboxRelay::replay) reports how many it has skipped. To rebuild the
    /// function's data, call
    /// [`backfill_subscription`](crate::admin::OutboxAdmin::backfill_subscription).
    ///
    /// The inbox has the name of the subscription, and keeps its ids after a
    /// [rename](crate::admin::OutboxAdmin::rename_subscription). They are kept forever, unless the
    /// relay has a [`Retention::inbox`](crate::Retention::inbox).
    ///
    /// For a run-time subscription, the ids must be kept as long as the published events of every
    /// topic. Otherwise the relay logs `hare.subscription_invalid`, and does not serve it.
    ///
    /// A run-time subscription's inbox is cleaned once the relay has had an event for it. If
    /// another subscription keeps an event without an ordering key for longer than the ids, a
    /// replay runs the function again.
    ///
    /// `once("billing", ...)` continues the ids of `Inbox::new("billing")`.
    ///
    /// Each call holds a connection of `db`. Unless you set a [`concurrency`](Self::concurrency),
    /// all `once` handlers of a pool together use at most half of it, or one connection. The limit
    /// covers every relay and replay of the process. One handler leaves a connection of that half
    /// to the others, so it makes four calls at a time on a pool of ten. Waiting for a connection
    /// of the half is not an attempt, and does not count towards the timeout.
    ///
    /// A call that times out is rolled back, and its running statement is ended on the server. If
    /// that fails, the relay logs `hare.call_not_aborted` and waits up to a minute for the
    /// statement. It cannot interrupt a SQLite statement, a commit on MariaDB or MySQL, or the wait
    /// for a synchronous standby.
    ///
    /// Ending the statement needs no privilege. The call counts towards the concurrency until its
    /// transaction has ended.
    ///
    /// A closure must be an async closure: `async |txn: &Transaction, event: outbox::Model| ...`.
    /// The relay does not start if the function takes a `Vec`.
    #[doc(alias = "inbox", alias = "exactly once", alias = "idempotent")]
    pub fn once<I: HandlerInput<M>>(
        name: impl Into<String>,
        db: impl Into<Connection>,
        handler: impl for<'t> TypedHandler<(&'t Transaction, I)>,
    ) -> Self {
        Self::with_inbox(name.into(), db.into(), move |transaction, input| {
            call_handler(&handler, (transaction, input))
        })
    }

    /// Like [`once`](Self::once), but the function first takes a clone of `state`.
    pub fn once_with_state<S, I>(
        name: impl Into<String>,
        db: impl Into<Connection>,
        state: S,
        handler: impl for<'t> TypedHandler<(S, &'t Transaction, I)>,
    ) -> Self
    where
        S: Clone + Send + Sync + 'static,
        I: HandlerInput<M>,
    {
        Self::with_inbox(name.into(), db.into(), move |transaction, input| {
            call_handler(&handler, (state.clone(), transaction, input))
        })
    }

    fn with_inbox<I: HandlerInput<M>>(
        name: String,
        db: Connection,
        handle: impl Fn(&Transaction, I) -> Handled<'_> + Send + Sync + 'static,
    ) -> Self {
        let inbox = Arc::new(SubscriptionInbox::new(db, name.clone()));
        let (own_inbox, handle) = (Arc::clone(&inbox), Arc::new(handle));
        let delivery = HandlerDelivery::new(move |input: I, id| {
            let handle = Arc::clone(&handle);
            own_inbox.process(id, Box::new(move |transaction| handle(transaction, input)))
        });
        let mut subscription = Self::with_handler(name, delivery);
        subscription.inbox = Some(inbox);
        if I::JOIN.is_some() {
            let problem = "a `once` handler cannot take a `Vec`: take one event, or use \
                           `Subscription::with_state` and make the handler idempotent";
            subscription.misplaced_option = Some(problem.to_owned());
        }
        subscription
    }
}
