//! Counts the backlog, and defines *pending*, *dead* and *oldest* for all reporting statements.
//!
//! Every exact count comes from [`BacklogQuery`]. Its callers choose the groups and the [`Detail`].
//!
//! [`is_pending`] and [`is_dead`] repeat the predicates of the partial indexes, so that the planner
//! can use those indexes.
//!
//! The *oldest* pending event is the one that has been due for the longest time. A scheduled or
//! retried event can have a lower sequence, although it became due later. Tested in
//! `tests/subscriptions/reminder_lag.rs`.

use std::collections::BTreeMap;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbBackend, DbErr, QueryResult, Statement, TryGetable, Value};

use super::waiting::{due_since, has_been_due};
use crate::error::Error;
use crate::event::Backlog;
use crate::event::backlog::Counts;
use crate::event::topics::TopicFilter;
use crate::store::run::{Store, count};
use crate::store::sql::conventions::last_error::{postponed_condition, unsuccessful_condition};
use crate::store::sql::table::TableNames;
use crate::store::sql::topics::{and_topics, unindexed_topic};
use crate::store::sql::{Fragment, inline_number, max_list_len, padded, sql, statement, table_sql};

const DURING_COUNT: &str = "counting the backlog";
pub(in crate::store) const DURING_LAG: &str = "measuring the lag";

/// Returns the condition that a row is pending. `prefix` is a table alias with a dot, or empty.
pub(in crate::store) fn is_pending(prefix: &str) -> Fragment {
    sql!(
        "{of}published_at IS NULL AND {of}dead_lettered_at IS NULL",
        of = Fragment::text(prefix)
    )
}

/// Returns the condition that a row is a dead letter. For `prefix`, see [`is_pending`].
pub(in crate::store) fn is_dead(prefix: &str) -> Fragment {
    sql!(
        "{of}published_at IS NULL AND {of}dead_lettered_at IS NOT NULL",
        of = Fragment::text(prefix)
    )
}

impl Store {
    /// Counts the unpublished events of these topics. Takes no locks.
    pub(crate) async fn backlog(&self, topics: &TopicFilter) -> Result<Backlog, Error> {
        let query = BacklogQuery::total(&self.names, topics);
        let groups = self.count_backlog::<i32>(DURING_COUNT, query).await?;
        let total = groups.into_values().next().unwrap_or_default();
        Ok(Backlog {
            pending: total.pending,
            oldest_pending_age: total.oldest_pending_age,
            dead_lettered: total.dead_lettered,
        })
    }

    /// Measures the pending events of `topics` for each of `receivers`, whose filters must not
    /// overlap. One scan measures only their number and their age. Takes no locks.
    pub(crate) async fn receiver_backlogs(
        &self,
        topics: &TopicFilter,
        receivers: &[TopicFilter],
    ) -> Result<Vec<Counts>, Error> {
        let query = BacklogQuery::by_receiver(&self.names, topics, receivers);
        let groups = self.count_backlog::<i32>(DURING_LAG, query).await?;
        let backlogs = (0..).map(|index| groups.get(&index).copied().unwrap_or_default());
        Ok(backlogs.take(receivers.len()).collect())
    }

    /// Counts the unpublished events of these topics. Topics that have none are omitted. Takes no
    /// locks.
    pub(crate) async fn backlog_by_topic(
        &self,
        topics: &TopicFilter,
    ) -> Result<BTreeMap<String, Counts>, Error> {
        let query = BacklogQuery::by_topic(&self.names, topics);
        self.count_backlog(DURING_COUNT, query).await
    }

