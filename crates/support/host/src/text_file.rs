//! Reads text files in the Unicode encodings that editors save.

use std::io;
use std::path::Path;

/// Reads a file of at most `bytes_max` bytes with [`decode`].
pub fn read(file: &Path, bytes_max: u64) -> io::Result<String> {
    decode(&crate::bounded_file::read(file, bytes_max)?)
}

/// Decodes UTF-8, or UTF-16 with a byte-order mark, and ends lines with LF.
///
/// # Errors
///
/// Fails for any other encoding.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    Ok(text_encoding::decode(bytes)?)
}
