//! Gives the refusal of a statement a message that starts with what happened.
//!
//! The only variant of [`DbErr`] that can hold an [`Error`] prints "Error converting". A refusal is
//! therefore a [`DbErr::Exec`] with only its text, by which [`Error::find`] looks the `Error` up.
//!
//! Tested in `tests/capture/raw_sql.rs`.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use sea_orm::{DbErr, RuntimeErr};

use super::Error;

/// The maximum number of distinct refusals that are kept. Later ones are wrapped like any error.
const MAX_REFUSALS: usize = 1_000;

/// The refusals by their text. None is ever freed, because a `DbErr` may still refer to it.
static REFUSALS: Mutex<BTreeMap<String, &'static Error>> = Mutex::new(BTreeMap::new());

impl Error {
    /// Converts a refusal whose text has only names, so that few distinct ones can occur.
    pub(crate) fn into_refusal(self) -> DbErr {
        let text = self.to_string();
        let mut refusals = REFUSALS.lock();
        if !refusals.contains_key(&text) {
            if refusals.len() >= MAX_REFUSALS {
                return self.into();
            }
            refusals.insert(text.clone(), Box::leak(Box::new(self)));
        }
        DbErr::Exec(RuntimeErr::Internal(text))
    }
}

/// Returns the refusal that has this text.
pub(super) fn find(text: &str) -> Option<&'static Error> {
    REFUSALS.lock().get(text).copied()
}
