//! A stream of committed events in every process, for server-sent events, caches and sync.
//!
//! A relay delivers each event from one process. A [`LiveFeed`] shows each event to all of its
//! listeners, in every process that has a feed. It claims, locks and writes nothing. A reader
//! that is not connected can [pull](LiveFeed::pull) the events since its position instead.
//!
//! ```no_run
//! use futures_util::StreamExt;
//! use hare_seaorm::LiveFeed;
//! use hare_seaorm::feed::FeedItem;
//!
//! # async fn follow(db: sea_orm::DatabaseConnection) -> Result<(), hare_seaorm::Error> {
//! let feed = LiveFeed::new(db);
//! let mut listener = feed.listen().topics(["library.*"]).start().await?;
//! while let Some(item) = listener.next().await {
//!     match item {
//!         FeedItem::Event(event) => println!("{}", event.event().topic),
//!         FeedItem::Missed(reason) => println!("reload everything: {reason}"),
//!         FeedItem::Stale => println!("bypass the cache"),
//!         FeedItem::Current => println!("use the cache again"),
//!         _ => {}
//!     }
//! }
//! # Ok(())
//! # }
//! ```
//!
//! # Guarantees
//!
//! - A listener receives every matching event that commits after it has started, or a
//!   [`FeedItem::Missed`] notice, apart from the [exceptions](#exceptions) below. Rollbacks alone
//!   cause no notice, except for some [untracked transactions](#late-commits) and those that
//!   outlast retention.
//! - Events with the same ordering key arrive in order, unless their transactions overlap. Then
//!   the event that commits first can arrive first. Changes of one row never overlap.
//! - An event arrives when it commits, whatever its delivery state. Pauses, retries and
//!   [`not_before`](crate::OutboxMessage::not_before) apply only to relays.
//! - Listeners do not receive the snapshots of a subscription's
//!   [backfill](crate::Start::Backfill), and get no notice for them.
//!
//! # Late commits
//!
//! Sequences are allocated before the commit, so a transaction can commit after events with higher
//! sequences. The feed keeps checking each gap in the sequences until the database shows that no
//! transaction can fill it. There is no time limit.
//!
//! MariaDB and MySQL show neither an `INSERT` that waits for a lock nor a transaction on another
//! cluster node. If its event appears more than 5 s late, connected listeners get
//! [`MissedReason::LateCommit`].
//!
//! The feed tracks about 1,000 open gaps. If a long transaction keeps more gaps open, it is
//! *untracked*, and a commit in one of the other gaps causes [`MissedReason::LateCommit`].
//!
//! On PostgreSQL, a feed that starts during a long transaction must know when that began. It does
//! if both use the same role, or if the feed's role has `pg_read_all_stats`. Otherwise, or if the
//! transaction is a million sequences old, its events before the last 4,096 sequences are
//! untracked. The notice can be delayed until older transactions that write events have ended.
//!
//! The notice can be a false alarm if a listener resumes from a position at which such a
//! transaction was open, or if retention deletes an event while there are more than 1,000 gaps.
//!
//! # Requirements
//!
//! The feed reads the outbox table, so it needs [retention](crate::relay::Retention). If relays
//! delete events on delivery, the listeners of those topics get [`MissedReason::Deleted`] every few
//! seconds. Keep events for at least a minute, and for longer than your longest transaction.
//!
//! Connect the feed to the server that the writers use. Other servers cannot see their open
//! transactions.
//!
//! The feed needs `SELECT` on the outbox and on `hare_horizon`.
//!
//! # Exceptions
//!
//! A listener can miss an event without a notice in these cases:
//!
//! - On MariaDB and MySQL, a blocked `INSERT` or another node's transaction is more than 5 s late,
//!   and the listener is disconnected when the feed finds it. The same applies if the feed does not
//!   watch its gap. It watches a closed gap for an hour, or until 5,000 more have closed. A pull
//!   does not watch a closed gap.
//! - The event is deleted before the next poll, and the deletion is not recorded in `hare_horizon`
//!   or the event's transaction is older than the feed.
//! - For a pull, the outbox's last event expires unread, and it was written within a millisecond of
//!   the reader's last event but committed after that pull.
//! - A failover loses hundreds of events, the new server's clock is behind, and a relay deletes
//!   events on delivery.
//! - The database stops allocating sequences in order after the feed has started.

// Each module uses only the modules listed above it.
mod missed;

mod sequences;

mod position;

mod validity;

mod primary;

mod writers;

mod expired;

mod gaps;

mod seen;

pub(crate) mod paging;

pub(crate) mod cursor;

pub(crate) mod deleted;

mod item;

mod filter;

mod settled;

mod pull;

mod queue;

mod resume;

mod task;

mod listener;

mod live_feed;

#[cfg(feature = "axum")]
mod sse;

pub use item::{FeedEvent, FeedItem};
pub use listener::Listener;
pub use live_feed::{ListenerBuilder, LiveFeed};
pub use missed::MissedReason;
pub use pull::{PullStatus, Pulled};
#[cfg(feature = "axum")]
pub use sse::SseAction;
