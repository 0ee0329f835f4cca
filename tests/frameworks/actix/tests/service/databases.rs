//! Runs a test with the URL of a new database, and removes the database afterwards.

use sea_orm::prelude::Uuid;
use sea_orm::{ConnectionTrait, Database};

pub async fn on_postgres<F: Future<Output = ()> + Send + 'static>(test: fn(String) -> F) {
    let default = "postgres://postgres@127.0.0.1:5432/postgres";
    on_server("HARE_TEST_POSTGRES_URL", default, "WITH (FORCE)", test).await;
}

pub async fn on_mysql<F: Future<Output = ()> + Send + 'static>(test: fn(String) -> F) {
    let default = "mysql://root@127.0.0.1:3384/mysql";
    on_server("HARE_TEST_MYSQL_URL", default, "", test).await;
}

pub async fn on_sqlite<F: Future<Output = ()>>(test: fn(String) -> F) {
    let folder = format!("{}/{}", env!("CARGO_TARGET_TMPDIR"), database_name());
    std::fs::create_dir_all(&folder).unwrap();
    test(format!("sqlite://{folder}/library.db?mode=rwc")).await;
    std::fs::remove_dir_all(folder).unwrap();
}

fn database_name() -> String {
    format!("hare_test_{}", Uuid::now_v7().simple())
}

async fn on_server<F>(variable: &str, default_url: &str, drop_options: &str, test: fn(String) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    let url = std::env::var(variable).unwrap_or_else(|_| default_url.to_owned());
    let server = Database::connect(&url)
        .await
        .expect("the server is unavailable: run `scripts/services up`");
    let name = database_name();
    let create = format!("CREATE DATABASE {name}");
    server.execute_unprepared(&create).await.unwrap();

    let (path, query) = url.split_at(url.find('?').unwrap_or(url.len()));
    let (host, _) = path.rsplit_once('/').unwrap();
    // The task catches a panic, so that a failed test also drops its database.
    let outcome = tokio::spawn(test(format!("{host}/{name}{query}"))).await;
    let drop = format!("DROP DATABASE {name} {drop_options}");
    server.execute_unprepared(&drop).await.unwrap();
    outcome.unwrap();
}
