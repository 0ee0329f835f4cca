//! Event search for the dashboard.
//!
//! No index covers the search criteria, and the table may hold millions of events. Each statement
//! therefore reads only a [part of the table](SearchScope). Callers must report when a result may
//! be incomplete.
//!
//! In `hare_delivery`, a range of sequences holds the rows of all subscriptions, and delivered rows
//! have no other index on PostgreSQL and SQLite. A scan of one subscription therefore follows the
//! outbox table: see [`rows_by_sequence`].
//!
//! On a store [across subscriptions](Store::across_subscriptions), an event has a row for each
//! subscription, and the results name that subscription.

use std::collections::BTreeSet;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbBackend, Statement};
use uuid::Uuid;

use super::events::{LISTED_COLUMNS, read_listed};
use crate::error::Error;
use crate::event::listed::ListedEvent;
use crate::event::subscription::SubscriptionRef;
use crate::event::topics::TopicFilter;
use crate::event::waits_for::WaitsFor;
use crate::json::JsonText;
use crate::store::queue::backlog::{is_dead, is_pending};
use crate::store::run::{Store, or_default, sequence};
use crate::store::sql::conventions::dispatched::{self, is_dispatched};
use crate::store::sql::conventions::last_error::postponed_condition;
use crate::store::sql::table::{TableNames, read_subscription};
use crate::store::sql::topics::{and_topics, and_topics_indexed};
use crate::store::sql::{
    Fragment, inline_number, max_list_len, number, padded, sql, statement, table_sql,
};
use crate::store::subscriptions::listing::{SubscriptionGroup, deliveries_by_sequence};

/// Search results omit a payload or headers larger than this.
const MAX_LISTED_BODY_BYTES: usize = 16 * 1024;

/// The delivery state to search for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum State {
    /// Neither delivered nor dead-lettered. This includes events that are being retried.
    Pending,
    /// Pending, after at least one failed attempt or deferral.
    Retrying,
    /// Dead-lettered.
    Dead,
    Delivered,
}

impl State {
    /// Returns the condition that the row `o` is in this state.
    pub(super) fn condition(self) -> Fragment {
        match self {
            Self::Pending => is_pending("o."),
            Self::Retrying => sql!(
                "{pending} AND {postponed}",
                pending = Self::Pending.condition(),
                postponed = postponed_condition("o."),
            ),
            Self::Dead => is_dead("o."),
            Self::Delivered => Fragment::text("o.published_at IS NOT NULL"),
        }
    }
}

/// Selects the events that match all of these fields. The default matches every event.
#[derive(Debug, Clone, Default)]
pub(crate) struct SearchFilter {
    pub(crate) state: Option<State>,
    pub(crate) topics: TopicFilter,
    pub(crate) ordering_key: Option<String>,
    /// A case-insensitive substring of the topic, the ordering key or the last error.
    pub(crate) text: Option<String>,
    /// A case-insensitive substring of the payload or the headers. If it has JSON punctuation,
    /// spaces are ignored, because pages and databases differ in where they put them.
    pub(crate) body: Option<String>,
    /// The exact name and value of a header.
    pub(crate) header: Option<(String, String)>,
    /// The transaction id in the headers.
    pub(crate) transaction_id: Option<Uuid>,
    /// The events' ids. The list must not be empty.
    pub(crate) ids: Option<Vec<Uuid>>,
    /// Whether a search of an outbox includes its subscriptions. A dispatched event then does not
    /// count as delivered, and `text` also matches its errors in subscriptions.
    pub(crate) covers_subscriptions: bool,
    /// The end of the previous page, whose last event may have further rows in other subscriptions.
    pub(crate) after: Option<Cursor>,
}

impl SearchFilter {
    /// Returns whether the search reads payloads or headers.
    pub(crate) fn reads_bodies(&self) -> bool {
        self.body.is_some() || self.header.is_some() || self.transaction_id.is_some()
    }

    /// Returns whether a search of the outbox table looks up each event's errors in subscriptions.
    pub(crate) fn reads_subscription_errors(&self) -> bool {
        self.covers_subscriptions && self.state.is_none() && self.text.is_some()
    }
}

/// A position in search results, which are in descending order of these fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Cursor {
    pub(crate) sequence: i64,
    /// 0 unless the row is from a search across subscriptions.
    pub(crate) subscription_id: i64,
}

impl Cursor {
    /// Returns the position after all rows whose sequence is at least `sequence`.
    pub(crate) fn below(sequence: i64) -> Self {
        Self {
            sequence,
            subscription_id: 0,
        }
    }
}

