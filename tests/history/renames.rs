//! History after an entity or a field was renamed. Old names are simulated by rewriting events.

use chrono::Utc;
use hare_seaorm::history::{self, History};
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::{EntityTrait, NotSet, Set, Unchanged};

use crate::entities::*;
use crate::library::in_request;

/// Declares all its former names, unlike `item`.
mod loan {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "cases_loan")]
    #[hare(capture(
        app = "cases",
        payload = "before_and_after",
        outbox = hare_seaorm::history::Entity,
        renamed_from("Lending", "old_app.Borrowing"),
        removed_fields("fax")
    ))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        #[hare(renamed_from("state", "stage"))]
        pub status: String,
        pub reader: Option<String>,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

/// A database with the library's tables and the table of `loan`.
struct Loans;

impl Loans {
    async fn make(backend: Backend) -> TestDb {
        let t = TestDb::new(backend).await;
        t.create_table(loan::Entity).await;
        t
    }
}

async fn add_loan(t: &TestDb) -> loan::Model {
    let new = loan::ActiveModel {
        id: Set(1),
        status: Set("open".to_owned()),
        reader: Set(Some("Ada Lovelace".to_owned())),
    };
    new.insert(&t.db).await.unwrap()
}

async fn set_status(t: &TestDb, status: &str) {
    let changed = loan::ActiveModel {
        id: Unchanged(1),
        status: Set(status.to_owned()),
        ..Default::default()
    };
    changed.update(&t.db).await.unwrap();
}

async fn loans(t: &TestDb) -> Vec<loan::Model> {
    loan::Entity::find().all(&t.db).await.unwrap()
}

async fn loan_history(t: &TestDb) -> History<loan::Entity> {
    history::of_id::<loan::Entity>(1, &t.db).await.unwrap()
}

/// Returns the loan's status at the time of each of its changes.
fn statuses(history: &History<loan::Entity>) -> Vec<String> {
    let rows = times(&history.changes)
        .into_iter()
        .map(|time| history.at(time).unwrap().unwrap());
    rows.map(|row| row.status.unwrap()).collect()
}

/// Rewrites the events with `label` as if they had been written under the label `former`.
async fn relabel(t: &TestDb, table: &str, label: &str, former: &str) {
    replace_in_payloads(t, table, label, former).await;
    let (topic, former_topic) = (label.to_lowercase(), former.to_lowercase());
    t.execute(&format!(
        "UPDATE {table} SET ordering_key = REPLACE(ordering_key, '{label}', '{former}'), \
         topic = REPLACE(topic, '{topic}', '{former_topic}')"
    ))
    .await;
}

/// Rewrites the events as if the field `name` had been called `former`.
async fn rename_field(t: &TestDb, table: &str, name: &str, former: &str) {
    replace_in_payloads(t, table, &format!("\"{name}\""), &format!("\"{former}\"")).await;
}

