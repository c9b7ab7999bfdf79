//! Writes the text of a document, up to a limit.

use std::io::{self, ErrorKind, Write};

pub(crate) const SOFT_HYPHEN: char = '\u{ad}';

/// Writes words with one space between them, so that a search for a phrase does not depend on the layout.
pub(crate) struct Text<'a> {
    output: &'a mut dyn Write,
    bytes_left: usize,
    is_empty: bool,
    has_word_ended: bool,
}

impl<'a> Text<'a> {
    pub(crate) fn new(output: &'a mut dyn Write, bytes_max: usize) -> Self {
        Self { output, bytes_left: bytes_max, is_empty: true, has_word_ended: false }
    }

    /// Continues the current word. Fails at the limit, after writing what fits.
    pub(crate) fn push(&mut self, piece: &str) -> io::Result<()> {
        let mut words = String::new();
        for character in piece.chars() {
            if words.len() > self.bytes_left {
                break;
            }
            if character.is_whitespace() {
                self.end_word();
            } else if !character.is_control() && character != SOFT_HYPHEN {
                if self.has_word_ended {
                    words.push(' ');
                }
                words.push(character);
                self.has_word_ended = false;
                self.is_empty = false;
            }
        }
        let length = words.floor_char_boundary(self.bytes_left);
        self.output.write_all(&words.as_bytes()[..length])?;
        self.bytes_left -= length;
        if length < words.len() {
            return Err(ErrorKind::FileTooLarge.into());
        }
        Ok(())
    }

    pub(crate) fn end_word(&mut self) {
        self.has_word_ended = !self.is_empty;
    }

    pub(crate) fn bytes_left(&self) -> usize {
        self.bytes_left
    }

    pub(crate) fn flush(&mut self) -> io::Result<()> {
        self.output.flush()
    }
}
