//! The SQL fragments that the claim statements of all databases share.

use sea_orm::DbBackend;

use super::request::{ClaimRequest, Narrowing};
use crate::store::queue::waiting::{DueRange, head_of_key};
use crate::store::sql::table::TableNames;
use crate::store::sql::topics::{and_topics, unindexed_topic};
use crate::store::sql::{
    Fragment, and_from_sequence, in_batch, inline_number, padded, sql, table_sql, unindexed,
};
use crate::store::subscriptions::{claim_columns, subscription_marker};

/// Builds the shared SQL fragments for one claim request.
pub(super) struct Parts<'a> {
    pub(super) names: &'a TableNames,
    pub(super) request: &'a ClaimRequest,
    /// The hint that makes the database read heads from the index of pending events.
    pub(super) hint: Fragment,
    /// The lowest sequence to search among the events without a due time.
    from: Option<i64>,
}

impl<'a> Parts<'a> {
    pub(super) fn new(names: &'a TableNames, request: &'a ClaimRequest) -> Self {
        let hint = table_sql!(names, "{in_queue_order}");
        Self {
            names,
            request,
            hint,
            from: Some(request.scan.from).filter(|from| *from != 0),
        }
    }

    /// Returns the same fragments for a search that starts at the sequence `from`.
    pub(super) fn starting_at(&self, from: i64) -> Self {
        Self {
            hint: self.hint.clone(),
            from: Some(from),
            ..*self
        }
    }

    /// Returns the lower bound on the sequence, if the scan does not start at the front of the
    /// queue.
    fn and_lower_bound(&self) -> Fragment {
        and_from_sequence(self.names.backend, self.from)
    }

    /// Returns the `FROM` and `GROUP BY` clauses that group the next `window` events `b` without a
    /// due time by ordering key. An event without a key is a group of its own.
    pub(super) fn keys_in_window(&self, window: usize) -> Fragment {
        table_sql!(
            self.names,
            "FROM (\
             \n      SELECT o.sequence, o.ordering_key FROM {table} AS o{hint}\
             \n      WHERE {o_scope}{eligible} AND {due}{from}\
             \n      ORDER BY {order} LIMIT {window}\
             \n    ) AS b GROUP BY b.ordering_key, CASE WHEN b.ordering_key IS NULL THEN b.sequence END",
            hint = self.hint,
            eligible = self.eligible("o"),
            due = DueRange::Immediate.condition(self.names),
            from = self.and_lower_bound(),
            order = DueRange::Immediate.order(self.names.backend),
            window = inline_number(window),
        )
    }

    /// Returns a query for the sequences of the heads among the next `window` events without a due
    /// time, in order. Only the first event of each key in the window is checked against the whole
    /// table. The query takes no locks.
    pub(super) fn heads_in_window(&self, window: usize) -> Fragment {
        table_sql!(
            self.names,
            "SELECT f.sequence FROM (\
             \n    SELECT MIN(b.sequence) AS sequence, b.ordering_key {keys}\
             \n  ) AS f\
             \n  WHERE CASE WHEN f.ordering_key IS NULL THEN true ELSE f.sequence = ({first}) END\
             \n  ORDER BY f.sequence LIMIT {heads}",
            keys = self.keys_in_window(window),
            first = head_of_key(self.names, "f.ordering_key"),
            heads = inline_number(self.request.scan.heads),
        )
    }

    /// Returns the condition for the request's [`Narrowing`], if any. The topic list is padded to
    /// limit the number of distinct statements. `prefix` is the table alias followed by a dot.
    fn and_narrowing(&self, prefix: &str) -> Fragment {
        let (template, topics) = match &self.request.filter.narrowing {
            Narrowing::Only(topics) => (" AND {topic} IN ({topics})", topics),
            Narrowing::Without(topics) if topics.is_empty() => return Fragment::default(),
            Narrowing::Without(topics) => (" AND {topic} NOT IN ({topics})", topics),
        };
        let topic = unindexed_topic(self.names.backend, prefix);
        sql!(template, topic, topics = padded(topics))
    }

