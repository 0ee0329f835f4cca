//! Verifies a campaign: compares the outbox with the deliveries, and both with the writers'
//! records.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::fmt::Write;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::inbox::ReceivedChange;
use hare_seaorm::json::JsonText;
use hare_seaorm::outbox;
use hare_seaorm_tests::Backend;
use sea_orm::{
    ColumnTrait, ConnectionTrait, DatabaseConnection, EntityTrait, QueryFilter, Statement,
};
use uuid::Uuid;

use crate::campaign::{Campaign, Tally};
use crate::compare::{Event, Violations, compare, duplicates, stale_keys};
use crate::consumers::Consumers;
use crate::overlaps::overlaps;
use crate::receiver::Delivery;
use crate::replaying::replay_all;
use crate::routes::Route;
use crate::subscribers::Subscriber;
use crate::topology::Topology;
use crate::writers::{JOB_PREFIX, Outcome, SHARED_PREFIX, Transaction, account};

impl<T: Topology> Campaign<T> {
    /// Compares the committed events with the deliveries.
    pub(crate) async fn verify(mut self, transactions: &[Transaction]) {
        // A relay with a lost lease can still be sending, although no event is pending.
        self.relays.stop().await;
        let events = read_events(&self.t.db, self.consumers).await;
        self.check_commits(&events, transactions).await;
        let deliveries = self.receiver.deliveries();
        self.print_summary(&events, transactions).await;
        match self.consumers {
            Consumers::Router => {
                self.check_deliveries("router", &events, &self.discarded, &deliveries)
                    .await;
            }
            Consumers::Subscriptions => self.check_subscriptions(&events).await,
        }
        self.check_routes(&deliveries);
        self.check_replay().await;
        self.check_coverage().await;
    }

    async fn print_summary(&self, events: &[Event], transactions: &[Transaction]) {
        let Tally {
            kills,
            freezes,
            restarts,
            cuts,
            silenced,
            failovers,
            switchovers,
            dead_letters_retried,
            replays,
        } = self.tally;
        let rolled_back = transactions
            .iter()
            .filter(|transaction| transaction.outcome == Outcome::RolledBack);
        println!(
            "{:?}, seed {}: {} events committed, {} rolled back; {kills} relays killed, \
             {freezes} frozen, {restarts} restarts of the server, {cuts} connections cut; \
             {dead_letters_retried} dead letters retried; {replays} replays",
            self.t.backend,
            self.seed,
            events.len(),
            rolled_back
                .map(|transaction| transaction.ids.len())
                .sum::<usize>(),
        );
        println!(
            "{silenced} connections silenced, {switchovers} switchovers, \
             {failovers} failovers that discarded {} events; \
             peak backlog {} events, longest delay {} s; {} claims lost leases",
            self.discarded.len(),
            self.backlog.peak(),
            self.longest_delay_seconds().await,
            self.relays.lost_leases().len(),
        );
    }

    /// Checks that `consumer` has received all `events`, in order per key, and no others except for
    /// `discarded` ones. Each key must end on its last event, and have one call at a time.
    pub(crate) async fn check_deliveries(
        &self,
        consumer: &str,
        events: &[Event],
        discarded: &[Event],
        deliveries: &[Delivery],
    ) {
        let violations = compare(events, discarded, deliveries);
        let stale = stale_keys(events, deliveries, &self.relays.lost_leases());
        // A node of a cluster can lack the claims of another.
        let mut overlapping = Vec::new();
        if self.servers.endpoints().len() == 1 {
            let lost_leases = self.relays.lost_leases().into_keys().collect();
            overlapping = overlaps(deliveries, &lost_leases, &self.relays.killed);
        }
        let duplicates = duplicates(deliveries, &self.relays.killed);
        println!(
            "{consumer}: {} delivered; {} duplicates by kills ({:.1} per kill), {} by missing \
             responses, {} by other causes; lost {}, invented {}, out of order {}, stale keys {}, \
             overlapping calls {}",
            events.len() - violations.lost.len(),
            duplicates.by_kills,
            duplicates.by_kills as f64 / self.tally.kills.max(1) as f64,
            duplicates.by_silence,
            duplicates.by_others,
            violations.lost.len(),
            violations.invented.len(),
            violations.out_of_order.len(),
            stale.len(),
            overlapping.len(),
        );
        if violations != Violations::default() || !stale.is_empty() || !overlapping.is_empty() {
            let pairs = violations
                .out_of_order
                .iter()
                .chain(&stale)
                .chain(&overlapping)
                .take(3)
                .flat_map(|(event, before)| [event, before]);
            let others = [&violations.lost, &violations.invented]
                .into_iter()
                .flat_map(|events| events.iter().take(3));
            let mut histories = String::new();
            for event in pairs.chain(others) {
                histories += &self.history(*event).await;
            }
            panic!(
                "HARE_TEST_SEED={}: events of `{consumer}` are lost, invented or \
                 out of order, or a key ends on an old event or has two calls at once\n\
                 {histories}faults:\n{}",
                self.seed,
                self.timeline.join("\n")
            );
        }
    }

