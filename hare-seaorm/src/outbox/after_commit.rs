//! Signalling relays explicitly, for commits that the library cannot observe.

use futures_util::FutureExt;
use sea_orm::ConnectionTrait;

use super::entity::Entity;
use crate::connection::Conn;
use crate::error::Error;
use crate::event::OutboxEntity;
use crate::transaction::deliver_signals;
use crate::wakeup::SignalBatch;

/// Notifies the relays of the built-in outbox that these topics have new events.
///
/// The library cannot observe the commit of a plain SeaORM transaction. After you commit one, call
/// this function with the pool. The effect depends on `db`:
///
/// - On a pool, the function signals the wakeup immediately.
/// - In a [`Transaction`](crate::Transaction), the signal is sent after the commit.
/// - In a plain SeaORM transaction, a wakeup that goes through the database notifies relays on
///   commit, and [`InProcessWakeup`](crate::InProcessWakeup) makes them poll more often for a
///   while. Other wakeups do nothing, so relays find the events at their next poll.
///
/// # Errors
///
/// Returns [`Error::Database`] if the signal is sent as a statement of the transaction and that
/// statement fails. Other wakeup failures are only logged.
///
/// # Cancel safety
///
/// If cancelled, the signal may be lost, which delays the events by up to one poll interval.
#[doc(alias = "notify")]
pub async fn signal_after_commit<C, T>(
    db: &C,
    topics: impl IntoIterator<Item = T> + Send,
) -> Result<(), Error>
where
    C: ConnectionTrait,
    T: Into<String>,
{
    let topics: Vec<String> = topics.into_iter().map(Into::into).collect();
    let mut signals = SignalBatch::default();
    if let Some(wakeup) = Entity::wakeup() {
        signals.add(&wakeup, topics);
    }
    signal(Conn::new(db), signals).boxed().await
}

/// Calls [`deliver_signals`], and converts its error. [`signal_after_commit`] describes the effect
/// on each kind of connection.
pub(super) async fn signal(conn: Conn<'_>, signals: SignalBatch) -> Result<(), Error> {
    deliver_signals(conn, signals)
        .await
        .map_err(|source| Error::database("signalling relays", source))
}
