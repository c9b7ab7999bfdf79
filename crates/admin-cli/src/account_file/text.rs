//! Detects the encoding of a text file and normalizes its line endings.

use encoding_rs::{Encoding, UTF_8, WINDOWS_1252};
use host::text_file::{detect_utf16, with_line_feeds};

use super::AccountFileError;

pub(crate) struct Text {
    /// Lines end with `\n`.
    pub(crate) text: String,
    /// The assumed encoding, if it could not be detected.
    pub(super) guessed: Option<&'static str>,
}

/// Decodes a file using, in order: its byte-order mark, the given encoding, detected UTF-8 or UTF-16, or Windows-1252.
pub(crate) fn decode(bytes: &[u8], requested: Option<&'static Encoding>) -> Result<Text, AccountFileError> {
    let marked = Encoding::for_bom(bytes);
    let (encoding, bytes) = match marked {
        Some((encoding, length)) => (Some(encoding), bytes.get(length..).unwrap_or_default()),
        None => (requested.or_else(|| detect_encoding(bytes)), bytes),
    };
    let assumed = encoding.unwrap_or(WINDOWS_1252);
    let text = assumed
        .decode_without_bom_handling_and_without_replacement(bytes)
        .ok_or(AccountFileError::Encoding(assumed.name()))?;
    Ok(Text { text: with_line_feeds(&text), guessed: encoding.is_none().then(|| assumed.name()) })
}

/// Detects UTF-16 or UTF-8 from the content.
fn detect_encoding(bytes: &[u8]) -> Option<&'static Encoding> {
    detect_utf16(bytes).or_else(|| std::str::from_utf8(bytes).is_ok().then_some(UTF_8))
}
