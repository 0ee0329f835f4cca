//! Creates databases from templates, because thousands of tests each need one.
//!
//! The first test that needs a schema creates it, and leaves a template for the others. On
//! PostgreSQL that is a database, which `scripts/services clean` drops. Otherwise it is a file in
//! the temporary directory: a SQLite database, or the table definitions of MariaDB or MySQL. Tests
//! that start at the same time may each build a template, and one is kept.
//!
//! A template belongs to one build of one test binary, so it never outlives a changed migration.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::Path;

use futures_util::future::BoxFuture;
use sea_orm_migration::MigratorTrait;
use tempfile::NamedTempFile;

use crate::database::{Backend, TestDb, run_on_server};
use crate::reuse::Tables;

/// Creates the tables of a template. It may insert rows only into `seaql_migrations`.
pub(crate) type CreateSchema = fn(&TestDb) -> BoxFuture<'_, ()>;

impl TestDb {
    /// Returns a database on which the migrations of `M` have run. They must not insert any rows.
    pub fn migrated<M: MigratorTrait + 'static>(backend: Backend) -> BoxFuture<'static, Self> {
        Self::from_template(backend, std::any::type_name::<M>(), |t| {
            Box::pin(async { M::up(&t.db, None).await.expect("the migrations apply") })
        })
    }

    /// Returns a database with the schema of `create`, which `schema` identifies.
    pub(crate) fn from_template(
        backend: Backend,
        schema: &str,
        create: CreateSchema,
    ) -> BoxFuture<'static, Self> {
        let variant = (schema, backend.server_url());
        let template = template_name(&std::env::current_exe().unwrap(), variant);
        Box::pin(async move {
            let file = std::env::temp_dir().join(&template);
            match backend {
                Backend::Postgres => from_database(&template, create).await,
                Backend::Sqlite => from_file(&file, create).await,
                Backend::MariaDb | Backend::MySql => from_definitions(backend, &file, create).await,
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

async fn build(backend: Backend, create: CreateSchema) -> TestDb {
    let t = TestDb::empty(backend).await;
    create(&t).await;
    t
}

/// See <https://www.postgresql.org/docs/current/manage-ag-templatedbs.html>.
async fn from_database(template: &str, create: CreateSchema) -> TestDb {
    if let Ok(t) = TestDb::copy_of(template).await {
        return t;
    }
    let source = build(Backend::Postgres, create).await;
    source.db.close_by_ref().await.unwrap();
    let server = Backend::Postgres.server_url().unwrap();
    let (_, name) = source.url.rsplit_once('/').unwrap();
    // This fails if another test has created the template in the meantime.
    let rename = format!("ALTER DATABASE {name} RENAME TO {template}");
    let renamed = run_on_server(&server, &[rename]).await;
    let copy = TestDb::copy_of(template).await;
    copy.unwrap_or_else(|error| panic!("{error}; creating the template returned {renamed:?}"))
}

/// See <https://www.sqlite.org/lang_vacuum.html#vacuuminto>.
async fn from_file(template: &Path, create: CreateSchema) -> TestDb {
    if !template.exists() {
        let source = build(Backend::Sqlite, create).await;
        // Written under another name, so that no test reads half of it.
        let file = NamedTempFile::new().unwrap();
        let path = file.path().display().to_string().replace('\'', "''");
        source.execute(&format!("VACUUM INTO '{path}'")).await;
        file.persist(template).unwrap();
    }
    TestDb::in_file(Some(template)).await
}

async fn from_definitions(backend: Backend, template: &Path, create: CreateSchema) -> TestDb {
    if let Ok(json) = std::fs::read(template) {
        return TestDb::with_tables(backend, &serde_json::from_slice(&json).unwrap()).await;
    }
    let t = build(backend, create).await;
    let file = NamedTempFile::new().unwrap();
    serde_json::to_writer(&file, &Tables::of(&t.db).await).unwrap();
    file.persist(template).unwrap();
    t
}
