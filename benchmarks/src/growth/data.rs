//! The entities of a help desk, and generated rows and events.
//!
//! The data is the same in every run, but irregular: texts vary in length and are not all ASCII,
//! some tenants are much larger than others, and one ordering key has 2% of the events.

use std::ops::Range;

use hare_seaorm::{OutboxMessage, outbox, without_capture};
use hare_seaorm_migration::OutboxTable;
use sea_orm::{
    ColumnTrait, ConnectionTrait, DatabaseConnection, DbBackend, EntityTrait, QueryFilter,
    QueryOrder, Set,
};
use sea_orm_migration::SchemaManager;
use serde_json::json;

use super::Result;
use super::bench::Bench;
use super::table::Fixture;
use crate::backlog::{self, OUTBOX};
use crate::retained::{Retained, ascending_id_sql, insert_and_analyze};

pub mod ticket {
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
    #[sea_orm(table_name = "desk_ticket")]
    #[hare(capture(app = "desk", name = "Ticket", payload = "before_and_after", history))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        #[hare(tenant)]
        pub tenant_id: i32,
        pub title: String,
        pub body: Option<String>,
        pub version: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

pub mod comment {
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
    #[sea_orm(table_name = "desk_comment")]
    #[hare(capture(app = "desk", name = "Comment", payload = "before_and_after", history))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub ticket_id: i32,
        pub body: String,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

const TABLES: [&str; 3] = [
    "CREATE TABLE desk_ticket (id int PRIMARY KEY, tenant_id int NOT NULL, title text NOT NULL, \
     body text, version int NOT NULL)",
    "CREATE TABLE desk_comment (id int PRIMARY KEY, ticket_id int NOT NULL, body text NOT NULL, \
     FOREIGN KEY (ticket_id) REFERENCES desk_ticket (id) ON DELETE CASCADE)",
    "CREATE INDEX desk_comment_ticket ON desk_comment (ticket_id)",
];

const LIBRARY_TABLES: &str = "hare_outbox hare_history hare_delivery hare_subscription hare_inbox \
    hare_schedule hare_attempt hare_horizon hare_operation";

/// The most rows in one `INSERT`, which keeps it below SQLite's limit on bound values.
pub const MAX_INSERTED_ROWS: usize = 5_000;

/// Parts of the [template](concat()) for a generated event's payload.
const ENVELOPE: &str =
    r#""model":"<app>.Ticket","operation":"update","pk":<pk>,"changed":["version"]"#;
const TIME: &str = r#""occurred_at":"2026-12-01T12:00:00.000005+00:00""#;
const ROW: &str = concat!(
    r#""id":<pk>,"tenant_id":<tenant>,"title":"<SUBSTR(prose, 1, 5 + pk % 61)>","#,
    r#""body":"<SUBSTR(prose, 1 + h % 53, h % (1 + h % 331))>""#
);

const DISPATCHED: &str = "'hare:dispatched'";

const PROSE: &str = "Zoë Müller writes that the parcel for order 4711 arrived late, and that two \
    of the five cups were broken. She would like a refund of 23,90 € or a replacement before the \
    holidays. 荷物が破損していました。 The courier says that nobody was at home on Tuesday, although the \
    neighbour signed for it. Please call her back after five, and attach the photos to the claim.";

/// The state of generated events.
#[derive(Clone, Copy, PartialEq)]
pub enum State {
    Delivered,
    /// Published by a relay with subscriptions.
    Dispatched,
    Pending,
    Retrying,
    Dead,
}

/// The size of each part of the [`BACKLOG`].
pub const BACKLOG_EVENTS: usize = 60;

/// The undelivered events of the stored fixtures, by app.
const BACKLOG: [(&str, State); 3] = [
    ("shop", State::Pending),
    ("partner", State::Retrying),
    ("mail", State::Dead),
];

pub async fn create_tables(db: &DatabaseConnection) -> Result {
    let options = match db.get_database_backend() {
        DbBackend::MySql => " CHARACTER SET utf8mb4",
        _ => "",
    };
    for sql in TABLES {
        let options = if sql.contains("TABLE") { options } else { "" };
        db.execute_unprepared(&format!("{sql}{options}")).await?;
    }
    let manager = SchemaManager::new(db);
    for table in ["hare_outbox", "hare_history"].map(OutboxTable::new) {
        table.index_header(&manager, "request").await?;
    }
    // `history` reads the outbox of every entity in this program, and `capture-triggers` has one.
    Ok(OutboxTable::new("trigger_outbox").create(&manager).await?)
}

/// Returns a pseudo-random number below 1,000,003.
fn hash(number: i32) -> usize {
    (i64::from(number) * 2_654_435_761 % 1_000_003) as usize
}

/// Returns up to `max` characters. Short texts are the most common.
pub fn text(number: i32, max: usize) -> String {
    let hash = hash(number);
    let length = 1 + hash % (1 + hash / 7 % max);
    PROSE.chars().cycle().skip(hash % 97).take(length).collect()
}

/// Returns `kilobytes` of text.
pub fn long_text(kilobytes: usize) -> String {
    PROSE.repeat(kilobytes * 1_000 / PROSE.len())
}

pub fn new_ticket(id: i32) -> ticket::ActiveModel {
    ticket::ActiveModel {
        id: Set(id),
        tenant_id: Set(id % (id % 37 + 1)),
        title: Set(text(id, 80)),
        body: Set((id % 7 > 1).then(|| text(id + 1, 900))),
        version: Set(0),
    }
}

pub fn new_comment(id: i32, ticket_id: i32) -> comment::ActiveModel {
    comment::ActiveModel {
        id: Set(id),
        ticket_id: Set(ticket_id),
        body: Set(text(id, 400)),
    }
}

pub fn new_message(number: i32) -> OutboxMessage {
    let kind = ["opened", "escalated", "rated"][hash(number) % 3];
    let payload = json!({"case": number, "note": text(number, 500)});
    let message = OutboxMessage::new(format!("desk.case.{kind}"), &payload).unwrap();
    message.header("user", &text(number, 20)).unwrap()
}

/// Converts a template into an SQL expression. Each `<…>` in it is an expression.
fn concat(template: &str) -> String {
    let parts = template.replace('<', "', ").replace('>', ", '");
    format!("CONCAT('{parts}')")
}

impl Bench {
    pub async fn prepare(&self, fixture: Fixture) -> Result {
        let db = self.db.plain();
        for table in LIBRARY_TABLES.split(' ').chain(["desk_comment"]) {
            if self.count(table).await? > 0 {
                backlog::truncate(db, table).await?;
            }
        }
        self.execute("DELETE FROM desk_ticket").await?;
        self.last_number.set(0);
        let state = match fixture {
            Fixture::Empty => return Ok(()),
            Fixture::Stored => State::Delivered,
            Fixture::Subscribed => State::Dispatched,
        };
        let apps = ["desk", "billing", "shop", "partner", "mail"];
        if fixture == Fixture::Subscribed {
            self.subscribe(&apps).await?;
        }
        let app = "CASE WHEN h % 11 > 2 THEN 'desk' ELSE 'billing' END";
        self.insert_events(app, self.events(), state).await?;
        for (app, state) in BACKLOG {
            self.seed(app, BACKLOG_EVENTS, state).await?;
        }
        if fixture == Fixture::Subscribed {
            return self.dispatch(&apps).await;
        }
        self.seed_inbox(self.events()).await?;
        self.copy_to_history().await
    }

