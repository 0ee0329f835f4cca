//! The transaction-local settings that control the triggers: the off switch and the headers.

use futures_util::future::BoxFuture;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement};

use crate::capture::engine::mark::may_have_triggers;
use crate::capture::sql::literal;
use crate::connection::{Conn, ExclusiveConn, Kind, unknown_connection};
use crate::context;
use crate::error::{Error, is_aborted};

/// The header that identifies an event of a trigger. Its value is `trigger`.
pub const ORIGIN_HEADER: &str = "hare-outbox-origin";

/// The start of the header names that a session cannot set, in any letter case.
pub(super) const RESERVED_PREFIX: &str = "hare-outbox-";

/// The Boolean setting that switches the triggers off.
pub(super) const SWITCH: &str = "hare_seaorm.triggers";

/// The setting in which a session supplies headers, as a JSON object.
pub(super) const HEADERS: &str = "hare_seaorm.headers";

/// Like [`HEADERS`], but set by the library, and with a lower precedence.
pub(super) const CONTEXT: &str = "hare_seaorm.context";

/// Switches the triggers off until `transaction` ends, so that its raw SQL produces no events. The
/// library still captures the writes that it runs itself, except inside
/// [`without_capture`](crate::without_capture).
///
/// It runs `SET LOCAL hare_seaorm.triggers = off` on PostgreSQL, and nothing on other databases. In
/// a nested transaction, the setting lasts until the outermost one ends, unless the nested one is
/// rolled back.
///
/// # Errors
/// Returns [`Error::Unsupported`] if `transaction` is a PostgreSQL pool, and [`Error::Database`] if
/// the statement fails.
///
/// # Cancel safety
/// If cancelled, the triggers may already be off.
#[doc(alias = "off switch", alias = "suppress", alias = "skip")]
pub async fn disable_for<C: ConnectionTrait>(transaction: &C) -> Result<(), Error> {
    let conn = Conn::new(transaction);
    if conn.backend() != DbBackend::Postgres || conn.is_mock() {
        return Ok(());
    }
    match conn.kind() {
        Kind::Pool(_) => Err(Error::unsupported(
            "disabling capture triggers on a pool",
            "the setting lasts for one transaction; pass the transaction that runs the writes",
        )),
        Kind::Unknown(type_name) => Err(unknown_connection(type_name)),
        Kind::Transaction(_) | Kind::CapturingTransaction(_) => conn
            .execute_unprepared(&format!("SET LOCAL {SWITCH} = off"))
            .await
            .map(drop)
            .map_err(|source| Error::database("disabling capture triggers", source)),
    }
}

/// How one raw statement gets the headers of `with_context`, which are a JSON object.
pub(crate) enum RawContext {
    /// A query binds the headers, which keeps them out of statement logs.
    Bound(String),
    /// `SET LOCAL` sets the headers. A query would take the transaction's snapshot, which must not
    /// precede `SET TRANSACTION` or `LOCK`.
    Literal(String),
    /// The statement gets no headers, but may roll back to a savepoint that has saved some.
    ClearOnly,
}

impl RawContext {
    /// Returns `None` if `sql` needs no extra statements, or `conn` cannot pass headers to it.
    pub(crate) fn of(conn: Conn<'_>, sql: &str) -> Option<Self> {
        let is_exclusive = match conn.kind() {
            Kind::CapturingTransaction(_) => true,
            // The statement comes from a callback of a captured write.
            Kind::Transaction(_) => conn.depth() > 0,
            Kind::Pool(_) | Kind::Unknown(_) => false,
        };
        if !is_exclusive || !may_have_triggers(conn) {
            return None;
        }
        let mut headers = context::headers_without_cause();
        headers.retain(|name| !name.to_ascii_lowercase().starts_with(RESERVED_PREFIX));
        let mentions = |keyword| words(sql).any(|word| word.eq_ignore_ascii_case(keyword));
        if headers.is_empty() || !words(sql).any(may_write) {
            return mentions("rollback").then_some(Self::ClearOnly);
        }
        // Every handler has a cause, so the cause alone must not cost two more statements.
        context::add_cause(&mut headers);
        if !words(sql).next().is_some_and(may_write)
            && (mentions("lock") || mentions("transaction"))
        {
            Some(Self::Literal(headers.to_json()))
        } else {
            Some(Self::Bound(headers.to_json()))
        }
    }

    /// Like [`of`](Self::of), for a write of the library inside `atomic`. The triggers capture what
    /// that write changes indirectly, such as through the application's own triggers.
    pub(crate) fn of_write(conn: Conn<'_>) -> Option<Self> {
        Self::of(conn, "update")
    }

    async fn set(self, conn: Conn<'_>) -> Result<(), DbErr> {
        match self {
            Self::Bound(headers) => {
                let sql = format!("SELECT set_config('{CONTEXT}', $1, true)");
                let query = Statement::from_sql_and_values(conn.backend(), sql, [headers.into()]);
                conn.execute_raw(query).await.map(drop)
            }
            Self::Literal(headers) => {
                let sql = format!("SET LOCAL {CONTEXT} = {}", literal(&headers));
                conn.execute_unprepared(&sql).await.map(drop)
            }
            Self::ClearOnly => Ok(()),
        }
    }

    /// Sets the headers, calls `run` with `input` and clears them again. If they stayed set, a
    /// later statement in another context would get them.
    pub(crate) async fn around<I, T>(
        self,
        conn: Conn<'_>,
        input: I,
        run: for<'c> fn(Conn<'c>, I) -> BoxFuture<'c, Result<T, DbErr>>,
    ) -> Result<T, DbErr> {
        let exclusive = ExclusiveConn::acquire(conn).await?;
        let conn = exclusive.conn();
        let mut on_cancel = ClearOnDrop(Some(&exclusive));
        let result = match self.set(conn).await {
            // In an aborted transaction, the SQL may start by rolling back to a savepoint.
            Err(error) if !is_aborted(&error) => Err(error),
            _ => run(conn, input).await,
        };
        let cleared = conn.execute_raw(clear_context()).await;
        on_cancel.0 = None;
        result.and_then(|value| cleared.map(|_| value))
    }
}

struct ClearOnDrop<'a>(Option<&'a ExclusiveConn<'a>>);

impl Drop for ClearOnDrop<'_> {
    fn drop(&mut self) {
        if let Some(exclusive) = self.0 {
            exclusive.execute_detached(clear_context());
        }
    }
}

fn clear_context() -> Statement {
    Statement::from_string(DbBackend::Postgres, format!("SET LOCAL {CONTEXT} = ''"))
}

fn words(sql: &str) -> impl Iterator<Item = &str> {
    sql.split(|c: char| !c.is_alphanumeric() && c != '_')
        .filter(|word| !word.is_empty())
}

/// Returns true if `word` starts a command that can write rows. A `SELECT` can call a function.
fn may_write(word: &str) -> bool {
    const COMMANDS: [&str; 11] = [
        "call", "copy", "delete", "do", "execute", "insert", "merge", "select", "truncate",
        "update", "with",
    ];
    COMMANDS.iter().any(|c| c.eq_ignore_ascii_case(word))
}
