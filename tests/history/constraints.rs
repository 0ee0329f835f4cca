//! Undo finds an order of statements that satisfies foreign keys and unique constraints.

use hare_seaorm::history;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::sea_query::Expr;
use sea_orm::{ColumnTrait, EntityTrait, QueryFilter, Set, SqlErr, TransactionTrait};

use crate::entities::*;
use crate::library::in_request;

mod comment {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "cases_comment")]
    #[hare(capture(
        app = "cases",
        payload = "before_and_after",
        outbox = hare_seaorm::history::Entity
    ))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub post_id: i32,
        pub reply_to: Option<i32>,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

/// The tables of `post` and `comment`. Deleting a row always cascades to its comments or replies.
enum Schema {
    Plain,
    /// `reply_to` is NOT NULL, so the first comment of a thread replies to itself.
    RequiredReply,
    /// `cover_id` refers to a comment, with `ON DELETE SET NULL`.
    Cover,
    /// `pos` is unique.
    UniquePos,
}

async fn create_tables(t: &TestDb, schema: Schema) {
    const COVER: &str = "FOREIGN KEY (cover_id) REFERENCES cases_comment (id) ON DELETE SET NULL";
    // Only SQLite accepts a reference to a missing table, and only SQLite cannot add a foreign key.
    let is_sqlite = t.backend == Backend::Sqlite;
    let constraint = match schema {
        Schema::Cover if is_sqlite => format!(", {COVER}"),
        Schema::UniquePos => ", UNIQUE (pos)".to_owned(),
        _ => String::new(),
    };
    let not_null = if matches!(schema, Schema::RequiredReply) {
        "NOT NULL"
    } else {
        ""
    };
    t.execute(&format!(
        "CREATE TABLE cases_post \
         (id INTEGER PRIMARY KEY, pos INT NOT NULL, cover_id INT{constraint})"
    ))
    .await;
    t.execute(&format!(
        "CREATE TABLE cases_comment \
         (id INTEGER PRIMARY KEY, post_id INT NOT NULL, reply_to INT {not_null}, \
         FOREIGN KEY (post_id) REFERENCES cases_post (id) ON DELETE CASCADE, \
         FOREIGN KEY (reply_to) REFERENCES cases_comment (id) ON DELETE CASCADE)"
    ))
    .await;
    if matches!(schema, Schema::Cover) && !is_sqlite {
        t.execute(&format!("ALTER TABLE cases_post ADD {COVER}"))
            .await;
    }
}

/// Creates the tables and post 1 with these comments, given as `(id, reply_to)` in reply order.
async fn create_thread(t: &TestDb, schema: Schema, comments: &[(i32, Option<i32>)]) {
    create_tables(t, schema).await;
    add_post(&t.db, 1, 1).await;
    add_comments(t, comments).await;
}

async fn add_comments(t: &TestDb, comments: &[(i32, Option<i32>)]) {
    let comments = comments.iter().map(|&(id, reply_to)| comment::ActiveModel {
        id: Set(id),
        post_id: Set(1),
        reply_to: Set(reply_to),
    });
    comment::Entity::insert_many(comments)
        .exec(&t.db)
        .await
        .unwrap();
}

async fn set_reply_to(t: &TestDb, id: i32, reply_to: i32) {
    let update = comment::Entity::update_many()
        .col_expr(comment::Column::ReplyTo, Expr::val(reply_to))
        .filter(comment::Column::Id.eq(id));
    update.exec(&t.db).await.unwrap();
}

async fn set_cover(t: &TestDb, id: i32) {
    let update = post::Entity::update_many().col_expr(post::Column::CoverId, Expr::val(id));
    update.exec(&t.db).await.unwrap();
}

async fn set_every_pos(t: &TestDb, pos: Expr) {
    let update = post::Entity::update_many().col_expr(post::Column::Pos, pos);
    update.exec(&t.db).await.unwrap();
}

