//! Client-side IMAP framing.

use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

/// One response, without its final CRLF.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Response {
    /// Its text, with only the length markers of literals.
    pub text: String,
    /// Its literals.
    pub literals: Vec<Vec<u8>>,
}

impl Response {
    /// Returns the number that follows a word, as in `UID 7`.
    pub fn number_after(&self, word: &str) -> Option<u32> {
        self.word_after(word)?.parse().ok()
    }

    /// Returns the word that follows another, up to a space or bracket.
    pub fn word_after(&self, word: &str) -> Option<&str> {
        let mut found = self.text.match_indices(word);
        let start = found.find_map(|(at, _)| {
            let whole = at == 0 || self.text.get(..at)?.ends_with([' ', '(', '[']);
            whole.then_some(at + word.len())
        })?;
        let rest = self.text.get(start..)?.strip_prefix(' ')?;
        rest.split([' ', ')', ']']).next()
    }

    /// Returns the number and kind of an untagged response such as `* 3 EXISTS`.
    pub fn numbered(&self) -> Option<(u32, &str)> {
        let (number, rest) = self.text.strip_prefix("* ")?.split_once(' ')?;
        Some((number.parse().ok()?, rest.split([' ', '(']).next()?))
    }
}

/// The client side of a connection.
pub(crate) struct Wire {
    stream: DuplexStream,
    buffer: Vec<u8>,
}

impl Wire {
    pub(crate) fn new(stream: DuplexStream) -> Self {
        Self { stream, buffer: Vec::new() }
    }

    /// Sends bytes. A write error surfaces when the response is read.
    pub(crate) async fn send(&mut self, bytes: &[u8]) {
        drop(self.stream.write_all(bytes).await);
    }

    /// Returns the next response, or `None` at end of stream. Cancel-safe.
    pub(crate) async fn response(&mut self) -> Option<Response> {
        loop {
            if let Some((response, length)) = take(&self.buffer) {
                self.buffer.drain(..length);
                return Some(response);
            }
            let mut space = [0; 4096];
            let read = self.stream.read(&mut space).await.ok().filter(|read| *read > 0)?;
            self.buffer.extend_from_slice(space.get(..read)?);
        }
    }
}

/// Returns the first complete response in the bytes, and its length.
pub fn take(bytes: &[u8]) -> Option<(Response, usize)> {
    let mut response = Response::default();
    let mut at = 0;
    loop {
        let rest = bytes.get(at..)?;
        let end = rest.windows(2).position(|pair| pair == b"\r\n")?;
        response.text.push_str(&String::from_utf8_lossy(rest.get(..end)?));
        at += end + 2;
        let Some(length) = announced(&response.text) else {
            return Some((response, at));
        };
        response.literals.push(bytes.get(at..at + length)?.to_vec());
        at += length;
    }
}

/// Returns the length of the literal that a text announces at its end.
fn announced(text: &str) -> Option<usize> {
    let (_, length) = text.strip_suffix('}')?.rsplit_once('{')?;
    length.parse().ok()
}
