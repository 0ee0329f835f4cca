//! Detects the PostgreSQL extensions that change how tables behave.

use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement};

use super::{Conn, attribution};

/// An extension that stores a table's rows in other tables.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Extension {
    Citus,
    TimescaleDb,
}

impl Extension {
    /// Returns true if the database has the extension. Its catalog can only be queried then.
    pub(crate) async fn is_installed(self, conn: Conn<'_>) -> Result<bool, DbErr> {
        if conn.backend() != DbBackend::Postgres || conn.is_mock() {
            return Ok(false);
        }
        let name = match self {
            Self::Citus => "citus",
            Self::TimescaleDb => "timescaledb",
        };
        let sql = "SELECT 1 FROM pg_catalog.pg_extension WHERE extname = $1";
        finds_row(conn, sql, name).await
    }

    /// Returns the installed extensions.
    pub(crate) async fn installed(conn: Conn<'_>) -> Result<Vec<Self>, DbErr> {
        let mut installed = Vec::new();
        for extension in [Self::Citus, Self::TimescaleDb] {
            if extension.is_installed(conn).await? {
                installed.push(extension);
            }
        }
        Ok(installed)
    }

    /// Returns true if this extension, which must be installed, manages the table with the name
    /// `quoted_table`.
    pub(crate) async fn manages(self, conn: Conn<'_>, quoted_table: &str) -> Result<bool, DbErr> {
        let sql = match self {
            // <https://docs.citusdata.com/en/stable/develop/api_metadata.html#partition-table>
            Self::Citus => {
                "SELECT 1 FROM pg_catalog.pg_dist_partition WHERE logicalrelid = to_regclass($1)"
            }
            // <https://docs.tigerdata.com/api/latest/informational-views/hypertables/>
            Self::TimescaleDb => {
                "SELECT 1 FROM timescaledb_information.hypertables \
                 JOIN pg_catalog.pg_namespace n ON n.nspname = hypertable_schema \
                 JOIN pg_catalog.pg_class c ON c.relnamespace = n.oid \
                   AND c.relname = hypertable_name \
                 WHERE c.oid = to_regclass($1)"
            }
        };
        finds_row(conn, sql, quoted_table).await
    }

    /// Describes a table that the extension manages, as a noun phrase.
    pub(crate) fn table_kind(self) -> &'static str {
        match self {
            Self::Citus => "a Citus table",
            Self::TimescaleDb => "a TimescaleDB hypertable",
        }
    }
}

/// Returns true if `quoted_name` is a view that Citus, which must be installed, has copied to the
/// workers. It does so for every view of its tables:
/// <https://docs.citusdata.com/en/stable/develop/api_metadata.html#distributed-object-table>.
pub(crate) async fn is_citus_view(conn: Conn<'_>, quoted_name: &str) -> Result<bool, DbErr> {
    let sql = "SELECT 1 FROM pg_catalog.pg_dist_object o \
               JOIN pg_catalog.pg_class c ON c.tableoid = o.classid AND c.oid = o.objid \
               WHERE c.oid = to_regclass($1) AND c.relkind = 'v'";
    finds_row(conn, sql, quoted_name).await
}

async fn finds_row(conn: Conn<'_>, sql: &str, value: &str) -> Result<bool, DbErr> {
    let query = Statement::from_sql_and_values(DbBackend::Postgres, sql, [value.into()]);
    let row = attribution::as_library(conn.query_one_raw(query)).await?;
    Ok(row.is_some())
}
