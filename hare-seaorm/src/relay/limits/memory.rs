//! Shares the memory budget between the pipelines of a relay.
//!
//! Half of the budget is divided equally between all pipelines, so that those that hang cannot
//! starve the others. The pipelines that need more borrow from the other half, in equal parts. An
//! idle pipeline borrows nothing, so a busy one has half of the budget however many others exist.
//!
//! An event that fits into neither half is *oversized*. Its payload is read only once one of a few
//! slots is free.
//!
//! Invariant: a pipeline waits for the memory of another only with an oversized event. Tested in
//! `tests/relay/memory.rs` and `tests/subscriptions/fairness.rs`.

use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::turns::QueueClass;

/// The number of oversized events that each class of subscriptions holds at once.
const MAX_OVERSIZED_EVENTS: usize = 4;

/// The memory budget of one run, in bytes of payloads.
#[derive(Debug)]
pub(in crate::relay) struct MemoryBudget {
    /// The half that is divided between all pipelines.
    guaranteed: usize,
    /// The half that pipelines borrow from.
    lendable: usize,
    usage: Mutex<Usage>,
    /// The slots for the oversized events of a direct relay, or of declared subscriptions.
    slots: Semaphore,
    run_time_slots: Semaphore,
}

#[derive(Debug, Default)]
struct Usage {
    pipelines: usize,
    lent: usize,
    borrowers: usize,
}

impl MemoryBudget {
    /// Creates a budget for the `receivers` of a direct relay, each of which gets a slot for an
    /// oversized event. A relay with subscriptions passes 0.
    pub(in crate::relay) fn new(bytes: usize, receivers: usize) -> Self {
        Self {
            guaranteed: bytes.div_ceil(2),
            lendable: bytes / 2,
            usage: Mutex::new(Usage {
                pipelines: receivers,
                ..Usage::default()
            }),
            slots: Semaphore::new(MAX_OVERSIZED_EVENTS.max(receivers)),
            run_time_slots: Semaphore::new(MAX_OVERSIZED_EVENTS),
        }
    }

    /// Sets the number of pipelines that may run, whether or not they do.
    pub(in crate::relay) fn set_pipelines(&self, pipelines: usize) {
        self.usage.lock().pipelines = pipelines;
    }

    /// Creates the account of one pipeline.
    pub(in crate::relay) fn account(&self) -> MemoryAccount<'_> {
        MemoryAccount {
            budget: self,
            balance: Mutex::default(),
        }
    }

    /// Waits for a slot for an oversized event. Callers get the slots in the order of their calls.
    pub(in crate::relay) async fn oversized_slot(
        &self,
        class: QueueClass,
    ) -> Option<SemaphorePermit<'_>> {
        let slots = match class {
            QueueClass::Outbox | QueueClass::Declared => &self.slots,
            QueueClass::RunTime => &self.run_time_slots,
        };
        slots.acquire().await.ok()
    }

    fn guaranteed_share(&self, usage: &Usage) -> usize {
        (self.guaranteed / usage.pipelines.max(1)).max(1)
    }
}

/// The memory that one pipeline holds.
#[derive(Debug)]
pub(in crate::relay) struct MemoryAccount<'b> {
    budget: &'b MemoryBudget,
    balance: Mutex<Balance>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Balance {
    held: usize,
    /// The part of `held` that exceeds the guaranteed share.
    borrowed: usize,
}

impl MemoryAccount<'_> {
    /// Returns how many bytes the pipeline may hold in total now.
    pub(in crate::relay) fn limit(&self) -> usize {
        let Balance { borrowed, .. } = *self.balance.lock();
        let budget = self.budget;
        let usage = budget.usage.lock();
        let equal_part = budget.lendable / (usage.borrowers + usize::from(borrowed == 0));
        let available = budget.lendable.saturating_sub(usage.lent - borrowed);
        budget.guaranteed_share(&usage) + equal_part.min(available)
    }

    /// Returns whether the budget has room for `bytes` more, even if that exceeds an equal part.
    pub(in crate::relay) fn has_room_for(&self, bytes: usize) -> bool {
        let Balance { held, borrowed } = *self.balance.lock();
        let budget = self.budget;
        let usage = budget.usage.lock();
        let available = budget.lendable.saturating_sub(usage.lent - borrowed);
        held.saturating_add(bytes) <= budget.guaranteed_share(&usage) + available
    }

    /// Counts `bytes` as held until the result is dropped.
    pub(in crate::relay) fn hold(&self, bytes: usize) -> HeldMemory<'_> {
        self.update(|held| held + bytes);
        HeldMemory {
            account: self,
            bytes,
        }
    }

    fn update(&self, change: impl FnOnce(usize) -> usize) {
        let mut balance = self.balance.lock();
        let mut usage = self.budget.usage.lock();
        let held = change(balance.held);
        let borrowed = held.saturating_sub(self.budget.guaranteed_share(&usage));
        usage.lent = usage.lent - balance.borrowed + borrowed;
        usage.borrowers =
            usage.borrowers - usize::from(balance.borrowed > 0) + usize::from(borrowed > 0);
        *balance = Balance { held, borrowed };
    }
}

/// The part of the memory budget that a batch occupies until it is dropped.
pub(in crate::relay) enum BatchMemory<'a> {
    Held(HeldMemory<'a>),
    /// The batch is one oversized event, which has a slot once its payload may be read.
    Oversized(Option<SemaphorePermit<'a>>),
}

impl BatchMemory<'_> {
    /// Frees the bytes of events that have been settled.
    pub(in crate::relay) fn shrink(&mut self, bytes: usize) {
        if let Self::Held(memory) = self {
            memory.bytes -= bytes;
            memory.account.update(|held| held - bytes);
        }
    }
}

/// Counts bytes in an account until it is dropped.
#[derive(Debug)]
pub(in crate::relay) struct HeldMemory<'a> {
    account: &'a MemoryAccount<'a>,
    bytes: usize,
}

impl Drop for HeldMemory<'_> {
    fn drop(&mut self) {
        self.account.update(|held| held - self.bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_single_pipeline_has_the_whole_budget() {
        assert_eq!(MemoryBudget::new(1_001, 1).account().limit(), 1_001);
        assert_eq!(MemoryBudget::new(1, 1).account().limit(), 1);
        let budget = MemoryBudget::new(usize::MAX, 1);
        assert_eq!(budget.account().limit(), usize::MAX);
    }

    #[test]
    fn idle_pipelines_leave_half_of_the_budget_to_a_busy_one() {
        assert_eq!(MemoryBudget::new(2_000, 100).account().limit(), 1_010);
    }

    #[test]
    fn a_pipeline_that_hangs_leaves_the_others_their_guaranteed_shares() {
        let budget = MemoryBudget::new(2_000, 4);
        let [hanging, other] = [budget.account(), budget.account()];
        let held = hanging.hold(hanging.limit());
        assert_eq!(other.limit(), 250);
        assert!(other.has_room_for(250) && !other.has_room_for(251));
        drop(held);
        assert_eq!(other.limit(), 1_250);
    }

    #[test]
    fn busy_pipelines_borrow_equal_parts() {
        let budget = MemoryBudget::new(2_000, 4);
        let [one, other] = [budget.account(), budget.account()];
        let _held = [one.hold(300), other.hold(300)];
        assert_eq!([one.limit(), other.limit()], [750, 750]);
        assert!(one.has_room_for(900) && !one.has_room_for(901));
    }
}
