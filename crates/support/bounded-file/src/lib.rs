//! Reads an input that must fit in memory, and refuses a larger one before holding it.
//!
//! This crate neither decodes nor parses what it has read.
//!
//! Start reading at [`read`].
#![deny(missing_docs)]

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// Maximum size of a file with a secret, keys or certificates.
pub const SECRET_BYTES_MAX: u64 = 4 << 20;
/// Maximum size of a list of accounts or addresses. It fits several hundred thousand lines.
pub const LIST_BYTES_MAX: u64 = 64 << 20;

/// Reads a whole file.
///
/// # Errors
///
/// Fails if it cannot be read, or has more than `bytes_max` bytes.
pub fn read(file: &Path, bytes_max: u64) -> io::Result<Vec<u8>> {
    let file = File::open(file)?;
    if file.metadata()?.len() > bytes_max {
        return Err(too_large(bytes_max));
    }
    // A pipe or a device states no size.
    read_from(file, bytes_max)
}

/// Reads a stream to its end.
///
/// # Errors
///
/// As [`read`].
pub fn read_from(input: impl Read, bytes_max: u64) -> io::Result<Vec<u8>> {
    let mut input = input.take(bytes_max);
    let mut content = Vec::new();
    input.read_to_end(&mut content)?;
    let is_full = input.limit() == 0;
    if is_full && io::copy(&mut input.into_inner().take(1), &mut io::sink())? > 0 {
        return Err(too_large(bytes_max));
    }
    Ok(content)
}

fn too_large(bytes_max: u64) -> io::Error {
    let (unit, bytes) = if bytes_max < 1 << 20 { ("KiB", 1 << 10) } else { ("MiB", 1 << 20) };
    let tenths = u128::from(bytes_max) * 10 / bytes;
    io::Error::new(
        io::ErrorKind::FileTooLarge,
        format!("larger than the limit of {}.{} {unit}", tenths / 10, tenths % 10),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn input_may_reach_the_limit_and_an_endless_one_is_refused() {
        assert_eq!(read_from(&b"abc"[..], 3).expect("fits"), b"abc");
        let refused = read_from(io::repeat(b'a'), 1024).expect_err("endless");
        assert_eq!(refused.to_string(), "larger than the limit of 1.0 KiB");
    }
}
