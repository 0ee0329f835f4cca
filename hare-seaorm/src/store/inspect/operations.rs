//! Lists the operator actions in `hare_operation`, for the dashboard.

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{FromQueryResult, Statement};

use crate::error::Error;
use crate::store::operate::operations::{OutboxName, belongs_to_outbox};
use crate::store::run::{Store, model};
use crate::store::sql::conventions::operation::parse_subscription_name;
use crate::store::sql::table::TableNames;
use crate::store::sql::{inline_number, statement};

pub(crate) const MAX_LISTED_OPERATIONS: usize = 100;

impl Store {
    /// Returns the last [`MAX_LISTED_OPERATIONS`] operator actions on this outbox and on the
    /// store's subscriptions, newest first.
    pub(crate) async fn recent_operations(&self) -> Result<Vec<Operation>, Error> {
        let statement = operations_statement(&self.names, &self.name_in_operations().await?);
        self.all("reading operations", statement, model).await
    }
}

/// An operator action, as recorded in `hare_operation`.
#[derive(Debug, Clone, PartialEq, Eq, FromQueryResult)]
pub(crate) struct Operation {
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
}

impl Operation {
    /// Returns the id of the subscription, if the action applied to only one.
    pub(crate) fn subscription_id(&self) -> Option<i64> {
        parse_subscription_name(&self.outbox).map(|(_, id)| id)
    }
}

fn operations_statement(names: &TableNames, outbox: &OutboxName) -> Statement {
    statement!(
        names,
        "SELECT outbox, action, topic, operator, reason, events, began_at, holds_until, ended_at, ended_by FROM hare_operation AS o\
         \nWHERE {of_outbox} ORDER BY began_at DESC, id DESC LIMIT {limit}",
        of_outbox = belongs_to_outbox(names, outbox),
        limit = inline_number(MAX_LISTED_OPERATIONS),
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
        vec![operations_statement(names, &outbox)]
    }

    reviewed_queue_sql!(every_statement);

    mod across_subscriptions {
        use super::*;

        reviewed_sql!(|outbox| every_statement(&outbox.across_subscriptions()));
    }
}
