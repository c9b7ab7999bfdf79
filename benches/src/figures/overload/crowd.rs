//! Clients that check their mail, as tasks: an overload needs more of them than a process has threads.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use cluster_tests::Access;
use cluster_tests::certificates::Certificates;
use rustix::io::Errno;
use rustls::client::Resumption;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpSocket;
use tokio::task::JoinSet;
use tokio::time::{sleep, sleep_until, timeout_at};
use tokio_rustls::TlsConnector;

use super::Transport;
use crate::comparison::variant::account;
use crate::figures::checks::client::{TIMED_OUT, TIMEOUT, failure, literal_size, refusal};
use crate::figures::checks::{self, ACCOUNTS};

/// The failure of a client for which this process has no file or port left.
pub(super) const NO_SOCKET: &str = "the generator has no socket";
/// The failure of a client that gave up long after its TCP handshake, without a greeting, a refusal or a close.
pub(super) const STRANDED: &str = "connected to nothing";
/// A connection waits at most ten seconds for its turn, and five more for the CPU.
const SILENCE_MAX: Duration = Duration::from_secs(20);

/// Each account has the same few, so that a login costs the same in an overload as when the capacity is measured. One from a new address
/// costs more, because it changes the account's history.
const ADDRESSES: usize = ACCOUNTS * 10;
const ATTEMPTS: u8 = 3;
/// The range of a client's pause before it retries, in seconds.
const RETRY_PAUSE: std::ops::Range<f64> = 1.0..3.0;
/// The numbers of clients with which the capacity is measured, until more gain nothing.
const CAPACITY_CLIENTS: [usize; 7] = [16, 32, 64, 128, 256, 512, 1024];
/// A smaller gain from twice as many clients counts as none.
const GAIN_MIN: f64 = 1.05;
/// One step without a gain may be noise.
const FLAT_STEPS: usize = 2;

/// One client's attempts to check its mail, until one succeeds. The end of the benchmark may leave none.
pub(super) struct Visit {
    pub(super) arrival: Instant,
    /// How long after its arrival the generator started it.
    pub(super) lateness: Duration,
    pub(super) attempts: Vec<Attempt>,
}

pub(super) struct Attempt {
    pub(super) ended: Instant,
    pub(super) duration: Duration,
    pub(super) outcome: Result<(), String>,
}

/// The clients of one listener.
#[derive(Clone)]
pub(super) struct Crowd {
    address: SocketAddr,
    tls: Option<TlsConnector>,
    password: Arc<str>,
}

impl Crowd {
    pub(super) fn new(access: &Access, transport: Transport) -> Self {
        let (address, tls) = match transport {
            Transport::Plain => (access.imap, None),
            Transport::Tls => {
                // Each client is another device.
                let mut config = Arc::unwrap_or_clone(access.certificates.client());
                config.resumption = Resumption::disabled();
                (access.imaps, Some(Arc::new(config).into()))
            }
        };
        Self { address, tls, password: access.password.as_str().into() }
    }

    /// Returns the number of clients without pauses beyond which more gain nothing.
    pub(super) async fn saturating_clients(&self, step: Duration) -> Result<usize, String> {
        let served = Arc::new(AtomicUsize::new(0));
        let mut running = JoinSet::new();
        let mut best = (0.0, 0);
        let mut flat_steps = 0;
        for clients in CAPACITY_CLIENTS {
            for number in running.len()..clients {
                running.spawn(self.clone().check_without_pause(number, Arc::clone(&served)));
            }
            // The new clients first spread out among the others.
            sleep(step / 4).await;
            served.store(0, Ordering::Relaxed);
            sleep(step).await;
            let rate = served.load(Ordering::Relaxed) as f64 / step.as_secs_f64();
            if rate == 0.0 && best.1 == 0 {
                return Err("no check succeeded; raise --millicores".to_owned());
            }
            flat_steps = if rate >= best.0 * GAIN_MIN { 0 } else { flat_steps + 1 };
            if rate > best.0 {
                best = (rate, clients);
            }
            if flat_steps == FLAT_STEPS {
                return Ok(best.1);
            }
        }
        Err("more clients kept gaining; lower --millicores".to_owned())
    }

    /// Starts so many clients without pauses, and returns their checks per second between two times.
    pub(super) async fn rate(&self, clients: usize, from: Instant, to: Instant) -> f64 {
        let served = Arc::new(AtomicUsize::new(0));
        let mut running = JoinSet::new();
        for number in 0..clients {
            running.spawn(self.clone().check_without_pause(number, Arc::clone(&served)));
        }
        sleep_until(from.into()).await;
        served.store(0, Ordering::Relaxed);
        sleep_until(to.into()).await;
        served.load(Ordering::Relaxed) as f64 / (to - from).as_secs_f64()
    }

