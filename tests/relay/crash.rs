//! Relay processes that are killed.

use std::collections::HashMap;
use std::fs::{File, OpenOptions};
use std::io::{Read, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use hare_seaorm::outbox::Model;
use hare_seaorm::{CallableDelivery, OutboxRelay};
use hare_seaorm_tests::bench::{UNPUBLISHED, write};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Backend, TestDb, numbers, on_backends};
use sea_orm::{ConnectOptions, Database};

const EVENTS_PER_KILL: usize = 900;
/// In the middle of a batch, and far above the 200 events that a process holds and may duplicate.
const DELIVERIES_BEFORE_KILL: usize = 650;
const KEYS: usize = 100;
const KILLS: usize = 3;
const EVENTS: usize = KILLS * EVENTS_PER_KILL;
/// The topic of the events that crash the relay process.
const POISON: &str = "shop.deadly";
const URL: &str = "HARE_TEST_RELAY_URL";
const LOG: &str = "HARE_TEST_RELAY_LOG";

/// The child process. It runs a relay until stdin is closed, and appends each delivery to a file.
#[test]
#[ignore = "the tests below run it as a child process"]
fn relay_process() {
    let (Ok(url), Ok(log)) = (std::env::var(URL), std::env::var(LOG)) else {
        return;
    };
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .unwrap();
    runtime.block_on(async {
        let mut options = ConnectOptions::new(url);
        options.max_connections(4).sqlx_logging(false);
        let db = Database::connect(options).await.unwrap();
        let log = Arc::new(OpenOptions::new().append(true).open(log).unwrap());
        let delivery = CallableDelivery::new(move |event: Model| {
            let log = Arc::clone(&log);
            async move {
                if event.topic == POISON {
                    std::process::abort();
                }
                // Sleep before and after the write, so that most kills happen in mid-delivery.
                tokio::time::sleep(Duration::from_millis(1)).await;
                // A single write appends the line atomically, so the file has the order of the
                // writes across all processes.
                let key = event.ordering_key.unwrap();
                let line = format!("{} {key} {}\n", event.sequence, std::process::id());
                (&*log).write_all(line.as_bytes())?;
                tokio::time::sleep(Duration::from_millis(1)).await;
                Ok::<_, std::io::Error>(())
            }
        });
        let relay = OutboxRelay::new(db, delivery)
            .lease(Duration::from_secs(1))
            .delivery_timeout(Duration::from_millis(500))
            .poll_interval(Duration::from_millis(50));
        let stdin_closed = async {
            drop(
                tokio::task::spawn_blocking(|| std::io::stdin().read_to_end(&mut Vec::new())).await,
            );
        };
        relay.run_until(stdin_closed).await.unwrap();
    });
    std::process::exit(0);
}

fn start(t: &TestDb, log: &Path) -> Child {
    Command::new(std::env::current_exe().unwrap())
        .args([
            "crash::relay_process",
            "--exact",
            "--ignored",
            "--nocapture",
        ])
        .env(URL, &t.url)
        .env(LOG, log)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()
        .unwrap()
}

async fn write_events(t: &TestDb) {
    let id = match t.backend {
        Backend::Postgres => "gen_random_uuid()",
        _ => "UNHEX(REPLACE(UUID(), '-', ''))",
    };
    t.execute(&format!(
        "INSERT INTO hare_outbox (id, topic, payload, headers, ordering_key)
         SELECT {id}, 'shop.order', '{{}}', '{{}}', CONCAT('key-', (n - 1) % {KEYS}) FROM {} \
         ORDER BY n",
        numbers(EVENTS_PER_KILL),
    ))
    .await;
}

/// Splits a line of the log into the event's sequence, its key, and the id of the relay process.
fn parse_delivery(line: &str) -> (i64, &str, u32) {
    let (sequence, rest) = line.split_once(' ').unwrap();
    let (key, process) = rest.split_once(' ').unwrap();
    (sequence.parse().unwrap(), key, process.parse().unwrap())
}

