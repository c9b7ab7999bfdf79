//! Extracts the text of PDF, Office Open XML and OpenDocument files, for searches.
//!
//! A small file can make [`extract`] exhaust memory, stack or time, so a server calls it only in a child process. For the same reason, only
//! the binary depends on this crate. It knows nothing of mail, processes or storage.
//!
//! Extracts are stored. When the text of a document changes, raise `EXTRACT_VERSION` in the crate `search`.
#![deny(missing_docs)]

mod office;
mod pdf;
#[cfg(test)]
mod tests;
mod text;

use text::Text;

/// Why a document could not be read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The file is neither a PDF nor a ZIP file that can be read.
    #[error("invalid PDF: {0}")]
    Pdf(#[from] lopdf::Error),
    /// The PDF needs a password.
    #[error("the PDF needs a password")]
    Encrypted,
    /// The directory of a ZIP file is damaged.
    #[error("invalid ZIP file: {0}")]
    Zip(#[from] rawzip::Error),
    /// A part of an office document is damaged or encrypted.
    #[error("invalid XML: {0}")]
    Xml(#[from] quick_xml::Error),
}

/// Returns the first `bytes_max` of a document's text, with one space between words. A ZIP file that is no office document has none.
///
/// # Errors
/// If the document is damaged, encrypted or of another format.
pub fn extract(document: &[u8], bytes_max: usize) -> Result<String, Error> {
    let mut text = Text::new(bytes_max);
    if document.starts_with(b"PK\x03\x04") {
        office::read(document, &mut text)?;
    } else {
        pdf::read(document, &mut text)?;
    }
    Ok(text.into_string())
}
