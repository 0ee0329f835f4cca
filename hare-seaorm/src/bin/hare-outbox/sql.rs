//! The `sql` command, which prints the library's migrations and needs no database.

use hare_seaorm_migration::{SqlDialect, sql_steps};

use crate::arguments::{SqlDatabase, SqlOptions};
use crate::errors::BoxError;
use crate::json::SqlStepLine;
use crate::outcome::Outcome;
use crate::output::Output;

/// Prints the steps after `options.after`.
pub(crate) async fn print_sql(output: &Output, options: &SqlOptions) -> Result<Outcome, BoxError> {
    if output.table != "hare_outbox" {
        return Err(format!(
            "cannot print SQL for `{}`: `sql` covers all built-in tables, and no custom outbox\n\
             hint: omit --table, and create a custom outbox with `OutboxTable`",
            output.table
        )
        .into());
    }
    let dialect = match options.database {
        SqlDatabase::Postgres => SqlDialect::Postgres,
        SqlDatabase::Mysql => SqlDialect::MySql,
        SqlDatabase::Mariadb => SqlDialect::MariaDb,
        SqlDatabase::Sqlite => SqlDialect::Sqlite,
    };
    let steps = sql_steps(dialect).await?;
    for step in steps.iter().filter(|step| step.number > options.after) {
        let sql = step.statements.join(";\n") + ";";
        let (step, name, sql) = (step.number, &*step.name, &*sql);
        let text = format!("-- Step {step}: {name}\n{sql}\n");
        output.print_either(&SqlStepLine { step, name, sql }, &text)?;
    }
    Ok(Outcome::Success)
}
