//! `history::undo` reverts all of the given changes, or none.

use hare_seaorm::capture::Operation;
use hare_seaorm::history::{self, Change};
use hare_seaorm::{Error, outbox};
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::sea_query::Expr;
use sea_orm::{
    ActiveModelTrait, ColumnTrait, DbErr, EntityTrait, IntoActiveModel, ModelTrait, QueryFilter,
    Set, TransactionTrait, Unchanged,
};

use crate::entities::undo_losing;
use crate::library::*;

async fn changes_of(t: &TestDb, request: &str) -> Vec<Change> {
    history::with_header("request", request, &t.db)
        .await
        .unwrap()
}

/// Returns the number of events in both tables.
async fn count_events(t: &TestDb) -> i64 {
    t.count("hare_history").await + t.count("hare_outbox").await
}

/// Asserts that the undo is refused and changes nothing. Returns the error message.
async fn refused_undo(t: &TestDb, changes: &[Change]) -> String {
    let before = (rows(t).await.unwrap(), count_events(t).await);
    let error = history::undo(changes, &t.db).await.unwrap_err();
    assert!(
        matches!(Error::find(&error), Some(Error::Unsupported { .. })),
        "{error:?}"
    );
    assert_eq!(
        (rows(t).await.unwrap(), count_events(t).await),
        before,
        "{error}"
    );
    let text = error.to_string();
    let prefix = "Error converting `event` into `undo`: cannot undo event ";
    assert!(text.starts_with(prefix), "{text}");
    text
}

/// Creates two shelves with books, and links each book to two authors.
async fn fill(t: &TestDb) -> (shelf::Model, shelf::Model) {
    let shelves = (
        add_shelf(&t.db, "cellar").await,
        add_shelf(&t.db, "attic").await,
    );
    let authors = [add_author(t, "Ada").await, add_author(t, "Bob").await];
    for (shelf, title) in [
        (&shelves.0, "One"),
        (&shelves.0, "Two"),
        (&shelves.1, "Three"),
    ] {
        let book = add_book(&t.db, shelf.id, title).await;
        for author in &authors {
            add_authorship(&t.db, author.id, book.id).await;
        }
    }
    shelves
}

#[on_every_backend]
async fn a_request_is_undone_with_its_links_and_cascades(t: Library) {
    let (cellar, attic) = fill(&t).await;
    let before = rows(&t).await.unwrap();
    in_request("one", async {
        // The delete cascades to the shelf's books and their authorships.
        cellar.clone().delete(&t.db).await.unwrap();
        let new = add_shelf(&t.db, "hall").await;
        let book = add_book(&t.db, new.id, "New").await;
        add_authorship(&t.db, 1, book.id).await;
        // Bulk writes, which change some rows several times.
        book::Entity::update_many()
            .col_expr(book::Column::Title, Expr::val("?"))
            .exec(&t.db)
            .await
            .unwrap();
        book::Entity::update_many()
            .col_expr(book::Column::ShelfId, Expr::val(new.id))
            .filter(book::Column::ShelfId.eq(attic.id))
            .exec(&t.db)
            .await
            .unwrap();
        authorship::Entity::delete_many()
            .filter(authorship::Column::AuthorId.eq(2))
            .exec(&t.db)
            .await
            .unwrap();
        book.delete(&t.db).await.unwrap();
    })
    .await;
    let after = rows(&t).await.unwrap();
    let changes = changes_of(&t, "one").await;
    assert_ne!(before, after);

    in_request("two", history::undo(&changes, &t.db))
        .await
        .unwrap();
    assert_eq!(rows(&t).await.unwrap(), before);
    // The undo is captured like any other write, so it can be undone too.
    let undone = changes_of(&t, "two").await;
    assert!(undone.len() >= 12, "{}", undone.len());
    in_request("three", history::undo(&undone, &t.db))
        .await
        .unwrap();
    assert_eq!(rows(&t).await.unwrap(), after);
    in_request("four", history::undo(&changes_of(&t, "three").await, &t.db))
        .await
        .unwrap();
    assert_eq!(rows(&t).await.unwrap(), before);
}

