//! Claiming: which events a relay may deliver next, and the lease that says so.
//!
//! A *head* is a claimable event (unpublished, not dead, due, not leased, of a served topic) before which its ordering key
//! holds nothing unpublished; a keyless event is always one. A claim takes heads in sequence order and, behind each keyed
//! head, the claimable events of the same key up to the first that is not: a *lane*. The first few of each lane go
//! [together](Request::together), so that not every key with many events is under way at once: what else is pending can then be claimed.
//!
//! Invariant: whoever delivers an event of a key has, in the same claim, every earlier event of the key that was not published
//! when the claim looked. So every relay delivers a key in order, starting where the published events end, and the first
//! deliveries of a key are in order whatever relays do to each other.
//!
//! Why it holds while other relays claim, settle and renew:
//! * That everything before a head is published is read from committed data, and publication is final: it cannot become
//!   untrue later. (An exception that its policy wants: a dead letter that released its key, retried by hand.)
//! * The claim's view of the table may be older than a lease. So each row is locked and looked at again, as it is now, before
//!   it is taken: PostgreSQL does so for `FOR NO KEY UPDATE` in READ COMMITTED, InnoDB's locking reads always read the newest
//!   version, SQLite has one writer. A row that is locked elsewhere or no longer claimable is left out, never waited for.
//! * A row left out in the middle of a lane leaves a gap in the lane's positions, which count what the view held. Who
//!   claimed must give back what lies behind a gap ([`Row::position`]); `relay::lane` does.
//! * Locking heads first, within the limit, is for throughput only: relays that claim at once share out the queue.
//!
//! A claim waits for no lock, so it is part of no deadlock.
//!
//! What it costs goes by what it takes, not by what the table holds. Its heads come from two ranges of one index: events without a due
//! time, and those whose time has come; what waits, or is [parked](super::waiting) behind its key, stands beyond both. Shapes that a
//! planner could turn into a scan of the whole backlog are avoided: the first event of a key is a scalar subquery with `LIMIT 1`
//! (one probe of the lane index), a lane a lateral query with a limit, and rows are found by an array of sequences.

mod mysql;
mod postgres;
mod sqlite;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbBackend, DbErr, QueryResult};
use uuid::Uuid;

use super::clock::{Clock, span};
use super::run::Store;
use super::sql::{Fragment, fixed, no_primary, of_found, padded, sql};
use super::table::TableNames;
use super::topics::and_topics;
use super::waiting::{Due, first_of_key, parked};
use crate::error::{Error, said_by};
use crate::event::OutboxEvent;
use crate::event::topics::TopicFilter;

/// What is to be claimed, and for whom.
#[derive(Debug, Clone)]
pub(crate) struct Request {
    /// The most events.
    pub(crate) limit: usize,
    /// The most heads. Their lanes are looked at, so fewer than `limit` cost less where they have enough events.
    pub(crate) heads: usize,
    /// The most events of one ordering key.
    pub(crate) lane_length: usize,
    /// How many events of a key are taken in the place of its head, though others may have come before them.
    pub(crate) together: usize,
    /// The topics served.
    pub(crate) topics: TopicFilter,
    /// Which of these may be claimed now.
    pub(crate) narrowing: Narrowing,
    /// An event that is left out, though it still holds back its key.
    pub(crate) except: Option<i64>,
    pub(crate) lease: Duration,
    /// Who claims, for people who look at the table.
    pub(crate) name: String,
    /// New for each claim: what failures, releases and renewals must show.
    pub(crate) token: Uuid,
    /// From which sequence on events without a due time are looked for. Those of one key are found in order all the same.
    pub(crate) from: i64,
    /// Among how many of these it looks for heads; `None`: among all.
    pub(crate) window: Option<usize>,
    /// Up to which number this claim is counted among an event's claims without an outcome.
    pub(crate) most_claims: i32,
}

/// Topics that one claim keeps to or leaves out, of those served. An event that is left out still holds back its key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Narrowing {
    Only(Vec<String>),
    Without(Vec<String>),
}

/// What a claim took, in sequence order.
#[derive(Debug)]
pub(crate) struct Claimed<E = QueryResult> {
    pub(crate) rows: Vec<Row<E>>,
    /// How many heads it has found, also those that it left; `None` if that is not known.
    pub(crate) heads: Option<usize>,
    /// Up to where it has looked among the events without a due time. `None`: to their end, or that is not known.
    pub(crate) reached: Option<i64>,
}

