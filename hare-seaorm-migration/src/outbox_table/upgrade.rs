//! Brings a custom outbox and its side tables up to date.
//!
//! Invariant: each side table is upgraded where the library looks for it, and is created only if
//! the library would not find it. Tested in `tests/it/migration_upgrade.rs`.

use sea_orm_migration::prelude::*;
use sea_orm_migration::sea_orm::DbBackend;

use super::OutboxTable;
use super::schedule::SCHEDULE;
use super::subscriptions::SUBSCRIPTIONS;
use crate::ddl::{Goal, TableDdl};
use crate::m20261222_000002_hare_create_operation::Migration as CreateOperation;
use crate::m20261222_000004_hare_create_attempt::Migration as CreateAttempt;
use crate::m20261226_000001_hare_create_horizon::Migration as CreateHorizon;
use crate::m20261227_000001_hare_create_rate_limit::Migration as CreateRateLimit;
use crate::m20270108_000001_hare_create_form::Migration as CreateForm;
use crate::m20270109_000004_hare_index_horizon::Migration as IndexHorizon;
use crate::m20270110_000001_hare_add_delivered_at::Migration as AddDeliveredAt;
use crate::privileges::KEEP_NOTHING;
use crate::utf8mb4;

/// The side tables that the library names without a schema, whichever schema the outbox is in.
const SHARED_TABLES: [(&str, &dyn MigrationTrait); 7] = [
    ("hare_operation", &CreateOperation),
    ("hare_operation", &AddDeliveredAt),
    ("hare_attempt", &CreateAttempt),
    ("hare_horizon", &CreateHorizon),
    ("hare_horizon", &IndexHorizon),
    ("hare_rate_limit", &CreateRateLimit),
    ("hare_form", &CreateForm),
];

impl OutboxTable {
    /// Brings an existing custom outbox and its side tables up to date.
    ///
    /// [`create`](Self::create) includes this step. Call it in a new migration when the changelog
    /// of a release says so. It needs only the table's name and [`schema`](Self::schema), and can
    /// run before or after [`recommended_migrations`](crate::recommended_migrations).
    ///
    /// - It creates or completes `hare_subscription`, `hare_delivery` and `hare_schedule` in the
    ///   outbox's schema.
    /// - It creates `hare_operation`, `hare_attempt`, `hare_horizon`, `hare_rate_limit` and
    ///   `hare_form` in the connection's current schema, unless PostgreSQL finds them on the
    ///   `search_path`.
    /// - On PostgreSQL, it sets the [`fillfactor`](Self::set_fillfactor) and the
    ///   [autovacuum parameters](Self::set_autovacuum) of the outbox and `hare_delivery`, but keeps
    ///   any value that they already have. It revokes every privilege of `PUBLIC`, `anon`,
    ///   `anonymous`, `authenticated` and `web_anon` on all these tables, or fails. Repeat a grant
    ///   that you need afterwards.
    /// - On MariaDB and MySQL, it converts the library's text columns to `utf8mb4`. From `utf8mb3`,
    ///   the server usually changes only the table's metadata. From other character sets, it copies
    ///   the table and blocks writers meanwhile.
    ///
    /// It leaves the outbox's indexes and extra columns alone. The migration's `down` has nothing
    /// to revert.
    ///
    /// # Examples
    ///
    /// ```
    /// # use hare_seaorm_migration::OutboxTable;
    /// # use sea_orm_migration::prelude::*;
    /// # async fn up(manager: &SchemaManager<'_>) -> Result<(), DbErr> {
    /// OutboxTable::new("outbox").schema("billing").upgrade(manager).await
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns [`DbErr::Migration`] if the outbox does not exist, if an existing table or index
    /// conflicts with a side table, or if its schema precedes that of `hare_outbox` on PostgreSQL's
    /// `search_path`. Returns the database error if a statement fails.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, completed statements may stay in effect. It is safe to call this
    /// method again.
    #[doc(alias = "migrate", alias = "utf8mb4")]
    pub async fn upgrade(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        self.validate_for_upgrade(manager.get_database_backend())?;
        let ddl = self.ddl(manager);
        if ddl.is_reached(Goal::NoTable).await? {
            return Err(DbErr::Migration(format!(
                "cannot upgrade the outbox table {}, because it does not exist: check its name and \
                 schema, or call `OutboxTable::create`",
                ddl.quoted_name()
            )));
        }
        self.require_nothing_hidden(manager).await?;
        self.upgrade_existing(manager).await
    }

