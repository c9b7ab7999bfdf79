//! Extracts the text of PDF, Microsoft Office and OpenDocument files, for searches.
//!
//! A small file can make [`extract`] exhaust memory, stack or time, so a server calls it only in a child process. For the same reason, only
//! the binary depends on this crate. It knows nothing of mail, processes or storage.
//!
//! Extracts are stored. When the text of a document changes, raise `EXTRACT_VERSION` in the crate `search`.
#![deny(missing_docs)]

mod microsoft;
mod open_document;
mod pdf;
#[cfg(test)]
mod tests;
mod text;

use std::io::{self, ErrorKind, Write};

use office_oxide::DocumentFormat;
use rawzip::ZipArchive;

use text::Text;

/// Writes a document's text, with one space between words. A container that holds no document, such as a ZIP archive, has none.
///
/// The text is flushed as it is found, so the reader keeps the first pages if a later one ends the process.
///
/// # Errors
/// If text is missing. The kind says why:
/// - [`ErrorKind::FileTooLarge`]: the text is longer than `bytes_max`.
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
    match open_xml_format(&document).map_err(damaged)? {
        Some(format) => microsoft::read(document, format, text),
        None => open_document::read(&document, text),
    }
}

/// Returns the format of a ZIP file that is an Office Open XML package (ECMA-376).
fn open_xml_format(document: &[u8]) -> Result<Option<DocumentFormat>, rawzip::Error> {
    let archive = ZipArchive::from_slice(document)?;
    let mut entries = archive.entries();
    while let Some(entry) = entries.next_entry()? {
        for (main_part, format) in [
            ("word/document", DocumentFormat::Docx),
            ("xl/workbook", DocumentFormat::Xlsx),
            ("ppt/presentation", DocumentFormat::Pptx),
        ] {
            if entry.file_path().as_bytes().starts_with(main_part.as_bytes()) {
                return Ok(Some(format));
            }
        }
    }
    Ok(None)
}

fn damaged(cause: impl std::fmt::Display) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, cause.to_string())
}

fn locked() -> io::Error {
    io::Error::new(ErrorKind::PermissionDenied, "the document needs a password")
}
