//! The tables of subscriptions in format 1: `hare_subscription` and `hare_delivery`.
//!
//! Released migrations create this schema, so it must never change.
//!
//! A row of `hare_delivery` holds only the delivery state of one event in one subscription. It
//! refers to the event by its sequence and id. Nothing else depends on such a row, so a later
//! format can omit the rows of events that are delivered at the first attempt, and keep a cursor in
//! `hare_subscription` instead.

use sea_orm_migration::prelude::*;

use super::OutboxTable;
use super::layout::add_delivery_state;
use crate::ddl::TableDdl;
use crate::dialect::{Dialect, serial_key};

pub(super) const SUBSCRIPTIONS: &str = "hare_subscription";
const DELIVERIES: &str = "hare_delivery";
const PENDING_COPY: &str = "pending_copy";
const DISABLING_TIMES: [&str; 3] = ["disabled_at", "missed_since", "discard_before"];
const DISABLING_TEXTS: [&str; 2] = ["disabled_reason", "recent_attempts"];
const BACKFILLS: &str = "backfills";
const HAS_GAP: &str = "has_gap";

impl OutboxTable {
    /// Creates `hare_subscription` and `hare_delivery` in this outbox's schema, if they are
    /// missing.
    ///
    /// All outboxes of a schema share these tables. [`upgrade`](Self::upgrade) includes this step,
    /// and adds the later columns.
    ///
    /// # Errors
    /// Returns the database's error if a statement fails.
    pub async fn create_subscription_tables(
        &self,
        manager: &SchemaManager<'_>,
    ) -> Result<(), DbErr> {
        let dialect = Dialect::detect(manager).await?;
        self.create_deliveries(manager, &dialect).await?;
        self.side_table(DELIVERIES).upgrade_queue(manager).await?;
        self.create_subscriptions(manager, &dialect).await?;
        let subscriptions = self.side_table(SUBSCRIPTIONS);
        subscriptions.convert_and_restrict(manager).await
    }

    /// Creates only `hare_delivery` and its indexes.
    pub(crate) async fn create_deliveries(
        &self,
        manager: &SchemaManager<'_>,
        dialect: &Dialect,
    ) -> Result<(), DbErr> {
        self.sibling(manager, DELIVERIES)
            .create(delivery_table(dialect), delivery_indexes(dialect))
            .await
    }

    /// Creates only `hare_subscription` and its index. Call it last, because a running relay can
    /// take this table as a sign that both exist.
    pub(crate) async fn create_subscriptions(
        &self,
        manager: &SchemaManager<'_>,
        dialect: &Dialect,
    ) -> Result<(), DbErr> {
        let mut name = Self::new(SUBSCRIPTIONS).index("name", &["outbox", "name"]);
        name.unique();
        // The library supplies each subscription's id.
        let unchecked = ["id".to_owned()];
        self.sibling(manager, SUBSCRIPTIONS)
            .create_with_unchecked(subscription_table(dialect), vec![name], &unchecked)
            .await
    }

    /// Adds the nullable column `pending_copy` to `hare_subscription`, if it is missing.
    ///
    /// It records that a new subscription or topic still needs the scheduled events, so that any
    /// relay can finish copying them. [`upgrade`](Self::upgrade) includes this step.
    ///
    /// # Errors
    /// Returns the database's error if a statement fails.
    pub async fn add_pending_copy(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        let column = Dialect::detect(manager).await?.text_column(PENDING_COPY);
        self.sibling(manager, SUBSCRIPTIONS)
            .add_column(PENDING_COPY, column)
            .await
    }

    /// Drops the column of [`add_pending_copy`](Self::add_pending_copy).
    ///
    /// # Errors
    /// Returns the database's error if a statement fails.
    pub async fn drop_pending_copy(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        self.sibling(manager, SUBSCRIPTIONS)
            .drop_column(PENDING_COPY)
            .await
    }

    /// Adds the nullable columns for disabling and for deselected topics to `hare_subscription`, if
    /// they are missing.
    pub(crate) async fn add_disabling(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        let dialect = Dialect::detect(manager).await?;
        let ddl = self.sibling(manager, SUBSCRIPTIONS);
        for name in DISABLING_TIMES {
            ddl.add_column(name, dialect.timestamp_column(name)).await?;
        }
        for name in DISABLING_TEXTS {
            ddl.add_column(name, dialect.text_column(name)).await?;
        }
        Ok(())
    }

    /// Drops the columns of [`add_disabling`](Self::add_disabling).
    pub(crate) async fn drop_disabling(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        let ddl = self.sibling(manager, SUBSCRIPTIONS);
        for name in DISABLING_TIMES.into_iter().chain(DISABLING_TEXTS) {
            ddl.drop_column(name).await?;
        }
        Ok(())
    }

