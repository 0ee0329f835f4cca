//! Conditions on columns that store a value in another form than the application passes it.

use hare_seaorm::Subscription;
use hare_seaorm_tests::subscriptions::{empty_relay, flush};
use hare_seaorm_tests::{TestDb, logs, on_backends, on_every_backend};
use sea_orm::DbBackend;
use sea_orm::prelude::{DateTimeWithTimeZone, Decimal, Json};
use serde_json::json;

use super::fixtures::{Calls, record};

const FAILURE: &str = "hare.delivery_failed";

fn decimal(text: &str) -> Decimal {
    text.parse().unwrap()
}

fn time(text: &str) -> DateTimeWithTimeZone {
    text.parse().unwrap()
}

/// `jsonb` stores its number as an integer.
fn terms() -> Json {
    json!({"limit": 1e16, "a": [1]})
}

async fn create_table(t: &TestDb, table: &str) {
    let columns = if t.is(DbBackend::Postgres) {
        "price numeric(10, 2), due timestamptz(0), rate real, terms jsonb"
    } else if t.is(DbBackend::MySql) {
        "price decimal(10, 2), due datetime, rate float, terms json"
    } else {
        "price real, due text, rate real, terms text"
    };
    t.execute(&format!(
        "CREATE TABLE {table} (id int PRIMARY KEY, plan char(8), code char(8), note varchar(8), \
         {columns})"
    ))
    .await;
}

/// Declares an entity, and `check`, which compares the outcomes of conditions on its columns.
macro_rules! offers {
    ($module:ident, $table:literal, $($option:tt)*) => {
        mod $module {
            use hare_seaorm::{ChangeCapture, EntityChange};
            use sea_orm::entity::prelude::*;
            use sea_orm::{Set, Unchanged};

            use super::{Calls, Subscription, TestDb, decimal, record, terms, time};

            #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "club", payload = "before_and_after", $($option)*))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: i32,
                #[sea_orm(column_type = "Char(Some(8))", nullable)]
                pub plan: Option<String>,
                /// A `char(8)` that the entity does not declare.
                pub code: Option<String>,
                pub note: Option<String>,
                #[sea_orm(column_type = "Decimal(Some((10, 2)))", nullable)]
                pub price: Option<Decimal>,
                pub due: Option<DateTimeWithTimeZone>,
                pub rate: Option<f32>,
                pub terms: Option<Json>,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}

            pub(super) async fn check(t: &TestDb) {
                super::create_table(t, $table).await;
                t.execute(concat!("INSERT INTO ", $table, " (id) VALUES (1)")).await;
                let edit = ActiveModel {
                    id: Unchanged(1),
                    plan: Set(Some("free".to_owned())),
                    code: Set(Some("free".to_owned())),
                    note: Set(Some("free ".to_owned())),
                    price: Set(Some(decimal("1.5"))),
                    due: Set(Some(time("2026-12-01T14:00:00+02:00"))),
                    rate: Set(Some(0.1)),
                    terms: Set(Some(terms())),
                };
                // Only the first update is a transition.
                for _ in 0..2 {
                    edit.clone().update(&t.db).await.unwrap();
                }
                let pads = t.is(sea_orm::DbBackend::Postgres);
                let (matches, fails, differs) = ((1, 0), (0, 1), (0, 0));
                let cases: [(Column, Value, super::Counts); 10] = [
                    (Column::Plan, "free".into(), matches),
                    (Column::Plan, "fre".into(), differs),
                    (Column::Code, "free".into(), if pads { fails } else { matches }),
                    (Column::Note, "free".into(), fails),
                    (Column::Price, decimal("1.5000").into(), matches),
                    (Column::Price, decimal("1.504").into(), fails),
                    (Column::Due, time("2026-12-01T07:00:00-05:00").into(), matches),
                    (Column::Due, time("2026-12-01T12:00:00.25Z").into(), fails),
                    (Column::Rate, 0.1_f32.into(), matches),
                    (Column::Terms, terms().into(), matches),
                ];
                let cases = cases.map(|(column, value, expected)| {
                    let name = format!("{}-{}", column.as_str(), uuid::Uuid::now_v7());
                    let calls = Calls::<EntityChange<Entity>>::new();
                    let subscription = Subscription::with_state(&name, calls.clone(), record);
                    (name, subscription.when_becomes(column, value), calls, expected)
                });
                let (name, calls) = (format!("changed-{}", uuid::Uuid::now_v7()), Calls::new());
                let changed = Subscription::with_state(&name, calls.clone(), record)
                    .when_changed(<Column as sea_orm::Iterable>::iter());
                let mut cases = Vec::from(cases);
                cases.push((name, changed, calls, matches));
                super::assert_counts(t, cases).await;
            }
        }
    };
}

offers!(offer, "club_offer", strategy = "auto");
offers!(portable_offer, "club_portable_offer", strategy = "portable");

/// The numbers of calls and of failed attempts.
type Counts = (usize, usize);

async fn assert_counts<T>(t: &TestDb, cases: Vec<(String, Subscription, Calls<T>, Counts)>) {
    logs::listen();
    let mut relay = empty_relay(&t.db);
    let mut expectations = Vec::new();
    for (name, subscription, calls, expected) in cases {
        relay = relay.subscribe(subscription);
        expectations.push((name, calls, expected));
    }
    flush(&relay).await;
    for (name, calls, expected) in expectations {
        let mut lines = logs::about(&name);
        lines.retain(|line| line.name == FAILURE);
        assert_eq!((calls.take().len(), lines.len()), expected, "{name}");
        assert!(!lines.iter().any(|line| line.text.contains("free")));
    }
}

#[on_every_backend]
async fn a_condition_matches_the_stored_form_or_fails(t: TestDb) {
    offer::check(&t).await;
}

#[on_backends(postgres)]
async fn the_multi_statement_strategy_has_the_same_outcomes(t: TestDb) {
    portable_offer::check(&t).await;
}
