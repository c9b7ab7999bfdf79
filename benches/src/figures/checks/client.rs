//! An IMAP client that discards what it reads. [`cluster_tests::Imap`] keeps every response and a transcript, which takes more CPU time
//! than the server needs to send them.

use std::io::{self, BufRead, BufReader, Write};
use std::time::{Duration, Instant};

use cluster_tests::stream::Stream;
use cluster_tests::{Access, wait};
use socket2::{Domain, Socket, Type};

/// How long a client waits before it gives up.
pub const TIMEOUT: Duration = Duration::from_secs(30);
/// The failure of a client that gave up.
pub const TIMED_OUT: &str = "timeout";

const READ_BYTES: usize = 16 << 10;
/// The segment size and receive buffer of a phone. With loopback's own, the kernel would buffer megabytes for each connection.
const PHONE_SEGMENT_BYTES: u32 = 1400;
const PHONE_BUFFER_BYTES: usize = 32 << 10;

/// A TLS connection. Its errors are short texts by which failures can be counted, such as `LOGIN: NO [UNAVAILABLE]`.
pub struct Client {
    reader: BufReader<Stream>,
    /// When reads time out.
    pub deadline: Instant,
    /// The rate at which it reads literals; `None` is unlimited.
    pub bytes_per_second: Option<f64>,
    /// Total size of the literals read so far.
    pub literal_bytes: usize,
}

impl Client {
    /// Connects and logs in.
    pub fn login(access: &Access, user: &str, deadline: Instant) -> Result<Self, String> {
        let stream = remaining(deadline).and_then(|time| Stream::connect(access.imaps, time));
        Self::login_over(stream, access, user, deadline)
    }

    /// Like [`Client::login`], with the TCP parameters of a phone.
    pub fn login_from_phone(access: &Access, user: &str, deadline: Instant) -> Result<Self, String> {
        let connect = || {
            let socket = Socket::new(Domain::for_address(access.imaps), Type::STREAM, None)?;
            socket.set_tcp_mss(PHONE_SEGMENT_BYTES)?;
            socket.set_recv_buffer_size(PHONE_BUFFER_BYTES)?;
            socket.set_tcp_nodelay(true)?;
            socket.set_read_timeout(Some(remaining(deadline)?))?;
            socket.connect_timeout(&access.imaps.into(), remaining(deadline)?)?;
            Ok(Stream::Plain(socket.into()))
        };
        Self::login_over(connect(), access, user, deadline)
    }

    /// Sends a command, and waits until it succeeds.
    pub fn run(&mut self, command: &str) -> Result<(), String> {
        self.begin(command)?;
        self.end(command)
    }

    /// Sends a command without reading anything.
    pub fn begin(&mut self, command: &str) -> Result<(), String> {
        let stream = self.reader.get_mut();
        let sent = stream.write_all(format!("a {command}\r\n").as_bytes());
        sent.and_then(|()| stream.flush()).map_err(failure)
    }

    /// Waits until the command that was sent succeeds.
    pub fn end(&mut self, command: &str) -> Result<(), String> {
        let name = command.split(' ').next().unwrap_or(command);
        let mut line = Vec::new();
        loop {
            self.read_line(&mut line).map_err(failure)?;
            if line.starts_with(b"a OK") {
                return Ok(());
            }
            if line.starts_with(b"a ") || (line.starts_with(b"* BYE") && name != "LOGOUT") {
                return Err(refusal(name, &line));
            }
            if let Some(bytes) = literal_size(&line) {
                self.skip(bytes).map_err(failure)?;
            }
        }
    }

    fn login_over(
        stream: io::Result<Stream>,
        access: &Access,
        user: &str,
        deadline: Instant,
    ) -> Result<Self, String> {
        let stream = stream.and_then(|stream| stream.secure(&access.certificates.client()));
        let mut client = Self {
            reader: BufReader::with_capacity(READ_BYTES, stream.map_err(failure)?),
            deadline,
            bytes_per_second: None,
            literal_bytes: 0,
        };
        let mut greeting = Vec::new();
        client.read_line(&mut greeting).map_err(failure)?;
        if !greeting.starts_with(b"* OK") {
            return Err(refusal("greeting", &greeting));
        }
        client.run(&format!("LOGIN \"{user}\" \"{}\"", access.password))?;
        Ok(client)
    }

    fn read_line(&mut self, line: &mut Vec<u8>) -> io::Result<()> {
        self.fill()?;
        line.clear();
        self.reader.read_until(b'\n', line).map(drop)
    }

    fn skip(&mut self, bytes: usize) -> io::Result<()> {
        let (started, mut skipped) = (Instant::now(), 0);
        while skipped < bytes {
            let length = self.fill()?.min(bytes - skipped);
            self.reader.consume(length);
            self.literal_bytes += length;
            skipped += length;
            if let Some(rate) = self.bytes_per_second {
                wait::pass(Duration::from_secs_f64(skipped as f64 / rate).saturating_sub(started.elapsed()));
            }
        }
        Ok(())
    }

    /// Returns the number of buffered bytes, once there are any.
    fn fill(&mut self) -> io::Result<usize> {
        if self.reader.buffer().is_empty() {
            let socket = self.reader.get_ref().socket();
            socket.set_read_timeout(Some(remaining(self.deadline)?))?;
        }
        match self.reader.fill_buf()?.len() {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            length => Ok(length),
        }
    }
}

fn remaining(deadline: Instant) -> io::Result<Duration> {
    let time = deadline.saturating_duration_since(Instant::now());
    if time.is_zero() { Err(io::ErrorKind::TimedOut.into()) } else { Ok(time) }
}

/// Returns the size of the literal that follows a line, if one does.
pub(crate) fn literal_size(line: &[u8]) -> Option<usize> {
    let text = std::str::from_utf8(line.strip_suffix(b"}\r\n")?).ok()?;
    text.rsplit_once('{')?.1.parse().ok()
}

/// Returns the step that was refused, with the status and the response code.
pub(crate) fn refusal(step: &str, line: &[u8]) -> String {
    let line = String::from_utf8_lossy(line);
    let mut words = line.split_whitespace().skip(1);
    let status = words.next().unwrap_or_default();
    let code = words.next().filter(|word| word.starts_with('['));
    format!("{step}: {status} {}", code.unwrap_or("without a code"))
}

/// Returns the text by which an error is counted.
pub(crate) fn failure(error: io::Error) -> String {
    match error.kind() {
        io::ErrorKind::TimedOut | io::ErrorKind::WouldBlock => TIMED_OUT.to_owned(),
        kind => format!("connection: {kind}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_are_named_by_step_and_response_code() {
        let login = refusal("LOGIN", b"a NO [UNAVAILABLE] Try again later\r\n");
        assert_eq!(login, "LOGIN: NO [UNAVAILABLE]");
        let greeting = refusal("greeting", b"* BYE Too busy\r\n");
        assert_eq!(greeting, "greeting: BYE without a code");
    }
}