    /// Starts a client at each of these times, however many are still waiting. All give up at `end`.
    pub(super) async fn arrive(&self, times: &[Instant], end: Instant) -> Vec<Visit> {
        let mut visits = JoinSet::new();
        for (number, &arrival) in times.iter().enumerate() {
            sleep_until(arrival.into()).await;
            visits.spawn(self.clone().visit(number, arrival, end));
        }
        visits.join_all().await
    }

    async fn check_without_pause(self, number: usize, served: Arc<AtomicUsize>) {
        loop {
            if self.check(number, Instant::now() + TIMEOUT).await.is_ok() {
                served.fetch_add(1, Ordering::Relaxed);
            }
        }
    }

    async fn visit(self, number: usize, arrival: Instant, end: Instant) -> Visit {
        let lateness = arrival.elapsed();
        let mut attempts = Vec::new();
        for _ in 0..ATTEMPTS {
            let began = Instant::now();
            let deadline = end.min(began + TIMEOUT);
            let outcome = Box::pin(self.check(number, deadline)).await;
            if deadline == end && outcome.as_ref().is_err_and(|failure| failure == TIMED_OUT) {
                break;
            }
            let is_served = outcome.is_ok();
            attempts.push(Attempt { ended: Instant::now(), duration: began.elapsed(), outcome });
            if is_served {
                break;
            }
            sleep(Duration::from_secs_f64(rand::random_range(RETRY_PAUSE))).await;
        }
        Visit { arrival, lateness, attempts }
    }

    async fn check(&self, number: usize, deadline: Instant) -> Result<(), String> {
        let mut silent_since = None;
        let checking = async {
            let socket = self.socket(number).map_err(connect_failure)?;
            let stream = socket.connect(self.address).await.map_err(connect_failure)?;
            silent_since = Some(Instant::now());
            let Some(tls) = &self.tls else {
                stream.readable().await.map_err(failure)?;
                silent_since = None;
                return self.converse(stream, number).await;
            };
            let secured = tls.connect(Certificates::server_name(), stream).await;
            silent_since = None;
            self.converse(secured.map_err(failure)?, number).await
        };
        let checked = timeout_at(deadline.into(), checking).await;
        let is_stranded = silent_since.is_some_and(|since: Instant| since.elapsed() >= SILENCE_MAX);
        checked.unwrap_or_else(|_| Err(if is_stranded { STRANDED } else { TIMED_OUT }.to_owned()))
    }

    /// On loopback, the clients come from [`ADDRESSES`] addresses, each of which has its own ports.
    fn socket(&self, number: usize) -> io::Result<TcpSocket> {
        let socket = TcpSocket::new_v4()?;
        socket.set_nodelay(true)?;
        if self.address.ip().is_loopback() {
            let host = u8::try_from(number % ADDRESSES + 1).expect("fewer than 255");
            socket.bind((Ipv4Addr::new(127, 0, 1, host), 0).into())?;
        }
        Ok(socket)
    }

    async fn converse(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin,
        number: usize,
    ) -> Result<(), String> {
        let mut stream = BufReader::new(stream);
        let greeting = read_line(&mut stream).await.map_err(failure)?;
        if !greeting.starts_with(b"* OK") {
            return Err(refusal("greeting", &greeting));
        }
        let login = format!("LOGIN \"{}\" \"{}\"", account(number % ACCOUNTS), self.password);
        for command in [login].into_iter().chain(checks::commands()) {
            let name = command.split(' ').next().unwrap_or(&command);
            let sent = stream.write_all(format!("a {command}\r\n").as_bytes()).await;
            sent.map_err(failure)?;
            stream.flush().await.map_err(failure)?;
            loop {
                let line = read_line(&mut stream).await.map_err(failure)?;
                if line.starts_with(b"a OK") {
                    break;
                }
                if line.starts_with(b"a ") || (line.starts_with(b"* BYE") && name != "LOGOUT") {
                    return Err(refusal(name, &line));
                }
            }
        }
        Ok(())
    }
}

/// Reads a line, and discards the literal that it announces.
async fn read_line(stream: &mut BufReader<impl AsyncRead + Unpin>) -> io::Result<Vec<u8>> {
    let mut line = Vec::new();
    if stream.read_until(b'\n', &mut line).await? == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    if let Some(bytes) = literal_size(&line) {
        stream.read_exact(&mut vec![0; bytes]).await?;
    }
    Ok(line)
}

fn connect_failure(error: io::Error) -> String {
    match Errno::from_io_error(&error) {
        Some(Errno::MFILE | Errno::NFILE | Errno::ADDRINUSE | Errno::ADDRNOTAVAIL) => NO_SOCKET.to_owned(),
        _ => failure(error),
    }
}
