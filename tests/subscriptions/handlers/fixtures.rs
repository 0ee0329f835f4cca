//! An entity with a sensitive field and an enum, and a handler that records its arguments.

use std::convert::Infallible;
use std::sync::{Arc, Mutex};

use hare_seaorm::{OutboxMessage, OutboxRelay, PartialChange, Subscription, outbox};
use hare_seaorm_tests::subscriptions::empty_relay;
use hare_seaorm_tests::{Backend, TestDb};
use sea_orm::{Set, Unchanged};
use serde_json::{Value as Json, json};

pub(super) use self::member::Plan;

pub(super) mod member {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Copy, Debug, PartialEq, Eq, EnumIter, DeriveActiveEnum)]
    #[sea_orm(rs_type = "String", db_type = "Enum", enum_name = "club_plan")]
    pub enum Plan {
        #[sea_orm(string_value = "free")]
        Free,
        #[sea_orm(string_value = "paid")]
        Paid,
    }

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "club_member")]
    #[hare(capture(app = "club", payload = "before_and_after", renamed_from("Person")))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        #[hare(renamed_from("tier"))]
        pub plan: Plan,
        pub email: Option<String>,
        #[hare(sensitive)]
        pub password: String,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

pub(super) type Change = PartialChange<member::Entity>;

/// A fixture for the test macros: a database with all migrations and the members' table.
pub(super) struct Club;

impl Club {
    pub(super) async fn make(backend: Backend) -> TestDb {
        let t = TestDb::new(backend).await;
        t.create_table(member::Entity).await;
        t
    }
}

pub(super) fn new_member(id: i32, plan: Plan) -> member::ActiveModel {
    member::ActiveModel {
        id: Set(id),
        plan: Set(plan),
        email: Set(Some("ada@example.com".to_owned())),
        password: Set("secret".to_owned()),
    }
}

pub(super) async fn join(t: &TestDb, id: i32, plan: Plan) -> member::Model {
    new_member(id, plan).insert(&t.db).await.unwrap()
}

pub(super) async fn set_plan(t: &TestDb, id: i32, plan: Plan) {
    let edit = member::ActiveModel {
        id: Unchanged(id),
        plan: Set(plan),
        ..Default::default()
    };
    edit.update(&t.db).await.unwrap();
}

/// Writes an update of the member 1, as another version could. `members` complete its envelope.
pub(super) async fn write_update(t: &TestDb, members: Json) -> outbox::Model {
    let mut payload = json!({
        "model": "club.Member", "operation": "update", "pk": 1, "changed": ["plan"],
        "occurred_at": "2026-12-01T12:00:00+00:00",
    });
    for (name, value) in members.as_object().unwrap() {
        payload[name] = value.clone();
    }
    let message = OutboxMessage::new("club.member.updated", &payload).unwrap();
    outbox::enqueue(&t.db, message).await.unwrap().event
}

pub(super) fn relay(t: &TestDb, subscription: Subscription) -> OutboxRelay {
    empty_relay(&t.db).subscribe(subscription)
}

/// Returns the errors of the events that await a retry, in order.
pub(super) async fn errors(t: &TestDb) -> Vec<String> {
    let query = "SELECT last_error FROM hare_delivery \
        WHERE last_error IS NOT NULL AND published_at IS NULL ORDER BY sequence";
    let rows = t.rows(query).await;
    Vec::from_iter(rows.iter().map(|row| row.try_get_by_index(0).unwrap()))
}

/// The arguments that [`record`] has received.
pub(super) struct Calls<T>(Arc<Mutex<Vec<T>>>);

impl<T> Calls<T> {
    pub(super) fn new() -> Self {
        Self(Arc::default())
    }

    pub(super) fn push(&self, input: T) {
        self.0.lock().unwrap().push(input);
    }

    pub(super) fn take(&self) -> Vec<T> {
        std::mem::take(&mut self.0.lock().unwrap())
    }
}

impl<T> Clone for Calls<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

pub(super) async fn record<T>(calls: Calls<T>, input: T) -> Result<(), Infallible> {
    calls.push(input);
    Ok(())
}

/// Returns a subscription to the members, and the changes that it receives.
pub(super) fn members(name: &str) -> (Subscription, Calls<Change>) {
    let calls = Calls::new();
    (Subscription::with_state(name, calls.clone(), record), calls)
}
