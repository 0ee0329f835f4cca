//! Searches by header, with and without an index.

use std::sync::{Arc, Mutex};

use hare_seaorm::capture::{self, ContextHeaders, with_context};
use hare_seaorm::history::{self, EraseOptions, PageOptions};
use hare_seaorm::json::JsonText;
use hare_seaorm::{OutboxMessage, outbox};
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::prelude::{Json, Uuid};
use sea_orm::sea_query::Expr;
use sea_orm::{ConnectionTrait, DbErr, EntityTrait, Set, Statement};
use sea_orm_migration::SchemaManager;
use serde_json::json;

use crate::entities::{changes_of, deliver};
use crate::library::{Library, add_shelf, in_request, shelf};

const TABLES: [&str; 2] = ["hare_history", "hare_outbox"];

async fn index(t: &TestDb, name: &str) {
    for table in TABLES.map(OutboxTable::new) {
        let manager = SchemaManager::new(&t.db);
        table.index_header(&manager, name).await.unwrap();
    }
}

/// Returns the keys of the rows that were changed with this header, and checks the pages too.
async fn find(db: &impl ConnectionTrait, name: &str, value: &Json) -> Vec<i32> {
    let whole = history::with_header(name, value, db).await.unwrap();
    let (mut paged, mut cursor) = (Vec::new(), None);
    loop {
        let options = PageOptions::new(2).after(cursor);
        let page = history::with_header_paged(name, value, options, db).await;
        let page = page.unwrap();
        paged.extend(page.changes);
        cursor = page.next;
        if cursor.is_none() {
            break;
        }
    }
    let [whole, paged] = [whole, paged]
        .map(|changes| Vec::from_iter(changes.iter().map(|it| it.pk.parse::<i32>().unwrap())));
    assert_eq!(whole, paged);
    whole
}

/// Checks that each search for this header is planned as a lookup in its index.
async fn assert_uses_index(t: &TestDb, name: &str, value: &Json) {
    let mut db = t.another_pool(1).await;
    let statements = Arc::new(Mutex::new(Vec::<Statement>::new()));
    let recorded = statements.clone();
    db.set_metric_callback(move |info| recorded.lock().unwrap().push(info.statement.clone()));
    find(&db, name, value).await;
    let mut searches = statements.lock().unwrap().clone();
    searches.retain(|statement| {
        let is_search = |(_, condition): (&str, &str)| condition.contains("headers");
        statement.sql.contains("hare_history")
            && statement.sql.split_once("WHERE").is_some_and(is_search)
    });
    assert!(searches.len() >= 2, "{searches:?}");
    for mut search in searches {
        let (explain, column) = match t.backend {
            Backend::Postgres => ("EXPLAIN", "QUERY PLAN"),
            Backend::Sqlite => ("EXPLAIN QUERY PLAN", "detail"),
            _ => ("EXPLAIN FORMAT=TRADITIONAL", "key"),
        };
        search.sql = format!("{explain} {}", search.sql);
        let rows = t.db.query_all_raw(search).await.unwrap();
        let steps = rows.iter().filter_map(|row| row.try_get("", column).ok());
        let plan = steps.collect::<Vec<String>>().join("\n");
        assert!(plan.contains("hare_history_header_"), "{name}: {plan}");
    }
}

/// Writes 1,000 changes with different values of the header.
async fn add_others(t: &TestDb, name: &str) {
    let room = || shelf::ActiveModel {
        room: Set("other".to_owned()),
        ..Default::default()
    };
    let insert = shelf::Entity::insert_many((0..1000).map(|_| room())).exec(&t.db);
    let headers = ContextHeaders::new().header(name, "FILLER").unwrap();
    with_context(headers, insert).await.unwrap();
    let headers = match t.backend {
        Backend::Postgres => "REPLACE(headers::text, 'FILLER', CONCAT('r', sequence))::json",
        _ => "REPLACE(headers, 'FILLER', CONCAT('r', sequence))",
    };
    t.execute(&format!("UPDATE hare_history SET headers = {headers}"))
        .await;
    match t.backend {
        Backend::Postgres | Backend::Sqlite => t.execute("ANALYZE hare_history").await,
        _ => t.execute("ANALYZE TABLE hare_history").await,
    }
}

