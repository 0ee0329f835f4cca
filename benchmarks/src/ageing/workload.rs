//! The writes of `ageing`: a third inserts, a third updates of new rows, and a third updates of hot
//! rows.
//!
//! A row has several events, so its id cannot identify one. Each write therefore stores the number
//! of its event in the row's body.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use hare_seaorm::delivery::{DeliveryError, OutboxDelivery, Receipt};
use hare_seaorm::outbox;
use sea_orm::{ConnectionTrait, DatabaseConnection, DbErr, Set};
use serde_json::Value;

use crate::load::{BoxError, Consumer};
use crate::steady::note;

/// The number of hot rows. Their ids count down from -1, and those of new rows are not negative.
const HOT_ROWS: i32 = 4;

/// Returns an SQL expression for the row of the retained event number `n`. As in the writes, a
/// third of the events belong to the hot rows, and each of the other rows has two.
pub fn retained_primary_key() -> String {
    format!("CASE WHEN n % 3 = 2 THEN -1 - n % {HOT_ROWS} ELSE 1000000000 + n - n % 3 END")
}

/// Inserts the hot rows. Emits no event.
pub async fn insert_hot_rows(db: &DatabaseConnection) -> Result<(), DbErr> {
    for id in -HOT_ROWS..0 {
        let insert = format!("INSERT INTO note (id, body) VALUES ({id}, '')");
        db.execute_unprepared(&insert).await?;
    }
    Ok(())
}

/// Commits the writes. Clones share the same rows.
#[derive(Clone)]
pub struct Writer {
    db: DatabaseConnection,
    /// The ids of the committed rows that have not been updated yet, oldest first.
    new_rows: Arc<Mutex<VecDeque<i32>>>,
}

impl Writer {
    pub fn new(db: DatabaseConnection) -> Self {
        Self {
            db,
            new_rows: Arc::default(),
        }
    }

    /// Commits the write that emits the event with the number `event`.
    pub async fn write(self, event: i32) -> Result<(), BoxError> {
        let row = |id: i32| note::ActiveModel {
            id: Set(id),
            // 100 bytes, as in `steady`.
            body: Set(format!("{event:0100}")),
        };
        if let Some(id) = self.row_to_update(event) {
            row(id).update(&self.db).await?;
        } else {
            row(event).insert(&self.db).await?;
            self.new_rows.lock().unwrap().push_back(event);
        }
        Ok(())
    }

    /// Returns the id of the row that `event` updates, or `None` for an insert.
    fn row_to_update(&self, event: i32) -> Option<i32> {
        match event % 3 {
            0 => None,
            // If every new row is still uncommitted, insert another. That is rare, because the
            // extra rows stay in the queue as a reserve.
            1 => self.new_rows.lock().unwrap().pop_front(),
            _ => Some(-1 - (event / 3) % HOT_ROWS),
        }
    }
}

/// An instant delivery that passes the number of each event to a consumer.
pub struct Handler(pub Consumer);

#[async_trait::async_trait]
impl OutboxDelivery for Handler {
    async fn deliver(&self, event: &outbox::Model) -> Result<Receipt, DeliveryError> {
        let payload: Value = serde_json::from_str(event.payload.as_str()).unwrap();
        let body = payload["after"]["body"].as_str().unwrap();
        self.0.accept(body.parse().unwrap());
        Ok(Receipt::default())
    }
}
