//! Triggers skip updates of ignored columns, and mark the events that an undo causes.

use hare_seaorm::history::{self, Change};
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::{ConnectionTrait, TransactionTrait};

use crate::fixture::{CREATE_LOAN, entity, install, is_from_trigger, take};
use crate::lending::trigger;

entity!(poster, "poster", [triggers, history, payload = "before_and_after", ignore(views)], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    pub price: i32,
    pub views: i32,
});

#[on_backends(postgres)]
async fn raw_views_are_ignored_and_an_undo_is_marked(t: TestDb) {
    let ddl =
        format!("{CREATE_LOAN}; CREATE TABLE poster (id int PRIMARY KEY, price int, views int)");
    install(&t, &ddl, &["Loan", "Poster"]).await;
    t.execute(
        "INSERT INTO loan VALUES (1); INSERT INTO poster VALUES (1, 10, 0);
         UPDATE poster SET views = 1; UPDATE poster SET price = 12, views = 2;
         INSERT INTO poster VALUES (1, 12, 3) ON CONFLICT (id) DO UPDATE SET price = 12, views = 3",
    )
    .await;
    assert_eq!(take(&t).await.len(), 3);
    let history = history::of_id::<poster::Entity>(1, &t.db).await.unwrap();
    assert_eq!(history.changes.len(), 2);

    let body = "UPDATE loan SET status = NEW.price";
    t.execute(&trigger("AFTER UPDATE ON poster", body)).await;
    let transaction = t.db.begin().await.unwrap();
    let undo = history::undo(&history.changes[1..], &transaction);
    undo.await.unwrap();
    let later = transaction.execute_unprepared("DELETE FROM loan");
    later.await.unwrap();
    transaction.commit().await.unwrap();

    assert_eq!(t.count("poster WHERE price = 10 AND views = 3").await, 1);
    let is_undo = |event| Change::from_event(event).unwrap().is_undo();
    let events = take(&t).await;
    let marks = events.iter().map(|e| (is_from_trigger(e), is_undo(e)));
    assert_eq!(
        Vec::from_iter(marks),
        [(false, true), (true, true), (true, false)]
    );
}
