//! Shortens the sheets of a large workbook. `office_oxide` holds all cells in memory, and would otherwise yield none.

use std::io::{self, Read, Write};

use memchr::memmem;
use rawzip::ZipArchiveWriter;

use crate::{damaged, zip_file};

/// Maximum size of the XML of all sheets. It takes six times as much memory, and usually has more text than is kept.
pub(crate) const XML_BYTES_MAX: u64 = 10 << 20;
/// Later sheets keep at least their first rows.
const SHEET_BYTES_MIN: u64 = 64 << 10;
const ROW_END: &[u8] = b"</row>";

/// Returns a copy of a workbook with only the first rows and without pictures, or `None` if its sheets are within `bytes_max`.
pub(crate) fn shortened(file: &[u8], bytes_max: u64) -> io::Result<Option<Vec<u8>>> {
    let parts = zip_file::parts(file).map_err(damaged)?;
    let sheets = parts.iter().filter(|(name, _)| is_sheet(name));
    if sheets.map(|(_, size)| *size).fold(0, u64::saturating_add) <= bytes_max {
        return Ok(None);
    }
    let mut archive = ZipArchiveWriter::new(Vec::new());
    let mut bytes_left = bytes_max;
    for (name, size) in parts.iter().filter(|(name, _)| name.ends_with(".xml") || name.ends_with(".rels")) {
        // Without the order of calculation, which is as long as the formulas, the values stay the same.
        if name == "xl/calcChain.xml" {
            continue;
        }
        let Some(part) = zip_file::open_part(file, name).map_err(damaged)? else {
            continue;
        };
        let mut length = *size;
        if is_sheet(name) {
            length = length.min(bytes_left.max(SHEET_BYTES_MIN));
            bytes_left = bytes_left.saturating_sub(length);
        }
        let mut xml = Vec::new();
        part.take(length).read_to_end(&mut xml).map_err(damaged)?;
        if length < *size
            && let Some(at) = memmem::rfind(&xml, ROW_END)
        {
            xml.truncate(at + ROW_END.len());
            xml.extend_from_slice(b"</sheetData></worksheet>");
        }
        let (mut entry, config) = archive.new_file(name.as_str()).start().map_err(damaged)?;
        let mut writer = config.wrap(&mut entry);
        writer.write_all(&xml)?;
        let (_, descriptor) = writer.finish().map_err(damaged)?;
        entry.finish(descriptor).map_err(damaged)?;
    }
    archive.finish().map(Some).map_err(damaged)
}

fn is_sheet(name: &str) -> bool {
    name.starts_with("xl/worksheets/") && name.ends_with(".xml")
}
