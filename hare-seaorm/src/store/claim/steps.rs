//! The multi-statement claim for MariaDB, MySQL and SQLite. These databases have no lateral
//! queries, or none that can read an index range.
//!
//! The claim finds heads, reads their lanes, leases the events that fit into the batch, and reads
//! the leased rows.
//!
//! On MariaDB and MySQL, the steps run in a transaction that locks and rechecks the heads and their
//! followers. On SQLite, a transaction would block all writers, even while a delivery blocks the
//! relay's thread. Instead, one statement leases either all of the events or, if any is no longer
//! claimable, none. In that case the claim starts over.

use std::collections::HashSet;

use sea_orm::{ConnectionTrait, DbBackend, DbErr, FromQueryResult, Statement};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};

use super::DURING;
use super::claimed::Claimed;
use super::parts::Parts;
use super::request::ClaimRequest;
use crate::connection::Conn;
use crate::store::queue::waiting::DueRange;
use crate::store::run::indexes::find_indexes;
use crate::store::run::{all, model, sequence, with_label};
use crate::store::sql::table::TableNames;
use crate::store::sql::{
    Fragment, in_sequences, inline_number, max_list_len, number, padded, selective, sql, statement,
    table_sql, unindexed,
};

/// The maximum number of tries for a claim on SQLite. A try fails if another relay has claimed one
/// of its events first.
const MAX_TRIES: usize = 100;

/// The maximum number of events that one statement of [`find_heads_in_pages`] reads.
const MAX_PAGE_SIZE: usize = 2_048;

pub(super) async fn claim(
    db: &Conn<'_>,
    names: &TableNames,
    request: &ClaimRequest,
) -> Result<Claimed, DbErr> {
    let names = &find_indexes(db, names).await?;
    let mut parts = Parts::new(names, request);
    if names.backend == DbBackend::MySql && (request.scan.from > 0 || searches_in_pages(&parts)) {
        parts.hint = names.force_pending_index();
    }
    for _ in 0..MAX_TRIES {
        if let Some(claimed) = try_claim(db, &parts).await? {
            return Ok(claimed);
        }
    }
    Ok(Claimed::default())
}

/// Runs the steps once. Returns `None` on SQLite if a selected event changed before it was leased.
async fn try_claim(db: &Conn<'_>, parts: &Parts<'_>) -> Result<Option<Claimed>, DbErr> {
    let names = parts.names;
    let request = parts.request;
    let is_mysql = names.backend == DbBackend::MySql;
    let mut heads = first_heads(db, parts).await?;
    heads.sort_unstable_by_key(|head| head.sequence);
    let mut chosen = choose(db, parts, &heads).await?;
    chosen.sort_unstable_by_key(|event| event.sequence);
    if is_mysql {
        let followers = chosen.iter().filter(|event| event.sequence != event.head);
        let followers: Vec<i64> = followers.map(|event| event.sequence).collect();
        let mut locked = HashSet::new();
        for chunk in followers.chunks(max_list_len(names.backend)) {
            locked.extend(all(db, lock_followers(parts, chunk), sequence).await?);
        }
        truncate_lanes(&mut chosen, |event| {
            event.sequence == event.head || locked.contains(&event.sequence)
        });
    }

    // SQLite rewrites the index entries of every assigned column, even if its value is unchanged,
    // so unpark only if necessary. On MySQL, an event may have been parked since it was read.
    let may_be_parked = is_mysql || chosen.iter().any(|event| event.is_parked);
    let sequences: Vec<i64> = chosen.iter().map(|event| event.sequence).collect();
    let mut events = Vec::with_capacity(sequences.len());
    let chunk_size = if is_mysql {
        max_list_len(names.backend)
    } else {
        usize::MAX
    };
    for chunk in sequences.chunks(chunk_size) {
        let leased = db.execute_raw(lease(parts, chunk, may_be_parked)).await?;
        if !is_mysql && leased.rows_affected() == 0 {
            return Ok(None);
        }
        events.extend(db.query_all_raw(read_leased(parts, chunk)).await?);
    }
    let hit_limit =
        heads.len() >= request.scan.heads && heads.iter().all(|head| !head.has_due_time);
    let scanned_to = heads.last().filter(|_| hit_limit).map(|head| head.sequence);
    Claimed::new(events, heads.len(), scanned_to).map(Some)
}

