//! Office Open XML (ECMA-376) and OpenDocument: ZIP files whose text is in XML parts.

use std::io::{BufRead, BufReader};

use flate2::bufread::DeflateDecoder;
use quick_xml::escape::resolve_xml_entity;
use quick_xml::events::{BytesStart, Event};
use rawzip::{CompressionMethod, ZipArchive};

use crate::Error;
use crate::text::Text;

#[derive(Clone, Copy)]
enum Format {
    OpenXml,
    OpenDocument,
}

/// How the names of the parts with text begin. The main text comes first, because the limit may cut off the rest.
const PARTS: &[(&str, Format)] = &[
    ("word/document", Format::OpenXml),
    ("word/header", Format::OpenXml),
    ("word/footer", Format::OpenXml),
    ("word/footnotes", Format::OpenXml),
    ("word/endnotes", Format::OpenXml),
    ("word/comments", Format::OpenXml),
    ("xl/sharedStrings", Format::OpenXml),
    ("xl/worksheets/", Format::OpenXml),
    ("xl/comments", Format::OpenXml),
    ("ppt/slides/", Format::OpenXml),
    ("ppt/notesSlides/", Format::OpenXml),
    ("content.xml", Format::OpenDocument),
    // It has the headers and footers.
    ("styles.xml", Format::OpenDocument),
];

/// The local names of the paragraphs, cells, breaks and tabs of both formats. Any other element may begin in the middle of a word.
const SEPARATORS: &[&str] =
    &["p", "h", "si", "c", "br", "cr", "tab", "s", "line-break", "note", "annotation"];

pub(crate) fn read(document: &[u8], text: &mut Text) -> Result<(), Error> {
    let archive = ZipArchive::from_slice(document)?;
    for (prefix, format) in PARTS {
        let mut entries = archive.entries();
        while let Some(entry) = entries.next_entry()? {
            let name = entry.file_path().as_bytes();
            if !name.starts_with(prefix.as_bytes()) || !name.ends_with(b".xml") {
                continue;
            }
            let stored = archive.get_entry(entry.wayfinder())?.data();
            if entry.compression_method() == CompressionMethod::STORE {
                read_part(&mut &*stored, *format, text)?;
            } else {
                read_part(&mut BufReader::new(DeflateDecoder::new(stored)), *format, text)?;
            }
        }
    }
    Ok(())
}

fn read_part(part: &mut dyn BufRead, format: Format, text: &mut Text) -> Result<(), Error> {
    let mut reader = quick_xml::Reader::from_reader(part);
    reader.config_mut().expand_empty_elements = true;
    let mut buffer = Vec::new();
    // The number of open elements, from the outermost one whose content is text.
    let mut depth = 0_usize;
    // The value of such a cell is only the number of its string.
    let mut is_shared_string = false;
    while !text.is_full() {
        buffer.clear();
        match reader.read_event_into(&mut buffer)? {
            Event::Start(element) => {
                let name = element.local_name().into_inner();
                // The templates of slides have a placeholder there.
                if name == "page-number" {
                    reader.read_to_end_into(element.name(), &mut Vec::new())?;
                    continue;
                }
                let is_text = match format {
                    Format::OpenXml => name == "t" || name == "v" && !is_shared_string,
                    Format::OpenDocument => name == "p" || name == "h",
                };
                if is_text || depth > 0 {
                    depth += 1;
                }
                if SEPARATORS.contains(&name) {
                    text.end_word();
                }
                match name {
                    "c" => is_shared_string = has_shared_string(&element),
                    "noBreakHyphen" => text.push("-"),
                    _ => {}
                }
            }
            Event::End(element) => {
                depth = depth.saturating_sub(1);
                if SEPARATORS.contains(&element.local_name().into_inner()) {
                    text.end_word();
                }
            }
            Event::Text(content) if depth > 0 => text.push(&content),
            Event::CData(content) if depth > 0 => text.push(&content),
            Event::GeneralRef(reference) if depth > 0 => match reference.resolve_char_ref()? {
                Some(character) => text.push(character.encode_utf8(&mut [0; 4])),
                None => text.push(resolve_xml_entity(&reference).unwrap_or_default()),
            },
            Event::Eof => break,
            _ => {}
        }
    }
    Ok(())
}

fn has_shared_string(cell: &BytesStart<'_>) -> bool {
    matches!(cell.try_get_attribute("t"), Ok(Some(kind)) if kind.value == "s")
}
