//! Signals for events whose commit the library does not see.

use sea_orm::ConnectionTrait;

use super::Entity;
use crate::connection::Conn;
use crate::error::Error;
use crate::event::OutboxEntity;
use crate::transaction::deliver_signals;
use crate::wakeup::Signalled;

/// Tells the relays of the built-in outbox about events under these topics: for events written in a plain SeaORM transaction,
/// whose commit nobody but its owner sees.
///
/// On a pool it signals at once: call it after the commit. In a [`Transaction`](crate::Transaction) it is sent after that one's commit. In a plain
/// transaction a wakeup that the database carries is told, and [`InProcessWakeup`](crate::InProcessWakeup) has relays look for its
/// end; for others nothing happens, and relays find the events at their next poll.
///
/// # Errors
/// [`Error::Database`] if a statement that carries the signal failed. A wakeup that fails is logged.
/// # Cancel safety
/// Dropped half-way, the signal may be lost, which costs a relay one poll interval.
pub async fn signal_after_commit<C, T>(
    db: &C,
    topics: impl IntoIterator<Item = T> + Send,
) -> Result<(), Error>
where
    C: ConnectionTrait,
    T: Into<String>,
{
    let topics: Vec<String> = topics.into_iter().map(Into::into).collect();
    let mut signalled = Signalled::default();
    if let Some(wakeup) = Entity::wakeup() {
        signalled.add(&wakeup, topics);
    }
    signal(Conn::new(db), signalled).await
}

/// Sends signals at once on a pool, and else leaves them to the transaction.
pub(super) async fn signal(conn: Conn<'_>, signalled: Signalled) -> Result<(), Error> {
    let delivered = deliver_signals(conn, signalled).await;
    delivered.map_err(|source| Error::database("signalling relays", source))
}
