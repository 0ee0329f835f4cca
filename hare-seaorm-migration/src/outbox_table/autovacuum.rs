//! The autovacuum parameters of a queue's table on PostgreSQL.
//!
//! A delivered event stays in the indexes of pending events until a vacuum, and each claim reads
//! past the entries of its keys. `docs/internals/benchmarks.md` has the measurements.

use sea_orm_migration::prelude::*;

use super::OutboxTable;

struct Parameter {
    name: &'static str,
    value: &'static str,
    /// Whether the server's own settings leave a need for the parameter.
    is_needed: &'static str,
}

const PARAMETERS: [Parameter; 2] = [
    Parameter {
        name: "autovacuum_vacuum_scale_factor",
        value: "0.02",
        is_needed: "current_setting('autovacuum_vacuum_scale_factor')::float8 > 0.02",
    },
    // With a low scale factor, few pages have dead rows, so `auto` would often skip the indexes:
    // <https://www.postgresql.org/docs/current/sql-vacuum.html>
    Parameter {
        name: "vacuum_index_cleanup",
        value: "on",
        is_needed: "true",
    },
];

impl OutboxTable {
    /// Makes PostgreSQL vacuum the table when 2 % of its rows are dead, instead of 20 %.
    ///
    /// Relays otherwise slow down between the vacuums of a table that retains millions of events.
    /// The method sets `autovacuum_vacuum_scale_factor` and `vacuum_index_cleanup`, without
    /// blocking reads or writes. [`create`](Self::create) and [`upgrade`](Self::upgrade) call it
    /// for the outbox and for `hare_delivery`.
    ///
    /// It keeps a parameter that the table already has, and a lower scale factor of the server. It
    /// does nothing on other databases, or if the table is partitioned or missing.
    ///
    /// # Errors
    ///
    /// Returns the database error if a statement fails.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the database may still complete the statement. It is safe to call
    /// this method again.
    #[doc(alias = "bloat")]
    pub async fn set_autovacuum(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        for parameter in PARAMETERS {
            let (name, value) = (parameter.name, parameter.value);
            let is_unset = format!("strpos(concat(t.reloptions), '{name}=') = 0");
            let condition = format!("{} AND {is_unset}", parameter.is_needed);
            if self.ddl(manager).is_postgres_table(&condition).await? {
                let action = format!("SET ({name} = {value})");
                self.alter_storage_parameter(manager, &action).await?;
            }
        }
        Ok(())
    }

    /// Reverts [`set_autovacuum`](Self::set_autovacuum). It keeps a parameter with another value.
    ///
    /// # Errors
    ///
    /// Returns the database error if a statement fails.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the database may still complete the statement. It is safe to call
    /// this method again.
    pub async fn reset_autovacuum(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        for Parameter { name, value, .. } in PARAMETERS {
            let is_set = format!("'{name}={value}' = ANY (t.reloptions)");
            if self.ddl(manager).is_postgres_table(&is_set).await? {
                let action = format!("RESET ({name})");
                self.alter_storage_parameter(manager, &action).await?;
            }
        }
        Ok(())
    }
}
