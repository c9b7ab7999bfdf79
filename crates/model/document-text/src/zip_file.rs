//! Reads the parts of a ZIP file.

use std::io::{BufRead, BufReader, Cursor};

use flate2::bufread::DeflateDecoder;
use rawzip::{CompressionMethod, ZipArchive};

/// Returns the name and the uncompressed size of each part.
pub(crate) fn parts(file: &[u8]) -> Result<Vec<(String, u64)>, rawzip::Error> {
    let archive = ZipArchive::from_slice(file)?;
    let mut entries = archive.entries();
    let mut parts = Vec::new();
    while let Some(entry) = entries.next_entry()? {
        let name = String::from_utf8_lossy(entry.file_path().as_bytes()).into_owned();
        parts.push((name, entry.uncompressed_size_hint()));
    }
    Ok(parts)
}

pub(crate) fn open_part(file: &[u8], name: &str) -> Result<Option<Box<dyn BufRead>>, rawzip::Error> {
    let archive = ZipArchive::from_slice(file)?;
    let mut entries = archive.entries();
    while let Some(entry) = entries.next_entry()? {
        if entry.file_path().as_bytes() != name.as_bytes() {
            continue;
        }
        let stored = Cursor::new(archive.get_entry(entry.wayfinder())?.data().to_vec());
        if entry.compression_method() == CompressionMethod::STORE {
            return Ok(Some(Box::new(stored)));
        }
        return Ok(Some(Box::new(BufReader::new(DeflateDecoder::new(stored)))));
    }
    Ok(None)
}
