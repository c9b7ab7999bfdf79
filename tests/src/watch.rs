//! An HTTP client for a server's monitoring endpoints.
//!
//! It writes the request itself because its callers block, and the workspace builds only asynchronous HTTP clients.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};

use crate::{Server, wait};

/// An HTTP response.
#[derive(Clone, Debug)]
pub struct HttpResponse {
    /// The status code.
    pub status: u16,
    /// The body.
    pub body: String,
}

/// Requests a path from a server's metrics listener.
///
/// # Panics
/// If it does not respond.
#[must_use]
pub fn get(server: &Server, path: &str) -> HttpResponse {
    get_from(address(server), path).expect("a response")
}

/// Requests a path from an address.
///
/// # Errors
/// Fails if the connection does, or the response is not HTTP.
pub fn get_from(address: SocketAddr, path: &str) -> io::Result<HttpResponse> {
    let mut stream = TcpStream::connect_timeout(&address, wait::LIMIT)?;
    stream.set_read_timeout(Some(wait::LIMIT))?;
    let request = format!("GET {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes())?;
    let mut text = String::new();
    stream.read_to_string(&mut text)?;
    let response = text.split_once("\r\n\r\n").and_then(|(head, body)| {
        Some(HttpResponse { status: head.split(' ').nth(1)?.parse().ok()?, body: body.to_owned() })
    });
    response.ok_or_else(|| io::Error::other(text))
}

/// Returns the value of a metric without labels, or `None` if the server has no such metric.
///
/// # Panics
/// If the server does not respond.
#[must_use]
pub fn metric(server: &Server, name: &str) -> Option<f64> {
    let metrics = get(server, "/metrics").body;
    let mut values = metrics.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    values.next()?.parse().ok()
}

/// Returns the metrics address that the server printed.
///
/// # Panics
/// If it printed none.
#[must_use]
pub fn address(server: &Server) -> SocketAddr {
    wait::until("the metrics address", || {
        let output = server.output();
        let mut lines = output.lines();
        let shown = lines.find_map(|line| line.strip_prefix("metrics: http://")?.strip_suffix("/metrics"));
        shown?.parse().ok()
    })
}
