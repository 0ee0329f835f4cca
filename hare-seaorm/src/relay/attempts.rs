//! Keeping each attempt that failed, where there is a table for it.
//!
//! Invariant: no outcome depends on it. It comes after they are recorded, and what fails here leaves the event's own `last_error`.

use tokio::sync::OnceCell;

use super::run::Runner;
use crate::outbox::OutboxEntity;
use crate::store::attempts::NewAttempt;

/// Whether there is a table for them. Looked up when the first attempt has failed.
#[derive(Debug, Default)]
pub(super) struct Attempts(OnceCell<bool>);

impl<E: OutboxEntity> Runner<E> {
    pub(super) async fn keep_attempts(&self, failed: Vec<NewAttempt>) {
        if failed.is_empty() {
            return;
        }
        let are_kept = self
            .memory
            .attempts
            .0
            .get_or_try_init(|| self.store.has_table_of_attempts("INSERT"));
        if matches!(are_kept.await, Ok(true)) {
            // It is only lost to who looks at the event later.
            drop(self.store.add_attempts(&self.options.name, &failed).await);
        }
    }
}
