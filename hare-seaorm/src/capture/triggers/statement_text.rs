//! Tests that SeaORM still renders generic writes as the text that installed triggers expect.
//!
//! `function.sql` searches `current_query()` to recognise such a write and to count its rows.
//! Triggers outlive the version that installed them, so changing the function does not fix a
//! failure here. See `docs/internals/triggers.md`.

use sea_orm::{
    ActiveModelBehavior, ActiveModelTrait, ConnectionTrait, DbBackend, DbErr, EntityTrait,
    ExecResult, IntoActiveModel, QueryResult, Set, Statement,
};

// The patterns of the installed functions. Never change them.
const INSERT_PATTERN: &str = r#"%INSERT INTO "% RETURNING %"#;
const DELETE_PATTERN: &str = r#"%DELETE FROM "%$1%"#;
const ROW_SEPARATOR: &str = "), (";

#[expect(unreachable_pub, reason = "SeaORM's derives need public types")]
mod loan {
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel)]
    #[sea_orm(table_name = "loan")]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        #[sea_orm(select_as = "text", save_as = "citext")]
        pub title: String,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}

    impl ActiveModelBehavior for ActiveModel {}
}

#[expect(unreachable_pub, reason = "SeaORM's derives need public types")]
mod link {
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel)]
    #[sea_orm(schema_name = "app", table_name = "link")]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub a: i32,
        #[sea_orm(primary_key, auto_increment = false)]
        pub b: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}

    impl ActiveModelBehavior for ActiveModel {}
}

/// A PostgreSQL connection that fails every statement, with its text as the error.
struct Echo;

#[async_trait::async_trait]
impl ConnectionTrait for Echo {
    fn get_database_backend(&self) -> DbBackend {
        DbBackend::Postgres
    }

    async fn execute_raw(&self, statement: Statement) -> Result<ExecResult, DbErr> {
        Err(DbErr::Custom(statement.sql))
    }

    async fn execute_unprepared(&self, sql: &str) -> Result<ExecResult, DbErr> {
        Err(DbErr::Custom(sql.to_owned()))
    }

    async fn query_one_raw(&self, statement: Statement) -> Result<Option<QueryResult>, DbErr> {
        Err(DbErr::Custom(statement.sql))
    }

    async fn query_all_raw(&self, statement: Statement) -> Result<Vec<QueryResult>, DbErr> {
        Err(DbErr::Custom(statement.sql))
    }
}

/// Returns the text of the statement that a write has sent to [`Echo`].
fn sent<T>(result: Result<T, DbErr>) -> String {
    match result.err() {
        Some(DbErr::Custom(sql)) => sql,
        other => panic!("the write sent no statement: {other:?}"),
    }
}

/// Evaluates `LIKE` for a pattern that starts and ends with `%`, and has no other kind of wildcard.
fn is_like(sql: &str, pattern: &str) -> bool {
    pattern
        .split('%')
        .try_fold(sql, |rest, part| Some(rest.split_once(part)?.1))
        .is_some()
}

fn assert_insert_of(rows: usize, sql: &str) {
    assert!(is_like(sql, INSERT_PATTERN), "{sql}");
    assert_eq!(sql.split(ROW_SEPARATOR).count(), rows, "{sql}");
}

/// Runs each generic write of `row`, asserts that a trigger would recognise it, and returns the
/// statements.
async fn recognised_writes<A>(row: A) -> [String; 3]
where
    A: ActiveModelBehavior + Send,
    <A::Entity as EntityTrait>::Model: IntoActiveModel<A>,
{
    let insert = sent(row.clone().insert(&Echo).await);
    assert_insert_of(1, &insert);
    // SeaORM's `establish_links` runs this statement between the hooks of all its rows.
    let links = A::Entity::insert_many([row.clone(), row.clone()]).on_conflict_do_nothing();
    let links = sent(links.exec_with_returning_many(&Echo).await);
    assert_insert_of(2, &links);
    let delete = sent(row.delete(&Echo).await);
    assert!(is_like(&delete, DELETE_PATTERN), "{delete}");
    [insert, links, delete]
}

#[test]
fn the_function_uses_only_the_tested_patterns() {
    let function = include_str!("function.sql");
    let uses = [
        format!("current_query() LIKE ANY (ARRAY['{INSERT_PATTERN}', '{DELETE_PATTERN}'])"),
        format!("cardinality(string_to_array(current_query(), '{ROW_SEPARATOR}'))"),
    ];
    assert_eq!(function.matches("current_query()").count(), uses.len());
    for expression in uses {
        assert!(function.contains(&expression), "{expression}");
    }
}

#[test]
fn other_text_does_not_match_the_patterns() {
    assert!(!is_like(
        "INSERT INTO loan VALUES ($1) RETURNING id",
        INSERT_PATTERN
    ));
    assert!(!is_like(
        r#"DELETE FROM "loan" WHERE id = 1"#,
        DELETE_PATTERN
    ));
}

#[tokio::test]
async fn writes_without_a_schema_are_recognised() {
    let row = loan::ActiveModel {
        id: Set(1),
        // If SeaORM inlined values, this one would count as another row.
        title: Set(ROW_SEPARATOR.to_owned()),
    };
    let [.., delete] = recognised_writes(row).await;
    assert_eq!(delete, r#"DELETE FROM "loan" WHERE "loan"."id" = $1"#);
}

#[tokio::test]
async fn writes_with_a_schema_are_recognised() {
    let row = link::ActiveModel {
        a: Set(1),
        b: Set(2),
    };
    assert_eq!(
        recognised_writes(row).await,
        [
            r#"INSERT INTO "app"."link" ("a", "b") VALUES ($1, $2) RETURNING "a", "b""#,
            concat!(
                r#"INSERT INTO "app"."link" ("a", "b") VALUES ($1, $2), ($3, $4) "#,
                r#"ON CONFLICT ("a", "b") DO NOTHING RETURNING "a", "b""#
            ),
            r#"DELETE FROM "app"."link" WHERE "link"."a" = $1 AND "link"."b" = $2"#,
        ]
    );
}

#[tokio::test]
async fn an_insert_of_only_defaults_is_recognised() {
    assert_insert_of(1, &sent(loan::ActiveModel::new().insert(&Echo).await));
}
