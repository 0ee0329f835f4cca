//! `with_keys`: the changes of many rows, with one scan of the outbox.

use std::collections::BTreeSet;

use hare_seaorm::history::{self, Change};
use hare_seaorm::{Connection, without_capture};
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};
use sea_orm::sea_query::Expr;
use sea_orm::{ColumnTrait, QueryFilter, Set};
use uuid::Uuid;

macro_rules! entity {
    ($module:ident, $table:literal, [$($capture:tt)*], $($key:ident: $type:ty),*) => {
        mod $module {
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "many", ordering_key_may_change, $($capture)*))]
            pub struct Model {
                $(#[sea_orm(primary_key, auto_increment = false)] pub $key: $type,)*
                pub text: String,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

entity!(post, "many_post", [history], id: i32);
entity!(entry, "many_entry", [outbox = hare_seaorm::history::Entity], id: i32);
entity!(login, "many_login", [history, payload = "keys"], name: String);
entity!(vote, "many_vote", [envelope = "cloudevents", unordered], pk: i32, id: Uuid);

/// Returns the number of statements that search the payloads of `table`.
fn scans(statements: &[String], table: &str) -> usize {
    let is_scan = |sql: &&String| sql.contains(table) && sql.contains("REPLACE(");
    // A scan that finds many events continues in further statements.
    statements.iter().filter(is_scan).count()
}

fn summaries(changes: &[Change]) -> Vec<String> {
    let summary = |it: &Change| format!("{} {}", it.operation, it.pk.as_str());
    changes.iter().map(summary).collect()
}

#[on_every_backend]
async fn five_hundred_rows_take_few_statements_and_no_scan_of_the_history(t: TestDb) {
    t.create_table(post::Entity).await;
    let mut pool = t.another_pool(1).await;
    let statements = Statements::watch(&mut pool);
    let db = Connection::new(pool);
    let posts = (1..=1_000).map(|id| post::ActiveModel {
        id: Set(id),
        text: Set(format!("secret {}", id % 2)),
    });
    post::Entity::insert_many(posts).exec(&db).await.unwrap();
    let delete = post::Entity::delete_many().filter(post::Column::Id.lte(100));
    delete.exec(&db).await.unwrap();
    t.execute("UPDATE hare_outbox SET published_at = created_at")
        .await;

    statements.take();
    let odd = (1..=1_000).step_by(2).chain([1, 1]);
    let changes = history::with_keys::<post::Entity>(odd, &db).await.unwrap();
    history::erase(&changes, &db).await.unwrap();
    let statements = statements.take();
    assert_eq!(changes.len(), 550);
    assert_eq!(scans(&statements, "hare_history"), 0);
    assert!((1..=4).contains(&scans(&statements, "hare_outbox")));
    assert!(statements.len() < 100, "{}", statements.len());
    for table in ["hare_outbox", "hare_history"] {
        let payload = if t.is(sea_orm::DbBackend::Postgres) {
            "payload::text"
        } else {
            "payload"
        };
        for (text, expected) in [("secret 1", 0), ("secret 0", 550)] {
            let matching = format!("{table} WHERE {payload} LIKE '%{text}%'");
            assert_eq!(t.count(&matching).await, expected, "{matching}");
        }
    }
    // The erased events have their members in another order.
    t.execute("DELETE FROM hare_history").await;
    let again = history::with_keys::<post::Entity>([1, 3, 101], &db).await;
    assert_eq!(again.unwrap().len(), 5);
    let none = history::with_keys::<post::Entity>([0; 0], &db).await;
    assert!(none.unwrap().is_empty());
}

#[on_every_backend]
async fn the_index_answers_only_a_key_whose_rows_it_has_whole(t: TestDb) {
    t.create_table(entry::Entity).await;
    let mut pool = t.another_pool(1).await;
    let statements = Statements::watch(&mut pool);
    let db = Connection::new(pool);
    let insert = async |id| {
        let text = Set(String::new());
        entry::ActiveModel { id: Set(id), text }
            .insert(&db)
            .await
            .unwrap();
    };
    let change = async |id: i32, step: i32| {
        let update = entry::Entity::update_many().filter(entry::Column::Id.eq(id));
        let update = match step {
            0 => update.col_expr(entry::Column::Text, Expr::value("new")),
            _ => update.col_expr(entry::Column::Id, Expr::value(id + step)),
        };
        update.exec(&db).await.unwrap();
    };
    for id in 1..=4 {
        insert(id).await;
    }
    change(1, 0).await;
    entry::Entity::delete_by_id(2).exec(&db).await.unwrap();
    // The row 3 moves twice. The row 4 moves, and another takes its key.
    change(3, 10).await;
    change(13, 10).await;
    change(4, 10).await;
    insert(4).await;
    // The row 5 is older than its history, and has an event from a former template.
    without_capture(insert(5)).await;
    change(5, 0).await;
    t.execute("UPDATE hare_history SET ordering_key = NULL WHERE ordering_key = 'many.Entry:5'")
        .await;
    change(5, 0).await;

    for (ids, expected, is_indexed) in [
        (
            &[1, 2][..],
            &["insert 1", "insert 2", "update 1", "delete 2"][..],
            true,
        ),
        (&[3], &["insert 3", "update 13"], false),
        (
            &[23, 14],
            &[
                "insert 3",
                "insert 4",
                "update 13",
                "update 23",
                "update 14",
            ],
            false,
        ),
        (&[4], &["insert 4", "update 14", "insert 4"], false),
        (&[5], &["update 5", "update 5"], false),
    ] {
        statements.take();
        let changes = history::with_keys::<entry::Entity>(ids.to_vec(), &db).await;
        assert_eq!(summaries(&changes.unwrap()), expected, "{ids:?}");
        assert_eq!(
            scans(&statements.take(), "hare_history") == 0,
            is_indexed,
            "{ids:?}"
        );
    }
}

#[on_every_backend]
async fn keys_of_any_text_find_exactly_their_own_changes(t: TestDb) {
    t.create_table(login::Entity).await;
    let long = "x".repeat(70);
    let plain = [
        "",
        "a",
        "a b",
        "a,b",
        "a,c",
        "a}",
        &format!("{long}1"),
        &format!("{long}2"),
    ];
    let mut names = Vec::from_iter(plain.map(str::to_owned));
    names.extend(["a\"b", "a\\b", "\"pk\":1", "日本"].map(str::to_owned));
    names.extend((0..20).map(|number| format!("Zoë {number}")));
    for name in &names {
        let (name, text) = (Set(name.clone()), Set(String::new()));
        login::ActiveModel { name, text }
            .insert(&t.db)
            .await
            .unwrap();
    }
    // Only the scan can find them.
    t.execute("DELETE FROM hare_history").await;
    let singles = names[..13].chunks(1);
    for wanted in singles.chain([&names[1..12], &names[3..31]]) {
        let changes = history::with_keys::<login::Entity>(wanted.to_vec(), &t.db).await;
        let found = changes
            .unwrap()
            .into_iter()
            .map(|it| it.pk.parse::<String>().unwrap());
        assert_eq!(Vec::from_iter(found), wanted);
    }
}

#[on_every_backend]
async fn composite_keys_are_found_in_cloud_events(t: TestDb) {
    t.create_table(vote::Entity).await;
    let keys =
        Vec::from_iter((0..30).map(|it: i32| (it % 3, Uuid::from_u128(0xA0 + (it / 3) as u128))));
    let votes = keys.iter().map(|(org, id)| vote::ActiveModel {
        pk: Set(*org),
        id: Set(*id),
        text: Set(String::new()),
    });
    vote::Entity::insert_many(votes).exec(&t.db).await.unwrap();
    for wanted in [
        vec![keys[4]],
        vec![keys[0], keys[3], keys[7]],
        keys[..3].to_vec(),
    ] {
        let changes = history::with_keys::<vote::Entity>(wanted.clone(), &t.db).await;
        let key = |it: &Change| {
            let pk: serde_json::Value = it.pk.parse().unwrap();
            serde_json::from_value(serde_json::json!([pk["pk"], pk["id"]])).unwrap()
        };
        let found: BTreeSet<(i32, Uuid)> = changes.unwrap().iter().map(key).collect();
        assert_eq!(found, BTreeSet::from_iter(wanted));
    }
}

#[on_backends(postgres, sqlite)]
async fn a_key_change_of_0_1_and_more_keys_than_one_list_are_found(t: TestDb) {
    t.create_table(post::Entity).await;
    let old = serde_json::json!({"model": "many.Post", "operation": "update", "pk": 8,
        "changed": ["id"], "before": {"id": 7, "text": ""}, "after": {"id": 8, "text": ""},
        "occurred_at": "2026-12-01T12:00:00+00:00"});
    let message = hare_seaorm::OutboxMessage::new("many.post.updated", &old).unwrap();
    hare_seaorm::outbox::enqueue(&t.db, message).await.unwrap();
    for ids in [7..8, 8..6_000] {
        let changes = history::with_keys::<post::Entity>(ids, &t.db).await;
        assert_eq!(summaries(&changes.unwrap()), ["update 8"]);
    }
}
