//! The line ends of uploaded files, and whether SMTP can carry them without an encoding.

use bytes::Bytes;

use super::compose::as_too_large;
use crate::blobs::without_bom;
use crate::error::Failure;
use crate::memory::Reservation;

/// Returns whether content has a NUL, or a carriage return that ends no line (RFC 2045 §2.7).
fn is_binary(content: &[u8]) -> bool {
    content.contains(&0) || content.ends_with(b"\r") || has_stray_return(content)
}

/// Returns whether a carriage return is followed by a byte other than a line feed.
pub(in crate::methods) fn has_stray_return(content: &[u8]) -> bool {
    let mut after_returns = content.split_inclusive(|byte| *byte == b'\r').skip(1);
    after_returns.any(|rest| !rest.starts_with(b"\n"))
}

/// Returns whether a message can be carried as it is (RFC 2045 §2.8).
pub(super) fn is_plain_message(message: &[u8]) -> bool {
    let is_plain = |line: &[u8]| line.len() <= 1_000 && (line.ends_with(b"\r\n") || !line.ends_with(b"\n"));
    !is_binary(message) && message.split_inclusive(|byte| *byte == b'\n').all(is_plain)
}

/// Returns a file as a plain message, or unchanged if it cannot be one.
pub(super) fn as_attached_message(file: Bytes, memory: &Reservation) -> Result<Bytes, Failure> {
    let message = with_crlf(without_bom(&file), memory)?;
    Ok(if is_plain_message(&message) { message } else { file })
}

/// Gives a file with the line ends of Unix those of a message. One whose header has CRLF is left as it is.
pub(super) fn with_crlf(content: Bytes, memory: &Reservation) -> Result<Bytes, Failure> {
    let lines = || content.split_inclusive(|byte| *byte == b'\n');
    if lines().next().is_none_or(|first| first.ends_with(b"\r\n")) {
        return Ok(content);
    }
    let size = content.len() + lines().count();
    let reserved = memory.sibling(size).map_err(as_too_large)?;
    let mut converted = Vec::with_capacity(size);
    for line in lines() {
        match line.strip_suffix(b"\n").filter(|text| !text.ends_with(b"\r")) {
            Some(text) => converted.extend(text.iter().chain(b"\r\n")),
            None => converted.extend_from_slice(line),
        }
    }
    Ok(reserved.attach(converted))
}
