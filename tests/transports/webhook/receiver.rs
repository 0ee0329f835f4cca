//! Webhook receivers on loopback: an HTTP server, and a raw TCP server that simulates broken peers.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::Router;
use axum::body::to_bytes;
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Response};
use hare_seaorm::testing::deliveries::Arrived;
use hare_seaorm_tests::within;
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::{Mutex, mpsc};
use tokio::task::JoinHandle;

pub(super) const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// A request as it arrived.
#[derive(Debug, Clone)]
pub(super) struct Request {
    pub(super) method: String,
    /// The path, including the query string.
    pub(super) path: String,
    pub(super) event: Arrived,
}

/// An HTTP server that records the requests that it accepts, in order of arrival.
#[derive(Debug)]
pub(super) struct Receiver {
    pub(super) address: SocketAddr,
    arrived: Mutex<mpsc::UnboundedReceiver<Request>>,
    serving: JoinHandle<()>,
}

impl Drop for Receiver {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

impl Receiver {
    /// Starts a receiver that accepts every request.
    pub(super) async fn new() -> Self {
        Self::responding(|_| 204.into_reply()).await
    }

    pub(super) async fn responding<A: IntoReply>(
        respond: impl Fn(&Request) -> A + Clone + Send + Sync + 'static,
    ) -> Self {
        Self::at(SocketAddr::new(LOOPBACK, 0), respond).await
    }

    pub(super) async fn at<A: IntoReply>(
        address: SocketAddr,
        respond: impl Fn(&Request) -> A + Clone + Send + Sync + 'static,
    ) -> Self {
        let listener = TcpListener::bind(address).await.expect("a free port");
        let address = listener.local_addr().expect("an address");
        let (sender, arrived) = mpsc::unbounded_channel();
        let app = Router::new().fallback(move |request: axum::extract::Request| {
            let (sender, respond) = (sender.clone(), respond.clone());
            async move {
                let (parts, body) = request.into_parts();
                let body = to_bytes(body, usize::MAX).await.expect("a whole body");
                let request = Request {
                    method: parts.method.to_string(),
                    path: parts.uri.to_string(),
                    event: Arrived {
                        key: None,
                        headers: header_pairs(&parts.headers),
                        body: String::from_utf8(body.into()).expect("a body in UTF-8"),
                    },
                };
                let response = respond(&request).into_reply();
                if response.status().is_success() {
                    // Fails only when the test is over.
                    let _ = sender.send(request);
                }
                response
            }
        });
        let serving = tokio::spawn(async move {
            axum::serve(listener, app)
                .await
                .expect("the server should keep running");
        });
        Self {
            address,
            arrived: Mutex::new(arrived),
            serving,
        }
    }

    pub(super) fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    /// Waits for the next request that got a success status.
    pub(super) async fn next(&self) -> Request {
        within(self.arrived.lock().await.recv())
            .await
            .expect("the receiver should still be running")
    }

    /// Returns `true` if `next` has already returned every accepted request.
    pub(super) async fn is_empty(&self) -> bool {
        self.arrived.lock().await.try_recv().is_err()
    }
}

fn header_pairs(headers: &HeaderMap) -> Vec<(String, String)> {
    let text = |value: &[u8]| String::from_utf8(value.to_vec()).expect("a value in UTF-8");
    headers
        .iter()
        .map(|(name, value)| (name.to_string(), text(value.as_bytes())))
        .collect()
}

/// A response, given as a status, a status with a body, or a full `Response`.
pub(super) trait IntoReply {
    fn into_reply(self) -> Response;
}

impl IntoReply for Response {
    fn into_reply(self) -> Response {
        self
    }
}

impl IntoReply for u16 {
    fn into_reply(self) -> Response {
        (self, "").into_reply()
    }
}

impl<B: Into<String>> IntoReply for (u16, B) {
    fn into_reply(self) -> Response {
        let status = axum::http::StatusCode::from_u16(self.0).expect("a status");
        (status, self.1.into()).into_response()
    }
}

/// A TCP server that passes each connection to the test's handler.
#[derive(Debug)]
pub(super) struct Peer {
    pub(super) address: SocketAddr,
    connections: Arc<AtomicUsize>,
    serving: JoinHandle<()>,
}

impl Drop for Peer {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

impl Peer {
    pub(super) async fn new<Done: Future<Output = ()> + Send + 'static>(
        handle: impl Fn(TcpStream) -> Done + Send + 'static,
    ) -> Self {
        Self::at(SocketAddr::new(LOOPBACK, 0), handle).await
    }

    pub(super) async fn at<Done: Future<Output = ()> + Send + 'static>(
        address: SocketAddr,
        handle: impl Fn(TcpStream) -> Done + Send + 'static,
    ) -> Self {
        let listener = TcpListener::bind(address).await.expect("a free port");
        let address = listener.local_addr().expect("an address");
        let connections = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&connections);
        let serving = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                counter.fetch_add(1, Ordering::SeqCst);
                tokio::spawn(handle(stream));
            }
        });
        Self {
            address,
            connections,
            serving,
        }
    }

    /// Returns the number of accepted connections.
    pub(super) fn connections(&self) -> usize {
        self.connections.load(Ordering::SeqCst)
    }
}

/// Reads the head of a request.
pub(super) async fn read_head(stream: &mut TcpStream) {
    let mut read = Vec::new();
    while !read.ends_with(b"\r\n\r\n") {
        match stream.read_u8().await {
            Ok(byte) => read.push(byte),
            Err(_) => return,
        }
    }
}

/// A loopback port that refuses connections. It stays reserved until this value is dropped.
pub(super) struct ClosedPort {
    pub(super) address: SocketAddr,
    _socket: TcpSocket,
}

impl ClosedPort {
    pub(super) fn new() -> Self {
        let socket = TcpSocket::new_v4().expect("a socket");
        socket
            .bind(SocketAddr::new(LOOPBACK, 0))
            .expect("a free port");
        Self {
            address: socket.local_addr().expect("an address"),
            _socket: socket,
        }
    }
}