/// The part of the table that is searched.
#[derive(Debug, Clone, Copy)]
pub(crate) enum SearchScope {
    /// All events in the filter's state with a sequence less than `below`, found through a partial
    /// index. The filter must have a state other than [`State::Delivered`].
    Undelivered { below: i64 },
    /// The sequences in `from..below`, found through the primary key.
    Sequences { from: i64, below: i64 },
}

/// A search result. Its payload and headers are each `None` if they exceed
/// [`MAX_LISTED_BODY_BYTES`] or are not valid JSON.
#[derive(Debug, Clone)]
pub(crate) struct SearchHit {
    pub(crate) event: ListedEvent,
    pub(crate) headers: Option<JsonText>,
    pub(crate) published_at: Option<DateTimeUtc>,
    /// Whether the row was published by a dispatch instead of a delivery.
    pub(crate) is_dispatched: bool,
    /// The row's subscription, in a search across subscriptions.
    pub(crate) subscription: Option<SubscriptionRef>,
    /// The subscriptions whose state `event` shows, if the hit stands for all rows of an event.
    pub(crate) summarised: Option<SubscriptionGroup>,
    /// Whether no subscription awaits the event, although one that has its topic never got it.
    pub(crate) lacks_subscription: bool,
    /// Why the event is pending, if that has been looked up.
    pub(crate) waits_for: Option<WaitsFor>,
}

impl SearchHit {
    pub(crate) fn cursor(&self) -> Cursor {
        Cursor {
            sequence: self.event.sequence,
            subscription_id: self.subscription.as_ref().map_or(0, |found| found.id),
        }
    }
}

/// An event in one queue, without its payload.
#[derive(Debug, Clone)]
pub(crate) struct QueuedEvent {
    pub(crate) event: ListedEvent,
    /// The row's subscription, in a search across subscriptions.
    pub(crate) subscription: Option<SubscriptionRef>,
}

impl Store {
    /// Returns the last `limit` events in `scope` that match `filter`, newest first.
    pub(crate) async fn search(
        &self,
        filter: &SearchFilter,
        scope: SearchScope,
        limit: usize,
    ) -> Result<Vec<SearchHit>, Error> {
        let statement = hits_statement(&self.names, filter, scope, limit);
        self.all("searching events", statement, |row| {
            let leased_by: Option<String> = row.try_get("", "leased_by")?;
            Ok(SearchHit {
                is_dispatched: is_dispatched(leased_by.as_deref()),
                event: read_listed(row)?,
                headers: row.try_get("", "headers").ok(),
                subscription: read_subscription(row).ok(),
                published_at: row.try_get("", "published_at")?,
                summarised: None,
                lacks_subscription: false,
                waits_for: None,
            })
        })
        .await
    }

    /// Like [`search`](Self::search), but without payloads and headers.
    pub(crate) async fn search_queued(
        &self,
        filter: &SearchFilter,
        scope: SearchScope,
        limit: usize,
    ) -> Result<Vec<QueuedEvent>, Error> {
        let statement = queued_statement(&self.names, filter, scope, limit);
        self.all("searching events", statement, |row| {
            Ok(QueuedEvent {
                event: read_listed(row)?,
                subscription: read_subscription(row).ok(),
            })
        })
        .await
    }

    /// Counts the pending events that these dead letters block. It stops once it has `limit`.
    pub(crate) async fn count_blocked(
        &self,
        dead_letters: &[Uuid],
        limit: usize,
    ) -> Result<usize, Error> {
        let mut blocked = BTreeSet::new();
        for ids in dead_letters.chunks(max_list_len(self.backend())) {
            let statement = blocked_statement(&self.names, ids, limit);
            blocked.extend(
                self.all("counting blocked events", statement, sequence)
                    .await?,
            );
            if blocked.len() >= limit {
                break;
            }
        }
        Ok(blocked.len())
    }

    /// Returns the outbox's lowest and highest sequence, or `(0, 0)` if its table is empty.
    pub(crate) async fn sequence_range(&self) -> Result<(i64, i64), Error> {
        let statement = sequence_range_statement(&self.names);
        self.one("looking for the newest event", statement, |row| {
            Ok((or_default(row, "lowest")?, or_default(row, "highest")?))
        })
        .await
    }
}

