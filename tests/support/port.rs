//! Ports for private servers.

use std::net::TcpListener;

/// Returns an unused port below the ephemeral range, so that no outgoing connection can take it
/// while its server restarts.
pub fn free_port() -> u16 {
    let first_outgoing = std::fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range")
        .ok()
        .and_then(|range| range.split_whitespace().next()?.parse().ok())
        .unwrap_or(32_768)
        .max(20_000);
    loop {
        let port = rand::random_range(10_000..first_outgoing);
        if TcpListener::bind(("127.0.0.1", port)).is_ok() {
            return port;
        }
    }
}
