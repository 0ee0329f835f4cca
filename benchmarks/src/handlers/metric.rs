//! The results of a workload.

use std::time::Duration;

/// One value from one round.
pub struct Metric {
    pub title: String,
    pub unit: &'static str,
    pub value: f64,
}

impl Metric {
    pub fn new(title: &str, unit: &'static str, value: f64) -> Self {
        Self {
            title: title.to_owned(),
            unit,
            value,
        }
    }

    pub fn millis(title: &str, time: Duration) -> Self {
        Self::new(title, "ms", time.as_secs_f64() * 1e3)
    }

    pub fn micros(title: &str, time: Duration) -> Self {
        Self::new(title, "us", time.as_secs_f64() * 1e6)
    }

    /// Reports CPU usage as a percentage of one core.
    pub fn cores(title: &str, cores: f64) -> Self {
        Self::new(title, "percent", cores * 100.0)
    }
}