/// Builds the search for [`SearchHit`]s. It selects null in place of a *body* (the payload or the
/// headers) that is too large.
fn hits_statement(
    names: &TableNames,
    filter: &SearchFilter,
    scope: SearchScope,
    limit: usize,
) -> Statement {
    let length_template = match names.backend {
        DbBackend::Postgres => "octet_length({of}{body}::text)",
        DbBackend::MySql => "length({of}{body})",
        // SQLite's `length` counts characters for text, and bytes for a blob.
        _ => "length(CAST({of}{body} AS BLOB))",
    };
    let of = Fragment::text(event_qualifier(names));
    let bodies = ["payload", "headers"].map(|column| {
        let body = Fragment::text(column);
        let fits = sql!(
            "{length} <= {longest}",
            length = sql!(length_template, of, body),
            longest = inline_number(MAX_LISTED_BODY_BYTES),
        );
        sql!(
            ", CASE WHEN {fits} THEN {of}{body} END AS {body}",
            fits,
            of,
            body
        )
    });
    let listed = Fragment::text(format!("{LISTED_COLUMNS}, o.leased_by"));
    let columns = Fragment::joined("", [listed].into_iter().chain(bodies));
    search_statement(names, &columns, filter, scope, limit)
}

fn queued_statement(
    names: &TableNames,
    filter: &SearchFilter,
    scope: SearchScope,
    limit: usize,
) -> Statement {
    search_statement(names, &Fragment::text(LISTED_COLUMNS), filter, scope, limit)
}

/// Builds a query for `columns` of the last `limit` events in `scope` that match `filter`.
fn search_statement(
    names: &TableNames,
    columns: &Fragment,
    filter: &SearchFilter,
    scope: SearchScope,
    limit: usize,
) -> Statement {
    let backend = names.backend;
    let of = scanned_qualifier(names);
    // For undelivered events, a MySQL index hint and `sequence + 0` keep the planner off the
    // primary key. Scanning that key would read the delivered events too.
    let hint = if filter.ordering_key.is_some() || filter.ids.is_some() {
        // Another index may be more selective than the index of pending events.
        table_sql!(names, "{no_primary}")
    } else {
        table_sql!(names, "{by_state}")
    };
    let events = if filter.reads_bodies() {
        table_sql!(names, "{event_join}")
    } else {
        Fragment::default()
    };
    let (rows, order, bounds, topics) = match scope {
        SearchScope::Undelivered { below } => (
            table_sql!(
                names,
                "{each_subscription}{table} AS o{hint}{events}",
                hint,
                events
            ),
            "o.sequence + 0".to_owned(),
            table_sql!(names, "{o_scope}o.sequence + 0 < {below}", below),
            and_topics(backend, "o.", &filter.topics),
        ),
        SearchScope::Sequences { from, below } => (
            rows_by_sequence(names, &events),
            format!("{of}sequence"),
            sql!(
                "{of}sequence >= {from} AND {of}sequence < {below}",
                of = Fragment::text(of),
                from,
                below
            ),
            and_topics_indexed(backend, of, &filter.topics),
        ),
    };
    // The subquery selects only sequences, so `columns` are read only for the rows in the result.
    let is_same_queue = if names.spans_subscriptions {
        Fragment::text("o.subscription_id = p.subscription_id AND ")
    } else {
        names.scope("o.")
    };
    // MariaDB and MySQL would read the table first if its statistics say that it is nearly empty.
    let join = Fragment::text(match backend {
        DbBackend::MySql => "STRAIGHT_JOIN",
        _ => "JOIN",
    });
    statement!(
        names,
        "SELECT {columns}{found_subscription}\
         \nFROM (\
         \n  SELECT o.sequence{subscription} FROM {rows}\
         \n  WHERE {bounds}{more}{topics}\
         \n  ORDER BY {order} DESC{by_subscription} LIMIT {limit}\
         \n) AS p {join} {table} AS o{by_primary} ON {is_same_queue}o.sequence = p.sequence{event_join} ORDER BY p.sequence DESC{by_subscription}",
        columns,
        found_subscription = names.if_spanning(", p.subscription_id, p.subscription"),
        subscription = names.subscription_columns(),
        by_subscription = names.if_spanning(", o.subscription_id DESC"),
        join,
        is_same_queue,
        rows,
        bounds,
        more = and_filter(names, filter),
        topics,
        order = Fragment::text(order),
        limit = number(limit),
    )
}

/// Returns the alias of the outbox table, followed by a dot.
fn event_qualifier(names: &TableNames) -> &'static str {
    if names.has_delivery_rows() {
        "x."
    } else {
        "o."
    }
}

/// Returns the alias of the table that [`rows_by_sequence`] scans, followed by a dot.
pub(super) fn scanned_qualifier(names: &TableNames) -> &'static str {
    match names.subscription {
        Some(_) => "x.",
        None => "o.",
    }
}

