//! Creates migrated databases from templates, because thousands of tests each need one.
//!
//! The first test that needs a schema runs its migrations, and leaves a template for the others. On
//! PostgreSQL that is a database, which `scripts/services clean` drops. Elsewhere it is a script in
//! the temporary directory. Tests that start at the same time may each build one, and one is kept.
//!
//! A template belongs to one build of one test binary, so it never outlives a changed migration.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::Write;
use std::path::Path;

use futures_util::future::BoxFuture;
use sea_orm_migration::MigratorTrait;
use tempfile::NamedTempFile;

use crate::database::{Backend, TestDb, run_on_server};

impl TestDb {
    /// Returns a database on which the migrations of `M` have run. They must not insert any rows.
    pub fn migrated<M: MigratorTrait + 'static>(backend: Backend) -> BoxFuture<'static, Self> {
        let variant = (std::any::type_name::<M>(), backend.server_url());
        let template = template_name(&std::env::current_exe().unwrap(), variant);
        Box::pin(async move {
            match backend {
                Backend::Postgres => from_database::<M>(&template).await,
                _ => from_script::<M>(backend, &template).await,
            }
        })
    }
}

/// Returns a name for a template that `program` makes. It changes when the program is rebuilt.
pub(crate) fn template_name(program: &Path, variant: impl Hash) -> String {
    let built_at = program.metadata().unwrap().modified().unwrap();
    let mut hasher = DefaultHasher::new();
    (program, built_at, variant).hash(&mut hasher);
    format!("hare_test_template_{:016x}", hasher.finish())
}

async fn migrate<M: MigratorTrait>(backend: Backend) -> TestDb {
    let t = TestDb::empty(backend).await;
    M::up(&t.db, None).await.expect("the migrations apply");
    t
}

/// See <https://www.postgresql.org/docs/current/manage-ag-templatedbs.html>.
async fn from_database<M: MigratorTrait>(template: &str) -> TestDb {
    if let Ok(t) = TestDb::copy_of(template).await {
        return t;
    }
    let source = migrate::<M>(Backend::Postgres).await;
    source.db.close_by_ref().await.unwrap();
    let server = Backend::Postgres.server_url().unwrap();
    let (_, name) = source.url.rsplit_once('/').unwrap();
    // This fails if another test has created the template in the meantime.
    let rename = format!("ALTER DATABASE {name} RENAME TO {template}");
    let renamed = run_on_server(&server, &[rename]).await;
    let copy = TestDb::copy_of(template).await;
    copy.unwrap_or_else(|error| panic!("{error}; creating the template returned {renamed:?}"))
}

async fn from_script<M: MigratorTrait>(backend: Backend, template: &str) -> TestDb {
    let path = std::env::temp_dir().join(format!("{template}.sql"));
    if let Ok(script) = std::fs::read_to_string(&path) {
        let t = TestDb::empty(backend).await;
        t.execute(&script).await;
        return t;
    }
    let t = migrate::<M>(backend).await;
    // Written under another name, so that no test reads half of it.
    let mut file = NamedTempFile::new().unwrap();
    file.write_all(dump(&t).await.as_bytes()).unwrap();
    file.persist(path).unwrap();
    t
}

/// Returns a script that creates the tables of `t`, and records its migrations as applied.
async fn dump(t: &TestDb) -> String {
    let mut statements = Vec::new();
    if t.backend == Backend::Sqlite {
        let schema = "SELECT sql FROM sqlite_schema WHERE name NOT GLOB 'sqlite_*' ORDER BY rowid";
        statements.extend(column(t, schema, 0).await);
    } else {
        statements.push("SET foreign_key_checks = 0".to_owned());
        let tables = "SELECT CAST(table_name AS CHAR) FROM information_schema.tables \
                      WHERE table_schema = DATABASE()";
        for table in column(t, tables, 0).await {
            statements.extend(column(t, &format!("SHOW CREATE TABLE `{table}`"), 1).await);
        }
        statements.push("SET foreign_key_checks = 1".to_owned());
    }
    let versions = column(t, "SELECT version FROM seaql_migrations", 0).await;
    let rows = Vec::from_iter(versions.iter().map(|version| format!("('{version}', 0)")));
    statements.push(format!(
        "INSERT INTO seaql_migrations (version, applied_at) VALUES {}",
        rows.join(", ")
    ));
    statements.join(";\n")
}

/// Returns one text column of a query's result.
async fn column(t: &TestDb, sql: &str, index: usize) -> Vec<String> {
    let rows = t.rows(sql).await;
    Vec::from_iter(rows.iter().map(|row| row.try_get_by_index(index).unwrap()))
}
