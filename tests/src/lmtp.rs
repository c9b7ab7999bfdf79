//! Delivery over LMTP (RFC 2033).

use std::io::{self, BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};

use crate::wait;

/// Delivers a message and returns the reply for each recipient.
///
/// # Errors
/// Fails if the connection closes before all replies arrive.
pub fn deliver(address: SocketAddr, recipients: &[String], message: &[u8]) -> io::Result<Vec<String>> {
    let mut replies = Vec::new();
    let stream = TcpStream::connect_timeout(&address, wait::LIMIT)?;
    transact(stream, recipients, message, &mut replies)?;
    Ok(replies)
}

/// Sends a message and collects the per-recipient replies, keeping those received if the connection closes early.
///
/// # Errors
/// Fails if the connection closes.
pub fn transact(
    stream: TcpStream,
    accounts: &[String],
    message: &[u8],
    answers: &mut Vec<String>,
) -> io::Result<()> {
    stream.set_read_timeout(Some(wait::LIMIT))?;
    stream.set_nodelay(true)?;
    let mut writer = stream.try_clone()?;
    let mut reader = BufReader::new(stream);
    reply(&mut reader)?;
    writer.write_all(b"LHLO tests\r\n")?;
    reply(&mut reader)?;
    writer.write_all(b"MAIL FROM:<ada@example.net>\r\n")?;
    reply(&mut reader)?;
    let mut taken = Vec::new();
    for account in accounts {
        writer.write_all(format!("RCPT TO:<{account}>\r\n").as_bytes())?;
        let answer = reply(&mut reader)?;
        taken.push(answer.starts_with('2').then_some(()).ok_or(answer));
    }
    let mut answer = String::new();
    if taken.iter().any(Result::is_ok) {
        writer.write_all(b"DATA\r\n")?;
        answer = reply(&mut reader)?;
    }
    let goes_on = answer.starts_with('3');
    if goes_on {
        writer.write_all(message)?;
        writer.write_all(b".\r\n")?;
    }
    for recipient in taken {
        // One reply per accepted recipient, in order (RFC 2033 §4.2).
        let answer = match recipient {
            Ok(()) if goes_on => reply(&mut reader)?,
            Ok(()) => answer.clone(),
            Err(refusal) => refusal,
        };
        answers.push(answer);
    }
    writer.write_all(b"QUIT\r\n")
}

/// A connection that carries many messages, as an MTA's does under load.
#[derive(Debug)]
pub struct Session(BufReader<TcpStream>);

impl Session {
    /// Connects and sends LHLO.
    ///
    /// # Errors
    /// Fails if the connection does, or the server refuses it.
    pub fn connect(address: SocketAddr) -> io::Result<Self> {
        let stream = TcpStream::connect_timeout(&address, wait::LIMIT)?;
        stream.set_read_timeout(Some(wait::LIMIT))?;
        stream.set_nodelay(true)?;
        let mut session = Self(BufReader::new(stream));
        session.exchange(b"", &["220"])?;
        session.exchange(b"LHLO tests\r\n", &["250"])?;
        Ok(session)
    }

    /// Delivers a message, in which no line may start with a dot.
    ///
    /// # Errors
    /// Fails if the connection closes, or the server refuses the message.
    pub fn deliver(&mut self, recipient: &str, message: &[u8]) -> io::Result<()> {
        let envelope = format!("MAIL FROM:<ada@example.net>\r\nRCPT TO:<{recipient}>\r\nDATA\r\n");
        self.exchange(envelope.as_bytes(), &["250", "250", "354"])?;
        self.exchange(&[message, b".\r\n"].concat(), &["250"])
    }

    fn exchange(&mut self, bytes: &[u8], codes: &[&str]) -> io::Result<()> {
        self.0.get_mut().write_all(bytes)?;
        for code in codes {
            let line = reply(&mut self.0)?;
            if !line.starts_with(code) {
                return Err(io::Error::other(line));
            }
        }
        Ok(())
    }
}

/// Returns the last line of a reply.
fn reply(reader: &mut impl BufRead) -> io::Result<String> {
    loop {
        let mut line = String::new();
        if reader.read_line(&mut line)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        if line.as_bytes().get(3) != Some(&b'-') {
            return Ok(line);
        }
    }
}