    /// Returns the counts of each group that has events, by its key.
    ///
    /// The counts come from one statement. Further ones measure the ages that it leaves unknown. As
    /// subqueries, they would raise the estimated cost so much that PostgreSQL spends a second on
    /// [JIT compilation](https://www.postgresql.org/docs/current/jit-decision.html).
    pub(in crate::store) async fn count_backlog<K: TryGetable + Into<Value> + Ord + Clone>(
        &self,
        during: &'static str,
        mut query: BacklogQuery,
    ) -> Result<BTreeMap<K, Counts>, Error> {
        let mut groups = BTreeMap::<K, Counts>::new();
        let mut rows = self.all(during, query.statement(), read_row::<K>).await?;
        for row in &rows {
            groups.entry(row.key.clone()).or_default().add(&row.counts);
        }
        loop {
            let unknown = rows.into_iter().filter(|row| !row.is_age_known);
            let keys = Vec::from_iter(unknown.map(|row| row.key));
            if keys.is_empty() || query.age == AgeSource::AllRows {
                return Ok(groups);
            }
            query = query.for_ages_of(&keys);
            rows = self.all(during, query.statement(), read_row).await?;
            for row in &rows {
                // Events may have been written or delivered between the statements.
                if let Some(counts) = groups.get_mut(&row.key).filter(|counts| counts.pending > 0) {
                    counts.oldest_pending_age = row.counts.oldest_pending_age;
                }
            }
        }
    }
}

/// The [`Counts`] that a query measures. Each level includes the earlier ones. The rest are zero.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Detail {
    /// The number and the age of the pending events.
    Pending,
    DeadLetters,
    /// The states of the pending events, such as `leased` and `held_back`.
    States,
}

/// The rows from which a query takes the age of a group, cheapest first.
///
/// If one row has been due since it was written, the rows with higher sequences are younger. If it
/// became due later, the age is unknown, and the next source is tried.
#[derive(Clone, Copy, PartialEq)]
enum AgeSource {
    /// An index has the sequences. Reading a row costs several times as much as its index entry.
    FirstPending,
    FirstDue,
    /// In a subscription, this looks up the event of almost every row.
    AllRows,
}

/// Counts the undelivered rows `o` of a queue, or of all subscriptions `s`, in groups.
pub(in crate::store) struct BacklogQuery {
    names: TableNames,
    /// The expression by which rows are grouped.
    key: Fragment,
    /// Further conditions, each of which starts with ` AND`.
    filter: Fragment,
    detail: Detail,
    age: AgeSource,
}

impl BacklogQuery {
    /// Has one group, whose key is 0.
    fn total(names: &TableNames, topics: &TopicFilter) -> Self {
        Self {
            names: names.clone(),
            key: inline_number(0),
            filter: and_topics(names.backend, "o.", topics),
            detail: Detail::DeadLetters,
            age: AgeSource::AllRows,
        }
    }

    /// Each key is an index into `receivers`, which must not be empty, or -1 for other topics.
    fn by_receiver(names: &TableNames, topics: &TopicFilter, receivers: &[TopicFilter]) -> Self {
        let cases = receivers.iter().enumerate().map(|(index, filter)| {
            sql!(
                " WHEN true{topics} THEN {index}",
                topics = and_topics(names.backend, "o.", filter),
                index = inline_number(index),
            )
        });
        let cases = Fragment::joined("", cases);
        Self {
            key: sql!("CASE{cases} ELSE -1 END", cases),
            detail: Detail::Pending,
            ..Self::total(names, topics)
        }
    }

    fn by_topic(names: &TableNames, topics: &TopicFilter) -> Self {
        Self {
            // The index on topics also contains every published event.
            key: unindexed_topic(names.backend, "o."),
            detail: Detail::States,
            age: AgeSource::FirstDue,
            ..Self::total(names, topics)
        }
    }

    /// Each key is the id of a subscription. `filter` has conditions on the subscription `s`.
    pub(in crate::store) fn by_subscription(names: &TableNames, filter: Fragment) -> Self {
        Self {
            filter,
            key: Fragment::text("s.id"),
            age: AgeSource::FirstPending,
            ..Self::total(&names.across_subscriptions(), &TopicFilter::default())
        }
    }

