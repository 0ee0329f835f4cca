//! The `next_attempt_at` that marks an event as [parked](crate::store::queue::waiting).
//!
//! The time is 9999-01-01 00:00:00.000001 UTC. The extra microsecond distinguishes it from any time
//! that a user is likely to schedule.

use sea_orm::DbBackend;
use sea_orm::prelude::DateTimeUtc;

use crate::store::sql::Fragment;

/// The time in microseconds since the Unix epoch.
const TIME_US: i64 = 253_370_764_800_000_001;

/// Returns the time as an SQL literal. Templates refer to it as `{parked}`.
pub(crate) fn time(backend: DbBackend) -> Fragment {
    Fragment::text(match backend {
        DbBackend::Postgres => "timestamptz '9999-01-01 00:00:00.000001+00'",
        DbBackend::MySql => "timestamp '9999-01-01 00:00:00.000001'",
        _ => "'9999-01-01 00:00:00.000001+00:00'",
    })
}

/// Returns whether `time` is the `next_attempt_at` that marks an event as parked.
pub(crate) fn is_parked_until(time: DateTimeUtc) -> bool {
    time.timestamp_micros() == TIME_US
}
