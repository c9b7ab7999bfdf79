//! Turns the bytes of a file that somebody has saved into text.
//!
//! The encoding is never guessed, because a wrong guess would silently change a password or a secret. This crate reads no
//! files.
//!
//! Start reading at [`decode_as`].
#![deny(missing_docs)]

use std::io;

use encoding_rs::{Encoding, UTF_8};

/// Why bytes are not text. The message never quotes them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TextError {
    /// The text has a NUL.
    #[error("the file has NUL bytes, as UTF-16 without a byte-order mark does; save it as UTF-8")]
    Nul,
    /// The bytes are invalid in this encoding.
    #[error("the file is not valid {0}; save it as UTF-8")]
    Invalid(&'static str),
}

impl From<TextError> for io::Error {
    fn from(error: TextError) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

/// Like [`decode_as`], for UTF-8.
///
/// # Errors
///
/// As [`decode_as`].
pub fn decode(bytes: &[u8]) -> Result<String, TextError> {
    decode_as(bytes, UTF_8)
}

/// Decodes text in the encoding that its byte-order mark names, or else in `encoding`. Strips the mark, and ends lines with LF.
///
/// # Errors
///
/// Fails if the text has a NUL, or bytes that are invalid in that encoding.
pub fn decode_as(bytes: &[u8], encoding: &'static Encoding) -> Result<String, TextError> {
    let (text, encoding, is_invalid) = encoding.decode(bytes);
    if text.contains('\0') {
        return Err(TextError::Nul);
    }
    if is_invalid {
        return Err(TextError::Invalid(encoding.name()));
    }
    Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
}

#[cfg(test)]
mod tests {
    use encoding_rs::{UTF_16LE, WINDOWS_1252};

    use super::*;

    fn utf_16(text: &str, order: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(order).collect()
    }

    #[test]
    fn byte_order_mark_selects_the_encoding() {
        let text = "\u{feff}sésame\r\na\rb\n";
        for bytes in
            [text.as_bytes().to_vec(), utf_16(text, u16::to_le_bytes), utf_16(text, u16::to_be_bytes)]
        {
            assert_eq!(decode(&bytes).as_deref(), Ok("sésame\na\nb\n"));
            assert_eq!(decode_as(&bytes, WINDOWS_1252), decode(&bytes));
        }
    }

    #[test]
    fn other_encodings_must_be_named() {
        assert_eq!(decode(b"s\xe9same"), Err(TextError::Invalid("UTF-8")));
        assert_eq!(decode_as(b"s\xe9same", WINDOWS_1252).as_deref(), Ok("sésame"));
        let unmarked = utf_16("sésame", u16::to_le_bytes);
        assert_eq!(decode(&unmarked), Err(TextError::Nul));
        assert_eq!(decode_as(&unmarked, UTF_16LE).as_deref(), Ok("sésame"));
    }
}
