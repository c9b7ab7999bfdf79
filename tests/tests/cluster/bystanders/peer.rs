//! Servers and clients that stop responding.

use std::io::{self, BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use cluster_tests::ports::free_address;
use cluster_tests::server::PASSWORD;
use cluster_tests::wait;
use socket2::{Domain, Socket, Type};

/// A server that keeps its connections open, and neither reads nor writes. Its threads end with the test's process.
pub struct HungServer {
    pub address: SocketAddr,
    stalled: Arc<Mutex<Vec<TcpStream>>>,
}

impl HungServer {
    pub fn start() -> Self {
        Self::after(|_| Ok(()))
    }

    /// Starts one that serves each connection until `serve` returns. An error closes the connection.
    pub fn after(serve: impl Fn(&TcpStream) -> io::Result<()> + Clone + Send + 'static) -> Self {
        let (address, stalled) = (free_address(), Arc::<Mutex<Vec<TcpStream>>>::default());
        let (listener, kept) = (TcpListener::bind(address).expect("bound"), Arc::clone(&stalled));
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let (serve, kept) = (serve.clone(), Arc::clone(&kept));
                std::thread::spawn(move || {
                    if serve(&stream).is_ok() {
                        kept.lock().expect("not poisoned").push(stream);
                    }
                });
            }
        });
        Self { address, stalled }
    }

    /// Returns its URL as a TOML string.
    pub fn url(&self, scheme: &str) -> String {
        format!("\"{scheme}://{}\"", self.address)
    }

    /// Returns the number of connections that it has stalled.
    pub fn stalled(&self) -> usize {
        self.stalled.lock().expect("not poisoned").len()
    }

    pub fn await_stalled(&self, count: usize) {
        wait::until("connections to the hung server", || (self.stalled() >= count).then_some(()));
    }
}

/// Connects with buffers so small that the kernel absorbs little of what the client does not read.
pub fn connect_narrowly(address: SocketAddr) -> io::Result<TcpStream> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.set_recv_buffer_size(4096)?;
    // The sender's buffer grows with the segment size.
    socket.set_tcp_mss(1024)?;
    socket.connect(&address.into())?;
    socket.set_tcp_nodelay(true)?;
    socket.set_read_timeout(Some(wait::LIMIT))?;
    socket.set_write_timeout(Some(wait::LIMIT))?;
    Ok(socket.into())
}

/// A plaintext client of any line protocol, which reads only when it is told to.
pub struct Client(BufReader<TcpStream>);

impl Client {
    /// Connects and reads the greeting.
    pub fn connect(address: SocketAddr) -> Self {
        let mut client = Self(BufReader::new(connect_narrowly(address).expect("connected")));
        client.line();
        client
    }

    /// Logs in to IMAP, and selects INBOX.
    pub fn imap(address: SocketAddr, user: &str) -> Self {
        let mut client = Self::connect(address);
        client.ask(&format!("a LOGIN {user} \"{PASSWORD}\""), "a OK");
        client.ask("a SELECT INBOX", "a OK");
        client
    }

    /// Connects to LMTP, and starts a message.
    pub fn lmtp(address: SocketAddr, recipient: &str) -> Self {
        let mut client = Self::connect(address);
        client.ask("LHLO tests", "250 ");
        client.ask("MAIL FROM:<ada@example.net>", "250");
        client.ask(&format!("RCPT TO:<{recipient}>"), "250");
        client.ask("DATA", "354");
        client
    }

    pub fn write(&mut self, bytes: &[u8]) {
        self.0.get_mut().write_all(bytes).expect("written");
    }

    pub fn send(&mut self, command: &str) {
        self.write(format!("{command}\r\n").as_bytes());
    }

    pub fn ask(&mut self, command: &str, response: &str) {
        self.send(command);
        self.expect(response);
    }

    /// Skips untagged responses and continued replies. The next line must start with this text.
    pub fn expect(&mut self, start: &str) {
        let mut line = self.line();
        while line.starts_with("* ") || line.starts_with("250-") {
            line = self.line();
        }
        assert!(line.starts_with(start), "expected {start:?}, but got {line:?}");
    }

    /// Skips other untagged responses. The server must then end the session with this response code.
    pub fn expect_bye(&mut self, code: &str) {
        let mut line = self.line();
        while line.starts_with("* ") && !line.starts_with("* BYE") {
            line = self.line();
        }
        assert!(line.starts_with(&format!("* BYE {code}")), "{line:?}");
    }

    /// The login must fail temporarily. On a busy machine, an admission queue may shed it before the limit on requests is reached.
    pub fn expect_refused_login(&mut self) {
        let line = self.line();
        let refusals = ["a NO [UNAVAILABLE]", "* BYE [UNAVAILABLE]"];
        assert!(refusals.iter().any(|refusal| line.starts_with(refusal)), "{line:?}");
    }

    /// Returns whether the server has sent something.
    pub fn has_response(&self) -> bool {
        let stream = self.0.get_ref();
        stream.set_nonblocking(true).expect("set");
        let peeked = stream.peek(&mut [0]);
        stream.set_nonblocking(false).expect("set");
        peeked.is_ok()
    }

    fn line(&mut self) -> String {
        let mut line = String::new();
        self.0.read_line(&mut line).expect("a response");
        line
    }
}
