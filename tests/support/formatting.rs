//! Checks that SeaORM can format each statement, as its `debug-print` feature does. It panics if it
//! finds more placeholders than values.

use std::collections::HashSet;
use std::hash::BuildHasher;
use std::sync::Mutex;

use sea_orm::{DatabaseConnection, Statement, Value};

/// Formats each distinct statement of `db`, until a test sets another metric callback.
pub(crate) fn format_statements(db: &mut DatabaseConnection) {
    let seen = Mutex::new(HashSet::new());
    db.set_metric_callback(move |info| {
        let statement = info.statement;
        let Some(values) = &statement.values else {
            return;
        };
        let is_new = {
            let mut seen = seen.lock().unwrap();
            let hash = seen.hasher().hash_one(&statement.sql);
            seen.insert(hash)
        };
        // Only the number of values matters. A long statement repeats the parts of a shorter one.
        if is_new && statement.sql.len() < 10_000 {
            let values = values.iter().map(|_| Value::from(0));
            Statement::from_sql_and_values(statement.db_backend, &statement.sql, values)
                .to_string();
        }
    });
}
