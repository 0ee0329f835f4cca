//! What a relay asks for when it claims, and how often.

use std::time::Duration;

use uuid::Uuid;

use super::availability::{Allowance, Receiver};
use super::options::RelayOptions;
use super::suspects::ALONE_AT;
use crate::error::Error;
use crate::outbox::topics::TopicFilter;
use crate::store::Store;
use crate::store::claim::{Claimed, Narrowing, Request};

/// The waits between tries where another session was in the way: a serialisation failure, a busy file.
const WAITS: [Duration; 2] = [Duration::from_millis(10), Duration::from_millis(100)];

/// Claims, and tries again after a retryable error.
pub(super) async fn claim(store: &Store, request: &Request) -> Result<Claimed, Error> {
    for wait in WAITS {
        match store.claim(request).await {
            Err(error) if error.is_retryable() => tokio::time::sleep(wait).await,
            result => return result,
        }
    }
    store.claim(request).await
}

/// A part of a poll: a claim, under a token of its own.
#[derive(Debug)]
pub(super) struct Share {
    pub(super) request: Request,
    /// If this is a probe: the receiver that its one event is sent to, to see whether that is back.
    pub(super) probed: Option<Receiver>,
}

impl Share {
    /// The same, of at most `left` events.
    pub(super) fn within(mut self, left: usize) -> Self {
        let request = &mut self.request;
        request.limit = request.limit.min(left);
        request.heads = request.heads.min(request.limit);
        request.lane_length = request.lane_length.min(request.limit);
        self
    }
}

/// The claims of a poll, each [within](Share::within) what those before it have left: one event for each receiver that is to be
/// asked again, and then the rest of what may be claimed, of these topics. None while nothing may. `is_alone`: the poll is for one event only.
pub(super) fn shares(
    options: &RelayOptions,
    topics: &TopicFilter,
    allowance: Allowance,
    is_alone: bool,
) -> Vec<Share> {
    let share = |limit, narrowing, probed, except| Share {
        request: Request {
            limit,
            heads: limit,
            lane_length: options.lane_length().min(limit),
            // Keys enough are left for all the sends that may be under way.
            together: (limit / (2 * options.concurrency)).max(1),
            topics: topics.clone(),
            narrowing,
            except,
            lease: options.lease,
            name: options.name.clone(),
            token: Uuid::now_v7(),
            from: 0,
            window: None,
            most_claims: if is_alone { i32::MAX } else { ALONE_AT },
        },
        probed,
    };
    match allowance {
        Allowance::Full { without, probes } => {
            let probes = probes.into_iter().map(|probe| {
                let only = Narrowing::Only(probe.topics);
                share(1, only, Some(probe.receiver), probe.except)
            });
            let rest = share(options.batch_size, Narrowing::Without(without), None, None);
            probes.chain([rest]).collect()
        }
        Allowance::Probe { except } => vec![share(1, Narrowing::Without(Vec::new()), Some(None), except)],
        Allowance::None { .. } => Vec::new(),
    }
}
