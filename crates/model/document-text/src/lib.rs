//! Extracts the text of PDF, Microsoft Office and OpenDocument files, for searches.
//!
//! A small file can make [`extract`] exhaust memory, stack or time, so a server calls it only in a child process. For the same reason, only
//! the binary depends on this crate. It knows nothing of mail, processes or storage.
//!
//! Extracts are stored. When the text of a document changes, raise `EXTRACT_VERSION` in the crate `search`.
#![deny(missing_docs)]

mod long_sheets;
mod microsoft;
mod number_format;
mod open_document;
mod pdf;
mod sheets;
#[cfg(test)]
mod tests;
mod text;
mod zip_file;

use std::io::{self, ErrorKind, Write};

use office_oxide::DocumentFormat;

use text::Text;

/// Writes a document's text, with one space between words. A container that holds no document, such as a ZIP archive, has none.
///
/// The text is flushed as it is found, so the reader keeps the first pages if a later one ends the process.
///
/// # Errors
/// If text is missing. The kind says why:
/// - [`ErrorKind::FileTooLarge`]: the text is longer than `bytes_max`, or a workbook has too many rows.
/// - [`ErrorKind::PermissionDenied`]: the document needs a password.
/// - [`ErrorKind::InvalidData`]: the document, or a part of it, is damaged.
/// - [`ErrorKind::ResourceBusy`]: no thread could be started, so another attempt may succeed.
pub fn extract(document: Vec<u8>, bytes_max: usize, output: &mut dyn Write) -> io::Result<()> {
    let mut text = Text::new(output, bytes_max);
    if document.starts_with(b"PK\x03\x04") {
        read_zip(document, &mut text)
    } else if document.starts_with(b"\xd0\xcf\x11\xe0") {
        microsoft::read_compound_file(document, &mut text)
    } else {
        pdf::read(document, &mut text)
    }
}

fn read_zip(document: Vec<u8>, text: &mut Text<'_>) -> io::Result<()> {
    let parts = zip_file::parts(&document).map_err(damaged)?;
    let has_part = |start: &str| parts.iter().any(|(name, _)| name.starts_with(start));
    if has_part("word/document") {
        microsoft::read(document, DocumentFormat::Docx, text)
    } else if has_part("ppt/presentation") {
        microsoft::read(document, DocumentFormat::Pptx, text)
    } else if has_part("xl/workbook") {
        microsoft::read_workbook(document, text)
    } else {
        open_document::read(&document, text)
    }
}

fn damaged(cause: impl std::fmt::Display) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, cause.to_string())
}

fn locked() -> io::Error {
    io::Error::new(ErrorKind::PermissionDenied, "the document needs a password")
}