/// Finds the heads that the claim starts from and, on MySQL, locks them.
async fn first_heads(db: &Conn<'_>, parts: &Parts<'_>) -> Result<Vec<Head>, DbErr> {
    let scan = &parts.request.scan;
    let lock = |query| query_small_rows(db, DURING, "sequence, has_due_time, lane", query);
    if let Some(window) = scan.window {
        let found = all(db, find_heads(parts, window), sequence).await?;
        return lock(lock_heads(parts, Some(&found))).await;
    }
    if !searches_in_pages(parts) {
        return lock(lock_heads(parts, None)).await;
    }
    let found = find_heads_in_pages(db, parts).await?;
    let heads = lock(lock_heads(parts, Some(&found))).await?;
    if heads.len() < scan.heads && found.len() == scan.heads {
        // Another session has taken some of these heads, and more may follow them. Only a locking
        // search can skip locked rows.
        return lock(lock_heads(&parts.starting_at(found[0]), None)).await;
    }
    Ok(heads)
}

/// Returns whether the claim uses [`find_heads_in_pages`].
///
/// The search in [`lock_heads`] probes the lane index for every blocked event that it passes. On
/// MySQL, a probe costs ten times as much as reading the event, and is
/// [repeated for each row](https://dev.mysql.com/doc/refman/8.4/en/explain-output.html#explain_select_type)
/// even if the key is the same. Tested in `tests/relay/cost.rs`.
fn searches_in_pages(parts: &Parts<'_>) -> bool {
    let scan = &parts.request.scan;
    parts.names.backend == DbBackend::MySql && scan.is_obstructed && scan.window.is_none()
}

/// Returns the sequences of the first heads without a due time, in order. It reads the queue in
/// pages, and probes the lane index once per key and page. Takes no locks.
async fn find_heads_in_pages(db: &Conn<'_>, parts: &Parts<'_>) -> Result<Vec<i64>, DbErr> {
    let wanted = parts.request.scan.heads;
    // Start with a small page, because the claim may start behind the blocked events.
    let mut page_size = wanted.next_power_of_two().min(MAX_PAGE_SIZE);
    let mut query = read_page(parts, page_size);
    let mut heads = Vec::new();
    loop {
        let keys: Vec<KeyInPage> = all(db, query, model).await?;
        let found = keys.iter().filter(|key| key.is_head);
        heads.extend(found.map(|key| key.sequence).take(wanted - heads.len()));
        let events: i64 = keys.iter().map(|key| key.events).sum();
        let needs_next_page = heads.len() < wanted && usize::try_from(events) == Ok(page_size);
        let last = keys.iter().map(|key| key.last_sequence).max();
        let Some(last) = last.filter(|_| needs_next_page) else {
            return Ok(heads);
        };
        page_size = MAX_PAGE_SIZE.min(2 * page_size);
        query = read_page(&parts.starting_at(last + 1), page_size);
    }
}

/// Runs a query with a few small `columns`, which must list the fields of `T` in order.
///
/// On SQLite, the rows are aggregated into one JSON text, because the driver takes longer to pass a
/// row between threads than the database takes to find it.
async fn query_small_rows<T: FromQueryResult + DeserializeOwned>(
    db: &Conn<'_>,
    during: &'static str,
    columns: &str,
    mut query: Statement,
) -> Result<Vec<T>, DbErr> {
    if query.db_backend == DbBackend::MySql {
        return all(db, with_label(during, query), model).await;
    }
    query.sql = format!(
        "SELECT json_group_array(json_array({columns})) FROM ({})",
        query.sql
    );
    let text = all(db, with_label(during, query), |row| {
        row.try_get_by_index::<String>(0)
    })
    .await?;
    serde_json::from_str(&text.concat()).map_err(|error| DbErr::Json(error.to_string()))
}

