//! Fields that older events contain and newer ones omit. Old events are simulated by rewriting.

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::history::{self, ColumnErasureReport};
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm::{Error, MemoryDelivery, OutboxRelay, Start, Subscription, capture};
use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::subscriptions::admin;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::{ConnectionTrait, NotSet, Set, TransactionTrait, Unchanged};

use crate::entities::*;
use crate::library::{Library, in_request, keyed};

const TABLES: [&str; 2] = ["hare_outbox", "hare_history"];

mod patient {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "clinic_patient")]
    #[hare(capture(
        app = "clinic",
        payload = "before_and_after",
        envelope = "cloudevents",
        history,
        exclude(phone),
        renamed_from("Client"),
        removed_fields("fax")
    ))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        #[hare(renamed_from("number"))]
        pub id: i32,
        #[hare(sensitive, renamed_from("mail"))]
        pub email: Option<String>,
        pub phone: Option<String>,
        pub ward: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

/// A database with the tables of `patient` and `item`.
struct Clinic;

impl Clinic {
    async fn make(backend: Backend) -> TestDb {
        let t = TestDb::new(backend).await;
        t.create_table(patient::Entity).await;
        t.create_table(item::Entity).await;
        t
    }
}

fn new_patient(id: i32) -> patient::ActiveModel {
    patient::ActiveModel {
        id: Set(id),
        email: Set(Some("secret".to_owned())),
        phone: Set(None),
        ward: Set(1),
    }
}

async fn replace_everywhere(t: &TestDb, from: &str, to: &str) {
    for table in TABLES {
        replace_in_payloads(t, table, from, to).await;
    }
}