/// Returns the `FROM` list for scanning the queue's rows `o` in sequence order.
///
/// For a subscription, it reads the outbox first and looks up one row per event. The cost is then
/// independent of the number of subscriptions. A scan across subscriptions does not read the
/// outbox, unless `events` joins it.
pub(super) fn rows_by_sequence(names: &TableNames, events: &Fragment) -> Fragment {
    if names.spans_subscriptions {
        return sql!(
            "{rows}{events}",
            rows = deliveries_by_sequence(names),
            events
        );
    }
    let template = match names.backend {
        _ if names.subscription.is_none() => "{table} AS o",
        // The limit keeps PostgreSQL from choosing another join order or a hash join.
        DbBackend::Postgres => {
            "{outbox_table} AS x JOIN LATERAL (SELECT * FROM {table} AS o WHERE {o_scope}o.sequence = x.sequence LIMIT 1) AS o ON o.id = x.id"
        }
        DbBackend::MySql => {
            "{outbox_table} AS x STRAIGHT_JOIN {table} AS o{by_primary} ON {o_scope}o.sequence = x.sequence AND o.id = x.id"
        }
        // SQLite never reorders a `CROSS JOIN`:
        // <https://www.sqlite.org/optoverview.html#crossjoin>.
        _ => {
            "{outbox_table} AS x CROSS JOIN {table} AS o ON {o_scope}o.sequence = x.sequence AND o.id = x.id"
        }
    };
    table_sql!(names, template)
}

/// Returns ` AND ...` for each field of `filter` that is set, except for its topics.
fn and_filter(names: &TableNames, filter: &SearchFilter) -> Fragment {
    let backend = names.backend;
    let text_columns = ["o.topic", "o.ordering_key", "o.last_error"];
    let of = event_qualifier(names);
    let body_columns = ["payload", "headers"].map(|column| match backend {
        DbBackend::Postgres => format!("{of}{column}::text"),
        _ => format!("{of}{column}"),
    });
    let body_columns = body_columns.each_ref().map(String::as_str);
    let state = filter.state.map(State::condition);
    let key = filter.ordering_key.as_deref();
    let text = filter.text.as_deref();
    let body = filter.body.as_deref();
    let has_text = |text: &str| {
        let matches = any_contains(backend, &text_columns, text);
        if !filter.reads_subscription_errors() {
            return matches;
        }
        // PostgreSQL could run an `EXISTS` as a hash of the whole table.
        table_sql!(
            names,
            "{matches} OR (\
             \n    SELECT 1 FROM {delivery_table} AS d{by_primary} WHERE d.sequence = o.sequence AND d.id = o.id AND {has_error} LIMIT 1\
             \n  ) IS NOT NULL",
            matches,
            has_error = any_contains(backend, &["d.last_error"], text),
        )
    };
    let has_body = |text: &str| {
        if !text.contains([':', ',', '[', '{']) {
            return any_contains(backend, &body_columns, text);
        }
        let columns = body_columns.map(|column| format!("replace({column}, ' ', '')"));
        let text = text.replace([' ', '\t', '\r', '\n'], "");
        any_contains(backend, &columns.each_ref().map(String::as_str), &text)
    };
    let omits_dispatched = filter.covers_subscriptions
        && filter.state == Some(State::Delivered)
        && !names.has_delivery_rows();
    let after = filter.after.filter(|_| names.spans_subscriptions);
    let conditions = [
        state,
        omits_dispatched.then(dispatched::negated_condition),
        after.map(|cursor| {
            sql!(
                "(o.sequence + 0 < {sequence} OR o.subscription_id + 0 < {id})",
                sequence = cursor.sequence,
                id = cursor.subscription_id
            )
        }),
        (filter.ids.as_deref()).map(|ids| sql!("o.id IN ({ids})", ids = padded(ids))),
        key.map(|key| sql!("o.ordering_key = {key}", key)),
        text.map(|text| sql!("({any})", any = has_text(text))),
        // Payloads and headers are large. Test them last, so that they are read only if the other
        // conditions match.
        filter
            .transaction_id
            .map(|id| any_contains(backend, &body_columns[1..], &id.to_string())),
        (filter.header.as_ref())
            .map(|(name, value)| has_header(backend, body_columns[1], name, value)),
        body.map(|body| sql!("({any})", any = has_body(body))),
    ];
    let and = |condition: Fragment| sql!(" AND {condition}", condition);
    Fragment::joined("", conditions.into_iter().flatten().map(and))
}