    /// Returns the query that takes the ages of the groups `keys` from the next source.
    fn for_ages_of<K: Into<Value> + Clone>(mut self, keys: &[K]) -> Self {
        // A longer list would need several statements, each of which might read the whole backlog.
        if keys.len() <= max_list_len(self.names.backend) {
            let (key, keys) = (&self.key, padded(keys));
            let is_listed = sql!(" AND {key} IN ({keys})", key, keys);
            self.filter.append(is_listed);
        }
        self.detail = Detail::Pending;
        self.age = match self.age {
            AgeSource::FirstPending => AgeSource::FirstDue,
            _ => AgeSource::AllRows,
        };
        self
    }

    /// Builds a union with up to three rows per group: for its pending events, for its dead
    /// letters, and for the events that a failed event of their ordering key holds back.
    fn statement(&self) -> Statement {
        let (names, key, filter) = (&self.names, &self.key, &self.filter);
        // PostgreSQL counts each subscription separately. For a join, it may scan the delivered
        // rows, or sort the pending ones.
        let (outer_join, inner_join) = match names.backend {
            DbBackend::Postgres if names.spans_subscriptions => {
                (table_sql!(names, "{each_subscription}LATERAL "), sql!(""))
            }
            _ => (sql!(""), table_sql!(names, "{each_subscription}")),
        };
        let grouped = |state: Fragment| {
            table_sql!(
                names,
                "FROM {inner_join}{table} AS o{by_state} WHERE {o_scope}{state}{filter} GROUP BY 1",
                inner_join,
                state,
                filter,
            )
        };
        let if_due = |value: Fragment| {
            let is_due = has_been_due(names, "o");
            sql!("CASE WHEN {is_due} THEN {value} END", is_due, value)
        };
        let (sequence, no_time) = (sql!("o.sequence"), sql!("0"));
        let (lowest, earliest) = match self.age {
            AgeSource::FirstPending => (sequence, no_time),
            AgeSource::FirstDue => (if_due(sequence), no_time),
            AgeSource::AllRows => (if_due(sequence), if_due(due_since(names, "o"))),
        };
        // `COUNT(NULL)` is a zero with the type of a count. PostgreSQL's literal is narrower.
        let mut rows = sql!(
            "\n  SELECT {key} AS group_key, COUNT(*) AS pending, COUNT(NULL) AS dead_lettered, COUNT(NULL) AS held_back,\
             \n    {states},\
             \n    MIN({lowest}) AS lowest, MIN({earliest}) AS earliest\
             \n  {pending}",
            key,
            states = self.state_columns(),
            lowest,
            earliest,
            pending = grouped(is_pending("o.")),
        );
        if self.detail >= Detail::DeadLetters {
            rows.append(sql!(
                "\n  UNION ALL\
                 \n  SELECT {key}, 0, COUNT(*), 0, 0, 0, 0, 0, NULL, NULL\
                 \n  {dead}",
                key,
                dead = grouped(is_dead("o.")),
            ));
        }
        if self.detail >= Detail::States {
            rows.append(table_sql!(
                names,
                "\n  UNION ALL\
                 \n  SELECT {key}, 0, 0, COUNT(*), 0, 0, 0, 0, NULL, NULL\
                 \n  FROM (\
                 \n    SELECT d.ordering_key, MIN(d.sequence) AS sequence FROM {table} AS d{no_primary}\
                 \n    WHERE {d_scope}d.published_at IS NULL AND d.ordering_key IS NOT NULL\
                 \n      AND (d.dead_lettered_at IS NULL AND {unsuccessful} OR d.dead_lettered_at IS NOT NULL AND NOT d.releases_key)\
                 \n    GROUP BY d.ordering_key\
                 \n  ) AS b JOIN {table} AS o{no_primary} ON o.ordering_key = b.ordering_key AND o.sequence > b.sequence\
                 \n  WHERE {o_scope}{is_pending}{filter} GROUP BY 1",
                key,
                unsuccessful = unsuccessful_condition("d."),
                is_pending = is_pending("o."),
                filter,
            ));
        }
        statement!(
            names,
            "SELECT g.*, {now} AS hare_now,\n  {oldest} AS oldest\nFROM {outer_join}({rows}\n) AS g",
            oldest = self.oldest(),
            outer_join,
            rows,
        )
    }

