//! An in-memory LMTP role and a test client.

use std::sync::Arc;
use std::time::Duration;

use listener::Peer;
use lmtp::{Lmtp, LmtpOptions, LmtpParts};
use mailstore::time::Timestamp;
use testkit::FixedEnvironment;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::fake::Fake;

/// Simulated time after which a silent server is assumed to be waiting.
const QUIET: Duration = Duration::from_millis(100);

pub fn options() -> LmtpOptions {
    LmtpOptions { host_name: "mail.example.org".into(), ..LmtpOptions::default() }
}

pub fn role(options: LmtpOptions, fake: &Fake) -> Lmtp {
    Lmtp::new(options, parts(fake))
}

pub fn parts(fake: &Fake) -> LmtpParts {
    LmtpParts {
        delivery: Arc::new(fake.clone()),
        environment: Arc::new(FixedEnvironment::at(Timestamp(1_700_000_000_000))),
        starttls: None,
        meter: opentelemetry::global::meter("lmtp"),
    }
}

pub fn peer() -> Peer {
    Peer::Network([192, 0, 2, 1].into())
}

/// A client whose server runs in a task that it owns.
pub struct Client {
    pub stream: DuplexStream,
    pub served: JoinSet<()>,
}

impl Client {
    pub fn connect(role: &Lmtp) -> Self {
        let (stream, server) = tokio::io::duplex(1024 * 1024);
        let role = role.clone();
        let mut served = JoinSet::new();
        served.spawn(async move {
            // The client sees a rejection as a reply.
            let _ = role.serve(server, peer()).await;
        });
        Self { stream, served }
    }

    pub async fn send(&mut self, bytes: &[u8]) {
        // Writes fail once the server has closed the connection, but its replies can still be read.
        let _ = self.stream.write_all(bytes).await;
    }

    /// Returns the server's output until it waits, and whether it has closed the connection.
    pub async fn receive(&mut self) -> (String, bool) {
        let mut received = Vec::new();
        loop {
            let mut buffer = [0; 4096];
            match timeout(QUIET, self.stream.read(&mut buffer)).await {
                Ok(Ok(0) | Err(_)) => return (text(received), true),
                Ok(Ok(length)) => received.extend_from_slice(&buffer[..length]),
                Err(_) => return (text(received), false),
            }
        }
    }

    /// Sends a line and returns the reply.
    pub async fn request(&mut self, line: &str) -> String {
        self.send(format!("{line}\r\n").as_bytes()).await;
        self.receive().await.0
    }

    /// Sends lines and checks their reply codes.
    pub async fn expect(&mut self, dialogue: &[(&str, &str)]) {
        for (line, expected) in dialogue {
            let reply = self.request(line).await;
            let last = reply.lines().last().unwrap_or_default();
            assert!(last.starts_with(expected), "{line}: {reply}");
        }
    }

    /// Disconnects and waits until the server has noticed.
    pub async fn disconnect(mut self) {
        drop(self.stream);
        while self.served.join_next().await.is_some() {}
    }
}

fn text(bytes: Vec<u8>) -> String {
    String::from_utf8(bytes).expect("replies are ASCII")
}
