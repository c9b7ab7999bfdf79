//! Reads text files in the Unicode encodings that editors save.

use std::io;
use std::path::Path;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};

/// Reads a file of at most `bytes_max` bytes with [`decode`].
pub fn read(file: &Path, bytes_max: u64) -> io::Result<String> {
    decode(&crate::bounded_file::read(file, bytes_max)?)
}

/// Decodes UTF-8 or UTF-16, strips the byte order mark and normalizes line endings to LF.
///
/// # Errors
///
/// Fails for any other encoding.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    // A byte order mark overrides the detected encoding.
    match detect_utf16(bytes).unwrap_or(UTF_8).decode(bytes) {
        (text, _, false) => Ok(with_line_feeds(&text)),
        _ => Err(io::Error::new(io::ErrorKind::InvalidData, "not valid UTF-8 or UTF-16")),
    }
}

/// Converts CRLF and CR line endings to LF.
#[must_use]
pub fn with_line_feeds(text: &str) -> String {
    if !text.contains('\r') {
        return text.to_owned();
    }
    text.replace("\r\n", "\n").replace('\r', "\n")
}

/// Detects UTF-16 without a byte order mark: names and secrets are mostly ASCII, so every other byte is zero.
#[must_use]
pub fn detect_utf16(bytes: &[u8]) -> Option<&'static Encoding> {
    let has_zeros = |offset| {
        let alternate = bytes.iter().skip(offset).step_by(2);
        alternate.filter(|byte| **byte == 0).count() > bytes.len() / 4
    };
    if has_zeros(1) { Some(UTF_16LE) } else { has_zeros(0).then_some(UTF_16BE) }
}
