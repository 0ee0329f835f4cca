//! `capture(history)`, which both delivers and keeps events, and the envelope key `hare_exact`.

use std::time::Duration;

use hare_seaorm::capture::{self, CapturedChange, Extension};
use hare_seaorm::{Error, MemoryDelivery, OutboxRelay, history};
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::subscriptions::admin;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::prelude::{DateTimeUtc, Json};
use sea_orm::sea_query::{Expr, OnConflict};
use sea_orm::{ConnectionTrait, DbErr, EntityTrait, QueryOrder, Set, TransactionTrait, Unchanged};

use crate::library::in_request;

mod folder {
    use hare_seaorm::ChangeCapture;
    use hare_seaorm::capture::CaptureProfile;
    use sea_orm::entity::prelude::*;

    #[derive(Debug)]
    pub struct Audited;

    impl CaptureProfile for Audited {
        type Outbox = hare_seaorm::outbox::Entity;
        type Functions = ();
        const HISTORY: bool = true;
    }

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "both_folder")]
    #[hare(capture(app = "both", profile = Audited))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

macro_rules! document {
    ($module:ident, $table:literal, $($capture:tt)*) => {
        mod $module {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "both", history, payload = "before_and_after", $($capture)*))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: i32,
                pub folder_id: i32,
                pub title: String,
                pub doc: Option<Json>,
                pub seen_at: Option<DateTimeUtc>,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {
                #[sea_orm(
                    belongs_to = "super::folder::Entity",
                    from = "Column::FolderId",
                    to = "super::folder::Column::Id",
                    on_delete = "Cascade"
                )]
                Folder,
            }

            /// Returns a row in folder 1.
            pub(super) fn new(id: i32, doc: Option<Json>) -> ActiveModel {
                ActiveModel {
                    id: sea_orm::Set(id),
                    folder_id: sea_orm::Set(1),
                    title: sea_orm::Set("secret".to_owned()),
                    doc: sea_orm::Set(doc),
                    seen_at: sea_orm::Set(None),
                }
            }
        }
    };
}

document!(note, "both_note", unordered);
document!(cloud, "both_cloud", envelope = "cloudevents");
// `extend` selects the multi-statement strategy on PostgreSQL.
document!(
    memo,
    "both_memo",
    extend = super::extend,
    ordering_key = "memos"
);

async fn extend<C: ConnectionTrait>(
    _: &C,
    _: CapturedChange<memo::Entity>,
) -> Result<Option<Extension>, Error> {
    Ok(Some(
        Extension::new().envelope("more", &1)?.header("more", &2)?,
    ))
}

/// A database with folder 1 and no events.
struct Documents;

impl Documents {
    async fn make(backend: Backend) -> TestDb {
        let t = TestDb::new(backend).await;
        t.create_table(folder::Entity).await;
        t.create_table(note::Entity).await;
        t.create_table(cloud::Entity).await;
        t.create_table(memo::Entity).await;
        t.execute("INSERT INTO both_folder (id) VALUES (1)").await;
        t
    }
}

/// Asserts that `hare_history` has a copy of each event, in order. Returns the copies' ordering
/// keys.
async fn copied_keys(t: &TestDb) -> Vec<String> {
    let copies = history::Entity::find().order_by_asc(history::Column::Sequence);
    let copies = copies.all(&t.db).await.unwrap();
    let events = t.outbox().await;
    assert_eq!(copies.len(), events.len());
    for (copy, event) in copies.iter().zip(&events) {
        assert_eq!((copy.id, &copy.topic), (event.id, &event.topic));
        assert_eq!(copy.payload.as_str(), event.payload.as_str());
        assert_eq!(copy.headers.as_str(), event.headers.as_str());
    }
    copies
        .into_iter()
        .map(|copy| copy.ordering_key.unwrap())
        .collect()
}

