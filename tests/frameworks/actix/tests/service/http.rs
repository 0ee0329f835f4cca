//! An HTTP client that can pause between the head and the body of a request.

use serde_json::Value as Json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::process::TIMEOUT;

/// A request whose head has been sent.
pub struct Request {
    stream: TcpStream,
    body: String,
}

impl Request {
    pub async fn get(address: &str, path: &str) -> Self {
        Self::begin(address, &format!("GET {path} HTTP/1.1"), String::new()).await
    }

    /// Returns when a worker has accepted the request and waits for its body.
    pub async fn post(address: &str, path: &str, request_id: &str, body: Json) -> Self {
        let body = body.to_string();
        let head = format!(
            "POST {path} HTTP/1.1\r\nx-request-id: {request_id}\r\nexpect: 100-continue\r\n\
             content-type: application/json\r\ncontent-length: {}",
            body.len()
        );
        let mut request = Self::begin(address, &head, body).await;
        let expected = b"HTTP/1.1 100 Continue\r\n\r\n";
        let mut interim = vec![0; expected.len()];
        let read = timeout(TIMEOUT, request.stream.read_exact(&mut interim)).await;
        read.unwrap().unwrap();
        assert_eq!(interim, expected);
        request
    }

    async fn begin(address: &str, head: &str, body: String) -> Self {
        let mut stream = TcpStream::connect(address).await.unwrap();
        let head = format!("{head}\r\nhost: {address}\r\nconnection: close\r\n\r\n");
        stream.write_all(head.as_bytes()).await.unwrap();
        Self { stream, body }
    }

    /// Sends the body, and asserts that the response has `status` and contains `text`.
    pub async fn expect(mut self, status: u16, text: &str) {
        self.stream.write_all(self.body.as_bytes()).await.unwrap();
        let mut response = String::new();
        let read = timeout(TIMEOUT, self.stream.read_to_string(&mut response)).await;
        read.unwrap().unwrap();
        assert!(
            response.starts_with(&format!("HTTP/1.1 {status} ")) && response.contains(text),
            "{response}"
        );
    }
}
