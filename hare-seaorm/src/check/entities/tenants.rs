//! Checks a profile's `TENANT`, and the column of an entity's tenant.
//!
//! Tested in `tests/capture/tenants.rs` and `tests/life/tenants/columns.rs`.

use sea_orm::sea_query::ColumnType;
use sea_orm::{DbBackend, DbErr};

use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::column::Column;
use crate::capture::data::table_name::same_name;
use crate::capture::schema::foreign_keys::{ForeignKeys, ParentChange};
use crate::capture::schema::registry;
use crate::capture::sql::quoted;
use crate::check::catalog;
use crate::check::causes::Case;
use crate::check::checker::Checker;
use crate::check::finding::Finding;
use crate::check::report::Level;

impl Checker<'_> {
    /// Reports a problem if the entity's profile names a tenant that no entity has.
    pub(in crate::check) fn check_tenant_spelling(&mut self, entity: &AnyEntity) {
        let name = entity.coverage.profile.tenant;
        let has_it =
            |other: &AnyEntity| other.coverage.profile.tenant == name && other.tenant().is_some();
        if let Some(name) = name.filter(|_| !registry::all().any(has_it)) {
            let message = format!(
                "the profile of `{}` has the `TENANT` `{name}`, but none of its entities has that \
                 field, so their events have no tenant: correct the name",
                entity.label
            );
            let case = Case::of(&entity.label);
            self.add_case(Level::Problem, "misspelled tenant", case, message);
        }
    }

    /// Reports a tenant's column that compares loosely, or that a foreign key sets on a delete.
    pub(in crate::check) async fn check_tenant_column(
        &mut self,
        entity: &AnyEntity,
        keys: &ForeignKeys,
    ) -> Result<(), DbErr> {
        let Some(column) = entity.tenant().filter(|_| entity.operations.any()) else {
            return Ok(());
        };
        let (AnyEntity { label, table, .. }, name) = (entity, column.name);
        let backend = self.conn.backend();
        for key in keys.all.iter().filter(|key| key.child.is(table, backend)) {
            if let Some(ParentChange::Update(set)) =
                ParentChange::Delete.effect_on_children(key, backend)
                && set.iter().any(|(it, _)| same_name(it, name, backend))
            {
                let message = format!(
                    "a delete from `{}` fails if it has rows of `{label}`, because `ON DELETE {}` \
                     would change their tenant `{name}`: use `ON DELETE CASCADE`, or delete those \
                     rows first",
                    key.parent.name,
                    key.on_delete.as_str()
                );
                let case = Case::of(label).part(&key.parent.name);
                self.add_case(Level::Warning, "cleared tenant", case, message);
            }
        }
        if self.compares_loosely(entity, column).await? {
            let fix = match backend {
                DbBackend::Postgres => "change it to `text` with a deterministic collation",
                DbBackend::MySql => "give it and its foreign keys `COLLATE utf8mb4_bin`",
                _ => "remove its `COLLATE`",
            };
            let message = format!(
                "the tenant's column `{name}` of `{table}` can treat different texts as equal, \
                 such as `Acme` and `acme`, but the topics and erasures of `{label}` do not: give \
                 each tenant one spelling, and {fix}"
            );
            let case = Case::of(label).part(name);
            self.add_case(Finding::LooseTenant, "loose tenant", case, message);
        }
        Ok(())
    }

    async fn compares_loosely(
        &mut self,
        entity: &AnyEntity,
        column: &Column,
    ) -> Result<bool, DbErr> {
        let (table, backend) = (self.table(&entity.table).await?, self.conn.backend());
        let has = |names: &[String]| names.iter().any(|it| same_name(it, column.name, backend));
        // An enum has one spelling for each value.
        let is_text = (column.kind.as_ref())
            .is_some_and(|kind| matches!(kind.column, ColumnType::String(_) | ColumnType::Text));
        if !is_text || backend != DbBackend::Sqlite || !has(&table.columns) {
            return Ok(is_text && has(&table.loose));
        }
        // A compound query compares in the collation of its first part
        // (<https://www.sqlite.org/lang_select.html#compound_select_statements>).
        let schema = entity.table.schema.as_deref();
        let condition = format!(
            "(SELECT count(*) FROM (SELECT {} FROM {}{} WHERE 0 UNION SELECT 'a' UNION SELECT 'A')) = 1",
            quoted(column.name),
            schema.map_or_default(|schema| format!("{}.", quoted(schema))),
            quoted(&entity.table.table)
        );
        catalog::holds(self.conn, &condition).await
    }
}
