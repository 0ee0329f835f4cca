//! `when_becomes` on the events of triggers, for columns that store a value in another form.

use hare_seaorm::{EntityChange, OutboxRelay, Subscription};
use hare_seaorm_tests::{TestDb, on_backends, within};
use sea_orm::Value;
use sea_orm::prelude::{DateTimeWithTimeZone, Decimal};
use tokio::sync::mpsc;

use crate::fixture::{entity, install};

entity!(tariff, "tariff", [triggers, payload = "before_and_after"], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    #[sea_orm(column_type = "Char(Some(8))", nullable)]
    pub plan: Option<String>,
    pub price: Option<Decimal>,
    pub due: Option<DateTimeWithTimeZone>,
    pub rate: Option<f32>,
});

#[on_backends(postgres)]
async fn a_condition_matches_the_stored_form(t: TestDb) {
    let ddl = "CREATE TABLE tariff (id int PRIMARY KEY, plan char(8), price numeric(10, 2), \
        due timestamptz(0), rate real); INSERT INTO tariff (id) VALUES (1)";
    install(&t, ddl, &["Tariff"]).await;
    t.execute(
        "UPDATE tariff SET plan = 'free', price = 1.5, due = '2026-12-01 14:00+02', rate = 0.1",
    )
    .await;
    let due: DateTimeWithTimeZone = "2026-12-01T07:00:00-05:00".parse().unwrap();
    let cases: [(&'static str, tariff::Column, Value); 4] = [
        ("due", tariff::Column::Due, due.into()),
        ("plan", tariff::Column::Plan, "free".into()),
        ("price", tariff::Column::Price, Decimal::new(15, 1).into()),
        ("rate", tariff::Column::Rate, 0.1_f32.into()),
    ];
    let (sender, mut calls) = mpsc::unbounded_channel();
    let mut relay = OutboxRelay::with_subscriptions(t.db.clone());
    for (name, column, value) in cases {
        let sender = sender.clone();
        let handler = move |_: EntityChange<tariff::Entity>| std::future::ready(sender.send(name));
        relay = relay.subscribe(Subscription::typed(name, handler).when_becomes(column, value));
    }
    within(Box::pin(relay.flush(100))).await.unwrap();
    let mut names = Vec::from_iter(std::iter::from_fn(|| calls.try_recv().ok()));
    names.sort_unstable();
    assert_eq!(names, ["due", "plan", "price", "rate"]);
}