async fn delete_post(t: &TestDb) {
    post::Entity::delete_by_id(1).exec(&t.db).await.unwrap();
}

async fn delete_comment(t: &TestDb, id: i32) {
    comment::Entity::delete_by_id(id).exec(&t.db).await.unwrap();
}

async fn rows(t: &TestDb) -> (Vec<post::Model>, Vec<comment::Model>) {
    let posts = post::Entity::find().order_by_id_asc().all(&t.db).await;
    let comments = comment::Entity::find().order_by_id_asc().all(&t.db).await;
    (posts.unwrap(), comments.unwrap())
}

async fn positions(t: &TestDb) -> Vec<i32> {
    rows(t).await.0.iter().map(|post| post.pos).collect()
}

/// Runs `work` as a request, undoes it, undoes that undo, and undoes that again. Asserts the rows
/// after each step, and leaves them as they were before `work`.
async fn assert_reversible(t: &TestDb, request: &str, work: impl Future<Output = ()>) {
    let before = rows(t).await;
    in_request(request, work).await;
    let after = rows(t).await;
    assert_ne!(before, after, "{request}");

    let mut request = request.to_owned();
    for expected in [&before, &after, &before] {
        let undo = format!("undo of {request}");
        in_request(&undo, undo_request(&t.db, &request)).await;
        assert_eq!(&rows(t).await, expected, "{undo}");
        request = undo;
    }
}

#[on_backends(postgres, mysql, sqlite, matrix(mariadb))]
async fn a_post_is_restored_with_its_comments_and_their_replies(t: TestDb) {
    // Replies have both lower and higher ids than the comments they answer.
    let comments = [
        (3, None),
        (4, Some(3)),
        (1, Some(4)),
        (2, Some(3)),
        (5, None),
    ];
    create_thread(&t, Schema::Plain, &comments).await;
    assert_reversible(&t, "post", delete_post(&t)).await;
    assert_reversible(&t, "comment", delete_comment(&t, 3)).await;
}