/// Adds `field` to every image of a patient.
async fn expose(t: &TestDb, field: &str) {
    replace_everywhere(t, r#""ward":"#, &format!(r#""{field}":"secret","ward":"#)).await;
}

/// Returns the warnings of `check` about stored values.
async fn findings(t: &TestDb) -> Vec<String> {
    let report = capture::check_only(&t.db, |label| label == "clinic.Patient");
    let report = report.await.unwrap();
    assert!(report.problems().is_empty(), "{report}");
    assert!(!report.to_string().contains("secret"), "{report}");
    let mut warnings = report.warnings().to_vec();
    warnings.retain(|warning| warning.contains("history::erase_column"));
    warnings
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn check_warns_about_stored_values_of_omitted_fields(t: Clinic) {
    new_patient(1).insert(&t.db).await.unwrap();
    assert!(findings(&t).await.is_empty());
    expose(&t, "email").await;
    expose(&t, "phone").await;

    let found = findings(&t).await;
    for table in TABLES {
        for field in ["email", "phone"] {
            let call = format!("::Entity>(\"{field}\", &db)`");
            let names_both = |text: &String| text.contains(table) && text.contains(&call);
            assert!(found.iter().any(names_both), "{found:?}");
        }
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn check_finds_values_under_former_names(t: Clinic) {
    new_patient(1).insert(&t.db).await.unwrap();
    expose(&t, "mail").await;
    replace_everywhere(&t, "clinic.Patient", "clinic.Client").await;
    let found = findings(&t).await;
    assert_eq!(found.len(), 2, "{found:?}");
    assert!(found[0].contains("`email`"), "{found:?}");
}

async fn erase(db: &impl ConnectionTrait, field: &str) -> ColumnErasureReport {
    history::erase_column::<patient::Entity>(field, db)
        .await
        .unwrap()
}

/// Delivers all events, and erases `note`, which `item` still captures.
async fn erase_notes(t: &TestDb) {
    deliver(&t.db).await;
    let report = history::erase_column::<item::Entity>("note", &t.db)
        .await
        .unwrap();
    assert!(report.is_complete() && report.is_still_captured);
}

fn counts(report: &ColumnErasureReport) -> [usize; 4] {
    [
        report.outbox_events,
        report.history_events,
        report.undelivered,
        report.dead_letters,
    ]
}

/// Returns the number of events with an exposed value in each of [`TABLES`].
async fn secrets(t: &TestDb) -> Vec<usize> {
    let mut counts = Vec::new();
    for table in TABLES {
        let stored = payloads(t, table).await;
        counts.push(
            stored
                .iter()
                .filter(|(_, text)| text.contains("secret"))
                .count(),
        );
    }
    counts
}

async fn add_patients(t: &TestDb, count: i32) {
    patient::Entity::insert_many((1..=count).map(new_patient))
        .exec(&t.db)
        .await
        .unwrap();
}

/// Adds `email` to the outbox events that match `condition`, in one statement.
async fn expose_where(t: &TestDb, condition: &str) {
    let texts = r#"'"ward":', '"email":"secret","ward":'"#;
    let payload = match t.backend {
        Backend::Postgres => format!("REPLACE(payload::text, {texts})::json"),
        _ => format!("REPLACE(payload, {texts})"),
    };
    t.execute(&format!(
        "UPDATE hare_outbox SET payload = {payload} WHERE {condition}"
    ))
    .await;
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn check_reads_only_the_ends_of_a_table(t: Clinic) {
    add_patients(&t, 2001).await;
    let stored = payloads(&t, "hare_outbox").await;
    for (index, expected) in [(1000, 0), (1001, 1)] {
        expose_where(&t, &format!("sequence = {}", stored[index].0)).await;
        assert_eq!(findings(&t).await.len(), expected);
    }
}

#[on_every_backend]
async fn a_column_is_erased_under_every_name_and_nothing_else_changes(t: Clinic) {
    let row = new_patient(1).insert(&t.db).await.unwrap();
    replace_everywhere(&t, "clinic.Patient", "clinic.Client").await;
    new_patient(1).update(&t.db).await.unwrap();
    row.delete(&t.db).await.unwrap();
    let mut expected = payloads(&t, "hare_outbox").await;
    for (_, text) in &mut expected {
        text.insert_str(text.len() - 2, r#","hare_erased":["email","fax","mail"]"#);
    }
    for field in ["email", "mail", "fax"] {
        expose(&t, field).await;
    }
    deliver(&t.db).await;

    for field in ["email", "fax"] {
        let report = erase(&t.db, field).await;
        assert_eq!(counts(&report), [3, 3, 0, 0]);
        assert!(report.is_complete() && !report.is_still_captured);
        assert_eq!(counts(&erase(&t.db, field).await), [0; 4]);
    }
    assert_eq!(payloads(&t, "hare_outbox").await, expected);
    assert_eq!(secrets(&t).await, [0, 0]);
    assert!(findings(&t).await.is_empty());
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_erasure_spans_several_batches(t: Clinic) {
    add_patients(&t, 700).await;
    expose_where(&t, "sequence > 0").await;
    t.execute("UPDATE hare_outbox SET published_at = created_at")
        .await;
    assert_eq!(counts(&erase(&t.db, "email").await), [700, 0, 0, 0]);
    assert_eq!(secrets(&t).await, [0, 0]);
}

#[on_backends(postgres, mysql, sqlite, matrix(mariadb))]
async fn another_entity_keeps_a_field_of_the_same_name(t: Clinic) {
    add_item(&t.db, 1, 1).await;
    replace_in_payloads(
        &t,
        "hare_outbox",
        r#""pos":"#,
        r#""email":"clinic.Patient","pos":"#,
    )
    .await;
    deliver(&t.db).await;
    assert!(findings(&t).await.is_empty());
    assert_eq!(counts(&erase(&t.db, "email").await), [0; 4]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn keys_and_unknown_fields_are_refused(t: Clinic) {
    for (field, reason) in [
        ("id", "primary key"),
        ("number", "primary key"),
        ("emial", "removed_fields"),
    ] {
        let error = history::erase_column::<patient::Entity>(field, &t.db)
            .await
            .unwrap_err();
        assert!(matches!(error, Error::Validation { .. }), "{error:?}");
        assert!(error.to_string().contains(reason), "{error}");
    }
}

#[on_every_backend]
async fn pending_events_and_dead_letters_are_left_and_counted(t: Clinic) {
    add_patients(&t, 4).await;
    expose(&t, "mail").await;
    for (id, column) in [(1, "published_at"), (2, "dead_lettered_at")] {
        t.execute(&format!(
            "UPDATE hare_outbox SET {column} = created_at, last_error = 'secret' \
             WHERE ordering_key = 'clinic.Patient:{id}'"
        ))
        .await;
    }
    let report = erase(&t.db, "email").await;
    assert_eq!(counts(&report), [1, 4, 2, 1]);
    assert!(!report.is_complete());
    assert_eq!(secrets(&t).await, [3, 0]);
    assert_eq!(t.count("hare_outbox WHERE last_error IS NOT NULL").await, 1);
    assert_eq!(findings(&t).await.len(), 1);
    let history = history::of_id::<patient::Entity>(1, &t.db).await.unwrap();
    assert_eq!(history.changes[0].erased_fields, ["email"]);
}

#[on_every_backend]
async fn an_event_keeps_the_column_until_every_subscription_has_it(t: Clinic) {
    let mail = MemoryDelivery::new();
    mail.fail_next(1);
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .subscribe(Subscription::new("search", MemoryDelivery::new()))
        .subscribe(Subscription::new("mail", mail).max_delivery_attempts(1));
    add_patients(&t, 1).await;
    expose(&t, "email").await;
    relay.flush(100).await.unwrap();
    assert_eq!(counts(&erase(&t.db, "email").await), [0, 1, 0, 1]);

    let handle = admin(&t).subscription("mail").await.unwrap();
    handle
        .dead_letters()
        .retry(&DeadLetterFilter::all())
        .await
        .unwrap();
    assert_eq!(counts(&erase(&t.db, "email").await), [0, 0, 1, 0]);
    relay.flush(100).await.unwrap();

    let admin = OutboxAdmin::new(t.db.clone());
    admin
        .create_subscription("late")
        .start_at(Start::Retained)
        .await
        .unwrap();
    assert_eq!(counts(&erase(&t.db, "email").await), [0, 0, 1, 0]);
    admin.remove_subscription("late").await.unwrap();

    t.execute("UPDATE hare_delivery SET last_error = 'secret' WHERE sequence > 0")
        .await;
    assert_eq!(counts(&erase(&t.db, "email").await), [1, 0, 0, 0]);
    assert_eq!(
        t.count("hare_delivery WHERE last_error IS NOT NULL").await,
        0
    );
    assert_eq!(t.count("hare_attempt").await, 0);
}

#[on_every_backend]
async fn every_call_reports_the_places_that_may_hold_copies(t: Library) {
    let loan = keyed::ActiveModel {
        id: Set(1),
        status: Set("open".to_owned()),
        reader: Set(Some("Zoe".to_owned())),
    };
    in_request("by Zoe", loan.insert(&t.db)).await.unwrap();
    replace_in_payloads(&t, "hare_outbox", r#""pk":"#, r#""actor":"Zoe","pk":"#).await;
    deliver(&t.db).await;
    for _ in 0..2 {
        let report = history::erase_column::<keyed::Entity>("reader", &t.db)
            .await
            .unwrap();
        assert_eq!(Vec::from_iter(report.remaining_headers), ["request"]);
        assert_eq!(Vec::from_iter(report.remaining_extensions), ["actor"]);
        assert_eq!(Vec::from_iter(report.remaining_columns), ["ordering_key"]);
    }
}

#[on_backends(postgres, mariadb, mysql)]
async fn concurrent_erasures_do_not_restore_each_others_columns(t: Clinic) {
    add_patients(&t, 1).await;
    expose(&t, "email").await;
    expose(&t, "phone").await;
    deliver(&t.db).await;
    let txn = t.db.begin().await.unwrap();
    assert!(erase(&txn, "email").await.is_complete());
    let commit = async {
        until_someone_waits_for_a_lock(&t).await;
        txn.commit().await.unwrap();
    };
    let (second, ()) = tokio::join!(erase(&t.db, "phone"), commit);
    assert_eq!(counts(&second), [1, 1, 0, 0]);
    assert_eq!(secrets(&t).await, [0, 0]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_replay_sends_the_event_without_the_column(t: Items) {
    add_item(&t.db, 1, 1).await;
    erase_notes(&t).await;
    let receiver = MemoryDelivery::new();
    let relay = OutboxRelay::new(t.db.clone(), receiver.clone());
    assert_eq!(relay.replay().await.unwrap(), 1);
    let sent: serde_json::Value = receiver.events()[0].payload.parse().unwrap();
    assert_eq!(sent["after"], serde_json::json!({"id": 1, "pos": 1}));
    assert_eq!(sent["hare_erased"], serde_json::json!(["note"]));
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_erased_column_is_neither_null_nor_a_difference(t: Items) {
    add_item(&t.db, 1, 1).await;
    erase_notes(&t).await;
    move_item(&t.db, 1, 2).await;
    let history = item_history(&t.db, 1).await;
    let written = times(&history.changes);
    assert_eq!(history.at(written[0]).unwrap().unwrap().note, NotSet);
    let differences = history.differences(written[0], written[1]).unwrap();
    assert!(matches!(&differences[..], [only] if only.column == "pos"));
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_undo_fails_only_if_it_needs_the_erased_value(t: Items) {
    let row = add_item(&t.db, 1, 1).await;
    in_request("delete", row.delete(&t.db)).await.unwrap();
    add_item(&t.db, 2, 1).await;
    let edited = item::ActiveModel {
        id: Unchanged(2),
        pos: NotSet,
        note: Set(Some("edited".to_owned())),
    };
    in_request("edit", edited.update(&t.db)).await.unwrap();
    in_request("move", move_item(&t.db, 2, 5)).await;
    erase_notes(&t).await;

    undo_request(&t.db, "move").await;
    assert_eq!(
        t.count("cases_item WHERE pos = 1 AND note = 'edited'")
            .await,
        1
    );
    for request in ["delete", "edit"] {
        let reason = refused_undo(&t, &changes_of(&t.db, request).await).await;
        assert!(reason.contains("`note` was erased"), "{reason}");
    }
}

#[on_every_backend]
async fn an_event_that_predates_the_column_can_still_be_undone(t: Items) {
    let row = add_item(&t.db, 1, 1).await;
    in_request("delete", row.delete(&t.db)).await.unwrap();
    replace_in_payloads(&t, "hare_outbox", r#","note":"private""#, "").await;
    erase_notes(&t).await;
    undo_losing(&t, &changes_of(&t.db, "delete").await, "cases_item.note").await;
    assert_eq!(t.count("cases_item").await, 1);
}
