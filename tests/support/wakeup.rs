//! A wakeup that records its signals.

use std::sync::{Arc, Mutex};

use hare_seaorm::ConfigError;
use hare_seaorm::wakeup::{OutboxWakeup, Signals, WakeupError};
use sea_orm::{DatabaseConnection, DbBackend};

/// Records every signal. It can be set to fail, to panic or to refuse the database.
#[derive(Debug, Clone, Default)]
pub struct RecordingWakeup {
    pub signals: Arc<Mutex<Vec<Vec<String>>>>,
    pub fails: bool,
    pub panics: bool,
    pub refuses: bool,
}

impl RecordingWakeup {
    pub fn take(&self) -> Vec<Vec<String>> {
        std::mem::take(&mut self.signals.lock().unwrap())
    }
}

#[async_trait::async_trait]
impl OutboxWakeup for RecordingWakeup {
    async fn signal(&self, topics: &[String]) -> Result<(), WakeupError> {
        self.signals.lock().unwrap().push(topics.to_vec());
        assert!(!self.panics, "the wakeup is set to panic");
        if self.fails {
            Err(WakeupError::new("the wakeup is set to fail"))
        } else {
            Ok(())
        }
    }

    fn check(&self, _backend: DbBackend) -> Result<(), ConfigError> {
        if self.refuses {
            Err(ConfigError::new("this database is refused"))
        } else {
            Ok(())
        }
    }

    async fn listen(
        &self,
        _db: &DatabaseConnection,
        _signals: &Signals,
    ) -> Result<(), WakeupError> {
        std::future::pending().await
    }
}
