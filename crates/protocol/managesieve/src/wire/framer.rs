//! Assembles input bytes into complete commands.

use super::string::literal_length;

/// Assembles commands. A line stays in the input until it is complete; a literal is consumed incrementally.
#[derive(Default)]
pub(crate) struct Framer {
    /// The command so far.
    bytes: Vec<u8>,
    /// The number of literal bytes still expected.
    missing: usize,
    is_too_long: bool,
}

/// A command exceeded the size limit. It has been fully read and discarded.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct TooLong;

impl Framer {
    /// Consumes input and returns a command, with its final line ending, once it is complete. Its size is limited to
    /// `bytes_max`.
    pub(crate) fn take(&mut self, input: &mut &[u8], bytes_max: usize) -> Option<Result<Vec<u8>, TooLong>> {
        loop {
            let unread = *input;
            let (literal, unread) = unread.split_at(self.missing.min(unread.len()));
            self.keep(literal, bytes_max);
            self.missing -= literal.len();
            *input = unread;
            if self.missing > 0 {
                return None;
            }
            let line_end = unread.iter().position(|byte| *byte == b'\n')?;
            let (line, unread) = unread.split_at(line_end + 1);
            self.keep(line, bytes_max);
            *input = unread;
            let Some(length) = literal_length(line) else {
                let command = std::mem::take(self);
                return Some(if command.is_too_long { Err(TooLong) } else { Ok(command.bytes) });
            };
            self.missing = length;
            self.reserve(length.saturating_add(b"\r\n".len()), bytes_max);
        }
    }

    /// Returns the memory held for a partial command.
    pub(crate) fn held(&self) -> usize {
        self.bytes.capacity()
    }

    fn keep(&mut self, bytes: &[u8], bytes_max: usize) {
        self.reserve(bytes.len(), bytes_max);
        if !self.is_too_long {
            self.bytes.extend_from_slice(bytes);
        }
    }

    /// Reserves capacity before the bytes arrive: a reallocation would leave copies of a password in memory.
    fn reserve(&mut self, length: usize, bytes_max: usize) {
        if self.bytes.len().saturating_add(length) > bytes_max {
            self.is_too_long = true;
            self.bytes = Vec::new();
        }
        if !self.is_too_long {
            self.bytes.reserve(length);
        }
    }
}
