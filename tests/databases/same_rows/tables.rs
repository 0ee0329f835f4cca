//! The tables of these tests, which all have the same columns.

use hare_seaorm_tests::{Backend, TestDb};

macro_rules! entities {
    ($($module:ident, $table:literal: [$($capture:tt)*];)*) => {$(
        crate::entities::entity!($module, $table, [topic = "{table}", $($capture)*], {
            #[sea_orm(primary_key, auto_increment = false)]
            pub id: i32,
            pub tenant: i32,
            pub parent_id: Option<i32>,
            pub n: i32,
            pub note: String,
        });
    )*};
}

// A `Connection` finds the entity by its table, so each entity has its own.
entities! {
    lot, "lot": [ordering_key_may_change];
    lot_both, "lot_both": [payload = "before_and_after"];
    lot_portable, "lot_portable": [strategy = "portable", ordering_key_may_change];
    lot_portable_both, "lot_portable_both": [strategy = "portable", payload = "before_and_after"];
    lot_child, "lot_child": [];
}

/// The table that a test writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Table {
    Default,
    BothImages,
    Portable,
    PortableBothImages,
    Uncaptured,
}

impl Table {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Default => "lot",
            Self::BothImages => "lot_both",
            Self::Portable => "lot_portable",
            Self::PortableBothImages => "lot_portable_both",
            Self::Uncaptured => "lot_uncaptured",
        }
    }

    pub(super) fn has_before_images(self) -> bool {
        matches!(self, Self::BothImages | Self::PortableBothImages)
    }
}

/// The keys of the written table, and the foreign keys that reference it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Schema {
    /// No foreign keys.
    Flat,
    /// The primary key is `(tenant, id)`, although the entity declares only `id`.
    Tenants,
    /// `parent_id` references the same table, with this `ON DELETE` action.
    Tree(&'static str),
    /// Deletes and key changes cascade to `lot_child`.
    Children,
}

impl Schema {
    /// Returns the tables whose writes take different paths on `backend`.
    pub(super) fn tables(self, backend: Backend) -> Vec<Table> {
        let mut tables = vec![Table::Default, Table::BothImages];
        if backend == Backend::Postgres {
            tables.extend([Table::Portable, Table::PortableBothImages]);
        }
        if self == Self::Children {
            tables.push(Table::Uncaptured);
        }
        tables
    }

    /// Creates `table` and its child table, in place of any earlier ones.
    pub(super) async fn create(self, t: &TestDb, table: Table) {
        let name = table.name();
        t.execute(&format!(
            "DROP TABLE IF EXISTS lot_child; DROP TABLE IF EXISTS {name}"
        ))
        .await;
        let referencing =
            format!("PRIMARY KEY (id), FOREIGN KEY (parent_id) REFERENCES {name} (id)");
        let keys = match self {
            Self::Flat | Self::Children => "PRIMARY KEY (id)".to_owned(),
            Self::Tenants => "PRIMARY KEY (tenant, id)".to_owned(),
            Self::Tree(action) => format!("{referencing} ON DELETE {action}"),
        };
        create_table(t, name, &keys).await;
        if self == Self::Children {
            let keys = format!("{referencing} ON DELETE CASCADE ON UPDATE CASCADE");
            create_table(t, "lot_child", &keys).await;
        }
    }
}

async fn create_table(t: &TestDb, name: &str, keys: &str) {
    t.execute(&format!(
        "CREATE TABLE {name} (id integer NOT NULL, tenant integer NOT NULL DEFAULT 1, \
         parent_id integer, n integer NOT NULL DEFAULT 77, \
         note varchar(40) NOT NULL DEFAULT 'text', {keys}); \
         CREATE INDEX {name}_parent ON {name} (parent_id)"
    ))
    .await;
}
