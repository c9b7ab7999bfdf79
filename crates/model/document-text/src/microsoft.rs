//! Word, Excel and PowerPoint files, both Office Open XML and the binary formats before it. `office_oxide` reads them.

use std::io::{self, Cursor, ErrorKind};

use office_oxide::cfb::CfbReader;
use office_oxide::doc::DocError;
use office_oxide::options::{Damage, ParseOptions};
use office_oxide::ppt::PptError;
use office_oxide::xls::XlsError;
use office_oxide::xlsx::{CellValue, XlsxDocument};
use office_oxide::{Document, DocumentFormat, OfficeError};

use crate::text::Text;
use crate::{damaged, dates, locked, long_sheets};

/// The stream that each binary format has in its compound file.
const STREAMS: [(&str, DocumentFormat); 4] = [
    ("WordDocument", DocumentFormat::Doc),
    ("Workbook", DocumentFormat::Xls),
    ("Book", DocumentFormat::Xls),
    ("PowerPoint Document", DocumentFormat::Ppt),
];

/// Maximum length of a number format in Excel.
const PADDED_DIGITS_MAX: usize = 255;

/// Reads a compound file (MS-CFB), which holds a binary format, an encrypted package, or something that is no document.
pub(crate) fn read_compound_file(file: Vec<u8>, text: &mut Text<'_>) -> io::Result<()> {
    let container = CfbReader::new(Cursor::new(file.as_slice())).map_err(damaged)?;
    if container.has_stream("EncryptedPackage") {
        return Err(locked());
    }
    let found = STREAMS.into_iter().find(|(stream, _)| container.has_stream(stream));
    drop(container);
    match found {
        Some((_, format)) => read(file, format, text),
        None => Ok(()),
    }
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
    let mut options = ParseOptions::default();
    options.lazy_pictures = true;
    // The library also counts white space. With this margin our limit comes first, and reports the cut.
    options.limits.text_chars = text.bytes_left().saturating_mul(4).max(1 << 20);
    let document =
        Document::from_reader_with(Cursor::new(file), format, &options).map_err(|error| failure(&error))?;
    if matches!(document.format(), DocumentFormat::Xlsx | DocumentFormat::Xls) {
        dates::push_rows(&document.plain_text(), text)?;
    } else {
        text.push(&document.plain_text())?;
    }
    if let Some(workbook) = document.as_xlsx() {
        push_padded_numbers(workbook, text)?;
    }
    text.flush()?;
    if lacks_part(&document) { Err(damaged("a part is unreadable")) } else { Ok(()) }
}

/// Writes the numbers that a format such as `00000` shows with leading zeros, as in postal codes. `office_oxide` omits the zeros.
fn push_padded_numbers(workbook: &XlsxDocument, text: &mut Text<'_>) -> io::Result<()> {
    let Some(styles) = &workbook.styles else {
        return Ok(());
    };
    for cell in workbook.worksheets.iter().flat_map(|sheet| &sheet.rows).flat_map(|row| &row.cells) {
        if let CellValue::Number(number) = &cell.value
            && let Some(code) = cell.style_index.and_then(|style| styles.number_format_for(style))
            && (2..=PADDED_DIGITS_MAX).contains(&code.len())
            && code.bytes().all(|byte| byte == b'0')
        {
            let padded = format!("{number:0width$.0}", width = code.len());
            if padded.starts_with('0') {
                text.push(&padded)?;
                text.end_word();
            }
        }
    }
    Ok(())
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