/// Returns the text that follows `occurred_at` in each event, and empties both tables.
async fn take_endings(t: &TestDb) -> Vec<String> {
    copied_keys(t).await;
    t.execute("DELETE FROM hare_history").await;
    let events = t.take_events().await;
    let endings = events.iter().map(|event| {
        let (_, time) = event.text.split_once(r#""occurred_at":""#).unwrap();
        time.split_once('"').unwrap().1.to_owned()
    });
    endings.collect()
}

/// Writes JSON `null` and SQL NULL on every write path. Each payload must end in `$end`.
macro_rules! assert_json_nulls {
    ($t:ident, $entity:ident, $end:literal) => {{
        use $crate::both::$entity::{ActiveModel, Column, Entity, new};
        const BEFORE: &str = r#","hare_exact":{"before":{"doc":null}}"#;
        const AFTER: &str = r#","hare_exact":{"after":{"doc":null}}"#;
        const BOTH: &str = r#","hare_exact":{"before":{"doc":null},"after":{"doc":null}}"#;
        let db = &$t.db;
        let expect = async |exact: &[&str]| {
            let expected: Vec<String> = exact
                .iter()
                .map(|exact| format!("{exact}{}", $end))
                .collect();
            assert_eq!(take_endings(&$t).await, expected);
        };

        let rows = [new(1, Some(Json::Null)), new(2, None)];
        Entity::insert_many(rows)
            .exec_without_returning(db)
            .await
            .unwrap();
        let renamed = ActiveModel {
            id: Unchanged(1),
            title: Set("renamed".to_owned()),
            ..Default::default()
        };
        renamed.update(db).await.unwrap();
        Entity::delete_by_id(2).exec(db).await.unwrap();
        capture::backfill::<Entity>(db).await.unwrap();
        let emptied = Entity::update_many().col_expr(Column::Doc, Expr::val(None::<Json>));
        emptied.exec(db).await.unwrap();
        expect(&[AFTER, "", BOTH, "", AFTER, BEFORE]).await;

        let list = Json::Array(vec![Json::Null]);
        let docs = [Some(Json::Null), None, Some(list.clone()), Some(Json::Null)];
        for (id, doc) in [1; 4].into_iter().zip(docs).chain([(2, Some(Json::Null))]) {
            let conflict = OnConflict::column(Column::Id)
                .update_column(Column::Doc)
                .to_owned();
            let upsert = Entity::insert(new(id, doc)).on_conflict(conflict);
            upsert.exec_without_returning(db).await.unwrap();
        }
        let events = $t.events().await;
        let envelope = events[3].payload.get("data").unwrap_or(&events[3].payload);
        assert_eq!(envelope["before"]["doc"], list);
        expect(&[AFTER, BEFORE, "", AFTER, AFTER]).await;

        // Generic code is captured by SeaORM's hooks.
        let txn = db.begin().await.unwrap();
        sea_orm::ActiveModelTrait::insert(new(3, Some(Json::Null)), &txn)
            .await
            .unwrap();
        sea_orm::ActiveModelTrait::delete(new(3, None), &txn)
            .await
            .unwrap();
        txn.commit().await.unwrap();
        Entity::delete_by_id(2).exec(db).await.unwrap();
        expect(&[AFTER, BEFORE, BEFORE]).await;

        folder::Entity::delete_by_id(1).exec(db).await.unwrap();
        assert_eq!(
            take_endings(&$t).await,
            [format!("{BEFORE}{}", $end), "}".to_owned()]
        );
        $t.execute("INSERT INTO both_folder (id) VALUES (1)").await;
    }};
}

fn assert_history_is_missing(error: DbErr) {
    assert!(
        matches!(Error::find(&error), Some(Error::Config(_))),
        "{error:?}"
    );
    assert!(
        error.to_string().contains("recommended_migrations()"),
        "{error}"
    );
}

#[on_every_backend]
async fn every_event_has_a_copy_under_the_default_key(t: Documents) {
    in_request("one", cloud::new(1, None).insert(&t.db))
        .await
        .unwrap();
    in_request("two", memo::new(1, None).insert(&t.db))
        .await
        .unwrap();
    let notes = note::Entity::insert_many([note::new(1, None), note::new(2, None)]);
    notes.exec_without_returning(&t.db).await.unwrap();
    assert_eq!(
        copied_keys(&t).await,
        ["both.Cloud:1", "both.Memo:1", "both.Note:1", "both.Note:2"]
    );
    let keys: Vec<_> = t
        .outbox()
        .await
        .into_iter()
        .map(|event| event.ordering_key)
        .collect();
    assert_eq!(
        keys,
        [
            Some("both.Cloud:1".to_owned()),
            Some("memos".to_owned()),
            None,
            None
        ]
    );

    let renamed = note::Entity::update_many().col_expr(note::Column::Title, Expr::val("renamed"));
    assert_eq!(renamed.exec(&t.db).await.unwrap().rows_affected, 2);
    folder::Entity::delete_by_id(1).exec(&t.db).await.unwrap();
    let keys = copied_keys(&t).await;
    assert_eq!(
        (keys.len(), keys.last().unwrap().as_str()),
        (4 + 2 + 5, "both.Folder:1")
    );
    assert_eq!(
        history::of_id::<note::Entity>(2, &t.db)
            .await
            .unwrap()
            .changes
            .len(),
        3
    );
}

#[on_every_backend]
async fn the_row_and_both_events_are_written_atomically(t: Documents) {
    let txn = t.db.begin().await.unwrap();
    note::new(1, None).insert(&txn).await.unwrap();
    memo::new(1, None).insert(&txn).await.unwrap();
    txn.rollback().await.unwrap();
    assert_eq!(t.count("hare_history").await, 0);

    let check = async || {
        capture::check_only(&t.db, |label| label.starts_with("both."))
            .await
            .unwrap()
    };
    check().await.into_result().unwrap();
    t.execute("ALTER TABLE hare_history RENAME TO elsewhere")
        .await;
    let report = check().await;
    assert!(
        matches!(report.problems(), [problem] if problem.contains("recommended_migrations()")),
        "{report}"
    );
    assert_history_is_missing(note::new(1, None).insert(&t.db).await.unwrap_err());
    assert_history_is_missing(
        note::Entity::insert(note::new(1, None))
            .exec_without_returning(&t.db)
            .await
            .unwrap_err(),
    );
    assert_history_is_missing(memo::new(1, None).insert(&t.db).await.unwrap_err());
    for table in ["both_note", "both_memo", "hare_outbox"] {
        assert_eq!(t.count(table).await, 0, "{table}");
    }

    t.execute("ALTER TABLE elsewhere RENAME TO hare_history")
        .await;
    t.execute("DROP TABLE hare_outbox").await;
    let error = note::new(1, None).insert(&t.db).await.unwrap_err();
    assert!(error.to_string().contains("hare_outbox"), "{error}");
    assert_eq!(t.count("hare_history").await, 0);
}

#[on_every_backend]
async fn history_outlives_the_delivered_events(t: Documents) {
    let first = in_request("one", note::new(1, None).insert(&t.db))
        .await
        .unwrap();
    let renamed = note::ActiveModel {
        title: Set("renamed".to_owned()),
        ..note::new(1, None)
    };
    in_request("one", renamed.update(&t.db)).await.unwrap();
    assert_eq!(
        history::with_header("request", "one", &t.db)
            .await
            .unwrap()
            .len(),
        2
    );

    let receiver = MemoryDelivery::new();
    let relay = OutboxRelay::new(t.db.clone(), receiver.clone());
    relay.flush(10).await.unwrap();
    assert_eq!(receiver.events().len(), 2);
    // A cleanup spares events that were published at its own clock reading.
    t.execute("UPDATE hare_outbox SET published_at = '2001-01-01 00:00:00'")
        .await;
    admin(&t).cleanup_published(Duration::ZERO).await.unwrap();
    assert_eq!(t.count("hare_outbox").await, 0);

    let history = history::of(&first, &t.db).await.unwrap();
    assert_eq!((history.changes.len(), history.known_since()), (2, None));
    assert_eq!(
        history::with_header("request", "one", &t.db)
            .await
            .unwrap()
            .len(),
        2
    );
}

#[on_every_backend]
async fn erasing_removes_the_values_from_both_copies(t: Documents) {
    let row = note::new(1, Some(Json::Null)).insert(&t.db).await.unwrap();
    let changes = history::of(&row, &t.db).await.unwrap().changes;
    let payloads = async || {
        let copy = history::Entity::find().one(&t.db).await.unwrap().unwrap();
        [t.events().await.remove(0).text, copy.payload.into_string()]
    };
    history::erase(&changes, &t.db).await.unwrap_err();
    assert!(
        payloads()
            .await
            .iter()
            .all(|payload| payload.contains("secret"))
    );

    OutboxRelay::new(t.db.clone(), MemoryDelivery::new())
        .flush(10)
        .await
        .unwrap();
    history::erase(&changes, &t.db).await.unwrap();
    for payload in payloads().await {
        assert!(
            !payload.contains("secret") && !payload.contains("hare_exact"),
            "{payload}"
        );
    }
}

#[on_every_backend]
async fn json_null_is_marked_on_every_write_path(t: Documents) {
    assert_json_nulls!(t, note, "}");
    assert_json_nulls!(t, cloud, "}}");
    assert_json_nulls!(t, memo, r#","more":1}"#);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn nanoseconds_are_marked_if_the_database_stores_them(t: Documents) {
    let at: DateTimeUtc = "2026-12-01T12:00:00.123456789Z".parse().unwrap();
    note::ActiveModel {
        seen_at: Set(Some(at)),
        ..note::new(1, None)
    }
    .insert(&t.db)
    .await
    .unwrap();
    let conflict = OnConflict::column(note::Column::Id)
        .update_column(note::Column::SeenAt)
        .to_owned();
    let upsert = note::Entity::insert(note::new(1, None)).on_conflict(conflict);
    upsert.exec_without_returning(&t.db).await.unwrap();
    let expected = if t.backend == Backend::Sqlite {
        assert_eq!(
            t.events().await[0].payload["after"]["seen_at"],
            "2026-12-01T12:00:00.123456+00:00"
        );
        [
            r#","hare_exact":{"after":{"seen_at":"2026-12-01T12:00:00.123456789+00:00"}}}"#,
            r#","hare_exact":{"before":{"seen_at":"2026-12-01T12:00:00.123456789+00:00"}}}"#,
        ]
    } else {
        ["}", "}"]
    };
    assert_eq!(take_endings(&t).await, expected);
}

#[on_backends(postgres, postgres18)]
async fn a_write_and_both_events_are_one_statement(t: Documents) {
    t.execute("ALTER TABLE both_note ALTER doc TYPE jsonb")
        .await;
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    note::new(1, Some(Json::Null)).insert(&db).await.unwrap();
    let renamed = note::Entity::update_many().col_expr(note::Column::Title, Expr::val("renamed"));
    renamed.exec(&db).await.unwrap();
    let conflict = OnConflict::column(note::Column::Id)
        .update_column(note::Column::Title)
        .to_owned();
    let upsert = note::Entity::insert(note::new(1, None)).on_conflict(conflict);
    upsert.exec_without_returning(&db).await.unwrap();
    note::Entity::delete_many().exec(&db).await.unwrap();

    let ran = statements.take();
    assert_eq!(ran.len(), 4, "{ran:#?}");
    assert!(
        ran.iter()
            .all(|sql| sql.starts_with("WITH ") && sql.contains("hare_history")),
        "{ran:#?}"
    );
    let endings = take_endings(&t).await;
    assert_eq!(endings.len(), 4);
    assert!(
        endings
            .iter()
            .all(|ending| ending.contains(r#"{"doc":null}"#)),
        "{endings:#?}"
    );
}

#[on_backends(sqlite)]
async fn the_headers_of_an_extension_count_towards_the_limit(t: Documents) {
    let insert = memo::new(1, None).insert(&t.db);
    let error = capture::with_context(crate::limits::full_context(), insert).await;
    let text = Error::report(&error.unwrap_err()).to_string();
    assert!(text.contains("10000"), "{text}");
    assert_eq!(memo::Entity::find().all(&t.db).await.unwrap(), []);
}
