//! The workloads whose handlers wait, compute or block. `Workload` describes each of them.

use std::hint::black_box;
use std::time::{Duration, Instant};

use tokio::time::sleep;

use super::library::{Client, Handler, Library, Polling, Running};
use super::metric::Metric;
use super::probe::{self, Probe};
use crate::load::{BoxError, CpuClock, Load};

const TOPIC: &str = "work";
const MAILS: i32 = 100;

fn mailer() -> Handler {
    Handler::new(TOPIC, |_| sleep(Duration::from_secs(2)))
}

pub async fn crash(library: &dyn Library, url: &str) -> Result<Vec<Metric>, BoxError> {
    let handlers @ [handler] = &[mailer()];
    let client = library.connect(url).await?;
    client.reset(handlers).await?;
    client.enqueue(TOPIC, 0..MAILS).await?;
    let relay = client.start(handlers, Polling::Default).await?;
    let repeats = repeats_after_crash(&*client, relay, handler, 90).await?;
    Ok(vec![Metric::new(
        "crash: finished but not recorded",
        "calls",
        repeats,
    )])
}

pub async fn crash_one_key(library: &dyn Library, url: &str) -> Result<Vec<Metric>, BoxError> {
    let handlers @ [handler] = &[mailer()];
    let client = library.connect(url).await?;
    client.reset(handlers).await?;
    for _ in 0..MAILS {
        client.enqueue(TOPIC, 0..1).await?;
    }
    let relay = client.start(handlers, Polling::Default).await?;
    let repeats = repeats_after_crash(&*client, relay, handler, 5).await?;
    Ok(vec![Metric::new(
        "crash-one-key: finished but not recorded",
        "calls",
        repeats,
    )])
}

/// Drops `relay` a second after this number of calls, and returns how many would be repeated.
async fn repeats_after_crash(
    client: &dyn Client,
    relay: Running,
    handler: &Handler,
    calls: i32,
) -> Result<f64, BoxError> {
    handler.wait_for(calls).await?;
    sleep(Duration::from_secs(1)).await;
    // Count first. A library may record outcomes when it is dropped, but not in a real crash.
    let repeats = i64::from(handler.finished()) - client.count_recorded().await?;
    drop(relay);
    Ok(repeats as f64)
}

pub async fn sharing(library: &dyn Library, url: &str) -> Result<Vec<Metric>, BoxError> {
    const POLL_INTERVAL: Duration = Duration::from_millis(500);
    let handlers @ [handler] = &[mailer()];
    let mut clients = Vec::new();
    for _ in 0..5 {
        clients.push(library.connect(url).await?);
    }
    let writer = &clients[0];
    writer.reset(handlers).await?;

    writer.enqueue(TOPIC, 0..MAILS).await?;
    let start = Instant::now();
    let mut relays = Vec::new();
    for client in &clients {
        relays.push(
            client
                .start(handlers, Polling::Every(POLL_INTERVAL))
                .await?,
        );
    }
    handler.wait_for(MAILS).await?;
    let new = Metric::millis("sharing: time with new relays", start.elapsed());

    // Commit between two polls, after the relays have become idle.
    sleep(POLL_INTERVAL * 3 / 2).await;
    writer.enqueue(TOPIC, MAILS..2 * MAILS).await?;
    let start = Instant::now();
    handler.wait_for(2 * MAILS).await?;
    Ok(vec![
        new,
        Metric::millis("sharing: time with running relays", start.elapsed()),
    ])
}

pub async fn slow_call(library: &dyn Library, url: &str) -> Result<Vec<Metric>, BoxError> {
    let slow = Handler::new(TOPIC, |_| sleep(Duration::from_secs(15)));
    let instant = Handler::new(TOPIC, |_| async {});
    let counted = instant.clone();
    let handlers = &[Handler::new(TOPIC, move |key| {
        let handler = if key == 0 { &slow } else { &instant };
        handler.clone().call(key)
    })];
    let client = library.connect(url).await?;
    client.reset(handlers).await?;
    client.enqueue(TOPIC, 0..100).await?;
    let _relay = client.start(handlers, Polling::Default).await?;
    counted.wait_for(99).await?;
    client.enqueue(TOPIC, 1..100).await?;
    let start = Instant::now();
    counted.wait_for(2 * 99).await?;
    Ok(vec![Metric::millis(
        "slow-call: time for the other keys' next events",
        start.elapsed(),
    )])
}

pub async fn compute(library: &dyn Library, url: &str) -> Result<Vec<Metric>, BoxError> {
    const CALLS: i32 = 200;
    let handlers @ [handler] = &[Handler::new(TOPIC, |_| async { burn_cpu() })];
    let client = library.connect(url).await?;
    client.reset(handlers).await?;
    client.enqueue(TOPIC, 0..CALLS).await?;
    let clock = CpuClock::start()?;
    let start = Instant::now();
    let _relay = client.start(handlers, Polling::Default).await?;
    handler.wait_for(CALLS).await?;
    Ok(vec![
        Metric::millis("compute: time", start.elapsed()),
        Metric::cores("compute: CPU usage", clock.busy_cores()?),
    ])
}

/// Computes for roughly 20 ms. The work is fixed, so a call that shares a core takes longer.
fn burn_cpu() {
    let mut state = black_box(1_u64);
    for _ in 0..10_000_000 {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
    }
    black_box(state);
}

pub async fn blocking(library: &dyn Library, url: &str) -> Result<Vec<Metric>, BoxError> {
    // Ten threads need this long for the blocking calls, so every timed event overlaps with them.
    const LOAD: Load = Load {
        rows_per_second: 50,
        duration: Duration::from_millis(1_500),
    };
    let mut probe = Probe::new();
    let blocker = Handler::new(TOPIC, |_| async {
        std::thread::sleep(Duration::from_millis(50))
    });
    let handlers = &[blocker, probe.handler.clone()];
    let client = library.connect(url).await?;
    client.reset(handlers).await?;
    let _relay = client.start(handlers, Polling::Default).await?;
    probe.measure(&client, LOAD.warm_up()).await?;
    let before = probe.measure(&client, LOAD).await?;
    client.enqueue(TOPIC, 0..300).await?;
    let during = probe.measure(&client, LOAD).await?;

    let mut metrics = Vec::from(probe::latencies("blocking", "before", &before));
    metrics.extend(probe::latencies("blocking", "during", &during));
    Ok(metrics)
}
