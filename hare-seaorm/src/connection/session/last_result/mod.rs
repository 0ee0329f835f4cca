//! Keeps a statement from reading the id or the row count of a write of the library, through a
//! function such as `LAST_INSERT_ID()`. Every such write in the application's transaction must
//! therefore be [attributed](attribution) to the library.
//!
//! This file records how each statement affects those values, without a round trip. Only a
//! statement that [reads](LastResultUse) one is checked (`check.rs`).
//!
//! Invariant: the value is right, or the statement fails before it runs. Tested in
//! `tests/databases/same_results/last_result.rs`.

mod check;
mod sql;

use parking_lot::Mutex;
use sea_orm::DbBackend;

pub(crate) use self::sql::LastResultUse;
use self::sql::{InsertTarget, WRITES, is_one, writes_on_sqlite};
use super::request::Response;
use crate::connection::attribution::{self, Purpose};

/// What is known about the last id and row count of a session.
#[derive(Debug, Default)]
pub(in crate::connection) struct LastResult(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The library's last insert, unless the id is known to have been set since.
    library_insert: Option<LibraryInsert>,
    /// The id that MySQL would have without the library's inserts, if it is known.
    own_id: Option<u64>,
    count: Count,
}

/// The origin of the session's row count.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Count {
    #[default]
    Application,
    /// On SQLite, a write of the call that holds the session's lock. It may be that of a sink or
    /// an `extend` function, which is attributed to the library but may read its own count.
    RunningCall,
    Library,
}

impl Count {
    /// Returns true if the statement that is about to run must not read the count.
    fn is_replaced(self) -> bool {
        match self {
            Self::Application => false,
            Self::RunningCall => !attribution::is_library(),
            Self::Library => true,
        }
    }
}

#[derive(Debug, Default, Clone)]
struct LibraryInsert {
    /// The id that it left in the session, if it reported one.
    id: Option<u64>,
    /// The application's later inserts that added a row. One may have set the same id again.
    later_inserts: Vec<InsertTarget>,
}

impl LastResult {
    /// Records that a statement may run or have run unobserved.
    pub(super) fn record_exposure(&self, backend: DbBackend) {
        let mut state = self.0.lock();
        // On SQLite, only a write replaces the count.
        if backend != DbBackend::Sqlite {
            state.count = Count::Application;
        }
        state.own_id = None;
    }

    /// Records that another call or statement has acquired the session's lock.
    pub(super) fn record_next_call(&self) {
        let mut state = self.0.lock();
        if state.count == Count::RunningCall {
            state.count = Count::Library;
        }
    }

    pub(in crate::connection) fn record_library_id(&self, id: u64) {
        let mut state = self.0.lock();
        state.library_insert = Some(LibraryInsert {
            id: Some(id),
            later_inserts: Vec::new(),
        });
        state.count = Count::Library;
    }

    pub(in crate::connection) fn record_own_id(&self, id: Option<u64>) {
        self.0.lock().own_id = id;
    }
}

/// The effect of a running statement on the last id and row count.
///
/// A statement that fails or is cancelled can have one too, so the worst case is recorded first.
pub(super) struct Effect<'a> {
    state: &'a Mutex<State>,
    backend: DbBackend,
    /// The target of an insert of the application.
    insert: Option<InsertTarget>,
    /// The [`State::own_id`] that still holds if the statement reports the id 0.
    previous_id: Option<u64>,
    /// On MySQL, whether any other id that the statement reports is the session's new one.
    is_update: bool,
}

impl<'a> Effect<'a> {
    /// Records that `sql` is about to run.
    pub(super) fn begin(
        last_result: &'a LastResult,
        sql: &str,
        uses: LastResultUse,
        backend: DbBackend,
    ) -> Self {
        let is_library = attribution::is_library();
        let mut state = last_result.0.lock();
        let (mut previous_id, mut is_update) = (None, false);
        match backend {
            DbBackend::Postgres => {
                if is_library && is_one(sql, &["with", "insert"]) {
                    state.library_insert = Some(LibraryInsert::default());
                }
            }
            DbBackend::MySql => {
                state.count = if is_library {
                    Count::Library
                } else {
                    Count::Application
                };
                if uses.sets_id || !(is_library || is_one(sql, &["select"])) {
                    let reports_id = !uses.sets_id && is_one(sql, &WRITES);
                    previous_id = state.own_id.take().filter(|_| reports_id);
                    is_update = is_one(sql, &["update"]);
                }
            }
            _ if attribution::purpose() == Purpose::Library && writes_on_sqlite(sql, &["into"]) => {
                state.count = Count::Library;
                state.library_insert = Some(LibraryInsert::default());
            }
            _ if !writes_on_sqlite(sql, &["insert", "into", "update", "delete"]) => {}
            _ if is_library => state.count = Count::RunningCall,
            _ => state.count = Count::Application,
        }
        let follows_library = !is_library && state.library_insert.is_some();
        Self {
            state: &last_result.0,
            backend,
            insert: follows_library
                .then(|| InsertTarget::of(sql, backend))
                .flatten(),
            previous_id,
            is_update,
        }
    }

    /// Records that the statement has succeeded.
    pub(super) fn finish(self, response: &Response) {
        let mut state = self.state.lock();
        if let (DbBackend::MySql, Some(result)) = (self.backend, &response.result) {
            match result.last_insert_id() {
                0 => state.own_id = state.own_id.or(self.previous_id),
                id if self.is_update => state.own_id = Some(id),
                _ => {}
            }
        }
        let has_added_row = match &response.result {
            Some(result) => result.rows_affected() > 0,
            None => !response.rows.is_empty(),
        };
        if let (Some(target), Some(library)) = (self.insert, &mut state.library_insert)
            && has_added_row
            && !library.later_inserts.contains(&target)
        {
            library.later_inserts.push(target);
        }
    }
}
