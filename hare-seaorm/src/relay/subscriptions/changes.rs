//! A subscription to the decoded changes of one entity.

use itertools::Itertools;
use sea_orm::{EntityTrait, TryIntoModel};

use super::subscription::Subscription;
use crate::capture::{AnyEntity, CapturedEntity, topics_for_label};
use crate::inbox::{ChangeDelivery, ChangeHandler};
use crate::outbox::OutboxEvent;

impl<M: OutboxEvent> Subscription<M> {
    /// Creates a subscription that calls `handler` with each change of the entity `E`, as an
    /// [`EntityChange`](crate::inbox::EntityChange).
    ///
    /// ```no_run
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
    /// use hare_seaorm::inbox::EntityChange;
    /// use hare_seaorm::{OutboxRelay, Start, Subscription};
    ///
    /// # async fn start(db: sea_orm::DatabaseConnection) -> Result<(), hare_seaorm::Error> {
    /// let search = Subscription::for_changes::<ticket::Entity>(
    ///     "search",
    ///     |change: EntityChange<ticket::Entity>| async move {
    ///         match change.after() {
    ///             Some(ticket) => println!("index {}: {}", ticket.id, ticket.title),
    ///             None => println!("remove {}", change.key()),
    ///         }
    ///         Ok::<_, std::io::Error>(())
    ///     },
    /// );
    /// let relay = OutboxRelay::with_subscriptions(db)
    ///     .subscribe(search.start_at(Start::Backfill))
    ///     .start()?;
    /// # relay.stop().await;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// The subscription has the entity's topics, including those of snapshots and of former labels.
    /// If the entity computes its topics with `topic_with`, the subscription has all topics, which
    /// you can restrict with [`topics`](Self::topics). Custom events and the changes of other
    /// entities on these topics are skipped.
    ///
    /// See [`ChangeDelivery`] for how errors are treated. A function of
    /// [`serve_subscriptions`](crate::OutboxRelay::serve_subscriptions) must not set topics, so it
    /// passes that delivery to [`new`](Self::new) instead.
    #[doc(alias = "typed handler")]
    pub fn for_changes<E>(name: impl Into<String>, handler: impl ChangeHandler<E>) -> Self
    where
        E: CapturedEntity,
        E::Outbox: EntityTrait<Model = M>,
        E::ActiveModel: TryIntoModel<E::Model>,
    {
        let delivery = ChangeDelivery::<M>::new::<E>(handler).skip_other_events();
        Self::new(name, delivery).topics(topic_patterns(E::captured()))
    }
}

/// Returns patterns that match every topic of the entity's events.
fn topic_patterns(entity: &AnyEntity) -> Vec<String> {
    std::iter::once(&entity.label)
        .chain(&entity.former_labels)
        .flat_map(|label| topics_for_label(entity, label).unwrap_or_else(|| vec!["*".to_owned()]))
        // A pattern cannot contain these characters literally, so match the text before them.
        .map(|topic| match topic.split_once(['*', '?']) {
            Some((prefix, _)) => format!("{prefix}*"),
            None => topic,
        })
        .unique()
        .collect()
}