impl Claimed {
    /// What one took that did not look.
    pub(crate) fn none() -> Self {
        Self {
            rows: Vec::new(),
            heads: None,
            reached: None,
        }
    }
}

/// One claimed event, as the database gave it until it is [read](Row::read).
#[derive(Debug)]
pub(crate) struct Row<E = QueryResult> {
    pub(crate) sequence: i64,
    pub(crate) ordering_key: Option<String>,
    /// Its place in its lane, from 1. Where one is missing, the lane ends before the gap.
    pub(crate) position: i64,
    /// When it was claimed, by the database's clock.
    pub(crate) claimed_at: DateTimeUtc,
    pub(crate) event: E,
}

/// A row that cannot be read as an event: a column holds what its type does not allow, or panics over.
#[derive(Debug)]
pub(crate) struct Unreadable {
    pub(crate) id: Option<Uuid>,
    pub(crate) topic: String,
    pub(crate) ordering_key: Option<String>,
    /// How long before the claim it was written.
    pub(crate) age: Option<Duration>,
    pub(crate) attempts: i32,
    pub(crate) max_attempts: Option<i32>,
    pub(crate) source: DbErr,
}

impl Store {
    /// Claims up to `limit` events. Touches only rows that it locked and found claimable; see the module for what guards them.
    ///
    /// # Cancel safety
    /// Dropped half-way, it leaves the table as it was, or leases that nobody renews.
    pub(crate) async fn claim(&self, request: &Request) -> Result<Claimed, Error> {
        const DURING: &str = "claiming events";
        let (names, clock) = (&self.names, &self.clock);
        let claimed = match names.backend {
            DbBackend::Postgres => {
                let statement = postgres::statement(names, clock, request);
                postgres::read(self.rows(DURING, statement).await?)
            }
            DbBackend::MySql => {
                let (names, clock, request) = (names.clone(), clock.clone(), request.clone());
                let claimed = self.in_transaction(DURING, move |transaction| {
                    Box::pin(async move { mysql::in_steps(transaction, &names, &clock, &request).await })
                });
                Ok(claimed.await?)
            }
            _ => {
                let statement = sqlite::statement(names, clock, request);
                sqlite::read(self.rows(DURING, statement).await?, request)
            }
        };
        let mut claimed = claimed.map_err(|error| Error::database(DURING, error))?;
        claimed.rows.sort_unstable_by_key(|row| row.sequence);
        Ok(claimed)
    }
}

/// Up to where a claim has looked among the events without a due time, if it found all its heads there.
fn reached<'h>(heads: impl Iterator<Item = &'h QueryResult>, limit: usize) -> Option<i64> {
    let sequence_if_always_due = |head: &QueryResult| {
        let due = head.try_get::<Option<DateTimeUtc>>("", "next_attempt_at");
        due.ok()?.is_none().then(|| head.try_get("", "sequence").ok())?
    };
    let sequences: Vec<i64> = heads.map(sequence_if_always_due).collect::<Option<_>>()?;
    sequences
        .iter()
        .max()
        .copied()
        .filter(|_| sequences.len() >= limit)
}

impl Row {
    fn new(event: QueryResult, position: i64) -> Result<Self, DbErr> {
        Ok(Self {
            sequence: event.try_get("", "sequence")?,
            ordering_key: event.try_get("", "ordering_key")?,
            position,
            claimed_at: event.try_get("", "hare_claimed_at")?,
            event,
        })
    }

    /// Reads all columns. That takes a third of the time of a claim, so a relay has the next claim under way meanwhile.
    pub(crate) fn read<M: OutboxEvent>(self) -> Row<Result<M, Unreadable>> {
        let row = &self.event;
        let event = caught(|| M::from_query_result(row, "")).map_err(|source| Unreadable {
            id: row.try_get("", "id").ok(),
            topic: row.try_get("", "topic").unwrap_or_default(),
            ordering_key: self.ordering_key.clone(),
            age: caught(|| row.try_get::<DateTimeUtc>("", "created_at"))
                .ok()
                .map(|created_at| (self.claimed_at - created_at).to_std().unwrap_or_default()),
            attempts: row.try_get("", "attempts").unwrap_or_default(),
            max_attempts: row.try_get("", "max_attempts").unwrap_or_default(),
            source,
        });
        Row {
            sequence: self.sequence,
            ordering_key: self.ordering_key,
            position: self.position,
            claimed_at: self.claimed_at,
            event,
        }
    }
}