    fn state_columns(&self) -> Fragment {
        let names = &self.names;
        let count_if = |condition: Fragment| match self.detail {
            Detail::States => sql!("COUNT(CASE WHEN {condition} THEN 1 END)", condition),
            _ => sql!("COUNT(NULL)"),
        };
        let waits = table_sql!(
            names,
            "o.next_attempt_at > {now} AND o.next_attempt_at <> {parked} AND (o.lease_until IS NULL OR o.lease_until < {now})",
        );
        let postponed = postponed_condition("o.");
        sql!(
            "{leased} AS leased, {waiting} AS waiting,\
             \n    {retrying} AS retrying, {unsuccessful} AS unsuccessful",
            leased = count_if(table_sql!(names, "o.lease_until >= {now}")),
            retrying = count_if(sql!("{postponed} AND {waits}", postponed, waits)),
            waiting = count_if(waits.clone()),
            unsuccessful = count_if(unsuccessful_condition("o.")),
        )
    }

    /// Returns when the oldest event of the group `g` became due, or null if that is unknown.
    fn oldest(&self) -> Fragment {
        let names = &self.names;
        let of_queue = match self.age {
            AgeSource::AllRows => return Fragment::text("g.earliest"),
            _ if names.spans_subscriptions => sql!("f.subscription_id = g.group_key AND "),
            _ => names.scope("f."),
        };
        table_sql!(
            names,
            "(SELECT CASE WHEN {is_due} AND {since} = f.created_at THEN f.created_at END\
             \n    FROM {table} AS f{by_primary} WHERE {of_queue}f.sequence = g.lowest)",
            is_due = has_been_due(names, "f"),
            since = due_since(names, "f"),
            of_queue,
        )
    }
}

/// A row of a [`BacklogQuery`].
struct BacklogRow<K> {
    key: K,
    counts: Counts,
    is_age_known: bool,
}

fn read_row<K: TryGetable>(row: &QueryResult) -> Result<BacklogRow<K>, DbErr> {
    let count = |column| count(row, column);
    let lowest: Option<i64> = row.try_get("", "lowest")?;
    let oldest: Option<DateTimeUtc> = row.try_get("", "oldest")?;
    let now: DateTimeUtc = row.try_get("", "hare_now")?;
    // The age is zero if all pending events are delayed (`oldest` is null), or if the oldest was
    // written with a clock that is ahead of the database's.
    let age = oldest.and_then(|oldest| (now - oldest).to_std().ok());
    Ok(BacklogRow {
        key: row.try_get("", "group_key")?,
        counts: Counts {
            pending: count("pending")?,
            leased: count("leased")?,
            waiting: count("waiting")?,
            retrying: count("retrying")?,
            retry_due: count("unsuccessful")?.saturating_sub(count("retrying")?),
            held_back: count("held_back")?,
            oldest_pending_age: (count("pending")? > 0).then_some(age.unwrap_or_default()),
            dead_lettered: count("dead_lettered")?,
        },
        is_age_known: lowest.is_none() || oldest.is_some(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let all = TopicFilter::default();
        let receivers = ["a", "b.*"].map(|pattern| TopicFilter::of_patterns(&[pattern], &[]));
        let by_topic = || BacklogQuery::by_topic(names, &all);
        vec![
            BacklogQuery::total(names, &all).statement(),
            BacklogQuery::by_receiver(names, &all, &receivers).statement(),
            by_topic().statement(),
            by_topic().for_ages_of(&["a"]).statement(),
        ]
    }

    reviewed_queue_sql!(every_statement);

    mod across_subscriptions {
        use super::*;

        reviewed_sql!(|names| {
            let query = || BacklogQuery::by_subscription(names, Fragment::default());
            let delayed = || query().for_ages_of(&[1, 3]);
            vec![
                query().statement(),
                delayed().statement(),
                delayed().for_ages_of(&[3]).statement(),
            ]
        });
    }
}