/// Writes one change of a loan under each of the entity's three labels. Returns the inserted row.
async fn write_under_each_label(t: &TestDb) -> loan::Model {
    let row = add_loan(t).await;
    relabel(t, "hare_history", "cases.Loan", "old_app.Borrowing").await;
    in_request("one", set_status(t, "overdue")).await;
    relabel(t, "hare_history", "cases.Loan", "cases.Lending").await;
    in_request("two", set_status(t, "lost")).await;
    row
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn history_spans_the_declared_names_of_an_entity(t: Loans) {
    let row = write_under_each_label(&t).await;
    let history = history::of(&row, &t.db).await.unwrap();
    assert_eq!(statuses(&history), ["open", "overdue", "lost"]);
    assert_eq!(history.known_since(), None);
    assert!(
        history
            .changes
            .iter()
            .all(|change| change.model == "cases.Loan")
    );
    assert_eq!(changes_of(&t.db, "one").await[0].model, "cases.Loan");
    crate::paging::compare_with_unbounded::<loan::Entity>(&t.db, 1, 2)
        .await
        .unwrap();
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn erase_reaches_events_under_former_names(t: Loans) {
    write_under_each_label(&t).await;
    history::erase(&loan_history(&t).await.changes, &t.db)
        .await
        .unwrap();
    let stored = payloads(&t, "hare_history").await;
    assert_eq!(stored.len(), 3);
    assert!(
        stored
            .iter()
            .all(|(_, payload)| !payload.contains("Lovelace")),
        "{stored:?}"
    );
    assert_eq!(loan_history(&t).await.changes.len(), 3);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn undo_reverts_changes_under_former_names(t: Loans) {
    let row = write_under_each_label(&t).await;
    let later = changes_of(&t.db, "two").await[0].event_id;
    let reason = refused_undo(&t, &changes_of(&t.db, "one").await).await;
    assert!(reason.contains(&later.to_string()), "{reason}");

    undo_request(&t.db, "two").await;
    undo_request(&t.db, "one").await;
    assert_eq!(loans(&t).await, [row]);
}

#[on_every_backend]
async fn history_spans_the_declared_names_of_a_field(t: Loans) {
    let row = add_loan(&t).await;
    rename_field(&t, "hare_history", "status", "stage").await;
    set_status(&t, "overdue").await;
    rename_field(&t, "hare_history", "status", "state").await;
    set_status(&t, "lost").await;

    let history = loan_history(&t).await;
    let written = times(&history.changes);
    assert_eq!(statuses(&history), ["open", "overdue", "lost"]);
    assert_eq!(history.changes[1].changed, Some(vec!["status".to_owned()]));
    let overall = history.differences(written[0], written[2]).unwrap();
    for (differences, after) in [
        (history.changes[1].differences(), "overdue"),
        (overall, "lost"),
    ] {
        let expected = format!(r#"[{{"column":"status","before":"open","after":"{after}"}}]"#);
        assert_eq!(serde_json::to_string(&differences).unwrap(), expected);
    }

    history::undo(&history.changes[1..], &t.db).await.unwrap();
    assert_eq!(loans(&t).await, [row]);
    let restored = history
        .at(written[1])
        .unwrap()
        .unwrap()
        .update(&t.db)
        .await
        .unwrap();
    assert_eq!(restored.status, "overdue");
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_delete_is_undone_after_the_entity_and_a_field_were_renamed(t: Loans) {
    let row = add_loan(&t).await;
    in_request("one", row.clone().delete(&t.db)).await.unwrap();
    relabel(&t, "hare_history", "cases.Loan", "cases.Lending").await;
    rename_field(&t, "hare_history", "status", "state").await;
    undo_request(&t.db, "one").await;
    assert_eq!(loans(&t).await, [row]);
}

#[on_backends(sqlite)]
async fn an_undo_refuses_to_lose_the_remaining_column_of_a_removed_field(t: Loans) {
    t.execute("ALTER TABLE cases_loan ADD fax text").await;
    let row = add_loan(&t).await;
    in_request("one", row.delete(&t.db)).await.unwrap();
    undo_losing(&t, &changes_of(&t.db, "one").await, "cases_loan.fax").await;
}

#[on_every_backend]
async fn a_removed_field_is_not_mistaken_for_a_renamed_one(t: Loans) {
    let row = add_loan(&t).await;
    in_request("one", row.clone().delete(&t.db)).await.unwrap();
    // Since these events, `fax` was removed and `reader` was added.
    rename_field(&t, "hare_history", "reader", "fax").await;

    let history = loan_history(&t).await;
    let expected = loan::ActiveModel {
        id: Set(1),
        status: Set("open".to_owned()),
        reader: NotSet,
    };
    assert_eq!(
        history.at(history.changes[0].occurred_at).unwrap(),
        Some(expected)
    );
    undo_losing(&t, &changes_of(&t.db, "one").await, "cases_loan.reader").await;
    assert_eq!(
        loans(&t).await,
        [loan::Model {
            reader: None,
            ..row
        }]
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_undeclared_entity_rename_is_reported(t: Items) {
    let row = add_item(&t.db, 1, 1).await;
    move_item(&t.db, 1, 2).await;
    relabel(&t, "hare_outbox", "cases.Item", "cases.Article").await;
    assert_unsupported(&history::of(&row, &t.db).await.unwrap_err(), "renamed_from");

    // A change under the new name does not hide the older ones.
    move_item(&t.db, 1, 3).await;
    assert_unsupported(
        &history::of_id::<item::Entity>(1, &t.db).await.unwrap_err(),
        "renamed_from",
    );
    let paged = history::of_paged(&row, history::PageOptions::new(1), &t.db).await;
    assert_unsupported(&paged.unwrap_err(), "renamed_from");

    // A row that was inserted after the rename has its whole history.
    add_item(&t.db, 2, 7).await;
    let history = item_history(&t.db, 2).await;
    assert_eq!(
        (history.changes.len(), pos_at(&history, Utc::now())),
        (1, Some(7))
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_undeclared_field_rename_is_reported(t: Items) {
    let row = add_item(&t.db, 1, 1).await;
    in_request("one", row.delete(&t.db)).await.unwrap();
    rename_field(&t, "hare_outbox", "note", "remark").await;

    let history = item_history(&t.db, 1).await;
    assert_unsupported(
        &history.at(history.changes[0].occurred_at).unwrap_err(),
        "renamed_from",
    );
    // Treating `note` as a column that was added later would lose its value.
    let reason = refused_undo(&t, &changes_of(&t.db, "one").await).await;
    assert!(reason.contains("`remark`"), "{reason}");
    assert_eq!(t.count("cases_item").await, 0);

    // Versions that were written after the rename are readable.
    add_item(&t.db, 1, 7).await;
    assert_eq!(pos_at(&item_history(&t.db, 1).await, Utc::now()), Some(7));
}
