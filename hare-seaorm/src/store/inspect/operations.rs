//! Lists the operator actions in `hare_operation`, for the dashboard.

use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{FromQueryResult, Statement};
use uuid::Uuid;

use crate::error::Error;
use crate::store::operate::operations::{
    Action, OutboxName, SINGLE_EVENT_PREFIX, belongs_to_outbox,
};
use crate::store::run::{Store, model};
use crate::store::sql::conventions::operation::parse_subscription_name;
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, inline_number, sql, statement};

pub(crate) const MAX_LISTED_OPERATIONS: usize = 100;

const MAX_RECENT_RESENDS: usize = 20_000;

/// Selects operator actions.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Listing {
    /// [`MAX_LISTED_OPERATIONS`] actions and one more, before the one with this id.
    Page { before: Option<Uuid> },
    /// The last [`MAX_LISTED_OPERATIONS`] resends of the event with this id.
    ResendsOf(Uuid),
    /// The resends of the last hour.
    RecentResends,
}

impl Store {
    /// Returns actions on this outbox and on the store's subscriptions, newest first.
    pub(crate) async fn operations(&self, listing: Listing) -> Result<Vec<Operation>, Error> {
        let outbox = self.name_in_operations().await?;
        let statement = operations_statement(&self.names, &outbox, listing);
        self.all("reading operations", statement, model).await
    }
}

/// An operator action, as recorded in `hare_operation`.
#[derive(Debug, Clone, PartialEq, Eq, FromQueryResult)]
pub(crate) struct Operation {
    pub(crate) id: Uuid,
    /// The name of the outbox, followed by `#` and an id for a subscription.
    outbox: String,
    pub(crate) action: String,
    pub(crate) topic: Option<String>,
    pub(crate) operator: Option<String>,
    pub(crate) reason: Option<String>,
    pub(crate) events: Option<i64>,
    pub(crate) began_at: DateTimeUtc,
    pub(crate) holds_until: Option<DateTimeUtc>,
    pub(crate) ended_at: Option<DateTimeUtc>,
    pub(crate) ended_by: Option<String>,
    /// When a resent event had last been delivered. 0.2.0 did not record that.
    pub(crate) delivered_at: Option<DateTimeUtc>,
}

impl Operation {
    /// Returns the id of the subscription, if the action applied to only one.
    pub(crate) fn subscription_id(&self) -> Option<i64> {
        parse_subscription_name(&self.outbox).map(|(_, id)| id)
    }
}

fn operations_statement(names: &TableNames, outbox: &OutboxName, listing: Listing) -> Statement {
    let is_resend = sql!(
        " AND action = {action}",
        action = Action::Resend(None).name()
    );
    let (condition, limit) = match listing {
        Listing::Page { before: None } => (Fragment::default(), MAX_LISTED_OPERATIONS + 1),
        Listing::Page { before: Some(id) } => (
            sql!(
                " AND (began_at, id) < (SELECT b.began_at, b.id FROM hare_operation AS b WHERE b.id = {id})",
                id
            ),
            MAX_LISTED_OPERATIONS + 1,
        ),
        Listing::ResendsOf(id) => {
            let pattern = format!("{SINGLE_EVENT_PREFIX}{id}%");
            let condition = sql!("{is_resend} AND reason LIKE {pattern}", is_resend, pattern);
            (condition, MAX_LISTED_OPERATIONS)
        }
        Listing::RecentResends => {
            let since = names.before(Duration::from_hours(1));
            let condition = sql!("{is_resend} AND began_at >= {since}", is_resend, since);
            (condition, MAX_RECENT_RESENDS)
        }
    };
    statement!(
        names,
        "SELECT id, outbox, action, topic, operator, reason, events, began_at, holds_until, ended_at, ended_by, delivered_at FROM hare_operation AS o\
         \nWHERE {of_outbox}{condition} ORDER BY began_at DESC, id DESC LIMIT {limit}",
        of_outbox = belongs_to_outbox(names, outbox),
        condition,
        limit = inline_number(limit),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let outbox = OutboxName {
            qualified: "public.hare_outbox".to_owned(),
            is_external: false,
        };
        let before = Some(Uuid::nil());
        let listings = [
            Listing::Page { before },
            Listing::ResendsOf(Uuid::nil()),
            Listing::RecentResends,
        ];
        listings
            .map(|it| operations_statement(names, &outbox, it))
            .into()
    }

    reviewed_queue_sql!(every_statement);

    mod across_subscriptions {
        use super::*;

        reviewed_sql!(|outbox| every_statement(&outbox.across_subscriptions()));
    }
}