/// Deserializes a SQLite boolean, which is an integer.
fn bool_from_int<'de, D: Deserializer<'de>>(number: D) -> Result<bool, D::Error> {
    Ok(u8::deserialize(number)? != 0)
}

#[derive(FromQueryResult, Deserialize)]
struct Head {
    sequence: i64,
    #[serde(deserialize_with = "bool_from_int")]
    has_due_time: bool,
    /// The head's ordering key, if the head has followers.
    lane: Option<String>,
}

/// The events of one ordering key in a page of the queue, or one event without a key.
#[derive(FromQueryResult)]
struct KeyInPage {
    /// The sequence of the first of these events.
    sequence: i64,
    last_sequence: i64,
    events: i64,
    /// Whether the first event is a head. The others cannot be.
    is_head: bool,
}

/// An event of a lane. The derived ordering is the order in which events fill the batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, FromQueryResult, Deserialize)]
struct Candidate {
    /// The event's position in the queue: its head's sequence if it has lane priority, and
    /// otherwise its own.
    place: i64,
    sequence: i64,
    head: i64,
    #[serde(deserialize_with = "bool_from_int")]
    is_claimable: bool,
    #[serde(deserialize_with = "bool_from_int")]
    is_parked: bool,
}

impl Candidate {
    fn head(sequence: i64) -> Self {
        Self {
            place: sequence,
            sequence,
            head: sequence,
            is_claimable: true,
            is_parked: false,
        }
    }
}

/// Truncates each lane before its first event that fails `can_claim`. The events of each lane must
/// be in sequence order.
fn truncate_lanes(events: &mut Vec<Candidate>, can_claim: impl Fn(&Candidate) -> bool) {
    let mut ended = HashSet::new();
    events.retain(|event| {
        if !can_claim(event) {
            ended.insert(event.head);
        }
        !ended.contains(&event.head)
    });
}

/// Selects the events of the batch from the lanes of `heads`, up to the limit. `heads` must be in
/// sequence order.
async fn choose(db: &Conn<'_>, parts: &Parts<'_>, heads: &[Head]) -> Result<Vec<Candidate>, DbErr> {
    let request = parts.request;
    let mut chosen: Vec<Candidate> = heads
        .iter()
        .map(|head| Candidate::head(head.sequence))
        .collect();
    let lanes: Vec<(i64, &str)> = heads
        .iter()
        .filter_map(|head| Some((head.sequence, head.lane.as_deref()?)))
        .collect();
    // Read no more lanes per statement than could fill the batch.
    let chunk_size = request
        .scan
        .limit
        .div_ceil(request.scan.lane_priority)
        .min(lanes_per_statement(parts));
    for lanes in lanes.chunks(chunk_size) {
        // Skip the lanes that start after the end of a full batch.
        let end = chosen
            .get(request.scan.limit - 1)
            .map_or(i64::MAX, |last| last.place);
        let lanes = &lanes[..lanes.partition_point(|(head, _)| *head < end)];
        if lanes.is_empty() {
            break;
        }
        let columns = "place, sequence, head, is_claimable, is_parked";
        let mut followers: Vec<Candidate> = query_small_rows(
            db,
            "reading events by key",
            columns,
            read_lanes(parts, lanes),
        )
        .await?;
        followers.sort_unstable_by_key(|event| (event.head, event.sequence));
        truncate_lanes(&mut followers, |event| event.is_claimable);
        for lane in followers.chunk_by_mut(|one, next| one.head == next.head) {
            for event in lane.iter_mut().take(request.scan.lane_priority - 1) {
                event.place = event.head;
            }
        }
        chosen.extend(followers);
        chosen.sort_unstable();
        chosen.truncate(request.scan.limit);
    }
    Ok(chosen)
}

