//! Starts relays, and inspects the errors of those that refuse.

use hare_seaorm::{Error, OutboxRelay, RelayHandle};

/// Starts `relays` concurrently.
pub async fn start_all<const N: usize>(relays: [OutboxRelay; N]) -> [RelayHandle; N] {
    let starting = relays.iter().map(OutboxRelay::start);
    let running = futures_util::future::try_join_all(starting).await.unwrap();
    running.try_into().unwrap()
}

#[track_caller]
pub fn config_problems(error: Error) -> Vec<String> {
    match error {
        Error::Config(error) => error.problems,
        other => panic!("not a configuration error: {other}"),
    }
}
