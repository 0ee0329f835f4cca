//! The recipe for generated entities. `entity/` is the output of the page's command for its schema.
//! The generator is slow to build, so only `scripts/soak` runs the command itself.

pub mod capture;
#[expect(clippy::allow_attributes_without_reason, reason = "generated code")]
pub mod entity;

use hare_seaorm::capture::check_only;
use hare_seaorm_tests::{Backend, TestDb, on_every_backend};
use sea_orm::{ConnectionTrait, DbBackend, ModelTrait, Set, Statement};
use serde_json::json;

use self::entity::{account, article, visit};

const PAGE: &str = include_str!("../../../docs/reference/adopting.md");

/// Returns the text of the page from the first `start` to the next `end`.
fn between(start: &str, end: &str) -> &'static str {
    let (_, rest) = PAGE.split_once(start).unwrap();
    rest.split_once(end).unwrap().0
}

#[test]
fn the_page_shows_these_files() {
    assert!(PAGE.contains(include_str!("capture.rs")));
    let entity = include_str!("entity/account.rs").replace(' ', "");
    assert!(entity.contains(between("--model-extra-derives ", " ")));
    assert!(entity.contains(&between("--model-extra-attributes '", "'").replace(' ', "")));
}

#[tokio::test]
async fn the_command_ignores_every_table_of_the_library() {
    let sql = "SELECT name FROM sqlite_master WHERE type = 'table' AND name NOT LIKE 'sqlite%'";
    let query = Statement::from_string(DbBackend::Sqlite, sql);
    let db = crate::database().await;
    for row in db.query_all_raw(query).await.unwrap() {
        let table: String = row.try_get_by_index(0).unwrap();
        let mut ignored = between("--ignore-tables ", " ").split(',');
        assert!(ignored.any(|name| name == table), "{table}");
    }
}

#[on_every_backend]
async fn the_profile_selects_tables_columns_and_hooks(t: TestDb) {
    let (serial, tsvector) = match t.backend {
        Backend::Postgres => ("serial", "tsvector"),
        Backend::MariaDb | Backend::MySql => ("integer AUTO_INCREMENT", "longtext"),
        Backend::Sqlite => ("integer", "text"),
    };
    for table in between("```sql\n", "```").lines() {
        let table = table
            .replace("serial", serial)
            .replace("tsvector", tsvector);
        t.execute(&table).await;
    }
    let labels = ["shop.Account", "shop.Article", "shop.Visit"];
    let report = check_only(&t.db, |label| labels.contains(&label))
        .await
        .unwrap();
    assert!(report.warnings().is_empty(), "{report}");
    report.into_result().unwrap();

    let ada = account::ActiveModel {
        email: Set("Ada@Example.org".to_owned()),
        password_hash: Set(Some("hunter2".to_owned())),
        public_api_key: Set(Some("pk_1".to_owned())),
        ..Default::default()
    };
    ada.insert(&t.db).await.unwrap();
    assert_eq!(
        t.event().await.payload["after"],
        json!({"id": 1, "email": "ada@example.org", "public_api_key": "pk_1"})
    );

    let tea = article::ActiveModel {
        name: Set("Tea".to_owned()),
        ..Default::default()
    };
    let tea = tea.insert(&t.db).await.unwrap();
    let seen = visit::ActiveModel {
        article_id: Set(Some(tea.id)),
        ..Default::default()
    };
    let seen = seen.insert(&t.db).await.unwrap();
    assert_eq!(t.event().await.topic, "shop.article.inserted");
    let visits = tea.find_related(visit::Entity).all(&t.db).await.unwrap();
    assert_eq!(visits, [seen]);
}
