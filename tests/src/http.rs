//! Reads HTTP/1.1 messages from a connection that stays open.

use std::collections::BTreeMap;
use std::io::{self, BufRead};

/// A request or a response.
#[derive(Debug)]
pub struct HttpMessage {
    /// The request line or the status line.
    pub start: String,
    /// The header fields, by their names in lower case.
    pub headers: BTreeMap<String, String>,
    /// The content.
    pub body: String,
}

impl HttpMessage {
    /// Reads one message. Without `Content-Length`, its body is empty.
    ///
    /// # Errors
    /// If it is malformed or incomplete.
    pub fn read(reader: &mut impl BufRead) -> io::Result<Self> {
        let start = read_line(reader)?;
        let mut headers = BTreeMap::new();
        while let Some((name, value)) = read_line(reader)?.split_once(':') {
            headers.insert(name.to_ascii_lowercase(), value.trim().to_owned());
        }
        let length = headers.get("content-length").map_or(Ok(0), |length| length.parse());
        let mut body = vec![0; length.map_err(io::Error::other)?];
        reader.read_exact(&mut body)?;
        let body = String::from_utf8(body).map_err(io::Error::other)?;
        Ok(Self { start, headers, body })
    }
}

fn read_line(reader: &mut impl BufRead) -> io::Result<String> {
    let mut line = String::new();
    reader.read_line(&mut line)?;
    let line = line.strip_suffix("\r\n").ok_or(io::ErrorKind::UnexpectedEof)?;
    Ok(line.to_owned())
}