#[on_backends(postgres, mysql, matrix(mariadb))]
async fn nothing_is_lost_or_out_of_order_when_a_relay_is_killed_repeatedly(t: TestDb) {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("deliveries");
    let mut log = OpenOptions::new()
        .create(true)
        .append(true)
        .read(true)
        .open(&path)
        .unwrap();
    let mut text = String::new();

    let mut processes = [start(&t, &path), start(&t, &path)];
    let started_at = Instant::now();
    for _ in 0..KILLS {
        write_events(&t).await;
        let mut recent = String::new();
        eventually(async || {
            log.read_to_string(&mut recent).unwrap();
            recent.lines().count() >= DELIVERIES_BEFORE_KILL
        })
        .await;
        // Kill the process of the last complete line, because the other may hold no event.
        let (_, _, busy) = parse_delivery(recent.rsplit('\n').nth(1).unwrap());
        let victim = processes.iter_mut().find(|it| it.id() == busy).unwrap();
        victim.kill().unwrap();
        victim.wait().unwrap();
        *victim = start(&t, &path);
        eventually(async || t.count(UNPUBLISHED).await == 0).await;
        log.read_to_string(&mut recent).unwrap();
        text.push_str(&recent);
    }
    for process in &mut processes {
        drop(process.stdin.take());
        assert!(process.wait().unwrap().success());
    }
    log.read_to_string(&mut text).unwrap();

    let expected: HashMap<i64, String> = t
        .outbox()
        .await
        .into_iter()
        .map(|row| (row.sequence, row.ordering_key.unwrap()))
        .collect();
    let mut first_deliveries: HashMap<i64, usize> = HashMap::new();
    let mut last_of_key: HashMap<&str, i64> = HashMap::new();
    for (position, line) in text.lines().enumerate() {
        let (sequence, key, _) = parse_delivery(line);
        assert_eq!(
            expected.get(&sequence).map(String::as_str),
            Some(key),
            "delivered but never written: {line}"
        );
        if first_deliveries.contains_key(&sequence) {
            continue;
        }
        first_deliveries.insert(sequence, position);
        let last = last_of_key.insert(key, sequence);
        assert!(
            last.is_none_or(|last| last < sequence),
            "{key}: {sequence} was delivered after {last:?}"
        );
    }
    assert_eq!(first_deliveries.len(), EVENTS, "every event was delivered");
    let duplicates = text.lines().count() - EVENTS;
    // A process holds up to two batches of 100: one in flight, and one that is being settled.
    assert!(
        duplicates <= KILLS * 2 * 100,
        "{duplicates} duplicates exceed the events that the killed processes held"
    );
    println!(
        "{KILLS} kills, {duplicates} duplicates, {:?}",
        started_at.elapsed()
    );
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn only_the_event_that_crashes_the_process_becomes_a_dead_letter(t: TestDb) {
    for number in 0..10 {
        let topic = if number == 4 { POISON } else { "shop.order" };
        write(&t, topic, Some(&format!("key-{number}"))).await;
    }
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("deliveries");
    File::create(&path).unwrap();
    let started_at = Instant::now();
    let mut process = start(&t, &path);
    let mut crashes = 0;
    while t
        .count("hare_outbox WHERE published_at IS NULL AND dead_lettered_at IS NULL")
        .await
        > 0
    {
        assert!(
            started_at.elapsed() < Duration::from_secs(120),
            "{crashes} crashes"
        );
        if process.try_wait().unwrap().is_some() {
            process = start(&t, &path);
            crashes += 1;
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    drop(process.stdin.take());
    assert!(process.wait().unwrap().success());
    let dead = t
        .outbox()
        .await
        .into_iter()
        .filter(|row| row.dead_lettered_at.is_some());
    assert_eq!(
        dead.map(|row| row.topic).collect::<Vec<_>>(),
        [POISON],
        "after {crashes} crashes"
    );
}
