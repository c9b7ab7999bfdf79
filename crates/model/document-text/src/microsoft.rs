//! Word, Excel and PowerPoint files, both Office Open XML and the binary formats before it. `office_oxide` reads them.

use std::io::{self, Cursor, ErrorKind};

use office_oxide::cfb::CfbReader;
use office_oxide::doc::DocError;
use office_oxide::options::{Damage, ParseOptions};
use office_oxide::ppt::PptError;
use office_oxide::xls::XlsError;
use office_oxide::{Document, DocumentFormat, OfficeError};

use crate::sheets::{self, Styles};
use crate::text::Text;
use crate::{damaged, locked, long_sheets};

/// The stream that each binary format has in its compound file.
const STREAMS: [(&str, DocumentFormat); 4] = [
    ("WordDocument", DocumentFormat::Doc),
    ("Workbook", DocumentFormat::Xls),
    ("Book", DocumentFormat::Xls),
    ("PowerPoint Document", DocumentFormat::Ppt),
];

/// Reads a compound file (MS-CFB), which holds a binary format, an encrypted package, or something that is no document.
pub(crate) fn read_compound_file(file: Vec<u8>, text: &mut Text<'_>) -> io::Result<()> {
    let mut container = CfbReader::new(Cursor::new(file.as_slice())).map_err(damaged)?;
    if container.has_stream("EncryptedPackage") {
        return Err(locked());
    }
    let Some((stream, format)) = STREAMS.into_iter().find(|(stream, _)| container.has_stream(stream)) else {
        return Ok(());
    };
    let styles = if format == DocumentFormat::Xls {
        Styles::of_xls(&container.open_stream(stream).map_err(damaged)?)
    } else {
        Styles::default()
    };
    drop(container);
    read_with_styles(file, format, styles, text)
}

pub(crate) fn read_workbook(file: Vec<u8>, text: &mut Text<'_>) -> io::Result<()> {
    let Some(shortened) = long_sheets::shortened(&file, long_sheets::XML_BYTES_MAX)? else {
        return read(file, DocumentFormat::Xlsx, text);
    };
    drop(file);
    read(shortened, DocumentFormat::Xlsx, text)?;
    Err(ErrorKind::FileTooLarge.into())
}

pub(crate) fn read(file: Vec<u8>, format: DocumentFormat, text: &mut Text<'_>) -> io::Result<()> {
    read_with_styles(file, format, Styles::default(), text)
}

/// Only an `.xls` file needs `styles`.
fn read_with_styles(
    file: Vec<u8>,
    format: DocumentFormat,
    styles: Styles,
    text: &mut Text<'_>,
) -> io::Result<()> {
    let mut options = ParseOptions::default();
    options.lazy_pictures = true;
    // The library also counts white space. With this margin our limit comes first, and reports the cut.
    options.limits.text_chars = text.bytes_left().saturating_mul(4).max(1 << 20);
    let document =
        Document::from_reader_with(Cursor::new(file), format, &options).map_err(|error| failure(&error))?;
    if let Some(workbook) = document.as_xlsx() {
        sheets::read_xlsx(workbook, text)?;
    } else if let Some(workbook) = document.as_xls() {
        sheets::read_xls(workbook, styles, text)?;
    } else {
        text.push(&document.plain_text())?;
    }
    text.flush()?;
    if lacks_part(&document) { Err(damaged("a part is unreadable")) } else { Ok(()) }
}

fn lacks_part(document: &Document) -> bool {
    // For a package, `damage` would convert the whole document again.
    if let Some(docx) = document.as_docx() {
        !docx.unreadable_parts.is_empty()
    } else if let Some(pptx) = document.as_pptx() {
        !pptx.unreadable_parts.is_empty()
    } else if let Some(xlsx) = document.as_xlsx() {
        !xlsx.unreadable_parts.is_empty()
            || !xlsx.unreadable_sheets.is_empty()
            || xlsx.worksheets.iter().any(|sheet| sheet.damage.is_some())
    } else {
        document.damage().iter().any(Damage::is_loss)
    }
}

fn failure(error: &OfficeError) -> io::Error {
    match error {
        OfficeError::Doc(DocError::Encrypted)
        | OfficeError::Ppt(PptError::Encrypted)
        | OfficeError::Xls(XlsError::Encrypted | XlsError::EncryptionNotSupported(_)) => locked(),
        OfficeError::UnsupportedFormat(cause) if cause.starts_with("thread spawn failed") => {
            ErrorKind::ResourceBusy.into()
        }
        _ => damaged(error),
    }
}