    /// Checks that a replay delivers all events of its queue that are within their retention.
    async fn check_replay(&self) {
        let queue = self.replayed_queue().await;
        let replayed = replay_all(&queue).await;
        let replayed = BTreeSet::from_iter(replayed.iter().map(|event| event.sequence));
        let mut retained = self.t.outbox().await;
        // A cleanup marks the events that it keeps beyond their retention in this way.
        retained.retain(|event| !event.releases_key);
        if let Some(subscriber) = self.replayed() {
            retained.retain(|event| subscriber.matches(&event.topic));
        }
        let retained = BTreeSet::from_iter(retained.iter().map(|event| event.sequence));
        assert_eq!(
            replayed, retained,
            "a replay must deliver every retained event"
        );
    }

    /// Checks that every event went to its own receiver.
    fn check_routes(&self, deliveries: &[Delivery]) {
        let seed = self.seed;
        for Delivery { sent, .. } in deliveries {
            assert!(
                sent.subscriber.is_some() || sent.route == Route::of(&sent.topic),
                "HARE_TEST_SEED={seed}: wrong route for {sent:?}"
            );
        }
    }

    /// Returns the longest time from writing an event to recording its delivery.
    async fn longest_delay_seconds(&self) -> i64 {
        let seconds = match self.t.backend {
            Backend::Postgres => "CAST(EXTRACT(EPOCH FROM published_at - created_at) AS bigint)",
            _ => "TIMESTAMPDIFF(SECOND, created_at, published_at)",
        };
        let table = self.consumers.queue_table();
        let rows = self
            .t
            .rows(&format!("SELECT MAX({seconds}) FROM {table}"))
            .await;
        rows[0].try_get_by_index(0).unwrap()
    }