    /// Returns the condition that the row `alias` is pending, not leased and matches the filter. It
    /// ignores the due time and the other events of the key.
    ///
    /// The condition repeats the predicate of the partial index literally, so that the planner can
    /// use that index.
    fn eligible(&self, alias: &str) -> Fragment {
        let prefix = format!("{alias}.");
        let of = Fragment::text(alias);
        let except = self
            .request
            .filter
            .except
            .map_or_else(Fragment::default, |except| {
                sql!(" AND {of}.sequence <> {except}", of, except)
            });
        let mut matches = table_sql!(
            self.names,
            "({of}.lease_until IS NULL OR {of}.lease_until < {now}){topics}{narrowed}{except}",
            of,
            topics = and_topics(self.names.backend, &prefix, &self.request.filter.topics),
            narrowed = self.and_narrowing(&prefix),
            except,
        );
        if self.names.backend == DbBackend::Postgres {
            // If the statistics made a match look rare, the estimated cost would grow with the
            // queue, and the claim would be JIT-compiled. Unlike `unindexed`, this is never null,
            // which a lane's `bool_and` would skip.
            matches = sql!("CASE WHEN {matches} THEN true ELSE false END", matches);
        }
        sql!(
            "{of}.published_at IS NULL AND {of}.dead_lettered_at IS NULL\n    AND {matches}",
            of,
            matches,
        )
    }

    /// Returns the condition that the row `alias` can be claimed together with the earlier events
    /// of its key. A parked event qualifies, because it waits only for those events.
    pub(super) fn claimable(&self, alias: &str) -> Fragment {
        table_sql!(
            self.names,
            "{eligible}\
             \n    AND ({of}.next_attempt_at IS NULL OR {of}.next_attempt_at <= {now} OR {of}.next_attempt_at = {parked})",
            eligible = self.eligible(alias),
            of = Fragment::text(alias),
        )
    }

    /// Returns the condition that no earlier event blocks the row `o`.
    pub(super) fn is_head(&self) -> Fragment {
        let is_head = match self.names.backend {
            // Scan backwards, so that a blocked event finds its predecessor immediately. A forward
            // scan would pass every event of the key that was delivered since the last vacuum.
            DbBackend::Postgres => table_sql!(
                self.names,
                "(\
                 \n      SELECT e.sequence FROM {table} AS e{in_lane}\
                 \n      WHERE {e_scope}(e.ordering_key, e.sequence) < (o.ordering_key, o.sequence) AND e.ordering_key >= o.ordering_key AND {e_holds_key}\
                 \n      ORDER BY e.ordering_key DESC, e.sequence DESC LIMIT 1) IS NULL",
            ),
            _ => sql!(
                "o.sequence = ({first})",
                first = head_of_key(self.names, "o.ordering_key"),
            ),
        };
        sql!("(o.ordering_key IS NULL OR {is_head})", is_head)
    }

    /// Returns the clauses from `FROM` to `LIMIT` that select the heads `o` of one range, in order.
    /// The caller adds the select list and the locking clause.
    pub(super) fn heads(&self, due: DueRange, is_head: &Fragment) -> Fragment {
        let from = match due {
            DueRange::Immediate => self.and_lower_bound(),
            DueRange::Scheduled => Fragment::default(),
        };
        table_sql!(
            self.names,
            "FROM {table} AS o{hint}\
             \n  WHERE {o_scope}{eligible}\
             \n    AND {due}{from}\
             \n    AND {is_head}\
             \n  ORDER BY {order} LIMIT {limit}",
            hint = self.hint,
            eligible = self.eligible("o"),
            due = due.condition(self.names),
            from,
            order = due.order(self.names.backend),
            // If PostgreSQL estimated that few rows match, it would read and sort the whole range
            // instead of stopping at the limit.
            is_head = unindexed(self.names.backend, is_head),
            limit = inline_number(self.request.scan.heads),
        )
    }

    /// Like [`heads`](Self::heads), but for heads without a due time that were already found.
    /// `is_listed` is the condition that identifies them.
    pub(super) fn listed_heads(&self, is_listed: &Fragment) -> Fragment {
        let is_eligible = sql!(
            "{eligible} AND o.next_attempt_at IS NULL",
            eligible = self.eligible("o")
        );
        table_sql!(
            self.names,
            "FROM {table} AS o{by_primary}\n  WHERE {o_scope}{is_listed} AND {is_eligible}",
            is_listed,
            is_eligible = unindexed(self.names.backend, &is_eligible),
        )
    }

