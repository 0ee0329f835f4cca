//! Reading history: who changed a row, when, and how.

use chrono::TimeDelta;
use hare_seaorm::capture::{self, ContextHeaders, Operation, backfill, with_context};
use hare_seaorm::history::{self, Change, Difference};
use hare_seaorm::{Connection, Error, OutboxMessage, outbox};
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::sea_query::Expr;
use sea_orm::{
    ColumnTrait, ConnectionTrait, EntityTrait, IntoActiveModel, QueryFilter, QueryOrder,
    QuerySelect, Set, Statement, TransactionTrait, TryIntoModel, Unchanged,
};
use serde_json::{Value as Json, json};

use crate::library::*;

fn to_json(differences: Vec<Difference>) -> Json {
    serde_json::from_str(&serde_json::to_string(&differences).unwrap()).unwrap()
}

fn operations(changes: &[Change]) -> Vec<Operation> {
    changes.iter().map(|change| change.operation).collect()
}

fn difference(column: &str, before: impl Into<Json>, after: impl Into<Json>) -> Json {
    json!({"column": column, "before": before.into(), "after": after.into()})
}

#[on_every_backend]
async fn history_lists_each_change_with_its_user_and_differences(t: Library) {
    let ada = add_author(&t, "Ada").await;
    let other = add_author(&t, "Bob").await;
    let user = ContextHeaders::new().header("user", &17).unwrap();
    let renamed = author::ActiveModel {
        name: Set("Ada L.".to_owned()),
        ..ada.clone().into_active_model()
    };
    let ada = with_context(user, renamed.update(&t.db)).await.unwrap();
    // A bulk update, then an update of only the sensitive column `email`.
    author::Entity::update_many()
        .col_expr(author::Column::Name, Expr::val("Anon"))
        .exec(&t.db)
        .await
        .unwrap();
    author::ActiveModel {
        id: Unchanged(ada.id),
        email: Set(None),
        ..Default::default()
    }
    .update(&t.db)
    .await
    .unwrap();
    ada.clone().delete(&t.db).await.unwrap();

    let history = history::of(&ada, &t.db).await.unwrap();
    let changes = &history.changes;
    assert_eq!(
        operations(changes),
        [
            Operation::Insert,
            Operation::Update,
            Operation::Update,
            Operation::Update,
            Operation::Delete
        ]
    );
    assert!(changes.is_sorted_by_key(|change| change.occurred_at));
    assert!(
        changes.iter().all(|change| change.model == "archive.Author"
            && change.pk.parse::<i32>().unwrap() == ada.id)
    );
    assert_eq!(
        changes
            .iter()
            .map(|change| change.header::<i32>("user").unwrap())
            .collect::<Vec<_>>(),
        [None, Some(17), None, None, None]
    );
    let differences: Vec<Json> = changes
        .iter()
        .map(|change| to_json(change.differences()))
        .collect();
    assert_eq!(
        differences,
        [
            json!([
                difference("id", Json::Null, ada.id),
                difference("name", Json::Null, "Ada")
            ]),
            json!([difference("name", "Ada", "Ada L.")]),
            json!([difference("name", "Ada L.", "Anon")]),
            json!([difference("email", Json::Null, Json::Null)]),
            json!([
                difference("id", ada.id, Json::Null),
                difference("name", "Anon", Json::Null)
            ]),
        ]
    );
    // Another row's history has only its own changes.
    let others = history::of_id::<author::Entity>(other.id, &t.db)
        .await
        .unwrap();
    assert_eq!(
        operations(&others.changes),
        [Operation::Insert, Operation::Update]
    );
    // Neither `Debug` output nor errors contain values.
    assert!(!format!("{history:?} {:?}", changes[1].differences()).contains("Ada"));
    let wrong = changes[1]
        .header::<Vec<String>>("user")
        .unwrap_err()
        .to_string();
    assert!(
        wrong.contains("the header `user`") && !wrong.contains("17"),
        "{wrong}"
    );
}