/// Reads what may panic: sqlx does over PostgreSQL's infinite times, and a column's own type over whatever it does not expect.
fn caught<T>(read: impl FnOnce() -> Result<T, DbErr>) -> Result<T, DbErr> {
    catch_unwind(AssertUnwindSafe(read))
        .unwrap_or_else(|panic| Err(DbErr::Type(format!("a column panicked: {}", said_by(&*panic)))))
}

/// The parts that the statements have in common.
struct Parts<'a> {
    names: &'a TableNames,
    now: Fragment,
    topics: &'a TopicFilter,
    narrowing: &'a Narrowing,
    except: Option<i64>,
    from: i64,
    /// Where the window ends, if there is one.
    until: Fragment,
    /// How heads are read, on MySQL.
    hint: Fragment,
}

impl<'a> Parts<'a> {
    fn new(names: &'a TableNames, clock: &Clock, request: &'a Request) -> Self {
        Self {
            names,
            now: clock.now(names.backend),
            topics: &request.topics,
            narrowing: &request.narrowing,
            except: request.except,
            from: request.from,
            until: Fragment::default(),
            hint: no_primary(names.backend),
        }
    }

    /// The next `window` events without a due time that may be taken if their keys let them, in order.
    fn beginning(&self, window: usize) -> Fragment {
        sql!(
            "SELECT o.sequence, o.ordering_key FROM {table} AS o{hint}\
             \n  WHERE {open}\
             \n    AND {due}{from}\
             \n  ORDER BY {order} LIMIT {window}",
            table = self.names.table,
            hint = self.hint,
            open = self.open("o"),
            due = Due::Always.condition(self.names.backend, &self.now),
            from = self.further_on(),
            order = Due::Always.order(self.names.backend),
            window = fixed(window),
        )
    }

    /// The condition of a claim that does not begin at the beginning. Elsewhere it says nothing, so that PostgreSQL can plan it once.
    fn further_on(&self) -> Fragment {
        match self.from {
            0 => Fragment::default(),
            from => sql!(" AND o.sequence >= {from}", from = Fragment::value(from)),
        }
    }

    /// Ends the window with this sequence; null if there is nothing in it.
    fn end_with(&mut self, last: &Fragment) {
        self.until = sql!(" AND o.sequence <= {last}", last);
    }

    /// The condition that a claim's narrowing adds, if any. Padded to few lengths.
    fn narrowed(&self, of: &Fragment) -> Fragment {
        let (operator, topics) = match self.narrowing {
            Narrowing::Only(topics) => ("IN", topics),
            Narrowing::Without(topics) if topics.is_empty() => return Fragment::default(),
            Narrowing::Without(topics) => ("NOT IN", topics),
        };
        // In a form that no index fits, see `claimable`.
        let topic = match self.names.backend {
            DbBackend::MySql => "CONCAT({of}.topic)",
            DbBackend::Sqlite => "+{of}.topic",
            _ => "{of}.topic",
        };
        sql!(
            " AND {topic} {operator} ({topics})",
            topic = sql!(topic, of),
            operator = Fragment::text(operator),
            topics = padded(topics),
        )
    }

    /// Whether the row `of` may be taken, if its time has come and whatever else its key holds. Says itself that it is unpublished, in
    /// the words of the partial index.
    fn open(&self, of: &str) -> Fragment {
        let topics = and_topics(self.names.backend, &format!("{of}."), self.topics);
        let of = Fragment::text(of);
        let except = self.except.map_or_else(Fragment::default, |except| {
            let except = Fragment::value(except);
            sql!(" AND {of}.sequence <> {except}", of, except)
        });
        sql!(
            "{of}.published_at IS NULL AND {of}.dead_lettered_at IS NULL\
             \n    AND ({of}.lease_until IS NULL OR {of}.lease_until < {now}){topics}{narrowed}{except}",
            of,
            now = self.now,
            topics,
            narrowed = self.narrowed(&of),
            except,
        )
    }

    /// Whether the row `of` may be taken with all that stands before it in its key. What was parked only waits for that.
    fn claimable(&self, of: &str) -> Fragment {
        sql!(
            "{open}\
             \n    AND ({of}.next_attempt_at IS NULL OR {of}.next_attempt_at <= {now} OR {of}.next_attempt_at = {parked})",
            open = self.open(of),
            of = Fragment::text(of),
            now = self.now,
            parked = parked(self.names.backend),
        )
    }

