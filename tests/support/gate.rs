//! A gate between a client and its database. Responses pass only while it is open.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::Poll;

use sea_orm::DatabaseConnection;
use sea_orm::sqlx::SqliteConnection;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use crate::{Backend, TestDb};

/// Controls whether responses reach the client. A new gate is open.
#[derive(Debug, Clone)]
pub struct Gate {
    open: Arc<watch::Sender<bool>>,
    /// The number of write statements that have completed on the gated pool.
    writes: Arc<AtomicUsize>,
    round_trips: Arc<AtomicUsize>,
}

impl Gate {
    /// Starts a proxy for `server` on its own thread. Returns its address and its gate.
    pub fn before(server: SocketAddr) -> (SocketAddr, Self) {
        let gate = Self::unused();
        let (open, round_trips) = (gate.open.subscribe(), Arc::clone(&gate.round_trips));
        let (sender, receiver) = std::sync::mpsc::channel();
        std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .expect("a runtime");
            runtime.block_on(async move {
                let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
                sender
                    .send(listener.local_addr().expect("an address"))
                    .expect("the caller waits for the address");
                while let Ok((client, _)) = listener.accept().await {
                    tokio::spawn(pass(client, server, open.clone(), Arc::clone(&round_trips)));
                }
            });
        });
        (receiver.recv().expect("the proxy has started"), gate)
    }

    /// Returns a gate without a proxy.
    pub fn unused() -> Self {
        Self {
            open: Arc::new(watch::Sender::new(true)),
            writes: Arc::default(),
            round_trips: Arc::default(),
        }
    }

    /// Returns how many requests the server has answered through the proxy since the last call.
    pub fn take_round_trips(&self) -> usize {
        self.round_trips.swap(0, Ordering::SeqCst)
    }

    /// Counts the write statements on this pool, for [`Cut::AfterWrite`].
    pub fn count_writes(&self, db: &mut DatabaseConnection) {
        let writes = Arc::clone(&self.writes);
        db.set_metric_callback(move |info| {
            // On SQLite, a savepoint and a read can precede the write in the same call.
            let parts = info.statement.sql.split(';');
            let mut verbs = parts.filter_map(|part| part.split_whitespace().next());
            if verbs.any(|verb| ["INSERT", "UPDATE", "DELETE"].contains(&verb)) {
                writes.fetch_add(1, Ordering::SeqCst);
            }
        });
    }

    /// Makes this connection's statements complete only while the gate is open.
    pub async fn before_sqlite(
        &self,
        connection: &mut SqliteConnection,
    ) -> Result<(), sea_orm::sqlx::Error> {
        let open = self.open.subscribe();
        // SQLite calls the handler on the connection's thread, at least once per statement.
        connection
            .lock_handle()
            .await?
            .set_progress_handler(1, move || {
                while !*open.borrow() {
                    std::thread::yield_now();
                }
                true
            });
        Ok(())
    }

    pub fn open(&self) {
        self.open.send_replace(true);
    }

    pub fn close(&self) {
        self.open.send_replace(false);
    }
}

async fn pass(
    client: TcpStream,
    server: SocketAddr,
    mut open: watch::Receiver<bool>,
    round_trips: Arc<AtomicUsize>,
) {
    let Ok(server) = TcpStream::connect(server).await else {
        return;
    };
    let _ = (client.set_nodelay(true), server.set_nodelay(true));
    let (mut from_client, mut to_client) = client.into_split();
    let (mut from_server, mut to_server) = server.into_split();
    let has_request = Arc::new(AtomicBool::new(false));
    let has_sent = Arc::clone(&has_request);
    tokio::spawn(async move {
        let mut request = vec![0; 64 * 1024];
        while let Ok(length @ 1..) = from_client.read(&mut request).await {
            has_sent.store(true, Ordering::SeqCst);
            if to_server.write_all(&request[..length]).await.is_err() {
                break;
            }
        }
        let _ = to_server.shutdown().await;
    });
    let mut response = vec![0; 64 * 1024];
    while let Ok(length @ 1..) = from_server.read(&mut response).await {
        if has_request.swap(false, Ordering::SeqCst) {
            round_trips.fetch_add(1, Ordering::SeqCst);
        }
        if open.wait_for(|open| *open).await.is_err()
            || to_client.write_all(&response[..length]).await.is_err()
        {
            break;
        }
    }
}

/// The await point at which a future is cancelled.
#[derive(Debug, Clone, Copy)]
pub enum Cut {
    /// When it has been pending this many times before. A statement can be pending more than once,
    /// so the number does not identify a place in the code.
    AfterAwaits(usize),
    /// At the first await point after a write statement has completed.
    AfterWrite,
}

impl From<usize> for Cut {
    fn from(awaits: usize) -> Self {
        Self::AfterAwaits(awaits)
    }
}

/// Polls `work` and cancels it at `cut`. Returns `None` if it was cancelled.
///
/// The gate is closed during each poll, so every round trip is an await point, however fast the
/// server is.
pub async fn drop_after<T>(
    gate: &Gate,
    cut: impl Into<Cut>,
    work: impl Future<Output = T>,
) -> Option<T> {
    let cut = cut.into();
    let written_before = gate.writes.load(Ordering::SeqCst);
    let mut work = pin!(work);
    let mut awaits = 0;
    let outcome = poll_fn(|context| {
        gate.close();
        let polled = work.as_mut().poll(context);
        gate.open();
        if let Poll::Ready(value) = polled {
            return Poll::Ready(Some(value));
        }
        let is_there = match cut {
            Cut::AfterAwaits(before) => awaits == before,
            Cut::AfterWrite => gate.writes.load(Ordering::SeqCst) > written_before,
        };
        awaits += 1;
        if is_there {
            Poll::Ready(None)
        } else {
            Poll::Pending
        }
    });
    outcome.await
}

/// Slows SQLite's writes down, so that their futures are pending. SQLite has no socket on which a
/// response could be delayed.
pub async fn slow_down(t: &TestDb, writes: &[(&str, &str)]) {
    if t.backend != Backend::Sqlite {
        return;
    }
    for (table, operation) in writes {
        t.execute(&format!(
            "CREATE TRIGGER IF NOT EXISTS slow_{table}_{operation} AFTER {operation} ON {table} \
             BEGIN SELECT COUNT(*) FROM (WITH RECURSIVE n(i) AS \
             (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 100000) SELECT i FROM n); END"
        ))
        .await;
    }
}
