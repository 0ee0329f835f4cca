//! Finds the failed events that a request for an action selects.
//!
//! | Parameters | Selected events |
//! |---|---|
//! | `event` | That event, in the selected queue |
//! | `select=rows` | The events in the `row` parameters, each in its own subscription |
//! | `select=all` | The events that match the filters, also in all subscriptions |
//! | None of these | The events that match the filters, in the selected queue |
//!
//! The selected queue is a subscription, or otherwise the outbox table.
//!
//! Invariant: without `select`, a request never reaches a subscription that it does not name,
//! because such links and forms are in bookmarks and scripts. Tested in
//! `tests/dashboard/selection.rs`.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use uuid::Uuid;

use super::filters::parse_filter;
use crate::admin::bulk_actions::{BulkAction, MAX_EVENTS_PER_ACTION};
use crate::dashboard::view::View;
use crate::error::{ConfigError, Error};
use crate::event::subscription::SubscriptionRef;
use crate::store::inspect::search::{QueuedEvent, SearchFilter, State};

pub(super) const SELECT: &str = "select";
pub(super) const SELECT_ROWS: &str = "rows";
pub(super) const SELECT_ALL: &str = "all";

/// The repeated parameter with the [`row_value`] of each selected row.
pub(super) const ROW: &str = "row";

const MAX_SELECTED_ROWS: usize = 100;

/// Identifies an event in the selected queue, or in `subscription`. It has the subscription's id,
/// because a new subscription can take over the name.
pub(super) fn row_value(id: Uuid, subscription: Option<&SubscriptionRef>) -> String {
    match subscription {
        Some(subscription) => format!("{id}.{}", subscription.id),
        None => id.to_string(),
    }
}

/// How a request selects its events.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Event,
    Rows,
    MatchingEverywhere,
    MatchingInQueue,
}

impl Mode {
    fn parse(view: &View<'_>) -> Result<Self, ConfigError> {
        let has_rows = view.params.get(ROW).is_some();
        match (view.params.get(SELECT), view.params.get("event"), has_rows) {
            (None, Some(_), false) => Ok(Self::Event),
            (None, None, false) => Ok(Self::MatchingInQueue),
            (Some(SELECT_ALL), None, false) => Ok(Self::MatchingEverywhere),
            (Some(SELECT_ROWS), None, true) => Ok(Self::Rows),
            (Some(SELECT_ROWS), None, false) => Err(ConfigError::new(
                "no events are selected: go back and select at least one",
            )),
            _ => Err(ConfigError::new(
                "the selection is ambiguous: use only one of `event`, `select=all`, and \
                 `select=rows` with `row`",
            )),
        }
    }
}

/// The failed events that a request selects, and the action to apply to them.
pub(super) struct EventSelection {
    pub(super) action: BulkAction,
    /// Either [`State::Dead`] or [`State::Retrying`].
    pub(super) state: State,
    pub(super) mode: Mode,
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
        let mut filter = parse_filter(view)?;
        let state = match filter.state {
            Some(State::Dead) if action != BulkAction::DeadLetter => State::Dead,
            Some(State::Retrying) if action != BulkAction::Delete => State::Retrying,
            _ => {
                let problem = "only failed events can be retried, only retrying events can be \
                               dead-lettered, and only dead letters can be deleted";
                return Err(ConfigError::new(problem).into());
            }
        };
        let mode = Mode::parse(view)?;
        let mut events = match mode {
            Mode::Event => {
                // An invalid id selects nothing.
                let id = view.params.get_parsed::<Uuid>("event");
                Vec::from_iter(id.map(|id| QueuedEvent {
                    id,
                    subscription: None,
                }))
            }
            Mode::Rows => selected_rows(view, state).await?,
            Mode::MatchingEverywhere | Mode::MatchingInQueue => {
                filter.covers_subscriptions &= mode == Mode::MatchingEverywhere;
                // The extra event shows that more match than one action can handle.
                view.admin
                    .failed_events(&filter, MAX_EVENTS_PER_ACTION + 1)
                    .await?
            }
        };
        let is_truncated = events.len() > MAX_EVENTS_PER_ACTION;
        events.truncate(MAX_EVENTS_PER_ACTION);
        Ok(Self {
            action,
            state,
            mode,
            events,
            is_truncated,
        })
    }

    /// Returns a checksum that identifies the set of events and their subscriptions. For the events
    /// of the selected queue, it is the wrapping sum of their ids.
    pub(super) fn checksum(&self) -> String {
        // A sum without a hash would confuse the subscriptions 1 and 4 with 2 and 3.
        let hasher = BuildHasherDefault::<DefaultHasher>::default();
        let term = |event: &QueuedEvent| match &event.subscription {
            Some(found) => u128::from(hasher.hash_one((event.id, found.id))),
            None => event.id.as_u128(),
        };
        let sum = self.events.iter().map(term).fold(0, u128::wrapping_add);
        sum.to_string()
    }

    /// Returns true if the submitted confirmation form still applies to this selection. The
    /// matching events may have changed since the confirmation page was rendered.
    ///
    /// A form that names its events is always valid. A retry in one queue may select at most as
    /// many events as the operator confirmed (the `number` field). Any other action must select
    /// exactly the same events (the checksum in the `mark` field).
    pub(super) fn is_confirmed(&self, view: &View<'_>) -> bool {
        match (self.mode, self.action) {
            (Mode::Event | Mode::Rows, _) => true,
            (Mode::MatchingInQueue, BulkAction::Retry) => view
                .params
                .get_parsed::<usize>("number")
                .is_some_and(|confirmed| self.events.len() <= confirmed),
            _ => view.params.get("mark") == Some(self.checksum().as_str()),
        }
    }
}

/// Returns the events in the `row` parameters that are still in `state`.
async fn selected_rows(view: &View<'_>, state: State) -> Result<Vec<QueuedEvent>, Error> {
    let rows = view.params.get_all(ROW);
    if rows.len() > MAX_SELECTED_ROWS {
        let count = rows.len();
        let problem = format!("{count} rows are selected: select at most {MAX_SELECTED_ROWS}");
        return Err(ConfigError::new(problem).into());
    }
    let mut ids = Vec::new();
    for &row in &rows {
        let id = row.split_once('.').map_or(row, |(id, _)| id);
        ids.push(id.parse::<Uuid>().map_err(|_| {
            ConfigError::new(format!(
                "the row `{row}` has no event id: select the rows in the list of events"
            ))
        })?);
    }
    let filter = SearchFilter {
        state: Some(state),
        ids: Some(ids),
        covers_subscriptions: view.covers_subscriptions(),
        ..SearchFilter::default()
    };
    // The ids bound the result, which also has their rows in unselected subscriptions.
    let mut events = view.admin.failed_events(&filter, usize::MAX).await?;
    events.retain(|event| {
        let value = row_value(event.id, event.subscription.as_ref());
        rows.contains(&value.as_str())
    });
    Ok(events)
}
