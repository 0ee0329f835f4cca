//! Helpers and entities that the tests share. Labels and tables are unique in this binary.

use hare_seaorm::capture::triggers::{self, ORIGIN_HEADER};
use hare_seaorm::outbox;
use hare_seaorm_tests::TestDb;
use serde_json::Value as Json;

/// Declares an entity of the app `library` in the module `$module`.
macro_rules! entity {
    ($module:ident, $table:literal, [$($capture:tt)*], { $($fields:tt)* }) => {
        pub mod $module {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "library", $($capture)*))]
            pub struct Model { $($fields)* }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}
pub(crate) use entity;

entity!(loan, "loan", [triggers, payload = "before_and_after", ordering_key_may_change], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    pub status: String,
});

pub const CREATE_LOAN: &str =
    "CREATE TABLE loan (id int PRIMARY KEY, status text NOT NULL DEFAULT 'open')";

/// Returns a filter for the labels of the entities called `names`, such as `Loan`.
pub fn named(names: &[&str]) -> impl Fn(&str) -> bool + Send {
    move |label| names.iter().any(|name| label == format!("library.{name}"))
}

/// Runs `ddl`, and installs the triggers of the entities called `names`.
pub async fn install(t: &TestDb, ddl: &str, names: &[&str]) {
    t.execute(ddl).await;
    let setup = triggers::install().only(named(names));
    assert_eq!(setup.run(&t.db).await.unwrap().len(), names.len());
}

pub fn payload(event: &outbox::Model) -> Json {
    serde_json::from_str(event.payload.as_str()).unwrap()
}

pub fn headers(event: &outbox::Model) -> Json {
    serde_json::from_str(event.headers.as_str()).unwrap()
}

pub fn is_from_trigger(event: &outbox::Model) -> bool {
    headers(event)[ORIGIN_HEADER] == "trigger"
}

/// Removes the events from the outbox, and returns them in order.
pub async fn take(t: &TestDb) -> Vec<outbox::Model> {
    let events = t.outbox().await;
    t.execute("DELETE FROM hare_outbox").await;
    events
}

/// Like [`take`], but returns summaries such as `update Loan:1`. The summary of an event that the
/// library wrote starts with `*`.
pub async fn take_summaries(t: &TestDb) -> Vec<String> {
    let summarize = |event: &outbox::Model| {
        let origin = if is_from_trigger(event) { "" } else { "*" };
        let key = event.ordering_key.as_deref().unwrap();
        let payload = payload(event);
        let operation = payload["operation"].as_str().unwrap();
        format!("{origin}{operation} {}", key.trim_start_matches("library."))
    };
    take(t).await.iter().map(summarize).collect()
}