    /// Appends `count` updates of the tickets of `app`, with bulk SQL.
    pub async fn seed(&self, app: &str, count: usize, state: State) -> Result {
        self.insert_events(&format!("'{app}'"), count, state).await
    }

    /// Like [`seed`](Self::seed), with an SQL expression for the app.
    async fn insert_events(&self, app: &str, count: usize, state: State) -> Result {
        let (db, backend) = (self.db.plain(), self.db.get_database_backend());
        let numbers = self.numbers(count);
        let images =
            format!(r#""before":{{{ROW},"version":<h>}},"after":{{{ROW},"version":<h + 1>}}"#);
        let payload = concat(&format!("{{{ENVELOPE},{images},{TIME}}}"));
        let headers = concat(r#"{"user":"user-<h % 211>","request":"request-<h>"}"#);
        let [payload, headers] = [payload, headers].map(|text| match backend {
            DbBackend::Postgres => format!("CAST({text} AS json)"),
            _ => text,
        });
        // Only the first event of a key can have failed.
        let key = match state {
            State::Retrying | State::Dead => "i".to_owned(),
            _ => format!("CASE WHEN h % 50 = 0 THEN 0 ELSE h % {} END", count / 4 + 1),
        };
        // `n` counts the intervals of `Retained`, so that the events are 0.6 s apart.
        let series = Retained {
            events: u32::try_from(numbers.end)? * 300,
            primary_key: "n",
        };
        let time = series.time_sql(backend);
        let error = concat("status <500 + h % 4>: <SUBSTR(prose, 1, h % 90)>");
        let (columns, values) = match state {
            State::Delivered => ("published_at", time.clone()),
            State::Dispatched => ("published_at, leased_by", format!("{time}, {DISPATCHED}")),
            State::Pending => ("attempts", "0".to_owned()),
            State::Retrying => (
                "attempts, last_error, next_attempt_at",
                format!("1 + h % 5, {error}, '2200-01-01 00:00:00'"),
            ),
            State::Dead => (
                "attempts, last_error, dead_lettered_at",
                format!("25, {error}, {time}"),
            ),
        };
        let insert = format!(
            "INSERT INTO {OUTBOX} (id, topic, payload, headers, ordering_key, created_at, {columns})
             SELECT {id}, {topic}, {payload}, {headers}, {ordering_key}, {time}, {values}
             FROM (SELECT n, h, pk, app, pk % (pk % 37 + 1) AS tenant, '{PROSE}' AS prose
               FROM (SELECT i * 300 AS n, h, 1000000000 + {key} AS pk, {app} AS app
                 FROM (SELECT n + {offset} AS i, CAST_INT(n * 2654435761 % 1000003) AS h
                   FROM {series}) AS a) AS b) AS c
             ORDER BY n",
            id = ascending_id_sql(backend),
            topic = concat("<app>.ticket.<tenant>.updated"),
            ordering_key = concat("<app>.Ticket:<pk>"),
            offset = numbers.start - 1,
            series = backlog::series_sql(db, count.try_into()?),
        );
        // PostgreSQL's `SUBSTR` takes no `bigint`.
        let cast = if backend == DbBackend::Postgres {
            "int4"
        } else {
            ""
        };
        Ok(insert_and_analyze(db, OUTBOX, &insert.replace("CAST_INT", cast)).await?)
    }

    /// Copies the generated events of `desk` to the history.
    pub async fn copy_to_history(&self) -> Result {
        let columns = "id, topic, payload, headers, ordering_key, created_at";
        let insert = format!(
            "INSERT INTO hare_history ({columns})
             SELECT {columns} FROM {OUTBOX} WHERE topic LIKE 'desk.%' ORDER BY sequence"
        );
        Ok(insert_and_analyze(self.db.plain(), "hare_history", &insert).await?)
    }

    /// Records that the consumer `search` has processed the events `event-1` to `event-{count}`.
    pub async fn seed_inbox(&self, count: usize) -> Result {
        let db = self.db.plain();
        // SQLite compares times as text, so they need the library's format.
        let time = match db.get_database_backend() {
            DbBackend::Sqlite => "2026-01-01 00:00:00.000000+00:00",
            _ => "2026-01-01 00:00:00",
        };
        let insert = format!(
            "INSERT INTO hare_inbox (consumer, event_id, processed_at)
             SELECT 'search', CONCAT('event-', n), '{time}' FROM {}",
            backlog::series_sql(db, count.try_into()?)
        );
        Ok(insert_and_analyze(db, "hare_inbox", &insert).await?)
    }

    /// Creates a subscription for the topics of each app, with the name of the app.
    pub async fn subscribe(&self, apps: &[&str]) -> Result {
        for app in apps {
            let subscription = self.admin.create_subscription(*app);
            subscription.topics([format!("{app}.*")]).await?;
        }
        Ok(())
    }

    /// Queues the events of each app for its subscription, and moves their state to that queue.
    pub async fn dispatch(&self, apps: &[&str]) -> Result {
        let db = self.db.plain();
        let columns = "sequence, id, topic, ordering_key, created_at, published_at, attempts, \
            last_error, next_attempt_at, dead_lettered_at";
        let queues = apps.iter().map(|app| {
            format!(
                "SELECT (SELECT id FROM hare_subscription WHERE name = '{app}'), {columns}
                 FROM {OUTBOX} WHERE topic LIKE '{app}.%'"
            )
        });
        let queues = Vec::from_iter(queues).join(" UNION ALL ");
        let insert =
            format!("INSERT INTO hare_delivery (subscription_id, {columns}) {queues} ORDER BY 2");
        insert_and_analyze(db, "hare_delivery", &insert).await?;
        let publish = format!(
            "UPDATE {OUTBOX} SET published_at = created_at, leased_by = {DISPATCHED}, attempts = 0,
               last_error = NULL, next_attempt_at = NULL, dead_lettered_at = NULL
             WHERE published_at IS NULL"
        );
        Ok(insert_and_analyze(db, OUTBOX, &publish).await?)
    }

    /// Creates the subscription `desk`, with [`rows`](Self::rows) events in `state`.
    pub async fn seed_subscription(&self, state: State) -> Result {
        self.subscribe(&["desk"]).await?;
        let state = match state {
            State::Delivered => State::Dispatched,
            other => other,
        };
        self.seed("desk", self.rows(), state).await?;
        self.dispatch(&["desk"]).await
    }

    /// Marks the events that operations have written as delivered.
    pub async fn publish(&self) -> Result {
        self.execute(&format!(
            "UPDATE {OUTBOX} SET published_at = created_at
             WHERE published_at IS NULL AND topic LIKE 'desk.%'"
        ))
        .await
    }

    /// Returns the latest generated event of `app`.
    pub async fn latest_event(&self, app: &str) -> Result<outbox::Model> {
        let select = outbox::Entity::find()
            .filter(outbox::Column::OrderingKey.starts_with(format!("{app}.Ticket:1000")))
            .order_by_desc(outbox::Column::Sequence);
        Ok(select.one(&self.db).await?.ok_or("no event")?)
    }

    /// Inserts the tickets `ids`, and returns their number.
    pub async fn insert_tickets(&self, ids: Range<i32>) -> Result<u64> {
        let mut inserted = 0;
        for ids in Vec::from_iter(ids).chunks(MAX_INSERTED_ROWS) {
            let insert = ticket::Entity::insert_many(ids.iter().copied().map(new_ticket));
            inserted += insert.exec_without_returning(&self.db).await?;
        }
        Ok(inserted)
    }

    /// Inserts `count` tickets without events, and `comments` comments that take turns among them.
    pub async fn existing_tickets(&self, count: usize, comments: usize) -> Result<Range<i32>> {
        let ids = self.numbers(count);
        without_capture(self.insert_tickets(ids.clone())).await?;
        let pairs = Vec::from_iter(self.numbers(comments).zip(ids.clone().cycle()));
        for pairs in pairs.chunks(MAX_INSERTED_ROWS) {
            let rows = pairs.iter().map(|&(id, ticket)| new_comment(id, ticket));
            let insert = comment::Entity::insert_many(rows);
            without_capture(async { insert.exec_without_returning(&self.db).await }).await?;
        }
        for table in ["desk_ticket", "desk_comment"] {
            backlog::analyze(self.db.plain(), table).await?;
        }
        Ok(ids)
    }
}