#[on_every_backend]
async fn dependent_rows_are_restored_after_their_parent_across_outboxes(t: Library) {
    let shelf = add_shelf(&t.db, "cellar").await;
    for title in ["One", "Two"] {
        let book = add_book(&t.db, shelf.id, title).await;
        add_authorship(&t.db, add_author(&t, title).await.id, book.id).await;
    }
    let before = rows(&t).await.unwrap();
    in_request("one", book::Entity::delete_many().exec(&t.db))
        .await
        .unwrap();
    let changes = changes_of(&t, "one").await;
    assert_eq!(changes.len(), 4);
    history::undo(&changes, &t.db).await.unwrap();
    assert_eq!(rows(&t).await.unwrap(), before);
    // After an undo, foreign keys are still checked immediately.
    let txn = t.db.begin().await.unwrap();
    history::undo(&history::of(&shelf, &txn).await.unwrap().changes, &txn)
        .await
        .unwrap_err();
    let orphan = authorship::ActiveModel {
        author_id: Set(99),
        book_id: Set(99),
        place: Set(1),
    };
    assert!(matches!(
        orphan.insert(&txn).await.unwrap_err().sql_err(),
        Some(sea_orm::SqlErr::ForeignKeyConstraintViolation(_))
    ));
    txn.rollback().await.unwrap();
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn the_last_changes_of_a_row_are_undone(t: Library) {
    let shelf = add_shelf(&t.db, "cellar").await;
    for room in ["attic", "hall"] {
        shelf::ActiveModel {
            id: Unchanged(shelf.id),
            room: Set(room.to_owned()),
        }
        .update(&t.db)
        .await
        .unwrap();
    }
    let history = history::of(&shelf, &t.db).await.unwrap();
    // The changes may be in any order, and may contain duplicates.
    let mut last = [&history.changes[1..], &history.changes[2..]].concat();
    last.reverse();
    history::undo(&last, &t.db).await.unwrap();
    assert_eq!(
        shelf::Entity::find().all(&t.db).await.unwrap(),
        std::slice::from_ref(&shelf)
    );
    let now = history::of(&shelf, &t.db).await.unwrap().changes;
    assert_eq!(
        now[3..]
            .iter()
            .map(|change| change.operation)
            .collect::<Vec<_>>(),
        [Operation::Update; 2]
    );
    // An empty list is a no-op.
    history::undo(&[], &t.db).await.unwrap();
    // The updates and their undo cancel out, so the insert can be undone alone.
    history::undo(&now[..1], &t.db).await.unwrap();
    assert_eq!(t.count("archive_shelf").await, 0);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_refusal_names_the_event_to_include(t: Library) {
    let shelf = add_shelf(&t.db, "cellar").await;
    for room in ["attic", "hall"] {
        shelf::ActiveModel {
            id: Unchanged(shelf.id),
            room: Set(room.to_owned()),
        }
        .update(&t.db)
        .await
        .unwrap();
    }
    let changes = history::of(&shelf, &t.db).await.unwrap().changes;
    let expected = format!(
        "Error converting `event` into `undo`: cannot undo event {} (update of `archive.Shelf`): \
             the row was changed again by event {}; include that event in the undo",
        changes[1].event_id, changes[2].event_id,
    );
    assert_eq!(refused_undo(&t, &changes[1..2]).await, expected);

    let txn = t.db.begin().await.unwrap();
    let error = history::undo(&changes[1..2], &txn).await.unwrap_err();
    assert_eq!(error.to_string(), expected);
    txn.rollback().await.unwrap();

    // Following the advice works.
    history::undo(&changes[1..], &t.db).await.unwrap();
    assert_eq!(shelf::Entity::find().all(&t.db).await.unwrap(), [shelf]);
}

#[on_every_backend]
async fn undoing_many_rows_takes_few_statements(t: Library) {
    // More than the 500 rows that undo writes in one statement.
    const ROWS: usize = 520;
    add_shelf(&t.db, "cellar").await;
    let before = rows(&t).await.unwrap();
    let new = shelf::Column::Room.eq("new");
    in_request("import", async {
        let new = (0..ROWS).map(|_| shelf::ActiveModel {
            room: Set("new".to_owned()),
            ..Default::default()
        });
        shelf::Entity::insert_many(new).exec(&t.db).await.unwrap();
    })
    .await;
    let imported = rows(&t).await.unwrap();
    in_request(
        "close",
        shelf::Entity::update_many()
            .col_expr(shelf::Column::Room, Expr::val("closed"))
            .filter(new.clone())
            .exec(&t.db),
    )
    .await
    .unwrap();

    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    let undo = async |request: &str, undoing: &str| {
        let changes = changes_of(&t, request).await;
        assert_eq!(changes.len(), ROWS);
        in_request(undoing, history::undo(&changes, &db))
            .await
            .unwrap();
        let count = statements.take().len();
        assert!(count < 100, "{count} statements");
    };
    undo("close", "open").await;
    assert_eq!(rows(&t).await.unwrap(), imported);
    in_request(
        "delete",
        shelf::Entity::delete_many().filter(new).exec(&t.db),
    )
    .await
    .unwrap();
    undo("delete", "restore").await;
    assert_eq!(rows(&t).await.unwrap(), imported);
    let mut all = Vec::new();
    for request in ["import", "close", "open", "delete", "restore"] {
        all.extend(changes_of(&t, request).await);
    }
    history::undo(&all, &db).await.unwrap();
    assert_eq!(rows(&t).await.unwrap(), before);
}

#[on_every_backend]
async fn a_tree_is_undone_from_its_leaves(t: Library) {
    let section = |id: i32, parent_id: Option<i32>| section::ActiveModel {
        id: Set(id),
        parent_id: Set(parent_id),
    };
    let empty = rows(&t).await.unwrap();
    in_request("one", async {
        for (id, parent_id) in [(1, None), (2, Some(1)), (3, Some(2)), (4, Some(1))] {
            section(id, parent_id).insert(&t.db).await.unwrap();
        }
    })
    .await;
    let whole = rows(&t).await.unwrap();
    in_request("two", history::undo(&changes_of(&t, "one").await, &t.db))
        .await
        .unwrap();
    assert_eq!(rows(&t).await.unwrap(), empty);
    history::undo(&changes_of(&t, "two").await, &t.db)
        .await
        .unwrap();
    assert_eq!(rows(&t).await.unwrap(), whole);
}

#[on_every_backend]
async fn json_numbers_are_restored_with_every_digit(t: Library) {
    let shelf = add_shelf(&t.db, "cellar").await;
    let book = add_book(&t.db, shelf.id, "Sums").await;
    if t.backend == Backend::MySql {
        // Its `JSON` type rounds numbers when it stores them.
        t.execute("ALTER TABLE archive_book MODIFY details longtext")
            .await;
    }
    t.execute("UPDATE archive_book SET details = '{\"sum\":123456789012345678901234567890.10}'")
        .await;
    in_request("one", book.delete(&t.db)).await.unwrap();
    history::undo(&changes_of(&t, "one").await, &t.db)
        .await
        .unwrap();
    let text = match t.backend {
        Backend::MariaDb | Backend::MySql => "SELECT CAST(details AS CHAR) FROM archive_book",
        _ => "SELECT CAST(details AS TEXT) FROM archive_book",
    };
    let text: String = t.rows(text).await[0].try_get_by_index(0).unwrap();
    assert_eq!(text, "{\"sum\":123456789012345678901234567890.10}");
}

#[on_every_backend]
async fn a_cascaded_key_change_is_undone(t: Library) {
    let (cellar, _) = fill(&t).await;
    let before = rows(&t).await.unwrap();
    let renumbered = shelf::Entity::update_many()
        .col_expr(shelf::Column::Id, Expr::val(77))
        .filter(shelf::Column::Id.eq(cellar.id));
    in_request("one", renumbered.exec(&t.db)).await.unwrap();
    assert_eq!(t.count("archive_book WHERE shelf_id = 77").await, 2);
    let changes = changes_of(&t, "one").await;
    assert_eq!(changes.len(), 3);
    history::undo(&changes, &t.db).await.unwrap();
    assert_eq!(rows(&t).await.unwrap(), before);
}

#[on_every_backend]
async fn undo_restores_the_former_primary_key(t: Library) {
    let cellar = add_shelf(&t.db, "cellar").await;
    let before = rows(&t).await.unwrap();
    shelf::ActiveModel {
        id: Unchanged(cellar.id),
        room: Set("attic".to_owned()),
    }
    .update(&t.db)
    .await
    .unwrap();
    renumber(&t, cellar.id, 77).await;
    // The row no longer exists under its old key.
    let old = history::of(&cellar, &t.db).await.unwrap().changes;
    assert!(
        refused_undo(&t, &old[1..])
            .await
            .contains("changed again by an unknown write")
    );
    let changes = history::of_id::<shelf::Entity>(77, &t.db)
        .await
        .unwrap()
        .changes;
    history::undo(&changes[1..], &t.db).await.unwrap();
    assert_eq!(rows(&t).await.unwrap(), before);

    // Another write under the old key is a conflict, even if it changes only a column that events
    // omit.
    let ada = add_author(&t, "Ada").await;
    let renamed = author::ActiveModel {
        id: Unchanged(ada.id),
        name: Set("Ada L.".to_owned()),
        ..Default::default()
    };
    in_request("one", renamed.update(&t.db)).await.unwrap();
    author::ActiveModel {
        id: Unchanged(ada.id),
        email: Set(None),
        ..Default::default()
    }
    .update(&t.db)
    .await
    .unwrap();
    let renumbered = author::Entity::update_many().col_expr(author::Column::Id, Expr::val(77));
    in_request("one", renumbered.exec(&t.db)).await.unwrap();
    let event = history::of_id::<author::Entity>(77, &t.db)
        .await
        .unwrap()
        .changes[2]
        .event_id;
    let reason = refused_undo(&t, &changes_of(&t, "one").await).await;
    assert!(
        reason.ends_with(&format!("{event}; include that event in the undo")),
        "{reason}"
    );
}

#[on_every_backend]
async fn generated_columns_are_left_to_the_database(t: Library) {
    let new = bale::ActiveModel {
        id: Set(1),
        weight: Set(3),
        ..Default::default()
    };
    let bale = new.insert(&t.db).await.unwrap();
    assert_eq!(bale.postage, Some(6));
    let heavier = bale::ActiveModel {
        id: Unchanged(1),
        weight: Set(5),
        ..Default::default()
    };
    in_request("one", heavier.update(&t.db)).await.unwrap();
    history::undo(&changes_of(&t, "one").await, &t.db)
        .await
        .unwrap();
    assert_eq!(
        bale::Entity::find().all(&t.db).await.unwrap(),
        std::slice::from_ref(&bale)
    );
    in_request("two", bale.clone().delete(&t.db)).await.unwrap();
    history::undo(&changes_of(&t, "two").await, &t.db)
        .await
        .unwrap();
    assert_eq!(
        bale::Entity::find().all(&t.db).await.unwrap(),
        std::slice::from_ref(&bale)
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn undo_refuses_a_row_with_a_conflicting_change(t: Library) {
    let (cellar, attic) = fill(&t).await;
    in_request("one", async {
        for id in [cellar.id, attic.id] {
            shelf::ActiveModel {
                id: Unchanged(id),
                room: Set("hall".to_owned()),
            }
            .update(&t.db)
            .await
            .unwrap();
        }
        author::Entity::update_many()
            .col_expr(author::Column::Name, Expr::val("?"))
            .exec(&t.db)
            .await
            .unwrap();
    })
    .await;
    let changes = changes_of(&t, "one").await;
    let shelves = changes
        .iter()
        .filter(|change| change.model == "archive.Shelf")
        .cloned()
        .collect::<Vec<_>>();

    // A captured write conflicts, even if it changes only a column that events omit.
    let email = author::ActiveModel {
        id: Unchanged(1),
        email: Set(None),
        ..Default::default()
    };
    email.update(&t.db).await.unwrap();
    let reason = refused_undo(&t, &changes).await;
    let event = history::of_id::<author::Entity>(1, &t.db)
        .await
        .unwrap()
        .changes
        .pop()
        .unwrap()
        .event_id;
    assert!(reason.contains(&event.to_string()), "{reason}");
    // It also conflicts if it precedes the last of the changes to undo.
    in_request(
        "one",
        author::Entity::update_many()
            .col_expr(author::Column::Name, Expr::val("!"))
            .exec(&t.db),
    )
    .await
    .unwrap();
    assert!(
        refused_undo(&t, &changes_of(&t, "one").await)
            .await
            .ends_with(&format!("{event}; include that event in the undo"))
    );
    // An uncaptured write conflicts.
    t.execute("UPDATE archive_shelf SET room = 'yard' WHERE id = 1")
        .await;
    let reason = refused_undo(&t, &shelves).await;
    assert!(
        reason.contains("changed again by an unknown write") && !reason.contains("yard"),
        "{reason}"
    );
    t.execute("DELETE FROM archive_shelf WHERE id = 1").await;
    refused_undo(&t, &shelves).await;

    // A write between two of the changes conflicts.
    let set = |room: &str| shelf::ActiveModel {
        id: Unchanged(attic.id),
        room: Set(room.to_owned()),
    };
    in_request("two", set("a").update(&t.db)).await.unwrap();
    set("b").update(&t.db).await.unwrap();
    in_request("two", set("c").update(&t.db)).await.unwrap();
    let reason = refused_undo(&t, &changes_of(&t, "two").await).await;
    assert!(
        reason.contains("between this event and the next one in the list"),
        "{reason}"
    );
}

#[on_every_backend]
async fn undo_refuses_to_restore_values_that_events_omit(t: Library) {
    let ada = in_request("new", add_author(&t, "Ada")).await;
    in_request("email", async {
        author::ActiveModel {
            id: Unchanged(ada.id),
            email: Set(None),
            ..Default::default()
        }
        .update(&t.db)
        .await
        .unwrap()
    })
    .await;
    let reason = refused_undo(&t, &changes_of(&t, "email").await).await;
    assert!(
        reason.contains("`email`") && reason.contains("sensitive"),
        "{reason}"
    );
    in_request("gone", ada.delete(&t.db)).await.unwrap();
    let reason = refused_undo(&t, &changes_of(&t, "gone").await).await;
    assert!(reason.contains("`email`"), "{reason}");
    // Undoing an insert needs none of the omitted values.
    let bob = in_request("bob", add_author(&t, "Bob")).await;
    history::undo(&changes_of(&t, "bob").await, &t.db)
        .await
        .unwrap();
    assert_eq!(history::of(&bob, &t.db).await.unwrap().changes.len(), 2);

    let open = loan::ActiveModel {
        status: Set("open".to_owned()),
        ..Default::default()
    };
    let loan = open.insert(&t.db).await.unwrap();
    let lost = loan::ActiveModel {
        status: Set("lost".to_owned()),
        ..loan.into_active_model()
    };
    in_request("lost", lost.update(&t.db)).await.unwrap();
    let reason = refused_undo(&t, &changes_of(&t, "lost").await).await;
    assert!(
        reason.contains("before_and_after") && !reason.contains("open"),
        "{reason}"
    );
}

#[on_every_backend]
async fn undoing_an_insert_does_not_cascade_to_rows_added_later(t: Library) {
    t.create_table(label::Entity).await;
    let shelf = in_request("one", add_shelf(&t.db, "cellar")).await;
    let changes = changes_of(&t, "one").await;
    let label = label::ActiveModel {
        shelf_id: Set(shelf.id),
        ..Default::default()
    }
    .insert(&t.db)
    .await
    .unwrap();
    let reason = refused_undo(&t, &changes).await;
    assert!(reason.contains("archive_label"), "{reason}");
    assert_eq!(t.count("archive_label").await, 1);
    label.delete(&t.db).await.unwrap();
    let book = add_book(&t.db, shelf.id, "Theirs").await;
    let reason = refused_undo(&t, &changes).await;
    assert!(reason.contains("archive_book"), "{reason}");
    book.delete(&t.db).await.unwrap();
    history::undo(&changes, &t.db).await.unwrap();
    assert_eq!(t.count("archive_shelf").await, 0);
}

#[on_every_backend]
async fn undoing_a_delete_that_can_cascade_to_an_uncaptured_table_is_a_loss(t: Library) {
    t.create_table(label::Entity).await;
    let shelf = add_shelf(&t.db, "cellar").await;
    let label = format!("INSERT INTO archive_label (shelf_id) VALUES ({})", shelf.id);
    t.execute(&label).await;
    in_request("one", shelf.delete(&t.db)).await.unwrap();
    let changes = changes_of(&t, "one").await;
    let reason = undo_losing(&t, &changes, "archive_label.shelf_id").await;
    assert!(reason.contains("no entity of that table"), "{reason}");
    assert_eq!(t.count("archive_shelf").await, 1);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn undo_joins_the_callers_transaction_and_a_refusal_leaves_it_usable(t: Library) {
    let shelf = in_request("one", add_shelf(&t.db, "cellar")).await;
    let changes = changes_of(&t, "one").await;
    let txn = t.db.begin().await.unwrap();
    history::undo(&changes, &txn).await.unwrap();
    assert_eq!(shelf::Entity::find().all(&txn).await.unwrap(), []);
    txn.rollback().await.unwrap();
    assert_eq!(t.count("archive_shelf").await, 1);

    shelf::ActiveModel {
        id: Unchanged(shelf.id),
        room: Set("attic".to_owned()),
    }
    .update(&t.db)
    .await
    .unwrap();
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    add_shelf(&txn, "hall").await;
    history::undo(&changes, &txn).await.unwrap_err();
    let all = [changes, history::of(&shelf, &txn).await.unwrap().changes].concat();
    history::undo(&all, &txn).await.unwrap();
    txn.commit().await.unwrap();
    let rooms: Vec<String> = shelf::Entity::find()
        .all(&t.db)
        .await
        .unwrap()
        .into_iter()
        .map(|shelf| shelf.room)
        .collect();
    assert_eq!(rooms, ["hall"]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_constraint_violation_rolls_back_the_whole_undo(t: Library) {
    t.execute("CREATE UNIQUE INDEX one_room ON archive_shelf (room)")
        .await;
    let (one, two) = (add_shelf(&t.db, "one").await, add_shelf(&t.db, "two").await);
    in_request("a", async {
        two.clone().delete(&t.db).await.unwrap();
        one.clone().delete(&t.db).await.unwrap();
    })
    .await;
    add_shelf(&t.db, "two").await;
    let before = count_events(&t).await;
    let error: DbErr = history::undo(&changes_of(&t, "a").await, &t.db)
        .await
        .unwrap_err();
    assert!(
        matches!(
            error.sql_err(),
            Some(sea_orm::SqlErr::UniqueConstraintViolation(_))
        ),
        "{error:?}"
    );
    assert_eq!(
        (t.count("archive_shelf").await, count_events(&t).await),
        (1, before)
    );
    assert_eq!(outbox::Entity::find().all(&t.db).await.unwrap(), []);
}

// SQLite has one writer at a time.
#[on_backends(postgres, mariadb, mysql)]
async fn undo_waits_for_a_concurrent_update(t: Library) {
    let shelf = in_request("one", add_shelf(&t.db, "cellar")).await;
    let changes = changes_of(&t, "one").await;
    let txn = t.db.begin().await.unwrap();
    shelf::ActiveModel {
        id: Unchanged(shelf.id),
        room: Set("attic".to_owned()),
    }
    .update(&txn)
    .await
    .unwrap();
    let (undone, ()) = tokio::join!(history::undo(&changes, &t.db), async {
        hare_seaorm_tests::database::until_someone_waits_for_a_lock(&t).await;
        txn.commit().await.unwrap();
    });
    let reason = undone.unwrap_err().to_string();
    assert!(
        reason.contains("the row was changed again by event"),
        "{reason}"
    );
    let room = shelf::Entity::find()
        .one(&t.db)
        .await
        .unwrap()
        .unwrap()
        .room;
    assert_eq!(room, "attic");
}

#[on_every_backend]
async fn a_change_lost_in_a_restore_is_not_undone_on_a_later_row(t: Library) {
    let ada = in_request("lost", add_author(&t, "Ada")).await;
    let lost = changes_of(&t, "lost").await;
    t.execute("DELETE FROM hare_history").await;
    t.execute("DELETE FROM archive_author").await;
    // Another author gets the same id, and her event the same sequence.
    let namesake = author::ActiveModel {
        id: Set(ada.id),
        name: Set(ada.name),
        email: Set(Some("other".to_owned())),
    };
    namesake.insert(&t.db).await.unwrap();
    t.execute("UPDATE hare_history SET sequence = 1").await;
    let reason = refused_undo(&t, &lost).await;
    assert!(
        reason.contains("the row was changed again by event"),
        "{reason}"
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn undo_sees_a_later_change_under_a_new_ordering_key_template(t: Library) {
    in_request("one", add_author(&t, "Ada")).await;
    t.execute("UPDATE hare_history SET ordering_key = 'authors'")
        .await;
    let hidden = author::Entity::update_many().col_expr(author::Column::Email, Expr::val("new"));
    hidden.exec(&t.db).await.unwrap();
    let reason = refused_undo(&t, &changes_of(&t, "one").await).await;
    assert!(reason.contains("changed again"), "{reason}");
}
