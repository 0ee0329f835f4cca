//! A client of the live feed that reconnects from time to time with its last position.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::StreamExt;
use hare_seaorm::LiveFeed;
use hare_seaorm::feed::{FeedItem, Listener};
use hare_seaorm_tests::{TestDb, within};

#[derive(Default)]
pub(super) struct Client {
    /// The position after the last event that it has received, and that event's number.
    last: Option<(String, u32)>,
    /// The events that have been written since, and that no restore has lost.
    unseen: Vec<u32>,
    allows_notice: bool,
    needs_notice: bool,
}

impl Client {
    pub(super) fn record_write(&mut self, number: u32) {
        self.unseen.extend(self.last.as_ref().map(|_| number));
    }

    /// A notice is allowed once the event of the position or a later one has been deleted.
    pub(super) fn record_cleanup(&mut self, deleted: &[u32]) {
        if let Some((_, last)) = &self.last {
            self.allows_notice |= deleted.iter().any(|number| number >= last);
        }
    }

    /// Records that a restore has lost the events after `kept`.
    pub(super) fn record_restore(&mut self, kept: u32) {
        self.unseen.retain(|&number| number <= kept);
        self.needs_notice |= self.last.as_ref().is_some_and(|(_, last)| *last > kept);
    }

    pub(super) async fn connect(&self, t: &TestDb) -> Listener {
        let feed = LiveFeed::new(t.db.clone())
            .without_wakeup()
            .poll_interval(Duration::from_millis(10));
        let mut builder = feed.listen();
        if let Some((position, _)) = &self.last {
            builder = builder.resume_after(position);
        }
        within(builder.start()).await.unwrap()
    }

    /// Reads up to the event `newest`, which was written after connecting. Returns whether there
    /// was a notice. Without one, the client must have received every event that is not
    /// `cancelled`, once and in order.
    pub(super) async fn read_until(
        &mut self,
        mut listener: Listener,
        newest: u32,
        cancelled: &BTreeSet<u32>,
    ) -> bool {
        let mut received = Vec::new();
        let mut has_notice = false;
        let position = loop {
            match within(listener.next()).await.unwrap() {
                FeedItem::Event(event) => match event.event().payload.parse::<u32>().unwrap() {
                    number if number == newest => break event.position(),
                    number => received.push(number),
                },
                notice => {
                    assert!(
                        self.allows_notice || self.needs_notice,
                        "a false notice: {notice:?}"
                    );
                    has_notice = true;
                }
            }
        };
        if !has_notice {
            assert!(!self.needs_notice, "the restore caused no notice");
            self.unseen
                .retain(|&number| number != newest && !cancelled.contains(&number));
            assert_eq!(received, self.unseen, "the events of the feed");
        }
        *self = Self {
            last: Some((position, newest)),
            ..Self::default()
        };
        has_notice
    }
}