    /// The heads of one range, in order, within the limit; to be followed by how they are locked.
    fn heads(&self, due: Due, limit: usize) -> Fragment {
        let from = match due {
            Due::Always => Fragment::joined("", [self.further_on(), self.until.clone()]),
            Due::ByNow => Fragment::default(),
        };
        let is_first = sql!(
            "(o.ordering_key IS NULL OR o.sequence = ({first}))",
            first = first_of_key(self.names, "o.ordering_key"),
        );
        Fragment::fill(
            "SELECT o.sequence, o.ordering_key, o.next_attempt_at\
             \n  FROM {table} AS o{hint}\
             \n  WHERE {open}\
             \n    AND {due}{from}\
             \n    AND {is_first}\
             \n  ORDER BY {order} LIMIT {limit}",
            &[
                ("table", &self.names.table),
                ("hint", &self.hint),
                ("open", &self.open("o")),
                ("due", &due.condition(self.names.backend, &self.now)),
                ("from", &from),
                ("order", &due.order(self.names.backend)),
                // Not taken for rare, or PostgreSQL would read and sort the whole range instead of its beginning.
                ("is_first", &of_found(self.names.backend, &is_first)),
                ("limit", &fixed(limit)),
            ],
        )
    }
}

/// What a claim writes.
fn lease(backend: DbBackend, clock: &Clock, request: &Request) -> Fragment {
    sql!(
        "lease_token = {token}, lease_until = {until}, leased_by = {name},\
         \n  claims = CASE WHEN claims < {most} THEN claims + 1 ELSE claims END,\
         \n  next_attempt_at = CASE WHEN next_attempt_at = {parked} THEN NULL ELSE next_attempt_at END",
        token = Fragment::value(request.token),
        until = clock.after(backend, &Fragment::value(span(backend, request.lease))),
        name = Fragment::value(request.name.as_str()),
        most = Fragment::value(request.most_claims),
        parked = parked(backend),
    )
}

#[cfg(test)]
mod tests {
    use sea_orm::Statement;

    use super::*;
    use crate::outbox;
    use crate::outbox::topics::TopicPattern;

    pub(super) fn request() -> Request {
        Request {
            limit: 100,
            heads: 50,
            lane_length: 25,
            together: 5,
            topics: TopicFilter {
                included: Some(vec![TopicPattern::Name("shop.order.created".to_owned())]),
                excluded: vec![TopicPattern::Prefix("shop.test.".to_owned())],
            },
            narrowing: Narrowing::Without(Vec::new()),
            except: None,
            lease: Duration::from_secs(60),
            name: "host:1:a".to_owned(),
            token: Uuid::nil(),
            from: 0,
            window: None,
            most_claims: 3,
        }
    }

    /// A claim of the whole queue, and one that looks at the beginning only.
    pub(super) fn requests() -> [Request; 2] {
        let at_the_beginning = Request {
            window: Some(200),
            ..request()
        };
        [request(), at_the_beginning]
    }

    pub(super) fn every_claim(
        backend: DbBackend,
        statement: fn(&TableNames, &Clock, &Request) -> Statement,
    ) -> String {
        let names = TableNames::of::<outbox::Entity>(backend);
        requests()
            .map(|request| statement(&names, &Clock::default(), &request).sql)
            .join("\n\n-- at the beginning\n")
    }

    #[test]
    fn a_narrowing_is_one_more_condition_wherever_a_row_is_looked_at() {
        let topics = ["a", "b", "c"].map(str::to_owned).to_vec();
        let with = |narrowing| Request {
            narrowing,
            ..request()
        };
        let (only, without) = (
            with(Narrowing::Only(topics.clone())),
            with(Narrowing::Without(topics)),
        );
        let (clock, plain) = (Clock::default(), request());
        let looked_at = |backend, request| {
            let names = TableNames::of::<outbox::Entity>(backend);
            let parts = Parts::new(&names, &clock, request);
            [parts.open("o"), parts.claimable("o")].map(|condition| condition.into_statement(backend).sql)
        };
        for (backend, topic) in [
            (DbBackend::Postgres, "o.topic"),
            (DbBackend::MySql, "CONCAT(o.topic)"),
            (DbBackend::Sqlite, "+o.topic"),
        ] {
            for (request, operator) in [(&only, "IN"), (&without, "NOT IN")] {
                let condition = format!(" AND {topic} {operator} (");
                for (narrowed, plain) in looked_at(backend, request).iter().zip(looked_at(backend, &plain)) {
                    assert_eq!(narrowed.matches(&condition).count(), 1, "{narrowed}");
                    assert!(!plain.contains(&condition), "{plain}");
                }
            }
        }
    }
}
