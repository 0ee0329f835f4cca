//! Recognises the engines that speak the protocol of PostgreSQL or MySQL, and are not tested.
//!
//! Tested in `tests/databases/engines.rs`.

use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement};

use crate::connection::Conn;

/// For each engine: a part of its `version()`, its name, and the risk that its documentation shows.
const UNTESTED: [(&str, &str, &str); 4] = [
    // <https://www.cockroachlabs.com/docs/stable/serial>
    (
        "CockroachDB",
        "CockroachDB",
        "its nodes can number events independently, which reorders them",
    ),
    // <https://docs.yugabyte.com/stable/api/ysql/the-sql-language/statements/ddl_create_sequence/>
    (
        "-YB-",
        "YugabyteDB",
        "its connections cache sequence values by default, which reorders events",
    ),
    // <https://docs.pingcap.com/tidb/stable/auto-increment/#mysql-compatibility-mode>
    (
        "TiDB",
        "TiDB",
        "its servers cache ids by default, which reorders events",
    ),
    // <https://vitess.io/docs/reference/features/distributed-transaction/>
    (
        "Vitess",
        "Vitess",
        "it commits the shards of a transaction one by one by default, so a row can commit \
         without its event",
    ),
];

/// Returns a message if the database is an untested engine.
pub(crate) async fn problem(conn: Conn<'_>) -> Result<Option<String>, DbErr> {
    if conn.backend() == DbBackend::Sqlite || conn.is_mock() {
        return Ok(None);
    }
    // Vitess answers `@@version` itself, and may pass `version()` on to a MySQL server.
    let sql = match conn.backend() {
        DbBackend::MySql => "SELECT @@version",
        _ => "SELECT version()",
    };
    let query = Statement::from_string(conn.backend(), sql);
    let Some(row) = conn.query_one_raw(query).await? else {
        return Ok(None);
    };
    let version: String = row.try_get_by_index(0)?;
    let engine = UNTESTED.iter().find(|(mark, ..)| version.contains(mark));
    Ok(engine.map(|(_, name, risk)| {
        format!(
            "the library is not tested on {name}, and {risk}: use PostgreSQL, Citus, MySQL, \
             MariaDB or SQLite"
        )
    }))
}
