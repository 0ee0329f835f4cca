//! Traces each event back to the write and the transaction of the program that produced it.
//!
//! The runner numbers both, and passes the numbers to the events in context headers. Programs
//! without transaction ids run without a context.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicI64, Ordering};

use hare_seaorm::capture::ContextHeaders;
use hare_seaorm::outbox;
use hare_seaorm_tests::transaction_ids;
use serde_json::Value as Json;

use super::program::Program;

#[derive(Default)]
pub struct Origins {
    next_number: AtomicI64,
    /// The writes that were refused because they would have changed an ordering key.
    refused: Mutex<BTreeSet<i64>>,
}

impl Origins {
    /// Returns a number that no other write or transaction has.
    pub fn next_number(&self) -> i64 {
        self.next_number.fetch_add(1, Ordering::Relaxed)
    }

    pub fn headers(transaction: Option<i64>, write: i64) -> ContextHeaders {
        let headers = ContextHeaders::new().header("write", &write).unwrap();
        headers.header("transaction", &transaction).unwrap()
    }

    pub fn record_refusal(&self, write: i64) {
        self.refused.lock().unwrap().insert(write);
    }

    /// Checks the transaction ids, and that no refused write has an event. Every change has an
    /// event, so such a write has then changed nothing.
    pub fn compare(&self, program: &Program, events: &[outbox::Model]) -> Result<(), String> {
        let refused = self.refused.lock().unwrap();
        let mut transactions = Vec::new();
        for event in events {
            let headers: Json = event.headers.parse().expect("JSON");
            let (write, payload) = (headers["write"].as_i64(), event.payload.as_str());
            if program.has_transaction_ids && write.is_none() {
                return Err(format!("an event lacks its context headers: {payload}"));
            }
            if write.is_some_and(|write| refused.contains(&write)) {
                return Err(format!("a refused write has an event: {payload}"));
            }
            transactions.push((event, headers["transaction"].as_i64()));
        }
        transaction_ids::check(program.has_transaction_ids, transactions)
    }
}
