//! Finds the failed events that a request for an action selects.
//!
//! | Parameters | Selected events |
//! |---|---|
//! | `event` | That event, in the selected queue |
//! | `select=rows` | The events in the `row` parameters, each in its own subscription |
//! | None of these | The events that match the filters, in the selected queue or in all of them |
//!
//! Invariant: an action changes only the events that its form names. Filters lead to a
//! confirmation, which names their matches. Tested in `tests/dashboard/selection.rs`.

use std::collections::HashSet;

use uuid::Uuid;

use super::filters::parse_filter;
use crate::admin::bulk_actions::{BulkAction, MAX_EVENTS_PER_ACTION};
use crate::dashboard::view::View;
use crate::error::{ConfigError, Error};
use crate::event::subscription::SubscriptionRef;
use crate::store::inspect::search::{QueuedEvent, SearchFilter, State};

pub(super) const SELECT: &str = "select";
pub(super) const SELECT_ROWS: &str = "rows";

/// The repeated parameter with the [`row_value`] of each selected row. Spaces separate several.
pub(super) const ROW: &str = "row";

/// Identifies an event in the selected queue, or in `subscription`. It has the subscription's id,
/// because a new subscription can take over the name.
pub(super) fn row_value(id: Uuid, subscription: Option<&SubscriptionRef>) -> String {
    match subscription {
        Some(subscription) => format!("{id}.{}", subscription.id),
        None => id.to_string(),
    }
}

/// The failed events that a request selects, and the action to apply to them.
pub(super) struct EventSelection {
    pub(super) action: BulkAction,
    /// Either [`State::Dead`] or [`State::Retrying`].
    pub(super) state: State,
    /// True if the request names its events.
    pub(super) is_named: bool,
    /// At most [`MAX_EVENTS_PER_ACTION`] events.
    pub(super) events: Vec<QueuedEvent>,
    /// True if more events match than `events` can hold.
    pub(super) is_truncated: bool,
}

impl EventSelection {
    /// Finds the events that the request selects. Fails with a configuration error if the action
    /// does not apply to events in the requested state.
    pub(super) async fn load(view: &View<'_>) -> Result<Self, Error> {
        let action = match view.params.get("act") {
            Some("delete") => BulkAction::Delete,
            Some("dead_letter") => BulkAction::DeadLetter,
            _ => BulkAction::Retry,
        };
        let filter = parse_filter(view)?;
        let state = match filter.state {
            Some(State::Dead) if action != BulkAction::DeadLetter => State::Dead,
            Some(State::Retrying) if action != BulkAction::Delete => State::Retrying,
            _ => {
                let problem = "only failed events can be retried, only retrying events can be \
                               dead-lettered, and only dead letters can be deleted";
                return Err(ConfigError::new(problem).into());
            }
        };
        let rows = view.params.get_all(ROW).into_iter();
        let rows: HashSet<&str> = rows.flat_map(str::split_whitespace).collect();
        let (select, event) = (view.params.get(SELECT), view.params.get("event"));
        // An error can change while a confirmation is open, so no filter applies to named events.
        // Their ids bound the result.
        let find = async |state, ids, covers_subscriptions| {
            let filter = SearchFilter {
                state: Some(state),
                ids: Some(ids),
                covers_subscriptions,
                ..SearchFilter::default()
            };
            view.admin.failed_events(&filter, usize::MAX).await
        };
        let mut events = match (select, event, rows.len()) {
            // The extra event shows that more match than one action can handle.
            (None, None, 0) => {
                view.admin
                    .failed_events(&filter, MAX_EVENTS_PER_ACTION + 1)
                    .await?
            }
            (None, Some(id), 0) => {
                // The event may only have met an outage, which does not count as retrying.
                let state = match state {
                    State::Retrying => State::Pending,
                    state => state,
                };
                find(state, vec![parse_id(id)?], false).await?
            }
            (Some(SELECT_ROWS), None, 1..=MAX_EVENTS_PER_ACTION) => {
                let ids = rows
                    .iter()
                    .map(|row| parse_id(row))
                    .collect::<Result<_, _>>()?;
                let mut events = find(state, ids, view.covers_subscriptions()).await?;
                // The ids also match their rows in unselected subscriptions.
                events
                    .retain(|it| rows.contains(&*row_value(it.event.id, it.subscription.as_ref())));
                events
            }
            _ => {
                let problem = format!(
                    "the selection is not valid: use `event`, or `select=rows` with 1 to \
                     {MAX_EVENTS_PER_ACTION} values of `row`"
                );
                return Err(ConfigError::new(problem).into());
            }
        };
        let is_truncated = events.len() > MAX_EVENTS_PER_ACTION;
        events.truncate(MAX_EVENTS_PER_ACTION);
        Ok(Self {
            action,
            state,
            is_named: select.is_some() || event.is_some(),
            events,
            is_truncated,
        })
    }
}

/// Returns the event id in a [`row_value`].
fn parse_id(row: &str) -> Result<Uuid, ConfigError> {
    let id = row.split_once('.').map_or(row, |(id, _)| id);
    let problem = || format!("`{row}` is not an event id: select the event in the list of events");
    id.parse().map_err(|_| ConfigError::new(problem()))
}