/// Returns the number of lanes that one statement reads.
///
/// It is 64, or fewer if the filter lists many topics: each lane binds all of them, and SQLite
/// allows at most 32,766 bound values per statement. The result is a power of two, because
/// [`read_lanes`] pads the number of lanes to a power of two.
fn lanes_per_statement(parts: &Parts<'_>) -> usize {
    const MAX_LANES: usize = 64;
    const MAX_BOUND_VALUES: usize = 32_000;
    let values_per_lane = 3 + parts.claimable("e").parameters().len();
    1 << (MAX_BOUND_VALUES / values_per_lane)
        .clamp(1, MAX_LANES)
        .ilog2()
}

/// Combines queries with `UNION ALL`. Each query keeps its own order and limit.
fn union(backend: DbBackend, queries: impl IntoIterator<Item = Fragment>) -> Fragment {
    let template = match backend {
        DbBackend::MySql => "({query})",
        _ => "SELECT * FROM ({query})",
    };
    let queries = queries.into_iter().map(|query| sql!(template, query));
    Fragment::joined("\nUNION ALL\n", queries)
}

fn find_heads(parts: &Parts<'_>, window: usize) -> Statement {
    parts
        .heads_in_window(window)
        .into_statement(parts.names.backend)
}

/// Builds the query for the [`KeyInPage`]s of the next `size` events without a due time.
fn read_page(parts: &Parts<'_>, size: usize) -> Statement {
    statement!(
        parts.names,
        "SELECT o.sequence, o.last_sequence, o.events, {is_head} IS TRUE AS is_head\
         \nFROM (\
         \n    SELECT MIN(b.sequence) AS sequence, MAX(b.sequence) AS last_sequence, COUNT(*) AS events, b.ordering_key {keys}\
         \n) AS o ORDER BY o.sequence",
        is_head = parts.is_head(),
        keys = parts.keys_in_window(size),
    )
}

/// Builds the query that selects the first heads and, on MySQL, locks them. If `listed` is set, it
/// restricts the heads without a due time to those sequences.
fn lock_heads(parts: &Parts<'_>, listed: Option<&[i64]>) -> Statement {
    let backend = parts.names.backend;
    let is_head = parts.is_head();
    let ready = match listed {
        None => Some(parts.heads(DueRange::Immediate, &is_head)),
        Some([]) => None,
        Some(listed) => {
            // Recheck, because an earlier event of the key may have appeared since the search.
            let is_listed = in_sequences(backend, "o.sequence", listed);
            let is_head = unindexed(backend, &is_head);
            Some(parts.listed_heads(&sql!("{is_listed} AND {is_head}", is_listed, is_head)))
        }
    };
    let lock = match backend {
        DbBackend::MySql => " FOR UPDATE SKIP LOCKED",
        _ => "",
    };
    // The subqueries take no locks, so they read all committed rows and skip none.
    let lane = match parts.request.scan.lane_length {
        1 => Fragment::text("NULL"),
        _ => table_sql!(
            parts.names,
            "CASE WHEN o.ordering_key IS NOT NULL THEN (SELECT e.ordering_key {followers} LIMIT 1) END",
            followers = followers(
                parts,
                &Fragment::text("o.ordering_key"),
                &Fragment::text("o.sequence")
            ),
        ),
    };
    let scheduled = parts.heads(DueRange::Scheduled, &is_head);
    let ranges = [ready, Some(scheduled), parts.straggling_heads()];
    let heads = ranges.into_iter().flatten().map(|heads| {
        sql!(
            "SELECT o.sequence, o.next_attempt_at IS NOT NULL AS has_due_time,\n  {lane} AS lane\n  {heads}{lock}",
            lane,
            heads,
            lock = Fragment::text(lock),
        )
    });
    let heads = union(backend, heads);
    let limit = inline_number(parts.request.scan.heads);
    statement!(
        parts.names,
        "{heads}\nORDER BY 1 LIMIT {limit}",
        heads,
        limit
    )
}

