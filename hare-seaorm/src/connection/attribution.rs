//! Attributes each running statement to the library or to the application, so that the detector of
//! uncaptured writes (`capture/bypass/`) can ignore the library's statements. The [`Purpose`] also
//! lets a transaction's session track their effects without recognising their SQL.
//!
//! SeaORM reports a statement when it finishes, on the thread that polls it. The attribution is
//! therefore a task-local that is set only while the statement's future is being polled or
//! dropped. Other futures in the same task do not see it, and it never outlives the future. A task
//! that the library spawns for a statement inherits the attribution through [`inherit`].
//!
//! Invariant: a statement is attributed to the library if and only if it is run by a captured
//! write, or by a call that can write the library's tables in the application's transaction.
//! Application code that the library calls during a write is wrapped in [`as_application`].

use std::thread::ThreadId;

/// What a statement is for, according to the code that runs it. All purposes but the first are
/// attributed to the library.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Application,
    /// The library's own work. An insert replaces the session's last id with one of the library.
    Library,
    /// A write of the application's rows, or its sink or `extend` function. An insert sets the id
    /// that the application expects.
    CapturedWrite,
    /// A statement that keeps the [locked facts](super::LockedFacts) true, whatever its SQL is.
    KeepsFacts,
}

tokio::task_local! {
    // A scope also applies while its future is dropped. That matters because SeaORM reports a
    // streamed query when its stream is dropped.
    static PURPOSE: Purpose;
    /// In a task that the library spawned, the origin of the code that spawned it.
    static INHERITED_ORIGIN: Origin;
}

/// The tokio task that started a piece of work, or the thread if it started outside a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    Task(tokio::task::Id),
    Thread(ThreadId),
}

impl Origin {
    /// Returns the origin of the work that this thread is polling. In a task that the library
    /// spawned, that is the origin of the code that spawned it.
    pub(crate) fn current() -> Self {
        INHERITED_ORIGIN.try_with(|it| *it).unwrap_or_else(|_| {
            tokio::task::try_id()
                .map_or_else(|| Self::Thread(std::thread::current().id()), Self::Task)
        })
    }
}

/// Returns the purpose of the statement that this thread is polling.
pub(super) fn purpose() -> Purpose {
    PURPOSE.try_with(|it| *it).unwrap_or(Purpose::Application)
}

/// Returns true if the statement that this thread is polling is attributed to the library.
pub(crate) fn is_library() -> bool {
    purpose() != Purpose::Application
}

/// Runs `work` and attributes its statements to the library.
pub(crate) fn as_library<F: Future>(work: F) -> impl Future<Output = F::Output> {
    PURPOSE.scope(Purpose::Library, Box::pin(work))
}

/// Like [`as_library`], for a [`Purpose::CapturedWrite`]. Its events need [`as_library`] again.
pub(crate) fn as_captured_write<F: Future>(work: F) -> impl Future<Output = F::Output> {
    PURPOSE.scope(Purpose::CapturedWrite, Box::pin(work))
}

/// Like [`as_library`], for statements that change no schema, release no lock and do not end the
/// transaction. An ordinary read or write does not need this.
pub(crate) fn keeping_facts<F: Future>(work: F) -> impl Future<Output = F::Output> {
    PURPOSE.scope(Purpose::KeepsFacts, Box::pin(work))
}

/// Runs `work` and attributes its statements to the application, even inside [`as_library`]. Use it
/// when a captured write calls application code.
pub(crate) fn as_application<F: Future>(work: F) -> impl Future<Output = F::Output> {
    PURPOSE.scope(Purpose::Application, Box::pin(work))
}

/// Wraps `work` so that it keeps the caller's attribution and [`Origin`] in another task.
pub(super) fn inherit<F: Future>(work: F) -> impl Future<Output = F::Output> {
    INHERITED_ORIGIN.scope(Origin::current(), PURPOSE.scope(purpose(), Box::pin(work)))
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    async fn attribution_after_yield() -> (bool, Origin) {
        tokio::task::yield_now().await;
        (is_library(), Origin::current())
    }

    #[tokio::test]
    async fn attribution_does_not_leak_to_other_futures_in_the_task() {
        let (library, sibling, nested) = tokio::join!(
            as_library(attribution_after_yield()),
            attribution_after_yield(),
            as_library(as_application(attribution_after_yield()))
        );
        assert_eq!((library.0, sibling.0, nested.0), (true, false, false));
        assert!(!is_library());
    }

    #[tokio::test]
    async fn a_spawned_task_inherits_attribution_and_origin() {
        let spawner = Origin::current();
        let spawned = as_library(async {
            tokio::spawn(inherit(attribution_after_yield()))
                .await
                .unwrap()
        })
        .await;
        assert_eq!(spawned, (true, spawner));
        let unrelated = tokio::spawn(attribution_after_yield()).await.unwrap();
        assert!(!unrelated.0 && unrelated.1 != spawner);
    }

    #[tokio::test]
    async fn a_cancelled_future_keeps_its_attribution_while_it_is_dropped() {
        struct RecordOnDrop<'a>(&'a Cell<Option<bool>>);
        impl Drop for RecordOnDrop<'_> {
            fn drop(&mut self) {
                self.0.set(Some(is_library()));
            }
        }
        let recorded = Cell::new(None);
        let mut work = Box::pin(as_library(async {
            let _recorder = RecordOnDrop(&recorded);
            std::future::pending::<()>().await;
        }));
        let polled = futures_util::FutureExt::now_or_never(&mut work);
        assert!(polled.is_none() && recorded.get().is_none());
        drop(work);
        assert_eq!((recorded.get(), is_library()), (Some(true), false));
    }

    #[tokio::test]
    async fn a_panic_restores_the_attribution() {
        let panicking = as_library(async { panic!("on purpose") });
        let caught =
            futures_util::FutureExt::catch_unwind(std::panic::AssertUnwindSafe(panicking)).await;
        assert!(caught.is_err() && !is_library());
    }
}