    /// Adds the nullable columns `backfills` and `has_gap` to `hare_subscription`, if they are
    /// missing.
    pub(crate) async fn add_backfills(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        let backfills = Dialect::detect(manager).await?.text_column(BACKFILLS);
        let ddl = self.sibling(manager, SUBSCRIPTIONS);
        ddl.add_column(BACKFILLS, backfills).await?;
        let has_gap = ColumnDef::new(HAS_GAP).boolean().take();
        ddl.add_column(HAS_GAP, has_gap).await
    }

    /// Drops the columns of [`add_backfills`](Self::add_backfills).
    pub(crate) async fn drop_backfills(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        let ddl = self.sibling(manager, SUBSCRIPTIONS);
        ddl.drop_column(BACKFILLS).await?;
        ddl.drop_column(HAS_GAP).await
    }

    /// Drops the tables of [`create_subscription_tables`](Self::create_subscription_tables), with
    /// the subscriptions of all outboxes in the schema and their undelivered events.
    ///
    /// # Errors
    /// Returns the database's error if a statement fails.
    pub async fn drop_subscription_tables(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        self.sibling(manager, SUBSCRIPTIONS).drop().await?;
        self.sibling(manager, DELIVERIES).drop().await
    }

    /// Adds the index that gap detection (`previous_events`) needs to `hare_delivery` in this
    /// outbox's schema. Call it in your own migration, after the tables have been created.
    ///
    /// # Errors
    /// Returns the database's error if a statement fails.
    pub async fn index_previous_deliveries(
        &self,
        manager: &SchemaManager<'_>,
    ) -> Result<(), DbErr> {
        let columns = ["ordering_key", "topic", "subscription_id", "sequence"];
        self.sibling(manager, DELIVERIES)
            .create_index(Self::new(DELIVERIES).index("previous", &columns))
            .await
    }

    /// Drops the index of [`index_previous_deliveries`](Self::index_previous_deliveries).
    ///
    /// # Errors
    /// Returns the database's error if a statement fails.
    pub async fn drop_previous_deliveries_index(
        &self,
        manager: &SchemaManager<'_>,
    ) -> Result<(), DbErr> {
        self.sibling(manager, DELIVERIES)
            .drop_index(&format!("{DELIVERIES}_previous"), false)
            .await
    }

    pub(super) fn sibling<'a>(
        &'a self,
        manager: &'a SchemaManager<'_>,
        name: &'a str,
    ) -> TableDdl<'a> {
        TableDdl::new(manager, self.schema.as_deref(), name)
    }
}

fn subscription_table(dialect: &Dialect) -> TableCreateStatement {
    Table::create()
        .col(serial_key("id"))
        .col(dialect.key_column("outbox").not_null())
        .col(dialect.key_column("name").not_null())
        // A JSON array of patterns.
        .col(dialect.text_column("topics").not_null())
        .col(ColumnDef::new("revision").big_integer().not_null())
        .col(dialect.timestamp_column("created_at").not_null())
        .col(dialect.timestamp_column("served_at"))
        .col(dialect.key_column("start_mode").not_null())
        .col(ColumnDef::new("is_started").boolean().not_null())
        .col(dialect.text_column("start_position"))
        .col(ColumnDef::new("lease_token").uuid())
        .col(dialect.timestamp_column("lease_until"))
        .take()
}

fn delivery_table(dialect: &Dialect) -> TableCreateStatement {
    let mut table = Table::create()
        .col(ColumnDef::new("sequence").big_integer().not_null())
        .col(ColumnDef::new("subscription_id").big_integer().not_null())
        .col(ColumnDef::new("id").uuid().not_null())
        .col(dialect.key_column("topic").not_null())
        .col(dialect.key_column("ordering_key"))
        .col(dialect.timestamp_column("created_at").not_null())
        // The sequence comes first, so that a cleanup finds all rows of an event.
        .primary_key(Index::create().col("sequence").col("subscription_id"))
        .take();
    add_delivery_state(&mut table, dialect);
    table
}

/// Returns the indexes through which an outbox is claimed, each with the subscription in front.
fn delivery_indexes(dialect: &Dialect) -> Vec<IndexCreateStatement> {
    let (table, first) = (OutboxTable::new(DELIVERIES), ["subscription_id"]);
    if !dialect.has_partial_indexes() {
        return table.state_key_indexes(&first).into();
    }
    let [pending, lane, _published, dead] = table.partial_indexes(&first);
    vec![pending, lane, dead]
}