#[on_every_backend]
async fn an_index_changes_no_result_and_rejects_no_value(t: Library) {
    // Random digits do not compress, so this value would not fit in an index entry.
    let long = String::from_iter((0..400).map(|_| Uuid::now_v7().to_string()));
    let deep = (0..120).fold(json!(1), |inner, _| json!([inner]));
    let values = json!([
        "zoë", "Zoë", "zoe", "zoë ", " zoë", "", "*", "a,b", "a,", "a}", "{a", "a\"b\\", "a\nb",
        "\\u0000", "\\ud800", "\u{1}", "😀".repeat(300), long, format!("{long}!"), "\"user\":1",
        17, 171, "17", -1.5, u64::MAX, true, null, "null", [], [1, 2], [1, 3], {}, {"id": 17, "n": 1},
        {"id": 17, "n": 2}, {"user": 17}, {"a": {"b": 1}, "c": 2}, deep,
    ]);
    let values = values.as_array().unwrap();
    // Other headers have the same member, or escapes that PostgreSQL stores but cannot decode.
    let surroundings = [
        ("z", "0"),
        ("a", r#"{"user":17}"#),
        ("my\"user", r#""zoë""#),
        ("User", r#"["\ud800", "\uDC00", "\ud83d\ude00"]"#),
    ];
    let mut expected = vec![Vec::new(); values.len()];
    let write = async |expected: &mut Vec<Vec<i32>>| {
        for (value, ids) in values.iter().zip(expected) {
            for (position, (name, other)) in surroundings.into_iter().enumerate() {
                let other = JsonText::from_text(other).unwrap();
                let headers = ContextHeaders::new().header(name, &other).unwrap();
                let mut headers = headers.header("user", value).unwrap();
                if position == 0 {
                    headers = headers.header(name, &other).unwrap();
                }
                ids.push(with_context(headers, add_shelf(&t.db, "a")).await.id);
            }
        }
    };
    let check = async |expected: &[Vec<i32>]| {
        for (value, ids) in values.iter().zip(expected) {
            assert_eq!(&find(&t.db, "user", value).await, ids, "{value}");
        }
    };
    write(&mut expected).await;
    check(&expected).await;
    for _ in 0..2 {
        index(&t, "user").await;
    }
    write(&mut expected).await;
    check(&expected).await;
    add_others(&t, "user").await;
    assert_uses_index(&t, "user", &json!("zoë")).await;

    let manager = SchemaManager::new(&t.db);
    for table in [TABLES, TABLES].concat().into_iter().map(OutboxTable::new) {
        table.drop_header_index(&manager, "user").await.unwrap();
    }
    assert_eq!(find(&t.db, "user", &values[0]).await, expected[0]);
    // This name is stored, so it must never change.
    let index = manager.has_index("hare_history", "hare_history_header_7d6780e4032b48f2");
    assert!(!index.await.unwrap());
    let column = manager.has_column("hare_history", "hare_header_7d6780e4032b48f2");
    assert!(!column.await.unwrap());
}

#[on_every_backend]
async fn odd_names_are_indexed_separately(t: Library) {
    let long = "é".repeat(255);
    let names = [
        "id",
        "ID",
        "id ",
        "a.b",
        "it's \"a\" `b`\\",
        "$1 ? {x}",
        "😀",
        ":",
        &long,
    ];
    for name in names {
        index(&t, name).await;
    }
    for name in names {
        let headers = ContextHeaders::new().header(name, "one").unwrap();
        let id = with_context(headers, add_shelf(&t.db, "a")).await.id;
        add_others(&t, name).await;
        assert_eq!(find(&t.db, name, &json!("one")).await, [id], "{name}");
        assert_uses_index(&t, name, &json!("one")).await;
    }
    let (table, manager) = (OutboxTable::new("hare_history"), SchemaManager::new(&t.db));
    for name in ["", "a\0"] {
        let error = table.index_header(&manager, name).await;
        assert!(matches!(error, Err(DbErr::Migration(text)) if text.contains("non-empty name")));
    }
}

#[on_every_backend]
async fn an_index_disturbs_neither_the_check_nor_delivery_nor_erasure(t: Library) {
    let findings = async || {
        let report = capture::check_only(&t.db, |label| label.starts_with("archive.")).await;
        let report = report.unwrap();
        [report.problems(), report.warnings(), report.notes()].concat()
    };
    let before = findings().await;
    index(&t, "user").await;
    index(&t, "request").await;
    assert_eq!(findings().await, before);
    let manager = SchemaManager::new(&t.db);
    let has_index = manager.has_index("hare_history", "hare_history_header_7d6780e4032b48f2");
    assert!(has_index.await.unwrap());
    OutboxTable::new("hare_outbox")
        .create(&manager)
        .await
        .unwrap();

    let message = OutboxMessage::new("archive.mail", &1).unwrap();
    in_request("one", outbox::enqueue(&t.db, message))
        .await
        .unwrap();
    assert_eq!(deliver(&t.db).await, 1);

    in_request("one", add_shelf(&t.db, "cellar")).await;
    let changes = changes_of(&t.db, "one").await;
    in_request("two", history::undo(&changes, &t.db))
        .await
        .unwrap();
    let options = EraseOptions::new().header("request");
    history::erase_with(&changes, options, &t.db).await.unwrap();
    let erased = history::with_header("request", "one", &t.db).await;
    assert_eq!(erased.unwrap().len(), 0);
    assert_eq!(changes_of(&t.db, "two").await.len(), 1);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn headers_that_other_programs_wrote_are_found_alike(t: Library) {
    let id = add_shelf(&t.db, "cellar").await.id;
    index(&t, "user").await;
    let mut cases = vec![("{ \"user\":17 \r\n\t, \"a\": 1}", json!(17))];
    if t.backend == Backend::Postgres {
        let escaped = r#"{"a": "\u0000", "user": "\u00eb\ud83d\ude00"}"#;
        cases.push((escaped, json!("ë😀")));
    }
    for (headers, value) in cases {
        let headers = match t.backend {
            Backend::Postgres => Expr::cust_with_values("CAST($1 AS json)", [headers]),
            _ => Expr::val(headers),
        };
        let update = history::Entity::update_many().col_expr(history::Column::Headers, headers);
        update.exec(&t.db).await.unwrap();
        assert_eq!(find(&t.db, "user", &value).await, [id]);
    }
}
