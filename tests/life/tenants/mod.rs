//! A marketplace whose tenants' data is also in child tables, their own rows and custom events.

mod backfills;
mod columns;
mod erasure;
mod messages;

use hare_seaorm::json::JsonText;
use hare_seaorm::{Connection, CustomEvent, OutboxMessage, outbox};
use hare_seaorm_tests::{Backend, TestDb};
use sea_orm::Set;
use serde::{Deserialize, Serialize};

macro_rules! entity {
    ($module:ident, $table:literal, [$($capture:tt)*], { $($fields:tt)* }) => {
        mod $module {
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "mart", $($capture)*))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: i32,
                pub body: String,
                $($fields)*
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

entity!(org, "org", [], {});
entity!(doc, "doc", [], {
    #[hare(tenant)]
    pub org: Option<String>,
});
entity!(line, "line", [history, ordering_key = "mart.Doc:{doc_id}"], {
    pub doc_id: i32,
});
entity!(cover, "cover", [history, ordering_key = "mart.Doc:{pk}"], {
});

#[derive(Debug, Serialize, Deserialize)]
struct Charge {
    email: String,
}

impl CustomEvent for Charge {
    const TOPIC: &'static str = "payment.charge";
}

#[derive(Debug, Serialize, Deserialize)]
struct Paid {
    email: String,
}

impl CustomEvent for Paid {
    const TOPIC: &'static str = "public.{tenant}.paid";
}

struct Mart;

impl Mart {
    async fn make(backend: Backend) -> TestDb {
        let t = TestDb::new(backend).await;
        create_tables(&t, &format!("varchar(300) {}", backend.case_sensitive())).await;
        t
    }
}

/// Creates the tables. `tenant` is the definition of the tenant's column.
async fn create_tables(t: &TestDb, tenant: &str) {
    let columns = "id integer PRIMARY KEY, body text NOT NULL";
    t.execute(&format!(
        "CREATE TABLE org ({columns}); CREATE TABLE doc ({columns}, org {tenant}); \
         CREATE TABLE line ({columns}, doc_id integer NOT NULL, \
           FOREIGN KEY (doc_id) REFERENCES doc (id) ON DELETE CASCADE)"
    ))
    .await;
}

fn writer(t: &TestDb) -> Connection {
    Connection::new(t.db.clone())
}

fn new_doc(id: i32, org: &str) -> doc::ActiveModel {
    doc::ActiveModel {
        id: Set(id),
        body: Set(format!("secret of {}", org.trim_end())),
        org: Set(Some(org.to_owned())),
    }
}

fn charge(email: &str) -> OutboxMessage {
    let email = email.to_owned();
    Charge { email }.to_message().unwrap()
}

fn paid(email: &str) -> OutboxMessage {
    let email = email.to_owned();
    Paid { email }.to_message().unwrap()
}

async fn enqueue(t: &TestDb, message: OutboxMessage) -> outbox::Model {
    outbox::enqueue(&t.db, message).await.unwrap().event
}

/// Returns each column of the library's tables that contains `text`, as `table.column`.
pub async fn columns_with(t: &TestDb, text: &str) -> Vec<String> {
    let mut found = Vec::new();
    let tables = "outbox history delivery subscription attempt schedule operation horizon inbox";
    for table in tables.split(' ') {
        for row in t.rows(&format!("SELECT * FROM hare_{table}")).await {
            for name in row.column_names() {
                let json = || {
                    row.try_get::<JsonText>("", &name)
                        .map(|it| it.into_string())
                };
                let bytes = || row.try_get::<Vec<u8>>("", &name);
                let value = (row.try_get::<String>("", &name).or_else(|_| json()))
                    .or_else(|_| bytes().map(|it| String::from_utf8_lossy(&it).into_owned()));
                let has_it = value.is_ok_and(|value| value.contains(text));
                found.extend(has_it.then(|| format!("{table}.{name}")));
            }
        }
    }
    found.sort();
    found.dedup();
    found
}
