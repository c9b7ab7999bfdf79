//! Transcript tests for line protocols: `C: ` lines are the client's, `S: ` lines the server's. All other lines are for
//! the code that sets up the server. `BLESS=1` rewrites the server's lines.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream};
use tokio::time::timeout;

/// Simulated time after which a silent server is considered idle.
const IDLE_TIMEOUT: Duration = Duration::from_millis(100);
/// Buffer size of the in-memory connection.
const WIRE_BYTES: usize = 64 * 1024;

/// A client on simulated time.
pub struct Client<S = DuplexStream> {
    /// The client's connection.
    pub stream: S,
}

impl Client {
    /// Returns a client and the server's end of its connection.
    #[must_use]
    pub fn connect() -> (Self, DuplexStream) {
        let (stream, server) = tokio::io::duplex(WIRE_BYTES);
        (Self { stream }, server)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Client<S> {
    /// Sends bytes.
    pub async fn send(&mut self, bytes: &[u8]) {
        // The server may have closed the connection; its output can still be read.
        let _ = self.stream.write_all(bytes).await;
    }

    /// Reads until the server is idle. Also returns whether it closed the connection.
    pub async fn receive(&mut self) -> (String, bool) {
        let mut received = Vec::new();
        let is_closed = loop {
            match timeout(IDLE_TIMEOUT, self.stream.read_buf(&mut received)).await {
                Ok(Ok(0) | Err(_)) => break true,
                Ok(Ok(_)) => {}
                Err(_) => break false,
            }
        };
        (String::from_utf8_lossy(&received).into_owned(), is_closed)
    }

    /// Sends a line and returns the response.
    pub async fn ask(&mut self, line: &str) -> String {
        self.send(format!("{line}\r\n").as_bytes()).await;
        self.receive().await.0
    }

    /// Sends each line in turn and checks the prefix of its response.
    ///
    /// # Panics
    ///
    /// Panics if a response has another prefix.
    pub async fn expect(&mut self, dialogue: &[(&str, &str)]) {
        for (line, expected) in dialogue {
            let answer = self.ask(line).await;
            assert!(answer.starts_with(expected), "{line}: {answer}");
        }
    }
}

/// Replays every dialogue in a directory and compares the responses. `connect` starts the server for a dialogue.
///
/// # Panics
///
/// Panics on a mismatch.
pub async fn check(folder: &str, connect: impl Fn(&str) -> Client) {
    for (path, expected) in all(folder) {
        let actual = played(&expected, connect(&expected)).await;
        if std::env::var_os("BLESS").is_some() {
            std::fs::write(&path, &actual).expect("invariant: the folder is writable");
        } else {
            assert_eq!(actual, expected, "{}", path.display());
        }
    }
}

/// Pipelines all client lines, in chunks of various sizes, and checks that the responses are unchanged: clients need
/// not wait, and the network may split input anywhere.
///
/// # Panics
///
/// Panics on a mismatch.
pub async fn check_in_pieces(folder: &str, connect: impl Fn(&str) -> Client) {
    for (path, text) in all(folder) {
        let said = text.lines().filter(|line| line.starts_with("S:"));
        let expected: String = said.map(|line| format!("{line}\n")).collect();
        let lines = text.lines().filter_map(|line| line.strip_prefix("C: "));
        let input: String = lines.map(|line| format!("{line}\r\n")).collect();
        for length in [1, 7, 64, usize::MAX] {
            let mut client = connect(&text);
            for piece in input.as_bytes().chunks(length) {
                client.send(piece).await;
                tokio::task::yield_now().await;
            }
            let received = received(&mut client).await;
            assert_eq!(received, expected, "{} in pieces of {length}", path.display());
        }
    }
}

/// Replays a dialogue and returns the actual transcript. Consecutive client lines are pipelined.
async fn played(text: &str, mut client: Client) -> String {
    let (mut played, mut listens) = (String::new(), true);
    for line in text.lines() {
        if line.starts_with("S:") {
            if listens {
                played.push_str(&received(&mut client).await);
            }
            listens = false;
            continue;
        }
        if let Some(said) = line.strip_prefix("C: ") {
            client.send(format!("{said}\r\n").as_bytes()).await;
            listens = true;
        }
        // Writing to a string cannot fail.
        let _ = writeln!(played, "{line}");
    }
    if listens {
        played.push_str(&received(&mut client).await);
    }
    played
}

/// Reads the server's output and formats it as `S: ` lines.
async fn received(client: &mut Client) -> String {
    let (received, is_closed) = client.receive().await;
    let mut text = String::new();
    for line in received.lines().chain(is_closed.then_some("<closed>")) {
        // Writing to a string cannot fail.
        let _ = writeln!(text, "{}", format!("S: {line}").trim_end());
    }
    text
}

fn all(folder: &str) -> Vec<(PathBuf, String)> {
    let entries = std::fs::read_dir(Path::new(folder)).expect("invariant: there are dialogues");
    let mut paths: Vec<PathBuf> =
        entries.map(|entry| entry.expect("invariant: the folder is readable").path()).collect();
    paths.sort();
    assert!(!paths.is_empty(), "no dialogues in {folder}");
    let read = |path: PathBuf| {
        let text = std::fs::read_to_string(&path).expect("invariant: a dialogue is text");
        (path, text)
    };
    paths.into_iter().map(read).collect()
}
