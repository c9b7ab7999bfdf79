//! A webhook receiver on loopback that records every request. It verifies no signatures.

use std::io::{self, BufReader, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Instant;

use serde_json::Value;

use crate::http::HttpMessage;
use crate::ports::free_address;
use crate::{Scratch, ServerOptions};

/// A signing secret.
pub const SECRET: &str = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";

/// One attempt to send an event.
#[derive(Clone, Debug)]
pub struct WebhookRequest {
    /// The header `webhook-id`.
    pub id: String,
    /// The payload, as it was sent.
    pub body: String,
    /// When it was read.
    pub arrived: Instant,
}

impl WebhookRequest {
    /// Parses the payload.
    ///
    /// # Panics
    /// If it is not JSON.
    #[must_use]
    pub fn payload(&self) -> Value {
        serde_json::from_str(&self.body).expect("a JSON payload")
    }
}

/// The receiver. Its address and its record stay the same across restarts.
#[derive(Debug)]
pub struct WebhookReceiver {
    address: SocketAddr,
    state: Arc<Mutex<State>>,
    accepting: Option<JoinHandle<()>>,
    // Holds the secret file.
    scratch: Scratch,
}

#[derive(Debug, Default)]
struct State {
    is_stopped: bool,
    location: Option<String>,
    connections: Vec<TcpStream>,
    requests: Vec<WebhookRequest>,
}

impl WebhookReceiver {
    /// Starts it.
    #[must_use]
    pub fn start() -> Self {
        let mut receiver =
            Self { address: free_address(), state: Arc::default(), accepting: None, scratch: Scratch::new() };
        let _secret = receiver.scratch.file("secret", SECRET);
        receiver.restart();
        receiver
    }

    /// Returns its URL.
    #[must_use]
    pub fn url(&self) -> String {
        format!("http://{}/", self.address)
    }

    /// Makes a storage node send its events here.
    #[must_use]
    pub fn configure(&self, options: ServerOptions) -> ServerOptions {
        options.set("webhook", "url", &format!("{:?}", self.url())).set(
            "webhook",
            "secret_file",
            &format!("{:?}", self.scratch.join("secret")),
        )
    }

    /// Makes it respond with a redirect to this URL, or with 204 again.
    pub fn set_redirect(&self, location: Option<String>) {
        lock(&self.state).location = location;
    }

    /// Returns all requests in the order of their arrival.
    #[must_use]
    pub fn requests(&self) -> Vec<WebhookRequest> {
        lock(&self.state).requests.clone()
    }

    /// Returns the number of requests.
    #[must_use]
    pub fn count(&self) -> usize {
        lock(&self.state).requests.len()
    }

    /// Closes its listener and its connections, also in the middle of a request.
    pub fn stop(&mut self) {
        let Some(accepting) = self.accepting.take() else {
            return;
        };
        lock(&self.state).is_stopped = true;
        // Wakes the thread.
        drop(TcpStream::connect(self.address));
        drop(accepting.join());
        for connection in lock(&self.state).connections.drain(..) {
            drop(connection.shutdown(Shutdown::Both));
        }
    }

    /// Stops it if necessary, and listens again.
    ///
    /// # Panics
    /// If its address is taken.
    pub fn restart(&mut self) {
        self.stop();
        let listener = TcpListener::bind(self.address).expect("the receiver's address");
        let state = Arc::clone(&self.state);
        lock(&state).is_stopped = false;
        self.accepting = Some(std::thread::spawn(move || {
            let streams = listener.incoming().flatten();
            for stream in streams.take_while(|_| !lock(&state).is_stopped) {
                lock(&state).connections.extend(stream.try_clone());
                let state = Arc::clone(&state);
                std::thread::spawn(move || drop(serve(&stream, &state)));
            }
        }));
    }
}

impl Drop for WebhookReceiver {
    fn drop(&mut self) {
        self.stop();
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

fn serve(mut stream: &TcpStream, state: &Mutex<State>) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    loop {
        let mut request = HttpMessage::read(&mut reader)?;
        let mut state = lock(state);
        state.requests.push(WebhookRequest {
            id: request.headers.remove("webhook-id").unwrap_or_default(),
            body: request.body,
            arrived: Instant::now(),
        });
        let head = match &state.location {
            Some(url) => format!("307 Temporary Redirect\r\nLocation: {url}\r\nContent-Length: 0"),
            None => "204 No Content".to_owned(),
        };
        drop(state);
        stream.write_all(format!("HTTP/1.1 {head}\r\n\r\n").as_bytes())?;
    }
}
