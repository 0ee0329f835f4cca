//! Compares the installed triggers with those that an entity needs.

use sea_orm::{DbBackend, DbErr};

use super::catalog::{ROW_TRIGGER, Table, ViewedTable};
use super::function::{
    Function, check_declaration, recognises_views, split_body, without_transaction_ids,
};
use super::script::{covers_operations, is_complete};
use super::session::SWITCH;
use super::view::table_behind;
use crate::capture::data::AnyEntity;
use crate::capture::schema::registry::is_true;
use crate::capture::sql::quoted_table;
use crate::connection::Conn;

const REFRESH: &str = "run `capture::triggers::refresh`";

/// The state of an entity's triggers. Each message names the fix.
pub(crate) enum Status {
    /// The triggers are enabled, and write an event for every change.
    Working { warnings: Vec<String> },
    /// The table has no triggers for this version of the entity yet, so a write may get no event
    /// from them. That is normal during a rollout, on another database, and in a rolling deploy
    /// that changes the entity's operations or its table's name or owner.
    Absent(String),
    /// The triggers were generated for another version of the entity, the table or the library, as
    /// during a rolling deploy. A write still gets an event or fails.
    Stale(String),
    /// The triggers are damaged and can lose or duplicate events, or the entity cannot have any.
    Broken(String),
}

impl Status {
    /// Inspects the triggers of an entity that sets the option.
    pub(crate) async fn read(conn: Conn<'_>, entity: &AnyEntity) -> Result<Self, DbErr> {
        let label = &entity.label;
        if let Err(reason) = check_declaration(entity) {
            return Ok(Self::Broken(refusal(entity, &reason)));
        }
        if conn.backend() != DbBackend::Postgres {
            return Ok(Self::Absent(format!(
                "`{label}` sets `triggers`, which needs PostgreSQL, so raw SQL produces no events \
                 on this database"
            )));
        }
        let Some(table) = Table::read(conn, entity).await? else {
            return Ok(Self::Absent(not_installed(entity)));
        };
        let status = match (&table.viewed, Function::new(entity, &table)) {
            (Some(viewed), _) => Self::of_view(entity, &table, viewed),
            (None, Ok(function)) => Self::of(entity, &table, &function),
            (None, Err(reason)) => Self::Broken(refusal(entity, &reason)),
        };
        Ok(match status {
            Self::Working { .. } | Self::Stale(_) if table.is_switched_off => {
                Self::Broken(format!(
                    "the capture triggers of `{label}` are switched off in this session: reset \
                 `{SWITCH}` and `session_replication_role`, and set them only with `SET LOCAL`"
                ))
            }
            status => status,
        })
    }

    /// The triggers of `viewed` may be those of a newer entity, so their events are not compared.
    fn of_view(entity: &AnyEntity, view: &Table, viewed: &ViewedTable) -> Self {
        let message = |state: &str| {
            let name = &viewed.short_name;
            format!(
                "`{}` of `{entity}` is a view of `{name}`, whose capture triggers {state}: \
                 {REFRESH} in a process whose entity is on `{name}` and captures the same \
                 operations",
                entity.table
            )
        };
        if !viewed.is_enabled {
            Self::Broken(message("are disabled"))
        } else if !recognises_views(&viewed.function_body) {
            Self::Broken(message("are too old for that"))
        } else if !covers_operations(entity, view, viewed) {
            Self::Absent(message("capture fewer operations"))
        } else {
            let warnings = vec![behind_view(entity, viewed)];
            Self::Working { warnings }
        }
    }

    pub(super) fn of(entity: &AnyEntity, table: &Table, needed: &Function) -> Self {
        let message =
            |state: &str| format!("the capture triggers of `{entity}` {state}: {REFRESH}");
        let stale = message("are stale, so raw SQL can fail or produce outdated events");
        if !table.was_installed() {
            return Self::Absent(not_installed(entity));
        }
        if table.triggers.iter().any(|trigger| !trigger.is_enabled) {
            return Self::Broken(message("are disabled, so raw SQL can lack events"));
        }
        let Some(installed) = &table.function else {
            return Self::Absent(format!(
                "{stale}, as a member of both roles if the table's owner has changed"
            ));
        };
        let (logic, notification) = split_body(&installed.body);
        let is_current = without_transaction_ids(logic) == needed.logic;
        if !is_complete(entity, table) {
            // Other operations need another function too, so a current one has lost its triggers.
            return if is_current || !table.has_row_trigger() {
                Self::Broken(message("are missing, so raw SQL can lack events"))
            } else {
                Self::Absent(message(
                    "capture other operations, so raw SQL can lack events",
                ))
            };
        }
        if !is_current || !installed.is_secured {
            return Self::Stale(stale);
        }
        let mut warnings = Vec::new();
        if needed.has_transaction_ids && !table.has_transaction_ids() {
            warnings.push(format!(
                "{} after `hare_seaorm::enable_transaction_ids()`, also if a separate program runs \
                 your migrations",
                message("write no transaction ids")
            ));
        }
        if entity.operations.delete && !table.new_partitions.is_empty() {
            let names = table.new_partitions.join("`, `");
            warnings.push(message(&format!(
                "miss a direct `TRUNCATE` of the new partition `{names}`"
            )));
        }
        if notification != needed.notification {
            warnings.push(message(
                "do not notify this process's wakeup, so their events wait for a poll",
            ));
        }
        if installed.is_granted {
            warnings.push(message("have a function that other roles can execute"));
        }
        Self::Working { warnings }
    }
}

/// Returns true if the entity's table has capture triggers in any state, or is a view of such a
/// table. Unlike [`Status::Broken`], this does not depend on the table's columns or on the outbox.
pub(crate) async fn are_installed(conn: Conn<'_>, entity: &AnyEntity) -> Result<bool, DbErr> {
    let table = Table::read(conn, entity).await?;
    Ok(table.is_some_and(|table| table.was_installed() || table.viewed.is_some()))
}

/// Returns true if the entity's table, or the table behind its view, has an enabled row trigger.
/// A capturing connection remembers a positive result for a second.
pub(crate) async fn are_enabled(conn: Conn<'_>, entity: &AnyEntity) -> Result<bool, DbErr> {
    let sql = format!(
        "SELECT EXISTS (SELECT FROM pg_catalog.pg_trigger WHERE tgname = '{ROW_TRIGGER}' \
           AND tgenabled IN ('O', 'A') AND tgrelid = COALESCE({}, to_regclass($1)))",
        table_behind("to_regclass($1)")
    );
    let query = is_true(conn, &sql, vec![quoted_table(entity).into()]);
    match conn.schema_cache() {
        Some(cache) => cache.confirm(entity.id, query).await,
        None => query.await,
    }
}

pub(super) fn not_installed(entity: &AnyEntity) -> String {
    format!(
        "the capture triggers of `{entity}` are not installed, so raw SQL fails or has no events: \
         run `capture::triggers::install` once every process has the `triggers` option"
    )
}

pub(super) fn behind_view(entity: &AnyEntity, viewed: &ViewedTable) -> String {
    let name = &viewed.short_name;
    format!(
        "`{}` of `{entity}` is a view of `{name}`, whose capture triggers this process can neither \
         verify nor refresh: finish the rename by declaring the entity on `{name}`",
        entity.table
    )
}

pub(super) fn refusal(entity: &AnyEntity, reason: &str) -> String {
    format!("`{entity}` cannot have capture triggers, because {reason}")
}