/// Returns the `FROM` and `WHERE` clauses for the events `e` that hold `key` and come after `head`.
/// They are one range of the lane index.
fn followers(parts: &Parts<'_>, key: &Fragment, head: &Fragment) -> Fragment {
    table_sql!(
        parts.names,
        "FROM {table} AS e{in_lane}\n  WHERE {e_scope}{has_key} AND {is_after_head} AND {e_holds_key}",
        has_key = selective(parts.names.backend, &sql!("e.ordering_key = {key}", key)),
        // The unary `+` keeps SQLite from scanning the primary key from `head` onwards.
        is_after_head = sql!("+e.sequence > {head}", head),
    )
}

/// Builds the query that reads the followers of `heads` without locking them. It is padded with
/// empty lanes to limit the number of distinct statements.
fn read_lanes(parts: &Parts<'_>, heads: &[(i64, &str)]) -> Statement {
    let lanes = (0..heads.len().next_power_of_two()).map(|index| {
        let (head, key) = heads.get(index).copied().unzip();
        let head = Fragment::value(head.unwrap_or(0));
        table_sql!(
            parts.names,
            "SELECT e.sequence AS place, e.sequence, {head} AS head, ({claimable}) AS is_claimable,\
             \n  (e.next_attempt_at = {parked}) IS TRUE AS is_parked\
             \n  {followers}\
             \n  ORDER BY e.sequence LIMIT {limit}",
            head,
            claimable = parts.claimable("e"),
            followers = followers(parts, &Fragment::value(key.map(str::to_owned)), &head),
            limit = inline_number(parts.request.scan.lane_length - 1),
        )
    });
    union(parts.names.backend, lanes).into_statement(parts.names.backend)
}

/// Builds the query that locks the followers whose latest version is still claimable.
fn lock_followers(parts: &Parts<'_>, sequences: &[i64]) -> Statement {
    statement!(
        parts.names,
        "SELECT o.sequence FROM {table} AS o FORCE INDEX (PRIMARY)\
         \nWHERE {o_scope}o.sequence IN ({sequences}) AND {claimable}\
         \nFOR UPDATE SKIP LOCKED",
        sequences = padded(sequences),
        claimable = parts.claimable("o"),
    )
}

/// Builds the statement that leases events. On MySQL, the rows are already locked. On SQLite, the
/// statement leases them only if all are still claimable and, unless `may_be_parked` is true, none
/// has been parked.
fn lease(parts: &Parts<'_>, sequences: &[i64], may_be_parked: bool) -> Statement {
    let names = parts.names;
    let backend = names.backend;
    let is_listed = in_sequences(backend, "sequence", sequences);
    let mut is_unchanged = parts.claimable("o");
    if !may_be_parked {
        let is_not_parked = table_sql!(names, "o.next_attempt_at IS NOT {parked}");
        is_unchanged = Fragment::joined(" AND ", [is_unchanged, is_not_parked]);
    }
    let guard = match backend {
        DbBackend::MySql => Fragment::default(),
        _ => table_sql!(
            names,
            "\n  AND (SELECT COUNT(*) FROM {table} AS o WHERE {o_scope}{is_listed} AND {is_unchanged}) = {all}",
            is_listed,
            is_unchanged = unindexed(backend, &is_unchanged),
            all = number(sequences.len()),
        ),
    };
    statement!(
        names,
        "UPDATE {table}{by_primary} SET {lease}\nWHERE {scope}{is_listed}{guard}",
        lease = parts.lease(may_be_parked),
        is_listed,
        guard,
    )
}