    /// Like [`heads`](Self::heads), but for the stragglers below the floor, if there are any.
    pub(super) fn straggling_heads(&self) -> Option<Fragment> {
        let names = self.names;
        if names.stragglers().is_empty() {
            return None;
        }
        let is_listed = sql!(
            "{is_straggler} AND {is_head}",
            is_straggler = in_batch(names.backend, "o.sequence", names.stragglers()),
            is_head = unindexed(names.backend, &self.is_head()),
        );
        Some(self.listed_heads(&is_listed))
    }

    /// Returns the select list from which [`Claimed`](super::Claimed) is decoded.
    ///
    /// A claim on an outbox also reports whether it has subscriptions. A relay thus needs no
    /// further query to rule them out, and never relies on an outdated answer.
    pub(super) fn claimed_columns(&self) -> Fragment {
        let names = self.names;
        let (has_subscriptions, of_subscription) = match &names.subscription {
            None => (subscription_marker(names), Fragment::default()),
            Some(subscription) => (
                inline_number(0),
                sql!(
                    ",\n  {columns}",
                    columns = claim_columns(names, subscription)
                ),
            ),
        };
        table_sql!(
            names,
            "{columns}, {now} AS hare_claimed_at,\n  {has_subscriptions} AS hare_has_subscriptions{of_subscription}",
            columns = names.columns_with_small_payload(self.request.max_payload_bytes),
            has_subscriptions,
            of_subscription,
        )
    }

    /// Returns the `SET` list that leases a row. If `may_be_parked` is true, it also unparks the
    /// row.
    pub(super) fn lease(&self, may_be_parked: bool) -> Fragment {
        let names = self.names;
        let request = self.request;
        let unparked = if may_be_parked {
            ",\n  next_attempt_at = NULLIF(next_attempt_at, {parked})"
        } else {
            ""
        };
        sql!(
            "lease_token = {token}, lease_until = {until}, leased_by = {name},\
             \n  claims = CASE WHEN claims < {max_claims} THEN claims + 1 ELSE claims END{unparked}",
            token = request.lease.token,
            until = names.after(Some(request.lease.duration)),
            name = request.lease.holder,
            max_claims = request.lease.max_claims,
            unparked = table_sql!(names, unparked),
        )
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use std::time::Duration;

    use uuid::Uuid;

    use crate::event::topics::TopicFilter;
    use crate::outbox;
    use crate::store::claim::{ClaimFilter, NewLease, Scan};

    pub(in crate::store::claim) fn request() -> ClaimRequest {
        ClaimRequest {
            filter: ClaimFilter {
                topics: TopicFilter::of_patterns(&["shop.order.created"], &["shop.test.*"]),
                narrowing: Narrowing::Without(Vec::new()),
                except: None,
            },
            scan: Scan {
                limit: 100,
                heads: 50,
                lane_length: 25,
                lane_priority: 5,
                ..Scan::single_event()
            },
            lease: NewLease {
                token: Uuid::nil(),
                duration: Duration::from_secs(60),
                holder: "host:1:a".to_owned(),
                max_claims: 3,
            },
            max_payload_bytes: 1_000,
        }
    }

    #[test]
    fn narrowing_adds_one_condition_to_every_row_check() {
        let topics = ["a", "b", "c"].map(str::to_owned).to_vec();
        let with = |narrowing| {
            let mut request = request();
            request.filter.narrowing = narrowing;
            request
        };
        let only = with(Narrowing::Only(topics.clone()));
        let without = with(Narrowing::Without(topics));
        let plain = request();
        let conditions = |backend, request| {
            let names = TableNames::of::<outbox::Entity>(backend);
            let parts = Parts::new(&names, request);
            [parts.eligible("o"), parts.claimable("o")]
                .map(|condition| condition.into_statement(backend).sql)
        };
        for (backend, topic) in [
            (DbBackend::Postgres, "o.topic"),
            (DbBackend::MySql, "CONCAT(o.topic)"),
            (DbBackend::Sqlite, "+o.topic"),
        ] {
            for (request, operator) in [(&only, "IN"), (&without, "NOT IN")] {
                let condition = format!(" AND {topic} {operator} (");
                for (narrowed, plain) in conditions(backend, request)
                    .iter()
                    .zip(conditions(backend, &plain))
                {
                    assert_eq!(narrowed.matches(&condition).count(), 1, "{narrowed}");
                    assert!(!plain.contains(&condition), "{plain}");
                }
            }
        }
    }
}