    /// Fails if new side tables would hide those of `hare_outbox` on PostgreSQL's `search_path`.
    /// Its relays and cleanups would then find no subscriptions.
    pub(super) async fn require_nothing_hidden(
        &self,
        manager: &SchemaManager<'_>,
    ) -> Result<(), DbErr> {
        // A tenant's own `hare_outbox` hides the other one together with its side tables.
        if manager.get_database_backend() != DbBackend::Postgres || self.name == "hare_outbox" {
            return Ok(());
        }
        let sql = "SELECT 1 FROM pg_catalog.pg_class t \
                   JOIN pg_catalog.pg_namespace n ON n.oid = t.relnamespace \
                   WHERE t.oid = to_regclass('hare_outbox') \
                   AND array_position(current_schemas(false), n.nspname) > \
                     array_position(current_schemas(false), COALESCE($1::name, current_schema()))";
        let ddl = self.ddl(manager);
        if !ddl.finds_row(sql, &[self.schema.as_deref()]).await? {
            return Ok(());
        }
        Err(DbErr::Migration(format!(
            "the side tables of the outbox {} would hide those of `hare_outbox`, whose schema is \
             later on the `search_path`: put that schema first, or move the `hare_*` tables to the \
             schema of this outbox",
            ddl.quoted_name()
        )))
    }

    /// Like [`upgrade`](Self::upgrade), for a table that is known to exist.
    pub(super) async fn upgrade_existing(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        self.upgrade_queue(manager).await?;
        for (name, migration) in SHARED_TABLES {
            // A second table would hide the pauses and horizons of the first.
            if !TableDdl::new(manager, None, name)
                .is_in_later_schema()
                .await?
            {
                migration.up(manager).await?;
                Self::new(name).convert_and_restrict(manager).await?;
            }
        }

        let subscriptions = self.side_table(SUBSCRIPTIONS);
        subscriptions.create_subscription_tables(manager).await?;
        subscriptions.add_pending_copy(manager).await?;
        subscriptions.add_disabling(manager).await?;
        subscriptions.add_backfills(manager).await?;

        let schedule = self.side_table(SCHEDULE);
        schedule.create_schedule_table(manager).await?;
        schedule.extend_schedule_table(manager).await?;
        schedule.add_earlier_causes(manager).await?;
        schedule.convert_and_restrict(manager).await
    }

    /// Upgrades a table that relays claim from: an outbox or `hare_delivery`.
    pub(super) async fn upgrade_queue(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        let is_unset = "strpos(concat(t.reloptions), 'fillfactor=') = 0";
        if self.ddl(manager).is_postgres_table(is_unset).await? {
            self.set_fillfactor(manager).await?;
        }
        self.set_autovacuum(manager).await?;
        self.convert_and_restrict(manager).await
    }

    pub(super) async fn convert_and_restrict(
        &self,
        manager: &SchemaManager<'_>,
    ) -> Result<(), DbErr> {
        utf8mb4::convert(manager, self.schema.as_deref(), &self.name).await?;
        KEEP_NOTHING
            .restrict(manager, self.schema.as_deref(), &self.name)
            .await
    }

    /// Describes the table `name` in this outbox's schema.
    pub(super) fn side_table(&self, name: &str) -> Self {
        Self {
            schema: self.schema.clone(),
            ..Self::new(name)
        }
    }
}