#[on_backends(sqlite)]
async fn earlier_deletes_of_comments_are_not_taken_for_a_cascade(t: TestDb) {
    create_thread(&t, Schema::Plain, &[(1, None)]).await;
    for _ in 0..2 {
        delete_post(&t).await;
        let post = history::of_id::<post::Entity>(1, &t.db).await.unwrap();
        let comment = history::of_id::<comment::Entity>(1, &t.db).await.unwrap();
        let deletes = [post.changes, comment.changes].map(|mut all| all.pop().unwrap());
        history::undo(&deletes, &t.db).await.unwrap();
    }
    add_comments(&t, &[(2, None)]).await;
    in_request("comment", delete_comment(&t, 2)).await;
    assert_reversible(&t, "post", delete_post(&t)).await;
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_reply_chain_longer_than_one_statement_is_restored(t: TestDb) {
    // Ids fall along the chain and are shuffled in blocks of eight. The delete then starts near
    // the leaf and stays within the cascade depth of InnoDB (15) and SQLite (1,000).
    let id = |depth: i32| (559 - depth) / 8 * 8 + (559 - depth) * 3 % 8 + 1;
    let chain =
        Vec::from_iter((0..560).map(|depth| (id(depth), (depth > 0).then(|| id(depth - 1)))));
    create_thread(&t, Schema::Plain, &chain).await;
    assert_reversible(&t, "one", delete_post(&t)).await;
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn rows_with_a_not_null_self_reference_are_restored(t: TestDb) {
    let comments = [(5, Some(5)), (2, Some(5)), (9, Some(2)), (1, Some(9))];
    create_thread(&t, Schema::RequiredReply, &comments).await;
    assert_reversible(&t, "one", delete_post(&t)).await;
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn rows_that_refer_to_each_other_are_restored(t: TestDb) {
    create_thread(&t, Schema::Plain, &[(1, None), (2, Some(1))]).await;
    set_reply_to(&t, 1, 2).await;
    assert_reversible(&t, "one", delete_post(&t)).await;
}

#[on_every_backend]
async fn a_not_null_cycle_is_restored_or_left_deleted(t: TestDb) {
    create_thread(&t, Schema::RequiredReply, &[(1, Some(1)), (2, Some(1))]).await;
    set_reply_to(&t, 1, 2).await;
    let before = rows(&t).await;
    in_request("one", delete_post(&t)).await;
    let deleted = (rows(&t).await, count_events(&t).await);
    match history::undo(&changes_of(&t.db, "one").await, &t.db).await {
        Ok(()) => assert_eq!(rows(&t).await, before),
        Err(error) => {
            // InnoDB checks after each row. The others check after each statement.
            assert!(t.backend.is_mysql_family(), "{error}");
            assert_eq!((rows(&t).await, count_events(&t).await), deleted);
        }
    }
}

#[on_every_backend]
async fn a_post_is_restored_with_the_cover_that_belongs_to_it(t: TestDb) {
    create_tables(&t, Schema::Cover).await;
    let create = async || {
        add_post(&t.db, 1, 1).await;
        add_comments(&t, &[(2, None), (1, Some(2))]).await;
        set_cover(&t, 1).await;
    };
    assert_reversible(&t, "create", create()).await;
    create().await;
    assert_reversible(&t, "post", delete_post(&t)).await;
    assert_reversible(&t, "cover", delete_comment(&t, 1)).await;
}

#[on_every_backend]
async fn a_cycle_is_restored_inside_the_callers_transaction(t: TestDb) {
    create_thread(&t, Schema::Cover, &[(2, None), (1, Some(2))]).await;
    set_cover(&t, 1).await;
    let before = rows(&t).await;
    in_request("one", delete_post(&t)).await;
    let deleted = (rows(&t).await, count_events(&t).await);

    let txn = t.db.begin().await.unwrap();
    undo_request(&txn, "one").await;
    assert_eq!(post::Entity::find().all(&txn).await.unwrap(), before.0);
    // Foreign keys are still checked immediately.
    let dangling = post::Entity::update_many().col_expr(post::Column::CoverId, Expr::val(99));
    let error = dangling.exec(&txn).await.unwrap_err();
    assert!(
        matches!(
            error.sql_err(),
            Some(SqlErr::ForeignKeyConstraintViolation(_))
        ),
        "{error:?}"
    );
    txn.rollback().await.unwrap();
    assert_eq!((rows(&t).await, count_events(&t).await), deleted);

    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    undo_request(&txn, "one").await;
    txn.commit().await.unwrap();
    assert_eq!(rows(&t).await, before);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_undo_that_no_order_allows_changes_nothing(t: TestDb) {
    create_thread(&t, Schema::Plain, &[(1, None), (2, Some(1)), (3, None)]).await;
    in_request("one", async {
        delete_comment(&t, 2).await;
        delete_comment(&t, 3).await;
        move_post(&t.db, 1, 2).await;
    })
    .await;
    // Comment 2 replied to this one.
    delete_comment(&t, 1).await;
    let changes = changes_of(&t.db, "one").await;
    let before = (rows(&t).await, count_events(&t).await);

    history::undo(&changes, &t.db).await.unwrap_err();
    assert_eq!((rows(&t).await, count_events(&t).await), before);

    // The caller's transaction keeps its own writes, and none of the undo's.
    let txn = t.db.begin().await.unwrap();
    add_post(&txn, 2, 7).await;
    history::undo(&changes, &txn).await.unwrap_err();
    txn.commit().await.unwrap();
    assert_eq!(positions(&t).await, [2, 7]);
    assert_eq!(
        (t.count("cases_comment").await, count_events(&t).await),
        (0, before.1 + 1)
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn requests_are_undone_one_after_another(t: TestDb) {
    create_tables(&t, Schema::Plain).await;
    in_request("insert", add_post(&t.db, 1, 1)).await;
    in_request("a", move_post(&t.db, 1, 2)).await;
    in_request("b", move_post(&t.db, 1, 3)).await;
    in_request("delete", delete_post(&t)).await;
    for (request, expected) in [
        ("delete", vec![3]),
        ("b", vec![2]),
        ("a", vec![1]),
        ("insert", vec![]),
    ] {
        in_request(&format!("undo {request}"), undo_request(&t.db, request)).await;
        assert_eq!(positions(&t).await, expected, "{request}");
    }
    // Undoing the undos, newest first, repeats the requests.
    for (request, expected) in [
        ("insert", vec![1]),
        ("a", vec![2]),
        ("b", vec![3]),
        ("delete", vec![]),
    ] {
        undo_request(&t.db, &format!("undo {request}")).await;
        assert_eq!(positions(&t).await, expected, "{request}");
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn later_changes_block_an_undo_unless_they_cancel_out(t: TestDb) {
    create_tables(&t, Schema::Plain).await;
    add_post(&t.db, 1, 1).await;
    in_request("a", move_post(&t.db, 1, 2)).await;
    in_request("b", move_post(&t.db, 1, 3)).await;
    in_request("c", move_post(&t.db, 1, 4)).await;
    undo_request(&t.db, "c").await;
    let reason = refused_undo(&t, &changes_of(&t.db, "a").await).await;
    assert!(reason.contains("changed again"), "{reason}");
    assert_eq!(positions(&t).await, [3]);

    // An ordinary write cancels request B as well as an undo would.
    move_post(&t.db, 1, 2).await;
    undo_request(&t.db, "a").await;
    assert_eq!(positions(&t).await, [1]);
    // A request cannot be undone twice.
    refused_undo(&t, &changes_of(&t.db, "a").await).await;
}

#[on_every_backend]
async fn a_shift_of_a_unique_column_is_undone(t: TestDb) {
    create_tables(&t, Schema::UniquePos).await;
    // The database checks each row as it writes it, so the first row must move to a free value.
    for id in 1..=5 {
        add_post(&t.db, id, 6 - id).await;
    }
    in_request("one", set_every_pos(&t, pos_plus(1))).await;
    assert_eq!(positions(&t).await, [6, 5, 4, 3, 2]);
    in_request("two", undo_request(&t.db, "one")).await;
    assert_eq!(positions(&t).await, [5, 4, 3, 2, 1]);
    undo_request(&t.db, "two").await;
    assert_eq!(positions(&t).await, [6, 5, 4, 3, 2]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn unique_values_that_moved_between_rows_are_restored(t: TestDb) {
    create_tables(&t, Schema::UniquePos).await;
    add_post(&t.db, 1, 1).await;
    add_post(&t.db, 2, 2).await;
    assert_reversible(&t, "swap through a temporary value", async {
        for (id, pos) in [(1, 0), (2, 1), (1, 2)] {
            move_post(&t.db, id, pos).await;
        }
    })
    .await;
    assert_reversible(&t, "replace", async {
        delete_post(&t).await;
        move_post(&t.db, 2, 1).await;
        add_post(&t.db, 3, 2).await;
    })
    .await;
}

// Only PostgreSQL has deferrable unique constraints.
#[on_backends(postgres)]
async fn updates_of_a_deferrable_unique_column_are_undone(t: TestDb) {
    create_tables(&t, Schema::Plain).await;
    for id in 1..=5 {
        add_post(&t.db, id, id).await;
    }
    for mode in ["IMMEDIATE", "DEFERRED"] {
        let unique = format!("UNIQUE (pos) DEFERRABLE INITIALLY {mode}");
        t.execute(&format!(
            "ALTER TABLE cases_post ADD CONSTRAINT one_pos {unique}"
        ))
        .await;
        assert_reversible(&t, &format!("up {mode}"), set_every_pos(&t, pos_plus(1))).await;
        assert_reversible(&t, &format!("down {mode}"), set_every_pos(&t, pos_plus(-1))).await;
        // No order of single-row updates reverses this one.
        let mirrored = sea_orm::sea_query::ExprTrait::sub(Expr::val(6), Expr::col("pos"));
        assert_reversible(&t, &format!("mirror {mode}"), set_every_pos(&t, mirrored)).await;
        t.execute("ALTER TABLE cases_post DROP CONSTRAINT one_pos")
            .await;
    }
}

#[on_backends(postgres)]
async fn undo_leaves_a_deferrable_constraint_immediate_in_the_callers_transaction(t: TestDb) {
    create_tables(&t, Schema::Plain).await;
    t.execute("ALTER TABLE cases_post ADD UNIQUE (pos) DEFERRABLE")
        .await;
    for id in 1..=3 {
        add_post(&t.db, id, id).await;
    }
    in_request("one", set_every_pos(&t, pos_plus(1))).await;

    let txn = t.db.begin().await.unwrap();
    undo_request(&txn, "one").await;
    let posts = post::Entity::find()
        .order_by_id_asc()
        .all(&txn)
        .await
        .unwrap();
    assert_eq!(Vec::from_iter(posts.iter().map(|post| post.pos)), [1, 2, 3]);
    let duplicates = post::Entity::update_many().col_expr(post::Column::Pos, Expr::val(1));
    let error = duplicates.exec(&txn).await.unwrap_err();
    assert!(
        matches!(error.sql_err(), Some(SqlErr::UniqueConstraintViolation(_))),
        "{error:?}"
    );
    txn.rollback().await.unwrap();
}

/// Creates `cases_post`, and `cases_comment` with a nullable reference in `reply_to`.
async fn create_with(t: &TestDb, post_constraints: &str, comment_constraints: &str) {
    t.execute(&format!(
        "CREATE TABLE cases_post \
         (id INTEGER PRIMARY KEY, pos INT NOT NULL, cover_id INT, {post_constraints})"
    ))
    .await;
    t.execute(&format!(
        "CREATE TABLE cases_comment (id INTEGER PRIMARY KEY, post_id INT NOT NULL, reply_to INT, \
         {comment_constraints})"
    ))
    .await;
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_temporary_value_that_is_now_taken_is_skipped(t: TestDb) {
    create_tables(&t, Schema::UniquePos).await;
    add_post(&t.db, 1, 1).await;
    in_request("one", async {
        move_post(&t.db, 1, 99).await;
        move_post(&t.db, 1, 2).await;
    })
    .await;
    add_post(&t.db, 2, 99).await;
    undo_request(&t.db, "one").await;
    assert_eq!(positions(&t).await, [1, 99]);
}

#[on_every_backend]
async fn an_undo_does_not_clear_the_references_of_other_rows(t: TestDb) {
    create_with(
        &t,
        "UNIQUE (pos)",
        "FOREIGN KEY (reply_to) REFERENCES cases_post (pos) ON UPDATE SET NULL",
    )
    .await;
    add_post(&t.db, 1, 1).await;
    in_request("one", move_post(&t.db, 1, 2)).await;
    add_comments(&t, &[(1, Some(2))]).await;
    let reason = refused_undo(&t, &changes_of(&t.db, "one").await).await;
    assert!(
        reason.contains("`cases_comment`") || reason.contains(".cases_comment`"),
        "{reason}"
    );
    assert_eq!(rows(&t).await.1[0].reply_to, Some(2));
}

#[on_every_backend]
async fn a_cycle_of_restricting_references_is_undone(t: TestDb) {
    create_with(
        &t,
        "CHECK (pos > 0)",
        "FOREIGN KEY (reply_to) REFERENCES cases_comment (id)",
    )
    .await;
    // MySQL cannot delete a row that refers to itself until the reference is cleared.
    assert_reversible(&t, "one", add_comments(&t, &[(1, Some(1)), (2, Some(1))])).await;
}