#[on_every_backend]
async fn the_schema_check_requires_the_history_table(t: Library) {
    let report = capture::check_only(&t.db, |label| label.starts_with("archive."))
        .await
        .unwrap();
    assert!(report.problems().is_empty(), "{report}");
    Library::down(&t).await;
    let report = capture::check_only(&t.db, |label| label == "archive.Shelf")
        .await
        .unwrap();
    assert!(
        report.problems().concat().contains("hare_history"),
        "{report}"
    );
}

#[on_every_backend]
async fn at_returns_the_row_as_it_was_at_that_time(t: Library) {
    let shelf = add_shelf(&t.db, "cellar").await;
    let first = add_book(&t.db, shelf.id, "Notes").await;
    let second = book::ActiveModel {
        genre: Set(book::Genre::Essay),
        price: Set("0.0001".parse().unwrap()),
        cover: Set(None),
        details: Set(json!(null)),
        ..first.clone().into_active_model()
    };
    let second = second.update(&t.db).await.unwrap();
    second.clone().delete(&t.db).await.unwrap();

    let history = history::of(&first, &t.db).await.unwrap();
    let [inserted, updated, deleted] = [0, 1, 2].map(|change| history.changes[change].occurred_at);
    let moment = TimeDelta::microseconds(1);
    let at = |time| {
        history
            .at(time)
            .unwrap()
            .map(|row| row.try_into_model().unwrap())
    };
    assert_eq!(at(inserted - moment), None);
    assert_eq!(at(inserted), Some(first.clone()));
    assert_eq!(at(updated - moment), Some(first.clone()));
    assert_eq!(at(deleted - moment), Some(second));
    assert_eq!(at(deleted), None);

    let differences = history.differences(inserted, updated).unwrap();
    let columns: Vec<&str> = differences
        .iter()
        .map(|difference| difference.column.as_str())
        .collect();
    assert_eq!(columns, ["cover", "details", "genre", "price"]);
    assert_eq!(
        to_json(differences)[2],
        difference("genre", "novel", "essay")
    );
    assert_eq!(history.differences(updated, updated).unwrap(), []);
    assert_eq!(history.differences(updated, deleted).unwrap().len(), 8);

    // SeaORM's `insert` restores the row.
    let restored = history
        .at(inserted)
        .unwrap()
        .unwrap()
        .insert(&t.db)
        .await
        .unwrap();
    assert_eq!(restored, first);
    assert_eq!(history::of(&first, &t.db).await.unwrap().changes.len(), 4);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn columns_omitted_from_events_are_not_set(t: Library) {
    let ada = add_author(&t, "Ada").await;
    let history = history::of(&ada, &t.db).await.unwrap();
    let row = history.at(history.changes[0].occurred_at).unwrap().unwrap();
    assert_eq!(
        row,
        author::ActiveModel {
            id: Set(ada.id),
            name: Set("Ada".to_owned()),
            email: sea_orm::NotSet
        }
    );
    // Restoring that version leaves the email unchanged.
    author::ActiveModel {
        name: Set("?".to_owned()),
        ..ada.clone().into_active_model()
    }
    .update(&t.db)
    .await
    .unwrap();
    assert_eq!(row.update(&t.db).await.unwrap(), ada);
}

#[on_every_backend]
async fn a_row_that_predates_its_events_is_known_only_since_them(t: Library) {
    let new = author::ActiveModel {
        name: Set("Old".to_owned()),
        email: Set(None),
        ..Default::default()
    };
    sea_orm::Insert::one(new)
        .exec_without_returning(&t.db)
        .await
        .unwrap();
    let old = author::Entity::find().one(&t.db).await.unwrap().unwrap();
    let now = chrono::Utc::now();
    let name = |history: &history::History<author::Entity>, time| {
        history.at(time).unwrap().map(|row| row.name)
    };
    let unchanged = history::of(&old, &t.db).await.unwrap();
    assert_eq!(
        (
            unchanged.changes.len(),
            name(&unchanged, chrono::Utc::now())
        ),
        (0, Some(Set("Old".to_owned())))
    );
    assert!(
        unchanged
            .at(now)
            .unwrap_err()
            .to_string()
            .contains("incomplete")
    );

    let renamed = author::ActiveModel {
        name: Set("New".to_owned()),
        ..old.clone().into_active_model()
    };
    renamed.update(&t.db).await.unwrap();
    let history = history::of(&old, &t.db).await.unwrap();
    assert_eq!(history.known_since(), Some(history.changes[0].occurred_at));
    assert!(
        history
            .at(now - TimeDelta::days(1))
            .unwrap_err()
            .to_string()
            .contains("incomplete")
    );
    assert_eq!(
        name(&history, chrono::Utc::now()),
        Some(Set("New".to_owned()))
    );

    // A backfill records the current row as a snapshot.
    let another = add_shelf(&t.db, "attic").await;
    t.execute("DELETE FROM hare_history").await;
    backfill::<shelf::Entity>(&t.db).await.unwrap();
    let history = history::of(&another, &t.db).await.unwrap();
    assert!(history.changes[0].is_snapshot);
    assert_eq!(
        history
            .at(history.changes[0].occurred_at)
            .unwrap()
            .unwrap()
            .try_into_model()
            .unwrap(),
        another
    );
    // A row that never existed has an empty history.
    let nobody = history::of_id::<author::Entity>(999, &t.db).await.unwrap();
    assert_eq!((nobody.changes.len(), nobody.at(now).unwrap()), (0, None));
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_row_with_a_composite_key_has_a_history(t: Library) {
    let (ada, shelf) = (
        add_author(&t, "Ada").await,
        add_shelf(&t.db, "cellar").await,
    );
    let (one, two) = (
        add_book(&t.db, shelf.id, "One").await,
        add_book(&t.db, shelf.id, "Two").await,
    );
    for book in [&one, &two] {
        add_authorship(&t.db, ada.id, book.id).await;
    }
    // A cascading delete is recorded.
    one.clone().delete(&t.db).await.unwrap();
    let history = history::of_id::<authorship::Entity>((ada.id, one.id), &t.db)
        .await
        .unwrap();
    assert_eq!(
        operations(&history.changes),
        [Operation::Insert, Operation::Delete]
    );
    let history = history::of_id::<authorship::Entity>((ada.id, two.id), &t.db)
        .await
        .unwrap();
    assert_eq!(operations(&history.changes), [Operation::Insert]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn history_follows_a_change_of_the_primary_key(t: Library) {
    let cellar = add_shelf(&t.db, "cellar").await;
    let attic = shelf::ActiveModel {
        id: Unchanged(cellar.id),
        room: Set("attic".to_owned()),
    };
    let attic = attic.update(&t.db).await.unwrap();
    renumber(&t, cellar.id, 77).await;
    let at = |history: &history::History<shelf::Entity>, time| {
        history
            .at(time)
            .unwrap()
            .map(|row| row.try_into_model().unwrap())
    };
    let moment = TimeDelta::microseconds(1);

    let history = history::of_id::<shelf::Entity>(77, &t.db).await.unwrap();
    assert_eq!(
        operations(&history.changes),
        [Operation::Insert, Operation::Update, Operation::Update]
    );
    let [inserted, updated, moved] = [0, 1, 2].map(|change| history.changes[change].occurred_at);
    assert_eq!(at(&history, inserted - moment), None);
    assert_eq!(at(&history, inserted), Some(cellar.clone()));
    assert_eq!(at(&history, moved - moment), Some(attic.clone()));
    assert_eq!(
        at(&history, moved),
        Some(shelf::Model {
            id: 77,
            ..attic.clone()
        })
    );

    let old = history::of(&cellar, &t.db).await.unwrap();
    assert_eq!(
        operations(&old.changes),
        [Operation::Insert, Operation::Update]
    );
    assert_eq!(at(&old, updated), Some(attic));
    assert_eq!(at(&old, chrono::Utc::now()), None);
    // No event under the old key records when the row left it.
    let refused = old.at(updated + moment).unwrap_err();
    assert!(
        matches!(refused, Error::Unsupported { .. }) && refused.to_string().contains("another key"),
        "{refused}"
    );
    // A row that an uncaptured write deleted is also absent now.
    t.execute("DELETE FROM archive_shelf").await;
    let history = history::of_id::<shelf::Entity>(77, &t.db).await.unwrap();
    assert_eq!(at(&history, chrono::Utc::now()), None);
}

#[on_every_backend]
async fn a_reused_key_has_the_history_of_its_latest_row(t: Library) {
    let cellar = add_shelf(&t.db, "cellar").await;
    let rooms = async |id: i32| {
        let history = history::of_id::<shelf::Entity>(id, &t.db).await.unwrap();
        let room = |change: &Change| {
            change.after.as_ref().unwrap().parse::<Json>().unwrap()["room"]
                .as_str()
                .unwrap()
                .to_owned()
        };
        history.changes.iter().map(room).collect::<Vec<_>>()
    };
    renumber(&t, cellar.id, 77).await;
    let hall = shelf::ActiveModel {
        id: Set(cellar.id),
        room: Set("hall".to_owned()),
    }
    .insert(&t.db)
    .await
    .unwrap();
    // Change the key, then change it back.
    renumber(&t, 77, 78).await;
    renumber(&t, 78, 77).await;
    assert_eq!(rooms(77).await, ["cellar"; 4]);
    assert_eq!(rooms(hall.id).await, ["cellar", "hall"]);
    hall.delete(&t.db).await.unwrap();
    renumber(&t, 77, cellar.id).await;
    assert_eq!(rooms(cellar.id).await, ["cellar"; 5]);

    // Change one column of a composite key.
    let (ada, shelf) = (add_author(&t, "Ada").await, cellar.id);
    let (one, two) = (
        add_book(&t.db, shelf, "One").await,
        add_book(&t.db, shelf, "Two").await,
    );
    add_authorship(&t.db, ada.id, one.id).await;
    authorship::Entity::update_many()
        .col_expr(authorship::Column::BookId, Expr::val(two.id))
        .exec(&t.db)
        .await
        .unwrap();
    let history = history::of_id::<authorship::Entity>((ada.id, two.id), &t.db)
        .await
        .unwrap();
    assert_eq!(
        operations(&history.changes),
        [Operation::Insert, Operation::Update]
    );
    let history = history::of_id::<authorship::Entity>((ada.id, one.id), &t.db)
        .await
        .unwrap();
    assert_eq!(history.at(chrono::Utc::now()).unwrap(), None);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_transaction_sees_its_own_changes(t: Library) {
    let txn = t.db.begin().await.unwrap();
    let shelf = add_shelf(&txn, "cellar").await;
    assert_eq!(history::of(&shelf, &txn).await.unwrap().changes.len(), 1);
    txn.rollback().await.unwrap();
    assert_eq!(history::of(&shelf, &t.db).await.unwrap().changes.len(), 0);
    let txn = Connection::new(t.db.clone()).begin().await.unwrap();
    let shelf = add_shelf(&txn, "cellar").await;
    assert_eq!(history::of(&shelf, &txn).await.unwrap().changes.len(), 1);
    txn.commit().await.unwrap();
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn with_header_returns_the_changes_of_a_request_in_order(t: Library) {
    let shelf = add_shelf(&t.db, "cellar").await;
    in_request("a'b\\", async {
        let ada = add_author(&t, "Ada").await;
        let book = add_book(&t.db, shelf.id, "Notes").await;
        add_authorship(&t.db, ada.id, book.id).await;
        book::Entity::update_many()
            .col_expr(book::Column::Title, Expr::val("Works"))
            .exec(&t.db)
            .await
            .unwrap();
        // A custom event is not a change.
        outbox::enqueue(
            &t.db,
            OutboxMessage::new("archive.mail", &json!({"model": 1})).unwrap(),
        )
        .await
        .unwrap();
    })
    .await;
    in_request("a'b\\\\", add_author(&t, "Bob")).await;
    let changes = history::with_header("request", "a'b\\", &t.db)
        .await
        .unwrap();
    let models: Vec<&str> = changes.iter().map(|change| change.model.as_str()).collect();
    assert_eq!(
        models,
        [
            "archive.Author",
            "archive.Book",
            "archive.Authorship",
            "archive.Book"
        ]
    );
    assert!(
        history::with_header("nobody's", "a'b\\", &t.db)
            .await
            .unwrap()
            .is_empty()
    );
}

#[on_every_backend]
async fn from_event_converts_only_captured_events(t: Library) {
    let (cellar, attic) = (
        add_shelf(&t.db, "cellar").await,
        add_shelf(&t.db, "attic").await,
    );
    add_author(&t, "Ada").await;
    let found = history::Entity::find()
        .filter(history::Column::Topic.eq("archive.shelf.inserted"))
        .order_by_desc(history::Column::Sequence)
        .limit(1);
    let events = found.all(&t.db).await.unwrap();
    let changes: Vec<Change> = events.iter().filter_map(Change::from_event).collect();
    assert_eq!(
        (changes.len(), changes[0].pk.parse::<i32>().unwrap()),
        (1, attic.id)
    );
    history::undo(&changes, &t.db).await.unwrap();
    assert_eq!(shelf::Entity::find().all(&t.db).await.unwrap(), [cellar]);
    let own = outbox::enqueue(&t.db, OutboxMessage::new("archive.mail", &1).unwrap())
        .await
        .unwrap();
    assert!(Change::from_event(&own.event).is_none());
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn header_values_are_compared_exactly(t: Library) {
    let values = [
        json!(17),
        json!(171),
        json!("17"),
        json!({"id": 17}),
        json!({"id": 171}),
        json!(true),
        json!("Zoë"),
        json!("zoë"),
    ];
    for value in &values {
        let headers = ContextHeaders::new()
            .header("user", value)
            .unwrap()
            .header("more", &1)
            .unwrap();
        with_context(headers, add_author(&t, &value.to_string())).await;
    }
    for value in &values {
        let changes = history::with_header("user", value, &t.db).await.unwrap();
        let names: Vec<Json> = changes
            .iter()
            .map(|change| change.after.as_ref().unwrap().parse::<Json>().unwrap()["name"].clone())
            .collect();
        assert_eq!(names, [Json::from(value.to_string())]);
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn the_default_payload_records_only_new_values(t: Library) {
    let new = loan::ActiveModel {
        status: Set("open".to_owned()),
        ..Default::default()
    };
    let loan = new.insert(&t.db).await.unwrap();
    loan::ActiveModel {
        status: Set("lost".to_owned()),
        ..loan.clone().into_active_model()
    }
    .update(&t.db)
    .await
    .unwrap();
    let history = history::of(&loan, &t.db).await.unwrap();
    assert_eq!(
        to_json(history.changes[1].differences()),
        json!([difference("status", Json::Null, "lost")])
    );
    assert_eq!(
        history
            .at(history.changes[0].occurred_at)
            .unwrap()
            .unwrap()
            .try_into_model()
            .unwrap(),
        loan
    );
    // With `payload = "keys"`, the history has the headers and the time, but no values.
    let renamed = key_only::ActiveModel {
        id: Unchanged(loan.id),
        status: Set("found".to_owned()),
        ..Default::default()
    };
    renamed.update(&t.db).await.unwrap();
    let history = history::of_id::<key_only::Entity>(loan.id, &t.db)
        .await
        .unwrap();
    assert_eq!(
        to_json(history.changes[0].differences()),
        json!([difference("status", Json::Null, Json::Null)])
    );
    let refused = history.at(chrono::Utc::now()).unwrap_err();
    assert!(
        matches!(refused, Error::Unsupported { .. })
            && refused.to_string().contains("before_and_after"),
        "{refused}"
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn history_reads_cloudevents_envelopes(t: Library) {
    let new = cloud::ActiveModel {
        status: Set("open".to_owned()),
        ..Default::default()
    };
    let loan = new.insert(&t.db).await.unwrap();
    let history = history::of(&loan, &t.db).await.unwrap();
    assert_eq!(
        history
            .at(chrono::Utc::now())
            .unwrap()
            .unwrap()
            .try_into_model()
            .unwrap(),
        loan
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn history_refuses_entities_without_the_default_ordering_key(t: Library) {
    let refusals = [
        history::of_id::<unordered::Entity>(1, &t.db).await.err(),
        history::of_id::<keyed::Entity>(1, &t.db).await.err(),
        history::of_id::<sunk::Entity>(1, &t.db).await.err(),
    ];
    for (refused, (name, reason)) in refusals.into_iter().zip([
        ("UnorderedLoan", "`unordered`"),
        ("KeyedLoan", "`ordering_key_with`"),
        ("SunkLoan", "a `sink`"),
    ]) {
        let text = refused.unwrap().to_string();
        assert!(text.contains(name) && text.contains(reason), "{text}");
    }
    // Their changes can still be found by header.
    let new = unordered::ActiveModel {
        status: Set("open".to_owned()),
        ..Default::default()
    };
    in_request("one", new.insert(&t.db)).await.unwrap();
    assert_eq!(
        history::with_header("request", "one", &t.db)
            .await
            .unwrap()
            .len(),
        1
    );
}

// The table also has 20,000 events of other ordering keys.
#[on_every_backend]
async fn reading_a_history_uses_an_index(t: Library) {
    let shelf = add_shelf(&t.db, "cellar").await;
    let (id, key) = match t.backend {
        Backend::Postgres => ("gen_random_uuid()", "'k' || n"),
        Backend::MariaDb | Backend::MySql => ("UNHEX(REPLACE(UUID(), '-', ''))", "CONCAT('k', n)"),
        Backend::Sqlite => ("randomblob(16)", "'k' || n"),
    };
    let copies = format!(
        "SELECT {id}, topic, payload, headers, {key} FROM hare_history, {}",
        hare_seaorm_tests::numbers(20_000)
    );
    t.execute(&format!(
        "INSERT INTO hare_history (id, topic, payload, headers, ordering_key) {copies}"
    ))
    .await;
    // Publish half of them, as in an outbox that a relay serves.
    t.execute("UPDATE hare_history SET published_at = created_at WHERE sequence % 2 = 0")
        .await;
    t.execute(match t.backend {
        Backend::MariaDb | Backend::MySql => "ANALYZE TABLE hare_history",
        _ => "ANALYZE",
    })
    .await;
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    assert_eq!(history::of(&shelf, &db).await.unwrap().changes.len(), 1);
    let statements = statements.take();
    // The others read the row, the horizon and the catalogue.
    let reads: Vec<_> = statements
        .iter()
        .filter(|statement| statement.contains("o.payload"))
        .collect();
    let [query] = reads[..] else {
        panic!("{statements:?}")
    };
    let explain = match t.backend {
        Backend::Sqlite => "EXPLAIN QUERY PLAN ",
        Backend::MySql => "EXPLAIN FORMAT=TREE ",
        _ => "EXPLAIN ",
    };
    let values = ["archive.Shelf:1".into(), 0_i64.into()];
    let plan = Statement::from_sql_and_values(
        db.get_database_backend(),
        format!("{explain}{query}"),
        values,
    );
    let plan = db.query_all_raw(plan).await.unwrap();
    let text = |column: usize| {
        plan.iter()
            .map(|row| {
                row.try_get_by_index::<Option<String>>(column)
                    .unwrap()
                    .unwrap_or_default()
            })
            .collect::<Vec<_>>()
            .join("\n")
    };
    match t.backend {
        Backend::Postgres => assert!(
            text(0).contains("hare_history_previous") && !text(0).contains("Seq Scan"),
            "{}",
            text(0)
        ),
        Backend::Sqlite => assert!(
            text(3).contains("USING INDEX hare_history_previous"),
            "{}",
            text(3)
        ),
        Backend::MariaDb => assert_eq!(text(5), "hare_history_lane"),
        Backend::MySql => assert!(text(0).contains("using hare_history_lane"), "{}", text(0)),
    }
}

#[expect(dead_code, reason = "only compiled: the futures must be `Send`")]
fn is_send(t: &TestDb, ada: &author::Model) -> impl Send {
    async move {
        history::of(ada, &t.db).await.unwrap();
        history::of_id::<author::Entity>(1, &t.db).await.unwrap();
        let changes = history::with_header("user", &17, &t.db).await.unwrap();
        history::undo(&changes, &t.db).await.unwrap();
        history::erase(&changes, &t.db).await.unwrap();
    }
}