    /// Checks the outbox against the writers' records. Otherwise it would be no valid reference for
    /// the deliveries.
    async fn check_commits(&self, events: &[Event], transactions: &[Transaction]) {
        let ids = |events: &[Event]| events.iter().map(|event| event.id).collect::<HashSet<_>>();
        let (surviving, discarded) = (ids(events), ids(&self.discarded));
        for transaction in transactions {
            let count_in = |ids: &HashSet<Uuid>| {
                transaction
                    .ids
                    .iter()
                    .filter(|id| ids.contains(*id))
                    .count()
            };
            let (all, found) = (
                transaction.ids.len(),
                (count_in(&surviving), count_in(&discarded)),
            );
            let is_complete = found == (all, 0) || found == (0, all);
            let is_right = match transaction.outcome {
                Outcome::Committed => is_complete,
                Outcome::RolledBack => found == (0, 0),
                Outcome::Unknown => is_complete || found == (0, 0),
            };
            assert!(
                is_right,
                "{found:?} events survived and were discarded of {transaction:?}"
            );
        }
        let mut count_by_key = BTreeMap::new();
        let keyed = format!(
            "SELECT ordering_key, topic, payload FROM {} \
             WHERE ordering_key NOT LIKE '{JOB_PREFIX}%' \
             AND ordering_key NOT LIKE '{SHARED_PREFIX}%' ORDER BY sequence",
            self.consumers.committed()
        );
        for event in self.t.rows(&keyed).await {
            let (key, topic): (String, String) = (
                event.try_get_by_index(0).unwrap(),
                event.try_get_by_index(1).unwrap(),
            );
            let count = count_by_key.get(&key).copied().unwrap_or(0);
            if !topic.starts_with("shop.account.") {
                count_by_key.insert(key, count + 1);
                continue;
            }
            let payload: JsonText = event.try_get_by_index(2).unwrap();
            let change: ReceivedChange<account::Model> =
                serde_json::from_str(payload.as_str()).unwrap();
            let is_snapshot = topic == "shop.account.snapshot";
            let row = if is_snapshot {
                change.after
            } else {
                change.before
            };
            assert_eq!(
                row.unwrap().events,
                count,
                "{topic} of `{key}` is out of commit order"
            );
        }
        let rows = self
            .t
            .rows("SELECT name, events FROM account WHERE events > 0")
            .await;
        let accounts = rows.iter().map(|row| {
            (
                row.try_get_by_index(0).unwrap(),
                row.try_get_by_index(1).unwrap(),
            )
        });
        assert_eq!(
            count_by_key,
            accounts.collect::<BTreeMap<String, i64>>(),
            "a row and its events commit together"
        );
    }

    /// Describes an event for a failure message: its current row and all of its deliveries.
    pub(crate) async fn history(&self, id: Uuid) -> String {
        let row = outbox::Entity::find()
            .filter(outbox::Column::Id.eq(id))
            .one(&self.t.db)
            .await
            .unwrap();
        let mut text = format!("event {id}: {row:?}\n");
        let admin = OutboxAdmin::new(self.t.db.clone());
        if let Some(shown) = admin.show(id).await.unwrap() {
            for state in &shown.subscriptions {
                writeln!(text, "  {state:?}").unwrap();
            }
        }
        for Delivery { sent, at, answer } in self.receiver.deliveries() {
            if sent.id == id {
                let seconds = (at - self.started_at).as_secs_f64();
                let killed = self
                    .relays
                    .killed
                    .get(&sent.relay)
                    .map(|killed| *killed - self.started_at);
                let killed = killed.map_or(String::new(), |killed| {
                    format!(", which was killed at {killed:.3?}")
                });
                let route = sent.route;
                let consumer = sent.subscriber.map_or("router", Subscriber::name);
                let (sequence, key, relay) =
                    (sent.sequence, sent.key.unwrap_or_default(), sent.relay);
                writeln!(
                    text,
                    "  {seconds:.3}s: {answer:?} by {consumer} on route {route:?} \
                     from relay {relay}{killed} (sequence {sequence}, key `{key}`, lease {})",
                    sent.lease_token
                )
                .unwrap();
            }
        }
        text
    }
}

/// Reads all committed events, in sequence order.
pub(crate) async fn read_events(db: &DatabaseConnection, consumers: Consumers) -> Vec<Event> {
    let sql = format!(
        "SELECT sequence, id, ordering_key, topic FROM {} ORDER BY sequence",
        consumers.committed()
    );
    let rows = db.query_all_raw(Statement::from_string(db.get_database_backend(), sql));
    let mut last_of_key = HashMap::new();
    let read = |row: &sea_orm::QueryResult| {
        let id: Uuid = row.try_get_by_index(1).unwrap();
        let key: Option<String> = row.try_get_by_index(2).unwrap();
        Event {
            sequence: row.try_get_by_index(0).unwrap(),
            id,
            topic: row.try_get_by_index(3).unwrap(),
            previous: key
                .clone()
                .filter(|key| !key.starts_with(SHARED_PREFIX))
                .and_then(|key| last_of_key.insert(key, id)),
            key,
        }
    };
    rows.await.unwrap().iter().map(read).collect()
}
