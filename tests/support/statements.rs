//! Records the statements that a pool runs.

use std::sync::{Arc, Mutex, Once};

use sea_orm::DatabaseConnection;
use tokio::sync::watch;

use crate::database::{TestDb, on_server};

/// The statements that reached a pool since it was watched. `BEGIN`, `COMMIT` and unprepared ones
/// are not among them.
#[derive(Debug, Clone, Default)]
pub struct Statements {
    seen: Arc<Mutex<Vec<String>>>,
}

impl Statements {
    /// Watches everything that runs on this pool from now on.
    pub fn watch(db: &mut DatabaseConnection) -> Self {
        let statements = Self::default();
        let seen = Arc::clone(&statements.seen);
        db.set_metric_callback(move |info| seen.lock().unwrap().push(info.statement.sql.clone()));
        statements
    }

    /// Like [`watch`](Self::watch). The first statement that contains `text` is followed by `sql`
    /// in another session, before the statement's caller continues.
    pub fn watch_and_interrupt(
        db: &mut DatabaseConnection,
        t: &TestDb,
        text: &'static str,
        sql: String,
    ) -> Self {
        let statements = Self::default();
        let seen = Arc::clone(&statements.seen);
        let (url, once) = (t.url.clone(), Once::new());
        db.set_metric_callback(move |info| {
            seen.lock().unwrap().push(info.statement.sql.clone());
            if !info.statement.sql.contains(text) {
                return;
            }
            // The callback is synchronous, so the other session needs a thread and a runtime.
            let interrupt = || on_server(&url, std::slice::from_ref(&sql)).unwrap();
            once.call_once(|| std::thread::scope(|scope| scope.spawn(interrupt).join().unwrap()));
        });
        statements
    }

    /// A counter that can be awaited, of the statements that have ended on this pool from now on.
    pub fn count(db: &mut DatabaseConnection) -> watch::Receiver<usize> {
        let (sender, receiver) = watch::channel(0);
        db.set_metric_callback(move |_| sender.send_modify(|count| *count += 1));
        receiver
    }

    /// Takes the recorded statements, without the foreign key lookups. Their number depends on the
    /// schema changes of concurrent tests.
    pub fn take(&self) -> Vec<String> {
        self.take_all()
            .into_iter()
            .filter(|sql| !is_about_foreign_keys(sql))
            .collect()
    }

    pub fn take_all(&self) -> Vec<String> {
        std::mem::take(&mut self.seen.lock().unwrap())
    }
}

/// Returns a pool on which the first statement that contains `text` is followed by `sql` in another
/// session, before the statement's caller continues.
pub async fn pool_interrupted_by(
    t: &TestDb,
    text: &'static str,
    sql: &'static str,
) -> DatabaseConnection {
    let mut db = t.another_pool(1).await;
    Statements::watch_and_interrupt(&mut db, t, text, sql.to_owned());
    db
}

pub fn is_about_foreign_keys(sql: &str) -> bool {
    if sql.contains("SHOW WARNINGS") || sql.starts_with("SHOW CREATE TABLE") {
        return true;
    }
    // A write may contain a catalog query of its own.
    if !sql.starts_with("SELECT")
        && !sql.starts_with("WITH named")
        && !sql.starts_with("WITH collated")
    {
        return false;
    }
    let catalogues = [
        "pg_constraint",
        "relhasrules",
        "default_transaction_isolation",
        "INNODB_SYS_FOREIGN",
        "referential_constraints",
        "key_column_usage",
        ".sqlite_schema",
        "referable",
        // The views and partitions behind an uncaptured table.
        "WITH RECURSIVE relatives",
        "pragma_database_list UNION",
        "information_schema.views",
        // The fingerprint and the settings of a session that needs a side connection.
        "SELECT CAST(/*!80000",
        "SELECT CAST(DATABASE() AS CHAR), CAST(CURRENT_ROLE()",
    ];
    catalogues.iter().any(|catalogue| sql.contains(catalogue))
}