fn read_leased(parts: &Parts<'_>, sequences: &[i64]) -> Statement {
    statement!(
        parts.names,
        "SELECT {columns}\nFROM {table} AS o{by_primary}{event_join}\nWHERE {o_scope}{is_listed}",
        columns = parts.claimed_columns(),
        is_listed = in_sequences(parts.names.backend, "o.sequence", sequences),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outbox;
    use crate::outbox::topics::{TopicFilter, TopicPattern};
    use crate::store::claim::parts::tests::request;
    use crate::store::sql::floor::Floor;
    use crate::store::sql::table::tests::{assert_indexes_are_used, example_names};

    fn searches(parts: &Parts<'_>) -> Vec<Statement> {
        vec![
            find_heads(parts, 200),
            lock_heads(parts, Some(&[1, 3])),
            lock_heads(parts, None),
            read_lanes(parts, &[(1, "a")]),
        ]
    }

    fn every_step(backend: DbBackend) -> String {
        let names = example_names(backend);
        let request = request();
        let parts = Parts::new(&names, &request);
        let mut steps = searches(&parts);
        if backend == DbBackend::MySql {
            let with_floor = names.with_floor(Floor::example());
            steps.extend([
                read_page(&parts.starting_at(7), 64),
                lock_followers(&parts, &[2, 3]),
                lock_heads(&Parts::new(&with_floor, &request), None),
            ]);
        }
        steps.extend([lease(&parts, &[1, 3], true), read_leased(&parts, &[1, 3])]);
        Vec::from_iter(steps.into_iter().map(|step| step.sql)).join("\n\n-- next step\n")
    }

    #[test]
    fn reviewed_sql_mysql() {
        insta::assert_snapshot!(every_step(DbBackend::MySql));
    }

    #[test]
    fn reviewed_sql_sqlite() {
        insta::assert_snapshot!(every_step(DbBackend::Sqlite));
    }

    #[test]
    fn every_statement_is_restricted_to_its_subscription() {
        crate::store::sql::table::tests::assert_scoped(|names| {
            let request = request();
            let parts = Parts::new(names, &request);
            let mut statements = searches(&parts);
            statements.extend([
                read_page(&parts, 64),
                lock_followers(&parts, &[1, 3]),
                lease(&parts, &[1, 3], false),
                read_leased(&parts, &[1, 3]),
            ]);
            statements
        });
    }

    #[tokio::test]
    async fn claims_use_indexes_despite_statistics_of_a_long_queue() {
        assert_indexes_are_used(|names| searches(&Parts::new(names, &request()))).await;
    }

    #[test]
    fn a_statement_reads_no_more_lanes_than_it_can_bind() {
        let names = TableNames::of::<outbox::Entity>(DbBackend::MySql);
        let lanes = |topics: usize| {
            let topic = |number| TopicPattern::Name(format!("topic.{number}"));
            let topics = TopicFilter {
                included: Some((0..topics).map(topic).collect()),
                ..TopicFilter::default()
            };
            let mut request = request();
            request.filter.topics = topics;
            let parts = Parts::new(&names, &request);
            let lanes = lanes_per_statement(&parts);
            let statement = read_lanes(&parts, &vec![(1, "key"); lanes]);
            let values = statement.values.map_or(0, |values| values.0.len());
            assert!(values <= 32_766, "{values} for {lanes} lanes");
            lanes
        };
        assert_eq!(
            [lanes(1), lanes(450), lanes(600), lanes(20_000)],
            [64, 64, 32, 1]
        );
    }

    #[test]
    fn a_lane_ends_before_its_first_unclaimable_event() {
        let events = [
            (1, 11),
            (2, 12),
            (1, 13),
            (1, 14),
            (2, 15),
            (3, 16),
            (3, 17),
        ];
        let mut events = events
            .map(|(head, sequence)| Candidate {
                head,
                ..Candidate::head(sequence)
            })
            .to_vec();
        truncate_lanes(&mut events, |event| ![13, 16].contains(&event.sequence));
        assert!(events.iter().map(|event| event.sequence).eq([11, 12, 15]));
    }
}