/// Returns the condition that any of `columns` contains `text`, ignoring case.
///
/// It avoids `LIKE`, which would treat `_` and `%` in `text` as wildcards.
fn any_contains(backend: DbBackend, columns: &[&str], text: &str) -> Fragment {
    let template = match backend {
        DbBackend::Postgres => "strpos(lower({column}), lower({text})) > 0",
        DbBackend::MySql => {
            "locate(lower({text}), lower(CONVERT({column} USING utf8mb4)) COLLATE utf8mb4_bin) > 0"
        }
        _ => "instr(lower({column}), lower({text})) > 0",
    };
    let column_contains = |column: &&str| sql!(template, column = Fragment::text(*column), text);
    Fragment::joined(" OR ", columns.iter().map(column_contains))
}

/// Returns the condition that the JSON text in `column` has the header `name` with exactly `value`.
fn has_header(backend: DbBackend, column: &str, name: &str, value: &str) -> Fragment {
    let column = Fragment::text(column);
    match backend {
        // `->>` fails if any header has a NUL. The first replacement protects escaped backslashes.
        DbBackend::Postgres => sql!(
            "CAST(replace(replace({column}, chr(92) || chr(92), chr(92) || 'u005c'), chr(92) || 'u0000', chr(92) || 'ufffd') AS json) ->> {name} = {value}",
            column,
            name,
            value
        ),
        DbBackend::MySql => sql!(
            "CAST(CONVERT(JSON_UNQUOTE(JSON_EXTRACT({column}, {path})) USING utf8mb4) AS BINARY) = CAST({value} AS BINARY)",
            column,
            path = format!("$.{}", serde_json::Value::from(name)),
            value
        ),
        _ => sql!(
            "EXISTS (SELECT 1 FROM json_each(CASE WHEN json_valid({column}) THEN {column} END) AS h WHERE h.key = {name} AND CAST(h.value AS TEXT) = {value})",
            column,
            name,
            value
        ),
    }
}

fn blocked_statement(names: &TableNames, dead_letters: &[Uuid], limit: usize) -> Statement {
    statement!(
        names,
        "SELECT DISTINCT o.sequence FROM {table} AS e\
         \nJOIN {table} AS o ON {o_scope}o.ordering_key = e.ordering_key AND o.sequence > e.sequence\
         \nWHERE {e_scope}{is_dead} AND NOT e.releases_key AND e.id IN ({ids}) AND {is_pending} LIMIT {limit}",
        is_dead = is_dead("e."),
        ids = padded(dead_letters),
        is_pending = is_pending("o."),
        limit = number(limit),
    )
}

fn sequence_range_statement(names: &TableNames) -> Statement {
    statement!(
        names,
        "SELECT (SELECT MIN(o.sequence) FROM {outbox_table} AS o) AS lowest, (SELECT MAX(o.sequence) FROM {outbox_table} AS o) AS highest",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let narrow = SearchFilter {
            state: Some(State::Retrying),
            topics: TopicFilter::of_patterns(&["shop.order.created"], &[]),
            ordering_key: Some("k".to_owned()),
            text: Some("refused".to_owned()),
            body: Some(r#""order": 7"#.to_owned()),
            header: Some(("user".to_owned(), "ada".to_owned())),
            ..SearchFilter::default()
        };
        let dead = SearchFilter {
            state: Some(State::Dead),
            ..SearchFilter::default()
        };
        let range = SearchScope::Sequences {
            from: 7,
            below: 100,
        };
        vec![
            hits_statement(names, &SearchFilter::default(), range, 50),
            hits_statement(names, &narrow, SearchScope::Undelivered { below: 100 }, 50),
            queued_statement(names, &narrow, SearchScope::Undelivered { below: 100 }, 50),
            sequence_range_statement(names),
            hits_statement(names, &narrow, range, 50),
            queued_statement(names, &dead, SearchScope::Undelivered { below: 100 }, 50),
            blocked_statement(names, &[Uuid::nil()], 101),
        ]
    }

    reviewed_queue_sql!(every_statement);

    mod across_subscriptions {
        use super::*;

        reviewed_sql!(|outbox| {
            let names = &outbox.across_subscriptions();
            let filter = |state| SearchFilter {
                state,
                text: Some("refused".to_owned()),
                transaction_id: Some(Uuid::nil()),
                ids: Some(vec![Uuid::nil()]),
                covers_subscriptions: true,
                after: Some(Cursor::below(99)),
                ..SearchFilter::default()
            };
            let (dead, delivered) = (filter(Some(State::Dead)), filter(Some(State::Delivered)));
            let range = SearchScope::Sequences {
                from: 7,
                below: 100,
            };
            vec![
                hits_statement(outbox, &filter(None), range, 50),
                queued_statement(outbox, &delivered, range, 50),
                hits_statement(names, &delivered, range, 50),
                queued_statement(names, &dead, SearchScope::Undelivered { below: 100 }, 50),
            ]
        });
    }
}
