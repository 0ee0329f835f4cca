//! A TCP proxy whose connections can go silent: they stay open and drop all traffic.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use sea_orm::DatabaseConnection;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use crate::{TestDb, within};

/// Controls the proxy in front of one pool.
#[derive(Debug, Default)]
pub struct Silence {
    /// The text that silences the next connection to send it.
    trigger: Mutex<Option<String>>,
    /// The number of connections accepted so far.
    accepted: AtomicUsize,
    /// Connections with a lower number are silent.
    silent_below: AtomicUsize,
    /// The number of connections that have dropped a request.
    silenced: watch::Sender<usize>,
    /// The number of those that the client has closed since.
    closed: watch::Sender<usize>,
}

impl Silence {
    /// Returns a pool that reaches the test's database through a new proxy.
    pub async fn pool(t: &TestDb, connections: u32) -> (DatabaseConnection, Arc<Self>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("an address");
        let (server, silence) = (t.server_address(), Arc::new(Self::default()));
        let proxy = Arc::clone(&silence);
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let number = proxy.accepted.fetch_add(1, Ordering::SeqCst);
                if let Ok(server) = TcpStream::connect(server).await {
                    tokio::spawn(Arc::clone(&proxy).forward(number, client, server));
                }
            }
        });
        (t.pool_through(address, connections).await, silence)
    }

    /// Silences the next connection that sends `text`. A prepared statement sends its text once per
    /// connection.
    pub fn at(&self, text: &str) {
        *self.trigger.lock().unwrap() = Some(text.to_owned());
    }

    /// Silences every open connection. New connections work.
    pub fn all(&self) {
        let accepted = self.accepted.load(Ordering::SeqCst);
        self.silent_below.store(accepted, Ordering::SeqCst);
    }

    /// Waits until a connection has dropped a request.
    pub async fn until_silenced(&self) {
        let mut silenced = self.silenced.subscribe();
        within(silenced.wait_for(|count| *count > 0)).await.unwrap();
    }

    /// Waits until the client has closed `connections` silent connections.
    pub async fn until_closed(&self, connections: usize) {
        let mut closed = self.closed.subscribe();
        within(closed.wait_for(|count| *count >= connections))
            .await
            .unwrap();
    }

    fn is_triggered_by(&self, request: &[u8]) -> bool {
        let request = String::from_utf8_lossy(request);
        let mut trigger = self.trigger.lock().unwrap();
        trigger
            .take_if(|text| request.contains(text.as_str()))
            .is_some()
    }

    async fn forward(self: Arc<Self>, number: usize, client: TcpStream, server: TcpStream) {
        let _ = (client.set_nodelay(true), server.set_nodelay(true));
        let (mut from_client, mut to_client) = client.into_split();
        let (mut from_server, mut to_server) = server.into_split();
        let answers = async {
            let _ = tokio::io::copy(&mut from_server, &mut to_client).await;
        };
        let until_silent = async {
            let mut request = vec![0; 256 * 1024];
            while let Ok(length @ 1..) = from_client.read(&mut request).await {
                let request = &request[..length];
                if number < self.silent_below.load(Ordering::SeqCst)
                    || self.is_triggered_by(request)
                {
                    return true;
                }
                if to_server.write_all(request).await.is_err() {
                    break;
                }
            }
            false
        };
        let is_silent = tokio::select! {
            () = answers => false,
            is_silent = until_silent => is_silent,
        };
        if is_silent {
            // Answers stop too, or the client would see the server end an idle transaction.
            self.silenced.send_modify(|count| *count += 1);
            let _ = tokio::io::copy(&mut from_client, &mut tokio::io::sink()).await;
            self.closed.send_modify(|count| *count += 1);
        }
    }
}
